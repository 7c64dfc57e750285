"""Adding one unit to a file changes one unit of the examples, and the clipped sum by at most the clip norm."""

import csv
import json
import random
from collections import Counter
from itertools import product

import pytest

torch = pytest.importorskip("torch")

import chat_bases  # noqa: E402
import test_image  # noqa: E402
import test_message_logs as logs  # noqa: E402
import test_text  # noqa: E402
from test_record_privacy import flat  # noqa: E402
from tickets import exchange, site_recipe  # noqa: E402

from federated._island.worker import Declined  # noqa: E402
from federated._read.sheet import GROUP  # noqa: E402
from federated._site import dataset  # noqa: E402
from federated._site.consent.dry_run import DryRunTask  # noqa: E402
from federated._site.data import MemberData  # noqa: E402
from federated._site.folder import Folder  # noqa: E402
from federated._site.members import Member  # noqa: E402
from federated.recipes import new_training, recipe_of, with_privacy  # noqa: E402
from federated.recipes.clipping import trainable  # noqa: E402
from federated.recipes.context import rebind  # noqa: E402
from federated.recipes.privacy import units_of  # noqa: E402
from federated.recipes.protocol import copy_of  # noqa: E402
from federated.recipes.public import PublicExamples  # noqa: E402

# Every gradient is longer, so each unit uses all of its bound.
CLIP_NORM = 1e-4


def table(folder, **options):
    columns = {"age": {"range": [0, 100]}, "sex": {"values": ["f", "m"]}, "ill": {"values": ["yes", "no"]}}
    training = new_training("table", columns=columns, target="ill", **options)
    return training, {"age": [*["40"] * 9, "71.5", "", "120"], "sex": [*"ffffffm", "?"], "ill": ["yes", "no"]}


def text(folder, **options):
    with pytest.MonkeyPatch.context() as patch:
        # Its Fourier transform mixes the padding into every token.
        patch.setitem(test_text.BASES, "fnet", ("FNetModel", {}, False))
        recipe = test_text.recipe_on(test_text.write_base(folder / "base", "fnet"), **options)
    texts = [" ".join([note] * (1 + index % 3)) for index, (note, _) in enumerate(test_text.notes(0, 40))]
    return recipe.training, {"text": texts, "label": test_text.LABELS}


def label_lists(folder, **options):
    training = new_training("text", labels=test_text.LABELS, multi_label=True, **options)
    return training, {"text": [note for note, _ in test_text.notes(0, 40)], "label": ["heart; lung", "skin", "none"]}


def image(folder, **options):
    recipe = test_image.recipe_on(test_image.write_base(folder / "base", "resnet"), **options)
    paths = sorted(str(path.relative_to(folder)) for path in test_image.write_images(folder / "scans", 5).glob("*/*"))
    return recipe.training, {"path": paths, "label": test_image.LABELS}


def chat(folder, **options):
    recipe = chat_bases.chat_on(chat_bases.write_base(folder / "base", None), **options)
    return recipe.training, {"question": ["Why?", "How?", "Who?"], "answer": ["No " * n for n in range(1, 9)]}


def redacted_chat(folder, **options):
    training, values = chat(folder, redact=True, **options)
    return training, {**values, "answer": [*values["answer"], "a@b.org", "c@d.org"]}


def redacted_fields(folder, **options):
    training, _ = chat(folder, redact=True, inputs=["question"], target="answer", **options)
    answers = ['{"icd_code": "E11.9"}', '{"mail": "a@b.org", "n": 1}', '{"why": "How"}', '{"n": 2}']
    questions = [f"How {number}?" for number in range(200)]
    return {**training, "answer": {"kind": "json", "keys": []}}, {"question": questions, "answer": answers}


def public_text(folder, **options):
    training, values = text(folder, **options)
    return with_public_examples(training, values, folder), values


def public_chat(folder, **options):
    training, values = redacted_chat(folder, **options)
    return with_public_examples(training, values, folder), values


def with_public_examples(training, values, folder):
    with (path := folder / "public.csv").open("w", newline="") as file:
        csv.writer(file).writerows([values, *zip(*values.values(), strict=False)])
    return {**training, "public_examples": PublicExamples(training, path, {}).description}


def start_from_public_examples(recipe, net, path):
    (examples := PublicExamples(recipe.training, path, {})).train(net)
    rebind(recipe, public_answers=examples.public_answers)


