"""An exported function answers as predict() does, in a database without the extension and without a superuser."""

import os
import random
import subprocess
import uuid
from datetime import date, timedelta

import psycopg
import pytest
from psycopg.conninfo import make_conninfo
from psycopg.rows import dict_row
from psycopg.sql import Identifier
from table_models import COLUMNS, ROW, TARGETS, saved_model

import federated
from federated import _commands as commands

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
both_languages = pytest.mark.parametrize("hidden", [0, 8])
TYPED = {"age": "float8", "Cost": "real", "seen": "timestamp", "ward": "varchar(20)", "smoker": "boolean"}
TEXTS = dict.fromkeys(TYPED, "text")
ODD_TEXTS = {
    "age": [
        "",
        " N/A ",
        "?",
        "abc",
        " 40 ",
        "4e1",
        "+.5",
        "<20",
        ">= 300",
        "1e999",
        "9" * 400,
        "Infinity",
        "NaN",
        "old",
    ],
    "Cost": ["99.9", "Refused", "1e9", "-6000", "7", "7.0", "--1"],
    "seen": ["2023-02-30", "2023-13-01", "0000-01-01", "2023-05-00", "2024-02-29T10:00:00Z", "1900-01-01", "soon", "-"],
    "ward": [" icu ", "day-case", "DAY_CASE", "Day case.", "CAFÉ", "Cafe\u0301", "bmi < 30", "BMI>30", "3.0", "x", "I"],
    "smoker": ["TRUE", "False", "Yes", "1", "null", "-yes"],
}


class Clinic:
    def __init__(self, dsn, psql, folder):
        self.dsn, self.psql, self.file = dsn, psql, folder / "model.sql"
        self.connection = psycopg.connect(dsn, autocommit=True, row_factory=dict_row, prepare_threshold=None)

    def __call__(self, query):
        cursor = self.connection.execute(query)
        return cursor.fetchall() if cursor.description else None

    def load(self, model, *options, **environment):
        """Export and load a model, and return what psql complains of."""
        assert commands.run(["model", "export", str(model), str(self.file), "--as", "sql", *options]) == 0
        command = [self.psql, "-Xqf", self.file, self.dsn]
        done = subprocess.run(command, capture_output=True, text=True, env=os.environ | environment, check=True)
        return done.stdout + done.stderr

    def fill(self, types, rows):
        columns = ", ".join(f"{Identifier(name).as_string(self.connection)} {kind}" for name, kind in types.items())
        self(f"DROP TABLE IF EXISTS patients; CREATE TABLE patients (id integer, {columns})")
        with self.connection.cursor().copy("COPY patients FROM STDIN") as copy:
            for index, row in enumerate(rows):
                copy.write_row([index, *map(row.get, types)])

    def predict(self):
        return self("SELECT r.* FROM patients p, risk_predict(p) r ORDER BY id")


