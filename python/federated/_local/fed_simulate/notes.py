"""Prints each note on a simulation's data once, and keeps the warnings for the verdict."""

from __future__ import annotations

from collections.abc import Iterable

from ..._read.sheet import WARNING
from ..._util.notes import Note, NoteCode
from ..._util.text import first_sentence, say


class Notes:
    def __init__(self) -> None:
        self.warnings: list[str] = []
        self.said: set[str] = set()
        self.ignored: set[NoteCode] = set()

    def say(self, notes: Iterable[str], site: str = "") -> None:
        """Print the notes. After the first sentence comes advice, which is left out if it has been given."""
        for note in notes:
            if isinstance(note, Note) and note.code in self.ignored:
                continue
            # The draft and each site also suspect identifiers, each in its own words.
            group = note.column if isinstance(note, Note) and note.code is NoteCode.SUGGESTED_GROUP else None
            key = f"--group {group}" if group else note.removeprefix(first_sentence(note)) or note
            is_repeated = key in self.said
            if is_repeated and (group or key == note):
                continue
            self.said.add(key)
            text = first_sentence(note) if is_repeated else note
            say(f"    {text}" if site else text)
            if note.startswith(WARNING):
                self.warnings.append(note.replace(WARNING, f"{WARNING}at {site}, ", 1) if site else note)
