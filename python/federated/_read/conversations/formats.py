"""Finds the conversations in a file: lists of messages, questions with answers, a row for each message, or texts."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, time
from statistics import fmean
from typing import Any

from ..._util.text import shell_words
from .. import Question, Row, Sheet
from ..example import Example
from ..parsing.dates import first_part
from ..parsing.lists import parsed
from ..sheet import ONLY_NOTES, plain_name
from ..values import normalised
from . import missing_ids
from .cleaning import OVERSIZED, Cleaner, is_event
from .decisions import decide, decide_whether, standing_decision
from .grouping import Grouping, texts_of
from .helpdesk import ROLE_FLAGS, ask_for_roles, bad_answers, note_fields, with_roles
from .layout import Layout, helpdesk_role_column, prose_columns, with_layout
from .messages import (
    ANSWERS,
    CONTENT_FIELDS,
    CONVERSATIONS,
    MESSAGE_FIELDS,
    QUESTIONS,
    ROLE_FIELDS,
    ROLES,
    Message,
    content_of,
    has_messages,
    is_empty,
    learned,
    role_of,
    spoken,
    text_of,
    weight_of,
)
from .notes import NoteFinder
from .order import POSITIONS, TIMES, by_time, in_order, is_position, order_column, sort_key
from .origins import origin_of
from .speakers import ask_about_customers, speaker_columns
from .units import NONE

# From a row's cells to its messages.
type Reader = Callable[[dict[str, Any]], list[Any]]

# Names of columns, the most likely first.
CUSTOMER_TEXTS = [f"{who} {what}" for who in ("customer", "user") for what in ("question", "query", "message")]
AGENT_TEXTS = [f"{who} {what}" for who in ("agent", "support") for what in ("answer", "response", "reply", "message")]
# These may also hold who spoke, instead of what was said.
SPEAKERS = ("customer", "user", "human", "assistant", "agent", "bot")
MEDIA = ("image", "audio", "video")
TEXTS = (*CONTENT_FIELDS, "plain body", "html body", "comment")


def conversations(
    sheet: Sheet,
    person: str | None = None,
    is_private: bool = False,
    stored: Mapping[str, str] | None = None,
    needs_replies: bool = True,
    expects_noise: bool = False,
) -> tuple[dict[int, Example], dict[int, str]]:
    """Return each conversation by its first line, and the reasons for those that cannot be read.

    Under differential privacy, a conversation must not depend on the rows of another conversation or `person`.
    `stored` is the layout of a site that has joined.
    """
    sheet, layout = with_layout(sheet, stored, is_private, expects_noise)
    original, sheet = sheet, with_speakers(sheet, may_infer=layout.is_open)
    cleaner = Cleaner(sheet)
    if has_row_for_each_message(sheet):
        found, left_out = threads(sheet, layout, person, cleaner)
        role = sheet.found["role"]
        has_agents = any(role_of(row.get(role)) == "assistant" for _, row in sheet.rows)
        ask_about_customers(original, role, must_answer=needs_replies and not has_agents)
        if is_private and person is None and not sheet.found.get("conversation"):
            raise sheet.which_column("conversation", "the conversation IDs, which the privacy guarantee needs")
    else:
        found, left_out = whole_rows(sheet, layout, cleaner, original)
        for column in suspected_speakers(original) if "text" in sheet.found else ():
            ask_about_customers(original, column, must_answer=False)
    sheet.notes += cleaner.notes()
    left_out |= {line: ONLY_NOTES for line in cleaner.noted & found.keys() if not learned(found[line])}
    left_out |= dict.fromkeys(cleaner.oversized & found.keys(), OVERSIZED)
    return {line: talk for line, talk in found.items() if line not in left_out}, left_out


def with_speakers(sheet: Sheet, may_infer: bool) -> Sheet:
    """Return a view with the usual roles, also if a column of an unknown name has a helpdesk's words for them."""
    view = with_roles(sheet)
    lacks_roles = may_infer and "role" not in sheet.answers and not has_whole_rows(view) and not role_column(view)
    if lacks_roles and (column := helpdesk_role_column(view)):
        return with_roles(replace(sheet, answers={**sheet.answers, "role": column}))
    return view


