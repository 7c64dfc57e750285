"""Checks that a chat model's example keeps its line, cells and person, whatever protects it."""

import json

import pytest
from chat_bases import TEMPLATES, write_base
from tickets import write_tickets

from federated import recipes


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def examples_in(file, base, answers, answer=None, **options):
    training = recipes.new_training("chat", **options) | {"base": {"name": str(base)}, "answer": answer}
    recipe = recipes.recipe_of(training, "salt")
    data = recipe.examples(recipe.read_data(file, answers))
    return sorted((*data.trained, *recipe.redrawn(data.held_out)), key=lambda example: example.line)


@pytest.mark.parametrize("protection", [{"redact": False}, {"mask": True, "redact": False}, {"redact": True}])
def test_a_declared_row_keeps_its_facts(base, tmp_path, protection):
    # Each note contains the heading of the next input, so the prompt does not show where it ends.
    rows = [
        {"patient": f"P{n // 2}", "note": f"jo{n}@clinic.org\n\nward:\nnone", "ward": "east", "out": {"bed": n}}
        for n in range(20)
    ]
    (file := tmp_path / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    task = {"inputs": ["note", "ward"], "target": "out", "group": "patient"}
    examples = examples_in(file, base, {}, {"kind": "json", "keys": []}, **task, **protection)
    assert [(one.line, one.person) for one in examples] == [(n + 1, f"p{n // 2}") for n in range(20)]
    cells = [{"note": row["note"], "ward": "east", "out": json.dumps(row["out"])} for row in rows]
    assert [one.cells for one in examples] == cells
    assert all("@clinic.org" in one.original[-2]["content"] for one in examples)
    assert ("@clinic.org" in repr(examples)) == (protection == {"redact": False})


def test_a_conversation_has_its_first_line_and_the_named_customer(base, tmp_path):
    file = write_tickets(tmp_path, "ticket_id,client,role,text|T§,C§,user,Where is it?|T§,,assistant,Here", count=12)
    examples = examples_in(file, base, {"person": "client"}, redact=False)
    assert [(one.line, one.person) for one in examples] == [(2 + 2 * n, f"c{n}") for n in range(12)]
    assert [one.key for one in examples] == [["person", f"c{n}"] for n in range(12)]
