"""Locates the files of a base model, and checks that they match the workload's."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from .._util.text import one_line
from ..errors import FederatedError
from .checksums import differs_in_stamps, digest
from .contents import POOLING, PREPROCESSING, SETTINGS, WEIGHTS, defect_of, matches, model_files, names_in, weights_of
from .state import state_folder

TOKENIZER = ("tokenizer*.json", "vocab*.json", "vocab*.txt", "merges.txt", "*.model", "*.jinja")
# The files that determine a model's output. Others, such as the model card, may differ between sites.
COMPARED = (*WEIGHTS, "config.json", *TOKENIZER, *PREPROCESSING)
FILES: dict[str, Any] = {
    "allow_patterns": [*WEIGHTS, "*.json", "*.txt", "*.model", "*.jinja", "README.md", "LICENSE*", "NOTICE*"],
    # All folders but that of POOLING.
    "ignore_patterns": ["[!1]*/*"],
}

MAX_HUB_TIMEOUT = 24 * 3600
COMMIT = re.compile(r"[0-9a-f]{40}")
# The YAML front matter of a model card.
HEADER = re.compile(r"\s*---\n(.*?)\n---(\n|$)", re.DOTALL)


def is_other_file(name: str) -> bool:
    """Return whether a base may have this file besides those of COMPARED. None is code, or lies outside the folder."""
    if matches(name, COMPARED):
        return False
    return name == POOLING or ("/" not in name and not name.startswith(".") and matches(name, FILES["allow_patterns"]))


def settings_of(base: Mapping[str, Any]) -> dict[str, str]:
    """Return the digests of those `other_files` that are loaded with the model, unlike its card and license."""
    return {name: value for name, value in base.get("other_files", {}).items() if matches(name, SETTINGS)}


def with_other_files(training: dict[str, Any], current: Mapping[str, Any]) -> dict[str, Any]:
    """Update a training if the owner has since corrected its base's settings. The coordinator offers only those."""
    own, now = training.get("base") or {}, current.get("base") or {}
    is_comparable = "other_files" in own and "other_files" in now and own.get("files") == now.get("files")
    if not is_comparable or settings_of(own) == settings_of(now):
        return training
    return {**training, "base": {**own, "other_files": now["other_files"]}}


def mismatches(expected: Mapping[str, str], folder: Path) -> list[str]:
    """Describe each of these `other_files` that the folder lacks, or has with another digest."""
    problems = []
    for name in filter(is_other_file, expected):
        if not (folder / name).is_file():
            problems.append(f"{name} is missing")
        elif digest(folder / name) != expected[name]:
            problems.append(f"{name} differs")
    return problems


def digests(folder: Path) -> dict[str, str]:
    """Return the SHA-256 of each file that matches COMPARED."""
    paths = {path.name: path for pattern in COMPARED for path in folder.glob(pattern) if path.is_file()}
    return {name: digest(paths[name]) for name in sorted(paths)}


def place(name: str, revision: str | None) -> Path:
    """Return the model's folder, downloading it if necessary. FEDERATED_BASE names a folder to use instead."""
    override = os.environ.get("FEDERATED_BASE")
    if override and not Path(override).is_dir():
        raise FederatedError(f'FEDERATED_BASE is "{override}", which is not a folder')
    if Path(override or name).is_dir():
        return Path(override or name)
    if name.startswith(("/", ".", "~")):
        raise FederatedError(f'the base model path "{one_line(name)}" does not exist or is not a folder')
    return download(name, revision)


def download(name: str, revision: str | None) -> Path:
    from huggingface_hub import constants, snapshot_download
    from huggingface_hub.errors import GatedRepoError

    # Behind a mirror this variable can be set to decades, which overflows the timer of the Hub's HTTP client.
    constants.HF_HUB_ETAG_TIMEOUT = min(constants.HF_HUB_ETAG_TIMEOUT, MAX_HUB_TIMEOUT)
    try:
        return Path(snapshot_download(name, revision=revision, **FILES))
    except Exception as error:
        # The Hub's client passes on the errors of each library with which it downloads.
        name, cause = one_line(name), one_line(str(error).partition("\n")[0]).rstrip(".") or type(error).__name__
        if isinstance(error, GatedRepoError) or isinstance(error.__cause__, GatedRepoError):
            raise FederatedError(
                f'the base model "{name}" is gated. Accept its license on the Hugging Face Hub, then run "hf auth'
                ' login" or set HF_TOKEN to an access token of that account'
            ) from None
        origin = "" if revision or "/" in name else " If it is the creator's own model, ask for a copy."
        raise FederatedError(
            f'the base model "{name}" could not be downloaded:'
            f" {cause}.{origin} To use a local copy, set FEDERATED_BASE to its folder. A site needs none once the"
            " workload's owner has run fed workload upload-base"
        ) from None


def is_of_hub(folder: Path) -> bool:
    """Return whether the folder is a snapshot in the Hub's cache. A user's own may be named after a commit too."""
    return folder.match("models--*/snapshots/*") and COMMIT.fullmatch(folder.name) is not None


def describe(name: str, revision: str | None = None) -> dict[str, Any]:
    """Return the description of a base model that a workload stores."""
    folder = place(name, revision)
    if defect := defect_of(folder):
        raise FederatedError(one_line(f'the base model "{name}" cannot be used: {defect}'))
    if not weights_of(folder):
        raise FederatedError(
            f'the base model "{name}" has no file model.safetensors. If it has pytorch_model.bin or an adapter, load'
            " it with transformers, save the full model with save_pretrained() and use that folder"
        )
    files = digests(folder)
    if Path(name).is_dir():
        remember({"files": files}, folder)
        return {"name": Path(name).resolve().name, "files": files, **terms(folder)}
    commit = folder.name if COMMIT.fullmatch(folder.name) else revision
    return {"name": name, **({"revision": commit} if commit else {}), "files": files, **terms(folder)}


