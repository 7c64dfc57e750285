"""The comparison at a site, and its tuned model: the site's choices, the saved state, and the background process."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .._children import ends_with_this
from .._comparison.report import advice, memorisation_note, table, verdict
from .._connections.coordinator import Coordinator
from .._text import one_line
from .consent import duration
from .home import Home
from .models import fingerprint, kept
from .tenants.homes import TenantHome, islands_of

# Seconds before a failed comparison is repeated. The pause doubles.
FIRST_PAUSE, LONGEST_PAUSE = 60, 6 * 3600
# Sites that joined with an earlier version have neither key, and do no extra training until they ask for it.
NEW_SITE = {"compare": True, "use": "joint"}
USUAL_ROUNDS = 10


def with_choices(settings: Mapping[str, Any], home: Home, compare: str | None, use: str | None) -> dict[str, Any]:
    """The settings after --compare and --use."""
    # Tenants get the joint model too, from fed ask without --tenant.
    before = {**NEW_SITE, "use": "tuned"} if "tenants" in settings else NEW_SITE
    if home.has_joined:
        before = {key: value for key, value in home.settings.items() if key in NEW_SITE}
    return {**settings, **before, **({"compare": compare == "yes"} if compare else {}), **({"use": use} if use else {})}


def extra_training(settings: Mapping[str, Any], rounds: int) -> str:
    """Its duration. Training alone takes two rounds for each of the session's, and tuning usually three."""
    total = 2 * rounds * bool(settings.get("compare")) + 3
    seconds = settings.get("summary", {}).get("seconds_a_round")
    return f"as long as {total} rounds" if seconds is None else duration(total * max(1, seconds))


def announcement(settings: Mapping[str, Any]) -> Iterator[str]:
    """For the consent screen."""
    time_needed = f"{extra_training(settings, USUAL_ROUNDS)} after a session of {USUAL_ROUNDS} rounds"
    if settings.get("compare"):
        yield (
            "To show whether joining paid, this machine also trains a model on your data alone and tunes each new"
            f" version. This takes {time_needed}. The results are not sent. To turn this off, pass --compare no."
        )
    elif settings.get("use") == "tuned":
        yield f"This machine tunes each new version on your data. This takes {time_needed}."
    if settings.get("use") == "tuned" and "tenants" in settings:
        yield "fed ask --tenant ID uses that tenant's tuned model. It has no privacy guarantee and is never sent."
    elif settings.get("use") == "tuned":
        yield "You are using the tuned model. It has no privacy guarantee and is never sent."
    elif settings.get("compare"):
        yield "You are using the joint model. To switch to the model tuned on your data, pass --use tuned."


def folder_of(home: Home) -> Path:
    return home.folder / "comparison"


def identity(model: Mapping[str, Any]) -> dict[str, Any]:
    """A restored coordinator reuses version numbers."""
    return {"version": model["version"], "digest": model.get("digest")}


def saved_state(home: Home, model: Mapping[str, Any]) -> dict[str, Any]:
    """How far the comparison of this model has come; empty if it has not begun."""
    with contextlib.suppress(OSError, ValueError):
        state = dict(json.loads((folder_of(home) / "state.json").read_text()))
        if identity(model) == identity(state):
            return state
    return {}


def is_pending(home: Home) -> bool:
    model = kept(home.models)
    return model is not None and any(has_work(island, model) for island in islands_of(home))


def has_work(home: Home, model: Mapping[str, Any]) -> bool:
    settings = home.settings
    lacks_tuned = settings.get("use") == "tuned" and not has_tuned(home, model)
    return lacks_tuned or (bool(settings.get("compare")) and "result" not in saved_state(home, model))


def has_tuned(home: Home, model: Mapping[str, Any]) -> bool:
    """A site installs its tuned model. A tenant has only the trained weights, because a whole model may be large."""
    return "tuning_rounds" in saved_state(home, model) if isinstance(home, TenantHome) else "joint" in model


def in_use(home: Home, model: Mapping[str, Any]) -> str:
    return "tuned" if has_tuned(home, model) and home.settings.get("use") == "tuned" else "joint"


def shareable(home: Home) -> dict[str, Any] | None:
    """The report for the consortium, once it is complete. It has no path, no class name and no single example."""
    model = kept(home.models)
    if model is None or "result" not in (state := saved_state(home, model)):
        return None
    return {
        "host_id": home.host_id,
        "workload": model["workload"],
        **identity(model),
        "in_use": in_use(home, model),
        **state["result"],
        "memorisation": state["memorisation"],
        "privacy": "These figures are exact. No differential privacy covers them.",
    }


def describe(home: Home) -> Iterator[str]:
    """For fed status."""
    if (model := kept(home.models)) is None:
        return
    state, version, used = saved_state(home, model), model["version"], in_use(home, model)
    if "result" in state:
        if state["data"] != fingerprint(home.settings):
            yield "This comparison was made before your data changed:"
        yield from table(f"{model['workload']}, version {version}, on your", state["result"], used)
        yield verdict(state["result"], used)
        yield from advice(state["result"], used, (home.site if isinstance(home, TenantHome) else home).host_id)
    if is_pending(home):
        work = "tuned" if "result" in state or not home.settings.get("compare") else "compared with training alone"
        progress = " ({} of {} rounds done)".format(*state["progress"]) if "progress" in state else ""
        when = "between sessions" if home.runs() else "when the Island runs"
        yield f"Version {version} is {work} {when}{progress}."
    if "memorisation" in state:
        yield memorisation_note(state["memorisation"])


class Background:
    """Runs the comparison in a process of its own. A task ends that process, which frees its memory at once."""

    def __init__(self, home: Home) -> None:
        self.home = home
        self.process: subprocess.Popen[bytes] | None = None
        self.log = folder_of(home) / "log"
        self.pause = self.retry_at = 0.0

    def resume(self, way: Coordinator) -> None:
        """Starts the process if there is work for it, unless a session is training."""
        if self.process is not None:
            if (status := self.process.poll()) is None:
                return
            self.stop()
            if status != 0:
                self.postpone(status)
        if not is_pending(self.home):
            self.pause = self.retry_at = 0.0
            self.home.note(comparison_problem=None)
            return
        name = self.home.settings["workload"]
        if time.monotonic() < self.retry_at or any(
            row["workload"] == name for row in way.rows("sessions", status="training")
        ):
            return
        self.log.parent.mkdir(exist_ok=True)
        command = [sys.executable, "-m", "federated.site.local_training", self.home.host_id]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log, start_new_session=True)
        ends_with_this(self.process)

    def stop(self) -> None:
        """The process continues from its last checkpoint when it is started again."""
        if self.process is None:
            return
        if self.process.poll() is None:
            # With its children, such as ollama.
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()
        self.process = None

    def postpone(self, status: int) -> None:
        last_line = self.log.read_text(errors="replace").strip().rpartition("\n")[2][-1000:]
        cause = last_line if status > 0 else f"it was killed by signal {-status}, perhaps because it ran out of memory"
        problem = one_line(f"local training failed: {cause.rstrip('.')}. It will be retried later")
        if not self.pause:
            print(f"{self.home.host_id}: {problem}.", flush=True)
        self.pause = min(2 * self.pause, LONGEST_PAUSE) or FIRST_PAUSE
        self.retry_at = time.monotonic() + self.pause
        self.home.note(comparison_problem=problem)
