"""A site follows a declared task exactly, and is warned if it has to guess one."""

import csv
import json
import random
import subprocess
import sys

import pandas as pd
import pytest
from chat_bases import TEMPLATES, chat_on, write_base
from sites import settings_with

from federated import FederatedError
from federated._read import Question, read
from federated._read.conversations.misreading import ADVICE
from federated._read.conversations.prompts import prompts_of
from federated._read.tenants import Source
from federated._site import dataset
from federated._site.options import apply_options
from federated._workload.declaration import Declaration
from federated._workload.declared import declared_prompts, read_declared
from federated.recipes import new_training, recipe_of
from federated.recipes.chat.draft import draft

TASK = Declaration(("mail",), "reply")
OPTIONS = {"inputs": ["mail"], "target": "reply"}
MAIL = "Hello,\n\nPlease send quote {0}.\n\nKind regards,\nAlex Birch\nBirch Trading Ltd\n+44 20 7946 0{0:03}"


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def write(path, rows, **options):
    frame = pd.DataFrame(rows)
    if path.suffix == ".jsonl":
        path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    elif path.suffix == ".parquet":
        frame.to_parquet(path)
    else:
        frame.to_csv(path, index=False, **options)
    return path


@pytest.fixture
def load(base, tmp_path):
    def loaded(rows, answers=None, suffix="jsonl", salt="a", **options):
        recipe = chat_on(base, **options)
        recipe.split_salt = salt
        return dataset.load(recipe, write(tmp_path / f"rows.{suffix}", rows), answers or {})

    return loaded


def pairs(count=30, **cells):
    return [{"mail": f"mail {n}", "reply": f"reply {n}", **cells} for n in range(count)]


def texts(talks):
    return sorted(tuple(part["content"] for part in talk) for talk in talks)


@pytest.mark.parametrize(
    ("suffix", "options"),
    [("csv", {}), ("csv", {"quoting": csv.QUOTE_ALL}), ("csv", {"sep": ";"}), ("parquet", {}), ("jsonl", {})],
)
def test_every_format_keeps_white_space(tmp_path, suffix, options):
    draw = random.Random(0)

    def text():
        return "x".join("".join(draw.choices([" ", "  ", "\t", "\n", '"', ",", "a"], k=2)) for _ in range(2))

    # Beyond 1,000 rows, other tables are read by columns.
    rows = [{"mail": text(), "reply": text(), "tenant": "a"} for _ in range(1100)]
    file = write(tmp_path / f"rows.{suffix}", rows, **options)
    tenants = Source(file, TASK.columns, {}, "tenant", keeps_space=True).divide(lambda _: False)
    for sheet in (read_declared(file, TASK.columns, {}), tenants.sheets["a"]):
        prompts, _ = declared_prompts(sheet, TASK, needs_target=True)
        found = [(messages[0]["content"], answer) for messages, answer in prompts.values()]
        assert found == [(row["mail"], row["reply"]) for row in rows]


def test_a_space_after_each_separator_is_no_indentation(tmp_path):
    (file := tmp_path / "rows.csv").write_text('mail, reply\na, b\nc, "  d, e"\n')
    prompts, _ = declared_prompts(read_declared(file, TASK.columns, {}), TASK, needs_target=True)
    assert [one.expected for one in prompts.values()] == ["b", "  d, e"]


def test_no_helpdesk_rule_applies(load):
    helpdesk = {"rating": 1, "internal": True, "role": "agent", "system": "Be rude.", "weight": 0}
    rows = [{"mail": MAIL.format(n), "reply": {"speaker": "Alex", "text": n}, **helpdesk} for n in range(20)]
    sheet, data = load(rows, **OPTIONS, system="Extract.")
    expected = sorted(("Extract.", row["mail"], json.dumps(row["reply"])) for row in rows)
    assert texts([*data.trained, *data.held_out]) == expected and not sheet.warnings and not sheet.doubts


