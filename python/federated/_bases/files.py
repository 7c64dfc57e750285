"""The files of a base model: where they are, and whether they are those of the workload."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Any

from .._text import one_line
from ..errors import FederatedError

# The weights that transformers loads. Repositories often have them again in other formats.
WEIGHTS = ("model.safetensors", "model*-of-*.safetensors", "pytorch_model*-of-*.safetensors")
# How sentence-transformers says which tokens make an embedding.
POOLING = "1_Pooling/config.json"
# How images are resized and normalised. The second file overrides the first.
PREPROCESSING = ("preprocessor_config.json", "processor_config.json")
TOKENIZER = ("tokenizer*.json", "vocab*.json", "vocab*.txt", "merges.txt", "*.model", "*.jinja")
# Decide what a model computes. Others, such as its card, may differ.
COMPARED = (*WEIGHTS, "config.json", *TOKENIZER, *PREPROCESSING)
FILES: dict[str, Any] = {
    "allow_patterns": [*WEIGHTS, "*.json", "*.txt", "*.model", "*.jinja", "README.md", "LICENSE*", "NOTICE*"],
    # All folders but that of POOLING.
    "ignore_patterns": ["[!1]*/*"],
}

# What the card of a model begins with, as hubs read it.
HEADER = re.compile(r"\s*---\n(.*?)\n---(\n|$)", re.DOTALL)


def matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def weights_of(folder: Path) -> list[Path]:
    return sorted({path for pattern in WEIGHTS for path in folder.glob(pattern)})


def digests(folder: Path) -> dict[str, str]:
    """The SHA-256 of each file that counts."""
    found = {path.name: path for pattern in COMPARED for path in folder.glob(pattern)}
    return {name: digest(found[name]) for name in sorted(found)}


def digest(path: Path) -> str:
    facts = path.stat()
    return digest_of(path, facts.st_size, facts.st_mtime_ns)


@cache
def digest_of(path: Path, size: int, changed: int) -> str:
    """Once for each state of a file: some have many gigabytes."""
    found = hashlib.sha256()
    with open(path, "rb") as file:
        while part := file.read(1 << 20):
            found.update(part)
    return found.hexdigest()


def place(name: str, revision: str | None) -> Path:
    """A folder with the model. FEDERATED_BASE names one that is used in place of the Hub."""
    own = os.environ.get("FEDERATED_BASE")
    if own and not Path(own).is_dir():
        raise FederatedError(f'FEDERATED_BASE is "{own}", which is not a folder')
    if Path(own or name).is_dir():
        return Path(own or name)
    if name.startswith(("/", ".", "~")):
        raise FederatedError(f'the base model path "{one_line(name)}" does not exist or is not a folder')
    return download(name, revision)


def download(name: str, revision: str | None) -> Path:
    from huggingface_hub import snapshot_download
    from huggingface_hub.errors import GatedRepoError, HfHubHTTPError, HFValidationError, LocalEntryNotFoundError

    try:
        return Path(snapshot_download(name, revision=revision, **FILES))
    except (HfHubHTTPError, HFValidationError, LocalEntryNotFoundError, OSError) as error:
        name, cause = one_line(name), one_line(str(error).partition("\n")[0]).rstrip(".")
        if isinstance(error, GatedRepoError) or isinstance(error.__cause__, GatedRepoError):
            raise FederatedError(
                f'the base model "{name}" is gated. Accept its license on the Hugging Face Hub, then run "hf auth'
                ' login" or set HF_TOKEN to an access token of that account'
            ) from None
        origin = "" if revision or "/" in name else " If it is the creator's own model, ask for a copy."
        raise FederatedError(
            f'the base model "{name}" could not be downloaded:'
            f" {cause}.{origin} To use a local copy, set FEDERATED_BASE to its folder"
        ) from None


def is_of_hub(folder: Path) -> bool:
    """Folders of the Hub's cache are named after the commit, others are not."""
    return re.fullmatch(r"[0-9a-f]{40}", folder.name) is not None


