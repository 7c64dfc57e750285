"""An application reads the same value from a valid row and from what we teach, and the scores know which are equal."""

import cProfile
import json
import pstats
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Annotated, Any, Literal, NamedTuple, Union
from uuid import UUID

import jsonschema
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError, create_model

from federated._evaluate.scoring.answer_scores import answer_measures, answer_scores, field_counts, is_exact
from federated._workload.declaration import JSON, Declaration
from federated._workload.declared import declared_prompts, read_declared
from federated._workload.schema import parsed_schema, stored_text

MODELS, ROWS = 150, 8
# For each type, some values with their spellings.
HASHABLE = {
    int: [[0], [1], [120]],
    str: [[""], ["a"], ["null"]],
    Literal["a", "b"]: [["a"], ["b"]],
    Decimal: [["12.50", 12.5, "1.25e1"], ["3", 3]],
}
SCALARS = HASHABLE | {
    bool: [[True], [False]],
    float: [[1.5], [2, 2.0]],
    date: [["2024-03-01"], ["2024-02-29"]],
    datetime: [["2024-03-01T10:00:00Z", "2024-03-01 11:00+01:00"], ["2024-03-01T10:00", "2024-03-01T10:00:00.000"]],
    timedelta: [["P1D", "PT24H"], ["PT90M", "PT1H30M"]],
    UUID: [["a" * 32, "AAAAAAAA-AAAA-AAAA-AAAA-AAAAAAAAAAAA"], ["b" * 32]],
    Any: [[None], [{"a": None}], [{}], [[None]]],
}


class Kind(NamedTuple):
    """Holds a type, and draws its values. The first generator chooses the meaning, and the second the spelling."""

    annotation: Any
    draw: Any


class Generator:
    """Generates types. Their few keys and values make the branches of a union overlap."""

    def __init__(self, seed):
        self.random, self.has_union, self.count = Random(seed), False, 0

    def kind(self, depth):
        containers = [self.optional, self.optional, self.list, self.tuple, self.set, self.map, self.model, self.union]
        return self.random.choice(containers)(depth - 1) if depth and self.random.random() < 0.7 else self.scalar()

    def scalar(self, choices=SCALARS):
        annotation, values = self.random.choice(list(choices.items()))
        return Kind(annotation, lambda meaning, spelling: spelling.choice(meaning.choice(values)))

    def optional(self, depth):
        inner = self.kind(depth)
        return Kind(Union[inner.annotation, None], lambda m, s: inner.draw(m, s) if m.random() < 0.5 else None)  # noqa: UP007

    def list(self, depth):
        item = self.kind(depth)
        return Kind(list[item.annotation], lambda m, s: [item.draw(m, s) for _ in range(m.randrange(3))])

    def tuple(self, depth):
        item = self.kind(depth)
        return Kind(tuple[item.annotation, item.annotation], lambda m, s: [item.draw(m, s), item.draw(m, s)])

    def set(self, _):
        annotation, values = self.random.choice(list(HASHABLE.items()))

        def draw(meaning, spelling):
            chosen = meaning.sample(values, meaning.randrange(3))
            return [spelling.choice(one) for one in spelling.sample(chosen, len(chosen))]

        return Kind(set[annotation], draw)

    def map(self, depth):
        entry = self.optional(depth)
        return Kind(dict[str, entry.annotation], lambda m, s: {k: entry.draw(m, s) for k in "ab" if m.random() < 0.6})

    def union(self, depth):
        self.has_union, is_tagged = True, self.random.random() < 0.3
        models = [self.model(depth, tag if is_tagged else None) for tag in "xyz"[: self.random.randint(2, 3)]]
        union = Union[tuple(model.annotation for model in models)]  # noqa: UP007
        annotation = Annotated[union, Field(discriminator="kind")] if is_tagged else union
        return Kind(annotation, lambda m, s: m.choice(models).draw(m, s))

    def model(self, depth, tag=None):
        keys = self.random.sample("abc", self.random.randint(1, 2))
        kinds = {key: self.random.choice([self.kind, self.optional])(depth) for key in keys}
        # A default is drawn from its seed, so that a row can spell it out.
        seeds = {key: self.random.random() for key in keys if self.random.random() < 0.6}
        fields = {key: (kind.annotation, default_of(kind, seeds.get(key))) for key, kind in kinds.items()}
        fields |= {"kind": (Literal[tag], ...)} if tag else {}
        extra = self.random.choice(["ignore", "forbid", "allow"])
        self.count += 1

        def draw(meaning, spelling):
            value = {"kind": tag} if tag else {}
            for key, kind in kinds.items():
                if key not in seeds or meaning.random() < 0.6:
                    value[key] = kind.draw(meaning, spelling)
                elif spelling.random() < 0.5:
                    value[key] = kind.draw(Random(seeds[key]), spelling)
            value |= {"other": None} if extra == "allow" and meaning.random() < 0.3 else {}
            return dict(spelling.sample(list(value.items()), len(value)))

        return Kind(create_model(f"Model{self.count}", __config__=ConfigDict(extra=extra), **fields), draw)