def read(recipe, net, rows, path, answers):
    """Return the recipe that trains with noise, and the training units and held-out units of a file with these rows."""
    with path.open("w", newline="") as file:
        csv.writer(file).writerows(rows)
    return units_in(recipe, net, path, answers)


def units_in(recipe, net, path, answers):
    member = Member("north", Folder(path.parent), "north", "", None)
    getattr(recipe, "embeddings", {}).clear()
    data = MemberData(member, recipe, dataset.Reading(path, *dataset.load(recipe, path, answers)))
    if net and not recipe.privacy:
        # An ordinary session has come first, and has filled the recipe's caches.
        recipe.prepare(net, data.reading.examples.trained)
    data = data.for_task({"charge": "on request"})
    found, unit = data.reading.examples, data.recipe.privacy["unit"]
    assert found.is_independent
    sides = units_of(found.trained, found.groups, unit), units_of(found.held_out, found.held_out_groups, unit)
    return data.recipe, sides


def counted(sides):
    return Counter((side, repr(unit)) for side, units in enumerate(sides) for unit in units)


def gradient_sum(recipe, net, units):
    recipe.prepare(net, [example for unit in units for example in unit])
    mechanism = {"clip_norm": CLIP_NORM, "learning_rate": 1, "noise_multiplier": 1, "steps": 1}
    return flat(recipe.descent(net, DryRunTask(None, {}), mechanism).clipped_sum(units))


WORKLOADS = [table, text, label_lists, image, chat]
# The workload has an epsilon, or a session of an ordinary workload chooses record-level privacy.
CASES = [
    *product(WORKLOADS, ["workload"], ["row", "grouped-row", "person"]),
    *product([table, label_lists, image], ["session"], ["row", "grouped-row", "person"]),
    *product([text, redacted_chat, redacted_fields], ["session"], ["row", "person"]),
    *((workload, "workload", "row") for workload in (public_text, public_chat)),
    *((workload, "session", "person") for workload in (public_text, public_chat)),
]


@pytest.mark.parametrize(("workload", "scope", "unit"), CASES)
def test_one_unit_changes_one_unit(workload, scope, unit, tmp_path):
    training, values = workload(tmp_path, **({"group": "patient"} if unit == "person" else {}))
    training = with_privacy(training, 3, {}) if scope == "workload" else training
    recipe, draw = recipe_of(training, "north"), random.Random(0)
    answers = {GROUP: "patient"} if unit == "grouped-row" else {}
    answers |= {"annotated": "all"} if workload is label_lists else {}
    torch.manual_seed(0)
    net = recipe.build().eval()
    for parameter in trainable(net):
        torch.nn.init.normal_(parameter, std=0.01)
    if "public_examples" in training:
        start_from_public_examples(recipe, net, tmp_path / "public.csv")

    def new_row(patient=None):
        return [patient or draw.choice(["", *[f"p{draw.randrange(25)}"] * 2]), *map(draw.choice, values.values())]

    # The image recipe groups by a column named "patient" without being asked.
    header = ["remark" if unit == "row" else "patient", *values]
    rows = [header, *(new_row() for _ in range(200 if training["recipe"] == "table" else 36))]
    private, before = read(recipe, net, rows, tmp_path / "rows.csv", answers)
    total, distances = gradient_sum(private, net, before[0]), []
    for trial in range(30 if scope == "workload" else 6):
        neighbour = list(rows)
        spellings = [f"new{trial}", f"NEW{trial}", f" new{trial}"]
        for row in map(new_row, spellings if unit == "person" else [None]):
            if workload is text and trial % 3 == 0:
                # The longest text of a batch decides the padding of all others.
                row[1] += " again" * 25
            neighbour.insert(draw.choice([1, draw.randint(1, len(neighbour))]), row)
        private, after = read(recipe, net, neighbour, tmp_path / "rows.csv", answers)
        assert not counted(before) - counted(after) and (counted(after) - counted(before)).total() <= 1, trial
        if training["recipe"] != "chat" or trial < (3 if scope == "workload" else 2):
            distances.append(float((gradient_sum(private, net, after[0]) - total).norm()) / CLIP_NORM)
    assert max(distances) == pytest.approx(1, abs=0.001)


def test_a_session_is_declined_if_the_whole_file_decides_what_a_row_means(tmp_path, capsys):
    training, values = label_lists(tmp_path)
    recipe, rows = recipe_of(training, "north"), [list(values), *([text, "skin"] for text in values["text"])]
    with pytest.raises(Declined, match="no_units"):
        read(recipe, recipe.build(), rows, tmp_path / "rows.csv", {})
    assert "--answer annotated=all" in "".join(capsys.readouterr())


