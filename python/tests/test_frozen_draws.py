"""Pins the held-out rows and the seeded redactions, on which the sites that have joined depend."""

import csv
import hashlib
import json
import math
import re
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import views_of
from tickets import exchange

from federated import recipes
from federated._read.white_space import trimmed
from federated._workload.declared import key_text
from federated.recipes.context import rebind

TICKETS = [
    ("I am {name}, born 3 March 1961. Where is order {number}?", "Order {number} left today, {name}."),
    ("Write to {name}@clinic.org or call +44 161 496 0{short}.", "We will call +44 161 496 0{short}. Regards, Ottilie"),
    ("My password is {name}{short}!, and I take {short} mg.", "Your new PIN is 4{short}. Take {short} mg today."),
    ("What is the income of {name} Brown?", '{{"name": "{name} Brown", "income": {number}}}'),
]
DIGESTS = {
    "redact": "8130a317683adee0",
    "phrases only": "5c0e90581e80c004",
    "mask": "29bf25f9c89bfa0b",
    "epsilon": "29bf25f9c89bfa0b",
}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.mark.parametrize("protection", DIGESTS)
def test_a_seed_draws_the_same_conversations(base, tmp_path, protection):
    random, file = Random(0), tmp_path / "tickets.jsonl"
    with file.open("w") as stream:
        for texts in TICKETS * 6:
            name = "".join(random.choices("bdklmnaeiou", k=7)).title()
            details = {"name": name, "number": random.randrange(10**4, 10**7), "short": random.randrange(100, 999)}
            print(json.dumps({"messages": exchange(*(text.format(**details) for text in texts))}), file=stream)
    options = {"mask" if protection == "mask" else "redact": True}
    training = {**recipes.new_training("chat", **options), "base": {"name": str(base)}}
    recipe = recipes.recipe_of(recipes.with_privacy(training, 3, {}) if protection == "epsilon" else training, "salt")
    rebind(recipe, learns_expected_words=protection != "phrases only")
    examples = recipe.examples(recipe.read_data(file, {}))
    drawn = views_of(recipe, examples.trained, random)
    texts = decoded_sequences(recipe, [*drawn, *examples.held_out])
    assert hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:16] == DIGESTS[protection]


@pytest.mark.parametrize(
    ("cell", "text"),
    [
        *((cell, "") for cell in (None, math.nan, "NULL", "\\N", " ")),
        *((cell, cell) for cell in ("N/A", "null", "1.50", "{'a': 1.50}", "e\u0301")),
        (trimmed("  indented\n"), "  indented\n"),
        (True, "true"),
        (17.0, "17"),
        (1.5, "1.5"),
        ({"b": None, "a": [2.0, "é"]}, '{"b": null, "a": [2.0, "é"]}'),
    ],
)
def test_the_key_of_a_declared_cell_is_a_stored_format(cell, text):
    assert key_text(cell) == text


@pytest.mark.parametrize("answer", [None, {"kind": "json", "keys": []}], ids=["without a kind", "with a kind"])
@pytest.mark.parametrize(
    ("inputs", "held_out"),
    [(["text"], [3, 4, 9, 17]), (["text", "meta"], [4, 7, 17, 23, 33, 38]), (["text", "meta.n"], [9, 14, 15, 16, 26])],
)
def test_a_declared_task_holds_out_the_same_rows(base, tmp_path, answer, inputs, held_out):
    """A kind writes these objects differently from the file, and must move no row by that."""
    with (file := tmp_path / "rows.csv").open("w", newline="") as stream:
        # Only a task with a kind finds the fields of the first object.
        metas = ("{{'n': {}, 'dose': Decimal('1.50')}}", "{{'n': {}, 'dose': 1.50}}", '{{"n": {}, "dose": 1.50}}')
        rows = [(f"Note  {n}", metas[n % 3].format(n), f"{{'row': {n}}}") for n in range(40)]
        csv.writer(stream).writerows([("text", "meta", "out"), *rows])
    training = recipes.new_training("chat", inputs=inputs, target="out")
    recipe = recipes.recipe_of({**training, "base": {"name": str(base)}, "answer": answer}, "salt")
    examples = recipe.examples(recipe.read_data(file, {}))
    assert sorted(int(re.search(r"\d+", talk[-1]["content"])[0]) for talk in examples.held_out) == held_out


def decoded_sequences(recipe, talks):
    """Return the text of each sequence, followed by the part of it that gets a loss."""
    sequences = [one for talk in talks for one in recipe.sequences(talk)]
    return [recipe.tokenizer.decode([one for one in part if one >= 0]) for pair in sequences for part in pair]


def closed(**properties):
    return {"type": "object", "properties": properties, "required": [*properties], "additionalProperties": False}


VISIT = {
    "type": "object",
    "properties": {
        "patient": {"type": "string", "format": "verbatim"},
        "day": {"type": ["string", "null"], "format": "date"},
        "dose": {"anyOf": [{"type": "integer"}, {"type": "null"}], "default": None},
        "ward": {"enum": ["east", "west"]},
        "steps": {
            "type": "array",
            "items": {"anyOf": [closed(drug={"type": "string"}), closed(test={"const": "ECG"})]},
        },
    },
    "required": ["patient", "day"],
}
VISIT_DIGESTS = {
    "none": "92b6a7dacaffcdd0",
    "redact": "a7225155ad21b921",
    "frequent values only": "1b67cd49d652e15f",
    "mask": "e5148e6994a779c9",
    "epsilon": "e5148e6994a779c9",
}


@pytest.mark.parametrize("protection", VISIT_DIGESTS)
def test_a_seed_draws_the_same_answers_under_a_schema(base, tmp_path, protection):
    random, file = Random(0), tmp_path / "visits.jsonl"
    with file.open("w") as stream:
        for n in range(30):
            name, dose = "".join(random.choices("bdklmnaeiou", k=7)).title(), random.randrange(100, 999)
            steps = [{"drug": "aspirin"}, {"test": "ECG"}][: n % 3]
            out = {"steps": steps, "ward": ["east", "west", None][n % 3], "dose": dose if n % 4 else None}
            out |= {"patient": name} | ({"day": f"2024-03-{n + 1:02}"} if n % 5 else {})
            text = f"{name} ({name}@clinic.org) took {dose} mg of aspirin on {n + 1} March 2024."
            print(json.dumps({"text": text, "out": out}), file=stream)
    options = {"mask": protection == "mask", "redact": protection not in ("none", "mask"), "schema": VISIT}
    training = recipes.new_training("chat", inputs=["text"], target="out", **options)
    training |= {"base": {"name": str(base)}, "answer": {"kind": "json", "keys": []}}
    recipe = recipes.recipe_of(recipes.with_privacy(training, 3, {}) if protection == "epsilon" else training, "salt")
    rebind(recipe, learns_expected_words=protection != "frequent values only")
    examples = recipe.examples(recipe.read_data(file, {}))
    drawn = views_of(recipe, examples.trained, random) if protection != "none" else []
    texts = [decoded_sequences(recipe, side) for side in (drawn or examples.trained, examples.held_out)]
    assert not examples.left_out
    assert hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:16] == VISIT_DIGESTS[protection]
