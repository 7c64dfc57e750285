"""A generated answer is stopped in a loop only if the task's sample has shown that no answer repeats itself."""

import random

import pytest
from test_declared import write
from test_declared_values import base, create, drafted, load, with_answers  # noqa: F401

from federated._read.loops import has_loop, is_loop
from federated._workload.training import TrainingSpec

# ruff: noqa: F811
INVOICE = "Item;Qty;Price\n" + "Paracetamol 500 mg;1;4.20\n" * 3 + "Total;3;12.60"
RECORDED = {"kind": "text", "keys": [], "may_repeat": False}


def texts(count=100, **others):
    return with_answers(lambda n: others.get(f"row{n}", f"The order {n} has left."), count)


@pytest.fixture
def sample(tmp_path):
    """Return a function that returns the options which draft from these rows."""
    return lambda rows: (f"--like={write(tmp_path / 'texts.jsonl', rows)}", "--target=out")


def test_a_whole_answer_is_judged_as_during_generation():
    draw, verdicts = random.Random(0), set()
    for _ in range(500):
        block = draw.choices(range(4), k=draw.randint(1, 14))
        tokens = [*draw.choices(range(4), k=draw.randint(0, 3)), *(block * 45)[: draw.randint(28, 45)], 9]
        is_stopped = any(is_loop(tokens[:end], lambda _: "text") for end in range(1, len(tokens)))
        assert has_loop(tokens, lambda _: "text") == is_stopped, tokens
        verdicts.add(is_stopped)
    assert verdicts == {True, False}


@pytest.mark.parametrize(
    ("rows", "note"),
    [
        (texts(), "No answer of the sample repeats itself"),
        (texts(row7="Flags: " + str([0] * 40)), "No answer of the sample repeats itself"),
        (texts(row7=INVOICE), "may repeat itself, as in line 8"),
        (texts(99), "fewer than 100 different answers"),
        (texts(row7="The order 8 has left."), "fewer than 100 different answers"),
    ],
)
def test_a_draft_records_what_its_sample_shows(drafted, rows, note):
    found = drafted(rows)
    assert sum(note in one for one in found.notes) == 1
    assert (found.answer == RECORDED) == note.startswith("No answer")


def test_an_answer_that_does_not_fit_yet_counts_too(drafted):
    found = drafted(texts(120, row7=INVOICE), max_length=80)
    assert any("fits 119 of 120 rows" in note for note in found.notes) and "may_repeat" not in found.answer


def test_json_gets_no_record(drafted):
    found = drafted(with_answers(lambda n: {"n": n}, 100))
    assert "may_repeat" not in found.answer and not any("repeat" in note for note in found.notes)


@pytest.mark.parametrize("answer", [RECORDED, {"kind": "text"}])
def test_a_site_is_shown_the_record_and_its_rows_that_contradict_it(load, answer):
    sheet, examples = load(texts(20, row7=INVOICE), answer)
    assert ["repeats itself in line 8" in one for one in sheet.warnings] == ([True] if answer is RECORDED else [])
    assert ("No answer of the sample repeats itself" in examples.note) == (answer is RECORDED)
    assert INVOICE in [talk[-1]["content"] for talk in (*examples.trained, *examples.held_out)]


def test_the_record_is_announced_and_outlasts_other_options(create, sample, server, tmp_path):
    training, said = create(*sample(texts()))
    assert training["answer"] == RECORDED
    assert "the kind of answer, and that no answer repeats itself, but no value" in said
    assert create(*sample(texts()))[0] == training
    server.set_options(name := f"kind {tmp_path.name}", max_length=400, system="Answer.")
    (workload,) = server._coordinator.rows("workloads", name=name)
    assert not TrainingSpec.parse(workload["training"]).declaration.may_repeat


@pytest.mark.filterwarnings("ignore:.*identifiers")
def test_public_examples_can_show_it_too(server, base, tmp_path):
    file = write(tmp_path / "public.csv", texts())
    version = server.create("public text", "chat", base=str(base), inputs=["text"], target="out", public_examples=file)
    assert version.training["answer"] == RECORDED
