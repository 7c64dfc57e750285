"""Helpers for text that is shown to people."""

from __future__ import annotations

import math
import re
import shlex
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import TextIO

from .notes import WARNING, Note, NoteCode, coded, has_code, with_text
from .terminal import fit_table, terminal_size, wrap

CONTROL_CHARACTERS = re.compile("[\x00-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]+")


def one_line(text: str) -> str:
    """Replace the characters with which untrusted text could end a line or control a terminal."""
    return with_text(text, CONTROL_CHARACTERS.sub(" ", text))


def shell_words(*words: object) -> str:
    """Quote the words of a printed command, so that a shell takes each one literally when the user pastes it."""
    return shlex.join(map(str, words))


def command_line(*words: object, indent: int = 2, comment: str = "") -> str:
    """Return a line that holds only a command. It is never wrapped, even if an argument looks like prose."""
    line = " " * indent + shell_words(*words)
    return coded(NoteCode.VERBATIM, f"{line}    # {comment}" if comment else line)


def pip_command(*libraries: str) -> str:
    """Return the command that installs libraries for this Python. Never name this package: PyPI's is another one."""
    return shell_words(sys.executable, "-m", "pip", "install", *libraries)


class WarningFilter:
    """Keeps a warning from being shown twice, from the start of fed join until the site runs."""

    def __init__(self) -> None:
        # With None, warnings may repeat: in a list of sites or in a running site's log, each belongs to its place.
        self.shown: set[str] | None = None

    def __enter__(self) -> None:
        self.shown = set()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.shown = None

    def has_shown(self, line: str) -> bool:
        return one_line(line) in (self.shown or ())

    def admit(self, line: str) -> bool:
        """Return whether to show a line, and remember it if it is a warning."""
        is_new = not self.has_shown(line)
        if self.shown is not None and line.startswith(WARNING):
            self.shown.add(one_line(line))
        return is_new


WARNING_FILTER = WarningFilter()


def fitted(texts: Iterable[str], width: int) -> Iterator[str]:
    """Yield the lines that a terminal of this width shows."""
    for is_table, group in groupby(texts, lambda text: has_code(text, NoteCode.TABLE_ROW)):
        if is_table:
            rows = [row for row in group if isinstance(row, Note)]
            yield from fit_table(rows, [list(map(one_line, row.cells)) for row in rows], width)
            continue
        for text in group:
            for line in text.split("\n"):
                yield from [line] if has_code(text, NoteCode.VERBATIM) else wrap(line, width)


def print_wrapped(*texts: str, file: TextIO | None = None, flush: bool = False) -> None:
    """Print each text and a line feed. A terminal gets them fitted to its width, and a pipe gets them unwrapped."""
    size, shown = terminal_size(file or sys.stdout), filter(WARNING_FILTER.admit, texts)
    for line in fitted(shown, size.columns) if size else shown:
        print(line, file=file, flush=flush)


def say(*lines: str) -> None:
    """Print lines that may quote untrusted text."""
    print_wrapped(*map(one_line, lines), flush=True)


def prompt(question: str) -> str:
    """Ask a question, and return the line that the user types."""
    size = terminal_size(sys.stdout)
    return input("\n".join(wrap(question, size.columns)) if size else question)


def warn(message: str) -> None:
    print_wrapped(one_line(f"fed: warning: {message}"), file=sys.stderr)


def epsilon_text(epsilon: float) -> str:
    """Round an epsilon up to two decimals, ignoring floating-point error."""
    return f"{math.ceil(epsilon * 100 - 1e-9) / 100:.2f}" if math.isfinite(epsilon) else str(epsilon)


def size_text(length: float) -> str:
    if length >= 1e9:
        return f"{length / 1e9:.1f} GB"
    return f"{length / 1e6:.1f} MB" if length >= 1e5 else f"{length / 1e3:.1f} kB"


def duration(seconds: float) -> str:
    """Describe an estimated time in the unit that suits it."""
    if seconds < 1.5:
        return "less than a second" if seconds < 1 else "about a second"
    if seconds < 100 * 60:
        return f"about {seconds:.0f} seconds" if seconds < 100 else f"about {seconds / 60:.0f} minutes"
    return f"about {round(seconds / 3600, 1):g} hours" if seconds < 48 * 3600 else f"about {seconds / 86400:.0f} days"


def short_list(items: Sequence[str], separator: str = ", ", limit: int = 60) -> str:
    """Join the first items, and count the others."""
    return separator.join(items[:limit]) + f" and {len(items) - limit:,} more" * (len(items) > limit)


def shortened(text: str, limit: int) -> str:
    """Cut the middle out of a longer text, because similar names may differ at either end."""
    return text if len(text) <= limit else f"{text[: (limit - 1) // 2]}…{text[-(limit // 2) :]}"


def first_sentence(note: str) -> str:
    """Return a note without its advice. A full stop within quotes does not end the sentence."""
    match = re.match(r'(?:"[^"]*"|[^"])*?\.(?= [A-Z])', note)
    return match[0] if match else note
