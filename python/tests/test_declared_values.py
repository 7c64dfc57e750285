"""The same rows teach the same tokens, whatever their source."""

import copy
import json
import random
import unicodedata
import uuid
from dataclasses import replace
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

import numpy as np
import pandas as pd
import psycopg
import pyarrow as pa
import pytest
from chat_bases import TEMPLATES, write_base
from psycopg.types.json import Jsonb
from pyarrow import parquet
from sites import settings_with
from test_declared import write

from federated._commands import run as fed
from federated._read.tenants import Source
from federated._read.values import cell_text
from federated._site import dataset
from federated._site.consent.changes import workload_change
from federated._use.predictors.base import sheet_of_records
from federated._use.predictors.frames import records_of
from federated._use.predictors.prompts import PromptReader
from federated._workload.declaration import JSON, LABEL, TEXT, Declaration
from federated._workload.declared import declared_prompts, read_declared
from federated.errors import FederatedError
from federated.recipes import new_training, recipe_of
from federated.recipes.chat.draft import draft

WORDS = ["Köln", "Ko\u0308ln", "250.10", "007", "3.0", "a\r\nb", "it's", '"Stop," he said.', "[1]", "{'a': 1}", "\\"]
WORDS += ["True", "null", "nan", "a, b", "中文", "😀", "a\tb", "1e5", "2024-01-02", "array([1])", "<NA>"]
NOON = datetime(2024, 3, 1, 12, 30, 5)
# Each type has its name in PostgreSQL, and draws values that every source can hold. The test of lost differences
# has the others.
TYPES = {
    "text": lambda draw: " ".join(draw.choices(WORDS, k=draw.randint(1, 3))),
    "int8": lambda draw: draw.randint(-(10**14), 10**14),
    "float8": lambda draw: draw.randint(-999, 999) + draw.choice([0.5, 0.125, -0.25]),
    "float4": lambda draw: np.float32(draw.choice([0.1, 250.1, -1234.56])),
    "numeric": lambda draw: Decimal(draw.choice(["250.15", "-0.01", "19.99"])),
    "bool": lambda draw: draw.random() < 0.5,
    "date": lambda draw: date(2024, 1, 1) + timedelta(draw.randrange(999)),
    "timestamp": lambda draw: NOON + timedelta(draw.randrange(999)),
    "time": lambda draw: time(draw.randint(1, 23), 30),
}
# Inside an object, even CSV and Excel keep these apart from texts.
NESTED_TYPES = [
    *TYPES.values(),
    lambda draw: draw.choice([3.0, -0.0, 2.5, 1e22, 1e-7]),
    lambda draw: Decimal(draw.choice(["250.10", "3.00"])),
    lambda draw: draw.choice([2**53 + 1, -(2**62)]),
    lambda draw: draw.choice([1.5, float("nan")]),
]


def shape(draw, depth, is_top=False):
    """Return a function that draws values of one random type, because a Parquet column has only one."""
    choice = draw.choice(["object", "list"] if is_top else ["object", "list", "scalar", "scalar"])
    if choice == "scalar" or not depth:
        return draw.choice(NESTED_TYPES)
    if choice == "list":
        item = shape(draw, depth - 1)
        if is_top and item is TYPES["timestamp"]:
            # NumPy prints a bare array of timestamps as texts.
            item = TYPES["date"]
        return lambda draw: [item(draw) for _ in range(draw.randint(1, 3))]
    fields = {key: shape(draw, depth - 1) for key in draw.sample(["town", "n", "o\u0308l", "it's", "a b", "Z"], 3)}

    def drawn(draw):
        keys = draw.sample(list(fields), draw.randint(1, 3))
        return {key: None if at and draw.random() < 0.2 else fields[key](draw) for at, key in enumerate(keys)}

    return drawn


def as_json(value, **options):
    def plain(value):
        if isinstance(value, (Decimal, np.float32)):
            return float(str(value))
        return value.isoformat()

    return json.dumps(value, default=plain, **options)


def saved_by_pandas(frame, folder, name):
    frame.to_csv(folder / f"{name}.csv")
    yield f"{name}.csv"
    # pandas would write a time as text, and widen a 32-bit number beyond Excel's 15 digits.
    frame.astype({"float4": str}).to_excel(folder / f"{name}.xlsx", index=False)
    yield f"{name}.xlsx"


