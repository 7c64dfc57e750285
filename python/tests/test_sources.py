"""Checks how a chat site settles its conversations and customers, and what it then says and promises."""

import json

import pytest
from chat_bases import TOOLS, write_base
from sites import saved_site
from support.site import clinic, idle, sites  # noqa: F401 - fixtures
from test_gate_sites import RECORD
from test_neighbouring_files import LAYOUTS, answer_rows, growing, talk, transcript, write_units
from test_redaction import all_learned
from tickets import exchange, read, said, site_recipe, write_tickets

from federated import FederatedError
from federated._island.worker import Declined
from federated._read.conversations.decisions import BASIS, completed
from federated._read.conversations.units import stored_unit
from federated._read.sheet import GROUP
from federated._site.consent.gaps import person_doubt
from federated._site.consent.units import spent_word, unit_word
from federated._site.settings import Tenancy
from federated._site.site import folder_of
from federated._site.tenants.data import data_of
from federated.recipes.context import rebind
from federated.recipes.privacy import units_of
from federated.recipes.protocol import copy_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TWO_ANSWERS = "ticket_id,question,answer|a§,Q§,Yes|a§,Q§,No|b§,R§,Yes"
# Prints the sizes of the units, and trains on one of them to save time.
SHOW_UNITS = """
from federated.recipes.privacy import PrivateTrainer
def descend(self, net, task, units, terms, descend=PrivateTrainer.descend):
    print(terms["unit"], {*map(len, units)}, flush=True)
    descend(self, net, task, units[:1], terms)
PrivateTrainer.descend = descend
"""


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TOOLS)


@pytest.fixture(scope="module")
def loaded(base):
    recipe = site_recipe(base)
    assert recipe.encoding.encoder and recipe.encoding.context_length
    return recipe


@pytest.fixture
def chat(loaded):
    return copy_of(loaded)


@pytest.fixture
def reading_of(chat, tmp_path):
    def read_rows(rows_of, added=(), recipe=chat, **answers):
        return read(recipe, write_units(tmp_path / "rows.jsonl", [*map(rows_of, range(30)), added]), answers)

    return read_rows


def unit_sizes(examples):
    return sorted(map(len, units_of([*examples.trained, *examples.held_out], (), "row")))


@pytest.mark.parametrize(
    ("layout", "key"),
    [
        ("messages", "none"),
        ("growing history", "opening"),
        ("rated answers by Ticket #", "Ticket #"),
        ("Zendesk", "ticket_id"),
    ],
)
def test_clear_values_settle_the_unit_without_a_question(reading_of, layout, key):
    reading = reading_of(LAYOUTS[layout])
    assert reading.examples.sources.conversation_key == key and not reading.sheet.warnings


UNSETTLED = {
    "unknown column": (LAYOUTS["answers by a chosen column"], ["Vorgang", "none"]),
    "merged cells": (lambda n: answer_rows(n, ticket_id=n)[:1] + answer_rows(n)[1:], ["ticket_id", "none"]),
    "branches": (LAYOUTS["branches"], ["opening", "none"]),
    "common greeting": (
        lambda n: [{"messages": exchange("Hi", "Hi") + one} for one in growing(n)],
        ["opening", "none"],
    ),
    "windows": (lambda n: [{"messages": part[-4:]} for part in growing(n)], []),
    "growing texts": (lambda n: [{"text": transcript(part)} for part in growing(n)], []),
    "transcripts": (
        lambda n: [{"prompt": transcript(one[:-1]), "answer": one[-1]["content"]} for one in growing(n)],
        [],
    ),
}


@pytest.mark.parametrize("layout", UNSETTLED)
def test_a_doubt_leaves_rows_as_the_unit(chat, reading_of, layout):
    rows_of, choices = UNSETTLED[layout]
    sheet = reading_of(rows_of).sheet
    assert [one for question in sheet.doubts for one in question.choices] == choices
    assert "only single rows" in sheet.warnings[0]
    rebind(chat, layout=sheet.layout)
    examples = reading_of(rows_of, recipe=chat.with_privacy()).examples
    assert examples.sources.conversation_key is None and unit_sizes(examples) == [1] * sheet.row_count


@pytest.mark.parametrize(
    ("layout", "key"),
    [("answers by a chosen column", "none"), ("answers by ticket_id", None), ("growing messages", None)],
)
def test_none_settles_a_doubt_but_overrules_no_clear_values(reading_of, layout, key):
    assert reading_of(LAYOUTS[layout], conversation="none").examples.sources.conversation_key == key


@pytest.mark.parametrize("key", ["conversation", "person"])
def test_an_answer_must_name_a_column(reading_of, key):
    with pytest.raises(FederatedError, match='no column "nope"'):
        reading_of(answer_rows, **{key: "nope"})


def test_a_failed_search_settles_nothing(chat, reading_of):
    def key_of(**answers):
        return reading_of(lambda n: pair(n, "Yes"), **answers).examples.sources.conversation_key

    assert key_of() is None and key_of(conversation="none") == "none"
    rebind(chat, layout={"unit": "none", "decided:fits:none": "yes"})
    assert key_of() == "none"


