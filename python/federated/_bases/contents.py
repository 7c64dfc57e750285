"""Tells which files of a folder belong to its model, and names the usual defects of a copy."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

SINGLE_FILE, INDEX = "model.safetensors", "model.safetensors.index.json"
# The weights that transformers loads. Repositories often hold copies in other formats.
WEIGHTS = (SINGLE_FILE, "model*-of-*.safetensors", "pytorch_model*-of-*.safetensors")
# The file in which sentence-transformers specifies how tokens are pooled into an embedding.
POOLING = "1_Pooling/config.json"
# These files specify how images are resized and normalised. The second overrides the first.
PREPROCESSING = ("preprocessor_config.json", "processor_config.json")
# The names are exact, because a pattern such as vocab*.txt also matches a user's data.
VOCABULARIES = (
    "tokenizer.json", "tokenizer.[0-9]*.json", "vocab.json", "vocab.txt", "tekken.json", "tokenizer.model",
    "spiece.model", "sentencepiece.model", "sentencepiece.bpe.model", "spm.model", "spm_char.model", "tiktoken.model",
)  # fmt: skip
# Besides the weights, loading a model reads only these files.
SETTINGS = (
    *VOCABULARIES, *PREPROCESSING, INDEX, POOLING, "config.json", "generation_config.json", "tokenizer_config.json",
    "merges.txt", "special_tokens_map.json", "added_tokens.json", "chat_template.jinja", "chat_template.json",
    "video_preprocessor_config.json", "entity_vocab.json", "emoji.json", "word_shape.json", "word_pronunciation.json",
)  # fmt: skip
DOCUMENTS = re.compile(r"README\.md|(LICENSE|NOTICE)S?([-_.][A-Z0-9][A-Z0-9.]*)*(\.txt|\.md)?")
LFS_POINTER = b"version https://git-lfs"


def matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def json_object(path: Path) -> dict[str, Any]:
    """Return a file's JSON object, or an empty one. Loading the model reports a damaged file."""
    try:
        return dict(json.loads(path.read_bytes()))
    except OSError, TypeError, ValueError:
        return {}


def shards_in_use(folder: Path) -> set[str]:
    """Return the files that the index lists, unless there is a single file, which transformers prefers."""
    places = None if (folder / SINGLE_FILE).exists() else json_object(folder / INDEX).get("weight_map")
    return set(map(str, places.values())) if isinstance(places, dict) else set()


def weights_of(folder: Path) -> list[Path]:
    """Return the files of weights that may be loaded, without those that an earlier save has left behind."""
    paths = sorted({path for pattern in WEIGHTS for path in folder.glob(pattern) if path.exists()})
    if "transformers_weights" in json_object(folder / "config.json"):
        return paths
    in_use = shards_in_use(folder) or {SINGLE_FILE}
    return [path for path in paths if path.name in in_use] or paths


def names_in(folder: Path) -> set[str]:
    """Return the names of a folder's files and broken links."""
    paths = [path for path in (*folder.iterdir(), folder / POOLING) if path.is_file() or path.is_symlink()]
    return {str(path.relative_to(folder)) for path in paths if not path.is_dir()}


def model_files(folder: Path) -> set[str]:
    """Return the names of the weights, settings, card and licenses. Any other file could hold training data."""
    weights = {path.name for path in weights_of(folder)}
    names = {name for name in names_in(folder) if matches(name, SETTINGS) or DOCUMENTS.fullmatch(name)}
    if weights == {SINGLE_FILE} and "transformers_weights" not in json_object(folder / "config.json"):
        names.discard(INDEX)
    return weights | {name for name in names if (folder / name).exists()}


def defect_of(folder: Path) -> str | None:
    """Describe why a folder is not a complete copy of a model, with the remedy."""
    names = names_in(folder) if folder.is_dir() else set()
    if "config.json" not in names and (snapshots := sorted(folder.glob("snapshots/*"))):
        return f"it is a folder of the Hub's cache; use one of its snapshots, such as {snapshots[-1]}"
    shards, weights = shards_in_use(folder), {path.name for path in weights_of(folder)}
    needed = {name for name in names if matches(name, SETTINGS) or name in (SINGLE_FILE, *shards, *weights)}
    if "tokenizer.json" in names:
        needed -= {*VOCABULARIES, "merges.txt"} - {"tokenizer.json"}
    for name in sorted(needed):
        if problem := file_defect(folder / name):
            return f"{name} {problem}"
    if missing := sorted(name for name in shards - names if matches(name, WEIGHTS)):
        return f"the shard {missing[0]} is missing, although {INDEX} lists it; copy or download the model again"
    if weights and not names & {SINGLE_FILE, INDEX}:
        return f"it has shards, but {INDEX} is missing; copy or download the model again"
    if weights and "adapter_config.json" in names:
        return "it has adapter_config.json beside the full weights; move the adapter's files to another folder"
    return None


def file_defect(path: Path) -> str | None:
    if not path.exists():
        return f"is a broken link to {path.readlink()}; copy the model with cp -rL, which follows links"
    with path.open("rb") as file:
        is_pointer = file.read(len(LFS_POINTER)) == LFS_POINTER
    return 'is a Git LFS pointer; run "git lfs pull" in the folder' if is_pointer else None


def settings_defect(folder: Path) -> str | None:
    """Name a missing config or a damaged JSON file. transformers names neither, and ignores some damaged files."""
    if not (folder / "config.json").exists():
        return "config.json is missing; save the model with save_pretrained()"
    names = model_files(folder)
    if "tokenizer.json" in names:
        names -= set(VOCABULARIES) - {"tokenizer.json"}
    for name in sorted(name for name in names if name.endswith(".json")):
        try:
            json.loads((folder / name).read_text("utf-8"))
        except ValueError as error:
            return f"{name} is not valid JSON ({error}); correct it, or copy it again"
    return None