def files_of(rows, folder, connection):
    frame = pd.DataFrame(rows).astype({"float4": "float32"})
    nested = [name for name in frame if name not in TYPES]
    yield from saved_by_pandas(frame, folder, "objects")
    frame.to_parquet(folder / "rows.parquet")
    yield "rows.parquet"
    # These have NumPy's arrays, and a key for every other row's field.
    arrays = pd.DataFrame(parquet.read_table(folder / "rows.parquet").to_pandas(integer_object_nulls=True))
    with np.printoptions(floatmode="unique"):
        yield from saved_by_pandas(arrays, folder, "arrays")
    frame.assign(**{name: frame[name].map(as_json) for name in nested}).to_csv(folder / "dumps.tsv", sep="\t")
    yield "dumps.tsv"
    lines = (as_json({**row, "timestamp": str(row["timestamp"])}, sort_keys=True) for row in rows)
    (folder / "rows.jsonl").write_text("\n".join(lines))
    yield "rows.jsonl"
    columns = ", ".join(f'"{name}" {"jsonb" if name in nested else name}' for name in frame)
    connection.execute(f"DROP TABLE IF EXISTS value_rows; CREATE TABLE value_rows (at serial, {columns})")
    for row in rows:
        cells = {name: Jsonb(json.loads(as_json(row[name]), parse_constant=lambda _: None)) for name in nested}
        cells = {**row, "float4": float(row["float4"]), **cells}
        connection.execute(f"INSERT INTO value_rows VALUES (DEFAULT{', %s' * len(cells)})", list(cells.values()))
    (folder / "rows.sql").write_text("SELECT * FROM value_rows ORDER BY at")
    yield "rows.sql"


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def database(cluster, monkeypatch):
    with psycopg.connect(cluster.dsn("postgres"), autocommit=True) as connection:
        for name in ("host", "port", "user", "dbname"):
            monkeypatch.setenv(f"PG{name.replace('dbname', 'database').upper()}", str(getattr(connection.info, name)))
        yield connection
        connection.execute("DROP TABLE IF EXISTS value_rows")


def prompts_in(sheet, task):
    prompts, left_out = declared_prompts(sheet, task, needs_target=True)
    assert not left_out
    return list(prompts.values())


@pytest.mark.parametrize("seed", range(8))
def test_every_source_gives_the_same_texts(database, tmp_path, seed):
    draw = random.Random(seed)
    columns = {**TYPES, "given": shape(draw, 3, is_top=True), "out": shape(draw, 3, is_top=True)}
    rows = [{name: drawn(draw) for name, drawn in columns.items()} for _ in range(12)]
    tasks = [Declaration((*TYPES, "given"), "out", kind=JSON, keys=("town", "n"), json_inputs=("given",))]
    tasks += [Declaration(("out",), name, kind=draw.choice([TEXT, LABEL]), json_inputs=("out",)) for name in TYPES]
    expected = [prompts_in(sheet_of_records(rows, {}), task) for task in tasks]
    assert all(isinstance(json.loads(one.expected, parse_constant=pytest.fail), (dict, list)) for one in expected[0])
    texts = [unicodedata.normalize("NFC", row["text"].replace("\r\n", "\n")) for row in rows]
    assert [one.expected for one in expected[1]] == texts

    sheets = {name: read_declared(tmp_path / name, list(columns), {}) for name in files_of(rows, tmp_path, database)}
    arrays = parquet.read_table(tmp_path / "rows.parquet").to_pandas(integer_object_nulls=True)
    frames = {"DataFrame": pd.DataFrame(rows), "arrays": arrays, "nullable": pd.DataFrame(rows).convert_dtypes()}
    sheets |= {name: sheet_of_records(records_of(frame), {}) for name, frame in frames.items()}
    for name, sheet in sheets.items():
        for task, wanted in zip(tasks, expected, strict=True):
            assert prompts_in(sheet, task) == wanted, name
            assert list(PromptReader(task).prompts(sheet)[0].values()) == wanted, name


