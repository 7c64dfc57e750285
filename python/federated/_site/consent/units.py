"""Names the unit that record-level privacy protects at a site: a row, a conversation or a person."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ..._data.conversations.units import stored_unit
from ..journal import Journal
from ..settings import Baseline, Settings


def conversation_key(settings: Settings, member: Baseline | None = None) -> str | None:
    """Return what identifies a conversation, or None if that is unsettled. A custom recipe may regroup its rows."""
    if not settings.spec.descriptor.generates_text:
        return None
    return stored_unit({**(settings.layout or {}), **(member or settings).decisions})


def unit_word(settings: Settings, member: Baseline | None = None) -> str:
    """Return the unit of the site's next sessions. In ledgers and for fed, a conversation is still a "row"."""
    if settings.spec.privacy_unit == "person":
        return "person"
    return "conversation" if conversation_key(settings, member) else "row"


def spent_word(settings: Settings, journal: Journal, charges: Iterable[Mapping[str, Any]]) -> str:
    """Return the unit of a total. It is a conversation only if the journal shows that for each charged session."""
    if (word := unit_word(settings)) != "conversation":
        return word
    keys: dict[str | None, set[str | None]] = {}
    for line in journal.events():
        if line.get("event") == "data":
            keys.setdefault(line.get("session_id"), set()).add(line.get("conversation"))
    present = {conversation_key(settings)}
    return word if all(keys.get(charge.get("session_id", "")) == present for charge in charges) else "row"
