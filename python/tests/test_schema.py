"""A schema of Pydantic or Zod is taken unchanged, orders an answer's keys, and says how an answer violates it."""

import json
import random
from datetime import date
from enum import StrEnum
from typing import Annotated, Literal

import jsonschema
import pytest
from pydantic import BaseModel, ConfigDict, Field, ValidationError
from support.coordinator import TREE

from federated._commands.config import pair
from federated._workload.schema import (
    ignored_marks,
    new_schema,
    parsed_schema,
    schema_caveats,
    schema_changes,
    schema_summary,
    stored_text,
)
from federated._workload.schema.copies import checked_copies
from federated.errors import FederatedError

Verbatim = Annotated[str, Field(json_schema_extra={"format": "verbatim"})]


class Room(StrEnum):
    single = "single"
    double = "double"


class Item(BaseModel):
    model_config = ConfigDict(extra="forbid")
    name: Verbatim
    count: int = Field(ge=1)
    room: Room | None = None


class Card(BaseModel):
    kind: Literal["card"]
    last: str | None


class Cash(BaseModel):
    kind: Literal["cash"]
    amount: float


class Booking(BaseModel):
    town: str
    day: date | None
    items: list[Item]
    payment: Annotated[Card | Cash, Field(discriminator="kind")] | None = None
    parts: list[Booking] = []


# What zod-to-json-schema writes for an object with a tuple, a reused type, a union of literals and a record.
ZOD = {
    "$schema": "http://json-schema.org/draft-07/schema#",
    "$ref": "#/definitions/Order",
    "definitions": {
        "Order": {
            "type": "object",
            "properties": {
                "to": {"type": "object", "properties": {"z": {"type": ["string", "null"]}}, "required": ["z"]},
                "from": {"$ref": "#/definitions/Order/properties/to"},
                "place": {"type": "array", "items": [{"type": "number"}, {"type": "string"}], "maxItems": 2},
                "state": {"anyOf": [{"type": "string", "const": "open"}, {"type": "string", "const": "paid"}]},
                "price": {"type": "number", "multipleOf": 0.01, "minimum": 0, "exclusiveMinimum": True},
                "note": {"anyOf": [{"not": {}}, {"type": "string", "pattern": "^(\\p{L}+)+$"}]},
                "stock": {"type": "object", "additionalProperties": {"type": "integer", "nullable": True}},
            },
            "required": ["to"],
            "additionalProperties": False,
        }
    },
}
BOOKING = {"town": "Avon", "day": None, "items": []}


def schema_of(given):
    return parsed_schema(stored_text(given))


def problems(schema, value):
    return list(map(str, schema.violations(schema.written(value))))


def test_keys_follow_the_schema_at_every_level_and_a_repair_adds_required_nulls():
    row = {"zeta": 1, "payment": {"kind": "card"}, "items": [{"room": None, "count": 2.0, "name": "Tea"}], "town": "A"}
    assert schema_of(Booking.model_json_schema()).written({"alpha": None, "parts": [dict(BOOKING)], **row}) == (
        '{"town": "A", "day": null, "items": [{"name": "Tea", "count": 2}], "payment": {"kind": "card", "last": null},'
        ' "parts": [{"town": "Avon", "day": null, "items": []}], "zeta": 1}'
    )


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, []),
        ({"town": None}, ["town is missing"]),
        ({"town": None, "Towns": "Avon"}, ['town is missing (the row has "Towns")']),
        ({"town": 3}, ["town must be a string (it is 3)"]),
        ({"day": "13.03.2024"}, ['day is not a date such as 2024-03-01 ("13.03.2024")']),
        ({"day": 3}, ["day must be a string or null (it is 3)"]),
        ({"items": [{"name": "a", "count": 0}]}, ["items[].count violates minimum 1 (0)"]),
        (
            {"items": [{"name": "a", "count": 1, "room": "Doubel"}]},
            [
                'items[].room has a value that the schema does not list ("Doubel"; the nearest allowed value is'
                ' "double")'
            ],
        ),
        (
            {"items": [{"name": "a", "count": 1, "rooms": "double"}]},
            ["items[].rooms is not in the schema (the nearest allowed key is room)"],
        ),
        ({"payment": {"kind": "cash"}}, ["payment.amount is missing"]),
        (
            {"payment": {"kind": "Cash", "amount": 1}},
            ['payment.kind has a value that the schema does not list ("Cash"; the nearest allowed value is "cash")'],
        ),
        ({"payment": "cash"}, ['payment must be an object or null (it is "cash")']),
        ({"payment": '{"amount": 3, "kind": "cash"}'}, []),
        ({"parts": [{"items": []}]}, ["parts[].town is missing"]),
    ],
)
def test_a_violation_is_named_by_its_path(change, expected):
    assert problems(schema_of(Booking.model_json_schema()), BOOKING | change) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"from": {}, "place": [1.5, "N"], "state": "paid", "price": 19.99, "note": "1!", "stock": {"a": 1}}, []),
        ({"place": ["N"]}, ['place[] must be a number (it is "N")']),
        ({"price": 0}, ["price violates exclusiveMinimum 0 (0)"]),
        ({"price": 0.001}, ["price violates multipleOf 0.01 (0.001)"]),
        ({"stock": {"a": "x"}}, ['stock.a must be an integer or null (it is "x")']),
        (
            {"state": "x"},
            ['state has a value that the schema does not list ("x"; the allowed values are "open", "paid")'],
        ),
    ],
)
def test_the_dialects_of_zod_and_openapi_work(change, expected):
    assert problems(schema_of(ZOD), {"to": {}} | change) == expected
    assert "patterns are not checked" in schema_caveats(stored_text(ZOD))[0]