def describe(name: str, revision: str | None = None) -> dict[str, Any]:
    """A base as a workload keeps it."""
    folder = place(name, revision)
    if not weights_of(folder):
        raise FederatedError(
            f'the base model "{name}" has no file model.safetensors. If it has pytorch_model.bin or an adapter, load'
            " it with transformers, save the full model with save_pretrained() and use that folder"
        )
    files = digests(folder)
    if Path(name).is_dir():
        remember(files, folder)
        return {"name": Path(name).resolve().name, "files": files, **terms(folder)}
    known = folder.name if is_of_hub(folder) else revision
    return {"name": name, **({"revision": known} if known else {}), "files": files, **terms(folder)}


def link_to(files: Mapping[str, str]) -> Path:
    """Where this machine notes the folder with these files. The workload has no path, as every site reads it."""
    state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
    return state / "federated/bases" / hashlib.sha256(json.dumps(files, sort_keys=True).encode()).hexdigest()


def remember(files: Mapping[str, str], folder: Path) -> None:
    link = link_to(files)
    # Without the link, the error of place() asks for FEDERATED_BASE.
    with suppress(OSError):
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(folder.resolve())


def terms(folder: Path) -> dict[str, Any]:
    """The license and the languages of a model, as far as its card has them."""
    import yaml

    card = folder / "README.md"
    begin = HEADER.match(card.read_text("utf-8-sig", errors="replace")) if card.exists() else None
    try:
        # All values as text: "no" is a language.
        header = yaml.load(begin[1], yaml.BaseLoader) if begin else None
    except yaml.YAMLError:
        header = None
    if not isinstance(header, dict):
        return {}
    found = {name: header.get(name) for name in ("license", "license_name", "license_link")}
    known: dict[str, Any] = {name: value for name, value in found.items() if value and isinstance(value, str)}
    spoken = header.get("language") or []
    languages = [one for one in ([spoken] if isinstance(spoken, str) else spoken) if isinstance(one, str)]
    return {**known, "language": languages} if languages else known


def fetch(base: Mapping[str, Any]) -> Path:
    """The folder with a workload's base. One with other files would make the model of all worse."""
    folder = cached(base)
    if folder is not None and difference(base, folder) is None:
        return folder
    folder = place(base["name"], base.get("revision"))
    problem = difference(base, folder)
    if problem is not None:
        wanted = f'"{base["name"]}" {base.get("revision", "")}'.rstrip()
        raise FederatedError(
            one_line(f"the base model in {folder} does not match the workload's base model {wanted}: {problem}")
        )
    return folder


def cached(base: Mapping[str, Any]) -> Path | None:
    """Where it was found before, so that an Island starts again without the Hub."""
    if "FEDERATED_BASE" in os.environ:
        return None
    if "revision" not in base:
        link = link_to(base.get("files", {}))
        return link.resolve() if link.is_dir() and not Path(base["name"]).is_dir() else None
    from huggingface_hub import try_to_load_from_cache
    from huggingface_hub.errors import HFValidationError

    try:
        config = try_to_load_from_cache(base["name"], "config.json", revision=base["revision"])
    except HFValidationError:
        return None
    return Path(config).parent if isinstance(config, str) and weights_of(Path(config).parent) else None


def difference(base: Mapping[str, Any], folder: Path) -> str | None:
    known = base.get("files")
    if not known:
        return None
    if not weights_of(folder):
        # transformers would load a pytorch_model.bin, which no digest covers.
        return "it has no file model.safetensors"
    own = digests(folder)
    for file in known:
        # Version 0.3.0 also recorded files that nothing loads.
        if matches(file, COMPARED) and own.get(file) != known[file]:
            return f"{file} {'differs' if file in own else 'is missing'}"
    strangers = [path.name for path in weights_of(folder) if path.name not in known]
    if known.keys() & PREPROCESSING:
        strangers += [name for name in PREPROCESSING if name in own and name not in known]
    return f"it has the unexpected file {strangers[0]}" if strangers else None
