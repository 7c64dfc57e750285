"""Downloads a workload's base model from the coordinator, into the folder in which `_bases.fetch()` finds it."""

from __future__ import annotations

import fcntl
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

from ..._bases.contents import SETTINGS, matches, names_in
from ..._bases.files import (
    difference,
    download_folder,
    downloads_of,
    is_downloaded,
    is_other_file,
    mismatches,
    on_disk,
    settings_of,
)
from ..._util.text import one_line, print_wrapped, size_text, warn
from ...errors import NO_CONNECTION, FederatedError
from ..connections.coordinator import Coordinator
from .progress import Progress


def needs_coordinator(base: Mapping[str, Any]) -> bool:
    """Return whether this machine has the base only from a coordinator, or not at all."""
    if not base.get("files") or os.environ.get("FEDERATED_BASE"):
        return False
    folder = on_disk(base)
    return folder is None or is_downloaded(folder)


def is_missing(base: Mapping[str, Any]) -> bool:
    """Return whether this machine lacks a base that a coordinator could have, or a part of its download."""
    if not needs_coordinator(base):
        return False
    folder = on_disk(base)
    return folder is None or bool(mismatches(base.get("other_files", {}), folder))


def download_base(
    connect: Callable[[], AbstractContextManager[Coordinator]],
    workload: str,
    base: Mapping[str, Any],
    version: int | None = None,
) -> None:
    """Download the base if the coordinator has it. Otherwise `fetch()` will turn to the Hub."""
    try:
        with connect() as coordinator:
            if (manifest := stored_manifest(coordinator, workload, version)) is None:
                return
            check_manifest(manifest, base)
            # The owner may have uploaded the base, or replaced its card, since this record was read.
            others = {file["name"]: file["sha256"] for file in manifest["files"] if file["name"] not in base["files"]}
            offered = {**base, "other_files": others}
            with locked(download_folder(base["files"])):
                # Another Island may have downloaded it meanwhile.
                if is_missing(offered):
                    size = size_text(manifest["bytes"])
                    note(f'Downloading the base model "{base["name"]}" ({size}) from the coordinator.')
                    transfer(coordinator, workload, version, offered)
    except FederatedError as error:
        if error.exit_code == NO_CONNECTION and on_disk(base):
            # Only the card or the license differs, which must not stop a site during an outage.
            return
        if error.exit_code != NO_CONNECTION or "revision" not in base:
            raise
        warn(f"trying the Hugging Face Hub for the base model, because the coordinator is unreachable: {error}")


def stored_manifest(coordinator: Coordinator, workload: str, version: int | None) -> dict[str, Any] | None:
    try:
        manifest = coordinator.ask("base", workload=workload, **({"version": version} if version else {}))
    except FederatedError as error:
        if error.exit_code == NO_CONNECTION:
            raise
        warn(f"could not get the base model from the coordinator: {error}")
        return None
    return dict(manifest) if manifest["status"] == "stored" else None


def check_manifest(manifest: Mapping[str, Any], base: Mapping[str, Any]) -> None:
    """Refuse other files than the workload's, before any is downloaded."""
    offered = {file["name"]: file["sha256"] for file in manifest["files"]}
    expected = {**settings_of(base), **base["files"]}
    problems = [f"{name} differs or is missing" for name in expected if offered.get(name) != expected[name]]
    for name in offered.keys() - expected:
        if not is_other_file(name) or ("other_files" in base and matches(name, SETTINGS)):
            problems.append(f"it has the unexpected file {name}")
    if problems:
        raise mismatch(base, problems[0])


def mismatch(base: Mapping[str, Any], problem: str) -> FederatedError:
    return FederatedError(
        one_line(
            f'the base model on the coordinator does not match the workload\'s base model "{base["name"]}": {problem}.'
            " Tell the workload's owner, or set FEDERATED_BASE to a folder with the right files"
        )
    )


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    folder.parent.mkdir(parents=True, exist_ok=True)
    # A file system without locks raises another OSError. The digests still protect the files there.
    with folder.with_suffix(".lock").open("w") as lock:
        with suppress(OSError):
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                note("Waiting for another process of this machine that is downloading the base model.")
                fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def transfer(coordinator: Coordinator, workload: str, version: int | None, base: Mapping[str, Any]) -> None:
    folder = download_folder(base["files"], base["other_files"])
    partial = folder.with_suffix(".partial")
    if folder.exists():
        # It is damaged or incomplete, or the base would not be missing. fed keeps the files that are intact.
        shutil.rmtree(partial, ignore_errors=True)
        folder.rename(partial)
    prepare(partial, base)
    options = [f"--version={version}"] if version else []
    coordinator.fed("base", "download", workload, str(partial), *options, on_line=Progress())
    if problem := difference(base, partial) or ", ".join(mismatches(base["other_files"], partial)):
        shutil.rmtree(partial)
        raise mismatch(base, problem)
    partial.rename(folder)


def prepare(partial: Path, base: Mapping[str, Any]) -> None:
    """Remove files that the base lacks, and link those that another download has, so that weights are stored once."""
    partial.mkdir(mode=0o700, exist_ok=True)
    for name in names_in(partial) - {*base["files"], *base["other_files"]}:
        # fed resumes from its hidden files.
        if not name.startswith("."):
            (partial / name).unlink()
    for other in downloads_of(base):
        for name in names_in(other) & base["files"].keys():
            # fed verifies the linked files, and downloads those that are damaged or could not be linked.
            with suppress(OSError):
                os.link(other / name, partial / name)


def note(text: str) -> None:
    """Print to standard error, because the standard output of fed ask is its answer."""
    print_wrapped(one_line(text), file=sys.stderr, flush=True)