def drawn_booking(draw, depth=0):
    def one_of(right, *wrong):
        return draw.choice(wrong) if draw.random() < 0.06 else right

    items = [
        {"name": one_of("Tea", 3, None), "count": one_of(2, 0, "two"), "room": one_of("single", None, "suite")}
        | one_of({}, {"other": 1})
        for _ in range(draw.randrange(3))
    ]
    payment = one_of(draw.choice([None, {"kind": "card"}, {"kind": "cash", "amount": 1.5}]), {"kind": "cash"}, {}, 3)
    parts = [drawn_booking(draw, depth + 1) for _ in range(draw.randrange(2 - depth))] if depth < 2 else []
    fields = {"town": one_of("Avon", None, []), "day": one_of("2024-03-01", None, "2024-13-01"), "items": items}
    fields |= {"payment": payment, "parts": parts, "extra": one_of(None, "x")}
    return dict(draw.sample(sorted(fields.items()), len(fields)))


def test_a_row_is_kept_exactly_if_pydantic_accepts_what_is_learned():
    schema, draw, verdicts = schema_of(Booking.model_json_schema()), random.Random(0), []
    for _ in range(200):
        text = schema.written(drawn_booking(draw))
        try:
            verdicts.append(bool(Booking.model_validate_json(text, strict=True)))
        except ValidationError:
            verdicts.append(False)
        assert (not schema.violations(text)) == verdicts[-1], text
        assert schema.written(text) == text
    assert 50 < sum(verdicts) < 150


@pytest.mark.parametrize(
    "wrapped",
    [
        {"type": "json_schema", "json_schema": {"name": "order", "strict": True, "schema": ZOD}},
        {"type": "function", "function": {"name": "order", "parameters": ZOD}},
        {"name": "order", "input_schema": ZOD},
        [{"type": "function", "function": {"name": "order", "parameters": ZOD}}],
        {"model": "any", "tools": [{"name": "order", "input_schema": ZOD}]},
        {"response_format": {"type": "json_schema", "json_schema": {"name": "order", "schema": ZOD}}},
        {"text": {"format": {"type": "json_schema", "name": "order", "schema": ZOD}}},
        {"format": ZOD},
        json.dumps(ZOD, indent=2),
    ],
)
def test_the_file_for_a_hosted_model_is_taken(wrapped):
    assert stored_text(wrapped) == stored_text(ZOD)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_file_can_have_any_unicode_encoding(tmp_path, encoding):
    (file := tmp_path / "schema.json").write_bytes('{\r\n"enum": ["Köln"]}\r\n'.encode(encoding))
    assert pair(f"schema=@{file}") == ("schema", {"enum": ["Köln"]})


def test_the_example_of_the_manual():
    code = (TREE / "docs/reference/tasks.md").read_text().partition("```python\n")[2].partition("```")[0]
    exec(code, names := {"__name__": "example"})
    assert schema_summary(stored_text(names["schema"])).count("copied from the input") == 2


def test_a_typo_in_the_schema_does_not_go_unnoticed():
    name = {"type": "string", "format": "verbatum", "x_personal": False}
    given = {"properties": {"name": name}, "required": ["nmae"]}
    assert problems(schema_of(given), {"name": "Ann"}) == ["nmae is missing"]
    assert [note.partition("Did you mean ")[2] for note in schema_caveats(stored_text(given))] == [
        '"x-personal"?',
        '"verbatim"?',
    ]
    assert not schema_caveats(stored_text(Booking.model_json_schema()))


