"""Identifies a conversation by its ID or its raw text, neither of which depends on how it is cleaned."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ..id_patterns import THREADS
from ..sheet import Sheet
from .messages import text_of

# A column with fewer IDs cannot give a tenth to hold out.
MIN_IDS = 10


def id_columns(sheet: Sheet) -> list[str]:
    return [one for name in THREADS for end in (" id", "id", " number") for one in sheet.matches(name + end)]


def origin_of(ids: Iterable[str], texts: Iterable[Any]) -> list[str]:
    """Return what the split hashes. The texts are sorted, so that reordering the messages moves no row."""
    identifier = min(filter(None, ids), default=None)
    return ["id", identifier] if identifier else ["texts", *sorted(map(text_of, texts))]


def raw_texts(messages: Sequence[Any]) -> list[str]:
    return [text_of(part["content"]) for part in messages if isinstance(part, dict) and part["role"] != "system"]


def opening_of(messages: Sequence[Any]) -> list[str]:
    """Return the texts up to the first answer to a question, which all rows of a growing history share."""
    roles = [part["role"] if isinstance(part, dict) else None for part in messages]
    asked = roles.index("user") if "user" in roles else 0
    end = roles.index("assistant", asked) if "assistant" in roles[asked:] else len(roles)
    return raw_texts(messages[: end + 1])
