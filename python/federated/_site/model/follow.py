"""Keeps a site's model at the workload's current version, also through a rollback."""

from __future__ import annotations

import fcntl
import math
import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._bases.files import fetch
from ..._bases.loading import stored_weights
from ..._bases.memory import free_memory
from ..._bases.state import state_folder
from ..._client.connections.coordinator import Coordinator
from ..._client.stored_versions import training_at
from ..._read.folders import files_in
from ..._read.memory import available_memory
from ..._use.exports.adapter_files import is_trained_adapter
from ..._util.progress import progress
from ..._util.text import one_line, say
from ...errors import FederatedError
from ..consent import guarantees
from ..consent.changes import definition
from ..data import SiteData
from ..dataset import is_query
from ..settings import Settings, write_settings
from ..site import Site
from .compare import BackgroundTraining, wants_tuned_model
from .hook import VersionHook
from .install import ModelFile, install, installed, refresh
from .keeping import VersionTrial, keeping_notice, may_keep
from .splits import note_version

# Seconds before a failed installation is repeated. The pause doubles, because each attempt may load the base model.
FIRST_PAUSE, LONGEST_PAUSE = 30, 6 * 3600
# Merging holds the base as it is stored and in float32, up to 8 bytes a weight. Twice that leaves a margin.
INSTALL_BYTES_PER_WEIGHT = 16
# An installation reads the site's data again. A file may be compressed, and its cells may become Python objects.
INSTALL_BYTES_PER_DATA_BYTE = 200
NO_TRAINED_VERSION = "the coordinator no longer has it. It stays in use until a trained version is current"


def would_lose_training(coordinator: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any]) -> bool:
    """Return whether the current version is an import at a coordinator that does not know the site's model.

    Such a coordinator was set up again or restored. After a rollback to the import it would know the model.
    """
    current = fetch_version(coordinator, workload, workload["current_version"])
    if not current or current["parent_id"]:
        return False
    own = fetch_version(coordinator, workload, model["version"])
    return not own or model.get("digest") not in (None, own["digest"])


def why_outdated(coordinator: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any]) -> str | None:
    """Return why a site's model is not the current version, or None if it is."""
    current = workload["current_version"]
    if would_lose_training(coordinator, workload, model):
        return NO_TRAINED_VERSION
    if current is not None:
        return None if current == model["version"] else f"the current version is {current}"
    # The coordinator hides the number of a version that the Island may not read, but not its id.
    try:
        own = coordinator.ask("find_version", workload_id=workload["id"], version=model["version"])
    except FederatedError:
        own = None
    if own is not None and own == coordinator.ask("find_version", workload_id=workload["id"]):
        return None
    return "this site may read the current version only after it takes part in another session"


def fetch_version(coordinator: Coordinator, workload: Mapping[str, Any], number: int | None) -> dict[str, Any]:
    """Return a version's row, or an empty one if the site may not read it."""
    rows = [] if number is None else coordinator.rows("versions", workload_id=workload["id"], version=number)
    return next(iter(rows), {})


def own_version(coordinator: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any]) -> dict[str, Any]:
    """Return the row of a site's model, or an empty one. A restored coordinator reuses numbers."""
    version = fetch_version(coordinator, workload, model["version"])
    return version if model.get("digest") in (None, version.get("digest")) else {}


def data_size(file: str) -> float:
    """Return the bytes of a site's file or folder, or infinity if they are unknown."""
    if is_query(path := Path(file)):
        return math.inf
    try:
        return sum(one.stat().st_size for one in (files_in(path) if path.is_dir() else [path]))
    except FederatedError, OSError:
        return math.inf


def has_memory_to_install(settings: Settings) -> bool:
    needed = INSTALL_BYTES_PER_DATA_BYTE * data_size(settings.file) if settings.file else 0
    if "base" in settings.training:
        needed += INSTALL_BYTES_PER_WEIGHT * sum(stored_weights(fetch(settings.training["base"])).values())
    # Infinity means that the system does not report its memory.
    return needed < available_memory() < math.inf


@contextmanager
def installation_lock() -> Iterator[bool]:
    """Yield whether this site got the lock that keeps a user's sites from counting on the same free memory."""
    with ExitStack() as stack:
        try:
            state_folder().mkdir(parents=True, exist_ok=True)
            file = stack.enter_context((state_folder() / "install.lock").open("w"))
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            has_lock = True
        except OSError:
            has_lock = False
        yield has_lock


