"""Checks how a chat site reads and splits its conversations."""

import json
import re
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from chat_bases import TOOLS, write_base
from sites import saved_site
from tickets import exchange, read, site_recipe, write_tickets

from federated._read.id_patterns import MIN_THREADS
from federated._read.sheet import GROUP
from federated._site.doubts import InDoubt
from federated._site.enrollment import invited_site
from federated._site.settings import Budget, Tenancy
from federated._site.site import Site
from federated._site.tenants.data import data_of
from federated.recipes import recipe_of
from federated.recipes.chat import Chat
from federated.recipes.context import rebind
from federated.recipes.protocol import copy_of


@pytest.fixture(scope="module")
def loaded(tmp_path_factory):
    recipe = site_recipe(write_base(tmp_path_factory.mktemp("base"), TOOLS))
    assert recipe.encoding.encoder and recipe.encoding.context_length
    return recipe


@pytest.fixture
def chat(loaded):
    return copy_of(loaded)


def numbers(talks):
    return {int(number) for number in re.findall(r"Q(\d+)", str(talks))}


def held_out(chat, folder, layout, **answers):
    return numbers(read(chat, write_tickets(folder, layout, 40), answers).examples.held_out)


# Sites depend on these sides, so they must never change.
BY_TEXT, BY_ID = {1, 7, 13, 29, 35}, {0, 2, 7, 22, 34}


@pytest.mark.parametrize("layout", ["question,answer|Q§,<p>Yes</p>", "role,text|user,Q§|agent,<p>Yes</p>"])
def test_without_ids_the_raw_text_decides_the_side(chat, tmp_path, layout):
    assert held_out(chat, tmp_path, layout) == held_out(chat, tmp_path, layout, strip="no") == BY_TEXT


@pytest.mark.parametrize(
    "layout",
    [
        "ticket_id,role,text|§,user,Q§|§,agent,Yes",
        "ticket_id,role,text|§.0,user,Q§|,agent,No|,user,Why|,agent,Late",
        "ticket_id,question,answer|§,Q§,Yes|§,Q§ again,No",
    ],
)
def test_a_ticket_keeps_its_side_whatever_its_messages(chat, tmp_path, layout):
    assert held_out(chat, tmp_path, layout) == BY_ID


def test_the_person_comes_before_the_ticket(chat, tmp_path):
    file = write_tickets(tmp_path, "ticket_id,who,question,answer|a§,p§,Q§,Yes|b§,p§,Q§,No", 40)
    examples = read(chat, file, {GROUP: "who"}).examples
    assert examples.held_out and not numbers(examples.held_out) & numbers(examples.trained)


@pytest.mark.parametrize(("first_ids", "sides"), [("1", BY_TEXT), ("§", BY_ID)])
def test_the_column_of_the_split_is_chosen_once(chat, tmp_path, first_ids, sides):
    layout = "ticket_id,question,answer|{},Q§,<p>Yes</p>"
    rebind(chat, layout=read(chat, write_tickets(tmp_path, layout.format(first_ids))).sheet.layout)
    assert held_out(chat, tmp_path, layout.format("§")) == sides


def texts(reading):
    talks = (*reading.examples.trained, *reading.examples.held_out)
    return sorted([part["content"] for part in talk] for talk in talks)


ANSWERED = sorted([f"Q{number}", "Yes"] for number in range(12))


@pytest.mark.parametrize("row", [",Fraud", "NULL,Fraud", ",", "INCOMING,", "OUTGOING,", "INCOMING,<p><img src=a></p>"])
def test_a_row_that_is_no_message_is_left_out_by_itself(chat, tmp_path, row):
    layout = "ticket_id,direction,text|§,INCOMING,Q§" + f"|§,{row}" * 3 + "|§,OUTGOING,Yes"
    reading = read(chat, write_tickets(tmp_path, layout))
    assert texts(reading) == ANSWERED and "photos, are left out: 36." in str(reading.sheet.notes)


@pytest.mark.parametrize(
    "layout", ["role,text|user,Q§|agent,Yes|,Closed", "ticket_id,role,text,time|§,,Closed,|§,agent,Yes,2|§,user,Q§,1"]
)
def test_events_disturb_neither_grouping_nor_order(chat, tmp_path, layout):
    assert texts(read(chat, write_tickets(tmp_path, layout))) == ANSWERED