def test_a_creator_is_told_which_formats_are_not_checked():
    fields = {name: {"type": "string", "format": name} for name in ("email", "date-time", "uri", "verbatim")}
    given = {"properties": fields | {"count": {"type": "integer", "format": "int64"}}}
    assert schema_caveats(stored_text(given)) == ["These formats of the schema are not checked: email, uri."]


def test_the_pattern_of_a_decimal_is_checked_as_a_format():
    pattern = r"^(?!^[-+.]*$)[+-]?0*\d*\.?\d*$"
    given = {"properties": {"price": {"anyOf": [{"type": "number"}, {"type": "string", "pattern": pattern}]}}}
    assert problems(schema_of(given), {"price": "twelve"}) == ['price is not a decimal number such as 12.50 ("twelve")']
    assert not problems(schema_of(given), {"price": "12.50"}) and not schema_caveats(stored_text(given))


def test_a_broken_cell_is_called_that():
    assert problems(schema_of(ZOD), '{"to": {"z": "Av') == ["the answer is not valid JSON"]


def test_labels_are_an_enum():
    schema = schema_of(["billing", "Ko\u0308ln", 3])
    assert schema.kind == "label" and [schema.written(one) for one in (" billing ", 3.0)] == ["billing", "3"]
    assert not problems(schema, "Köln") and not problems(schema, "3")
    assert 'the nearest allowed value is "billing"' in problems(schema, "Billing")[0]


def nested(depth):
    return {"type": "array", "items": nested(depth - 1)} if depth else {"type": "string"}


def doubling(count):
    """Return a small schema whose unions multiply to 2 ** count shapes."""
    return {"type": "object", "allOf": [{"anyOf": [{"required": ["a"]}, {"required": ["b"]}]}] * count}


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("schema.json", "write --option schema=@FILE"),
        ([{"parameters": ZOD}] * 2, "a list of 2 items with objects among them"),
        ({"name": "order"}, "the answer needs a type"),
        ({"type": "text"}, '"type" is invalid: "text" is not among object, array'),
        ({"type": "object", "required": "town"}, '"required" is invalid'),
        ({"properties": {"town": "string"}}, 'at "#/properties/town", a schema must be an object, but is "string"'),
        ({"properties": []}, '"properties" must be an object'),
        ({"enum": []}, "at least one value"),
        ({"anyOf": {}}, "must be a list"),
        ({"$ref": "http://127.0.0.1:1/schema.json"}, "No reference is fetched"),
        ({"$ref": "other.json#/a"}, "No reference is fetched"),
        ({"$ref": "#/$defs/Gone"}, "which the file does not have"),
        ({"anyOf": [{"$ref": "#"}]}, "references lead in a circle"),
        ({"type": "object", "if": {}}, 'the keyword "if" is not supported'),
        ({"type": "string", "not": {"pattern": "a"}}, 'the keyword "not" is not supported'),
        ({"type": "string", "description": "x" * 64_000}, "the limit is 64,000"),
        ({"type": "number", "minimum": float("nan")}, "not valid JSON"),
        ({"enum": ["\ud800"]}, "half of a surrogate pair"),
        (nested(32), "33 levels of objects and lists, but the limit is 32"),
        (doubling(40), "more than 2,000 shapes"),
    ],
    ids=lambda value: str(value)[:30].encode("ascii", "replace").decode(),
)
def test_a_bad_schema_gets_a_clear_error(given, message):
    with pytest.raises(FederatedError, match=message.replace("$", r"\$")):
        schema_of(given)


def test_a_recursive_union_cannot_hang_a_site():
    branch = {"type": "object", "properties": {"a": {"$ref": "#"}}, "required": ["b"]}
    schema, answer = schema_of({"anyOf": [branch] * 9}), '{"a": ' * 20 + "{}" + "}" * 20
    assert schema.written(answer) == answer and len(schema.violations(answer)) == 21


def test_the_shapes_of_a_whole_schema_are_limited(monkeypatch):
    monkeypatch.setattr("federated._workload.schema.branches.MAX_TOTAL_BRANCHES", 100)
    with pytest.raises(FederatedError, match="more than 100 shapes"):
        schema_of(doubling(7))


def damaged(value, draw):
    """Return a schema in which one part is replaced by something else."""
    if isinstance(value, dict) and value and draw.random() < 0.85:
        key = draw.choice(sorted(value))
        return value | {key: damaged(value[key], draw)}
    if isinstance(value, list) and value and draw.random() < 0.85:
        index = draw.randrange(len(value))
        return [*value[:index], damaged(value[index], draw), *value[index + 1 :]]
    return draw.choice([None, True, False, 0, -1.5, "", "#", "object", [], {}, [{}], [[]], {"$ref": "#"}, {"not": {}}])


