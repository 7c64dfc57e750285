"""A task's schema is drafted from a sample, checks a site's rows, and checks the model's answers."""

import json

import pandas as pd
import pytest
from support.answering import completion, prescribe, save_model
from test_declared import write
from test_declared_values import base, drafted, with_answers  # noqa: F401

import federated
from federated._commands import run as fed
from federated._local.fed_simulate.reading import read_task_rows
from federated._read.values import decoded
from federated._site import dataset
from federated._workload.schema.rows import VIOLATION
from federated.errors import FederatedError
from federated.recipes import new_training, recipe_of
from federated.recipes.chat.draft import offered_schema

# ruff: noqa: F811
ITEM = {
    "type": "object",
    "properties": {"name": {"type": "string", "format": "verbatim"}, "count": {"type": "integer"}},
}
SCHEMA = {
    "type": "object",
    "properties": {
        "town": {"type": "string"},
        "rooms": {"type": ["integer", "null"]},
        "bed": {"enum": ["single", "double"]},
        "items": {"type": "array", "items": ITEM},
    },
    "required": ["town", "rooms"],
}


@pytest.fixture
def load(base, tmp_path):
    def loaded(rows, suffix="jsonl", keys=(), **options):
        training = {**new_training("chat", inputs=["text"], target="out", **options), "base": {"name": str(base)}}
        recipe = recipe_of({**training, "answer": {"kind": "json", "keys": list(keys)}}, "salt")
        return dataset.load(recipe, write(tmp_path / f"rows.{suffix}", rows), {})

    return loaded


def answers_of(examples):
    return sorted(talk[-1]["content"] for talk in (*examples.trained, *examples.held_out))


@pytest.mark.parametrize("suffix", ["jsonl", "csv", "parquet"])
def test_every_format_teaches_the_same_answers(load, suffix):
    full = {"items": [{"count": 1, "name": "Order"}], "rooms": 2, "bed": "double", "town": "B"}
    rows = with_answers(lambda n: [{"town": "A"}, {"bed": None, "rooms": None, "town": "A"}, full][n % 3], 12)
    sheet, examples = load(rows, suffix, schema=SCHEMA)
    assert not sheet.warnings and answers_of(examples) == [
        *['{"town": "A", "rooms": null}'] * 8,
        *['{"town": "B", "rooms": 2, "bed": "double", "items": [{"name": "Order", "count": 1}]}'] * 4,
    ]


def test_violating_rows_are_left_out_and_each_kind_is_reported(load):
    wrong = {3: {"town": "A", "bed": "doubel"}, 5: {"city": "A"}, 8: {"twon": "A"}, 9: {"twon": "A"}, 11: "none"}
    sheet, examples = load(with_answers(lambda n: wrong.get(n, {"town": "A"}), 20), schema=SCHEMA)
    assert examples.left_out == {n + 1: VIOLATION for n in wrong} and len(answers_of(examples)) == 15
    assert [note.partition("left out by the schema: ")[2] for note in sheet.warnings] == [
        'town is missing or null in 3 rows, such as line 9 (the row has "twon").',
        'bed has a value that the schema does not list in line 4 ("doubel"; the nearest allowed value is "double").',
        'the answer must be an object in line 12 (it is "none").',
    ]


def test_a_file_without_a_valid_row_is_explained_outside_the_error(load, capsys):
    with pytest.raises(FederatedError, match=VIOLATION) as error:
        load(with_answers(lambda n: {"towns": "Avon"}, 20), schema=SCHEMA)
    assert 'town is missing or null in 20 rows, such as line 1 (the row has "towns")' in capsys.readouterr().err
    assert "town" not in str(error.value)


@pytest.mark.parametrize("options", [{"schema": SCHEMA}, {"keys": ["town", "rooms"]}], ids=["schema", "keys"])
@pytest.mark.parametrize("count", [4, 20])
def test_a_frequent_key_that_the_workload_lacks_is_reported(load, options, count):
    sheet, examples = load(with_answers(lambda n: {"town": "A", "room_count": 2 if n < count else None}, 20), **options)
    assert not examples.left_out
    # A schema knows that the rows lack a similar key.
    is_reported = count > 4 or "schema" in options
    assert [f"{count} rows" in note and "room_count" in note for note in sheet.warnings] == [True] * is_reported
    assert all(" rooms" in note for note in sheet.warnings)


