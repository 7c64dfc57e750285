"""Follows a session for its creator: its rounds, its notices, its best version and early stopping."""

from __future__ import annotations

import signal
import time
import warnings
from collections.abc import Callable
from typing import Any

from .._util.signals import resending_lost
from .._util.tables import Table
from ..errors import FederatedError, SessionError
from .connections.coordinator import OVER, Coordinator
from .display import Screen, accuracy_intervals, has_noisy_metrics, lost, summary
from .judge import Judge
from .stored_versions import StoredVersion, find_version

LOOK_SECONDS = 0.3
# Each look costs the coordinator a query of the whole session, so a long one is polled less often.
MAX_LOOK_SECONDS = 1.0


def call_observer(function: Callable[..., None], *arguments: Any) -> None:
    """Call a function that displays or logs a session. Its failure must not end the session."""
    try:
        function(*arguments)
    except Exception as error:
        warnings.warn(f"{getattr(function, '__qualname__', function)} raised an exception: {error!r}", stacklevel=2)


class Session:
    """Reads and controls one session. With a `judge`, it also evaluates each round's model on this machine."""

    def __init__(self, coordinator: Coordinator, session_id: str, judge: Judge | None = None) -> None:
        self.coordinator = coordinator
        self.id = session_id
        self.judge = judge
        self.listeners: list[Callable[[dict[str, Any]], None]] = []
        # The number of rows of `rounds` that the listeners have got.
        self.announced = 0
        self.is_simulated = False

    @property
    def document(self) -> dict[str, Any]:
        document: dict[str, Any] = self.coordinator.ask("session", id=self.id)
        return document

    @property
    def status(self) -> str:
        return str(self.document["status"])

    @property
    def rounds(self) -> Table:
        """The metrics of each completed round, after those of the initial model."""
        return self.rows_of(self.document)

    def rows_of(self, document: dict[str, Any]) -> Table:
        # An Island evaluates the model before it trains it, so a round's evaluation is of the model before.
        evaluations = {
            r["base_version_id"]: r["evaluation"] or {} for r in document["rounds"] if r["state"] == "closed"
        }
        trained = [r for r in document["rounds"] if r["kind"] == "train" and r["state"] == "closed"]
        initial = document["rounds"][0]["base_version_id"] if document["rounds"] else None
        rows = []
        for made in [None, *trained]:
            version = made["result_version_id"] if made else initial
            row: dict[str, Any] = {"round": made["round"] if made else 0, "version_id": version}
            if made:
                row.update(updates=made["updates"], samples=made["samples"])
                row.update({f"train_{name}": value for name, value in (made["training"] or {}).items()})
            row.update(evaluations.get(version, {}))
            row.update(self.judge.found.get(version, {}) if self.judge and version else {})
            rows.append(row)
        return Table(rows)

    @property
    def contributions(self) -> Table:
        found = self.coordinator.rows("contributions", session_id=self.id)
        rows = [{name: value for name, value in row.items() if name != "session_id"} for row in found]
        return Table(sorted(rows, key=lambda row: (row["round"], row["host_id"])))

    @property
    def notices(self) -> list[str]:
        return self.notices_of(self.document)

    def notices_of(self, document: dict[str, Any]) -> list[str]:
        """List the notices, with every reason for each drop-out: an Island that fails is later unresponsive too."""
        reasons: dict[str, dict[str, None]] = {one["host_id"]: {} for one in lost(document)}
        for event in self.coordinator.rows("events", session_id=self.id, kind="participant_dropped") if reasons else ():
            if event["detail"].get("host_id") in reasons:
                reasons[event["detail"]["host_id"]][str(event["detail"].get("reason"))] = None
        found = [f"{host_id} has dropped out: {', then '.join(why) or 'unknown'}" for host_id, why in reasons.items()]
        return found + list(document.get("notices") or ())

    def judge_new(self, document: dict[str, Any]) -> bool:
        """Evaluate the new versions, and return whether early stopping has just ended the session."""
        self.measure_new(document)
        if self.judge is None or self.judge.has_decided or not self.judge.is_tired():
            return False
        self.end_with_best(self.judge)
        self.judge.has_decided = True
        return True

    def measure_new(self, document: dict[str, Any]) -> None:
        if (judge := self.judge) is None:
            return
        for row in self.rows_of(document):
            if row["version_id"] is None or row["version_id"] in judge.found:
                continue
            version = self.version(row["version_id"])
            if version.facts["status"] == "ready":
                judge.look_at(version)

    def end_with_best(self, judge: Judge) -> None:
        """Nominate the best model. The coordinator ends the session, and decides whether it becomes current."""
        reason = f"early stopping: no improvement on held-out data for {judge.patience} rounds"
        self.measure_new(self.document)
        try:
            self.coordinator.call(
                "stop_early", id=self.id, best_version=self.version(judge.best()).number, reason=reason
            )
        except FederatedError:
            if self.status not in ("failed", "cancelled"):
                raise
        judge.last_version = max(judge.found)

    def resume_judging(self, judge: Judge) -> None:
        """Give a session that has already begun a judge, which takes over the stored evaluations."""
        self.judge = judge
        rows = self.coordinator.rows("versions", workload_id=self.document["workload_id"])
        own = {row["version_id"] for row in self.rounds}
        rows = sorted((row for row in rows if row["version_id"] in own), key=lambda row: row["version"])
        judge.remember([StoredVersion(self.coordinator, row) for row in rows])

    def version(self, version_id: int) -> StoredVersion:
        return StoredVersion(self.coordinator, self.coordinator.rows("versions", version_id=version_id)[0])

    def best(self) -> StoredVersion:
        """Return the best version, as `Run.best()` describes it."""
        self.measure_new(document := self.document)
        if self.judge is not None and self.judge.found:
            return self.version(self.judge.best())
        found = self.coordinator.rows("sessions", id=self.id)[0]
        prefers_last = "publish" in (document.get("settings_note") or {}).get("chosen", {})
        if prefers_last and found.get("result_version_id") and document["outcome"]["verdict"] != "worse":
            return self.version(found["result_version_id"])
        chosen = found.get("best_version_id") or found.get("result_version_id")
        return self.version(chosen) if chosen else self.last()

    def last(self) -> StoredVersion:
        """Return the model version of the last completed round, or the initial version if there is none."""
        document = self.document
        version_id = self.rows_of(document)[-1]["version_id"]
        if version_id is None:
            return find_version(self.coordinator, document["workload_id"], document["base_version"])
        return self.version(version_id)

    def cancel(self, reason: str | None = None) -> None:
        self.coordinator.call("cancel_session", id=self.id, reason=reason)

    def pause(self, reason: str | None = None) -> None:
        self.coordinator.call("pause_session", id=self.id, reason=reason)

    def resume(self) -> None:
        self.coordinator.call("resume_session", id=self.id)

    @resending_lost(signal.SIGINT, KeyboardInterrupt)
    def watch(self, show: bool, alarm: Callable[[], None] | None = None) -> None:
        """Wait until the session has ended, or until `alarm` raises an exception."""
        screen, pause = Screen(show), LOOK_SECONDS
        self.listeners.append(screen.line)
        try:
            while True:
                document = self.document
                screen.is_noisy, screen.intervals = has_noisy_metrics(document), accuracy_intervals(document)
                if alarm is not None:
                    alarm()
                if self.judge_new(document):
                    continue
                self.announce(document)
                shown = self.for_display(document)
                call_observer(screen.update, shown, self.rows_of(document), self.notices_of(document))
                if document["status"] in OVER:
                    break
                time.sleep(pause)
                pause = min(1.05 * pause, MAX_LOOK_SECONDS)
        finally:
            self.listeners.remove(screen.line)
        if document["status"] == "failed":
            raise SessionError(f"the session failed: {document['reason']}")

    def follow(self, listener: Callable[[dict[str, Any]], None]) -> None:
        """Call the listener for each completed round, and during `watch()` for later ones."""
        for row in self.rounds[: self.announced]:
            listener(row)
        self.listeners.append(listener)
        document = self.document
        self.measure_new(document)
        self.announce(document)

    def announce(self, document: dict[str, Any]) -> None:
        """Pass each round to the listeners once, when its model has been evaluated."""
        rows = self.rows_of(document)
        known = len(rows) if document["status"] in OVER else len(rows) - 1
        for row in rows[self.announced : known]:
            for listener in self.listeners:
                call_observer(listener, row)
        self.announced = max(self.announced, known)

    def for_display(self, document: dict[str, Any]) -> dict[str, Any]:
        """Leave out a simulation's ending, because its commands cannot reach the private coordinator."""
        return {**document, "ending": None} if self.is_simulated else document

    def __repr__(self) -> str:
        return summary(self.for_display(self.document))
