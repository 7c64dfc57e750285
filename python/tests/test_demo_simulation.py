"""Runs the README's two commands of scripts/demo --simulate."""

import os
import re
import subprocess
import sys
from pathlib import Path

from support.coordinator import TREE
from test_study import check_result, patients, workspace  # noqa: F401 - fixtures
from test_study_answers import rows  # noqa: F401 - a fixture

TABLE, LANGUAGE = re.findall(r"test_demo_simulation.py -->\n```sh\n(.*)", (TREE / "README.md").read_text())


def demo(command, *options):
    program, *arguments = command.split()
    env = {**os.environ, "FEDERATED_TORCH_VENV": sys.prefix, "FEDERATED_BUILT": "yes"}
    done = subprocess.run([TREE / program, *arguments, *options], env=env, capture_output=True, text=True)
    assert done.returncode == 0 and "UserWarning" not in done.stderr, done.stderr
    return done.stdout


def test_a_table_with_noise_and_secure_aggregation(patients):  # noqa: F811
    patients.loc[:139, "hospital"] = "south"
    patients.to_csv("patients.csv", index=False)
    said = demo(TABLE, "--rounds=1", "--epsilon=3", "--config=secure_aggregation=true")
    assert len(check_result("result")) == 5 and '"secure_aggregation": true' in Path("result/README.md").read_text()
    for text in ("spends record-level epsilon 3", "was trained with noise", "--like PUBLIC_SAMPLE", "fed keys"):
        assert text in said


def test_a_language_model(rows):  # noqa: F811
    rows.to_csv("requests.csv", index=False)
    said = demo(LANGUAGE, "--base=base", "--rounds=1", "--config=local_steps=2", "--option=max_length=96")
    assert said.index("This should take") < said.index("Training together") and "auto_settings chose" in said
    scored = [name for name, model in check_result().items() if "scores" in model]
    assert scored == ["north alone", "south alone", "federated", "all data pooled"]
    assert "What does each site gain?" in Path("simulation/report.html").read_text()
    assert said.split("\n")[-2].strip().startswith("fed workload create")