def test_a_damaged_schema_is_refused_or_works():
    draw, originals, outcomes = random.Random(0), [ZOD, Booking.model_json_schema()], []
    for _ in range(150):
        try:
            schema = parsed_schema(text := stored_text(damaged(draw.choice(originals), draw)))
        except FederatedError:
            outcomes.append(False)
            continue
        outcomes.append(bool(schema_summary(text)))
        for value in (drawn_booking(draw), {"to": {}, "place": [1, 2], "state": 1, "price": 1, "stock": {"a": []}}):
            schema.violations(answer := schema.written(value))
            checked_copies(answer, {"text": "tea"}, schema)
    assert 30 < sum(outcomes) < 120


@pytest.mark.parametrize("answer", ['{"town": NaN}', '{"town": 1e999}', "[" * 5000, "```json\n{}\n```", ""])
def test_what_an_application_cannot_parse_is_a_violation(answer):
    assert list(map(str, schema_of(ZOD).violations(answer))) == ["the answer is not valid JSON"]


def test_a_generated_answer_is_checked_as_it_is():
    """An application validates the model's text, so a null that it has left out is not added."""
    answer = json.dumps({"town": "Avon", "items": []})
    assert list(map(str, schema_of(Booking.model_json_schema()).violations(answer))) == ["day is missing"]
    assert not jsonschema.Draft202012Validator(Booking.model_json_schema()).is_valid(json.loads(answer))


NOT_PERSONAL, PERSONAL = (Field(json_schema_extra={"x-personal": mark}) for mark in (False, True))
FREE, TEXT = {"type": "string", "x-personal": False}, {"type": "string"}


class Dose(BaseModel):
    drug: Annotated[str, NOT_PERSONAL]
    amount: float | None
    is_daily: bool
    room: Room
    prescriber: Annotated[str, PERSONAL]


class Report(BaseModel):
    patient: str
    effects: Annotated[list[str] | None, NOT_PERSONAL]
    given: Annotated[list[Dose], NOT_PERSONAL]
    planned: Dose
    own: Annotated[Dose, PERSONAL]
    stock: Annotated[dict[str, str], NOT_PERSONAL]
    earlier: list[Report]


def with_field(field, **definitions):
    return {"properties": {"a": field}, "$defs": definitions}


PROPOSALS = [
    (Report.model_json_schema(), ("effects[]", "given[].drug", "given[].amount", "planned.drug")),
    (Booking.model_json_schema(), ()),
    ({"type": "array", "x-personal": False}, ("[]",)),
    ({"properties": {"a.b": FREE | {"nullable": True}}}, ('"a.b"',)),
    (with_field({"anyOf": [FREE, {"type": "null"}, {"const": "none"}]}), ("a",)),
    (with_field({"anyOf": [FREE, {"type": "integer"}]}), ()),
    ({"anyOf": [with_field(FREE), {"properties": {"a": TEXT, "b": FREE}}]}, ("b",)),
    (with_field({"prefixItems": [FREE, TEXT]}), ()),
    (with_field({"$ref": "#/$defs/name", "x-personal": False}, name=TEXT | {"x-personal": True}), ()),
    (with_field({"$ref": "#/$defs/names", "items": FREE}, names={"items": {"x-personal": True}}), ()),
    (FREE, ()),
    ({"allOf": [{"properties": {"a": TEXT}}, {"x-personal": False}]}, ("a",)),
    (with_field({"$ref": "#/$defs/b"}, b={"properties": {"b/": FREE}}) | {"$ref": "#/$defs/b"}, ("a.b/", "b/")),
    ({"properties": {"a": FREE, "b": {"items": {"$ref": "#"}}}}, ("a",)),
    (ZOD | {"x-personal": False}, ("to.z", "from.z", "place[]", "price", "note")),
]


@pytest.mark.parametrize(("given", "paths"), PROPOSALS)
def test_a_field_is_proposed_if_every_way_to_it_says_false_and_none_says_true(given, paths):
    assert schema_of(given).non_personal_paths == paths


def test_a_creator_is_told_what_is_proposed():
    text = stored_text(with_field(FREE))
    assert schema_summary(text) == "a (string; optional). Proposed as free of personal details: a"
    assert "until it confirms" in schema_caveats(text)[0]
    with pytest.raises(FederatedError, match='at "#/properties/a", "x-personal" must be true or false, but is "no"'):
        schema_of(with_field({"x-personal": "no"}))


