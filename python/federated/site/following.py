"""Keeps a site's model at the workload's current version, also through a rollback."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .._client.versions import training_at
from .._connections.coordinator import Coordinator
from .._text import one_line
from ..errors import FederatedError
from . import comparing, evaluation
from .consent import definition
from .home import Home, State, homes
from .models import TUNED_FILE, kept, write
from .tenants.homes import TenantHome, find

# Seconds before a failed installation is repeated. The pause doubles, because each attempt may load the base model.
FIRST_PAUSE, LONGEST_PAUSE = 30, 6 * 3600


def lag(way: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any]) -> str | None:
    """Why a site's model is not the current version; None if it is."""
    current = workload["current_version"]
    if current is not None:
        return None if current == model["version"] else f"the current version is {current}"
    # The coordinator hides the number of a version that the Island may not read, but not its id.
    try:
        own = way.ask("find_version", workload_id=workload["id"], version=model["version"])
    except FederatedError:
        own = None
    if own is not None and own == way.ask("find_version", workload_id=workload["id"]):
        return None
    return "this site may read the current version only after it takes part in another session"


def warning(home: Home) -> str | None:
    """For users of a site's model, without asking the coordinator."""
    status = home.status
    if home.state is State.LEFT:
        return f"{home.host_id} has left, so its model may be out of date"
    if "outdated" in status:
        return f"the model of {home.host_id} is out of date: {status['outdated']}; see fed status"
    return None if home.runs() else f"{home.host_id} is stopped, so its model may be out of date; see fed status"


def model_in_use(workload: str) -> Path | None:
    """The folder of the site's model, with a warning if it may be out of date. None if no Island here has joined."""
    joined = [home for home in homes() if home.settings["workload"] == workload]
    for home in sorted(joined, key=lambda home: warning(home) is not None):
        if model := kept(home.models):
            if len(joined) > 1:
                print(f"fed: using the model of {home.host_id}, version {model['version']}", file=sys.stderr)
            for problem in filter(None, (warning(home), evaluation.warning(home))):
                print(one_line(f"fed: warning: {problem}"), file=sys.stderr)
            if comparing.in_use(home, model) == "tuned":
                return Path(model["folder"])
            if home.settings.get("use") == "tuned" and not home.has_tenants:
                print(
                    "fed: warning: the tuned model is not ready yet, so the joint model is used instead",
                    file=sys.stderr,
                )
            return Path(model.get("joint", model["folder"]))
    if joined:
        raise FederatedError(
            f'this site has not received a model of "{workload}" yet; see fed status.'
            " To use the coordinator's model, add --url or --dsn"
        )
    return None


def tuned_tenant(workload: str, tenant: str) -> TenantHome | None:
    """The tenant, if it uses a tuned model. Otherwise the user is told why it has the joint one."""
    home = find([home for home in homes() if home.settings["workload"] == workload], tenant)
    model = kept(home.models)
    if model and comparing.in_use(home, model) == "tuned":
        if problem := warning(home.site):
            print(one_line(f"fed: warning: {problem}"), file=sys.stderr)
        return home
    if model and home.settings.get("use") == "tuned":
        when = " yet" if home.host_id in home.site.members else ", because it does not take part"
        print(
            one_line(f'fed: warning: tenant "{tenant}" has no tuned model{when}. The joint model is used'),
            file=sys.stderr,
        )
    return None


@contextlib.contextmanager
def tenant_model(workload: str, tenant: str) -> Iterator[Path | None]:
    """The folder of a tenant's model. That of a tuned one exists only meanwhile."""
    if (home := tuned_tenant(workload, tenant)) is None:
        yield model_in_use(workload)
        return
    model = kept(home.models) or {}
    with tempfile.TemporaryDirectory(prefix=".tenant-", dir=home.models) as temporary:
        folder = Path(temporary, f"{Path(model['folder']).name}-tuned")
        write(home.folder / TUNED_FILE, folder, None, model["training"])
        yield folder