def install_within_memory(folder: Path, file: ModelFile, settings: Settings) -> str:
    with installation_lock() as has_lock:
        install_file = install_here if has_lock and has_memory_to_install(settings) else install_in_child
        return install_file(folder, file, settings)


def install_here(folder: Path, file: ModelFile, settings: Settings) -> str:
    """Install a model in this process, which has imported the libraries already."""
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            return str(install(folder, file, None, settings.training, settings)["use"])
    except FederatedError, OSError:
        raise
    except Exception as error:
        # The libraries fail on a damaged model with any exception, which must not stop the training.
        raise FederatedError(f"{type(error).__name__}: {error!s:.300}") from None
    finally:
        if "base" in settings.training:
            free_memory()


def install_in_child(folder: Path, file: ModelFile, settings: Settings) -> str:
    """Install a model in another process, which the system can kill for lack of memory without ending the site."""
    write_settings(path := file.path.with_name("settings.json"), settings)
    facts = {"MODEL": file.path, "WORKLOAD": file.workload, "VERSION": file.version, "DIGEST": file.digest}
    with progress(f"installing version {file.version}"):
        done = subprocess.run(
            [sys.executable, "-m", "federated._commands", "install-model", folder, "--settings", path],
            env={**os.environ, **{f"FED_{name}": str(value) for name, value in facts.items()}},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
        )
    if done.returncode < 0:
        raise FederatedError(
            f"fed install-model was killed by signal {-done.returncode}, perhaps because it ran out of memory"
        )
    if done.returncode != 0:
        raise FederatedError(done.stderr.rpartition("fed: ")[2].strip()[-1000:])
    return done.stdout.strip()


