"""fed install-model DIR: installs the result of a session at a site."""

from __future__ import annotations

import json
import os
from pathlib import Path

from ..errors import FederatedError
from ..site.models import keep, kept
from .options import Parser


def command(arguments: list[str]) -> int:
    """The exit status is fed's."""
    asked = Parser(
        "install-model",
        "Installs the result of each session in a folder, and in Ollama if that is available."
        " Use it as fed island run --on-version 'fed install-model DIR'.",
    )
    asked.add_argument("folder", metavar="DIR", type=Path)
    asked.add_argument("--base", metavar="MODEL", help="the base model, if the adapter does not specify one")
    asked.add_argument(
        "--settings", metavar="FILE", type=Path, help="the Island's settings file, which specifies the base model"
    )
    given = asked.parse_args(arguments)
    if not {"FED_MODEL", "FED_WORKLOAD", "FED_VERSION"} <= os.environ.keys():
        raise FederatedError(
            'fed install-model cannot be run directly; use it as the --on-version command of "fed island run"'
        )
    settings = json.loads(given.settings.read_text()) if given.settings else {}
    is_current = os.environ.get("FED_CURRENT") != "0"
    earlier = (kept(given.folder) or {}).get("folders", {}).get(os.environ["FED_WORKLOAD"])
    if not is_current:
        outcome = f"keeping {earlier}" if earlier else "installing it anyway, because there is no other model"
        print(f"version {os.environ['FED_VERSION']} is not the current version; {outcome}")
    if is_current or not earlier:
        print(keep(given.folder, given.base, settings.get("training"), os.environ, settings)["use"])
    return 0