@pytest.fixture(scope="module")
def database(cluster):
    # Each module that imports this fixture runs it again on the same server.
    name = f"clinic_{uuid.uuid4().hex}"
    with cluster.connect() as admin:
        admin.execute(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'UTF8'")
    return name


@pytest.fixture
def clinic(cluster, database, tmp_path):
    role = f"analyst_{uuid.uuid4().hex}"
    with cluster.connect() as admin:
        admin.execute(f"CREATE ROLE {role} LOGIN; GRANT CREATE ON DATABASE {database} TO {role}")
    clinic = Clinic(make_conninfo(cluster.dsn(role), dbname=database), cluster.programs / "psql", tmp_path)
    with clinic.connection:
        clinic(f"CREATE SCHEMA {role}; SET jit = off")
        yield clinic


def typed_rows():
    rng = random.Random(0)
    for _ in range(150):
        row = {
            "age": rng.uniform(10, 105),
            "Cost": round(rng.expovariate(1 / 1500), 1),
            "seen": date(2019, 10, 1) + timedelta(rng.randrange(2000)),
            "ward": rng.choice([*COLUMNS[3]["values"], "3", "other"]),
            "smoker": rng.random() < 0.5,
        }
        yield {name: cell for name, cell in row.items() if rng.random() > 0.1}
    yield from ({**ROW, "age": age} for age in (18, 100, 182, 183, -65, 1e308, 5e-324, float("nan"), float("-inf")))
    yield from ({}, {**ROW, "Cost": 99.9}, {**ROW, "Cost": 1e30})


def assert_agree(found, expected, rows):
    for ours, theirs, row in zip(found, expected, rows, strict=True):
        assert bool(ours["note"]) == bool(theirs["note"]), (row, ours, theirs)
        if theirs["y"] is None:
            assert set(ours.values()) == {None, ours["note"]}, row
        elif isinstance(theirs["y"], float):
            assert ours["prediction"] == pytest.approx(theirs["y"], rel=1e-8, abs=1e-8), row
        else:
            assert str(ours["prediction"]) == str(theirs["y"]), (row, ours)
            if expected := {key[2:-1]: value for key, value in theirs.items() if key.startswith("p(")}:
                assert ours["probabilities"] == pytest.approx(expected, abs=1e-8), row
                assert ours["probability"] == pytest.approx(max(expected.values()), abs=1e-8)


@both_languages
@pytest.mark.parametrize(
    ("target", "revision"), [*((name, 3) for name in TARGETS), ("number", 2), ("classes", 1), ("number", 1)]
)
def test_typed_rows_get_the_answers_of_predict(clinic, tmp_path, target, revision, hidden):
    model, rows = saved_model(tmp_path / "m", TARGETS[target], hidden, revision), list(typed_rows())
    assert clinic.load(model) == ""
    clinic.fill(TYPED, rows)
    assert_agree(found := clinic.predict(), federated.load(model).predict(rows), rows)
    assert 0 < sum(row["prediction"] is None for row in found) < len(rows) - 20


@both_languages
def test_texts_get_the_answers_of_predict_with_the_maps_of_the_site(clinic, tmp_path, hidden):
    answers = {"map:ward:I": "3", "map:age:old": "90", "map:Cost:7": "?", "map:smoker:": "no"}
    model = saved_model(tmp_path / "m", hidden=hidden, site_answers=answers)
    rows = [{**ROW, name: text} for name, texts in ODD_TEXTS.items() for text in [*texts, None]]
    assert clinic.load(model) == ""
    clinic.fill(TEXTS, rows)
    assert_agree(found := clinic.predict(), federated.load(model).predict(rows), rows)
    assert found[3]["note"] == 'age is "abc", which is not a plain number'


@both_languages
def test_a_site_has_its_own_names_units_and_decimal_comma(clinic, tmp_path, hidden):
    columns = [*COLUMNS, {"name": "ef", "range": [10, 90], "unit": "%"}]
    answers = {"age": "years", "seen": "none", "percent:ef": "yes", "decimal": ","}
    model = saved_model(tmp_path / "m", hidden=hidden, columns=columns, site_answers=answers)
    rows = [{"years": "61,5", "Cost": 3, "ward": "ICU", "smoker": "J", "ef": 0.55}]
    assert clinic.load(model, "--map", "smoker:J=yes") == ""
    clinic.fill({"years": "text", "Cost": "bigint", "ward": "char(9)", "smoker": "text", "ef": "numeric"}, rows)
    assert_agree(clinic.predict(), federated.load(model).predict(rows, answers={"map:smoker:J": "yes"}), rows)
    assert clinic.predict()[0]["note"] == "seen is missing"


def test_hundreds_of_classes_and_columns(clinic, tmp_path):
    columns = [{"name": f"c{index}", "range": [0, 1]} for index in range(120)]
    model = saved_model(tmp_path / "m", {"values": list(range(120))}, 0, columns=columns)
    rows = [{one["name"]: 0.25 for one in columns}]
    assert clinic.load(model) == ""
    clinic.fill(dict.fromkeys(rows[0], "numeric"), rows)
    assert_agree(clinic.predict(), federated.load(model).predict(rows), rows)


@both_languages
@pytest.mark.parametrize("name", ["age", "to_json", "input0", "risk_predict", "note"])
def test_a_missing_column_is_an_error_even_if_its_name_means_something_else(clinic, tmp_path, name, hidden):
    clinic.load(saved_model(tmp_path / "m", hidden=hidden, columns=[{"name": name, "values": ["a", "b"]}]))
    clinic.fill({"other": "text"}, [{}])
    with pytest.raises(psycopg.errors.UndefinedColumn, match=name):
        clinic.predict()


@both_languages
def test_a_connection_survives_a_change_of_column_types(clinic, tmp_path, hidden):
    clinic.load(saved_model(tmp_path / "m", hidden=hidden))
    clinic.fill(TYPED, [ROW])
    before = clinic.predict()
    clinic("ALTER TABLE patients ALTER age TYPE numeric, ALTER seen TYPE date; SET datestyle = german")
    assert clinic.predict() == before


def test_a_newer_version_keeps_views_and_grants(clinic, tmp_path):
    clinic.load(saved_model(tmp_path / "m"))
    clinic.fill(TYPED, [ROW])
    clinic("CREATE VIEW risks AS SELECT r.* FROM patients p, risk_predict(p) r")
    clinic("GRANT ALL ON FUNCTION risk_predict TO alice")
    newer = saved_model(tmp_path / "m", hidden=0, origin={"version": "2", "digest": "def"})
    assert clinic.load(newer) == ""
    assert_agree(clinic("TABLE risks"), federated.load(newer).predict([ROW]), [ROW])
    (facts,) = clinic(
        "SELECT provolatile, proparallel, has_function_privilege('public', oid, 'execute') AS public,"
        " has_function_privilege('alice', oid, 'execute'), obj_description(oid) FROM pg_proc"
        " WHERE oid = 'risk_predict'::regproc"
    )
    comment = 'Federated model "risk", version 2, digest def. Predicts y from age, Cost, seen, ward, smoker.'
    assert list(facts.values()) == ["s", "s", False, True, comment]
    assert "Function Scan" not in str(clinic("EXPLAIN TABLE risks")), "a linear model is inlined"


def test_only_an_export_of_the_same_workload_is_replaced(clinic, tmp_path, capsys):
    model, refusal = saved_model(tmp_path / "m"), "is not an export of this workload"
    clinic.load(saved_model(tmp_path / "other", origin={"workload": "Risk"}))
    before = clinic(source := "SELECT pg_get_functiondef('risk_predict'::regproc)")
    assert refusal in clinic.load(model)
    clinic("COMMENT ON FUNCTION risk_predict IS NULL; CREATE SCHEMA models")
    assert refusal in clinic.load(model)
    assert clinic.load(model, "--schema", "models") == clinic.load(model, "--name", "score") == ""
    assert clinic(source) == before
    clinic.file.write_text("SELECT * FROM patients")
    assert commands.run(["model", "export", str(model), str(clinic.file), "--as", "sql"]) == 1
    assert "is not an earlier export" in capsys.readouterr().err


@both_languages
@pytest.mark.parametrize("seed", range(8))
def test_names_and_classes_stay_text(clinic, tmp_path, seed, hidden):
    rng = random.Random(seed)
    pieces = [
        "\\",
        "\\'",
        "'",
        '"',
        "$$",
        "$body$",
        "$body_$",
        "\n",
        "\n\n",
        "\r\n",
        "\n\\echo escaped\n",
        "; SELECT 1;",
    ]
    pieces += ["--", "/*", "%s", "{0}", ":USER", ":'USER'", "\n\\.\n", "é" * 40, "x" * 70, "\U0001f600", "あ\\"]
    amount, kind, workload, unit, *classes = (f"n{index}" + "".join(rng.choices(pieces, k=6)) for index in range(9))
    columns = [
        {"name": amount, "range": [0, 9], "unit": unit, "missing": [classes[0]]},
        {"name": kind, "values": classes[1:], "map": {classes[0]: classes[1]}},
    ]
    origin = {"workload": workload, "digest": unit}
    model = saved_model(tmp_path / "m", {"values": classes}, hidden, columns=columns, origin=origin)
    options = f"-c standard_conforming_strings={'on' if seed % 4 == 0 else 'off'}"
    for encoding in ("UTF8", "SJIS"):
        assert clinic.load(model, "--name", "risk_predict", PGOPTIONS=options, PGCLIENTENCODING=encoding) == ""
    rows = [{amount: 3 * index, kind: name} for index, name in enumerate(classes)]
    clinic.fill({amount: "integer", kind: "text"}, rows)
    clinic(f"SET standard_conforming_strings = {seed % 2}")
    assert_agree(clinic.predict(), federated.load(model).predict(rows), rows)


def test_names_that_postgresql_cannot_tell_apart_are_refused(tmp_path, capsys):
    model = saved_model(tmp_path / "m", columns=[{"name": "x" * 63 + end, "range": [0, 1]} for end in "ab"])
    assert commands.run(["model", "export", str(model), "-", "--as", "sql"]) == 1
    assert "would be the same column" in capsys.readouterr().err


def test_standard_output_has_either_the_script_or_the_event(tmp_path, capsys):
    model = str(saved_model(tmp_path / "m"))
    assert commands.run(["model", "export", model, "-", "--as", "sql"]) == 0
    assert capsys.readouterr().out.endswith("COMMIT;\n")
    assert commands.run(["model", "export", model, str(tmp_path / "a.sql"), "--as", "sql", "--json"]) == 0
    assert '"event": "exported"' in capsys.readouterr().out
