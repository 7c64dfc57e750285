"""Uploads a workload's base model to the coordinator, and describes what that means beforehand."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from ..._bases.contents import model_files, names_in
from ..._bases.files import HEADER, difference, fetch, is_of_hub, link_to, on_disk, remember, terms
from ..._util.text import say, shell_words, short_list, size_text
from ...errors import FederatedError
from ..connections.coordinator import Coordinator
from .progress import Progress
from .selection import CARD, for_upload, replacement_card

HUB_TIMEOUT = 10
# A larger base is stored only if its owner asks for that.
MAX_DEFAULT_BYTES = 2 * 10**9
NO_BASE = "the workload has no base model to upload"


class Upload:
    def __init__(self, coordinator: Coordinator, workload_id: int) -> None:
        self.coordinator = coordinator
        (self.workload,) = coordinator.rows("workloads", id=workload_id)
        self.base: dict[str, Any] = (self.workload.get("training") or {}).get("base") or {}
        if not self.base:
            raise FederatedError(NO_BASE)
        if not self.base.get("files"):
            raise FederatedError(
                "the workload records no digests of its base model; create it with fed workload create"
            )
        status = coordinator.ask("base", workload=self.workload["name"])["status"]
        self.has_files = status == "stored"

    @cached_property
    def is_stored(self) -> bool:
        """Return whether the coordinator has what this upload would send, and no further files."""
        # A program that has replaced the training may have dropped the other files.
        if not self.has_files or "other_files" not in self.base:
            return False
        return self.local_folder is None or self.record == self.base

    @cached_property
    def local_folder(self) -> Path | None:
        # The owner may have corrected one of the other files in the workload's own folder.
        link = link_to(self.base)
        is_known = "other_files" in self.base and link.is_dir() and not os.environ.get("FEDERATED_BASE")
        if is_known and difference({"files": self.base["files"]}, link) is None:
            return link.resolve()
        return on_disk(self.base)

    @cached_property
    def folder(self) -> Path:
        return self.local_folder or fetch({key: value for key, value in self.base.items() if key != "other_files"})

    @cached_property
    def record(self) -> dict[str, Any]:
        """Return the description of the base that lists exactly the files to upload."""
        versions = self.coordinator.rows("versions", workload_id=self.workload["id"])
        return for_upload(self.base, self.folder, is_trained=any(row["parent_id"] for row in versions))

    @property
    def names(self) -> set[str]:
        return {*self.record["files"], *self.record["other_files"]}

    @property
    def size(self) -> int:
        return sum((self.folder / name).stat().st_size for name in self.names)

    @property
    def is_default(self) -> bool:
        """Return whether the base is stored unasked. Everybody can download such a model, so nothing is disclosed."""
        is_published = "revision" in self.base and is_of_hub(self.folder)
        return is_published and self.size <= MAX_DEFAULT_BYTES and not self.is_gated

    @cached_property
    def is_gated(self) -> bool:
        """Return whether the publisher restricts who may download the model."""
        card = self.folder / "README.md"
        header = HEADER.match(card.read_text("utf-8-sig", errors="replace")) if card.exists() else None
        if header and re.search("^extra_gated_", header[1], re.MULTILINE):
            return True
        return "revision" in self.base and is_gated_on_hub(self.base["name"])

    def screen(self) -> Iterator[str]:
        names = sorted(self.names)
        stated = terms(self.folder)
        link = f" ({stated['license_link']})" if "license_link" in stated else ""
        yield f'Base model "{self.base["name"]}", from {self.folder}: {short_list(names, limit=20)}'
        yield from self.notes_on_files()
        yield f"  Size: {size_text(self.size)}. The coordinator's database and its backups grow by that much."
        yield f"  License: {stated.get('license_name') or stated.get('license') or 'not stated'}{link}"
        yield (
            "  Who can download it: the coordinator's administrators, every site that you invite, even before it joins,"
            " and any creator or Island that trains this workload."
        )
        if self.is_gated:
            yield "  The model is gated or private. Sites would get it without accepting its publisher's conditions."

    def notes_on_files(self) -> Iterator[str]:
        if left_out := sorted(names_in(self.folder) - self.names):
            yield f"  Not uploaded: {short_list(left_out, limit=20)}"
        if self.record["files"] != self.base["files"]:
            yield "  The workload stops listing files that the model does not load. Joined sites must consent again."
        if replacement_card(self.folder):
            yield f"  {CARD} can name the sites that trained this model. Only its license and languages are uploaded."

    def refuse_foreign_files(self) -> None:
        # A snapshot has only what its publisher has chosen to pass on.
        if not is_of_hub(self.folder) and (foreign := sorted(self.names - model_files(self.folder))):
            raise FederatedError(
                f"the workload's trained versions list {short_list(foreign)} as part of the base, but the model does"
                " not load such files, and they could hold private data. Create a new workload, or, if the sites may"
                f" have them, first run: fed base upload {shell_words(self.workload['name'], str(self.folder))}"
            )

    def run(self) -> None:
        if not self.has_files:
            self.refuse_foreign_files()
        if self.record != self.base:
            self.save_record()
        with tempfile.TemporaryDirectory() as staged:
            self.stage(Path(staged))
            self.coordinator.fed("base", "upload", self.workload["name"], staged, on_line=Progress())

    def stage(self, staged: Path) -> None:
        """Fill a folder with links to the files, so that the card can be replaced without changing the owner's."""
        card = replacement_card(self.folder)
        for name in self.names & names_in(self.folder):
            (staged / name).parent.mkdir(exist_ok=True)
            if name == CARD and card:
                (staged / name).write_bytes(card)
            else:
                (staged / name).symlink_to(self.folder.absolute() / name)

    def save_record(self) -> None:
        # The training may have changed while the files were hashed or the user was asked.
        (workload,) = self.coordinator.rows("workloads", id=self.workload["id"])
        if (workload["training"] or {}).get("base") != self.base:
            raise FederatedError("the workload's base model has changed meanwhile; run the command again")
        training = {**workload["training"], "base": self.record}
        remember(self.record, self.folder)
        self.coordinator.call("set_training", workload_id=workload["id"], training=training)


def upload_by_default(coordinator: Coordinator, workload_id: int) -> bool:
    """Store a new workload's base if it is small and public. Return False if it is not, and nothing was tried."""
    upload = Upload(coordinator, workload_id)
    if upload.is_stored:
        return True
    if not upload.is_default:
        return False
    again = f"fed workload upload-base {shell_words(upload.workload['name'])}"
    say(f"Storing the base model ({size_text(upload.size)}) on the coordinator, so that sites need no other source.")
    try:
        upload.run()
    except KeyboardInterrupt:
        say(f"The workload exists, but the upload is not complete. To resume it: {again}")
        raise
    except FederatedError as error:
        # The part that has arrived would keep its storage.
        with suppress(FederatedError):
            coordinator.call("cancel_upload", workload_id=workload_id)
        say(
            f"The base model was not stored: {str(error).rstrip('.')}.",
            f"The sites will download it from the Hugging Face Hub. To try again: {again}",
        )
    return True


def is_gated_on_hub(name: str) -> bool:
    from huggingface_hub import get_token, model_info

    try:
        info = model_info(name, timeout=HUB_TIMEOUT)
    except Exception:
        # The errors depend on the Hub's HTTP library. Only a user with a token can have downloaded a gated model.
        return get_token() is not None
    return bool(info.gated or info.private)