def suspected_speakers(sheet: Sheet) -> list[str]:
    """Return the columns that may say who wrote a row, unless the user has said that the rows are documents."""
    return [] if "text" in sheet.answers else speaker_columns(sheet)


def may_be_log(sheet: Sheet, original: Sheet) -> bool:
    view = with_roles(replace(sheet, layout={}))
    return decide_whether(sheet, "log", bool(role_column(view) or suspected_speakers(original)))


def whole_rows(
    sheet: Sheet, layout: Layout, cleaner: Cleaner, original: Sheet | None = None
) -> tuple[dict[int, Example], dict[int, str]]:
    """Read one conversation or document from each row. `original` has the file's own words for the speakers."""
    read = reader(sheet)
    talks = {line: read(row) for line, row in sheet.rows}
    are_documents = all(isinstance(part, dict) and part["role"] == "text" for talk in talks.values() for part in talk)
    are_documents = decide_whether(sheet, f"documents:{sheet.found.get('text')}", are_documents)
    is_bad = (lambda _: False) if are_documents else bad_answers(sheet, layout.decisions)
    # A private document is no note, unless the documents seem to be the messages of tickets.
    has_notes = may_be_log(sheet, original or sheet) if are_documents else "completion" in sheet.found
    found, left_out, ordered, views, known = {}, {}, {}, {}, {}
    for line, row in sheet.rows:
        messages = talks[line]
        attached = [kind for kind in MEDIA if row.get(kind) or row.get(f"{kind}s")]
        if kind := next((kind for kind in attached if f"<{kind}>" in str(messages)), None):
            left_out[line] = f"it refers to an attached {kind}, but only text is supported"
            continue
        found[line] = Example(line, messages, raw=messages)
        if all(isinstance(part, dict) for part in messages):
            messages = in_order(messages)
            ordered[line] = unlearned(messages) if is_bad(row) else messages
            of_row = note_fields(sheet, row) if has_notes else []
            known[line] = [(of_row if part["role"] != "user" else []) + note_fields(sheet, part) for part in messages]
            views[line] = [{**row, **part} if has_notes and part["role"] != "user" else part for part in messages]
    fields = dict.fromkeys(name for messages in ordered.values() for part in messages for name in part)
    unused = [name for name in fields if str(name).lower() not in MESSAGE_FIELDS]
    finder = NoteFinder(sheet, layout, list(views.values()), list(known.values()), unused)
    for line, messages in ordered.items():
        are_notes = finder.classify(views[line], known[line])
        found[line] = Example(line, cleaner.clean(line, messages, are_notes), raw=talks[line])
    sheet.notes += finder.report()
    return found, left_out


def reader(sheet: Sheet) -> Reader:
    """Reads a row's messages, with its system prompt and history. Its tools are a field of the first message."""
    read = main_reader(sheet)
    if set(sheet.found) - {"strip"} == {"text"} and not any(
        has_messages(row.get(sheet.found["text"])) for _, row in sheet.rows
    ):
        return read
    system = optional(sheet, "system", "system prompt", "system message", "system instruction", "systemInstruction")
    history = optional(sheet, "history", fits=lambda cell: isinstance(parsed(cell), list))
    tools = optional(sheet, "tools", "functions", fits=lambda cell: isinstance(parsed(cell), (list, dict)))

    def whole(row: dict[str, Any]) -> list[Any]:
        messages = read(row)
        if "text" in sheet.found and not has_messages(row.get(sheet.found["text"])):
            return messages
        if not is_empty(row.get(history)):
            messages = earlier_turns(row[history]) + messages
        if not all(isinstance(part, dict) for part in messages):
            return messages
        if not is_empty(row.get(system)):
            cell = row[system].get("parts", row[system]) if isinstance(row[system], dict) else row[system]
            own = {"role": "system", "content": content_of(cell)}
            if not any(own.items() <= part.items() for part in messages[:1]):
                messages = [own, *messages]
        messages = [part for part in messages if part["role"] != "system" or not is_empty(part["content"])]
        if messages and not is_empty(listed := parsed(row.get(tools))):
            messages[0] = {**messages[0], "tools": tool_list(listed)}
        return [with_plain_tools(part) for part in messages]

    return whole


