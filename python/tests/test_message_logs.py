"""Checks that a log with a row for each message is read by its values, whatever its columns are called."""

import csv
import io

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from federated import FederatedError
from federated._read import Question
from federated._read.conversations.formats import conversations
from federated._read.conversations.messages import ANSWERS, CONVERSATIONS, QUESTIONS
from federated._read.conversations.prompts import prompts_of
from federated._read.formats.separated import separated

WANTED = (*CONVERSATIONS, "text", "role", *QUESTIONS, *ANSWERS)
TICKETS = range(24)


def ticket(n):
    """Return the speaker and text of each message. Tickets differ in length, and some end with the customer."""
    messages = [("customer", f"Where is parcel {n}?")]
    messages += [("note", f"Suspected fraud in {n}.")] if n % 3 == 0 else []
    messages += [("agent", f"Parcel {n} has left.")]
    messages += [("customer", f"When will {n} arrive?"), ("agent", f"Parcel {n} arrives today.")] if n % 2 else []
    return messages + ([("customer", f"Thanks for {n}.")] if n % 4 == 0 else [])


EXPECTED = sorted([text for who, text in ticket(n) if who != "note"] for n in TICKETS)
# The ticket, turn, speaker and text of each message.
MESSAGES = [(n, turn, *message) for n in TICKETS for turn, message in enumerate(ticket(n))]


def time_of(n, turn):
    return f"2025-03-13 {n // 3 + 8:02}:{10 * turn + n % 3:02}:00"


def zendesk(n, turn, who, text):
    role = "end-user" if who == "customer" else "agent"
    return {"ticket_id": n, "role": role, "public": who != "note", "body": text, "created_at": time_of(n, turn)}


def intercom(n, turn, who, text):
    kinds = {
        "author_type": "user" if who == "customer" else "admin",
        "part_type": "note" if who == "note" else "comment",
    }
    return {"conversation_id": 9000 + n, **kinds, "body": text, "created_at": 1741850000 + 3600 * n + turn}


def chatwoot(n, turn, who, text):
    direction = "incoming" if who == "customer" else "outgoing"
    return {
        "conversation_id": f"C-{n}",
        "message_type": direction,
        "private": int(who == "note"),
        "content": text,
        "turn": turn,
    }


def tweets(n, turn, who, text):
    ids = {"tweet_id": 10 * n + turn + 1, "in_response_to_tweet_id": 10 * n + turn if turn else ""}
    return {**ids, "role": who, "text": text, "created_at": time_of(n, turn)}


ORDERS = {
    "by ticket": lambda n, turn, *_: (n, turn),
    "by time": lambda n, turn, *_: time_of(n, turn),
    "by turn": lambda n, turn, *_: (turn, n),
    "newest first": lambda n, turn, *_: (-n, -turn),
}
HARMLESS = {
    "agent": lambda n, turn, who: "" if who == "customer" else ("Ann Lee", "Bo", "Cy")[(n + turn) % 3],
    "assignee": lambda n, turn, who: 700 + n % 6,
    "channel": lambda n, turn, who: ("chat", "email")[n % 2],
    "via": lambda n, turn, who: "email" if who == "agent" and n % 3 == 1 else "web",
    "status": lambda n, turn, who: "pending" if who == "agent" and turn == 1 else "open",
    "customer": lambda n, turn, who: f"K{n // 2}",
    "subject": lambda n, turn, who: f"A question about my {('parcel', 'order')[n % 2]}",
    "words": lambda n, turn, who: (7 * n + 11 * turn) % 29,
    "day": lambda n, turn, who: f"2025-03-{n // 3 + 13}",
    "row": lambda n, turn, who: 5000 + 10 * n + turn,
}
NAMES = [
    "Vorgang",
    "Numéro",
    "Absender",
    "Contenu",
    "Erstellt am",
    "tipo",
    "件名",
    "番号",
    "Поле",
    "fields.c_17",
    "X",
    "حقل",
]


