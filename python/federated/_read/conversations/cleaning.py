"""Removes internal notes, the clutter of mails, and empty last messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from ..._util.notes import NoteCode, coded
from .. import Sheet
from ..sheet import yes_or_no
from ..values import MAX_CELL_LENGTH
from .mail import stripped
from .messages import (
    Message,
    is_empty,
    learned,
)

OVERSIZED = f"a message has more than {MAX_CELL_LENGTH:,} characters"


class Cleaner:
    """Removes from a conversation what nobody meant as a question or an answer, and counts that."""

    def __init__(self, sheet: Sheet) -> None:
        self.strips = yes_or_no(sheet.answers, "strip") is not False
        sheet.found.update({"strip": ""} if "strip" in sheet.answers else {})
        self.parts, self.note_count, self.event_count = Counter[str](), 0, 0
        # The lines of the conversations that had an answer only if their notes counted.
        self.noted: set[int] = set()
        # The lines of the conversations that are too large to be cleaned, searched or tokenized.
        self.oversized: set[int] = set()

    def clean(self, line: int, messages: list[Message], are_notes: Sequence[bool]) -> list[Message]:
        kept = [part for part, is_note in zip(messages, are_notes, strict=True) if not is_note]
        self.note_count += sum(are_notes)
        if any(are_notes) and not any(part["role"] == "assistant" for part in kept):
            self.noted.add(line)
        if any(len(str(field)) > MAX_CELL_LENGTH for part in kept for field in part.values()):
            self.oversized.add(line)
        elif self.strips:
            kept = stripped(kept, self.parts)
        while learned(kept[:-1]) and is_blank(kept[-1]):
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


def is_blank(part: Message) -> bool:
    return is_empty(part["content"]) and not part.get("tool_calls")


def is_event(part: Message, missing_roles: Collection[str] = ()) -> bool:
    """Return whether a row of a log is no message. An empty result of a tool is one."""
    return is_empty(part["role"]) or part["role"] in missing_roles or (is_blank(part) and part["role"] != "tool")
