"""Sites for the tests that need no coordinator."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from federated._site.folder import Folder, write_json
from federated._site.gate import Gate
from federated._site.joining.proposal import Proposal, propose
from federated._site.joining.request import Approver, Request
from federated._site.migrate import FIRST_CONTENTS
from federated._site.settings import Settings
from federated._site.site import Site, folder_of


def settings_with(**values: Any) -> Settings:
    """Return the settings of a site that has agreed to the usual contents."""
    consent = {"agreed": FIRST_CONTENTS, "layout": {}}
    return Settings(**{"url": "https://127.0.0.1:9", "workload": "risk", "training": {}, **consent, **values})


def released_metrics(metrics: Any, **settings: Any) -> Any:
    """Return the metrics of an evaluation that pass the gate of a site with these settings."""
    return Gate(settings_with(**settings)).ask(message={"evaluation": metrics})["message"]["evaluation"]


def saved_site(name: str, **values: Any) -> Site:
    site = Site(folder_of(name), settings_with(**values))
    site.folder.create()
    site.save()
    return site


def as_agreed(settings: Settings) -> Settings:
    return Gate(settings, is_proposal=True).as_agreed()


def proposal_of(site: Site, approver: Approver = Approver.YES, options: dict[str, Any] | None = None) -> Proposal:
    """Read a site's data as fed join does. A site that is not saved joins for the first time."""
    stored = site.settings if site.folder.settings.exists() else None
    return propose(site, stored, Request(options or {}, {}, approver, settle=None, confirm=None))


def keep_only(folder: Folder, *keys: str) -> None:
    """Remove all other settings, as an earlier release did not have them."""
    values = json.loads(folder.settings.read_text())
    write_json(folder.settings, {key: values.get(key) for key in keys})


def write_format_3(folder: Folder, **changes: Any) -> None:
    """Rewrite a folder's settings as version 0.11.0 stored those of a new site, with some changes."""
    values = json.loads(folder.settings.read_text())
    for key in ("pending_changes", "has_obsolete_split", "is_encoding_unchecked", "learns_expected_words"):
        del values[key]
    values |= {"format": 3, "tidies": True, "reading_rules": "0.8.0", "split_rules": "0.8.0", "reads_values": True}
    values["agreed"] += ["tenant_labels", "loss_sums", "paired_sums"]
    values["guarded"] = {"url": values.pop("url")}
    write_json(folder.settings, values | changes)


def write_format_4(folder: Folder) -> None:
    """Rewrite a folder's settings as version 0.12.0 stored them."""
    write_json(folder.settings, json.loads(folder.settings.read_text()) | {"format": 4})


def snapshot(folder: Path) -> dict[Path, tuple[int, int]]:
    """Return what changes when any file in a folder is created, written or removed."""
    return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for path in (folder, *folder.rglob("*"))}


SETTINGS_OF_0_3_0 = ("url", "workload", "training", "file", "answers", "policy")
SETTINGS_OF_0_4_0 = (*SETTINGS_OF_0_3_0, "split_salt", "summary", "columns")


def set_tuning_harm(site, harm):
    """Overrule each tenant's check of its tuned model, which a handful of random rows would leave to chance."""
    for member in site.members.active():
        file = member.folder.comparison / "state.json"
        write_json(file, {**json.loads(file.read_text()), "tuning_harm": harm})
