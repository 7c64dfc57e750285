"""Finds internal notes in columns of any name, by the values that agents' messages have and customers' lack."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from typing import Any

from ..._data import Question, Sheet
from ..._data.sheet import FILTER, INTERNAL
from ..._text import shell_words, short_list
from .authors import is_author_field
from .helpdesk import MAX_SCALE, NO, NOTES, YES, field_name
from .layout import NONE, Layout, doubt
from .messages import is_empty, text_of

# The messages of a conversation, each with its "role", its "content" and the other cells of its row.
Thread = Sequence[Mapping[str, Any]]
# The values that mark a note, by column.
Marks = dict[str, set[str]]

EMPTY = "empty"
# These words only decide whether a column is used at once, asked about, or passed over.
NOTE = "notes?|notiz(?:en)?|notas?|notitie|whisper|メモ|备注|заметка"
PRIVATE = "intern(?:al|e|er|o|a)?|privat(?:e|er|o|a)?|privée?|privad[oa]|hidden|confidential|内部|社内|внутренняя"
PUBLIC = "public[oa]?|públic[oa]|publique|published|öffentlich|openbaar|visible|sichtbar"
COMMENT = "comment(?:s|aire|ario)?|kommentar|work|only"
NOTE_VALUE = re.compile(rf"(?=.*(?:{NOTE}|{PRIVATE}))(?:(?:{NOTE}|{PRIVATE}|{COMMENT}) ?){{1,3}}")
# A flag of this name describes the message, unlike has_note or author_is_internal.
FLAG_NAME = r"(?!.*\b(?:not|non|nicht|has|author|user|agent)\b)(?:.* )?(?:is)?(?:{})(?: (?:{}|message|flag))?"
PUBLIC_FLAG = re.compile(FLAG_NAME.format(PUBLIC, f"{COMMENT}|reply"))
PRIVATE_FLAG = re.compile(FLAG_NAME.format(f"{PRIVATE}|work ?notes?", f"{COMMENT}|{NOTE}"))
SUSPICIOUS = re.compile(rf"\b(?:{NOTE}|{PRIVATE}|{PUBLIC}|visibility|restricted)\b")
CHANNEL = re.compile(r"\b(?:e?mail|chat|web|phone|telefon|voice|sms|api|app|portal|whatsapp|facebook|twitter)\b")


def value_of(cell: Any) -> str:
    return EMPTY if is_empty(cell) else normalized(text_of(cell)[:100])


@lru_cache(maxsize=1024)
def normalized(text: str) -> str:
    value = field_name(text.removesuffix(".0")) or text.strip()
    return EMPTY if value in ("", NONE) else value


def values_in(answer: str) -> set[str]:
    return set() if answer == NONE else set(map(value_of, answer.split(",")))


def key_of(column: str) -> str:
    return INTERNAL + column.replace("=", " ")


def option(column: str, value: str) -> str:
    return shell_words("--answer", f"{key_of(column)}={value}")


class Sides:
    """Counts a column's values on the customers' and on the agents' messages."""

    def __init__(self, column: str, threads: Sequence[Thread]) -> None:
        self.column, self.threads = column, threads
        self.customers, self.agents = Counter[str](), Counter[str]()
        for part in (part for thread in threads for part in thread):
            if part["role"] in ("user", "assistant", "text"):
                (self.customers if part["role"] == "user" else self.agents)[value_of(part.get(column))] += 1
        # A few customers' messages may be private too, as when an agent has forwarded them.
        asked, answered = self.customers.total(), self.agents.total()
        self.hidden = {
            one for one, count in self.agents.items() if 10 * self.customers[one] * answered <= count * asked
        }
        self.divides = bool(self.hidden) and self.hidden != self.agents.keys()
        self.is_flag = {*self.customers, *self.agents} <= {*YES, *NO, EMPTY}

    def is_usual(self, values: Collection[str]) -> bool:
        """Return whether most of the customers' messages have one of these values."""
        return 2 * sum(self.customers[value] for value in values) > self.customers.total()

    def clear_values(self) -> set[str]:
        """Return the values that mark notes beyond doubt, because they or the column's name say so."""
        if self.is_flag:
            name = field_name(self.column)
            marks = NO | {EMPTY} if self.is_usual(YES) else NO
            found = self.hidden & (
                marks if PUBLIC_FLAG.fullmatch(name) else YES if PRIVATE_FLAG.fullmatch(name) else set()
            )
        else:
            # Without a public side, "internal" may describe the agent.
            has_public_side = self.divides or any(re.fullmatch(PUBLIC, value) for value in self.agents)
            found = {
                one for one in self.hidden if NOTE_VALUE.fullmatch(one) and (has_public_side or re.search(NOTE, one))
            }
        return found if found != self.agents.keys() else set()

    def likely_values(self) -> set[str]:
        """Return the values that mark notes, given that the user has named this column."""
        if self.is_flag and self.is_usual(YES):
            return NO | {EMPTY}
        if self.is_flag:
            return NO if PUBLIC_FLAG.fullmatch(field_name(self.column)) and not self.is_usual(NO) else YES
        named = {value for value in self.agents if value in YES | NOTES or NOTE_VALUE.fullmatch(value)}
        return named or (self.hidden if self.divides else set())

    def doubtful_values(self) -> set[str]:
        """Return the values that may mark notes, or none if the column is more likely a channel or a name."""
        if not 2 <= len(self.agents) <= MAX_SCALE or not 1 <= len(self.customers) <= MAX_SCALE:
            return set()
        if self.is_flag:
            return self.hidden
        if not self.divides:
            return set(filter(NOTE_VALUE.fullmatch, self.hidden))
        if any(map(SUSPICIOUS.search, [field_name(self.column), *self.hidden])):
            return self.hidden
        is_name = is_author_field(self.column, True) or (self.is_usual([EMPTY]) and len(self.hidden) > 1)
        is_counter = len(self.customers) > 1 and all(value[0].isdigit() for value in self.hidden)
        is_harmless = is_name or is_counter or all(map(CHANNEL.search, self.hidden)) or self.are_replies()
        return set() if is_harmless else self.hidden

    def are_replies(self) -> bool:
        """Return whether the hidden values are mostly a question's only answer. A note accompanies a public reply."""
        alone = accompanied = 0
        for thread in self.threads:
            spoken = (part for part in thread if part["role"] in ("user", "assistant"))
            turns = [
                set() if role == "user" else {value_of(part.get(self.column)) in self.hidden for part in parts}
                for role, parts in groupby(spoken, key=lambda part: part["role"])
            ]
            # A closing note stands alone too, so the last turn counts only if there is no public reply.
            has_reply = any(False in turn for turn in turns)
            alone += (turns[:-1] if has_reply else turns).count({True})
            accompanied += turns.count({True, False})
        return alone > accompanied

    def question(self, values: set[str]) -> Question:
        answers = [part for thread in self.threads for part in thread if part["role"] == "assistant"]
        samples = {value_of(part.get(self.column)): text_of(part["content"]) for part in reversed(answers)}
        shown = [f'One with "{value}" reads "{samples[value]:.80}".' for value, _ in self.agents.most_common()]
        listed = sorted(values, key=self.agents.__getitem__)
        usual = self.customers.most_common(1)[0][0]
        text = (
            f"The column \"{self.column}\" divides the agents' messages. {' '.join(shown)} The customers' messages"
            f' have "{usual}". Which value marks an internal note?'
        )
        together = [",".join(listed)] if len(listed) > 1 and self.divides else []
        return Question(key_of(self.column), text, [*together, *listed, NONE])


