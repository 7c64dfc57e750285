"""The guide's commands lead from a site's table to a view that follows a second session and a rollback."""

import json
import os
import re
import shlex
import subprocess
import sys

import psycopg
import pytest
from conftest import package_programs
from psycopg.conninfo import conninfo_to_dict
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.waiting import while_running
from test_docs import DOCS
from test_join import fed

import federated

# The other tests of the manual have a workload "heart" on the same server.
PAGE = (DOCS / "examples/predict.md").read_text().replace("heart", "cardio").replace("clinic", "practice")
PREPARE, JOIN, TRAIN, VIEW, ROLL_BACK, PYTHON, PIPE = re.findall(r"^```\w+\n(.*?)\n```", PAGE, re.MULTILINE | re.DOTALL)
COLUMNS = {"Age": {"range": [10, 90]}, "sex": {"values": ["f", "m"]}, "num": {"values": ["no", "yes"]}}
PATIENTS = """
    CREATE TABLE patients AS SELECT id, 20 + id % 60 AS age, (ARRAY['W', 'm'])[1 + id % 2] AS sex,
        id % 60 + 20 * (id % 2) > 40 AS num FROM generate_series(1, 300) id"""


@pytest.fixture
def practice(cluster, tmp_path, monkeypatch):
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE doctor LOGIN")
        admin.execute("CREATE DATABASE practice OWNER doctor TEMPLATE template0")
    for key, value in conninfo_to_dict(cluster.dsn("doctor")).items():
        monkeypatch.setenv(f"PG{key.upper()}", value)
    monkeypatch.setenv("PATH", f"{package_programs(tmp_path / 'bin')}:{cluster.programs}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "new.csv").write_text("age,sex\n22,W\n")
    with psycopg.connect(dbname="practice", autocommit=True) as connection:
        connection.execute(PATIENTS)
        yield connection


def sh(command):
    return subprocess.check_output(command, shell=True, text=True)


@pytest.mark.cold
def test_a_view_follows_sessions_and_a_rollback(cluster, server, url, practice, tmp_path):  # noqa: F811
    def wait_for(version):
        comment = "SELECT obj_description(to_regproc('cardio_predict'), 'pg_proc')"
        while_running([site], lambda: f"version {version}," in str(practice.execute(comment).fetchone()))

    def risks():
        return practice.execute("SELECT risk::float8, note FROM cardio_risk ORDER BY id").fetchall()

    server.create("cardio", "table", columns=COLUMNS, target="num")
    code = federated.connect(url=url, token=token(cluster, "root", "admin")).invite("cardio", "practice")
    creator = f"--dsn {shlex.quote(cluster.dsn('alice'))}"
    train = f"{TRAIN} --watch --config min_participants=1 --config make_current=always --config publish=last {creator}"
    sh(PREPARE)
    arguments = shlex.split(JOIN.replace("fed.example.org", url))[2:]
    assert "--on-version" in arguments
    site = fed(tmp_path, *arguments, "--yes", "--compare=no", "--map=sex:W=f", code=code, PGDATABASE="practice")
    try:
        sh(train)
        wait_for(11)
        practice.execute(VIEW)
        first = risks()
        sh(train)
        wait_for(21)
        assert risks() != first
        sh(f"{ROLL_BACK} {creator}")
        wait_for(11)
        assert risks() == first and first[1] == (round(json.loads(sh(PIPE))["p(yes)"], 3), None)
    finally:
        site.terminate()
        site.wait()
    assert "p(yes)" in sh(shlex.join([sys.executable, "-c", PYTHON]))
    sh(f"fed model export cardio exported --as merged && fed model export cardio download.safetensors {creator}")
    expected = federated.load("cardio").predict("new.csv")
    assert federated.load("exported").predict("new.csv") == expected
    assert federated.load("download.safetensors").predict([{"Age": 22, "sex": "f"}]) == expected
    assert "| Recipe | table |\n| Target | num |\n| Inputs | Age, sex |" in server.version("cardio").card

    # A folder of the workload's name is harmless only while it has the model in use.
    sh("fed model export cardio cardio --as merged && fed model export cardio same.sql --as sql")
    sh(f"fed model export cardio cardio --as merged --version 21 {creator}")
    assert "also a folder with version 21" in sh("! fed model export cardio other.sql --as sql 2>&1")
    assert "version 21" in sh("fed model export ./cardio - --as sql") and not (tmp_path / "other.sql").exists()
    with pytest.warns(UserWarning, match="is not the model in use"):
        assert federated.load("cardio").predict("new.csv") != expected