@pytest.mark.parametrize("customer", ["customer", "Contact"])
@pytest.mark.parametrize("bot", ["", "|T§,bot,false,Hello."])
@pytest.mark.parametrize("stored", [None, {}])
def test_two_words_for_the_customer_raise_a_question(chat, tmp_path, customer, bot, stored):
    rebind(chat, layout=stored)
    rows = f"T§,{customer},false,Q§?{bot}|T§,user,true,Fraud §.|T§,user,false,Yes §."
    reading = read(chat, file := write_tickets(tmp_path, f"ticket_id,author_type,private,text|{rows}"))
    *others, question = reading.sheet.doubts
    # Without any agent, the customers' messages would be learned as documents.
    assert [(one.key, one.stops) for one in others] == ([] if bot else [("role", True)]) and not question.stops
    assert question.key == "map:author_type:user" and "Fraud" not in str(texts(reading))
    reading = read(chat, file, {question.key: "assistant"})
    assert sum("Yes" in answer for _, answer in texts(reading)) == 12 and not reading.sheet.warnings
    assert len(read(chat, file, {question.key: "user"}).sheet.doubts) == len(others)


@pytest.mark.parametrize("day", ["21/03/2026", "03/21/2026"])
@pytest.mark.parametrize("ticket", ["§", ""])
def test_times_of_either_order_sort_a_log(chat, tmp_path, day, ticket):
    layout = f"Ref,role,text,CreatedDate|{ticket},agent,Yes,{day} §:30|{ticket},user,Q§,{day} §:10"
    assert texts(read(chat, write_tickets(tmp_path, layout))) == ANSWERED


def private_examples(data):
    """Read the data as a running site does, and count each member's examples in a session with noise."""
    data.read()
    data.record()
    found = [member.private.reading.examples for member in data.members.values()]
    return Counter(
        repr((side, talk)) for one in found for side in ("trained", "held_out") for talk in getattr(one, side)
    )


OPTED_IN = {"budget": Budget(session_epsilon=3)}
UNKNOWN_SCALE, UNRATED = "question,answer,rating|Q§,Yes,3|R§,No,1|T§,Yes,", "question,answer,rating|Q§,Yes,|R§,No,"
DATED = "id,role,text,When|§,agent,Yes,03/21/2026 10:05|§,user,Q§,03/21/2026 10:00|§,agent,No,03/21/2026 10:09"
DAY_FIRST = "x,user,S,21/03/2026 10:00"


