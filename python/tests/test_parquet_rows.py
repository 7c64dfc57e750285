"""The same conversations teach the same tokens from JSON Lines and from Parquet, and keep their side of the split."""

import hashlib
import json
import random

import pandas as pd
import pyarrow as pa
import pyarrow.json
import pytest
from chat_bases import TEMPLATES, write_base
from families import published_tokenizer
from pyarrow import parquet

from federated._read import read
from federated._site import dataset
from federated.recipes import new_training, recipe_of


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def recipe_on(base, answer=None, **options):
    training = {**new_training("chat", max_length=4000, **options), "base": {"name": str(base)}}
    return recipe_of({**training, "answer": answer}, "salt")


def taught(recipe, file):
    """Return the tokens and labels of each line, and the held-out lines."""
    _, data = dataset.load(recipe, file, {})
    assert not data.left_out
    sequences = {one.line: recipe.sequences(one) for one in (*data.trained, *data.held_out)}
    tokens = {line: [(list(ids), list(labels)) for ids, labels in sequences[line]] for line in sorted(sequences)}
    return tokens, sorted(one.line for one in data.held_out)


def ordinary_table():
    numbers = range(40)
    questions, answers = [f"Where is parcel {n}?" for n in numbers], [f"It left at {n % 7}." for n in numbers]
    messages = [
        [{"role": "user", "content": question}, {"role": "assistant", "content": answer, "weight": 1}]
        for question, answer in zip(questions, answers, strict=True)
    ]
    orders = [{"n": n, "kg": n / 2, **({"paid": True} if n % 2 else {})} for n in numbers]
    texts = pa.array([json.dumps(order, separators=(",", ":")) for order in orders], pa.json_())
    columns = {"question": questions, "answer": answers, "messages": messages, "order": orders, "json": texts}
    return pa.table({**columns, "totals": [{"n": n, "kg": n / 2} for n in numbers]})


DECLARED = {"inputs": ["question"], "target": "answer", "answer": {"kind": "json", "json_inputs": ["question"]}}


@pytest.mark.parametrize(
    ("columns", "options", "digest", "held_out"),
    [
        ({"messages": "messages"}, {}, "ec106f10562b", [3, 31, 34, 35, 36]),
        ({"question": "question", "answer": "answer"}, {}, "ec106f10562b", [3, 31, 34, 35, 36]),
        ({"question": "question", "answer": "totals"}, {}, "34bba4184cf8", [4, 8, 20, 30]),
        ({"question": "order", "answer": "order"}, DECLARED, "75f14941cf6c", [4, 8, 40]),
        ({"question": "json", "answer": "json"}, DECLARED, "75f14941cf6c", [7, 16, 24, 28, 38]),
    ],
    ids=["messages", "texts", "objects", "declared structs", "declared JSON"],
)
def test_ordinary_rows_keep_their_tokens_and_their_side(base, tmp_path, columns, options, digest, held_out):
    """Stored workloads depend on these values, so they must never change."""
    table = ordinary_table().select(list(columns.values())).rename_columns(list(columns))
    parquet.write_table(table, file := tmp_path / "rows.parquet")
    recipe = recipe_on(base, **options)
    tokens, lines = taught(recipe, file)
    # The IDs depend on how the library trains the tiny tokenizer.
    shown = [[recipe.tokenizer.decode([one for one in part if one >= 0]) for part in own[0]] for own in tokens.values()]
    assert (hashlib.sha256(json.dumps(shown).encode()).hexdigest()[:12], lines) == (digest, held_out)


def described(kind, **more):
    return {"type": kind, "description": f"Any {kind}.", **more}