@pytest.mark.parametrize(
    ("cell", "text"),
    [
        ("{'a': np.str_('x'), 'b': np.float64(3.0), 'd': <NA>, 'e': np.True_}", '{"b": 3, "a": "x", "e": true}'),
        ("['a' 'b'\n \"c's\"]", '["a", "b", "c\'s"]'),
        ("[ 1.e+00 -2.5e-01      nan]", "[1, -0.25, null]"),
        ("[[1 2]\n [3 4]]", "[[1, 2], [3, 4]]"),
        ("[('Ann', 'PER')]", '[["Ann", "PER"]]'),
        ("{1: Timestamp('2024-01-02 03:04:05+0100', tz='CET')}", '{"1": "2024-01-02T03:04:05+01:00"}'),
        ("{'n': 123456789012345678901234567890, 'x': -inf}", '{"n": 123456789012345678901234567890, "x": "-Infinity"}'),
        ('{"a": "250.10", "z": {"y": null, "x": []}}', '{"a": "250.10", "z": {"x": []}}'),
        ("[1 2 ... 9]", '"[1 2 ... 9]"'),
        ("[print('x')]", "\"[print('x')]\""),
        ("[1] [2]", '"[1] [2]"'),
        ('{"a": 1', '"{\\"a\\": 1"'),
        ("[" * 5000, f'"{"[" * 5000}"'),
        ("null", ""),
    ],
    ids=lambda text: text[:20],
)
def test_a_json_cell_is_always_written_as_json(cell, text):
    assert cell_text(cell, True, ["b"]) == text == cell_text(text, True, ["b"])
    assert cell_text(cell) == cell


def test_parquet_keeps_maps_and_time_zones(tmp_path):
    moment, maps = NOON.replace(tzinfo=timezone(timedelta(hours=1))), pa.map_(pa.string(), pa.int8())
    columns = {
        "at": pa.array([moment], pa.timestamp("ns", "Europe/Berlin")),
        "took": [timedelta(1, 7200)],
        "out": pa.array([[("b", [[("y", 1), ("x", None)]]), ("a", [])]], pa.map_(pa.string(), pa.list_(maps))),
    }
    parquet.write_table(pa.table(columns), file := tmp_path / "rows.parquet")
    rows = [{"at": moment, "took": timedelta(1, 7200), "out": {"a": [], "b": [{"y": 1}]}}]
    task = Declaration(("at", "took"), "out", kind=JSON)
    (found,) = prompts_in(read_declared(file, task.columns, {}), task)
    assert [found] == prompts_in(read_declared(write(tmp_path / "rows.csv", rows), task.columns, {}), task)
    (old,) = prompts_in(read_declared(file, task.columns, {}), replace(task, kind=None))
    assert old.expected.startswith('[["b", [[["y", 1]') and "12:30:05\n" in old.messages[0]["content"]


def test_a_dataframe_gives_the_texts_of_its_parquet_file(tmp_path):
    maps, ids = pa.map_(pa.string(), pa.int8()), [uuid.UUID(int=2**100 + n) for n in range(2)]
    columns = {
        "price": pa.array([250000.1, None], pa.float32()),
        "id": pa.array([one.bytes for one in ids], pa.uuid()),
        "tags": pa.array([[("b", 1), ("a", 2)], []], maps),
        "out": ["x", "y"],
    }
    # Other writers than Arrow store only Parquet's own types.
    parquet.write_table(pa.table(columns), file := tmp_path / "rows.parquet", store_schema=False)
    task = Declaration(("price", "id", "tags"), "out", kind=TEXT, json_inputs=("tags",))
    texts = [task.prompt(one) for one in (("250000.1", str(ids[0]), '{"a": 2, "b": 1}'), ("", str(ids[1]), "{}"))]

    def texts_in(sheet):
        return [one.messages for one in prompts_in(sheet, task)]

    assert texts_in(read_declared(file, task.columns, {})) == texts
    assert texts_in(sheet_of_records(records_of(pd.read_parquet(file, dtype_backend="pyarrow")), {})) == texts
    assert texts_in(sheet_of_records(records_of(pd.read_parquet(file)), {})) == texts


def test_a_dataframe_has_the_nested_maps_of_its_parquet_file(tmp_path):
    maps = pa.map_(pa.string(), pa.list_(pa.string()))
    kind = pa.struct([("tags", pa.list_(maps)), ("pairs", pa.list_(pa.list_(pa.string())))])
    cells = [{"tags": [[("b", ["x"]), ("a", [])], []], "pairs": [["k", "v"]]}, {"tags": [], "pairs": []}]
    parquet.write_table(pa.table({"in": pa.array(cells, kind), "out": ["x", "y"]}), file := tmp_path / "rows.parquet")
    task = Declaration(("in",), "out", kind=TEXT, json_inputs=("in",))
    sheets = read_declared(file, task.columns, {}), sheet_of_records(records_of(pd.read_parquet(file)), {})
    trained, asked = ([one.messages for one in prompts_in(sheet, task)] for sheet in sheets)
    assert asked == trained and '[{"a": [], "b": ["x"]}, {}]' in trained[0][0]["content"]