def default_of(kind, seed):
    if seed is None:
        return ...
    text = json.dumps(kind.draw(Random(seed), Random(0)))
    return TypeAdapter(kind.annotation).validate_json(text, strict=True)


def with_classes(value):
    """Return what an application has read, in a form that tells the classes of a union apart, and true from 1."""
    if isinstance(value, BaseModel):
        return type(value), with_classes(dict(value))
    if isinstance(value, dict):
        return {key: with_classes(part) for key, part in value.items()}
    if isinstance(value, (list, tuple)):
        return [with_classes(part) for part in value]
    return isinstance(value, bool), value


class Case(NamedTuple):
    adapter: TypeAdapter
    schema: str
    has_union: bool
    # Each row has the same meaning as its neighbour, in another spelling.
    rows: list[str]

    def read(self, text):
        return with_classes(self.adapter.validate_json(text, strict=True))


@pytest.fixture(scope="module")
def cases():
    found = []
    for seed in range(MODELS):
        generator = Generator(seed)
        kind = [generator.model, generator.model, generator.union][seed % 3](2)
        adapter, spelling = TypeAdapter(kind.annotation), Random(seed)
        rows = [json.dumps(kind.draw(Random(f"{seed} {row // 2}"), spelling)) for row in range(ROWS)]
        found.append(Case(adapter, stored_text(adapter.json_schema()), generator.has_union, rows))
    return found


def test_pydantic_reads_the_same_value_from_a_row_and_from_what_is_taught(cases):
    omissions = 0
    for case in cases:
        schema = parsed_schema(case.schema)
        for row in case.rows:
            taught = schema.written(json.loads(row))
            assert case.read(taught) == case.read(row), (case.schema, row, taught)
            assert not schema.violations(taught) and schema.written(row) == taught == schema.written(taught)
            assert is_exact(row, taught, JSON, case.schema), (case.schema, row, taught)
            omissions += taught.count("null") < row.count("null")
    assert omissions > 50


def test_answers_score_as_equal_if_pydantic_reads_the_same_value(cases):
    respelled = 0
    for case in cases:
        values = {row: case.read(row) for row in case.rows}
        for first, second in ((first, second) for first in values for second in values if first < second):
            is_match, is_same = is_exact(first, second, JSON, case.schema), values[first] == values[second]
            # The schema does not show which of several fitting classes Pydantic chooses.
            assert is_match == is_same or (case.has_union and is_same), (case.schema, first, second)
            if is_match:
                assert len(set(field_counts(first, [second], JSON, case.schema))) == 1
                respelled += json.loads(first) != json.loads(second)
    assert respelled > 100


def test_validity_agrees_with_jsonschema_and_a_repair_is_valid_or_reported(cases):
    """Each schema judges the rows of other models, which have the same keys."""
    random, verdicts = Random(0), []
    for case in (case for case in cases if '"format"' not in case.schema):
        schema, oracle = parsed_schema(case.schema), jsonschema.Draft202012Validator(json.loads(case.schema))
        for row in (random.choice(other.rows) for other in random.sample(cases, 20)):
            verdicts.append(oracle.is_valid(json.loads(row)))
            assert (not schema.violations(row)) == verdicts[-1], (case.schema, row)
            taught = schema.written(row)
            assert (not schema.violations(taught)) == oracle.is_valid(json.loads(taught))
    assert 0.1 < np.mean(verdicts) < 0.9