def sheet_of(rows, answers=None):
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows([rows[0], *(row.values() for row in rows)])
    return separated(text.getvalue(), WANTED, answers or {})


def read(rows, answers=None, stored=None, **options):
    sheet = sheet_of(rows, answers)
    talks, _ = conversations(sheet, stored=stored, **options)
    return sorted([part["content"] for part in talk] for talk in talks.values()), sheet


def log(layout=zendesk, order="by ticket", drop=(), **renamed):
    rows = [layout(*message) for message in sorted(MESSAGES, key=lambda message: ORDERS[order](*message))]
    return [{renamed.get(name, name): cell for name, cell in row.items() if name not in drop} for row in rows]


def marked(column, customer, reply, note):
    values = {"customer": customer, "agent": reply, "note": note}
    return [{**row, column: values[who]} for row, (_, _, who, _) in zip(log(drop=["public"]), MESSAGES, strict=True)]


def keys(sheet):
    return [question.key for question in sheet.doubts]


@settings(max_examples=60, deadline=None, derandomize=True, database=None, phases=[Phase.generate])
@given(
    st.sampled_from([zendesk, intercom, chatwoot, tweets]),
    st.sampled_from(list(ORDERS)),
    st.lists(st.sampled_from(list(HARMLESS)), unique=True, max_size=4),
    st.randoms(use_true_random=True),
)
def test_renamed_reordered_and_added_columns_give_the_same_conversations(layout, order, added, random):
    messages = sorted(MESSAGES, key=lambda message: ORDERS[order](*message))
    rows = [layout(*one) | {name: HARMLESS[name](*one[:3]) for name in added} for one in messages]
    columns = random.sample(list(rows[0]), len(rows[0]))
    names = {old: random.choice([old, new]) for old, new in zip(columns, random.sample(NAMES, 9), strict=False)}
    rows = [{new: row[old] for old, new in names.items()} for row in rows]
    found, sheet = read(rows)
    # Under an unknown name, a flag may mean anything.
    flags = [f"internal:{names[flag]}" for flag in ("public", "private") if names.get(flag, flag) != flag]
    assert keys(sheet) == flags
    answers = {question.key: question.choices[0] for question in sheet.doubts}
    found, sheet = read(rows, answers) if answers else (found, sheet)
    assert found == EXPECTED and not sheet.warnings
    assert read(rows, answers, sheet.layout)[0] == EXPECTED


@pytest.mark.parametrize(
    "column",
    [
        ("IsPublished", "true", "true", "false"),
        ("comments.public", "", "1", "0"),
        ("Private comment", "no", "no", "yes"),
        ("öffentlich", "x1", "x1", "Interne Notiz"),
        ("element", "comments", "comments", "work_notes"),
        ("Kind of event", "Incoming mail", "Outgoing mail", "InternalNote"),
        ("Audience", "", "Public", "Internal"),
    ],
)
@pytest.mark.parametrize("options", [{}, {"stored": {}}, {"stored": {}, "is_private": True}])
def test_clear_notes_are_left_out_at_every_site(column, options):
    found, sheet = read(marked(*column), **options)
    assert found == EXPECTED and not sheet.warnings and f'"{column[0]}" marks as notes: 8' in str(sheet.notes)


@pytest.mark.parametrize(
    "column",
    [
        ("Art", "Mail", "Mail", "Vermerk"),
        ("Role level", "", "", "Administrators"),
        ("f", "1", "1", ""),
        ("public", "", "true", ""),
        ("Entry", "Request", "Reply", "Work log"),
        ("team", "", "Retail", "Private Banking"),
    ],
)
def test_doubtful_notes_are_asked_about_and_settled_either_way(column):
    rows = marked(*column)
    unanswered, sheet = read(rows)
    (question,), (warning,) = sheet.doubts, sheet.warnings
    assert "Suspected fraud in 0" in question.text and "Parcel 0 has left" in question.text and "fraud" not in warning
    assert "Suspected fraud in 0" in str(sheet.notes) and "Parcel 0 has left" in str(sheet.notes)
    # Both sides are offered unless the replies have the customers' value.
    is_sided = column[1] == column[2] != ""
    assert len(question.choices) == (2 if is_sided else 3)
    assert all(f"{question.key}={choice}" in warning for choice in question.choices)
    # Nothing shows which side has the notes if an empty cell accompanies the replies.
    assert question.stops == (column[0] == "public")
    assert question.stops or (unanswered == EXPECTED and "Until you answer" in warning)
    learned = read(rows, {question.key: "none"})[0]
    assert "fraud" in str(learned)
    named = [{"internal": column[0]}] if column[0] not in ("Entry", "team") else []
    for answers in ({question.key: question.choices[0]}, *named, {question.key: "none"}):
        found, sheet = read(rows, answers)
        sheet.refuse_unused_answers()
        assert found == (learned if "none" in answers.values() else EXPECTED) and not sheet.warnings