def main_reader(sheet: Sheet) -> Reader:
    """An answer that names a column decides the format, whatever other columns the file has."""
    answered = {"messages", "text", "prompt", "completion"} & sheet.answers.keys()
    if "messages" in answered:
        column = sheet.need("messages", "the messages")
        return lambda row: spoken(row.get(column), "")
    if not answered and (columns := message_columns(sheet)):
        return list_reader(sheet, columns)
    is_pair = {"prompt", "completion"} & answered or (
        not answered and sheet.named("completion", ("completion", *ANSWERS))
    )
    if not is_pair and (text := sheet.find("text")):
        if not answered and (speakers := speaker_columns(sheet)):
            role, document = (shell_words("--answer", one) for one in (f"role={speakers[0]}", f"text={text}"))
            problem = "each row would be learned as a document, but may be a message of a conversation."
            remedies = f'If "{speakers[0]}" says who wrote it, add {role}. If not, add {document}.'
            asked = f"Each row seems to be one message. (If it is a document, add {document}.) Who wrote it?"
            is_settled = standing_decision(sheet, "log") == "no"
            sheet.doubt(Question("role", asked, speakers), f"{problem} {remedies}", stops=not is_settled)
        return lambda row: spoken(row.get(text), "text")
    try:
        return pair_reader(sheet)
    except Question as question:
        if answered or not (speakers := speaker_columns(sheet)):
            raise
        asked = (
            "Each row seems to be one message. (If it has a question and its answer, add --answer prompt=COLUMN.)"
            f" {sheet.which_column('role', 'the speakers').text}"
        )
        raise Question("role", asked, speakers) from question


def message_columns(sheet: Sheet) -> list[str]:
    def holds(column: str, kind: str, test: Callable[[Any], bool]) -> bool:
        return decide_whether(sheet, f"{kind}:{column}", any(test(row.get(column)) for _, row in sheet.rows))

    named = [column for name in CONVERSATIONS for column in sheet.matches(name)]
    if found := [column for column in named if holds(column, "objects", has_objects)]:
        return found
    # Lists under another name count only where nothing else can be meant.
    if sheet.named("completion", ("completion", "text", *ANSWERS)):
        return []
    return [column for column in sheet.columns if holds(column, "messages", has_messages)]


def has_objects(cell: Any) -> bool:
    return isinstance(value := parsed(cell), list) and any(isinstance(part, dict) for part in value)


def list_reader(sheet: Sheet, columns: list[str]) -> Reader:
    """Files that were put together from several sources have their messages in other fields from line to line."""
    rest = sheet.rows
    for column in columns:
        if any(not is_empty(row.get(column)) for _, row in rest):
            sheet.found[f"messages:{column}" if "messages" in sheet.found else "messages"] = column
        rest = [row for row in rest if is_empty(row.values.get(column))]
    others = replace(sheet, columns=[name for name in sheet.columns if any(name in row for _, row in rest)], rows=rest)
    has_pairs = others.named("prompt", ("prompt", *QUESTIONS)) and others.named("completion", ("completion", *ANSWERS))
    pair = pair_reader(others) if has_pairs else None

    def read(row: dict[str, Any]) -> list[Any]:
        cell = next((row[column] for column in columns if not is_empty(row.get(column))), None)
        return spoken(cell, "") if cell is not None else pair(row) if pair else []

    return read


def pair_reader(sheet: Sheet) -> Reader:
    prompt = sheet.need("prompt", "the questions", *QUESTIONS, "text", *CUSTOMER_TEXTS)
    completion = sheet.need("completion", "the answers", *ANSWERS, *AGENT_TEXTS)
    refuse_names(sheet, "prompt", "the questions")
    refuse_names(sheet, "completion", "the answers")
    if prompt == completion:
        problem = f'"{prompt}" has both the questions and the answers, so the model would learn to repeat its input.'
        sheet.warn(f"{problem} If each row is one message, replace both answers with --answer role=COLUMN.")
    detail = optional(sheet, "input", "context")

    def read(row: dict[str, Any]) -> list[Any]:
        asked, answered = spoken(row.get(prompt), "user"), spoken(row.get(completion), "assistant")
        if not all(isinstance(part, dict) for part in asked + answered):
            return asked + answered
        if not is_empty(row.get(detail)) and isinstance(text := asked[-1]["content"], str):
            texts = [text_of(row[detail])] if is_empty(text) else [text, text_of(row[detail])]
            asked[-1] = {**asked[-1], "content": "\n".join(texts)}
        # Preference data repeat the prompt in the chosen conversation.
        is_repeated = any(asked[-1].items() <= part.items() for part in answered[:-1])
        return answered if is_repeated else unlearned(asked) + answered

    return read