def zod_object(required=(), **properties):
    return {"type": "object", "properties": properties, "required": list(required), "additionalProperties": False}


STRING, NULL = {"type": "string"}, {"type": "null"}
NULLABLE = {"type": ["string", "null"]}
ZOD = {
    "nullish": (zod_object(a=NULLABLE), [{"a": None}, {}], []),
    "Zod 3's optional nullable": (zod_object(a={"anyOf": [{"anyOf": [{"not": {}}, STRING]}, NULL]}), [{"a": None}], []),
    "default": (zod_object(a={"default": "EUR", "anyOf": [STRING, NULL]}), [{"a": None}, {}], []),
    "default of an output": (zod_object("a", a={"default": None, "anyOf": [STRING, NULL]}), [{"a": None}], []),
    "record with listed keys": (
        {"type": "object", "propertyNames": {"enum": ["a", "b"]}, "additionalProperties": NULLABLE, "required": ["a"]},
        [{"a": None}, {"a": "x", "b": None}],
        [{"b": "x"}, {"a": "x", "c": "x"}],
    ),
    "nullable root": ({"anyOf": [zod_object(a=STRING), NULL]}, [None, {}], [{"b": 1}]),
    "Zod 3's intersection for 2019-09": (
        {
            "allOf": [{"type": "object", "properties": {key: STRING}, "required": [key]} for key in "ab"],
            "unevaluatedProperties": False,
        },
        [{"a": "x", "b": "y"}],
        [{"a": "x"}, {"a": "x", "b": "y", "c": "z"}],
    ),
}


@pytest.mark.parametrize(("given", "valid", "invalid"), ZOD.values(), ids=ZOD)
def test_what_zod_accepts_is_taught_unchanged(given, valid, invalid):
    schema = parsed_schema(text := stored_text(given))
    for row in valid:
        assert json.loads(taught := schema.written(row)) == row and not schema.violations(taught)
        assert [is_exact(json.dumps(one), taught, JSON, text) for one in valid] == [one is row for one in valid]
    assert all(schema.violations(schema.written(row)) for row in invalid)


class Cancel(BaseModel):
    reason: str | None


class Refund(BaseModel):
    amount: int | None
    note: str | None


class Visit(BaseModel):
    request: Cancel | Refund
    smoker: bool | None = False
    labs: dict[str, float | None] = {}


def taught_from(file, annotation):
    task = Declaration(("text",), "out", kind=JSON, schema=stored_text(TypeAdapter(annotation).json_schema()))
    prompts, _ = declared_prompts(read_declared(file, task.columns, {}), task, needs_target=True)
    return {line: json.loads(prompt.expected) for line, prompt in prompts.items()}


def test_an_incomplete_row_is_repaired_within_its_branch():
    schema = parsed_schema(stored_text(Visit.model_json_schema()))
    assert schema.written({"request": {"amount": 16}}) == '{"request": {"amount": 16, "note": null}}'


def test_parquet_does_not_give_a_row_the_keys_of_other_rows(tmp_path):
    answers = [
        {"request": {"amount": 16, "note": None}, "smoker": None, "labs": {"urea": 5.5}},
        {"request": {"reason": "late"}, "smoker": True, "labs": {"sodium": 140}},
    ]
    pq.write_table(pa.Table.from_pylist([{"text": "a", "out": one} for one in answers]), file := tmp_path / "a.parquet")
    assert list(taught_from(file, Visit).values()) == answers


