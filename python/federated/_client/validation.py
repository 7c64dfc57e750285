"""Starts a validation on the coordinator, which plans and runs its sessions, and follows it to its estimate."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..errors import FederatedError
from .connections.coordinator import OVER, Coordinator
from .session import LOOK_SECONDS, Session
from .stored_versions import StoredVersion


def wait_for(coordinator: Coordinator, session: str) -> dict[str, Any]:
    """Return a session's document once it has ended."""
    while (document := coordinator.ask("session", id=session))["status"] not in (*OVER, "paused"):
        time.sleep(LOOK_SECONDS)
    if document["status"] == "paused":
        raise FederatedError(f"session {session} is paused: {document['reason']}. Resume it, and run this again")
    return dict(document)


def incomplete(step: str, session: Session) -> FederatedError:
    reasons = session.document["reason_details"]
    # Every part says that it is not current, which is no cause of a failure.
    texts = [one["text"] for one in reasons if one["text"] and one["code"] not in ("fold", "validation")]
    causes = session.notices or texts or ["a site missed a round"]
    return FederatedError(f"{step} is incomplete: {'; '.join(causes)}. Once that is fixed, run the same command again")


class Validation:
    """Validates one version. `config` overrides the keys that the coordinator would repeat or choose."""

    def __init__(self, version: StoredVersion, config: Mapping[str, Any], again: bool) -> None:
        self.version, self.coordinator = version, version.coordinator
        self.request = {"version_id": version.facts["version_id"], "config": dict(config), "again": again}
        self.plan: dict[str, Any] = {}

    def plan_evaluation(self, sites: Sequence[str]) -> None:
        self.request |= {"method": "evaluation", "config": {**self.request["config"], "islands": list(sites)}}
        self.plan = self.coordinator.call("plan_validation", **self.request)

    def plan_cross_validation(self, folds: int | None, rounds: int | None, start: int | None) -> None:
        """Plan so many folds, or without `folds` leave out each site in turn."""
        method = "folds" if folds else "leave_one_site_out"
        self.request |= {"method": method, "folds": folds, "rounds": rounds, "start_version": start}
        self.plan = self.coordinator.call("plan_validation", **self.request)

    @property
    def steps(self) -> list[dict[str, Any]]:
        return list(self.plan["steps"])

    @property
    def finished(self) -> dict[str, Any] | None:
        """The estimate of an earlier run with the same settings."""
        return self.estimate() if self.plan["finished"] else None

    def remark(self, key: str) -> str | None:
        """Return the settings that have "changed", or the sites that have "departed"."""
        return self.plan.get(key)

    def needs(self) -> tuple[int, float]:
        """Return the sessions that are still to start, and the most that they cost."""
        return self.plan["sessions"], float(self.plan["credits"])

    def estimate(self) -> dict[str, Any] | None:
        key, value = ("run", self.plan["run"]) if "run" in self.plan else ("session_id", self.steps[0]["session_id"])
        estimates = self.coordinator.ask("validation", version_id=self.request["version_id"])["estimates"]
        return next((one for one in estimates if one.get(key) == value), None)

    def run(self, on_step: Callable[[int, str], None]) -> dict[str, Any]:
        """Start all sessions, wait for each in turn, and return the estimate."""
        self.plan = self.coordinator.call("start_validation", **self.request)
        for number, step in enumerate(self.steps, 1):
            on_step(number, step["name"])
            wait_for(self.coordinator, step["session_id"])
            if number < len(self.steps) and not self.is_whole(step["session_id"]):
                # The coordinator now cancels the rest, which the next call must not take for running parts.
                for later in self.steps[number:]:
                    wait_for(self.coordinator, later["session_id"])
                break
        if estimate := self.estimate():
            return estimate
        raise incomplete(step["name"], Session(self.version.coordinator, step["session_id"]))

    def is_whole(self, session: str) -> bool:
        runs = self.coordinator.ask("validations", workload_id=self.version.facts["workload_id"])
        return any(one["id"] == session and one["whole"] for run in runs for one in run["sessions"])