def tuning_site(workload: str) -> Home | None:
    """The Island on this machine that has chosen the tuned model of this workload, if there is one."""
    for home in homes():
        if home.settings["workload"] == workload and home.settings.get("use") == "tuned" and not home.has_tenants:
            if "joint" not in (model := kept(home.models) or {}):
                hint = f". For the joint model, add --version {model['version']}" if model else ""
                raise FederatedError(f"the tuned model of {home.host_id} is not ready yet; see fed status{hint}")
            return home
    return None


class Follower:
    """Installs the current version whenever it is not the site's."""

    def __init__(self, home: Home) -> None:
        self.home = home
        # The version whose installation failed last, and when it is repeated.
        self.failed: int | None = None
        self.pause = self.retry_at = 0.0
        self.comparison = comparing.Background(home)

    def follow(self, way: Coordinator, workload: Mapping[str, Any]) -> None:
        model = kept(self.home.models)
        self.home.note(outdated=lag(way, workload, model) if model else None)
        version = self.wanted(way, workload, model)
        if version is None:
            self.home.note(install_problem=None)
            self.comparison.resume(way)
            return
        number = version["version"]
        if number == self.failed and time.monotonic() < self.retry_at:
            return
        self.comparison.stop()
        try:
            use = self.install(way, version, training_at(workload, number))
        except (FederatedError, OSError) as error:
            self.postpone(number, one_line(f"version {number} could not be installed: {error}"))
            return
        self.failed = None
        self.home.record(event="installed", workload=workload["name"], version=number, digest=version["digest"])
        self.home.note(outdated=None, install_problem=None)
        print(one_line(f"{self.home.host_id} uses version {number} now: {use}"), flush=True)
        self.comparison.retry_at = 0
        self.comparison.resume(way)

    def wanted(
        self, way: Coordinator, workload: Mapping[str, Any], model: Mapping[str, Any] | None
    ) -> dict[str, Any] | None:
        """The current version, if the site may read it and does not have it."""
        if workload["current_version"] is None:
            return None
        for version in way.rows("versions", workload_id=workload["id"], version=workload["current_version"]):
            if model is None:
                # A workload begins with an untrained import, whose answers would be arbitrary.
                return version if version["parent_id"] else None
            # A restored coordinator reuses numbers. Version 0.3.0 noted no digest.
            if model["version"] != version["version"] or model.get("digest") not in (None, version["digest"]):
                return version
            if "joint" in model and self.home.settings.get("use") != "tuned":
                # The site has changed its choice, and Ollama still has the tuned model.
                return version
        return None

    def install(self, way: Coordinator, version: Mapping[str, Any], training: Mapping[str, Any]) -> str:
        """Says how to use the model. Another process makes it: merging needs much memory, and may crash."""
        settings = self.home.settings
        agreed, own = definition(settings["training"]), definition(training)
        if any(agreed[key] != own[key] for key in ("recipe", "base model", "files of the base model")):
            raise FederatedError("it was trained with a different recipe or base model from the one that you agreed to")
        with tempfile.TemporaryDirectory(prefix="download-", dir=self.home.folder) as folder:
            file, number = str(Path(folder, "model.safetensors")), str(version["version"])
            way.fed("model", "export", str(version["workload_id"]), file, "--version", number)
            told = {"MODEL": file, "WORKLOAD": version["workload"], "VERSION": number, "DIGEST": version["digest"]}
            Path(folder, "settings.json").write_text(json.dumps({**settings, "training": training}))
            keep = ["keep", str(self.home.models), "--settings", str(Path(folder, "settings.json"))]
            done = subprocess.run(
                [sys.executable, "-m", "federated._commands", *keep],
                env={**os.environ, **{f"FED_{name}": value for name, value in told.items()}},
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

    def postpone(self, number: int, problem: str) -> None:
        if number != self.failed:
            print(f"{self.home.host_id}: {problem.rstrip('.')}. It will be retried later.", flush=True)
        self.pause = min(2 * self.pause, LONGEST_PAUSE) if number == self.failed else FIRST_PAUSE
        self.failed, self.retry_at = number, time.monotonic() + self.pause
        self.home.note(install_problem=problem)
