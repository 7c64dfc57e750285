"""Checks how a chat site reads and splits its conversations."""

import re
from collections import Counter
from dataclasses import replace

import pytest
from chat_bases import TOOLS, write_base
from sites import saved_site
from tickets import read, site_recipe, write_tickets

from federated._data.sheet import GROUP
from federated._site.enrollment import invited_site
from federated._site.settings import Tenancy
from federated._site.site import Site
from federated._site.tenants.data import data_of
from federated.recipes.chat import Chat
from federated.recipes.context import rebind
from federated.recipes.recipe import copy_of


@pytest.fixture(scope="module")
def loaded(tmp_path_factory):
    recipe = site_recipe(write_base(tmp_path_factory.mktemp("base"), TOOLS))
    assert recipe.encoder and recipe.context_length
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


@pytest.mark.parametrize("tenants", [None, Tenancy("00", 5, "shop")], ids=["site", "tenant"])
@pytest.mark.parametrize(
    ("layout", "row"),
    [
        ("question,answer,rating|Q§,Yes,5|R§,No,1", "S,No,4.5"),
        ("question,answer,rating|Q§,Yes,1|R§,No,0|T§,Yes,", "S,No,5"),
        ("question,answer,rating|Q§,Yes,3|R§,No,1|T§,Yes,", "S,No,5"),
        ('question,answer,history|Q§,Yes,"[[""A"", ""B""]]"|R§,No,x', "S,No,x"),
        (
            "id,role,text,When|§,agent,Yes,03/21/2026 10:05|§,user,Q§,03/21/2026 10:00|§,agent,No,03/21/2026 10:09",
            "x,user,S,21/03/2026 10:00",
        ),
    ],
)
def test_a_new_row_changes_only_its_own_unit_also_after_a_restart(chat, tmp_path, monkeypatch, tenants, layout, row):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    file = write_tickets(tmp_path, "shop," + layout.replace("|", "|a,"), 40)
    values = {"answers": {"order": "When"} if "When" in layout else {}, "tenants": tenants}
    values["summary"] = {"examples": 80, "left_out": 40}
    site = saved_site("north", training=chat.training, file=str(file), split_salt="a", **values)
    before = private_examples(data_of(site))
    file.write_text(f"{file.read_text()}a,{row}\n")
    after = private_examples(data_of(Site(site.folder)))
    assert before <= after and (after - before).total() <= 1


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
