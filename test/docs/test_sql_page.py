"""Pastes docs/sql.md into psql, and checks its printed results and its model. PG* must name an empty server."""

import re
import subprocess
import unittest
from pathlib import Path

import numpy as np
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss

PAGE = (Path(__file__).resolve().parents[2] / "docs" / "sql.md").read_text()
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", PAGE, re.S | re.M)
PATIENTS = "(TABLE north.patients UNION ALL TABLE south.patients UNION ALL TABLE west.patients) p"


def psql(script, *options):
    command = ["psql", "-X", "-v", "ON_ERROR_STOP=1", *options, "tryout"]
    return subprocess.run(command, input=script, stdout=subprocess.PIPE, text=True, check=True, timeout=900).stdout


def numbers(query):
    return np.loadtxt(psql(query, "--csv", "-t").splitlines(), delimiter=",")


class SqlPage(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        subprocess.run(["createdb", "tryout"], check=True)
        cls.output = psql("".join(text for language, text in BLOCKS if language == "sql"))
        cls.weights = numbers(
            "SELECT unnest(federated_model_slice(result_version_id, 0)::real[]) FROM federated.sessions"
        )

    @classmethod
    def tearDownClass(cls):
        for command in re.search(r"leave psql and run `(.*?)` and `(.*?)`", PAGE).groups():
            subprocess.run(command, shell=True, check=True)

    def test_psql_prints_what_the_page_shows(self):
        shown = [text for language, text in BLOCKS if not language]
        self.assertEqual(len(shown), 2)
        for text in shown:
            self.assertIn(text, re.sub(r" +\n", "\n", self.output))

    def test_the_weights_are_those_of_a_pooled_fit(self):
        rows = numbers(f"SELECT relapse, age, dose FROM {PATIENTS} WHERE NOT held_out")
        pooled = LogisticRegression(C=1e9).fit(rows[:, 1:], rows[:, 0])
        np.testing.assert_allclose(self.weights, [*pooled.intercept_, *pooled.coef_[0]], atol=0.05)

    def test_the_loss_is_that_of_the_held_out_rows(self):
        rows = numbers(f"SELECT relapse, 1, age, dose FROM {PATIENTS} WHERE held_out")
        risks = 1 / (1 + np.exp(-rows[:, 1:] @ self.weights))
        self.assertAlmostEqual(numbers("SELECT loss FROM federated.progress"), log_loss(rows[:, 0], risks), delta=1e-4)


if __name__ == "__main__":
    unittest.main()