def pairs(n):
    return [(f"Where is {n}, part {turn}?", f"Left {turn}.") for turn in range(2 + n % 2)]


def talk(n):
    return [part for pair in pairs(n) for part in exchange(*pair)]


def growing(n):
    return [talk(n)[:end] for end in range(2, len(talk(n)) + 1, 2)]


def transcript(messages):
    return "\n".join(f"{part['role']}: {part['content']}" for part in messages)


def answer_rows(n, **cells):
    return [{**cells, "question": question, "answer": answer} for question, answer in pairs(n)]


def log_of(helpdesk):
    return lambda n: [helpdesk(n, turn, *message) for turn, message in enumerate(logs.ticket(n))]


# The rows of conversation n in each layout.
LAYOUTS = {
    "question and answer": lambda n: answer_rows(n)[:1],
    "instruction": lambda n: [{"system": "Help.", "instruction": "Find", "input": f"Box {n}", "output": "Left."}],
    "messages": lambda n: [{"messages": talk(n)}],
    "ShareGPT": lambda n: [{"conversations": [{"from": one["role"], "value": one["content"]} for one in talk(n)]}],
    "Gemini": lambda n: [{"contents": [{"role": one["role"], "parts": [one["content"]]} for one in talk(n)]}],
    "tools": lambda n: [{"messages": talk(n), "tools": [{"name": "find"}]}],
    "preferences": lambda n: [{"prompt": talk(n)[:1], "chosen": talk(n)[:2], "rejected": "No."}],
    "mixed sources": lambda n: [{"messages": talk(n)}] if n % 2 else answer_rows(n)[:1],
    "texts": lambda n: [{"text": transcript(talk(n))}],
    "answers by ticket_id": lambda n: answer_rows(n, ticket_id=n),
    "rated answers by Ticket #": lambda n: answer_rows(n, **{"Ticket #": f"T-{n}", "rating": 5 if n % 7 else 1}),
    "answers by a nested ID": lambda n: answer_rows(n, meta={"thread": f"T-{n}"}),
    "answers by a chosen column": lambda n: answer_rows(n, Vorgang=f"V{n}"),
    "growing messages": lambda n: [{"messages": part} for part in growing(n)],
    "growing prompts": lambda n: [{"prompt": part[:-1], "completion": part[-1:]} for part in growing(n)],
    "growing history": lambda n: [{**row, "history": pairs(n)[:at]} for at, row in enumerate(answer_rows(n))],
    "growing texts": lambda n: [{"Issue key": f"T-{n}", "text": transcript(part)} for part in growing(n)],
    "windows": lambda n: [{"chat_id": n, "messages": part[-4:]} for part in growing(n)],
    "branches": lambda n: [{"messages": talk(n)[:3] + exchange("", end)[1:]} for end in ("Yes.", "No.")],
    "Zendesk": log_of(logs.zendesk),
    "Intercom": log_of(logs.intercom),
    "Chatwoot": log_of(logs.chatwoot),
    "log with the newest first": lambda n: log_of(logs.chatwoot)(n)[::-1],
    "log with merged cells": lambda n: [{"ticket_id": "" if at else n, **one} for at, one in enumerate(talk(n))],
    "log by a chosen column": lambda n: [{"Vorgang": f"V{n}", **one} for one in talk(n)],
    "log with IDs and links": lambda n: [{"thread_id": f"T{n}", **row} for row in log_of(logs.tweets)(n)],
}
# These have a unit only if the workload protects persons.
WITHOUT_IDS = {"log with links": log_of(logs.tweets), "log without IDs": talk}
ANSWERS = {
    "answers by a chosen column": {"conversation": "Vorgang"},
    "log by a chosen column": {"conversation": "Vorgang"},
    "log with merged cells": {"missing-ids": "continue"},
    "branches": {"conversation": "opening"},
}


@pytest.fixture(scope="module")
def chats(tmp_path_factory):
    base = chat_bases.write_base(tmp_path_factory.mktemp("base"), chat_bases.TOOLS)
    found = {"session": site_recipe(base), "person": site_recipe(base, group="who")}
    found["workload"] = recipe_of(with_privacy(site_recipe(base, redact=True).training, 3, {}), "salt")
    found["documents"] = site_recipe(base, group="path", max_length=40)
    assert all(recipe.encoding.encoder and recipe.encoding.context_length for recipe in found.values())
    return found