def test_a_group_does_not_hide_the_tickets(chat, reading_of):
    rows_of, group = LAYOUTS["answers by ticket_id"], {"group-column": "ticket_id"}
    new = reading_of(rows_of, **group)
    assert new.examples.sources.conversation_key == "ticket_id"
    single_rows = {"unit": "none", "decided:fits:none": "yes", BASIS: new.sheet.layout[BASIS]}
    rebind(chat, layout=single_rows)
    old = reading_of(rows_of, **group)
    assert old.examples.sources.conversation_key is stored_unit(completed(single_rows, old.sheet.layout)) is None
    assert "only single rows" in old.sheet.warnings[0] and old.examples.held_out == new.examples.held_out


def test_merged_cells_need_the_sites_word(chat, reading_of):
    answers = {"conversation": "ticket_id", "missing-ids": "continue"}
    examples = reading_of(UNSETTLED["merged cells"][0], recipe=chat.with_privacy(), **answers).examples
    assert examples.sources.conversation_key == "ticket_id" and len(unit_sizes(examples)) == 30
    with pytest.raises(FederatedError, match="must be continue or omit"):
        reading_of(answer_rows, **{"missing-ids": "yes"})


def test_a_later_overlap_only_warns(chat, reading_of):
    rebind(chat, layout=reading_of(LAYOUTS["messages"]).sheet.layout)
    reading = reading_of(LAYOUTS["messages"], [{"messages": talk(3)[:2]}], chat.with_privacy())
    assert reading.examples.sources.conversation_key == "none" and unit_sizes(reading.examples) == [1] * 31
    assert "2 rows share turns" in reading.sheet.warnings[0]


def test_missing_ids_are_not_taken_for_conversations(chat, reading_of):
    rebind(chat, layout=reading_of(rows_of := LAYOUTS["answers by ticket_id"]).sheet.layout)
    assert not reading_of(rows_of, answer_rows(31)).examples.left_out
    assert len(reading_of(rows_of, answer_rows(31), chat.with_privacy()).examples.left_out) == 3
    assert reading_of(answer_rows).examples.sources.conversation_key is None


def pair(n, answer, **cells):
    return [{**cells, "question": f"Q {n}", "answer": answer}]


def name_of(number):
    return f"Ann {chr(65 + number)}oe"


# The rows of ticket n, which belongs to customer c.
CUSTOMERS = {
    "address": lambda n, c, text: pair(n, text, Von=f"{'cC'[n % 2]}{c}@example.org"),
    "code": lambda n, c, text: pair(n, text, 番号=f"K-{c}"),
    "number": lambda n, c, text: pair(n, text, x=c),
    "name": lambda n, c, text: pair(n, text, Wer=name_of(c)),
    "nested": lambda n, c, text: pair(n, text, meta={"owner": {"ref": c}}),
    "field": lambda n, c, text: [{"messages": [said("user", f"Q {n}", name=name_of(c)), said("assistant", text)]}],
    "log": lambda n, c, text: [
        {"ticket_id": n, "role": "user", "text": f"Q {n}", "author_id": 7000 + c},
        {"ticket_id": n, "role": "agent", "text": text, "author_id": 100 + n},
    ],
}


def with_regular(rows_of):
    """Give one customer twelve tickets with the same secret."""
    return lambda n: rows_of(n, min(n, 18), "Yes" if n < 18 else "Zqxj")


@pytest.mark.parametrize("stored", [None, {}], ids=["joining", "joined"])
@pytest.mark.parametrize("form", CUSTOMERS)
def test_one_customer_makes_no_phrase_frequent(chat, reading_of, form, stored):
    rebind(chat, redacts=True, layout=stored)
    learned = all_learned(chat, reading_of(rows_of := with_regular(CUSTOMERS[form])).examples)
    assert "Yes" in learned and "Z" not in learned
    assert "Zqxj" in all_learned(chat, reading_of(rows_of, person="none").examples)


def test_rows_without_a_person_and_growing_texts_count_once(chat, reading_of):
    rebind(chat, redacts=True)
    unknown = reading_of(with_regular(lambda n, c, text: pair(n, text, who=c if c < 18 else "")), **{GROUP: "who"})
    snapshots = [{"text": "It went to Zqxj today." + " More." * count} for count in range(12)]
    for reading in (unknown, reading_of(lambda n: [{"text": f"Yes {n}"}], snapshots)):
        assert "Yes" in (learned := all_learned(chat, reading.examples)) and "Z" not in learned


def test_a_category_is_asked_about_and_not_counted(chat, reading_of):
    def rows_of(n):
        cells = {"topic": name_of(n % 10), "assignee": f"A{n % 10}", "day": f"2025-03-1{n % 10}"}
        return [row for copy in range(3) for row in pair(f"{n} {copy}", "Yes" if n % 10 else "Zqxj", **cells)]

    rebind(chat, redacts=True)
    reading = reading_of(rows_of, conversation="none")
    assert [(one.key, one.choices) for one in reading.sheet.doubts] == [("person", ["topic", "none"])]
    assert "Zqxj" in all_learned(chat, reading.examples)
    assert "Z" not in all_learned(chat, reading_of(rows_of, person="topic").examples)


