"""Keeps the strings that a member's models have begun to memorise. They stay in its folder, and out of all logs."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator

from .folder import Folder, read_json, write_file

# The site redacts the first kind. The second were in a model that it received, the third in a noisy update.
MASKED, KNOWN, NOISY = "masked", "known", "noisy"
LINES = {
    MASKED: "Strings that are redacted, because the model had begun to memorise them: {}.",
    KNOWN: "Warning: the joint model has memorised strings of this site ({}), and other sites may be able to extract"
    " them. Ask the workload's owner to train again from the base model, with redaction.",
    NOISY: "Warning: despite the noise, the model has begun to memorise strings of this site ({}).",
}


def strings_of(folder: Folder, kind: str) -> frozenset[str]:
    return frozenset(read_json(folder.memorised).get(kind, ()))


def add_strings(folder: Folder, kind: str, strings: Collection[str]) -> Iterator[str]:
    """Store the strings, and return a line for the owner if any of them is new."""
    stored = read_json(folder.memorised)
    if set(strings) <= set(stored.get(kind, ())):
        return iter(())
    stored[kind] = sorted({*stored.get(kind, ()), *strings})
    write_file(folder.memorised, json.dumps(stored, indent=2) + "\n", is_durable=True)
    return describe(folder, [kind])


def describe(folder: Folder, kinds: Collection[str] = LINES) -> Iterator[str]:
    for kind in kinds:
        if count := len(strings_of(folder, kind)):
            advice = " If one is harmless and may reach all sites, exempt it with --keep." if kind == MASKED else ""
            yield f"{LINES[kind].format(count)} They are listed in {folder.memorised}.{advice}"