@pytest.fixture
def even_split(monkeypatch):
    """Hold out half, so that a few units fill both sides, and the rows of one often lie on both."""
    monkeypatch.setattr("federated._read.split.HELD_OUT", 128)


def joined(recipe, path, answers):
    recipe = copy_of(recipe)
    rebind(recipe, layout=dataset.load(recipe, path, answers)[0].layout)
    return recipe


def write_units(path, units):
    path.write_text("".join(f"{json.dumps(row)}\n" for rows in units for row in rows))
    return path


@pytest.mark.usefixtures("even_split")
@pytest.mark.parametrize(
    ("layout", "scope"),
    [
        *product(LAYOUTS, ["session"]),
        *product(WITHOUT_IDS, ["person"]),
        *(pytest.param(*case, marks=pytest.mark.slow) for case in product(LAYOUTS, ["workload", "person"])),
    ],
)
def test_one_conversation_or_person_adds_one_unit_in_every_layout(chats, tmp_path, layout, scope):
    def unit(n):
        rows_of = (LAYOUTS | WITHOUT_IDS)[layout]
        if scope != "person":
            return rows_of(n)
        return [{**row, "who": f"p{n}"} for one in ([n, n + 1] if n > 30 else [n]) for row in rows_of(one)]

    units, answers = [unit(n) for n in range(12)], ANSWERS.get(layout, {})
    path = write_units(tmp_path / "rows.jsonl", units)
    recipe = joined(chats.get(scope, chats["session"]), path, answers)
    before = counted(units_in(recipe, None, path, answers)[1])
    for place, n in ((0, 33), (7, 39)):
        units.insert(place, unit(n))
        after = counted(units_in(recipe, None, write_units(path, units), answers)[1])
        assert before <= after and (after - before).total() == 1
        before = after


@pytest.mark.usefixtures("even_split")
def test_messages_without_an_id_join_no_other_ticket(chats, tmp_path):
    def log(n, ticket):
        return [{"ticket_id": ticket, **one} for one in talk(n)]

    units = [log(n, f"T-{n}" if n % 5 else "") for n in range(1, 20)]
    recipe = joined(chats["session"], path := write_units(tmp_path / "rows.jsonl", units), {})
    before = counted(units_in(recipe, None, path, {})[1])
    assert before.total() == 16 and "missing-ids=continue" in dataset.load(recipe, path, {})[0].warnings[0]
    units[9:9], units[4:4] = [log(33, "77")], [log(34, "77.0")]
    after = counted(units_in(recipe, None, write_units(path, units), {})[1])
    assert before <= after and (after - before).total() == 1


@pytest.mark.parametrize("layout", WITHOUT_IDS)
def test_a_log_without_ids_has_no_units(chats, tmp_path, layout):
    path = write_units(tmp_path / "rows.jsonl", map(WITHOUT_IDS[layout], range(30)))
    with pytest.raises(Declined, match="no_units"):
        units_in(joined(chats["session"], path, {}), None, path, {})


@pytest.mark.usefixtures("even_split")
def test_a_document_is_one_unit_whatever_its_passages(chats, tmp_path):
    (folder := tmp_path / "files").mkdir()
    for n in range(12):
        (folder / f"{n}.txt").write_text(f"Day {n}.")
    before = counted(units_in(recipe := joined(chats["documents"], folder, {}), None, folder, {})[1])
    (folder / "15a.txt").write_text("It left for home.\n\n" * 12)
    after = counted(units_in(recipe, None, folder, {})[1])
    ((_, added),) = (after - before).elements()
    assert before <= after and added.count("role") > 1
    with pytest.raises(Declined, match="no_units"):
        units_in(copy_of(chats["session"]), None, folder, {})


def test_a_ticket_of_many_rows_moves_the_sum_by_one_clip_norm(chats, tmp_path):
    units = [answer_rows(n, ticket_id=n)[:1] for n in range(12)]
    recipe = joined(chats["session"], path := write_units(tmp_path / "rows.jsonl", units), {})
    net, sums = recipe.build().eval(), []
    for added in ([], answer_rows(33, ticket_id=33) * 3):
        private, (trained, _) = units_in(recipe, net, write_units(path, [*units, added]), {})
        sums.append(gradient_sum(private, net, trained))
    assert float((sums[1] - sums[0]).norm()) / CLIP_NORM == pytest.approx(1, abs=0.001)