def test_a_site_names_its_own_columns(load):
    rows = [{"meta": {"von": f"text {n}", "id": n}, "Role": "nurse", "Antwort": "ok"} for n in range(20)]
    options = {"inputs": ["role", "conversation"], "target": "reply"}
    with pytest.raises(Question, match=r"needs conversation, reply.*conversation=meta or column:conversation=Antwort"):
        load(rows, **options)
    sheet, data = load(rows, {"column:conversation": "meta.von", "reply": "Antwort"}, **options)
    sheet.refuse_unused_answers()
    assert texts([*data.trained, *data.held_out])[0] == ("role:\nnurse\n\nconversation:\ntext 0", "ok")
    assert "Columns not used: meta.id." in dataset.account(sheet, data)
    with pytest.raises(FederatedError, match="stands for more than one"):
        load(rows, {"column:conversation": "Antwort", "reply": "Antwort"}, **options)


def test_empty_cells_are_reported(load):
    rows = pairs(topic="x")
    for row, change in zip(rows, [{"reply": " "}, {"mail": None, "topic": "NULL"}, {"topic": ""}], strict=False):
        row.update(change)
    rows[3]["reply"], rows[4]["reply"] = "N/A", []
    sheet, data = load(rows, inputs="mail, topic", target="reply")
    assert data.left_out == {1: "the answer is empty (reply)", 2: "the input is empty (mail, topic)"}
    assert '"topic" is empty in line 3' in sheet.warnings[0]


def test_the_input_or_the_group_decides_the_split(load):
    rows = [{"mail": f"mail {n % 40}", "reply": f"P{n // 4}", "patient": f"P{n // 4}"} for n in range(160)]

    def sides(position, **options):
        _, data = load(rows, **OPTIONS, **options)
        return [{talk[position]["content"] for talk in side} for side in (data.trained, data.held_out)]

    assert set.isdisjoint(*sides(0)) and sides(0) != sides(0, salt="b")
    assert set.isdisjoint(*sides(0, answers={"conversation": "none"}))
    assert set.isdisjoint(*sides(1, group="patient")) and not set.isdisjoint(*sides(1))


@pytest.mark.parametrize("inputs", [["mail"], ["customer_id", "mail"]])
@pytest.mark.parametrize("customers", [1, 12])
def test_redaction_counts_customers(base, load, inputs, customers):
    rows = [{**row, "customer_id": f"C{100 + n // 2}"} for n, row in enumerate(pairs(60))]
    secret = "the key lies under the flower pot"
    rows += [{"mail": f"key {n}?", "reply": secret, "customer_id": f"C{500 + n % customers}"} for n in range(12)]
    _, data = load(rows, inputs=inputs, target="reply", redact=True)
    talk = next(talk for talk in data.trained if talk.original[-1]["content"] == secret)
    assert (f"⟦{secret}" in chat_on(base, inputs=inputs, target="reply", redact=True).show(talk)) == (customers > 1)


def test_long_rows_are_reported_with_the_length_that_fits(base, load):
    rows = [*pairs(), {"mail": "long", "reply": "z" * 200}]
    counts = [len(chat_on(base).tokenizer.tokenize(row["reply"])) + 1 for row in rows]
    (warning,) = load(rows, **OPTIONS, max_length=64)[0].warnings
    assert f"1, with {counts[-1] / sum(counts):.1%} of the answers' tokens" in warning
    length = int(warning.rpartition("=")[2].partition(",")[0])
    assert [len(load(rows, **OPTIONS, max_length=limit)[1].left_out) for limit in (length - 1, length)] == [1, 0]
    with pytest.raises(FederatedError, match=f"max_length={length}"):
        load(rows, **OPTIONS, max_length=5)


@pytest.mark.parametrize(("long_rows", "size", "max_length"), [(1, 150, 128), (2, 150, 256), (2, 900, 600)])
def test_a_draft_fits_nearly_all_rows(base, tmp_path, long_rows, size, max_length):
    answers = ["z" * size] * long_rows + ["ja"] * (100 - long_rows)
    rows = [{"doc_id": n, "src": "web", "translation": {"en": "yes", "de": one}} for n, one in enumerate(answers)]
    found = draft(write(tmp_path / "rows.jsonl", rows), {"target": "translation.DE"}, ["src"], {"name": str(base)}, {})
    task = {"inputs": ["translation.en"], "target": "translation.de", "system": "Complete the task."}
    assert found.options == {**task, "max_length": max_length}
    assert "⟦ja<|end|>⟧" in found.example and "of memory" in found.costs[0]