@pytest.mark.parametrize("answers", [{}, {"group": "text"}])
def test_a_uuid_keeps_the_split_of_its_bytes(base, tmp_path, answers):
    training = {**new_training("chat", inputs=["text"], target="out"), "base": {"name": str(base)}}
    ids, held_out = [uuid.uuid5(uuid.NAMESPACE_DNS, str(n)).bytes for n in range(60)], []
    for kind in (pa.binary(16), pa.uuid()):
        table = pa.table({"text": pa.array(ids, kind), "out": [f"answer {n}" for n in range(60)]})
        parquet.write_table(table, file := tmp_path / "rows.parquet")
        recipe = recipe_of({**training, "answer": {"kind": TEXT}}, "salt")
        held_out.append(dataset.load(recipe, file, answers)[1].held_out)
    old, new = held_out
    assert [talk[-1] for talk in old] == [talk[-1] for talk in new] and 0 < len(new) < 30
    assert all(uuid.UUID(talk[0]["content"]).bytes in ids for talk in new)


ROWS = [
    {"text": f"Order {n} from Ko\u0308ln", "out": {"town": "Köln", **({"paid": True} if n % 2 else {}), "n": n}}
    for n in range(60)
]
ANSWER = {"kind": JSON, "keys": ["town", "paid", "n"]}


@pytest.fixture
def load(base, tmp_path):
    def loaded(rows, answer, suffix="jsonl", answers=None, inputs=("text",)):
        training = {**new_training("chat", inputs=list(inputs), target="out"), "base": {"name": str(base)}}
        recipe = recipe_of({**training, "answer": answer}, "salt")
        return dataset.load(recipe, write(tmp_path / f"rows.{suffix}", rows), answers or {})

    return loaded


@pytest.fixture
def drafted(base, tmp_path):
    def result(rows, suffix="jsonl", **options):
        file = write(tmp_path / f"sample.{suffix}", rows)
        return draft(file, {"target": "out", **options}, [], {"name": str(base)}, {})

    return result


def with_answers(answer_of, count=60):
    return [{"text": f"Order {n}", "out": answer_of(n)} for n in range(count)]


@pytest.mark.parametrize("suffix", ["jsonl", "csv"])
def test_a_draft_shows_the_keys_that_it_stores(drafted, suffix):
    found = drafted(ROWS, suffix)
    assert found.answer == ANSWER and found.options.keys() == {"inputs", "target", "system", "max_length"}
    assert "Answers must be JSON, with the keys town, paid, n in this order. Other keys are sorted." in found.notes


@pytest.mark.parametrize("suffix", ["jsonl", "parquet"])
@pytest.mark.parametrize(("count", "rows", "is_stored"), [(20, 4, False), (20, 5, True), (61, 6, False), (60, 6, True)])
def test_a_rare_key_is_not_stored(drafted, suffix, count, rows, is_stored):
    found = drafted(with_answers(lambda n: {"n": n, **({"Ann Lee": 1} if n < rows else {})}, count), suffix)
    assert found.answer["keys"] == (["n", "Ann Lee"] if is_stored else ["n"])


def test_the_key_of_one_person_is_not_stored(drafted):
    rows = [{**row, "who": max(n, 9)} for n, row in enumerate(with_answers(lambda n: {"n": n, "Ann": n < 9 or None}))]
    assert [drafted(rows, **group).answer["keys"] for group in ({}, {"group": "who"})] == [["n", "Ann"], ["n"]]


KINDS = {
    JSON: lambda n: {"n": n},
    LABEL: lambda n: ["not urgent", "urgent", "E11.9"][n % 3],
    TEXT: lambda n: f"The order {n} has left.",
}


@pytest.mark.parametrize("kind", KINDS)
def test_a_site_with_another_kind_is_warned(drafted, load, kind):
    answer = drafted(with_answers(KINDS[kind])).answer
    assert answer == {"kind": kind, "keys": ["n"] if kind == JSON else []}
    for other, answer_of in KINDS.items():
        sheet, examples = load(with_answers(answer_of), answer, "csv")
        assert len(sheet.warnings) == (other != kind) and not examples.left_out, other


