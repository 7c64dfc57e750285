"""Removes internal notes, the clutter of mails, and empty last messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from .. import Sheet
from ..sheet import yes_or_no
from .mail import stripped
from .messages import (
    Message,
    is_empty,
    learned,
)


class Cleaner:
    """Removes from a conversation what nobody meant as a question or an answer, and counts that."""

    def __init__(self, sheet: Sheet, tidies: bool) -> None:
        self.sheet, self.tidies = sheet, tidies
        self.strips = tidies and yes_or_no(sheet.answers, "strip") is not False
        sheet.found.update({"strip": ""} if "strip" in sheet.answers else {})
        self.parts, self.note_count = Counter[str](), 0
        # The lines of the conversations that had an answer only if their notes counted.
        self.noted: set[int] = set()

    def clean(self, line: int, messages: list[Message], are_notes: Sequence[bool]) -> list[Message]:
        kept = [part for part, is_internal in zip(messages, are_notes, strict=True) if not is_internal]
        self.note_count += sum(are_notes)
        if any(are_notes) and not any(part["role"] == "assistant" for part in kept):
            self.noted.add(line)
        kept = stripped(kept, self.parts) if self.strips else kept
        while self.tidies and learned(kept[:-1]) and is_blank(kept[-1]):
            kept = kept[:-1]
        return kept

    def notes(self) -> Iterator[str]:
        if self.note_count:
            yield f"Internal notes that are left out: {self.note_count:,}. To learn them, add --answer internal=none."
        if counts := ", ".join(f"{name} from {count:,}" for name, count in sorted(self.parts.items())):
            yield f"Stripped from messages: {counts}. To keep all that, add --answer strip=no."


def is_blank(part: Message) -> bool:
    return is_empty(part["content"]) and not part.get("tool_calls")
