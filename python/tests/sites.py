"""Sites for the tests that need no coordinator."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from federated._site.folder import Folder, write_json
from federated._site.gate import Gate
from federated._site.migrate import unguard
from federated._site.settings import Settings
from federated._site.site import Site, folder_of


def settings_with(**values: Any) -> Settings:
    return Settings(**{"url": "https://127.0.0.1:9", "workload": "risk", "training": {}, **values})


def released_metrics(metrics: Any, **settings: Any) -> Any:
    """Return the metrics of an evaluation that pass the gate of a site with these settings."""
    return Gate(settings_with(**settings)).ask(message={"evaluation": metrics})["message"]["evaluation"]


def saved_site(name: str, **values: Any) -> Site:
    site = Site(folder_of(name), settings_with(**values))
    site.folder.create()
    site.save()
    return site


def keep_only(folder: Folder, *keys: str) -> None:
    """Remove all other settings, as an earlier release did not have them."""
    values = unguard(json.loads(folder.settings.read_text()))
    write_json(folder.settings, {key: values[key] for key in keys})


def snapshot(folder: Path) -> dict[Path, tuple[int, int]]:
    """Return what changes when any file in a folder is created, written or removed."""
    return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for path in (folder, *folder.rglob("*"))}


SETTINGS_OF_0_3_0 = ("url", "workload", "training", "file", "answers", "policy")


def set_tuning_harm(site, harm):
    """Overrule each tenant's check of its tuned model, which a handful of random rows would leave to chance."""
    for member in site.members.active():
        file = member.folder.comparison / "state.json"
        write_json(file, {**json.loads(file.read_text()), "tuning_harm": harm})