def test_a_person_decides_the_split_only_when_the_site_joins(chat, reading_of):
    def rows_of(n):
        return [row for copy in "ab" for row in pair(f"{n}{copy}", f"To {n}", Von=f"c{n}@example.org")]

    plain, named = reading_of(rows_of), reading_of(rows_of, person="Von")
    doubts = [person_doubt(chat, one.sheet, one.examples, has_epsilon=False) for one in (plain, named)]
    assert "Von" in doubts[0].problem and doubts[1] is None
    assert not any(one[1] == other[1] for one in named.examples.trained for other in named.examples.held_out)
    for first, answer in ((plain, "Von"), (named, "none")):
        rebind(chat, layout=first.sheet.layout)
        assert reading_of(rows_of, person=answer).examples.held_out == first.examples.held_out


def test_a_tenant_whose_rows_overlap_declines_only_a_promise(chat, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    rows = [{"shop": "a", "messages": talk(n)[:2]} for n in range(100)]
    rows += [{"shop": "b", "messages": part} for n in range(30) for part in growing(n)]
    values = {"tenants": Tenancy("00", 5, "shop"), "layout": None, "split_salt": "a"}
    site = saved_site("north", training=chat.training, file=str(write_units(tmp_path / "a.jsonl", [rows])), **values)
    (data := data_of(site)).read()
    settled, unsettled = data.members.values()
    units = [unit_word(data.site.settings, one.member.baseline) for one in (settled, unsettled)]
    assert units == [
        "conversation",
        "row",
    ]
    (task := tmp_path / "task").write_text(json.dumps({"record_privacy": {"unit": "conversation"}}))
    promise = {"charge": "on request", "FED_TASK": str(task)}
    assert settled.for_task(promise).recipe.privacy and unsettled.for_task({"charge": "on request"}).recipe.privacy
    with pytest.raises(Declined, match="no_units"):
        unsettled.for_task(promise)


@pytest.fixture
def shop(clinic, base):  # noqa: F811
    clinic.name = f"{clinic.name[:40]}-chat"
    clinic.home = folder_of(clinic.name)
    clinic.creator.create(clinic.name, "chat", base=base)
    return clinic


@pytest.mark.usefixtures("idle")
def test_a_site_whose_file_gains_ids_accepts_conversations_and_keeps_its_split(shop):
    def session(name):
        (data := data_of(shop.site)).read()
        data.journal(name, data.members.values())
        return data.largest

    shop.file = write_tickets(shop.folder, "question,answer|Q§,Yes|Q§,No|R§,Yes", 60)
    shop.fed("join", *shop.invitation(), "--yes", "--redact=no")
    write_tickets(shop.folder, TWO_ANSWERS, 60)
    resume = ("join", "--resume", shop.name)
    assert "now allow protecting" in " ".join(shop.fed(*resume, "--yes", "--compare=no").split())
    before = session("first")
    assert unit_word(shop.site.settings) == "row" and max(unit_sizes(before.private.reading.examples)) == 1

    shop.fed(*resume, "--accept-changes")
    after, settings = session("second"), shop.site.settings
    assert max(unit_sizes(after.private.reading.examples)) == 2
    old, new = before.reading.examples, after.reading.examples
    unseen = [one for one in old.held_out if all(one[0] != other[0] for other in old.trained)]
    assert new.trained == old.trained and new.held_out == unseen
    assert len(new.left_out) == len(old.held_out) - len(unseen) > 0
    charges = [{"session_id": "second"}, {"session_id": "first"}]
    assert [spent_word(settings, shop.site.journal, charges[:count]) for count in (1, 2)] == ["conversation", "row"]


@pytest.mark.slow
def test_a_session_that_promises_conversations_gets_only_settled_sites(shop, sites):  # noqa: F811
    shop.file = write_tickets(shop.folder, "Vorgang,question,answer|V§,Q§,Yes|V§,R§,No", 40)
    sites.program = SHOW_UNITS + sites.program
    names = [sites.join(f"units-{name}", "--answer=conversation=Vorgang") for name in "abc"]
    unsettled = sites.join("units-rows")
    sites.until(lambda: all(map(sites.summary, names)))
    assert "removing one row" in sites.train(4, **RECORD).document["privacy"]["statement"]
    for name in names:
        shop.fed("keys", name, "--words", shop.fed("keys", name).splitlines()[1])
    run = sites.train(3, **RECORD, dp_unit="conversation", secure_aggregation=True)
    assert "removing one conversation" in run.document["privacy"]["statement"]
    assert sorted(one["host_id"] for one in run.document["participants"]) == names
    assert "conversation {2}" in sites.log(names[0]).read_text() and "row {1}" in sites.log(unsettled).read_text()