def test_a_draft_warns_of_a_sample_that_is_only_partly_json(drafted):
    found = drafted(with_answers(lambda n: KINDS[JSON if n % 2 else TEXT](n)), "csv")
    assert found.answer["kind"] == TEXT and any("30 of 60 answers" in note for note in found.notes)


def test_a_site_is_told_of_other_keys_and_padded_numbers(load):
    assert "no answer" in load(with_answers(lambda n: {"Ort": n}), ANSWER)[0].warnings[0]
    for suffix, answer in [("csv", "0.0"), ("parquet", "0")]:
        sheet, examples = load(with_answers(float), {"kind": TEXT}, suffix)
        assert answer in [talk[-1]["content"] for talk in (*examples.trained, *examples.held_out)]
        assert any("final zeros" in line for line in dataset.account(sheet, examples)) == (suffix == "csv")


@pytest.mark.parametrize(("suffix", "answer"), [("jsonl", None), ("csv", "{'town': "), ("parquet", '"paid": null')])
def test_an_existing_workload_keeps_its_reading(load, suffix, answer):
    rows = [{"text": f"Order {n}", "out": row["out"]} for n, row in enumerate(ROWS)]
    sheet, examples = load(rows, None, suffix)
    assert ['format spells them ("out" in lines' in one for one in sheet.warnings] == ([True] if answer else [])
    assert not answer or any(answer in talk[-1]["content"] for talk in examples.trained)


@pytest.mark.parametrize("answers", [{}, {"conversation": "ticket"}])
@pytest.mark.parametrize("suffix", ["csv", "parquet", "jsonl"])
def test_the_kind_moves_no_row_across_the_split(load, suffix, answers):
    rows = [
        {"text": row["text"], "given": row["out"], "meta": {"tags": ("a", n)[:1]}, "ticket": "", "out": str(n)}
        for n, row in enumerate(ROWS)
    ]
    rows[0]["ticket"] = "T1"
    if suffix == "csv":
        rows = [{**row, "meta": {"tags": np.array(["a", "b"])}} if n else row for n, row in enumerate(rows)]
    kind, inputs = {"kind": TEXT, "json_inputs": ["given"]}, ["text", "given", "meta.tags"]
    old, new = (load(rows, answer, suffix, answers, inputs)[1].held_out for answer in (None, kind))
    assert [talk[-1] for talk in old] == [talk[-1] for talk in new] and 0 < len(new) < 30
    assert all(one[0] != other[0] for one, other in zip(old, new, strict=True))


def test_a_plain_tsv_keeps_its_quotes(tmp_path):
    (file := tmp_path / "rows.tsv").write_text('text\tout\n"Stop," he said.\t"A ""b"""\n"a"\t"Go" or "stay"\n')
    task = Declaration(("text",), "out", kind=TEXT)
    found, old = (
        [(one.messages[0]["content"], one.expected) for one in prompts_in(read_declared(file, ["out"], {}), own)]
        for own in (task, replace(task, kind=None))
    )
    assert found == [('"Stop," he said.', 'A "b"'), ("a", '"Go" or "stay"')] and old[0][0] == "Stop, he said."


def test_tenants_read_as_a_single_site_does(tmp_path):
    file = write(tmp_path / "rows.parquet", [{**row, "shop": "a"} for row in ROWS])
    task = Declaration(("text",), "out", kind=JSON, keys=("town",))
    tenants = copy.deepcopy(Source(file, task.columns, {}, "shop", keeps_space=True).divide(lambda _: False))
    assert prompts_in(tenants.sheets["a"], task) == prompts_in(sheet_of_records(ROWS, {}), task)


def test_a_question_is_written_as_in_training():
    text = PromptReader(Declaration(("text",), "out", kind=TEXT))
    rows = PromptReader(replace(text.task, kind=TEXT, json_inputs=("text",)))
    for reader, question, prompt in [
        (text, '{"text": "Ko\u0308ln"}', "Köln"),
        (text, '{"b": 1.0,"a": null}', '{"b": 1.0,"a": null}'),
        (rows, '{"b": 1.0,"a": null}', '{"b": 1}'),
        (rows, '{"text": {"b": 1.0}}', '{"b": 1}'),
        (rows, '{"text": "hello"}', '{"text": "hello"}'),
    ]:
        assert reader.question(question) == [{"role": "user", "content": prompt}]