# Each argument has its schema, and draws a value.
ARGUMENTS = {
    "item": (described("string"), lambda draw: draw.choice(["bolt 1", "Köln/Bonn", "", "42", 'a "b"'])),
    "kg": (described("number"), lambda draw: draw.choice([3, 2.5, 20.0, 0.1, -1])),
    "day": (described("string"), lambda draw: f"2024-03-{draw.randint(10, 28)}"),
    "at": (described("string"), lambda draw: f"2024-03-01T{draw.randint(10, 23)}:30:00"),
    "nights": (described("integer"), lambda draw: draw.randint(0, 9)),
    "paid": (described("boolean"), lambda draw: draw.random() < 0.5),
    "guests": (
        described("array", items={"type": "object"}),
        lambda draw: draw.sample([{"name": "Ann"}, {"age": 7}, {"name": "Bo", "age": 0.5}, {}], draw.randint(0, 3)),
    ),
}
TOOLS = {"stock": ["item", "kg"], "reserve": ["day", "at", "nights", "paid", "guests"], "ping": []}


def tool(name):
    parameters = {"type": "object", "properties": {key: ARGUMENTS[key][0] for key in TOOLS[name]}}
    return {"type": "function", "function": {"name": name, "description": f"Does {name}.", "parameters": parameters}}


def conversation(draw, number):
    """Draw a row. A struct has one order of fields, which the first rows set here, because they are complete."""
    is_complete = number < len(TOOLS)
    names = list(TOOLS)[number : number + 1] or draw.sample(list(TOOLS), draw.randint(0, 3))
    messages = [{"role": "system", "content": "Be brief."}] if draw.random() < 0.3 else []
    messages.append({"role": "user", "content": f"Please handle order {number}."})
    for index, name in enumerate(names[:2]):
        arguments = {key: ARGUMENTS[key][1](draw) for key in TOOLS[name] if is_complete or draw.random() < 0.6}
        if is_complete and "guests" in arguments:
            arguments["guests"] = [{"name": "Cy", "age": 30}]
        call = {"id": f"call{index:05}", "type": "function", "function": {"name": name, "arguments": arguments}}
        messages.append({"role": "assistant", "content": draw.choice(["", None]), "tool_calls": [call]})
        messages.append({"role": "tool", "tool_call_id": call["id"], "content": json.dumps({"left": number})})
    messages.append({"role": "assistant", "content": f"Order {number} is done."})
    return {"messages": messages, **({"tools": list(map(tool, names))} if names else {})}


def json_array(values):
    return pa.array(
        [None if value is None else json.dumps(value, separators=(",", ":")) for value in values], pa.json_()
    )


def with_json(values, depth):
    """Build an array that has the type JSON at this depth, as the library datasets does where objects differ."""
    kinds = {type(value) for value in values if value is not None}
    mask = pa.array([value is None for value in values], pa.bool_())
    if not depth or kinds not in ({list}, {dict}) or not any(values):
        return pa.array(values) if depth and kinds == {str} else json_array(values)
    if kinds == {list}:
        offsets = [0, *pd.Series([len(value or ()) for value in values]).cumsum()]
        items = with_json([item for value in values for item in value or ()], depth - 1)
        return pa.ListArray.from_arrays(pa.array(offsets, pa.int32()), items, mask=mask)
    keys = list(dict.fromkeys(key for value in values for key in value or ()))
    fields = [with_json([(value or {}).get(key) for value in values], depth - 1) for key in keys]
    return pa.StructArray.from_arrays(fields, keys, mask=mask)


def parquet_files(rows, source):
    pd.read_json(source, lines=True, precise_float=True).to_parquet(file := source.with_name("pandas.parquet"))
    yield file
    tables = {"objects": pa.Table.from_pylist(rows), "inferred": pyarrow.json.read_json(source)}
    for depth in (0, 1, 2, 4, 5):
        columns = {name: with_json([row.get(name) for row in rows], depth) for name in ("messages", "tools")}
        tables[f"json-{depth}"] = pa.table(columns)
    for name, table in tables.items():
        # Other writers than Arrow store only Parquet's own types.
        parquet.write_table(table, file := source.with_name(f"{name}.parquet"), store_schema=name != "json-4")
        yield file


