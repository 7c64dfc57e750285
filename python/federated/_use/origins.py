"""Reads and writes the metadata that identify the model version of an export, in any export format."""

from __future__ import annotations

import json
import mmap
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from safetensors import SafetensorError, safe_open

from ..errors import FederatedError

# The coordinator writes these keys, among others, into each file that it exports.
FACTS = ("workload", "version", "digest")
PREFIX = "federated."
# The files of an exported model. Libraries load any that exist, even from an earlier export in another format.
MODEL_FILES = (
    "*.safetensors",
    "*.safetensors.index.json",
    "*config.json",
    "chat_template.*",
    "Modelfile",
    "model.gguf",
    "recipe.json",
)


def files_of(path: Path) -> Iterator[Path]:
    """Return the file itself, or the weight files of a folder."""
    if not path.exists():
        raise FederatedError(f'there is no file or folder "{path}"')
    return path.glob("*.safetensors") if path.is_dir() else iter([path])


def metadata_of(file: Path) -> dict[str, str]:
    try:
        with safe_open(file, "np") as weights:
            return weights.metadata() or {}
    except SafetensorError as error:
        raise FederatedError(f'"{file}" is not a safetensors file: {error}') from None


def origin_of(path: Path, facts: Sequence[str] = FACTS) -> dict[str, str]:
    """Return the workload, version and digest that a file or folder records, or {} if it records none."""
    for file in files_of(path):
        if PREFIX + "digest" in (metadata := metadata_of(file)):
            return {name: metadata.get(PREFIX + name, "") for name in facts}
    return {}


def write_origin(folder: Path, origin: Mapping[str, str]) -> None:
    """Record the origin in every weight file that lacks it."""
    for path in files_of(folder):
        if origin_of(path) != origin:
            add_metadata(path, {PREFIX + name: value for name, value in origin.items()})


def add_metadata(path: Path, metadata: Mapping[str, str]) -> None:
    """Add metadata to a safetensors file in place, because a large model may not fit on the disk twice."""
    with path.open("r+b") as file:
        begin = 8 + int.from_bytes(file.read(8), "little")
        header = json.loads(file.read(begin - 8))
        header["__metadata__"] = {**header.get("__metadata__", {}), **metadata}
        text = json.dumps(header, ensure_ascii=False, separators=(",", ":")).encode()
        # The tensor data must be aligned to 8 bytes.
        text += b" " * (-len(text) % 8)
        size = file.seek(0, 2)
        file.truncate(max(size, size + 8 + len(text) - begin))
        with mmap.mmap(file.fileno(), 0) as data:
            data.move(8 + len(text), begin, size - begin)
            data[: 8 + len(text)] = len(text).to_bytes(8, "little") + text
        file.truncate(size + 8 + len(text) - begin)


def refuse_strangers(folder: Path) -> None:
    """Raise if the folder is neither empty nor an earlier export."""
    if folder.exists() and any(folder.iterdir()) and not origin_of(folder):
        raise FederatedError(f'"{folder}" contains other files; choose a new folder, an empty one or an earlier export')


def replace_export(folder: Path, new: Path) -> None:
    """Replace the earlier export with the files in `new`, keeping other files that the user has added."""
    for pattern in MODEL_FILES:
        for path in folder.glob(pattern):
            path.unlink()
    for path in new.iterdir():
        path.replace(folder / path.name)
