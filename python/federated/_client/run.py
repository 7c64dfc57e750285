"""A session, as its creator sees it."""

from __future__ import annotations

import sys
import time
import warnings
from collections.abc import Callable
from typing import Any

from .._connections.coordinator import Coordinator
from ..errors import FederatedError, SessionError
from .display import NOT_METRICS, Screen, lost, summary
from .judge import Judge
from .tables import Table, frame_if_possible
from .versions import Version, find_version

OVER = ("completed", "failed", "cancelled")
LOOK_SECONDS = 0.3


def only_look(function: Callable[..., None], *arguments: Any) -> None:
    """What shows a session or writes about it cannot end it."""
    try:
        function(*arguments)
    except Exception as error:
        warnings.warn(f"{getattr(function, '__qualname__', function)} has failed: {error!r}", stacklevel=2)


class Run:
    """A session. Shows itself: live in a notebook, as text elsewhere."""

    def __init__(self, server: Any, session: str, judge: Judge | None = None) -> None:
        # The class Server knows this one, so its type is not named here.
        self.server = server
        self.way: Coordinator = server.way
        self.id = session
        self.judge = judge
        self.on_round: list[Callable[[dict[str, Any]], None]] = []
        self.told = 0

    @property
    def document(self) -> dict[str, Any]:
        """Everything that the server says of the session."""
        document: dict[str, Any] = self.way.ask("session", id=self.id)
        return document

    @property
    def name(self) -> str:
        return str(self.document["name"])

    @property
    def status(self) -> str:
        return str(self.document["status"])

    @property
    def rounds(self) -> Table:
        """A row for each model: that of the start, with round 0, and one for each round that was closed."""
        return self.rows_of(self.document)

    def rows_of(self, document: dict[str, Any]) -> Table:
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
            row.update(self.judge.found.get(version, {}) if self.judge and version else {})
            rows.append(row)
        return Table(rows)

    @property
    def measured(self) -> list[str]:
        """Names of what the evaluations have measured."""
        return [name for name in self.rounds.columns if name not in NOT_METRICS and not name.startswith("train_")]

    @property
    def history(self) -> Any:
        """`rounds` as a DataFrame, if pandas is installed."""
        self.measure_new(self.judge, self.document)
        return frame_if_possible(self.rounds)

    @property
    def contributions(self) -> Any:
        """What each Island sent in each round, and how far it went with the others, as a DataFrame likewise."""
        found = self.way.rows("contributions", session_id=self.id)
        rows = [{name: value for name, value in row.items() if name != "session_id"} for row in found]
        return frame_if_possible(Table(sorted(rows, key=lambda row: (row["round"], row["host_id"]))))

    @property
    def notices(self) -> list[str]:
        """What the server says that you should look at, such as Islands that were lost, and why."""
        return self.notices_of(self.document)

    def notices_of(self, document: dict[str, Any]) -> list[str]:
        """Who fails first is silent later, so each reason counts."""
        reasons: dict[str, dict[str, None]] = {one["host_id"]: {} for one in lost(document)}
        for event in self.way.rows("events", session_id=self.id, kind="participant_dropped") if reasons else ():
            if event["detail"].get("host_id") in reasons:
                reasons[event["detail"]["host_id"]][str(event["detail"].get("reason"))] = None
        found = [f"{host_id} has dropped out: {', then '.join(why) or 'unknown'}" for host_id, why in reasons.items()]
        return found + list(document.get("notices") or ())

    def judge_new(self, document: dict[str, Any]) -> None:
        """Measures versions that were not yet, and ends a session that does not get better."""
        if self.judge is None:
            return
        self.measure_new(self.judge, document)
        if self.judge.is_tired() and not self.judge.has_decided:
            self.end_with_best(self.judge)
            self.judge.has_decided = True

    def measure_new(self, judge: Judge | None, document: dict[str, Any]) -> None:
        if judge is None:
            return
        for row in self.rows_of(document):
            if row["version_id"] is None or row["version_id"] in judge.found:
                continue
            version = self.version(row["version_id"])
            if version.facts["status"] == "ready":
                judge.look_at(version)

    def end_with_best(self, judge: Judge) -> None:
        """Cancels the session and publishes its best model, also if it came to its end while it was judged."""
        reason = f"no better on held-out data for {judge.patience} rounds"
        try:
            self.cancel(reason)
        except FederatedError:
            if self.status not in OVER:
                raise
        document = self.document
        self.measure_new(self.judge, document)
        best = self.version(judge.best())
        if document["status"] == "completed":
            # What somebody has published since stays.
            wanted = find_version(self.server, best.facts["workload_id"]).facts["version_id"] in judge.found
        else:
            wanted = document["reason"] == reason
        if wanted:
            best.publish()

    def version(self, version_id: int) -> Version:
        return Version(self.server, self.way.rows("versions", version_id=version_id)[0])

    def best(self) -> Version:
        """The best model: by held-out data if there are any, otherwise by the Islands' evaluation, or the last."""
        self.measure_new(self.judge, self.document)
        if self.judge is not None and self.judge.found:
            return self.version(self.judge.best())
        found = self.way.rows("sessions", id=self.id)[0]
        chosen = found.get("best_version_id") or found.get("result_version_id")
        return self.version(chosen) if chosen else self.last()

    def last(self) -> Version:
        """The model of the last round, or before any the one that the session began with."""
        document = self.document
        version_id = self.rows_of(document)[-1]["version_id"]
        if version_id is None:
            return find_version(self.server, document["workload_id"], document["base_version"])
        return self.version(version_id)

    def cancel(self, reason: str | None = None) -> None:
        """Ends the session; what it made between rounds is not published."""
        self.way.tell("cancel_session", id=self.id, reason=reason)

    def pause(self, reason: str | None = None) -> None:
        self.way.tell("pause_session", id=self.id, reason=reason)

    def resume(self) -> None:
        self.way.tell("resume_session", id=self.id)

    def wait(self, show: bool = True) -> Run:
        """Until the session has ended, showing how it goes. An interrupt ends the watching, not the session.

        Raises SessionError if it failed.
        """
        try:
            self.watch(show)
        except KeyboardInterrupt:
            print(f"no longer watching; the session continues as server.run({self.id!r})", file=sys.stderr)
        return self

    def watch(self, show: bool, alarm: Callable[[], None] | None = None) -> None:
        """Until the session has ended, or `alarm` raises something."""
        screen = Screen(show)
        self.on_round.append(screen.line)
        try:
            while True:
                document = self.document
                if alarm is not None:
                    alarm()
                self.judge_new(document)
                self.tell(document)
                only_look(screen.update, document, self.rows_of(document), self.notices_of(document))
                if document["status"] in OVER:
                    break
                time.sleep(LOOK_SECONDS)
        finally:
            self.on_round.remove(screen.line)
        if document["status"] == "failed":
            raise SessionError(f"the session failed: {document['reason']}")

    def follow(self, listener: Callable[[dict[str, Any]], None]) -> None:
        """Has a function see each round: past ones at once, later ones while somebody waits for the session."""
        for row in self.rounds[: self.told]:
            listener(row)
        self.on_round.append(listener)
        document = self.document
        self.measure_new(self.judge, document)
        self.tell(document)

    def tell(self, document: dict[str, Any]) -> None:
        """Has those who want to know see each round once, when its model was evaluated."""
        rows = self.rows_of(document)
        known = len(rows) if document["status"] in OVER else len(rows) - 1
        for row in rows[self.told : known]:
            for listener in self.on_round:
                only_look(listener, row)
        self.told = max(self.told, known)

    def __repr__(self) -> str:
        return summary(self.document)

    def _ipython_display_(self) -> None:
        self.wait()
