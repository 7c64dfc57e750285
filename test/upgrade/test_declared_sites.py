"""A site of 0.9.0 joins a workload that has a kind of answer, and keeps its reading and its split after an upgrade."""

import json
import os
import shutil
import socket
from pathlib import Path

import pandas as pd
import pytest
from forked import Forked
from machine import TREE, write_bases
from releases import RELEASES

pytestmark = pytest.mark.skipif(not (RELEASES / "0.9.0").exists(), reason="needs the release 0.9.0")

TRAINING = {
    "options": {"inputs": ["text", "given"], "target": "out", "max_length": 300},
    "answer": {"kind": "json", "keys": ["town", "n"], "json_inputs": ["given"]},
}
ROWS = [
    {"text": f"Order {n} from Ko\u0308ln", "given": {"z": 1.0, "a": [n]}, "out": {"town": "Köln", "n": n, "day": None}}
    for n in range(40)
]
each_file = pytest.mark.parametrize("file", ["pandas", "parquet"])


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    write_bases((folder := tmp_path_factory.mktemp("declared")) / "bases")
    (folder / "files").mkdir()
    pd.DataFrame(ROWS).to_csv(folder / "files/pandas.csv")
    pd.DataFrame(ROWS).to_parquet(folder / "files/parquet.parquet")
    return folder


@pytest.fixture(scope="module")
def start(folder):
    """Return a function that returns what each file's site learns after each step. The coordinator's port refuses."""

    def run(tree, *steps, training=TRAINING):
        env = {**os.environ, "PYTHONPATH": str(tree / "python"), "TRAINING": json.dumps(training)}
        env |= {"XDG_STATE_HOME": str(folder), "XDG_CONFIG_HOME": str(folder)}
        env |= {"COORDINATOR": f"http://127.0.0.1:{coordinator.getsockname()[1]}"}
        env |= {} if tree == TREE else {"FEDERATED_FED": str(tree / "bin/fed")}
        code = Path(__file__).with_name("chat_sites.py").read_text()
        process = Forked(code, "result.json", *steps, log=folder / "log", env=env, cwd=folder)
        assert process.wait() == 0, process.log.read_text()
        return {**json.loads((folder / "result.json").read_text()), "log": process.log.read_text()}

    with socket.socket() as coordinator:
        coordinator.bind(("127.0.0.1", 0))
        yield run


@pytest.fixture(scope="module")
def readings(folder, start):
    before = start(RELEASES / "0.9.0", "old:join")
    shutil.copytree(folder / "old", folder / "agreed")
    return before | start(TREE, "old:--dry-run", "old:--yes", "agreed:--accept-changes", "agreed:--yes", "new:join")


def numbers(talks):
    return [talk[0]["content"].split()[2] for talk in talks]


@each_file
def test_an_upgrade_changes_nothing_and_offers_the_kind(readings, file):
    assert readings["old:--yes"][file] == readings["old:join"][file]
    assert readings["log"].count(f"{file} reads its cells as fed 0.9.0 did") == 1


@each_file
def test_an_agreed_site_reads_as_a_new_one_with_its_old_split(readings, file):
    old, new = readings["old:join"][file], readings["new:join"][file]
    assert readings["agreed:--accept-changes"][file] == readings["agreed:--yes"][file] == new != old
    for side, talks in new.items():
        assert talks and numbers(talks) == numbers(old[side])
        assert [talk[1]["content"] for talk in talks] == [f'{{"town": "Köln", "n": {n}}}' for n in numbers(talks)]


@pytest.mark.parametrize("release", ["0.9.0", "0.10.0"])
def test_the_record_that_no_answer_repeats_changes_nothing_at_an_older_site(start, release):
    if not (RELEASES / release).exists():
        pytest.skip(f"needs the release {release}")

    def learned(tree, step, **recorded):
        return start(tree, step, training={**TRAINING, "answer": {"kind": "text", "keys": [], **recorded}})[step]

    expected = learned(RELEASES / release, f"without-{release}:join")
    assert learned(RELEASES / release, f"with-{release}:join", may_repeat=False) == expected
    assert learned(TREE, f"with-{release}:--yes", may_repeat=False) == expected
