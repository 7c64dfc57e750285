"""Removes internal notes, the clutter of mails, and empty last messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from ..._notes import NoteCode, coded
from .. import Sheet
from ..sheet import yes_or_no
from .earlier import narrowed, stripped_by
from .mail import stripped
from .messages import (
    Message,
    is_empty,
    learned,
)
from .rules import DEFAULT_RULES, Rules


class Cleaner:
    """Removes from a conversation what nobody meant as a question or an answer, and counts that."""

    def __init__(self, sheet: Sheet, tidies: bool, rules: Rules = DEFAULT_RULES) -> None:
        self.sheet, self.tidies, self.rules = sheet, tidies, rules
        self.strips = tidies and yes_or_no(sheet.answers, "strip") is not False
        sheet.found.update({"strip": ""} if "strip" in sheet.answers else {})
        self.parts, self.note_count, self.event_count = Counter[str](), 0, 0
        # The lines of the conversations that had an answer only if their notes counted.
        self.noted: set[int] = set()
        self.last_input, self.last_result = "", list[Message]()

    def clean(self, line: int, messages: list[Message], are_notes: Sequence[bool]) -> list[Message]:
        kept = without_notes(messages, are_notes)
        self.note_count += sum(are_notes)
        if any(are_notes) and not any(part["role"] == "assistant" for part in kept):
            self.noted.add(line)
        newest = stripped(kept, self.parts) if self.strips else kept
        if self.rules.reads_newest or not self.strips:
            return self.without_blank_end(newest)
        allowed = list(map(narrowed, newest, self.stripped_by(self.rules.reading, kept)))
        if allowed != newest:
            self.sheet.withheld.add(line)
        return self.without_blank_end(allowed)

    def as_released(self, release: str, messages: list[Message], are_notes: Sequence[bool]) -> list[Message]:
        """Clean a conversation as an earlier release did, without counting."""
        kept = without_notes(messages, are_notes)
        return self.without_blank_end(self.stripped_by(release, kept) if self.strips else kept)

    def stripped_by(self, release: str, messages: list[Message]) -> list[Message]:
        """Reuse the last result, because a conversation's limit and its key for the split are usually the same."""
        # Unlike equality, this tells 1 from true, as the split's hash does.
        if self.last_input != (given := repr((release, messages))):
            self.last_input, self.last_result = given, stripped_by(release, messages)
        return self.last_result

    def without_blank_end(self, kept: list[Message]) -> list[Message]:
        while self.tidies and learned(kept[:-1]) and is_blank(kept[-1]):
            kept = kept[:-1]
        return kept

    def notes(self) -> Iterator[str]:
        if self.note_count:
            yield f"Internal notes that are left out: {self.note_count:,}. To learn them, add --answer internal=none."
        if self.event_count:
            yield f"Rows without a speaker or a text, such as events and photos, are left out: {self.event_count:,}."
        if counts := ", ".join(f"{name} from {count:,}" for name, count in sorted(self.parts.items())):
            text = f"Stripped from messages: {counts}. To keep all that, add --answer strip=no."
            yield coded(NoteCode.MESSAGES_STRIPPED, text)


def without_notes(messages: list[Message], are_notes: Sequence[bool]) -> list[Message]:
    return [part for part, is_internal in zip(messages, are_notes, strict=True) if not is_internal]


def is_blank(part: Message) -> bool:
    return is_empty(part["content"]) and not part.get("tool_calls")


def is_event(part: Message, missing_roles: Collection[str] = ()) -> bool:
    """Return whether a row of a log is no message. An empty result of a tool is one."""
    return is_empty(part["role"]) or part["role"] in missing_roles or (is_blank(part) and part["role"] != "tool")
