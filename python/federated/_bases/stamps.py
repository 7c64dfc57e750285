"""Compares a base's configs without the stamps that `save_pretrained()` writes, which do not affect the model."""

from __future__ import annotations

import hashlib
import itertools
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .checksums import digest
from .contents import model_files

STAMPS = ("transformers_version", "_name_or_path")
VERSION_STAMP = re.compile(rb'("transformers_version":\s*")[^"]*')


def is_config(name: str) -> bool:
    return name.endswith("config.json")


def unstamped_digest(path: Path) -> str:
    """Return the SHA-256 of a config's values without stamps, which nested configs have too."""

    def unstamped(fields: dict[str, Any]) -> dict[str, Any]:
        return {key: value for key, value in fields.items() if key not in STAMPS}

    try:
        values = json.loads(path.read_bytes(), object_hook=unstamped)
    except ValueError:
        return digest(path)
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()


def unstamped_digests(folder: Path) -> dict[str, str]:
    """Map each config's digest to its digest without stamps. An entry thus lapses if the owner corrects the file."""
    paths = [folder / name for name in sorted(model_files(folder)) if is_config(name)]
    return {digest(path): unstamped_digest(path) for path in paths}


def differs_in_stamps(path: Path, expected: str, unstamped: Mapping[str, str]) -> bool:
    """Return whether only stamps distinguish a config from the file with the expected digest."""
    if not is_config(path.name):
        return False
    if expected in unstamped:
        return unstamped_digest(path) == unstamped[expected]
    # The workload records only the digest with stamps, so try the versions of transformers that it can have had.
    text = path.read_bytes()
    if not VERSION_STAMP.search(text):
        return False
    versions = itertools.product((4, 5), range(60), range(10), (b"", b".dev0"))
    restamped = (VERSION_STAMP.sub(rb"\g<1>%d.%d.%d%s" % version, text) for version in versions)
    return any(hashlib.sha256(candidate).hexdigest() == expected for candidate in restamped)
