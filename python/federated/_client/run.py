"""A session, as its creator sees it."""

from __future__ import annotations

import signal
import sys
import time
import warnings
from collections.abc import Callable
from typing import Any

from .._util.signals import resending_lost
from .._util.tables import Table, frame_if_possible
from ..errors import FederatedError, SessionError
from .connections.coordinator import OVER, Coordinator
from .display import NOT_METRICS, Screen, has_noisy_metrics, lost, summary
from .judge import Judge
from .versions import Version, find_version

LOOK_SECONDS = 0.3
# Each look costs the coordinator a query of the whole session, so a long one is polled less often.
MAX_LOOK_SECONDS = 1.0


def only_look(function: Callable[..., None], *arguments: Any) -> None:
    """What shows a session or writes about it cannot end it."""
    try:
        function(*arguments)
    except Exception as error:
        warnings.warn(f"{getattr(function, '__qualname__', function)} raised an exception: {error!r}", stacklevel=2)


class Run:
    """A session, as returned by `simulate()`, `Server.start()` and `Server.run()`.

    As the last expression of a notebook cell, it plots the session's progress until the session ends.

    Attributes:
        comparison: After `simulate(compare=True)`, the report of each site by name. Otherwise empty.
        id: The id of the session.
        server: The `Server` that runs the session.
    """

    def __init__(self, server: Any, session: str, judge: Judge | None = None) -> None:
        # The class Server knows this one, so its type is not named here.
        self.server = server
        self._way: Coordinator = server._way
        self.id = session
        self.comparison: dict[str, dict[str, Any]] = {}
        self._judge = judge
        self._on_round: list[Callable[[dict[str, Any]], None]] = []
        self._told = 0
        self._is_simulated = False

    @property
    def document(self) -> dict[str, Any]:
        """The session document: everything that the coordinator reports about the session."""
        document: dict[str, Any] = self._way.ask("session", id=self.id)
        return document

    @property
    def name(self) -> str:
        """The name of the session."""
        return str(self.document["name"])

    @property
    def status(self) -> str:
        """The current status, such as "training", "paused", "completed", "failed" or "cancelled"."""
        return str(self.document["status"])

    @property
    def rounds(self) -> Table:
        """A list with a dict of metrics for each completed round. Round 0 is the initial model."""
        return self._rows_of(self.document)

    def _rows_of(self, document: dict[str, Any]) -> Table:
        # An Island evaluates the model before it trains it, so a round's evaluation is of the model before.
        evaluations = {
            r["base_version_id"]: r["evaluation"] or {} for r in document["rounds"] if r["state"] == "closed"
        }
        trained = [r for r in document["rounds"] if r["kind"] == "train" and r["state"] == "closed"]
        rows = []
        for made in [None, *trained]:
            version = (
                made["result_version_id"]
                if made
                else document["rounds"][0]["base_version_id"]
                if document["rounds"]
                else None
            )
            row: dict[str, Any] = {"round": made["round"] if made else 0, "version_id": version}
            if made:
                row.update(updates=made["updates"], samples=made["samples"])
                row.update({f"train_{name}": value for name, value in (made["training"] or {}).items()})
            row.update(evaluations.get(version, {}))
            row.update(self._judge.found.get(version, {}) if self._judge and version else {})
            rows.append(row)
        return Table(rows)

    @property
    def _measured(self) -> list[str]:
        """Names of what the evaluations have measured."""
        return [name for name in self.rounds.columns if name not in NOT_METRICS and not name.startswith("train_")]

    @property
    def history(self) -> Any:
        """`rounds` as a DataFrame if pandas is installed, otherwise as a list of dicts."""
        self._measure_new(self._judge, self.document)
        return frame_if_possible(self.rounds)

    @property
    def contributions(self) -> Any:
        """Statistics of each Island's update in each round, as a DataFrame if pandas is installed."""
        found = self._way.rows("contributions", session_id=self.id)
        rows = [{name: value for name, value in row.items() if name != "session_id"} for row in found]
        return frame_if_possible(Table(sorted(rows, key=lambda row: (row["round"], row["host_id"]))))

    @property
    def expected_seconds(self) -> int | None:
        """How long the whole session should take. None once it has ended, or if no site has reported its round time."""
        return (self.document.get("expected_duration") or {}).get("seconds")

    @property
    def notices(self) -> list[str]:
        """Problems that need your attention, such as Islands that dropped out, and why."""
        return self._notices_of(self.document)

    def _notices_of(self, document: dict[str, Any]) -> list[str]:
        """Who fails first is silent later, so each reason counts."""
        reasons: dict[str, dict[str, None]] = {one["host_id"]: {} for one in lost(document)}
        for event in self._way.rows("events", session_id=self.id, kind="participant_dropped") if reasons else ():
            if event["detail"].get("host_id") in reasons:
                reasons[event["detail"]["host_id"]][str(event["detail"].get("reason"))] = None
        found = [f"{host_id} has dropped out: {', then '.join(why) or 'unknown'}" for host_id, why in reasons.items()]
        return found + list(document.get("notices") or ())

    def _judge_new(self, document: dict[str, Any]) -> bool:
        """Evaluate the new versions, and return whether early stopping has just ended the session."""
        self._measure_new(self._judge, document)
        if self._judge is None or self._judge.has_decided or not self._judge.is_tired():
            return False
        self._end_with_best(self._judge)
        self._judge.has_decided = True
        return True

    def _measure_new(self, judge: Judge | None, document: dict[str, Any]) -> None:
        if judge is None:
            return
        for row in self._rows_of(document):
            if row["version_id"] is None or row["version_id"] in judge.found:
                continue
            version = self._version(row["version_id"])
            if version.facts["status"] == "ready":
                judge.look_at(version)

    def _end_with_best(self, judge: Judge) -> None:
        """Nominate the best model. The coordinator ends the session, and decides whether it becomes current."""
        reason = f"early stopping: no improvement on held-out data for {judge.patience} rounds"
        self._measure_new(judge, self.document)
        try:
            self._way.call("stop_early", id=self.id, best_version=self._version(judge.best()).number, reason=reason)
        except FederatedError:
            if self.status not in ("failed", "cancelled"):
                raise
        judge.last_version = max(judge.found)

    def _version(self, version_id: int) -> Version:
        return Version(self.server, self._way.rows("versions", version_id=version_id)[0])

    def best(self) -> Version:
        """Return the best model version.

        The metric of `held_out` decides, or else the Islands' evaluation. Without either, this is the last version.
        If `auto_settings` has chosen `publish`, it is the session's result, unless that is worse than the base.
        """
        self._measure_new(self._judge, document := self.document)
        if self._judge is not None and self._judge.found:
            return self._version(self._judge.best())
        found = self._way.rows("sessions", id=self.id)[0]
        prefers_last = "publish" in (document.get("settings_note") or {}).get("chosen", {})
        if prefers_last and found.get("result_version_id") and document["outcome"]["verdict"] != "worse":
            return self._version(found["result_version_id"])
        chosen = found.get("best_version_id") or found.get("result_version_id")
        return self._version(chosen) if chosen else self.last()

    def last(self) -> Version:
        """Return the model version of the last completed round, or the initial version if there is none."""
        document = self.document
        version_id = self._rows_of(document)[-1]["version_id"]
        if version_id is None:
            return find_version(self.server, document["workload_id"], document["base_version"])
        return self._version(version_id)

    def cancel(self, reason: str | None = None) -> None:
        """Cancel the session. Its intermediate model versions are not published.

        Args:
            reason: A note that is stored with the session.
        """
        self._way.call("cancel_session", id=self.id, reason=reason)

    def pause(self, reason: str | None = None) -> None:
        """Pause the session until `resume()` is called.

        Args:
            reason: A note that is stored with the session.
        """
        self._way.call("pause_session", id=self.id, reason=reason)

    def resume(self) -> None:
        """Resume a paused session."""
        self._way.call("resume_session", id=self.id)

    def wait(self, show: bool = True) -> Run:
        """Wait until the session ends, and return it. An interrupt stops the waiting, but not the session.

        Args:
            show: Show the progress of the session. Notices are always printed.

        Raises:
            SessionError: The session failed.
        """
        try:
            self._watch(show)
        except KeyboardInterrupt:
            print(
                f"stopped waiting, but the session continues. To return to it, call server.run({self.id!r})",
                file=sys.stderr,
            )
        return self

    @resending_lost(signal.SIGINT, KeyboardInterrupt)
    def _watch(self, show: bool, alarm: Callable[[], None] | None = None) -> None:
        """Until the session has ended, or `alarm` raises something."""
        screen, pause = Screen(show), LOOK_SECONDS
        self._on_round.append(screen.line)
        try:
            while True:
                document = self.document
                screen.is_noisy = has_noisy_metrics(document)
                if alarm is not None:
                    alarm()
                if self._judge_new(document):
                    continue
                self._tell(document)
                shown = self._for_display(document)
                only_look(screen.update, shown, self._rows_of(document), self._notices_of(document))
                if document["status"] in OVER:
                    break
                time.sleep(pause)
                pause = min(1.05 * pause, MAX_LOOK_SECONDS)
        finally:
            self._on_round.remove(screen.line)
        if document["status"] == "failed":
            raise SessionError(f"the session failed: {document['reason']}")

    def follow(self, listener: Callable[[dict[str, Any]], None]) -> None:
        """Call a function for each round: at once for completed rounds, and during `wait()` for later ones.

        Args:
            listener: Called with the round's row of `rounds`.
        """
        for row in self.rounds[: self._told]:
            listener(row)
        self._on_round.append(listener)
        document = self.document
        self._measure_new(self._judge, document)
        self._tell(document)

    def _tell(self, document: dict[str, Any]) -> None:
        """Has those who want to know see each round once, when its model was evaluated."""
        rows = self._rows_of(document)
        known = len(rows) if document["status"] in OVER else len(rows) - 1
        for row in rows[self._told : known]:
            for listener in self._on_round:
                only_look(listener, row)
        self._told = max(self._told, known)

    def _for_display(self, document: dict[str, Any]) -> dict[str, Any]:
        """Leave out a simulation's ending, because its commands cannot reach the private coordinator."""
        return {**document, "ending": None} if self._is_simulated else document

    def __repr__(self) -> str:
        return summary(self._for_display(self.document))

    def _ipython_display_(self) -> None:
        self.wait()
