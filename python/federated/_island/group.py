"""Many Islands behind one `fed`: an `Island` with the option `members`, whose tasks name theirs in FED_HOST_ID."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any


def write_members(path: Path, members: Mapping[str, Mapping[str, Any]]) -> None:
    """Replaces the members file in one step, because a running fed reloads it whenever it changes."""
    text = json.dumps(members, default=os.fspath, indent=1, sort_keys=True)
    if not path.exists() or path.read_text() != text:
        new = path.with_name(f"{path.name}.new")
        new.write_text(text)
        new.replace(path)