def optional(sheet: Sheet, key: str, *names: str, fits: Callable[[Any], bool] = lambda cell: True) -> Any:
    """An unused column of one of these names in which most cells fit, or None. The answer "none" turns it off."""
    if sheet.answers.get(key) == "none":
        sheet.found[key] = ""
        return None
    if key in sheet.answers:
        return sheet.find(key)
    free = replace(sheet, columns=[column for column in sheet.columns if column not in sheet.found.values()])
    column = free.named(key, (key, *names))
    cells = [row[column] for _, row in sheet.rows if column and not is_empty(row.get(column))]
    if column is None or not decide_whether(sheet, f"{key}:{column}", 2 * sum(map(fits, cells)) >= len(cells)):
        return None
    sheet.found[key] = column
    return column


def refuse_names(sheet: Sheet, key: str, what: str) -> None:
    """In a helpdesk's export the column Agent has names, and another column has the texts."""
    column = sheet.found[key]
    if key in sheet.answers or plain_name(column) not in SPEAKERS:
        return
    words = {name: fmean(len(text_of(row.get(name)).split()) for _, row in sheet.rows) for name in sheet.columns}
    unused = [count for name, count in words.items() if name not in sheet.found.values()]
    if words[column] <= 3 and max(unused, default=0) > words[column]:
        raise sheet.which_column(key, what)


def unlearned(messages: list[Message]) -> list[Message]:
    return [{**part, "weight": 0} if part["role"] == "assistant" else part for part in messages]


def earlier_turns(cell: Any) -> list[Any]:
    """Alpaca's history: pairs of a question and its answer. Messages are read too."""
    turns = parsed(cell)
    if isinstance(turns, list) and all(isinstance(turn, list) and len(turn) == 2 for turn in turns):
        return [part for asked, said in turns for part in spoken(asked, "user") + spoken(said, "assistant")]
    return spoken(turns, "")


def tool_list(listed: Any) -> list[Any]:
    """In OpenAI's form, also where the file has bare functions."""
    tools = listed if isinstance(listed, list) else [listed]
    return [
        {"type": "function", "function": tool} if isinstance(tool, dict) and "name" in tool else tool for tool in tools
    ]


def with_plain_tools(part: Message) -> Message:
    """Spell the values in a message's tools and calls in one way, whichever types its file has given them."""
    with suppress(RecursionError):
        return {**part, **{name: plain_json(part[name]) for name in ("tools", "tool_calls") if name in part}}
    return part


def plain_json(value: Any) -> Any:
    """Undo Arrow's inference of types. It makes 3.0 of 3 if another row has a fraction, and a timestamp of a date."""
    if isinstance(value, dict):
        return {key: plain_json(item) for key, item in value.items()}
    if isinstance(value, list):
        return [plain_json(item) for item in value]
    if isinstance(value, datetime) and value.tzinfo is None and value.time() == time():
        return value.date().isoformat()
    return value if isinstance(value, str) else normalised(value)


def has_whole_rows(sheet: Sheet) -> bool:
    """Return whether an answer or a column shows that each row has a whole conversation."""
    if {"messages", "prompt", "completion"} & sheet.answers.keys():
        return True
    return bool(sheet.named("completion", ("completion", *ANSWERS[:5])) or message_columns(sheet))


def has_row_for_each_message(sheet: Sheet) -> bool:
    if "role" in sheet.answers or has_whole_rows(sheet):
        return "role" in sheet.answers
    column = role_column(sheet)
    if column is None and "text" not in sheet.answers and sheet.named("role", ("role", "speaker")):
        # Speakers with names of their own. Their messages are no documents.
        return sheet.named("text", CONTENT_FIELDS) is not None
    return column is not None