def write_lines(file, rows):
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return file


@pytest.mark.parametrize(("seed", "template"), [(0, "qwen2_5"), (1, "llama3_2"), (2, "gemma4_v10"), (3, "gptoss")])
def test_every_parquet_file_teaches_what_its_json_lines_teach(tmp_path, seed, template):
    published_tokenizer(template).save_pretrained(base := write_base(tmp_path / "base", None))
    config = json.loads((base / "config.json").read_text())
    (base / "config.json").write_text(json.dumps({**config, "max_position_embeddings": 4000}))
    draw, recipe = random.Random(seed), recipe_on(base)
    rows = [conversation(draw, number) for number in range(12)]
    expected = taught(recipe, source := write_lines(tmp_path / "rows.jsonl", rows))
    assert "Cy" in recipe.tokenizer.decode([one for one in expected[0][2][0][1] if one >= 0])
    for file in parquet_files(rows, source):
        assert taught(recipe, file) == expected, file.name


def test_only_the_nulls_of_a_struct_are_absent(tmp_path):
    value, maps = {"a": None, "b": [None, 1]}, pa.map_(pa.string(), pa.list_(pa.int8()))
    columns = {
        "struct": pa.array([value]),
        "json": json_array([value]),
        "field": pa.StructArray.from_arrays([pa.array(["null"], pa.json_()), json_array([None])], ["a", "b"]),
        "map": pa.array([value], maps),
        "invalid": pa.array(["{a"], pa.json_()),
    }
    parquet.write_table(pa.table(columns), file := tmp_path / "rows.parquet")
    expected = {"struct": {"b": [None, 1]}, "json": value, "field": {"a": None}, "map": value, "invalid": "{a"}
    assert {name: read(file).cells(name).values[0] for name in columns} == expected == read(file).rows[0].values


@pytest.mark.parametrize("depth", [0, 1, 2, None])
def test_a_schema_keeps_the_nulls_that_it_requires(base, tmp_path, depth):
    order = {"type": "object", "properties": {"n": {"type": "integer"}, "note": {"type": ["string", "null"]}}}
    schema = {"type": "object", "properties": {"order": {**order, "required": ["n", "note"]}}}
    rows = [{"text": f"Order {n}", "out": {"order": {"n": n, "note": "late" if n % 2 else None}}} for n in range(12)]
    table = pa.Table.from_pylist(rows)
    if depth is not None:
        table = table.set_column(1, "out", with_json([row["out"] for row in rows], depth))
    parquet.write_table(table, file := tmp_path / "rows.parquet")
    recipe = recipe_on(base, {"kind": "json"}, inputs=["text"], target="out", schema=json.dumps(schema))
    found = taught(recipe, file)
    assert found == taught(recipe, write_lines(tmp_path / "rows.jsonl", rows))
    assert '{"order": {"n": 0, "note": null}}' in recipe.tokenizer.decode(found[0][1][0][0])


@pytest.mark.parametrize("suffix", ["jsonl", "parquet"])
def test_a_text_part_is_read_or_reported(base, tmp_path, suffix):
    def row(number, key):
        parts = [{"type": "text", "text": "Is it "}, {"type": "text", key: f"parcel {number}?"}]
        return {"messages": [{"role": "user", "content": parts}, {"role": "assistant", "content": [{"text": "Yes."}]}]}

    rows = [row(number, key) for number, key in enumerate(["words", *["text", "content", "value"] * 4])]
    file = tmp_path / f"rows.{suffix}"
    if suffix == "jsonl":
        write_lines(file, rows)
    else:
        parquet.write_table(pa.Table.from_pylist(rows), file)
    _, data = dataset.load(recipe_on(base), file, {})
    assert {one[0]["content"] for one in (*data.trained, *data.held_out)} == {
        f"Is it parcel {n}?" for n in range(1, 13)
    }
    assert list(data.left_out) == [1] and "unreadable text" in data.left_out[1]
