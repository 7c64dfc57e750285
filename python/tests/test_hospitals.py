"""The manual's example: four hospitals join with the files of the UCI Heart Disease study as they are published."""

import csv
import os
import re
import shlex
import time
from pathlib import Path

import pytest
from test_join import fed, said
from test_web import token, url  # noqa: F401 - a fixture

import federated

MANUAL = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/tables.md")
HEART = Path(os.environ.get("FEDERATED_DATA", "/nowhere"), "heart").absolute()
ROWS = {"cleveland": 303, "hungarian": 294, "switzerland": 123, "va": 200}
PROMISED = {"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001, "batch_size": 32, "min_participants": 4}


def until(condition, sites):
    deadline = time.monotonic() + 600
    while not (result := condition()):
        assert time.monotonic() < deadline and not [said(site) for site in sites if site.poll() is not None]
        time.sleep(0.5)
    return result


@pytest.mark.skipif(not HEART.is_dir(), reason="FEDERATED_DATA names no folder with the Heart Disease data")
def test_four_hospitals(cluster, url, tmp_path):  # noqa: F811
    (tmp_path / "token").write_text(token(cluster, "carol", "creator"))
    (tmp_path / "token").chmod(0o600)
    command = re.search(r"^fed (workload create heart (.*\\\n)*.*)", MANUAL.read_text(), re.MULTILINE)[1]
    create = [HEART / word if word.endswith(".data") else word for word in shlex.split(command.replace("\\\n", ""))]
    assert 'workload 1 "heart"' in re.sub(
        r"workload \d+", "workload 1", said(fed(tmp_path, *create, "--url", url, "--token-file", tmp_path / "token"))
    )
    admin = federated.connect(url=url, token=token(cluster, "root", "admin"))
    files = {name: HEART / f"processed.{name}.data" for name in ROWS}
    options = {name: ["--yes"] if name == "switzerland" else ["--yes", "--compare", "no"] for name in ROWS}
    sites = [fed(tmp_path, "join", url, files[name], *options[name], code=admin.invite("heart", name)) for name in ROWS]
    try:
        until(lambda: sum(row["ready"] for row in admin.islands("heart")) == 4, sites)
        told = {row["host_id"]: (row["examples"], row["left_out"]) for row in admin.sites("heart")}
        assert told == {name: (count, 0) for name, count in ROWS.items()}
        creator = federated.connect(url=url, token_file=tmp_path / "token")
        first, second = (
            creator.start("heart", 10, seed=7, base_version="1", make_current="always", **PROMISED).wait(show=False)
            for _ in range(2)
        )
        assert first.status == "completed" and first.last().facts["digest"] == second.last().facts["digest"]
        assert first.rounds[-1].keys() >= {"auc", "recall", "precision", "accuracy", "majority_accuracy"}
        until(lambda: (tmp_path / "federated/hungarian/models/newest.json").exists(), sites)
        assert "actual yes" in said(fed(tmp_path, "status", "hungarian"))
        state = tmp_path / "federated/switzerland/comparison/state.json"
        until(lambda: state.exists() and '"verdict"' in state.read_text(), sites)
        until(lambda: "Cannot tell whether joining paid: " in said(fed(tmp_path, "status", "switzerland")), sites)
    finally:
        for site in sites:
            site.terminate()
            site.wait()
    said(fed(tmp_path, "ask", "heart", "--file", files["hungarian"], "--answer=header=no", "--out", tmp_path / "a.csv"))
    _, *rows = csv.reader((tmp_path / "a.csv").read_text("utf-8-sig").splitlines())
    assert len(rows) == 294 and all((float(row[16]) > 0.5) == (row[14] == "yes") for row in rows)
    # The majority class has 0.64.
    assert sum((row[13] != "0") == (row[14] == "yes") for row in rows) / len(rows) > 0.78
