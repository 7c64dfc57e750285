"""The record of what a site agreed to and what left it. fed appends to the same file."""

from __future__ import annotations

import contextlib
import json
import os
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Journal:
    path: Path

    def events(self) -> list[dict[str, Any]]:
        """Return all events, except lines that a full disk has truncated or that are still being written."""
        events = []
        with contextlib.suppress(FileNotFoundError):
            for line in self.path.read_bytes().splitlines():
                with contextlib.suppress(ValueError):
                    events.append(json.loads(line))
        return [event for event in events if isinstance(event, dict)]

    def updates_sent(self) -> int:
        """Count the rounds with an update. Attempts are counted, because masked updates are not acknowledged."""
        updates = [line for line in self.events() if line.get("event") == "sending" and line["bytes"]]
        return len({(line["session_id"], line["round"]) for line in updates})

    def record(self, event: str, **facts: Any) -> None:
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        line = json.dumps({"time": now, "event": event, **facts})
        with os.fdopen(os.open(self.path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "a") as file:
            size = os.fstat(file.fileno()).st_size
            is_truncated = size > 0 and os.pread(file.fileno(), 1, size - 1) != b"\n"
            file.write("\n" * is_truncated + line + "\n")
