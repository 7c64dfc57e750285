"""Checks which answers of a helpdesk's export are learned."""

import os
import re
import runpy
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from chat_bases import TOOLS, write_base
from tickets import learned, read, said, site_recipe, write_tickets

from federated import FederatedError
from federated._read import Question
from federated._site.consent.changes import data_changes
from federated._site.settings import Baseline
from federated.recipes.context import rebind
from federated.recipes.protocol import copy_of

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]))


@pytest.fixture(scope="module")
def chat(tmp_path_factory):
    return site_recipe(write_base(tmp_path_factory.mktemp("base"), TOOLS))


def noted(column, reply, note):
    return f"ticket_id,role,body,{column}|§,user,Q§,{reply}|§,agent,No,{note}|§,agent,Yes,{reply}"


def rated(column, good, bad):
    return f"question,answer,{column}|Q§,Yes,{good}|R§,No,{bad}"


def spoken(column, customer, agent):
    return f"ticket_id,{column},text|§,{customer},Q§|§,{agent},Yes"


def nested(field, customer, agent, **note):
    parts = [{field: customer, "body": "Q§"}, {field: agent, "body": "No", **note}, {field: agent, "body": "Yes"}]
    return {"id": "§", "comments": parts}


# In every layout, only the answer "Yes" is to be learned.
LAYOUTS = {
    "public": noted("public", "true", "false"),
    "spreadsheet": noted("Is Public", "WAHR", "FALSCH"),
    "private": noted("private", "f", "t"),
    "pandas": noted("private", "0.0", "1.0"),
    "part type": noted("part_type", "comment", "note"),
    "camel case": noted("partType", "comment", "note"),
    "named note": (noted("intern", "nein", "ja"), {"internal": "intern"}),
    "other flag": noted("jsdPublic", "true", "false"),
    "named flag": (noted("Flag 2", "true", "false"), {"internal": "Flag 2"}),
    "named value": (noted("Art", "Mail", "Vermerk"), {"internal:Art": "Vermerk"}),
    "note as channel": noted("Channel", "Email", "Private note"),
    "notes wanted": ("ticket_id,role,body,private|§,user,Q§,1|§,agent,Yes,1", {"internal": "none"}),
    "stars": rated("rating", 5, 1),
    "named stars": (rated("Sterne", "★★★★☆", "★☆☆☆☆"), {"label": "Sterne"}),
    "fractions": rated("CSAT", "4/5", "3 stars"),
    "words": rated("Satisfaction Score", "Offered", "Bad"),
    "thumbs": rated("feedback", "👍🏽", "thumbs_down"),
    "ten points": (rated("rating", 9, 5), {"good": "9,10"}),
    "label": noted("label", "true", "false"),
    "rated ticket": "ticket_id,role,text,rating|§,user,Q§,5|§,agent,Yes,|b§,user,R§,1|b§,agent,No,",
    "direction": spoken("direction", "Inbound", "Outbound"),
    "ticket direction": "ticket_id,direction,role,text|§,in,user,Q§|§,in,agent,Yes|b§,out,user,R§|b§,out,agent,Yes",
    "admin": spoken("authorType", "lead", "admin"),
    "flag": spoken("inbound", "True", "False"),
    "mapped": (spoken("Rolle", "Kunde", "Büro"), {"map:Rolle:Kunde": "user", "map:Rolle:Büro": "assistant"}),
    "newest first": "ticket_id,role,text,Created|§,agent,Yes,13.03.2025 10:05|§,user,Q§,13.03.2025 09:00",
    "empty end": spoken("role", "user", "agent") + "|§,user,",
    "long": spoken("role", "user", "agent") + "|§,user,Why|§,agent," + "z" * 600,
    "html": "question,answer|Q§,<p>Yes</p><blockquote type=cite>4111</blockquote>",
    "nested": nested("role", "user", "agent", public=False),
    "nested flag": nested("role", "user", "agent", isInternalComment=True),
    "nested types": nested("author_type", "user", "admin", private=True),
    "nested authors": nested("author", {"type": "user"}, {"type": "admin"}, part_type="note"),
    "nested IDs": (
        nested("author_id", 1, 2, public=False),
        {"map:author_id:1": "user", "map:author_id:2": "assistant"},
    ),
    "nested times": {"messages": [said("agent", "Yes", created_at=2), said("user", "Q§", created_at=1)]},
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_only_the_good_public_answers_are_learned(chat, tmp_path, name):
    layout, answers = LAYOUTS[name] if isinstance(LAYOUTS[name], tuple) else (LAYOUTS[name], {})
    reading = read(chat, write_tickets(tmp_path, layout), answers)
    assert learned(chat, reading) == {"Yes"}
    assert not reading.sheet.warnings


def test_unknown_scales_and_roles_are_asked_for(chat, tmp_path):
    reading = read(chat, write_tickets(tmp_path, rated("rating", 9, 5)))
    assert learned(chat, reading) == {"Yes", "No"}
    assert [one.key for one in reading.sheet.doubts] == ["good"] and reading.sheet.warnings
    with pytest.raises(Question, match='Who is "Kunde"'):
        read(chat, write_tickets(tmp_path, spoken("role", "Kunde", "agent")))


def test_stripping_is_counted_and_can_be_turned_off(chat, tmp_path):
    file = write_tickets(tmp_path, "question,answer|Q§,<p>Yes</p>")
    assert "HTML from 12" in str(read(chat, file).sheet.notes)
    assert learned(chat, read(chat, file, {"strip": "no"})) == {"<p>Yes</p>"}


@pytest.mark.parametrize("company", ["bank", "buses", "hotels"])
def test_the_layouts_of_the_example(chat, tmp_path, company):
    script = runpy.run_path(str(TREE / "examples/support/data.py"))
    tickets = [[f"Q{number}", f"It's {number}"] for number in range(20)]
    script["write_csv"](tmp_path / "a.csv", list(script["rows_of"](company, tickets))[::-1])
    good = tickets[: 19 if company == "bank" else 20]
    assert learned(chat, read(chat, tmp_path / "a.csv")) == {answer for _, answer in good}


def test_the_chatwoot_query_of_the_manual(chat, tmp_path):
    query = re.search(r"```sql\n(.*?)```", (TREE / "docs/reference/conversations.md").read_text(), re.DOTALL)[1]
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript("""
            CREATE TABLE messages (id, conversation_id, message_type, private, content, created_at);
            CREATE TABLE csat_survey_responses AS SELECT 'b§' AS conversation_id, 2 AS rating UNION SELECT '§', 5;
            INSERT INTO messages VALUES (1, '§', 0, false, 'Q§', 1), (2, '§', 1, true, 'Note', 2),
                (3, '§', 2, false, 'Assigned', 3), (4, '§', 1, false, 'Yes', 4),
                (5, 'b§', 0, false, 'R§', 5), (6, 'b§', 1, false, 'No', 6)""")
        cursor = database.execute(query)
        rows = [[column[0] for column in cursor.description], *cursor]
    layout = "|".join(",".join("" if cell is None else str(cell) for cell in row) for row in rows)
    assert learned(chat, read(chat, write_tickets(tmp_path, layout))) == {"Yes"}


def test_the_guides_query_gives_its_three_columns(chat, tmp_path):
    blocks = dict(re.findall(r"```(csv|sql)\n(.*?)```", (TREE / "docs/examples/support.md").read_text(), re.DOTALL)[:2])
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript("""
            CREATE TABLE comments (ticket_id, from_customer, is_public, body, created_at);
            INSERT INTO comments VALUES (17, false, true, 'It left today.', 4), (17, false, false, 'Note', 3),
                (17, false, true, '', 2), (17, true, true, 'Where is my parcel?', 1)""")
        cursor = database.execute(blocks["sql"])
        lines = [",".join(map(str, row)) for row in ([column[0] for column in cursor.description], *cursor)]
    assert lines == blocks["csv"].splitlines()
    layout = "|".join(lines).replace("17", "§").replace("?", " §?")
    assert learned(chat, read(chat, write_tickets(tmp_path, layout))) == {"It left today."}


@pytest.mark.parametrize("name", ["other flag", "named value", "nested flag"])
def test_newly_found_notes_move_no_row_of_a_joined_site(chat, tmp_path, name):
    layout, answers = LAYOUTS[name] if isinstance(LAYOUTS[name], tuple) else (LAYOUTS[name], {})
    rebind(chat := copy_of(chat), layout={})
    file = write_tickets(tmp_path, layout, 40)
    before, now = read(chat, file, {"internal": "none"}), read(chat, file, answers)
    assert (learned(chat, before), learned(chat, now)) in [({"No\nYes"}, {"Yes"}), ({"No", "Yes"}, {"Yes"})]
    assert [talk[0] for talk in now.examples.held_out] == [talk[0] for talk in before.examples.held_out]
    assert data_changes(Baseline(summary=before.counts, columns=before.columns), now) == []


def test_a_second_reading_of_a_sheet_uses_the_same_columns(chat, tmp_path):
    layout = "ticket_id,role,text,rating,Kanal|§,user,Q§,,web|§,agent,No,1,web|§,agent,No,,Notiz|§,agent,Yes,5,web"
    reading = read(chat, write_tickets(tmp_path, layout))
    reading.examples = chat.examples(reading.sheet)
    assert learned(chat, reading) == {"Yes"}


def test_an_answer_that_matches_no_row_is_refused(chat, tmp_path):
    sheet = chat.read_data(write_tickets(tmp_path, noted("Art", "Mail", "Mail")), {"internal": "Art"})
    with pytest.raises(FederatedError, match="matches no row"):
        chat.examples(sheet)


def test_a_long_ticket_is_tokenized_only_as_far_as_it_can_fit(chat, tmp_path, monkeypatch):
    prompts, render = [], chat.encoding.render
    monkeypatch.setattr(
        chat.encoding, "render", lambda messages, asks: prompts.append(len(messages)) or render(messages, asks)
    )
    file = write_tickets(tmp_path, spoken("role", "user", "agent"))
    with file.open("a") as stream:
        stream.writelines(f"99,user,{'Why ' * 15}\n99,agent,A{number}\n" for number in range(200))
    answers = learned(chat, read(chat, file)) - {"Yes"}
    assert answers == {f"A{number}" for number in range(len(answers))} != set()
    assert max(prompts) < 64