def role_column(sheet: Sheet) -> str | None:
    """The column that mostly has roles, whatever its name is."""
    # Beside a column of speakers, the direction may be that of the whole ticket.
    for column in sorted(sheet.columns, key=lambda name: plain_name(name) in ("direction", *ROLE_FLAGS)):
        roles = [role_of(row.get(column)) for _, row in sheet.rows[:1000]]
        has_roles = {"user", "assistant"} <= {*roles} and 2 * sum(role in ROLES for role in roles) > len(roles)
        if decide_whether(sheet, f"roles:{column}", has_roles):
            return column
    return None


def threads(
    sheet: Sheet, layout: Layout, person: str | None, cleaner: Cleaner
) -> tuple[dict[int, Example], dict[int, str]]:
    """Read conversations from a row for each message."""
    role, text = speakers_and_texts(sheet, layout)
    weight = optional(sheet, "weight", fits=lambda cell: weight_of({"weight": cell}) is not None)
    is_bad = bad_answers(sheet, layout.decisions)
    groups, left_out = ordered_groups(sheet, layout, person)
    unused = [name for name in sheet.columns if name not in ("role", "content", person, *sheet.found.values())]
    views = [
        [{**row, "role": role_of(row.get(role)), "content": row.get(text)} for _, row in rows]
        for rows in groups.values()
    ]
    known = [[note_fields(sheet, {**row, "role": row.get(role)}) for _, row in rows] for rows in groups.values()]
    finder, found = NoteFinder(sheet, layout, views, known, unused), {}
    for (line, rows), view, own in zip(groups.items(), views, known, strict=True):
        cells = [{"role": row.get(role), "content": row.get(text), "weight": row.get(weight)} for _, row in rows]
        are_bad = [is_bad(row) for _, row in rows]
        ids = texts_of(rows, column) if (column := sheet.found.get("conversation")) else []
        found[line] = replace(
            thread_of(cleaner, line, cells, are_bad, finder.classify(view, own)),
            key=origin_of(ids, (row.get(text) for _, row in rows)),
            customer_lines=[at for at, row in rows if role_of(row.get(role)) == "user"],
        )
    backwards = sum([one["role"] for one in talk[:1] + talk[-1:]] == ["assistant", "user"] for talk in found.values())
    if not sheet.found.get("order") and 2 * backwards > len(found):
        sheet.warn("most conversations begin with an answer. If the newest come first, add --answer order=COLUMN.")
    sheet.notes.append(f"Each row is one message. The {len(sheet.rows):,} rows form {len(found):,} conversations.")
    sheet.notes += finder.report()
    return found, left_out


def thread_of(
    cleaner: Cleaner, line: int, cells: list[Message], are_bad: list[bool | None], are_notes: list[bool]
) -> Example:
    """Make a conversation from the speaker, text and weight of each of its rows."""
    messages = spoken(cells, "")
    # An export may write NULL for a missing speaker.
    missing = {role_of(one["role"]) for one in cells if is_empty(one["role"])}
    cleaned = cleaner.clean(line, rated(messages, are_bad), are_notes)
    kept = [part for part in cleaned if not is_event(part, missing)]
    cleaner.event_count += are_notes.count(False) - len(kept)
    return Example(line, joined(kept), raw=joined(messages))


def speakers_and_texts(sheet: Sheet, layout: Layout) -> tuple[str, str]:
    inferred = None if "role" in sheet.answers else role_column(sheet)
    role = sheet.found["role"] = inferred or sheet.need("role", "the speakers", *ROLE_FIELDS)
    text = sheet.find("text", *TEXTS)
    prose = [] if text and plain_name(text) in TEXTS else prose_columns(sheet, role)
    if text is None and layout.is_open and len(prose) == 1:
        text = prose[0]
    if text is None:
        raise sheet.which_column("text", "the messages")
    if prose and text not in prose:
        option = shell_words("--answer", f"text={prose[0]}")
        problem = f'"{text}" is learned, but "{prose[0]}" seems to have the messages. To use it, add {option}.'
        if "text" in sheet.answers:
            sheet.warn(problem)
        else:
            question = Question("text", "Which column has the messages?", [*prose, text])
            sheet.doubt(question, f"{problem} If not, add {shell_words('--answer', f'text={text}')}.", stops=True)
    sheet.found["text"] = text
    sheet.layout.update(role=role, text=text)
    ask_for_roles(sheet, role)
    return role, text


