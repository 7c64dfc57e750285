"""Uploads a workload's base model to the coordinator, and describes what that means beforehand."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

from .._bases.checksums import digest
from .._bases.files import HEADER, POOLING, fetch, is_of_hub, is_other_file, matches, terms
from .._connections.coordinator import Coordinator
from .._text import short_list, size_text
from ..errors import FederatedError
from .progress import Progress

# The files of a user's own folder that are uploaded. Other JSON and text files there could be training data.
OWN_FILES = (
    POOLING, "model.safetensors.index.json", "generation_config.json", "special_tokens_map.json",
    "added_tokens.json", "chat_template.json", "tekken.json", "*processor_config.json", "README.md", "LICENSE*",
    "NOTICE*",
)  # fmt: skip
HUB_TIMEOUT = 10


def require_upload(coordinator: Coordinator, has_base: bool = True) -> None:
    if not has_base:
        raise FederatedError("the workload has no base model to upload")
    coordinator.require("0.7.0", "uploading a base model")


def with_uploaded_files(base: dict[str, Any], workload: Mapping[str, Any]) -> dict[str, Any]:
    """Keep the record of an upload when a workload is created again, or the coordinator would delete those files."""
    earlier = (workload.get("training") or {}).get("base") or {}
    if earlier.get("files") == base["files"] and "other_files" in earlier:
        return {**base, "other_files": earlier["other_files"]}
    return base


class Upload:
    def __init__(self, coordinator: Coordinator, workload_id: int) -> None:
        self.coordinator = coordinator
        (self.workload,) = coordinator.rows("workloads", id=workload_id)
        self.base: dict[str, Any] = (self.workload.get("training") or {}).get("base") or {}
        require_upload(coordinator, bool(self.base))
        if not self.base.get("files"):
            raise FederatedError(
                "the workload records no digests of its base model; create it with fed workload create"
            )
        status = coordinator.ask("base", workload=self.workload["name"])["status"]
        # A program that has replaced the training may have dropped the other files.
        self.is_stored = status == "stored" and "other_files" in self.base

    @cached_property
    def folder(self) -> Path:
        return fetch(self.base)

    @cached_property
    def other_files(self) -> dict[str, str]:
        """Return the digests of the files that sites need but do not compare, such as the index of the weights."""
        paths = [path for path in (*self.folder.iterdir(), self.folder / POOLING) if path.is_file()]
        names = {str(path.relative_to(self.folder)) for path in paths} - self.base["files"].keys()
        wanted = [name for name in filter(is_other_file, names) if is_of_hub(self.folder) or matches(name, OWN_FILES)]
        return {name: digest(self.folder / name) for name in sorted(wanted)}

    @cached_property
    def is_gated(self) -> bool:
        """Return whether the publisher restricts who may download the model."""
        card = self.folder / "README.md"
        header = HEADER.match(card.read_text("utf-8-sig", errors="replace")) if card.exists() else None
        if header and re.search("^extra_gated_", header[1], re.MULTILINE):
            return True
        return "revision" in self.base and is_gated_on_hub(self.base["name"])

    def screen(self) -> Iterator[str]:
        names = sorted({*self.base["files"], *self.other_files})
        size = sum((self.folder / name).stat().st_size for name in names)
        stated = terms(self.folder)
        link = f" ({stated['license_link']})" if "license_link" in stated else ""
        yield f'Base model "{self.base["name"]}", from {self.folder}: {short_list(names, limit=20)}'
        yield f"  Size: {size_text(size)}. The coordinator's database and its backups grow by that much."
        yield f"  License: {stated.get('license_name') or stated.get('license') or 'not stated'}{link}"
        yield (
            "  Who can download it: the coordinator's administrators, every site that you invite, even before it joins,"
            " and any creator or Island that trains this workload. Every creator may start a session of it."
        )
        if self.is_gated:
            yield "  The model is gated or private. Sites would get it without accepting its publisher's conditions."

    def run(self) -> None:
        if self.other_files != self.base.get("other_files"):
            self.record_other_files()
        self.coordinator.fed("base", "upload", self.workload["name"], str(self.folder.absolute()), on_line=Progress())

    def record_other_files(self) -> None:
        # The training may have changed while the files were hashed or the user was asked.
        (workload,) = self.coordinator.rows("workloads", id=self.workload["id"])
        if (workload["training"] or {}).get("base") != self.base:
            raise FederatedError("the workload's base model has changed meanwhile; run the command again")
        training = {**workload["training"], "base": {**self.base, "other_files": self.other_files}}
        self.coordinator.call("set_training", workload_id=workload["id"], training=training)


def is_gated_on_hub(name: str) -> bool:
    from huggingface_hub import get_token, model_info

    try:
        info = model_info(name, timeout=HUB_TIMEOUT)
    except Exception:
        # The errors depend on the Hub's HTTP library. Only a user with a token can have downloaded a gated model.
        return get_token() is not None
    return bool(info.gated or info.private)
