"""Names the unit that record-level privacy protects at a site: a row, a conversation or a person."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._read.conversations.units import UNIT, stored_unit
from ..._util.notes import NoteCode, has_code
from ..dataset import Reading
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


def promises_conversations(task: Mapping[str, str]) -> bool:
    """Return whether a task belongs to a session with "dp_unit": "conversation"."""
    document = json.loads(Path(task["FED_TASK"]).read_text()) if "FED_TASK" in task else {}
    return bool((document.get("record_privacy") or {}).get("unit") == "conversation")


def is_about_unit(warning: str) -> bool:
    """Return whether a reader's warning concerns only the sessions with record-level privacy."""
    return has_code(warning, NoteCode.PRIVACY_UNIT)


def offered_key(settings: Settings, reading: Reading) -> str | None:
    """Return the key of the conversations that a site could protect instead of single rows."""
    if settings.spec.is_custom or unit_word(settings) != "row":
        return None
    return reading.examples.sources.offered_key or None


def with_unit(settings: Settings, key: str) -> Settings:
    return replace(settings, layout={**(settings.layout or {}), UNIT: key})


def offer(name: str) -> str:
    return (
        f"Under record-level privacy, {name} protects single rows. Its data now allow protecting conversations."
        f" Preview that with fed join --resume {name} --dry-run, and agree with --accept-changes."
    )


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
