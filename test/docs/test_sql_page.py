"""Pastes docs/sql.md into psql, and checks its results, its model and its requests. PG* must name an empty server."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import numpy as np
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss

TOP = Path(__file__).resolve().parents[2]
PAGE = (TOP / "docs" / "sql.md").read_text()
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", PAGE, re.S | re.M)
PATIENTS = "(TABLE north.patients UNION ALL TABLE south.patients UNION ALL TABLE west.patients) p"


def psql(script, *options):
    command = ["psql", "-X", "-v", "ON_ERROR_STOP=1", *options, "tryout"]
    return subprocess.run(command, input=script, stdout=subprocess.PIPE, text=True, check=True, timeout=900).stdout


def numbers(query):
    return np.loadtxt(psql(query, "--csv", "-t").splitlines(), delimiter=",")


def with_http(folder: Path, commands: str) -> None:
    """Run functions of scripts/lib/http.sh, which get the API server's folder as $1."""
    script = f'for file in common cluster http; do . "$0/scripts/lib/$file.sh"; done; {commands}'
    environment = {"POSTGREST": str(folder / "standin/postgrest-standin"), **os.environ}
    subprocess.run(["bash", "-ec", script, TOP, folder / "http"], env=environment, check=True)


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
        loss = numbers("SELECT loss FROM federated.progress WHERE session = 'First try'")
        self.assertAlmostEqual(loss, log_loss(rows[:, 0], risks), delta=1e-4)

    def test_the_token_starts_and_lists_a_session_over_http(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(TOP / "test/http", folder / "standin")
        subprocess.run(["chmod", "-R", "a+rX", folder], check=True)
        self.addCleanup(with_http, folder, 'http_stop "$1"')
        with_http(folder, 'http_prepare "$1" "$PGHOST" tryout; http_start "$1"')
        (token,) = re.findall(r"eyJ\S+", self.output)
        (folder / "creator.header").write_text(f"Authorization: Bearer {token}\n")
        (requests,) = [text for language, text in BLOCKS if language == "sh"]
        requests = requests.replace("https://fed.example.org", (folder / "http/url").read_text().strip())
        environment = {**os.environ, "CURL_CA_BUNDLE": str(folder / "http/tls/ca.pem"), "no_proxy": "*"}
        responses = subprocess.check_output(["bash", "-ec", requests], cwd=folder, env=environment, text=True)
        session, end = json.JSONDecoder().raw_decode(responses)
        self.assertEqual((session["owner"], session["workload"], session["total_rounds"]), ("alice", "relapse", 10))
        # The page's three Islands are still ready, so the worker may have opened the first round already.
        listings = [[{"name": "Second try", "status": status}] for status in ("recruiting", "training")]
        self.assertIn(json.loads(responses[end:]), listings)


if __name__ == "__main__":
    unittest.main()
