"""Keeps the strings that a member's models have begun to memorise. They stay in its folder, and out of all logs."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator

from .._evaluate.protection import Protection
from .folder import Folder, read_json, write_file

# The site redacts the first kind. The second and third were in a model that it received, the fourth in a noisy update.
MASKED, KNOWN, SHARED, NOISY = "masked", "known", "shared_labels", "noisy"
LINES = {
    MASKED: "Strings that are redacted, because the model had begun to memorise them: {}.",
    KNOWN: "Warning: the joint model has memorised strings of this site ({}), and other sites may be able to extract"
    " them.",
    SHARED: "Labels that are rare here, and that the joint model knows: {}. That is no leak of this site, which"
    " teaches only labels that five persons have.",
    NOISY: "Warning: despite the noise, the model has begun to memorise strings of this site ({}).",
}


def strings_of(folder: Folder, kind: str) -> frozenset[str]:
    return frozenset(read_json(folder.memorised).get(kind, ()))


def add_strings(folder: Folder, kind: str, strings: Collection[str]) -> bool:
    """Store the strings, and return whether any of them is new."""
    stored = read_json(folder.memorised)
    if set(strings) <= set(stored.get(kind, ())):
        return False
    stored[kind] = sorted({*stored.get(kind, ()), *strings})
    write_file(folder.memorised, json.dumps(stored, indent=2) + "\n", is_durable=True)
    return True


def describe(folder: Folder, protection: Protection, kinds: Collection[str] = LINES) -> Iterator[str]:
    advice = {
        MASKED: " If one is harmless and may reach all sites, exempt it with --keep.",
        KNOWN: f" {protection.remedy}",
        SHARED: " If one is private after all, tell the workload's owner.",
    }
    for kind in kinds:
        if count := len(strings_of(folder, kind)):
            yield f"{LINES[kind].format(count)} They are listed in {folder.memorised}.{advice.get(kind, '')}"
