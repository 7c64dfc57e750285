"""Helpers for text that is shown to people."""

from __future__ import annotations

import math
import re
import shlex
import sys
from collections.abc import Sequence

CONTROL_CHARACTERS = re.compile("[\x00-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]+")


def one_line(text: str) -> str:
    """Replace the characters with which untrusted text could end a line or control a terminal."""
    return CONTROL_CHARACTERS.sub(" ", text)


def shell_words(*words: object) -> str:
    """Quote the words of a printed command, so that a shell takes each one literally when the user pastes it."""
    return shlex.join(map(str, words))


def pip_command(*libraries: str) -> str:
    """Return the command that installs libraries for this Python. Never name this package: PyPI's is another one."""
    return shell_words(sys.executable, "-m", "pip", "install", *libraries)


def say(*lines: str) -> None:
    """Print lines that may quote untrusted text."""
    for line in lines:
        print(one_line(line), flush=True)


def warn(message: str) -> None:
    print(one_line(f"fed: warning: {message}"), file=sys.stderr)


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