def test_a_further_key_that_renames_none_is_only_noted(load):
    rows = with_answers(lambda n: {"pickup_time": "9", "check_out_date": "May", "location": "A"}, 20)
    sheet, _ = load(rows, keys=["pickup_time", "pickup_date", "account_type", "destination"])
    assert not sheet.warnings
    assert "These further keys are learned too: check_out_date in 20 rows, location in 20 rows." in sheet.notes


def test_a_rare_key_that_resembles_none_is_not_reported(load):
    assert not load(with_answers(lambda n: {"town": "A", "Ann Lee": 1 if n < 4 else None}, 20), schema=SCHEMA)[
        0
    ].warnings


def test_a_site_is_told_of_copied_values_that_its_inputs_lack(load):
    rows = with_answers(lambda n: {"town": "A", "items": [{"name": "tea" if n == 2 else "order"}]}, 12)
    (warning,) = load(rows, schema=SCHEMA)[0].warnings
    assert "items[].name must be copied from the input, but is not there in line 3" in warning


@pytest.mark.parametrize(("price", "is_decimal"), [("12.50", True), (12.5, False)])
def test_a_word_among_quoted_numbers_is_reported(load, price, is_decimal):
    """Pydantic writes this schema both for Decimal and for float | str, so no row is left out."""
    schema = {"properties": {"price": {"anyOf": [{"type": "number"}, {"type": "string"}]}}}
    sheet, examples = load(with_answers(lambda n: {"price": "twelve" if n == 2 else price}, 12), schema=schema)
    assert not examples.left_out
    assert ["price is no number in line 3" in note for note in sheet.warnings] == [True] * is_decimal


def test_a_mark_without_an_effect_is_refused_at_creation_and_noted_at_a_site(base, tmp_path):
    schema = json.dumps({"properties": {"count": {"type": "integer", "format": "verbatim"}}})
    with pytest.raises(FederatedError, match="has no effect"):
        new_training("chat", inputs=["text"], target="out", schema=schema)
    training = new_training("chat", inputs=["text"], target="out")
    training["options"]["schema"] = schema
    recipe = recipe_of({**training, "base": {"name": str(base)}, "answer": {"kind": "json"}}, "salt")
    _, examples = dataset.load(recipe, write(tmp_path / "rows.jsonl", with_answers(lambda n: {"count": n}, 12)), {})
    assert "A mark in the schema is ignored" in examples.note


def test_the_draft_estimates_redaction_from_a_bounded_sample(drafted, monkeypatch):
    monkeypatch.setattr("federated.recipes.chat.redaction.trial.MAX_TRIAL_ROWS", 15)
    assert "If a site trained on only 15 of the sample's 40 rows and redacted them:" in drafted(bookings()).notes


