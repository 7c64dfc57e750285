"""Chooses what of a base's folder is passed on to the sites, and what the workload records about it."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._bases.checksums import digest, unstamped_digests
from ..._bases.contents import model_files
from ..._bases.files import fetch, is_of_hub, is_other_file, place, remember, settings_of, terms

CARD = "README.md"
# The tag, title and command of the card of a model version. An edited card may have lost some of them.
EXPORT_MARKS = re.compile(r"federated-learning|^# .*, version \d+|fed model export", re.MULTILINE)


def replacement_card(folder: Path) -> bytes | None:
    """Return a card with only the license and languages if the folder is an export, whose own card names the sites."""
    import yaml

    if not (folder / CARD).is_file():
        return None
    text = (folder / CARD).read_text("utf-8-sig", errors="replace")
    if not EXPORT_MARKS.search(text) and not (folder / "recipe.json").exists():
        return None
    stated = terms(folder)
    header = f"---\n{yaml.safe_dump(stated)}---\n\n" if stated else ""
    return f"{header}This model was fine-tuned. Its owner has the full model card.\n".encode()


def for_upload(base: Mapping[str, Any], folder: Path, is_trained: bool = False) -> dict[str, Any]:
    """Return the workload's record of the base for an upload from this folder."""
    names = model_files(folder)
    others = {name: digest(folder / name) for name in sorted(names - base["files"].keys()) if is_other_file(name)}
    if card := replacement_card(folder):
        others[CARD] = hashlib.sha256(card).hexdigest()
    # Trained versions depend on the list of files, and a site may download all of a Hub model's weights.
    keeps_all = is_trained or ("revision" in base and is_of_hub(folder))
    files = {name: value for name, value in base["files"].items() if keeps_all or name in names}
    return {**base, "files": files, "other_files": others}


def for_creation(base: dict[str, Any], given: str, existing: Mapping[str, Any]) -> dict[str, Any]:
    """Return a new workload's record of the base that its creator has `given`, as a name or a folder.

    `existing` is the untrained workload of that name, if any.
    """
    folder = fetch(base) if "revision" in base else place(given, None)
    now, earlier = for_upload(base, folder), (existing.get("training") or {}).get("base") or {}
    has_same_files = "other_files" in earlier and earlier.get("files") in (base["files"], now["files"])
    if has_same_files and settings_of(earlier) == settings_of(now):
        # The coordinator would delete the files of an upload that the workload no longer records.
        base = {**base, "files": earlier["files"], "other_files": earlier["other_files"]}
    elif "revision" not in base:
        # No commit identifies a folder's contents, and another base may differ from it only in these files.
        base = {**base, "other_files": settings_of(now)}
    if earlier.get("files") == base["files"]:
        # Any change to this key would ask the sites that have joined for new consent.
        if "unstamped" in earlier:
            base = {**base, "unstamped": earlier["unstamped"]}
    else:
        base = {**base, "unstamped": unstamped_digests(folder)}
    remember(base, folder)
    return base