def ordered_groups(sheet: Sheet, layout: Layout, person: str | None) -> tuple[dict[int, list[Row]], dict[int, str]]:
    """Return each conversation's rows in order by its first line, and the reasons for those that cannot be read."""
    position = None
    if "order" in sheet.answers or "order" not in layout.stored:
        position = optional(sheet, "order", *POSITIONS, *TIMES, fits=is_position)
    grouping = Grouping(sheet, layout, person)
    if "order" not in sheet.found and layout.may_regroup:
        position = order_column(
            sheet, [grouping.without_events(rows) for rows in grouping.conversations(lambda _: None)]
        )
        sheet.found.update({"order": position} if position else {})
    sheet.layout["order"] = position or NONE
    first = decided_date_order(sheet, position)

    def time_of(row: Row) -> float | None:
        return sort_key(row.values.get(position), first) if position else None

    rejected = {row.line for row, _ in sheet.rejected}
    groups, left_out = {}, dict.fromkeys(grouping.keyless, missing_ids.REASON)
    for rows in grouping.conversations(time_of):
        lines = [line for line, _ in rows if line not in rejected]
        messages = grouping.without_events(rows)
        cells = [row.get(position) for _, row in messages] if position else []
        if len(lines) < len(rows):
            left_out.update(dict.fromkeys(lines[:1], "another row of its conversation cannot be read"))
        elif unknown := [cell for cell in cells if not (is_empty(cell) or is_position(cell))]:
            left_out[lines[0]] = f'{position} is "{text_of(unknown[0]):.40}", which is neither a number nor a timestamp'
        else:
            # An event need not have a time, but may have the ticket's ID or rating.
            events = list(filter(grouping.is_event, rows))
            groups[lines[0]] = by_time(messages, [time_of(row) for row in messages], reverses_ties=True) + events
    return groups, left_out


def decided_date_order(sheet: Sheet, position: str | None) -> str:
    """Store the order only once a date depends on it, because ISO dates say nothing about a later export."""
    cells = (row.get(position) for _, row in sheet.rows) if position else ()
    if any(sort_key(cell, "day") != sort_key(cell, "month") for cell in cells):
        return decide(sheet, f"date-order:{position}", lambda: date_order(sheet, position))
    return date_order(sheet, position)


def date_order(sheet: Sheet, position: str | None) -> str:
    """Return whether dates begin with the day or the month. In a column of another name, reading can go on."""
    try:
        return first_part(sheet, [position]) if position else "day"
    except Question as question:
        remedy = "Add --answer date-order=day or date-order=month."
        if stored := standing_decision(sheet, f"date-order:{position}"):
            problem = f'the dates in "{position}" no longer show their order, so the {stored} still comes first.'
            sheet.doubt(question, f"{problem} {remedy}")
            return stored
        if plain_name(str(position)) in (*POSITIONS, *TIMES):
            raise
        problem = f'the dates in "{position}" order the messages, but may begin with the day or the month.'
        sheet.doubt(question, f"{problem} {remedy}", stops=True)
        return "day"


def rated(messages: list[Message], are_bad: Sequence[bool | None]) -> list[Message]:
    """Exclude the bad answers. A rating on a customer's message is that of the whole ticket."""
    pairs = list(zip(messages, are_bad, strict=True))
    of_ticket = any(is_bad for part, is_bad in pairs if part["role"] != "assistant")
    return [unlearned([part])[0] if (of_ticket if is_bad is None else is_bad) else part for part, is_bad in pairs]


def joined(messages: Sequence[Message]) -> list[Message]:
    """People send several messages in a row, and chat templates expect turns."""
    turns: list[Message] = []
    for part in messages:
        both = [*turns[-1:], part]
        are_texts = all(isinstance(one["content"], str) and not is_empty(one["content"]) for one in both)
        if turns and are_texts and (turns[-1]["role"], weight_of(turns[-1])) == (part["role"], weight_of(part)):
            turns[-1] = {**part, "content": f"{turns[-1]['content']}\n{part['content']}"}
        elif part["role"] != "system" or not is_empty(part["content"]):
            turns.append(part)
    return turns