def with_column(name, cell_of, **options):
    return [{**row, name: cell_of(*one[:3])} for row, one in zip(log(**options), MESSAGES, strict=True)]


@pytest.mark.parametrize(
    ("customer", "agents"),
    [
        ("external", ["internal"]),
        ("", ["Retail", "Private Banking"]),
        ("Kunde", ["Ann", "Bo", "Cy"]),
        (False, [False, False, True]),
    ],
)
def test_columns_that_divide_only_replies_raise_no_doubt(customer, agents):
    found, sheet = read(with_column("x", lambda n, _, who: customer if who == "customer" else agents[n % len(agents)]))
    assert found == EXPECTED and not sheet.warnings


def test_lone_notes_are_doubted_because_no_customer_follows_them_up():
    rows = marked("Audience", "All", "All", "Team")
    rows = [row for row, (n, turn, *_) in zip(rows, MESSAGES, strict=True) if n % 3 or turn < 2]
    assert keys(read(rows)[1]) == ["internal:Audience"]


def test_a_partial_answer_leaves_a_doubt_about_the_other_values():
    kinds = ("Tier 2, Billing", "Managers")
    rows = with_column("To", lambda n, _, who: kinds[n % 2] if who == "note" else "All", drop=["public"])
    partly, sheet = read(rows, {"internal:To": kinds[0]})
    sheet.refuse_unused_answers()
    (question,) = sheet.doubts
    assert partly == EXPECTED
    for choice, learns_others in zip(question.choices, (False, True), strict=True):
        found, sheet = read(rows, {question.key: choice})
        assert "fraud in 0" not in str(found) and ("fraud in 3" in str(found)) == learns_others
        assert not sheet.warnings and not sheet.refusals


@pytest.mark.parametrize("is_private", [False, True])
def test_suspected_notes_stay_out_although_later_rows_no_longer_show_them(is_private):
    rows = marked("Art", "Mail", "Mail", "Vermerk")
    stored = read(rows, is_private=is_private)[1].layout
    # In these rows alone, nothing speaks against the value.
    later = [{**row, "Art": "Vermerk"} if row["role"] == "agent" else row for row in rows if row["ticket_id"] % 3]
    later += [row for row in rows if row["ticket_id"] == 0]
    assert not read(later)[1].doubts
    found, sheet = read(later, stored=stored, is_private=is_private)
    assert "fraud" not in str(found) and [doubt.stops for doubt in sheet.doubts] == [False]
    assert "fraud" in str(read(later, {"internal:Art": "none"}, stored=stored, is_private=is_private)[0])


def test_a_new_suspicion_stops_a_site_with_epsilon_because_no_row_may_change_the_others():
    rows = marked("Art", "Mail", "Mail", "Vermerk")
    assert [doubt.stops for doubt in read(rows, stored={}, is_private=True)[1].doubts] == [True]
    assert read(rows, stored={})[0] == EXPECTED


@pytest.mark.parametrize("answers", [{"internal": "public"}, {"internal:public": "false"}, {"internal:type": "none"}])
def test_an_answer_settles_columns_that_contradict_each_other(answers):
    rows = with_column("type", lambda n, _, who: "note" if who != "customer" and n % 3 == 0 else "web")
    found, sheet = read(rows)
    assert "Parcel 0" not in str(found) and [one.choices for one in sheet.doubts] == [["note", "none"]]
    found, sheet = read(rows, answers)
    assert found == EXPECTED and not sheet.warnings