class NoteFinder:
    """Combines the user's answers, the stored layout and the values into marks, and asks about the doubtful ones.

    `known` has the notes that a column of a known name marks. `unused` has the columns that are judged by their values.
    """

    def __init__(
        self,
        sheet: Sheet,
        layout: Layout,
        threads: Sequence[Thread],
        known: Sequence[Sequence[bool]],
        unused: Sequence[str],
    ) -> None:
        self.sheet, self.layout, self.threads, self.note_counts = sheet, layout, threads, Counter[str]()
        self.fields = list(dict.fromkeys([*sheet.columns, *unused]))
        is_off = sheet.answers.get("internal") == NONE
        self.marks = {} if is_off else self.marks_in(layout.stored)
        self.chosen = self.apply_chosen_column()
        self.marks |= self.marks_in(sheet.answers)
        self.check_answers()
        answered = {self.chosen, *self.marks_in(sheet.answers)}
        self.unused = [] if is_off else [name for name in unused if name not in answered]

        asked = [pair for pair in zip(threads, known, strict=True) if any(part["role"] == "user" for part in pair[0])]
        if layout.is_open or not layout.is_private:
            for column, values in self.clear_marks([without(*pair) for pair in asked]).items():
                self.marks[column] = self.marks.get(column, set()) | values
        rest = [without(thread, self.find(thread, own)) for thread, own in asked] if self.unused else []
        for sides in (Sides(column, rest) for column in self.unused):
            if values := sides.doubtful_values():
                problem = f'the column "{sides.column}" may mark internal notes, which would be learned as answers.'
                doubt(sheet, sides.question(values), problem)
        sheet.layout.update({key_of(name): ",".join(sorted(own)) for name, own in self.marks.items() if own})

    def column_of(self, name: str) -> str | None:
        similar = (field for field in self.fields if field_name(field) == field_name(name))
        return name if name in self.fields else next(similar, None)

    def marks_in(self, answers: Mapping[str, str]) -> Marks:
        named = {key.removeprefix(INTERNAL): text for key, text in answers.items() if key.startswith(INTERNAL)}
        return {column: values_in(text) for name, text in named.items() if (column := self.column_of(name))}

    def apply_chosen_column(self) -> str | None:
        """Mark notes in the column of --answer internal=COLUMN, where the customers' messages show the public side."""
        if (name := self.sheet.answers.get("internal", NONE)) == NONE:
            return None
        column = self.column_of(name) or self.sheet.answered("internal")
        if column not in self.marks:
            is_fixed = self.layout.is_private and not self.layout.is_open
            self.marks[column] = YES | NOTES if is_fixed else Sides(column, self.threads).likely_values()
        return column

    def check_answers(self) -> None:
        """Record why an answer cannot be right. A site's saved answer stands, because a later file may lack notes."""
        sheet = self.sheet
        for key, answer in sheet.answers.items():
            if key != "internal" and not key.startswith(INTERNAL):
                continue
            column = self.chosen if key == "internal" else self.column_of(key.removeprefix(INTERNAL))
            sheet.found[key] = column if column and answer != NONE else ""
            if answer == NONE:
                continue
            given = shell_words("--answer", f"{key}={answer}")
            if column is None:
                sheet.refusals[key] = f"{given} names no column; the columns are {short_list(self.fields)}"
                continue
            sides, values = Sides(column, self.threads), self.marks[column]
            remedy = (
                f"the agents' messages have {short_list(sorted(sides.agents), limit=MAX_SCALE)}."
                f" Name the notes' value with {option(column, 'VALUE')}"
            )
            if sides.is_usual(values - {EMPTY}):
                sheet.refusals[key] = f"{given} would leave out the customers' messages; {remedy}"
            elif not values & sides.agents.keys() or (key != "internal" and values - sides.agents.keys()):
                sheet.refusals[key] = f"{given} matches no row; {remedy}"

    def clear_marks(self, threads: Sequence[Thread]) -> Marks:
        return {column: values for column in self.unused if (values := Sides(column, threads).clear_values())}

    def marked_by(self, thread: Thread) -> list[str | None]:
        """Return the column that marks each message as a note, or None."""
        marks = list(self.marks.items())
        if self.layout.is_private:
            # A conversation's own values may decide, because no other unit depends on them.
            marks += self.clear_marks([thread]).items()
        return [next((name for name, values in marks if has_mark(part, name, values)), None) for part in thread]

    def find(self, thread: Thread, known: Sequence[bool]) -> list[bool]:
        return [is_known or bool(name) for name, is_known in zip(self.marked_by(thread), known, strict=True)]

    def classify(self, thread: Thread, known: Sequence[bool]) -> tuple[list[bool], list[bool]]:
        """Return which messages are notes, and which of them version 0.6.0 left out too. Count the others."""
        are_notes, were_notes = [], []
        for part, column, is_known in zip(thread, self.marked_by(thread), known, strict=True):
            was_chosen = bool(column and self.chosen) and value_of(part.get(str(self.chosen))) in YES | NOTES
            are_notes.append(is_known or bool(column))
            were_notes.append(is_known or was_chosen)
            if column and not is_known:
                self.sheet.found[f"{FILTER}{column}"] = column
                self.note_counts[column] += 1
        return are_notes, were_notes

    def report(self) -> list[str]:
        return [
            f'Messages that "{name}" marks as notes: {count:,}. If they are not, add {option(name, NONE)}.'
            for name, count in self.note_counts.items()
        ]


def has_mark(part: Mapping[str, Any], column: str, values: set[str]) -> bool:
    value = value_of(part.get(column))
    return value in values and (value != EMPTY or part["role"] == "assistant")


def without(thread: Thread, are_notes: Sequence[bool]) -> Thread:
    return [part for part, is_internal in zip(thread, are_notes, strict=True) if not is_internal]
