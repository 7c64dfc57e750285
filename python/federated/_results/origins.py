"""Which version a file was made from: its metadata say so, whatever form the model has."""

from __future__ import annotations

import json
import mmap
from collections.abc import Iterator, Mapping
from pathlib import Path

from safetensors import SafetensorError, safe_open

from ..errors import FederatedError

# The server writes these and more into each file that it exports.
FACTS = ("workload", "version", "digest")
PREFIX = "federated."
# Of a folder with a model. Libraries load those that are there, also of an earlier export in another form.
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
    """A file, or those with the weights of a folder."""
    if not path.exists():
        raise FederatedError(f'there is no file or folder "{path}"')
    return path.glob("*.safetensors") if path.is_dir() else iter([path])


def origin_of(path: Path) -> dict[str, str]:
    """As a file or a folder has it; nothing if it does not say."""
    for file in files_of(path):
        try:
            with safe_open(file, "np") as weights:
                found = weights.metadata() or {}
        except SafetensorError as error:
            raise FederatedError(f'"{file}" is not a safetensors file: {error}') from None
        if PREFIX + "digest" in found:
            return {name: found.get(PREFIX + name, "") for name in FACTS}
    return {}


def write_origin(folder: Path, origin: Mapping[str, str]) -> None:
    """Into all files with weights that lack it."""
    for path in files_of(folder):
        if origin_of(path) != origin:
            add_metadata(path, {PREFIX + name: value for name, value in origin.items()})


def add_metadata(path: Path, facts: Mapping[str, str]) -> None:
    """In place, as a large model would not fit on the disk twice."""
    with path.open("r+b") as file:
        begin = 8 + int.from_bytes(file.read(8), "little")
        header = json.loads(file.read(begin - 8))
        header["__metadata__"] = {**header.get("__metadata__", {}), **facts}
        text = json.dumps(header, ensure_ascii=False, separators=(",", ":")).encode()
        # Tensors begin at a multiple of 8.
        text += b" " * (-len(text) % 8)
        size = file.seek(0, 2)
        file.truncate(max(size, size + 8 + len(text) - begin))
        with mmap.mmap(file.fileno(), 0) as data:
            data.move(8 + len(text), begin, size - begin)
            data[: 8 + len(text)] = len(text).to_bytes(8, "little") + text
        file.truncate(size + 8 + len(text) - begin)


def refuse_strangers(folder: Path) -> None:
    """A folder that has files gets a model only if these are of an earlier one."""
    if folder.exists() and any(folder.iterdir()) and not origin_of(folder):
        raise FederatedError(f'"{folder}" contains other files; choose a new folder, an empty one or an earlier export')


def replace_export(folder: Path, new: Path) -> None:
    """Has the new files in place of the earlier model. What somebody has added stays."""
    for pattern in MODEL_FILES:
        for path in folder.glob(pattern):
            path.unlink()
    for path in new.iterdir():
        path.replace(folder / path.name)