def test_another_column_does_not_overrule_a_known_flag():
    rows = with_column("bot", lambda n, _, who: who == "agent" and n == 1)
    assert "fraud" not in str(read(rows, {"internal": "bot"})[0])


@pytest.mark.parametrize(
    ("rows", "answers", "warning"),
    [
        (log(order="by time"), {"conversation": "none"}, "add --answer conversation=ticket_id"),
        (with_column("s", HARMLESS["subject"]), {"conversation": "s"}, "add --answer conversation=ticket_id"),
        (log(tweets, "by time"), {"reply-to": "none"}, "add --answer reply-to=in_response_to_tweet_id"),
        (log(), {"text": "created_at"}, "add --answer text=body"),
        (log(), {"prompt": "body", "completion": "body"}, "--answer role=COLUMN"),
        (marked("Visible", "", "yes", "no"), {"internal:Visible": "yes"}, "may name the replies"),
        (log(), {"internal:public": "none"}, "are learned"),
    ],
)
def test_answers_that_the_values_contradict_are_accepted_with_a_warning(rows, answers, warning):
    _, sheet = read(rows, answers)
    sheet.refuse_unused_answers()
    assert warning in str(sheet.warnings) and "was found" not in str(sheet.notes)


@pytest.mark.parametrize("order", ["by time", "newest first"])
@pytest.mark.parametrize(("customer", "agent"), [("Kunde", "Mitarbeiter"), ("customer", "user")])
def test_unknown_speakers_are_asked_for(order, customer, agent):
    rows = [{**row, "Von": agent if row["Von"] == "agent" else customer} for row in log(order=order, role="Von")]
    answers, replies = {}, {"role": "Von", "map:Von:Kunde": "user", f"map:Von:{agent}": "assistant"}
    while f"map:Von:{agent}" not in answers:
        with pytest.raises(Question) as asked:
            read(rows, answers)
        answers[asked.value.key] = replies[asked.value.key]
        assert answers[asked.value.key] in asked.value.choices
    assert read(rows, answers)[0] == EXPECTED
    documents = [{"text" if name == "body" else name: cell for name, cell in row.items()} for row in rows]
    assert "--answer role=Von" in str(read(documents)[1].warnings)
    assert not read(documents, {"text": "text"})[1].warnings


def test_labelled_texts_are_no_log():
    rows = [{"Kunde": f"K{n // 3}", "Art": "ab"[n % 2], "Inhalt": f"Where is parcel {n}?"} for n in range(60)]
    with pytest.raises(Question) as asked:
        read(rows)
    assert asked.value.key == "prompt"


@pytest.mark.parametrize(
    ("answers", "reason"),
    [
        ({"internal:Art": "Notiz"}, "matches no row; the agents' messages have mail, vermerk"),
        ({"internal:Art": "Mail"}, "would leave out the customers' messages"),
        ({"internal:Typ": "Vermerk"}, "names no column"),
    ],
)
def test_wrong_marks_are_refused(answers, reason):
    with pytest.raises(FederatedError, match=reason):
        read(marked("Art", "Mail", "Mail", "Vermerk"), answers)[1].refuse_unused_answers()


def with_subjects(order):
    return [{**row, "Betreff": f"About {chr(97 + row['Betreff'])}"} for row in log(order=order, ticket_id="Betreff")]


def test_only_certain_mixing_stops_a_new_site():
    with pytest.raises(Question) as asked:
        read(with_subjects("by time"))
    assert (asked.value.key, asked.value.choices) == ("conversation", ["Betreff", "none"])
    assert read(with_subjects("by time"), {"conversation": "Betreff"})[0] == EXPECTED
    assert not read(with_subjects("by time"), {"conversation": "none"})[1].doubts
    assert keys(read(with_subjects("by ticket"))[1]) == ["conversation"]


