"""The state of each member's tuning and comparison, and the background process that does this work."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from ..._client.connections.coordinator import Coordinator
from ..._evaluate.audit import forgetting_note, memorisation_note
from ..._evaluate.report import NAMES, advice, table, untested_note, verdict
from ..._evaluate.scoring.measures import figure_table
from ..._util.children import ends_with_this
from ..._util.text import one_line, say
from ..folder import read_json
from ..members import Member
from ..site import Site
from .evaluate import fingerprint
from .folds import complete_run
from .install import installed
from .splits import OLD_SPLIT, has_old_split

# Seconds before a failed comparison is repeated. The pause doubles.
FIRST_PAUSE, LONGEST_PAUSE = 60, 6 * 3600


def identity(model: Mapping[str, Any]) -> dict[str, Any]:
    """Identify a version by its digest too, because a restored coordinator reuses numbers."""
    return {"version": model["version"], "digest": model.get("digest")}


@dataclass
class Comparison:
    """One member's progress with the installed model."""

    site: Site
    member: Member
    model: Mapping[str, Any]

    @cached_property
    def state(self) -> dict[str, Any]:
        with contextlib.suppress(OSError, ValueError):
            if (state := read_json(self.member.folder.comparison / "state.json")) and identity(state) == identity(
                self.model
            ):
                return state
        return {}

    @property
    def data_fingerprint(self) -> str:
        return self.member.sha256 or fingerprint(self.site.settings)

    @property
    def has_tuned(self) -> bool:
        return "joint" in self.model if self.member.owns_site_model else "tuning_rounds" in self.state

    @property
    def rejection(self) -> str | None:
        """Explain why the member uses the joint model although the site has asked for the tuned one."""
        if self.site.settings.use == "tuned" and (harm := self.state.get("tuning_harm")):
            return f"the joint model of version {self.model['version']} stays in use, because {harm}"
        return None

    @property
    def wanted(self) -> str:
        return "joint" if self.rejection else self.site.settings.use

    @property
    def in_use(self) -> str:
        return self.wanted if self.has_tuned else "joint"

    @property
    def basis(self) -> str:
        """The cross-validation that a result should rest on, or "held out"."""
        return str(complete_run(self.member.folder, self.model["version"]).get("run", "held out"))

    @property
    def has_old_split(self) -> bool:
        return has_old_split(self.site.folder.models, self.model.get("digest"), self.site.settings)

    @property
    def must_compare(self) -> bool:
        return self.site.settings.compare and not self.has_old_split and self.state.get("basis") != self.basis

    @property
    def is_pending(self) -> bool:
        if self.site.settings.closed_reason:
            return False
        return self.in_use != self.wanted or self.must_compare

    def shareable(self) -> dict[str, Any] | None:
        """Return the report for the consortium once it is complete. It has no path, class name or single example."""
        if "result" not in self.state or self.has_old_split:
            return None
        return {
            "host_id": self.member.host_id,
            "workload": self.model["workload"],
            **identity(self.model),
            "in_use": self.in_use,
            **self.state["result"],
            "memorisation": self.state["memorisation"],
            **({"forgetting": self.state["forgetting"]} if "forgetting" in self.state else {}),
            "privacy": "These figures are exact. No differential privacy covers them.",
        }

    def describe(self) -> Iterator[str]:
        state, version = self.state, self.model["version"]
        if self.has_old_split and self.site.settings.compare:
            yield f"Version {version} is not compared with training alone, because {OLD_SPLIT}."
        elif "result" in state:
            if state["data"] != self.data_fingerprint:
                yield "This comparison was made before your data changed:"
            yield from table(f"{self.model['workload']}, version {version}, on your", state["result"], self.in_use)
            yield verdict(state["result"], self.in_use)
            yield from advice(state["result"], self.in_use, self.site.name)
            if state.get("untested"):
                yield untested_note(state["untested"])
            if scores := state.get("answer_scores"):
                yield f"Generated answers to {scores['examples']} of your held-out examples, with 95% intervals:"
                yield from figure_table({NAMES[key]: figures for key, figures in scores["models"].items()})
                if baseline := scores.get("majority_accuracy"):
                    yield f"Always predicting the most common label has an accuracy of {baseline:.3f}."
        if self.rejection:
            yield f"{self.rejection.capitalize()}."
        if self.is_pending:
            yield self.pending_work()
        if "memorisation" in state:
            yield memorisation_note(state["memorisation"], protection=self.site.settings.protection)
        if "forgetting" in state:
            yield forgetting_note(state["forgetting"])

    def pending_work(self) -> str:
        work = "compared with training alone" if self.must_compare else "tuned"
        progress = " ({} of {} rounds done)".format(*self.state["progress"]) if "progress" in self.state else ""
        is_running = self.site.folder.is_running()
        when = "between sessions" if is_running else "when the Island runs"
        verb = "is being" if is_running and self.state else "will be"
        return f"Version {self.model['version']} {verb} {work} {when}{progress}."


def wants_tuned_model(site: Site, model: Mapping[str, Any]) -> bool:
    """Return whether the site's own model should be the tuned one. Tenants each have theirs."""
    if site.settings.use != "tuned" or site.settings.tenants:
        return False
    return not (model and Comparison(site, site.members.known()[0], model).rejection)


def pending_comparisons(site: Site) -> list[Comparison]:
    if site.settings.pending_changes or (model := installed(site.folder.models)) is None:
        return []
    return [one for member in site.members.active() if (one := Comparison(site, member, model)).is_pending]


class BackgroundTraining:
    """Runs `tune` in a process of its own. A task ends that process, which frees its memory at once."""

    def __init__(self, site: Site, release_base: Callable[[], None] = lambda: None) -> None:
        self.site, self.release_base = site, release_base
        self.process: subprocess.Popen[bytes] | None = None
        self.log = site.folder.comparison / "log"
        self.pause = self.retry_at = 0.0

    def resume(self, coordinator: Coordinator) -> None:
        """Start the process if there is work for it, unless a session is training."""
        if self.process is not None:
            if (status := self.process.poll()) is None:
                return
            self.stop()
            if status != 0:
                self.postpone(status)
        if not pending_comparisons(self.site):
            self.pause = self.retry_at = 0.0
            self.site.update_status(comparison_problem=None)
            return
        if time.monotonic() < self.retry_at or self.site.is_in_session(coordinator):
            return
        self.release_base()
        self.log.parent.mkdir(exist_ok=True)
        command = [sys.executable, "-m", f"{__package__}.tune", self.site.name]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log, start_new_session=True)
        ends_with_this(self.process)

    def stop(self) -> None:
        """Kill the process. It continues from its last checkpoint when it is started again."""
        if self.process is None:
            return
        if self.process.poll() is None:
            # This also ends its children, such as ollama.
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()
        self.process = None

    def postpone(self, status: int) -> None:
        last_line = self.log.read_text(errors="replace").strip().rpartition("\n")[2][-1000:]
        cause = last_line if status > 0 else f"it was killed by signal {-status}, perhaps because it ran out of memory"
        problem = one_line(f"local training failed: {cause.rstrip('.')}. It will be retried later")
        if not self.pause:
            say(f"{self.site.name}: {problem}.")
        self.pause = min(2 * self.pause, LONGEST_PAUSE) or FIRST_PAUSE
        self.retry_at = time.monotonic() + self.pause
        self.site.update_status(comparison_problem=problem)