class Follower:
    """Installs the current version whenever it is not the site's, unless the site's `data` show it to be worse."""

    def __init__(
        self, site: Site, release_base: Callable[[], None] = lambda: None, data: SiteData | None = None
    ) -> None:
        self.site, self.release_base, self.data = site, release_base, data
        # The version whose installation failed last, and when it is repeated.
        self.failed: int | None = None
        self.pause = self.retry_at = 0.0
        self.background = BackgroundTraining(site, release_base)
        self.hook = VersionHook(site)
        # Whether each import that was inspected is trained, by its digest.
        self.imports: dict[str, bool] = {}

    def follow(self, coordinator: Coordinator, workload: Mapping[str, Any]) -> None:
        version = fetch_version(coordinator, workload, workload["current_version"])
        if self.background.process is None:
            refresh(self.site.folder.models, self.site.settings)
        self.keep_current(coordinator, workload, version)
        self.hook.poll(version)

    def keep_current(self, coordinator: Coordinator, workload: Mapping[str, Any], version: Mapping[str, Any]) -> None:
        site, model = self.site, installed(self.site.folder.models)
        site.update_status(outdated=(outdated := why_outdated(coordinator, workload, model) if model else None))
        if outdated == NO_TRAINED_VERSION:
            # Tuning would need the version from the coordinator.
            site.update_status(install_problem=None, comparison_problem=None)
            return
        if not version or not (self.is_wanted(version, model) or (not model and self.is_trained(coordinator, version))):
            site.update_status(install_problem=None, declined=None)
            self.background.resume(coordinator)
            return
        if version["version"] != self.failed or time.monotonic() >= self.retry_at:
            self.replace_model(coordinator, workload, version, model)

    def replace_model(
        self,
        coordinator: Coordinator,
        workload: Mapping[str, Any],
        current: Mapping[str, Any],
        model: Mapping[str, Any] | None,
    ) -> None:
        """Install the current version. A site that keeps its own may still have to return to that one's joint model."""
        site, version = self.site, current
        try:
            if model and self.keeps(coordinator, workload, current, model):
                if not self.has_unwanted_tuning(model):
                    site.update_status(install_problem=None)
                    self.background.resume(coordinator)
                    return
                version = own_version(coordinator, workload, model) or current
            self.background.stop()
            self.release_base()
            use = self.install(coordinator, version, training_at(workload, version["version"]))
        except (FederatedError, OSError) as error:
            self.postpone(current["version"], one_line(f"version {version['version']} could not be installed: {error}"))
            return
        self.failed, number = None, version["version"]
        guarantees.keep(coordinator, site.folder, version)
        site.journal.record("installed", workload=workload["name"], version=number, digest=version["digest"])
        site.update_status(install_problem=None)
        if version is current:
            site.update_status(outdated=None, declined=None)
        say(f"{site.name} uses version {number} now: {use}")
        self.background.retry_at = 0
        self.background.resume(coordinator)

    def keeps(
        self,
        coordinator: Coordinator,
        workload: Mapping[str, Any],
        version: Mapping[str, Any],
        model: Mapping[str, Any],
    ) -> bool:
        """Return whether the site's model stays in use in place of the current version, and record why."""
        site, own = self.site, own_version(coordinator, workload, model)
        if self.data is None or own.get("digest") == version["digest"] or not may_keep(site, workload, version, own):
            site.update_status(declined=None)
            return False
        known = site.status.declined
        # A second trial, on changed rows, waits until it delays no round.
        if (
            known
            and (known.digest, known.kept_digest) == (version["digest"], own["digest"])
            and (known.rows == self.data.largest.reading.evaluated_digest or site.is_in_session(coordinator))
        ):
            return True
        self.background.stop()
        self.release_base()
        site.update_status(declined=(declined := VersionTrial(self.data, coordinator).declined(version, own)))
        if declined:
            site.journal.record("kept", workload=workload["name"], version=own["version"], current=version["version"])
            say(keeping_notice(site, declined, own["version"]))
        return declined is not None

    def is_wanted(self, version: Mapping[str, Any], model: Mapping[str, Any] | None) -> bool:
        if model is None:
            # A workload begins with an untrained import, whose answers would be arbitrary.
            return bool(version["parent_id"])
        # A restored coordinator reuses numbers.
        if model["version"] != version["version"] or model.get("digest") not in (None, version["digest"]):
            return True
        return self.has_unwanted_tuning(model)

    def has_unwanted_tuning(self, model: Mapping[str, Any]) -> bool:
        """Return whether the tuned model is in use, although the site has changed its choice or rejected a tuning."""
        return "joint" in model and not wants_tuned_model(self.site, model)

    def is_trained(self, coordinator: Coordinator, version: Mapping[str, Any]) -> bool:
        """Return whether an import has learned public examples, or is an adapter that was trained elsewhere."""
        site, digest = self.site, version["digest"]
        is_public = version["version"] == (site.settings.training.get("public_examples") or {}).get("version")
        is_candidate = is_public or (site.settings.spec.descriptor.generates_text and self.imports.get(digest, True))
        # An installation would delay the rounds of a session, whose result will probably replace it.
        if not is_candidate or site.is_in_session(coordinator):
            return False
        if not is_public and digest not in self.imports:
            with tempfile.TemporaryDirectory(prefix="download-", dir=site.folder.path) as folder:
                site.connection.download(coordinator, version, path := Path(folder, "model.safetensors"))
                self.imports[digest] = is_trained_adapter(path)
        return is_public or self.imports[digest]

    def install(self, coordinator: Coordinator, version: Mapping[str, Any], training: Mapping[str, Any]) -> str:
        """Install a version and say how to use it."""
        site = self.site
        agreed, own = definition(site.settings.training), definition(training)
        if any(agreed[key] != own[key] for key in ("recipe", "base model", "files of the base model")):
            raise FederatedError("it was trained with a different recipe or base model from the one that you agreed to")
        if training.get("base") != site.settings.training.get("base"):
            # The owner has uploaded or corrected the base's other files while this site was running.
            Site(site.folder, replace(site.settings, training=training)).obtain_base()
        with tempfile.TemporaryDirectory(prefix="download-", dir=site.folder.path) as folder:
            site.connection.download(coordinator, version, path := Path(folder, "model.safetensors"))
            note_version(site.folder.models, (one.folder for one in site.members.known()), version, site.settings)
            file = ModelFile(path, version["workload"], version["version"], version["digest"])
            return install_within_memory(site.folder.models, file, replace(site.settings, training=training))

    def postpone(self, number: int, problem: str) -> None:
        if number != self.failed:
            say(f"{self.site.name}: {problem.rstrip('.')}. It will be retried later.")
        self.pause = min(2 * self.pause, LONGEST_PAUSE) if number == self.failed else FIRST_PAUSE
        self.failed, self.retry_at = number, time.monotonic() + self.pause
        self.site.update_status(install_problem=problem)
