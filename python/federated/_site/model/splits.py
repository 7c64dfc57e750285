"""Knows which versions a site may evaluate after its split has changed.

A version that was trained on the old split, or descends from one, has seen rows that are now held out. Only the
coordinator knows the ancestors, so the site remembers the sessions whose tasks did not have that mark. Any other
trained version counts as old.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from ..folder import Folder, read_json, write_json
from ..settings import Settings

# In a member's folder this file lists sessions, and among the site's models digests, each with the time of its split.
NEW_SPLIT = "new-split.json"
OLD_SPLIT = "it was trained on rows that this site's new split holds out. Ask the creator to train from version 1"


def add(file: Path, key: str, settings: Settings) -> None:
    file.parent.mkdir(exist_ok=True)
    write_json(file, {**read_json(file), key: settings.split_changed_at})


def note_session(member: Folder, session_id: str, settings: Settings) -> None:
    """Remember a session that began from a version without the old split."""
    if settings.split_changed_at is not None:
        add(member.path / NEW_SPLIT, session_id, settings)


def note_version(models: Path, members: Iterable[Folder], version: Mapping[str, Any], settings: Settings) -> None:
    """Remember a version that is about to be installed, if it is an import or the result of such a session."""
    if (changed_at := settings.split_changed_at) is None:
        return
    sessions = (read_json(member.path / NEW_SPLIT) for member in members)
    if not version["parent_id"] or any(own.get(version["session_id"]) == changed_at for own in sessions):
        add(models / NEW_SPLIT, version["digest"], settings)


def has_old_split(models: Path, digest: str | None, settings: Settings) -> bool:
    """Return whether the site must not evaluate a version. An exact fit has no held-out rows."""
    if settings.split_changed_at is None or settings.spec.descriptor.is_exact:
        return False
    return read_json(models / NEW_SPLIT).get(digest or "") != settings.split_changed_at