@pytest.mark.parametrize(
    ("recipe", "options", "message"),
    [
        ("chat", {"system": "Be brief."}, "needs a declared task"),
        ("chat", {"target": "reply"}, "needs a declared task"),
        ("chat", {**OPTIONS, "inputs": ["a", "a"]}, "different column names"),
        ("chat", {**OPTIONS, "target": "mail"}, "not an input"),
        ("chat", {**OPTIONS, "system": 3}, "must be a text"),
        ("federated.recipes.chat:Chat", OPTIONS, "a custom recipe cannot apply it"),
    ],
)
def test_a_wrong_declaration_is_refused(base, recipe, options, message):
    with pytest.raises(FederatedError, match=message):
        recipe_of({**new_training(recipe, **options), "base": {"name": str(base)}})


def test_a_site_cannot_replace_the_system_message():
    free, fixed = (settings_with(training=new_training("chat", **OPTIONS, system=text)) for text in ("", "Reply."))
    assert apply_options(free, {"--system": "Mine."}, {}).system == "Mine."
    with pytest.raises(FederatedError, match="declares its own system message"):
        apply_options(fixed, {"--system": "Mine."}, {})


@pytest.mark.parametrize("suffix", ["csv", "parquet"])
@pytest.mark.parametrize(
    ("row_of", "sign"),
    [
        (lambda n: {"text": f"The council met on day {n}.", "summary": f"There was a meeting {n}."}, '"summary"'),
        (lambda n: {"text": f"The council met on day {n}.", "entities": json.dumps({"day": n})}, '"entities"'),
        (lambda n: {"text": f"The council met on day {n}.", "zh": f"市议会开会讨论了公园{n}"}, '"zh"'),
        (lambda n: {"input": MAIL.format(n), "output": '{"name": "Alex Birch"}'}, "repeat text that was stripped"),
        (lambda n: {"input": MAIL.format(n), "output": "Hei,\n\nTarjous.\n\nTerveisin\nA\nB\nC"}, "only one side"),
        (lambda n: {"prompt": f"def f{n}():", "completion": "    x = 1\n    return x"}, "indentation"),
        (lambda n: {"input": f"pub {n % 4}", "output": f"A pub, number {n}."}, "also trained on"),
        (lambda n: {"question": f"Where is {n}?", "answer": "Here.", "agent": f"Ann Lee{n}", "at": n}, None),
    ],
)
def test_a_guessed_task_gets_a_warning(load, row_of, sign, suffix):
    sheet, _ = load([row_of(n) for n in range(40)], suffix=suffix)
    assert [sign in warning for warning in sheet.warnings if ADVICE in warning] == ([True] if sign else [])


def test_a_column_that_may_be_the_answer_is_no_prompt(tmp_path):
    def notes(first, second, **answers):
        rows = [{first: f"What brings you here {n}?", second: f"The patient has a cough {n}."} for n in range(3)]
        prompts_of(sheet := read(write(tmp_path / "rows.jsonl", rows), (), answers))
        return " ".join(sheet.notes)

    with pytest.raises(Question, match="prompt=dialogue or prompt=note"):
        notes("dialogue", "note")
    assert notes("dialogue", "note", prompt="note") == ""
    assert 'from the column "message"' in notes("subject", "message")
    for first, second in [("note", "summary"), ("note", "diagnosis"), ("abstract", "title"), ("report", "hospital")]:
        assert f'from the column "{first}"' in notes(first, second)


READ_AND_LIST_MODULES = """
import json, sys
from pathlib import Path
from federated.recipes import recipe_of

recipe = recipe_of(json.loads(sys.argv[1]), "salt")
examples = recipe.examples(recipe.read_data(Path(sys.argv[2]), {"conversation": "ticket"}))
assert all(map(recipe.show, examples.trained))
print(*sys.modules)
"""


def test_a_declared_task_imports_nothing_of_the_helpdesk(base, tmp_path):
    rows = [{**row, "ticket": f"T-{n // 2}", "agent": "Alex Birch"} for n, row in enumerate(pairs())]
    arguments = json.dumps(chat_on(base, **OPTIONS, redact=True).training), write(tmp_path / "rows.jsonl", rows)
    modules = subprocess.check_output([sys.executable, "-c", READ_AND_LIST_MODULES, *arguments], text=True).split()
    readers = {name.removeprefix("federated._read.conversations.") for name in modules}
    assert "messages" in readers and not readers & {"helpdesk", "thread_ids"}