@pytest.fixture
def shop(chat, tmp_path, monkeypatch):
    """Return a function that saves a site with one shop's tickets."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))

    def save(layout, **values):
        file = write_tickets(tmp_path, "shop," + layout.replace("|", "|a,"), 40)
        values = {"summary": {"examples": 80, "left_out": 40}, **values}
        return saved_site("north", training=chat.training, file=str(file), split_salt="a", **values)

    return save


def restarted_with(site, row):
    with open(site.settings.file, "a") as file:
        file.write(f"a,{row}\n")
    return data_of(Site(site.folder))


@pytest.mark.parametrize("tenants", [None, Tenancy("00", 5, "shop")], ids=["site", "tenant"])
@pytest.mark.parametrize(
    ("layout", "answers", "row"),
    [
        ("question,answer,rating|Q§,Yes,5|R§,No,1", {}, "S,No,4.5"),
        ("question,answer,rating|Q§,Yes,1|R§,No,0|T§,Yes,", {}, "S,No,5"),
        (UNKNOWN_SCALE, {"good": "3"}, "S,No,5"),
        (UNRATED, {}, "S,No,3"),
        ('question,answer,history|Q§,Yes,"[[""A"", ""B""]]"|R§,No,x', {}, "S,No,x"),
        (DATED, {"order": "When"}, DAY_FIRST),
        (DATED.replace("When", "created_at"), {}, DAY_FIRST),
    ],
)
def test_a_new_row_changes_only_its_own_unit_also_after_a_restart(shop, tenants, layout, answers, row):
    site = shop(layout, answers=answers, tenants=tenants, **OPTED_IN)
    before = private_examples(data_of(site))
    after = private_examples(restarted_with(site, row))
    assert before and before <= after and (after - before).total() <= 1


def test_an_unknown_scale_is_not_stored_as_a_decision(shop):
    site = shop(UNKNOWN_SCALE, **OPTED_IN)
    with pytest.raises(InDoubt, match="its scale is unknown"):
        private_examples(data_of(site))
    assert not Site(site.folder).settings.decisions


@pytest.mark.parametrize(
    ("layout", "answers", "row", "remedy"),
    [(UNRATED, {}, "S,No,3", "good=VALUES"), (DATED, {"order": "When"}, DAY_FIRST, "date-order=day")],
)
def test_a_new_row_stops_only_a_site_that_expects_no_noise(shop, layout, answers, row, remedy):
    private_examples(data_of(site := shop(layout, answers=answers)))
    with pytest.raises(InDoubt, match=remedy):
        restarted_with(site, row).read()
    site = Site(site.folder)
    (data := data_of(Site(site.folder, replace(site.settings, **OPTED_IN)))).read()
    assert remedy in str(data.largest.reading.sheet.warnings)


def test_a_later_overlap_does_not_stop_a_workload_with_epsilon(chat, tmp_path):
    private = recipe_of({**chat.training, "privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row"}}, "salt")
    file = write_tickets(tmp_path, {"messages": exchange("Where is parcel §?", "Parcel § is late.")}, 60)
    rebind(private, layout=read(private, file).sheet.layout)
    longer = [*exchange("Where is parcel 3?", "Parcel 3 is late."), *exchange("Why?", "It snows.")]
    file.write_text(f"{file.read_text()}{json.dumps({'messages': longer})}\n")
    (doubt,) = read(private, file).sheet.doubts
    assert doubt.key == "conversation" and not doubt.stops
    rebind(private, layout={})
    assert [doubt.stops for doubt in read(private, file).sheet.doubts] == [True]


def test_documents_stay_documents_if_a_new_row_makes_them_resemble_a_log(shop):
    layout = "ticket,who,text|T§,Kunde§,Where is parcel §?|T§,Anna,Parcel § is late.|T§,Anna,Sorry for parcel §."
    # The last ticket that a log needs has only its first row.
    count = 3 * MIN_THREADS - 2
    site = shop(layout, summary={"examples": count, "left_out": 0}, **OPTED_IN)
    file, lines = Path(site.settings.file), Path(site.settings.file).read_text().splitlines(keepends=True)
    file.write_text("".join(lines[: 1 + count]))
    (data := data_of(site)).read()
    data.record()
    assert "role" not in [doubt.key for doubt in data.doubts]
    file.write_text("".join(lines[: 2 + count]))
    (data := data_of(Site(site.folder))).read()
    assert "role" in [doubt.key for doubt in data.doubts]


def test_a_stray_rating_does_not_bring_in_the_bad_answers(chat, tmp_path):
    file = write_tickets(tmp_path, "question,answer,rating|Q§,Yes,5|R§,No,1")
    rebind(chat, layout=read(chat, file).sheet.layout)
    file.write_text(f"{file.read_text()}S,Maybe,4.5\n")
    assert texts(reading := read(chat, file)) == ANSWERED and "no longer fit the scale" in reading.sheet.warnings[0]
    assert texts(read(chat, file, {"good": "4.5,5"})) == [*ANSWERED, ["S", "Maybe"]]


class Unchanged(Chat):
    pass


def test_a_subclass_reads_as_the_recipe_does(chat, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    file = write_tickets(tmp_path, "question,answer|Q§ jo@mail.com,<p>Yes</p>")
    custom, found = {**chat.training, "recipe": f"{__name__}:Unchanged", "recipe_revision": 1}, []
    for training in (chat.training, custom):
        site = invited_site("", {"host_id": "north", "workload": "help", "training": training}, "")
        site.settings = replace(site.settings, file=str(file))
        (data := data_of(site)).read()
        data.adopt(data.with_layout(data.site.settings))
        examples = data.largest.reading.examples
        assert "e-mail addresses: 1" in examples.note
        found.append((examples.trained, examples.held_out))
    assert found[0] == found[1] and "<p>" not in str(found)


def test_a_recipe_without_a_site_reads_and_splits_as_a_site_does(chat, tmp_path):
    chat.split_salt = None
    layout = "question,answer|Q§,<p>Yes</p>"
    assert texts(read(chat, write_tickets(tmp_path, layout))) == ANSWERED
    assert held_out(chat, tmp_path, layout) == held_out(chat, tmp_path, layout, strip="no")