def test_null_is_an_answer_if_the_schema_allows_it_but_an_empty_cell_is_not(tmp_path):
    rows = [{"text": "a", "out": None}, {"text": "b", "out": "null"}, {"text": "c", "out": ""}, {"text": "d"}]
    (file := tmp_path / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    assert taught_from(file, Cancel | None) == {1: None, 2: None} and not taught_from(file, Cancel)
    labels = parsed_schema(stored_text(TypeAdapter(Literal["a", "b"] | None).json_schema()))
    assert labels.kind == "label" and labels.written(None) == "null" and not labels.violations("null")
    assert not parsed_schema(stored_text(NULLABLE)).written(None)


def figures(annotation, answer, expected):
    schema = stored_text(TypeAdapter(annotation).json_schema())
    measures = answer_measures([(json.dumps(answer), [json.dumps(expected)])], np.arange(1), JSON, schema)
    return {name: one.figure["value"] for name, one in measures.items()}


def test_the_scores_follow_the_schema():
    swapped = {"exact_match": 0, "valid_json": 1, "field_precision": 0, "field_recall": 0}
    assert figures(tuple[int, int], [80, 120], [120, 80]) == swapped
    assert figures(list[int], [80, 120], [120, 80]) == swapped | {"field_precision": 1, "field_recall": 1}
    assert figures(Cancel | None, None, None) == {"exact_match": 1, "valid_json": 1}
    assert figures(Cancel | None, {"reason": "x"}, None) == {"exact_match": 0, "valid_json": 1, "field_precision": 0}
    assert figures(Cancel, {}, {"reason": None})["exact_match"] == 0
    assert is_exact("12.5", "12.50", "text", stored_text(TypeAdapter(Decimal).json_schema()))
    schema = stored_text(TypeAdapter(dict[str, tuple[int, int]]).json_schema())
    assert answer_scores([('{"a": [1, 2]}',) * 2], JSON, schema)["fields"] == {"a": {"right": 1, "expected": 1}}


def test_pydantic_and_the_schema_refuse_the_same_spellings():
    money = Annotated[Decimal, Field(json_schema_extra={"format": "decimal"})]
    texts = ["twelve", "NaN", "12.50", "2024-02-31T10:00:00", "2024-03-01T25:00:00", "2024-03-01", "2024-03-01T10:00Z"]
    for adapter in map(TypeAdapter, (money, date, datetime, timedelta, UUID)):
        for text in (*texts, "P1Y2M", "PT", "1 days 02:00:00", "a" * 32):
            try:
                is_valid = adapter.validate_json(json.dumps(text), strict=True) is not None
            except ValidationError:
                is_valid = False
            # Pydantic also takes a number of seconds for a time, which the format does not.
            is_timestamp = text == "12.50" and "date-time" in str(adapter.json_schema())
            assert (not parsed_schema(stored_text(adapter.json_schema())).violations(text)) == is_valid or is_timestamp


def calls_of(function):
    """Count the function calls, which unlike the time do not depend on the machine's load."""
    function()
    with cProfile.Profile() as profile:
        function()
    return pstats.Stats(profile).total_calls


CHOICES = {
    "enum": (lambda codes: {"enum": codes}, lambda code: code, 5000),
    "constants": (lambda codes: {"anyOf": [{"const": code} for code in codes]}, lambda code: code, 1500),
    "tags": (lambda codes: {"oneOf": [zod_object(k={"const": one}) for one in codes]}, lambda code: {"k": code}, 400),
}


@pytest.mark.parametrize(("field", "value", "most"), CHOICES.values(), ids=CHOICES)
@pytest.mark.parametrize("code", ["C0042", "c0042"], ids=["valid", "invalid"])
def test_the_cost_of_a_row_does_not_grow_with_the_choices(field, value, most, code):
    def cost(count):
        schema = parsed_schema(stored_text(zod_object(a=field([f"C{number:04}" for number in range(count)]))))
        row = {"a": value(code)}
        assert bool(schema.violations(json.dumps(row))) == code.islower()
        return calls_of(lambda: (schema.violations(text := schema.written(row)), schema.meaning(text)))

    assert cost(most) < 1.2 * cost(100)


def test_the_cost_of_scoring_a_list_follows_its_length():
    def cost(count):
        items = [{"drug": f"drug {number}", "dose": number} for number in range(count)]
        answer, expected = json.dumps([*items[2:], {"drug": "drug 0", "dose": 7}]), json.dumps(items)
        assert field_counts(answer, [expected], JSON) == (2 * count - 3, 2 * count - 2, 2 * count)
        return calls_of(lambda: field_counts(answer, [expected], JSON))

    assert cost(200) < 15 * cost(20)