@pytest.mark.parametrize("index", ["__index_level_0__", "Unnamed: 0", "index", "level_0"])
def test_a_draft_leaves_out_indexes(drafted, index):
    rows = [{index: 2 * n, "form_complete": "yes", **row} for n, row in enumerate(ROWS)]
    assert drafted(rows).options["inputs"] == ["form_complete", "text"]
    assert drafted([{"index": "DAX", **row} for row in ROWS]).options["inputs"] == ["index", "text"]


def test_an_identifier_stays_with_a_warning(drafted):
    def cells(n):
        identifiers = {"mrn": n, "nhs_number": f"943 476 {5900 + n}", "Patientennummer": f"P{10000 + n // 2}"}
        others = {"day": f"2024-01-{n % 28 + 1:02}", "amount": 10000 + n, "zip": 50667 + n, "age": n, "ward": "north"}
        return {**identifiers, "from": f"a{n}@example.org", **others}

    found = drafted([{**cells(n), **row} for n, row in enumerate(ROWS)])
    assert found.options["inputs"] == [*cells(0), "text"]
    named = [note.rpartition("--ignore ")[2] for note in found.notes if "--ignore" in note]
    assert named == ["mrn", "nhs_number", "Patientennummer", "from"]


def test_a_changed_kind_needs_consent():
    training = {**new_training("chat", inputs=["text"], target="out"), "answer": ANSWER}
    changed = {"id": None, "training": {**training, "answer": {**ANSWER, "kind": TEXT}}}
    assert 'answer, kind: from "json" to "text"' in workload_change(settings_with(training=training), changed)
    with pytest.raises(FederatedError, match="update fed"):
        Declaration.parse(training["options"], {"kind": "image"})


@pytest.fixture
def create(server, cluster, base, tmp_path, capsys):
    def created(*options):
        name, file = f"kind {tmp_path.name}", write(tmp_path / "sample.csv", ROWS)
        options = [option.replace("FILE", str(file)) for option in options or ("--like=FILE", "--target=out")]
        arguments = [name, "--recipe=chat", f"--base={base}", *options, "--dsn", cluster.dsn("alice")]
        assert fed(["workload", "create", *arguments]) == 0
        return server.version(name).training, capsys.readouterr().out

    return created


def test_the_kind_is_stored_beside_the_options(create):
    assert create()[0]["answer"] == ANSWER


def test_an_untrained_task_gets_its_kind_with_a_sample(create):
    training, said = create("--option=inputs=text", "--option=target=out")
    assert "answer" not in training and "Without --like" in said
    assert create()[0]["answer"] == ANSWER


def test_a_simulation_drafts_the_kind_from_all_sites(base, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    rows = [{"text": row["text"], "out": {**row["out"], "at": NOON, "sum": Decimal("3.50")}} for row in ROWS]
    files = [str(write(tmp_path / name, part)) for name, part in [("a.csv", rows[:30]), ("b.parquet", rows[30:])]]
    options = ["--recipe=chat", f"--base={base}", "--target=out", "--rounds=1", "--compare=no", "--out=result"]
    options.append("--redact=no")
    (tmp_path / "b.parquet").chmod(0o600)
    assert fed(["simulate", *files, *options]) == 0
    assert (tmp_path / "result").stat().st_mode & 0o777 == 0o700
    said = capsys.readouterr().out
    assert '"at": "2024-03-01T12:30:05", "sum": 3.5}' in said
    # The formats cause no warning. This one is about redaction of the order's number.
    assert said.count("Warning") == said.count("Warning: the model may only learn to guess")
    answer = json.loads((tmp_path / "result/recipe.json").read_text())["answer"]
    assert answer["kind"] == JSON and set(answer["keys"]) == {"town", "paid", "n", "at", "sum"}


@pytest.mark.filterwarnings("ignore:.*identifiers")
def test_public_examples_stand_in_for_a_sample(server, base, tmp_path):
    file = write(tmp_path / "public.csv", ROWS[:10])
    version = server.create("public kind", "chat", base=str(base), inputs=["text"], target="out", public_examples=file)
    assert version.training["answer"] == ANSWER