def shared_levels(depth):
    levels = {str(n): {"properties": {key: {"$ref": f"#/$defs/{n + 1}"} for key in "ab"}} for n in range(depth)}
    return with_field({"$ref": "#/$defs/0"}, **levels, **{str(depth): FREE})


def test_shared_definitions_cannot_hang_the_search_for_proposals():
    with pytest.raises(FederatedError, match="more than 5,000 fields"):
        schema_of(shared_levels(30))


COPIED, NONE = TEXT | {"format": "verbatim"}, {"const": "none"}


@pytest.mark.parametrize(
    "field",
    [
        {"type": "integer", "format": "verbatim"},
        {"type": "array", "items": {"properties": {"b": TEXT}}, "format": "verbatim"},
        {"anyOf": [COPIED, TEXT]},
        {"type": "object", "propertyNames": COPIED},
        {"enum": ["a"], "x-personal": False},
        {"type": "object", "additionalProperties": FREE},
        {"anyOf": [FREE, {"type": "integer"}]},
    ],
)
def test_a_mark_without_an_effect_is_refused_but_ignored_once_stored(field):
    given = {"properties": {"a": field, "b": FREE | COPIED, "c": TEXT | {"x-personal": True}}}
    with pytest.raises(FederatedError, match=r'at "#/properties/a.*has no effect'):
        new_schema(given)
    assert len(ignored_marks(stored_text(given))) == 1 and schema_of(given).non_personal_paths == ("b",)
    del given["properties"]["a"]
    assert new_schema(given) == stored_text(given)


@pytest.mark.parametrize(
    ("field", "value", "absent"),
    [
        *(({"anyOf": union}, "none", []) for union in ([COPIED, NONE], [NONE, COPIED])),
        *(({"anyOf": union}, "fever", [("a", "fever")]) for union in ([COPIED, NONE], [NONE, COPIED])),
        ({"type": "array", "items": TEXT, "format": "verbatim"}, ["rash", "fever"], [("a[]", "fever")]),
        ({"type": "object", "additionalProperties": COPIED}, {"b": "fever"}, [("a.b", "fever")]),
        ({"anyOf": [{"properties": {"b": TEXT}}, {"properties": {"c": COPIED}}]}, {"c": "fever"}, [("a.c", "fever")]),
    ],
)
def test_the_check_of_copies_consults_every_branch(field, value, absent):
    schema = parsed_schema(new_schema(with_field(field)))
    assert checked_copies(json.dumps({"a": value}), {"text": "a rash"}, schema).absent == absent


def test_a_replaced_schema_is_described_by_its_fields():
    old = {"properties": {"a": {"enum": ["x"]}, "b": {"type": "string"}}}
    new = {"properties": {"a": {"type": "string", "x-personal": False}, "c": {"type": "null"}}, "required": ["c"]}
    assert schema_changes(stored_text(old), stored_text(new)) == [
        "adds c (null)",
        "removes b",
        'changes a from ("x"; optional) to (string; optional)',
        "proposes a as free of personal details",
    ]


def test_the_summary_names_each_field_once():
    assert schema_summary(stored_text(Item.model_json_schema())) == (
        'name (string; copied from the input), count (integer), room ("single", "double" or null; optional)'
    )
    assert schema_summary(stored_text(Booking.model_json_schema())).endswith("parts[] (object; optional)")


@pytest.mark.parametrize(
    ("text", "given", "expected", "sources"),
    [
        ("Serotonin syndrome", ["serotoninsyndrome"], ["Serotonin syndrome"], ["Serotonin syndrome"]),
        ("at 12 High\r\nStreet", ["12 high street"], ["12 High Street"], ["12 High\r\nStreet"]),
        ("总价\n1011元", ["总价1011"], ["总价1011"], ["总价\n1011"]),
        ("hypertension", ["hypotension", "", "Hypertension"], ["hypotension", "", "hypertension"], ["hypertension"]),
    ],
)
def test_a_copied_value_gets_the_letters_of_the_input(text, given, expected, sources):
    schema = schema_of({"type": "array", "items": {"type": "string", "format": "verbatim"}})
    answer, positions, absent = checked_copies(json.dumps(given), {"id": "7", "text": text}, schema)
    assert json.loads(answer) == expected
    assert [text[one.start : one.end] for one in positions] == sources and {one.input for one in positions} == {"text"}
    assert absent == ([("[]", "hypotension")] if "hypotension" in given else [])


def test_a_repeated_value_gets_its_next_position():
    schema = schema_of({"type": "array", "items": {"type": "string", "format": "verbatim"}})
    positions = checked_copies('["rash", "rash", "rash"]', {"text": "a rash, then a rash"}, schema).positions
    assert [one.start for one in positions] == [2, 15, 15]
