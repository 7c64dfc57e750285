"""The manual's example: four hospitals join with the files of the UCI Heart Disease study as they are published."""

import csv
import json
import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from conftest import package_programs
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.questions import GuideReader
from support.waiting import while_running
from test_join import fed, said

import federated
from federated import _commands as commands
from federated._util import program

DOCS = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs")
MANUAL = DOCS / "examples/tables.md"
HEART = Path(os.environ.get("FEDERATED_DATA", "/nowhere"), "heart").absolute()
ROWS = {"cleveland": 303, "hungarian": 294, "switzerland": 123, "va": 200}
PROMISED = {"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001, "batch_size": 32, "min_participants": 4}

pytestmark = pytest.mark.skipif(not HEART.is_dir(), reason="FEDERATED_DATA names no folder with the Heart Disease data")


def command_in(page, start):
    command = re.search(rf"^ *fed ({start} (.*\\\n)*.*)", page.read_text(), re.MULTILINE)[1].replace("\\\n", "")
    return [HEART / word if word.endswith(".data") else word for word in shlex.split(command, comments=True)]


def check_validation(folder, capsys, *connection):
    """Run the commands of the validation guide, with one round for each training."""
    page = DOCS / "reference/validation.md"
    for start in ("model validate heart --folds", "model validate heart(?= --leave-one-site-out)"):
        assert commands.run([*command_in(page, start), "--rounds", "1", *connection]) == 0
        assert "on 920 rows." in capsys.readouterr().out
    *report, file = command_in(page, "model report heart")
    assert commands.run([*report, str(folder / file), *connection]) == 0
    html = (folder / file).read_text()
    assert "<h2>Leave-one-site-out validation with changed training" in html and "<h2>5-fold cross-validation" in html
    assert "<strong>Held-out rows of the training session: AUC" in html and "quote the cross-validation" not in html
    assert "<td>switzerland *</td><td>123</td>" in html and "chol: 123; ca: 118" in html


def test_four_hospitals(cluster, url, tmp_path, capsys):  # noqa: F811
    (tmp_path / "token").write_text(token(cluster, "carol", "creator"))
    (tmp_path / "token").chmod(0o600)
    create = command_in(MANUAL, "workload create heart")
    assert 'Workload "heart" (ID 1)' in re.sub(
        r"ID \d+", "ID 1", said(fed(tmp_path, *create, "--url", url, "--token-file", tmp_path / "token"))
    )
    admin = federated.connect(url=url, token=token(cluster, "root", "admin"))
    files = {name: HEART / f"processed.{name}.data" for name in ROWS}
    unattended = ["--yes", "--answer=column-order=yes"]
    options = {name: unattended if name == "switzerland" else [*unattended, "--compare", "no"] for name in ROWS}
    sites = [fed(tmp_path, "join", url, files[name], *options[name], code=admin.invite("heart", name)) for name in ROWS]
    try:
        while_running(sites, lambda: sum(row["ready"] for row in admin.islands("heart")) == 4)
        told = {row["host_id"]: (row["examples"], row["left_out"]) for row in admin.sites("heart")}
        assert told == {name: (count, 0) for name, count in ROWS.items()}
        creator = federated.connect(url=url, token_file=tmp_path / "token")
        first, second = (
            creator.start("heart", 10, seed=7, base_version="1", make_current="always", **PROMISED).wait(show=False)
            for _ in range(2)
        )
        assert first.status == "completed" and first.last().facts["digest"] == second.last().facts["digest"]
        assert first.rounds[-1].keys() >= {"auc", "recall", "precision", "accuracy", "majority_accuracy"}
        while_running(sites, lambda: (tmp_path / "federated/hungarian/models/newest.json").exists())
        assert "actual yes" in said(fed(tmp_path, "status", "hungarian"))
        state = tmp_path / "federated/switzerland/comparison/state.json"
        while_running(sites, lambda: state.exists() and '"verdict"' in state.read_text())
        while_running(
            sites, lambda: "Cannot tell whether joining paid: " in said(fed(tmp_path, "status", "switzerland"))
        )
        check_validation(tmp_path, capsys, "--url", url, "--token-file", str(tmp_path / "token"))
    finally:
        for site in sites:
            site.terminate()
            site.wait()
    said(fed(tmp_path, "ask", "heart", "--file", files["hungarian"], "--answer=header=no", "--out", tmp_path / "a.csv"))
    _, *rows = csv.reader((tmp_path / "a.csv").read_text("utf-8-sig").splitlines())
    # A probability that is rounded to 0.5 fits either class.
    assert len(rows) == 294 and all((float(row[16]) > 0.5) == (row[14] == "yes") for row in rows if row[16] != "0.5")
    # The majority class has 0.64.
    assert sum((row[13] != "0") == (row[14] == "yes") for row in rows) / len(rows) > 0.78


def check_journal(lines, screen, dry_run):
    """Everything that a site sent, against what its consent screen said."""
    (not_sent,) = [line for line in dry_run.splitlines() if "Not sent: " in line]
    assert all(label in not_sent for label in ("the number of examples used", " metrics,", "count of each label"))
    assert "protects one row: epsilon 3 over all sessions" in screen and "Secure aggregation: yes." in screen
    assert [line["told"] for line in lines if line["event"] == "agreed"] == [{}]
    *updates, evaluation = [line for line in lines if line["event"] == "sending"]
    assert [line["round"] for line in updates] == list(range(1, 11)) and evaluation["bytes"] == 0
    assert f": weights ({updates[0]['bytes'] / 1000:.1f} kB, trained with noise)" in screen
    assert all(line["record_noise_multiplier"] > 3.2 for line in updates)
    # All are masked, and so are the noisy accuracy and its count.
    assert all("attempt" in line and line["num_samples"] == 1 for line in (*updates, evaluation))
    assert not any(any((line["metrics"] or {}).values()) for line in (*updates, evaluation))
    released = {name for line in lines if line["event"] == "released" for name in line["contents"]}
    assert released == {"weights", "steps", "calibration", "noisy_accuracy", "noisy_evaluated", "conditions"}
    assert "your limits and required protections" in dry_run
    local = {"data", "agreed", "keys", "accepted", "released", "installed"}
    assert {line["event"] for line in lines} <= {"sending", "secure_aggregation", *local}


def test_four_hospitals_with_epsilon_3_and_secure_aggregation(cluster, url, tmp_path, monkeypatch, capsys):  # noqa: F811
    def here(*arguments):
        capsys.readouterr()
        assert commands.run([*map(str, arguments)]) == 0
        return capsys.readouterr().out

    def as_site(start, host_id):
        """Return the guide's command for the hospital va, with another site's name."""
        return [host_id if word == "va" else word for word in command_in(page, start)]

    page, name = DOCS / "protect.md", "heart-private"
    (tmp_path / "token").write_text(token(cluster, "root", "admin"))
    (tmp_path / "token").chmod(0o600)
    connection = ["--url", url, "--token-file", tmp_path / "token"]
    with monkeypatch.context() as patch:
        # The command names a file of the source tree.
        patch.chdir(page.parents[1])
        here(*command_in(page, "workload create heart-private"), *connection)
    admin = federated.connect(url=url, token_file=tmp_path / "token")
    # Each hospital has a machine of its own, and so its own ledger.
    folders = {f"dp-{hospital}": tmp_path / hospital for hospital in ROWS}
    options = command_in(page, "join")[3:]
    codes = {host_id: here(*as_site("workload invite", host_id), *connection).strip() for host_id in folders}
    # The hospital va answers the guide's questions on a terminal, and the others join unattended.
    others = {host_id: folder for host_id, folder in folders.items() if host_id != "dp-va"}
    unattended = [*options, "--yes", "--answer=column-order=yes"]
    sites = [
        fed(folder, "join", url, HEART / f"processed.{folder.name}.data", *unattended, code=codes[host_id])
        for host_id, folder in others.items()
    ]
    monkeypatch.setenv("PATH", f"{package_programs(tmp_path / 'bin')}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_DATA_HOME", str(folders["dp-va"]))
    reader = GuideReader(page.read_text())
    terminal = reader.start(shlex.join(["fed", "join", url, "processed.va.data", *options]), str(HEART), codes["dp-va"])
    try:
        terminal.wait_for("is now taking part")
        while_running(sites, lambda: sum(row["ready"] for row in admin.islands(name)) == 4)
        assert "now trusted" in reader.run(shlex.join(["fed", *as_site("keys", "dp-va")]))
        reader.assert_same_questions()
        for host_id, folder in others.items():
            monkeypatch.setenv("XDG_DATA_HOME", str(folder))
            keys = as_site("keys", host_id)
            here(*keys, "--words", here(*keys).splitlines()[1])
        start = [program.path(), *command_in(page, f"session start --workload {name}"), "--watch", *connection]
        started = subprocess.run(start, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
        assert "0 of the workload's 3 will be left" in started and "Record-level (epsilon = 3," in started, started
        run = admin.run(next(row["id"] for row in admin.runs() if row["workload"] == name))
        assert run.status == "completed" and run.rounds[-1]["accuracy"] > 0.3
        assert [row.keys() for row in admin.sites(name)] == [{"host_id"}] * 4
    finally:
        for site in sites:
            site.terminate()
        reader.close()
        screens = [*map(said, sites), " ".join(terminal.screen().split())]
    for (host_id, folder), screen in zip(folders.items(), screens, strict=True):
        journal = folder / "federated" / host_id / "journal"
        monkeypatch.setenv("XDG_DATA_HOME", str(folder))
        dry_run = here("join", "--resume", host_id, "--dry-run")
        check_journal([json.loads(line) for line in journal.read_text().splitlines()], screen, dry_run)
    assert "epsilon 3 over all sessions (delta 1e-05), of which 3.00 is spent" in here(*as_site("status", host_id))
    assert "epsilon 5 per row, of which 3.00" in here("join", "--resume", host_id, "--dry-run", "--max-epsilon", "5")
    assert '"ward" is epsilon 3 per row, of which 3.00' in here(
        "join", "--resume", host_id, "--dry-run", "--dataset", "ward"
    )