@pytest.mark.parametrize("name", sorted(HARMLESS.keys() - {"customer", "assignee"}))
def test_other_columns_are_no_conversations(name):
    rows = log(drop=["ticket_id"])
    found, sheet = read([{**row, name: HARMLESS[name](*one[:3])} for row, one in zip(rows, MESSAGES, strict=True)])
    assert found == read(rows)[0] and not sheet.doubts


@pytest.mark.parametrize(
    ("rows", "key"),
    [
        (log(order="by time", ticket_id="Case Number"), "conversation"),
        (log(tweets, "by time"), "reply-to"),
        (log(order="newest first", drop=["ticket_id"]), "newest-first"),
    ],
)
def test_a_joined_site_is_warned_and_keeps_its_conversations(rows, key):
    plain = {"conversation": "none", "reply-to": "none", "newest-first": "no"}
    found, sheet = read(rows, stored={})
    assert found == read(rows, plain)[0] != read(rows)[0] and keys(sheet) == [key]
    assert read(rows, stored=sheet.layout)[0] == found
    assert read(rows, {key: sheet.doubts[0].choices[0]}, {})[0] == read(rows)[0]


def test_a_later_row_regroups_no_others():
    rows = [{**row, "id": number} for number, row in enumerate(log(drop=["ticket_id"]))]
    found, sheet = read(rows)
    later, _ = read([*rows, rows[0], rows[2]], stored=sheet.layout)
    assert later == sorted([*found, EXPECTED[0][:2]])


def test_values_group_no_rows_under_privacy():
    with pytest.raises(Question, match="privacy guarantee"):
        read(log(ticket_id="Vorgang"), is_private=True)


def linked(*messages):
    """Return a thread for each ticket, from the speaker of each message and the position of the one that it answers."""
    return [
        {"id": f"m{n}.{at}", "re": "" if to is None else f"m{n}.{to}", "role": who, "text": f"{at}"}
        for n in range(6)
        for at, (who, to) in enumerate(messages)
    ]


@pytest.mark.parametrize(
    ("messages", "expected"),
    [
        ([("user", None), ("agent", 0), ("user", 0), ("agent", 0)], {"0 1 2 3"}),
        ([("user", None), ("agent", 0), ("agent", 0), ("user", 1), ("agent", 3)], {"0 1\n2 3 4"}),
        ([("user", None), ("agent", 0), ("user", 1), ("user", 1), ("agent", 3), ("agent", 2)], {"0 1 2 5", "3 4"}),
        ([("user", None), ("agent", 0), ("user", 3), ("agent", 2)], {"0 1", "2", "3"}),
    ],
)
def test_branches_of_replies_stay_apart(messages, expected):
    assert set(map(" ".join, read(linked(*messages))[0])) == expected


@pytest.mark.parametrize("index", [False, True])
@pytest.mark.parametrize("title", ["", "Exported by,Ann\n"])
def test_a_data_row_is_never_the_header(title, index):
    header = ["", "Nr", "role", "Kanal"][not index :]
    rows = [[str(n), str(n // 2), ("user", "agent")[n % 2], "chat"][not index :] for n in range(20)]
    sheet = separated(title * index + "\n".join(map(",".join, [header, *rows])), WANTED, {})
    assert sheet.columns == ["Nr", "role", "Kanal"] and len(sheet.rows) == 20
    assert not separated("\n".join(map(",".join, rows)), WANTED, {}).has_header


def test_a_log_whose_questions_are_all_private_raises_no_doubt():
    rows = [{**row, "public": row["role"] == "agent"} for row in marked("f", "1", "1", "0")]
    assert not read(rows)[1].doubts


def test_two_words_for_the_customer_do_not_stop_a_file_of_questions():
    rows = [{"id": n, "role": role, "text": "Why?"} for n, role in enumerate(["user", "lead"])]
    prompts, _ = prompts_of(sheet_of(rows, {"role": "role", "conversation": "id"}))
    assert len(prompts) == 2