def bookings(count=40, **fields):
    def row(n):
        name, bed = f"Mc{'abcdefgh'[n % 8] * 2}{'ijklm'[n // 8 % 5] * 2}y", ["single", "double"][n % 2]
        answer = {"guest": name, "bed": bed, "day": None if n % 3 else n, "items": [{"size": n % 2 + 0.5 * (n > 9)}]}
        answer |= {key: value(n) for key, value in fields.items()} | ({"late": True} if n % 2 else {})
        return {"text": f"A {bed} for\n{name}", "person": n // 2, "out": answer}

    return [row(n) for n in range(count)]


@pytest.fixture
def drafted_schema(base, tmp_path):
    def result(rows, **options):
        file = write(tmp_path / "sample.jsonl", rows)
        options = {"target": "out", "inputs": ["text"], **options}
        found = offered_schema(file, options, [], {"name": str(base)}, {})
        return found and (found.schema, " ".join(found.notes))

    return result


def test_a_drafted_schema_fits_its_sample(drafted_schema, load):
    rows = bookings()
    rows[0]["out"]["Ann Lee"] = 1
    schema, notes = drafted_schema(rows)
    item = {"type": "object", "properties": {"size": {"type": "number"}}, "required": ["size"]}
    assert list(schema["properties"].items()) == [
        ("guest", {"type": "string", "format": "verbatim"}),
        ("bed", {"type": "string", "enum": ["double", "single"]}),
        ("day", {"type": ["integer", "null"]}),
        ("items", {"type": "array", "items": item}),
        ("late", {"type": "boolean"}),
    ]
    assert schema["required"] == ["guest", "bed", "day", "items"] and "rare keys in the answer" in notes
    assert "Every site will see these values. Add any that the sample lacks" in notes
    assert not load(rows, schema=schema)[1].left_out


@pytest.mark.parametrize(
    ("key", "value", "options", "is_listed"),
    [
        ("ward", lambda n: "east" if n < 10 else "west", {"group": "person"}, True),
        # Each person has two rows. Their column is also recognised if nobody names it.
        ("ward", lambda n: "east" if n < 8 else "west", {}, False),
        ("ward", lambda n: "east" if n < 8 else "west", {"group": "person"}, False),
        ("password", lambda n: "hunter", {}, False),
        ("ward", lambda n: "ann@example.org", {}, False),
    ],
)
def test_only_frequent_values_that_are_no_secret_are_listed(drafted_schema, key, value, options, is_listed):
    schema, _ = drafted_schema(bookings(20, **{key: value}), **options)
    assert schema["properties"][key].keys() == ({"type", "enum"} if is_listed else {"type"})


def test_a_draft_says_what_is_wrong_with_its_sample(drafted_schema):
    rows = bookings(30, ward=lambda n: "eats" if n == 3 else "east")
    rows[5]["out"], rows[6]["out"] = '{"guest": "Mc', None
    schema, notes = drafted_schema(rows)
    assert schema["properties"]["ward"] == {"type": "string"} and "lists no values of ward" in notes
    assert "neither an object nor a list in line 6" in notes and "line 7: the answer is empty" in notes


def test_a_value_is_listed_only_at_the_path_where_five_persons_have_it(drafted_schema):
    rows = bookings(20, doctor=lambda n: {"name": "Welby"}, patient=lambda n: {"name": "Welby" if n < 2 else "nobody"})
    fields = drafted_schema(rows)[0]["properties"]
    assert ["enum" in fields[key]["properties"]["name"] for key in ("doctor", "patient")] == [True, False]


def test_a_field_with_a_case_of_its_own_is_not_verbatim(drafted_schema):
    rows = [row | {"text": row["text"].upper()} for row in bookings(20)]
    assert drafted_schema(rows)[0]["properties"]["guest"] == {"type": "string"}


def test_labels_are_drafted_as_an_enum_and_free_text_is_refused(drafted_schema):
    assert drafted_schema(with_answers(lambda n: "ab"[n % 2], 12))[0] == {"type": "string", "enum": ["a", "b"]}
    schema, notes = drafted_schema(with_answers(lambda n: "ab"[n < 2], 12))
    assert schema == {"type": "string"} and "lists no values of the answer" in notes
    assert drafted_schema(with_answers(lambda n: f"The order {n} has left.", 12)) is None


def test_a_draft_without_a_schema_names_the_null_fields(drafted):
    (note,) = [note for note in drafted(bookings(20), inputs=["text"]).notes if "null" in note]
    assert "when they are null: day. " in note and "--option schema=@FILE" in note


def test_a_schema_of_another_kind_is_refused(drafted):
    with pytest.raises(
        FederatedError, match="describes single values, such as labels, but the task's answers are JSON"
    ):
        drafted(bookings(20), schema={"type": "string"})


ROWS = [{"text": "Q0: Green\r\nTea"}, {"text": "Q1: tea"}, {"text": "Q2: tea"}, {"text": ""}]
GENERATED = [
    '{"town": "A", "rooms": null, "items": [{"name": "green tea"}]}',
    '{"town": "A", "rooms": null, "items": [{"name": "sea"}]}',
    '{"town": "A", "bed": "twin"}',
]
POSITION = {"path": "items[].name", "value": "Green Tea", "input": "text", "start": 4, "end": 14}


@pytest.fixture
def model(tmp_path, monkeypatch):
    folder = save_model(tmp_path / "model", "json")
    training = json.loads((folder / "recipe.json").read_text())
    training["options"]["schema"] = json.dumps(SCHEMA)
    (folder / "recipe.json").write_text(json.dumps(training))
    prescribe(monkeypatch, lambda number: completion(GENERATED[number], 0.9))
    return folder


def test_predictions_are_checked(model):
    predictor = federated.load(model)
    right, invented, invalid, empty = predictor.predict(ROWS, positions=True, probability=True)
    assert right == {
        "out": GENERATED[0].replace("green tea", "Green Tea"),
        "note": "",
        "probability": 0.9,
        "positions": [POSITION],
    }
    assert ROWS[0]["text"][POSITION["start"] : POSITION["end"]] == "Green\r\nTea"
    assert list(invented.values()) == [GENERATED[1], 'not in the input: items[].name "sea"', 0, []]
    assert invalid["note"].startswith("against the schema: rooms is missing, bed has a value")
    assert empty["out"] is empty["positions"] is None
    assert list(predictor.predict(pd.DataFrame(ROWS))) == ["out", "note", "probability"]


def test_fed_ask_checks_a_question_and_a_test(model, tmp_path, capsys):
    assert fed(["ask", f"{model}/", ROWS[0]["text"], "--json", "--positions"]) == 0
    assert json.loads(capsys.readouterr().out)["positions"] == [POSITION]
    assert fed(["ask", f"{model}/", "Q1: tea"]) == 0
    assert capsys.readouterr().err.endswith('not in the input: items[].name "sea"\n')

    # The first expected answer differs from the input in case, as the generated one does.
    expected = [json.loads(GENERATED[0]), {"town": "A", "items": [{"name": "tea"}]}, {"town": "A", "bed": "twin"}]
    file = write(tmp_path / "test.jsonl", [row | {"out": one} for row, one in zip(ROWS, expected, strict=False)])
    assert fed(["ask", f"{model}/", f"--file={file}", f"--out={tmp_path / 'out.jsonl'}", "--positions"]) == 0
    rows = [json.loads(line) for line in (tmp_path / "out.jsonl").read_text().splitlines()]
    assert [(row["probability"], row["correct"]) for row in rows[:2]] == [(0.9, True), (0, False)]
    assert rows[0]["positions"] == [POSITION]
    said = capsys.readouterr().out
    assert (
        "1 of 3 answers violate the schema" in said and "1 of 3 answers have a value that is not in the input" in said
    )
    assert "expected answers violate the schema" in said


def test_a_null_survives_the_file_of_answers_and_the_files_of_a_simulation(model, tmp_path):
    schema = SCHEMA | {"additionalProperties": {"type": ["integer", "null"]}}
    expected = {"town": "A", "rooms": None, "floor": None}
    training = json.loads((model / "recipe.json").read_text())
    training["options"]["schema"] = json.dumps(schema)
    (model / "recipe.json").write_text(json.dumps(training))
    file = write(tmp_path / "test.jsonl", [ROWS[0] | {"out": expected}])
    assert fed(["ask", f"{model}/", f"--file={file}", f"--out={tmp_path / 'out.jsonl'}"]) == 0
    assert json.loads((tmp_path / "out.jsonl").read_text())["out"] == expected
    for options in ({}, {"schema": schema}):
        ((_, row),) = read_task_rows(file, {"target": "out", **options}, {}).rows
        assert decoded(row["out"]) == expected


def test_fed_ask_scores_by_the_schema(model, tmp_path, capsys):
    training = json.loads((model / "recipe.json").read_text())
    schema = {"properties": SCHEMA["properties"] | {"nights": {"type": "integer", "default": 1}}}
    training["options"]["schema"] = json.dumps(schema)
    (model / "recipe.json").write_text(json.dumps(training))
    file = write(tmp_path / "test.jsonl", [ROWS[0] | {"out": json.loads(GENERATED[0]) | {"nights": 1}}])
    assert fed(["ask", f"{model}/", f"--file={file}", "--json"]) == 0
    (scores,) = json.loads(capsys.readouterr().out)["scores"].values()
    assert scores["exact_matches"] == scores["figures"]["field_recall"]["value"] == 1


def test_positions_need_a_verbatim_field(tmp_path, capsys):
    model = save_model(tmp_path / "model", "json")
    with pytest.raises(FederatedError, match="positions=True needs a task whose schema"):
        federated.load(model).predict(ROWS, positions=True)
    assert fed(["ask", f"{model}/", "Q0", "--positions"]) == 1 and "--positions needs" in capsys.readouterr().err
