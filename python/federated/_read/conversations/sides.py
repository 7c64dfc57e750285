"""Judges whether a column marks internal notes, by its values on the customers' and on the agents' messages."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property, lru_cache
from itertools import groupby
from typing import Any, NamedTuple

from ..column_names import field_name, is_author_field
from .helpdesk import MAX_SCALE, NO, NOTE_MARKS, NOTES, YES
from .messages import is_empty, text_of
from .units import NONE

# The messages of a conversation, each with its "role", its "content" and the other cells of its row.
type Thread = Sequence[Mapping[str, Any]]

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
STATUS = re.compile(r"\b(?:status|state|priority|channel|macro|pending|(?:re)?solved|closed)\b")
# Fewer turns than this show no pattern.
MIN_TURNS = 3


def value_of(cell: Any) -> str:
    return EMPTY if is_empty(cell) else normalized(text_of(cell)[:100])


@lru_cache(maxsize=1024)
def normalized(text: str) -> str:
    value = field_name(text.removesuffix(".0")) or text.strip()
    return EMPTY if value in ("", NONE) else value


def public_values(column: str) -> set[str]:
    """Return the values by which a flag of this name says that a message is public."""
    marks = NOTE_MARKS.get(name := field_name(column), set())
    if marks & NO or PUBLIC_FLAG.fullmatch(name):
        return YES
    return NO if marks & YES or PRIVATE_FLAG.fullmatch(name) else set()


class AgentTurn(NamedTuple):
    """Describes the agents' messages between two of the customer's."""

    values: set[str]
    has_follow_up: bool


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
        if self.is_flag and PUBLIC_FLAG.fullmatch(field_name(self.column)) and not self.is_usual(NO):
            return NO if NO & self.agents.keys() else NO | {EMPTY}
        if self.is_flag:
            return YES
        named = {value for value in self.agents if value in YES | NOTES or NOTE_VALUE.fullmatch(value)}
        return named or (self.hidden if self.divides else set())

    def doubtful_values(self) -> set[str]:
        """Return the values that may mark notes, or none if the column is more likely a channel or a name."""
        if not 2 <= len(self.agents) <= MAX_SCALE or not 1 <= len(self.customers) <= MAX_SCALE or not self.hidden:
            return set()
        is_suspicious = any(map(SUSPICIOUS.search, [field_name(self.column), *self.hidden]))
        if self.is_flag:
            return self.hidden if is_suspicious or not all(map(self.is_reply, self.agents)) else set()
        if is_suspicious and self.divides:
            return self.hidden
        if named := set(filter(NOTE_VALUE.fullmatch, self.hidden)):
            return named
        is_counter = len(self.customers) > 1 and all(value[0].isdigit() for value in self.hidden)
        if is_counter or is_author_field(self.column, True):
            return set()
        candidates = self.hidden if self.shows_public_side() else self.agents.keys()
        return {value for value in candidates if not CHANNEL.search(value) and not self.is_reply(value)}

    def shows_public_side(self) -> bool:
        """Return whether some agents' messages have the customers' value. An empty cell says nothing."""
        return self.divides and not self.is_usual([EMPTY])

    @cached_property
    def turns(self) -> list[AgentTurn]:
        found = []
        for thread in self.threads:
            spoken = (part for part in thread if part["role"] in ("user", "assistant"))
            runs = [(role, list(parts)) for role, parts in groupby(spoken, key=lambda part: part["role"])]
            for number, (role, parts) in enumerate(runs, 1):
                if role == "assistant":
                    found.append(AgentTurn({value_of(part.get(self.column)) for part in parts}, number < len(runs)))
        return found

    def may_have_names(self) -> bool:
        """Return whether the agents have several values of their own, and the customers' are no kind of message."""
        if self.is_flag or len(self.hidden) < 2:
            return False
        has_follow_ups = any(turn.has_follow_up for turn in self.turns)
        has_many_customers = len(self.customers) > len(self.agents)
        return self.is_usual([EMPTY]) or (not self.divides and (has_many_customers or not has_follow_ups))

    def is_reply(self, value: str) -> bool:
        """Return whether a value behaves as replies do. A note accompanies a reply, or else gets no follow-up."""
        alone = [turn.has_follow_up for turn in self.turns if turn.values == {value}]
        others = [turn.has_follow_up for turn in self.turns if value not in turn.values]
        accompanied = len(self.turns) - len(alone) - len(others)
        if self.may_have_names():
            return accompanied < MIN_TURNS or accompanied <= 4 * len(alone)
        is_rare = len(alone) < MIN_TURNS and len(self.hidden) > 1
        if is_rare or any(map(STATUS.search, [field_name(self.column), value])):
            return len(alone) > accompanied
        # Customers also write again when they have had no answer, but less often.
        return sum(alone) > accompanied and 3 * sum(alone) * len(others) >= sum(others) * len(alone)

    def samples(self) -> str:
        """Return a sentence for each value, which quotes an agent's message."""
        answers = [part for thread in self.threads for part in thread if part["role"] == "assistant"]
        texts = {value_of(part.get(self.column)): text_of(part["content"]) for part in reversed(answers)}
        return " ".join(f'One with "{one}" reads "{" ".join(texts[one].split()):.80}".' for one in sorted(texts))
