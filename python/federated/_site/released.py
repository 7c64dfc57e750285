"""Names of the modules `joining` and `site` of released versions that have no direct successor. See `_moved.py`."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .folder import joined_folders, read_json, root, write_json
from .invitation import fetch_invitation
from .journal import Journal
from .migrate import guard, unguard
from .site import Site, folder_of

__all__ = ["Home", "certificate_file", "homes", "look", "root"]


class Home:
    """A site's files, journal and connection under their released names."""

    def __init__(self, host_id: str) -> None:
        self.host_id, self._folder = host_id, (folder := folder_of(host_id))
        vars(self).update(vars(folder) | {"folder": folder.path, "public": folder.public_key})
        self.create, self.lock, self.runs = folder.create, folder.lock, folder.is_running
        self.events, self.record = Journal(folder.journal).events, Journal(folder.journal).record
        self.coordinator = lambda: Site(folder).connection.open()

    @property
    def settings(self) -> dict[str, Any]:
        return unguard(read_json(self._folder.settings))

    @settings.setter
    def settings(self, values: dict[str, Any]) -> None:
        release = values.get("requires_fed")
        write_json(self._folder.settings, guard(values, release) if release else values)


def homes() -> Iterator[Home]:
    return (Home(folder.name) for folder in joined_folders())


def look(url: str, code: str, ca_file: Path | None) -> dict[str, Any]:
    return fetch_invitation(url, code, ca_file.read_text() if ca_file else None)


@contextlib.contextmanager
def certificate_file(text: str | None) -> Iterator[Path | None]:
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as file:
        print(text, file=file, flush=True)
        yield None if text is None else Path(file.name)