def key_of(files: Mapping[str, str], other_files: Mapping[str, str] | None = None) -> str:
    """Return a name for these files. Without `other_files` it has one part, with them two."""
    parts = [files] if other_files is None else [files, other_files]
    return "-".join(hashlib.sha256(json.dumps(part, sort_keys=True).encode()).hexdigest() for part in parts)


def link_to(base: Mapping[str, Any]) -> Path:
    """Return the path of the local link to a base's folder. The workload omits the folder, as all sites read it."""
    settings = settings_of(base) if "other_files" in base else None
    return state_folder() / "bases" / key_of(base.get("files", {}), settings)


def download_folder(files: Mapping[str, str], other_files: Mapping[str, str] | None = None) -> Path:
    """Return the folder for the copy from a coordinator, which all of this user's Islands share."""
    return state_folder() / "bases" / "downloaded" / key_of(files, other_files)


def is_downloaded(folder: Path) -> bool:
    return folder.parent == download_folder({}).parent


def downloads_of(base: Mapping[str, Any]) -> list[Path]:
    """Return the finished downloads with this base's `files`, beginning with the best match of its `other_files`."""
    plain = download_folder(base.get("files", {}))
    folders = sorted(path for path in plain.parent.glob(f"{plain.name}*") if not path.suffix)
    return sorted(folders, key=lambda folder: len(mismatches(base.get("other_files", {}), folder)))


def remember(base: Mapping[str, Any], folder: Path) -> None:
    link = link_to(base)
    # If the link is missing, place() raises an error that suggests FEDERATED_BASE.
    with suppress(OSError):
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(folder.resolve())


def terms(folder: Path) -> dict[str, Any]:
    """Return the license and languages that the model card states, if any."""
    import yaml

    card = folder / "README.md"
    match = HEADER.match(card.read_text("utf-8-sig", errors="replace")) if card.exists() else None
    try:
        # Load all values as strings, because "no" is a language code.
        header = yaml.load(match[1], yaml.BaseLoader) if match else None
    except yaml.YAMLError:
        header = None
    if not isinstance(header, dict):
        return {}
    fields = {name: header.get(name) for name in ("license", "license_name", "license_link")}
    licensing: dict[str, Any] = {name: value for name, value in fields.items() if value and isinstance(value, str)}
    stated = header.get("language") or []
    languages = [code for code in ([stated] if isinstance(stated, str) else stated) if isinstance(code, str)]
    return {**licensing, "language": languages} if languages else licensing


def fetch(base: Mapping[str, Any]) -> Path:
    """Return the folder of a workload's base. Refuse different files, which would degrade the global model."""
    return on_disk(base) or fetch_by_name(base)


def fetch_by_name(base: Mapping[str, Any]) -> Path:
    """Return the folder that the base's name stands for, on the Hub or on this machine, if it has the right files."""
    folder = place(base["name"], base.get("revision"))
    problem = difference(base, folder)
    if problem is not None:
        problem = defect_of(folder) or problem
        expected = f'"{base["name"]}" {base.get("revision", "")}'.rstrip()
        raise FederatedError(
            one_line(f"the base model in {folder} does not match the workload's base model {expected}: {problem}")
        )
    return folder


def on_disk(base: Mapping[str, Any]) -> Path | None:
    """Return a folder of this machine that has the base's files, unless FEDERATED_BASE overrides it."""
    if os.environ.get("FEDERATED_BASE"):
        return None
    for folder in (cached(base), Path(base["name"]), *downloads_of(base)):
        if folder is not None and folder.is_dir() and difference(base, folder) is None:
            return folder
    return None


def cached(base: Mapping[str, Any]) -> Path | None:
    """Return the folder where the base was found before, if any, so that an Island can restart without the Hub."""
    if "FEDERATED_BASE" in os.environ:
        return None
    if "revision" not in base:
        if "other_files" in base and link_to(base).is_dir():
            return link_to(base).resolve()
        link = link_to({"files": base.get("files", {})})
        return link.resolve() if link.is_dir() and not Path(base["name"]).is_dir() else None
    from huggingface_hub import try_to_load_from_cache
    from huggingface_hub.errors import HFValidationError

    try:
        config = try_to_load_from_cache(base["name"], "config.json", revision=base["revision"])
    except HFValidationError:
        return None
    return Path(config).parent if isinstance(config, str) and weights_of(Path(config).parent) else None


def difference(base: Mapping[str, Any], folder: Path) -> str | None:
    expected = base.get("files")
    if not expected:
        return None
    if not weights_of(folder):
        # transformers would load a pytorch_model.bin, which no digest covers.
        return "it has no file model.safetensors"
    # A workload may also record files that nothing loads.
    compared = {name: value for name, value in expected.items() if matches(name, COMPARED)}
    compared |= {name: value for name, value in settings_of(base).items() if is_other_file(name)}
    present = names_in(folder)
    for name, value in compared.items():
        if name not in present or not (folder / name).is_file():
            return f"{name} is missing"
        if digest(folder / name) == value:
            continue
        if is_downloaded(folder) or not differs_in_stamps(folder / name, value, base.get("unstamped", {})):
            return f"{name} differs"
    unexpected = [path.name for path in weights_of(folder) if path.name not in expected]
    if "other_files" in base and is_downloaded(folder):
        unrecorded = model_files(folder) - {*expected, *base["other_files"]}
        unexpected += sorted(name for name in unrecorded if matches(name, SETTINGS))
    if expected.keys() & PREPROCESSING:
        unexpected += [name for name in PREPROCESSING if name in present and name not in expected]
    return f"it has the unexpected file {unexpected[0]}" if unexpected else None
