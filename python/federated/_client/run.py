"""The public class `Run`. The package itself uses `Session`."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from .._util.tables import Table, frame_if_possible
from .session import Session
from .versions import Version


class Run:
    """A session, as returned by `simulate()`, `Server.start()` and `Server.run()`.

    As the last expression of a notebook cell, it plots the session's progress until the session ends.

    Attributes:
        comparison: After `simulate(compare=True)`, the report of each site by name. Otherwise empty.
        id: The id of the session.
        server: The `Server` that runs the session.
    """

    def __init__(self, server: Any, inner: Session) -> None:
        # The module of Server imports this one, so its type cannot be named here.
        self.server = server
        self._inner = inner
        self.id = inner.id
        self.comparison: dict[str, dict[str, Any]] = {}

    @property
    def document(self) -> dict[str, Any]:
        """The session document: everything that the coordinator reports about the session."""
        return self._inner.document

    @property
    def name(self) -> str:
        """The name of the session."""
        return str(self._inner.document["name"])

    @property
    def status(self) -> str:
        """The current status, such as "training", "paused", "completed", "failed" or "cancelled"."""
        return self._inner.status

    @property
    def rounds(self) -> Table:
        """A list with a dict of metrics for each completed round. Round 0 is the initial model."""
        return self._inner.rounds

    @property
    def history(self) -> Any:
        """`rounds` as a DataFrame if pandas is installed, otherwise as a list of dicts."""
        self._inner.measure_new(self._inner.document)
        return frame_if_possible(self._inner.rounds)

    @property
    def contributions(self) -> Any:
        """Statistics of each Island's update in each round, as a DataFrame if pandas is installed."""
        return frame_if_possible(self._inner.contributions)

    @property
    def expected_seconds(self) -> int | None:
        """How long the whole session should take. None once it has ended, or if no site has reported its round time."""
        return (self.document.get("expected_duration") or {}).get("seconds")

    @property
    def notices(self) -> list[str]:
        """Problems that need your attention, such as Islands that dropped out, and why."""
        return self._inner.notices

    def best(self) -> Version:
        """Return the best model version.

        The metric of `held_out` decides, or else the Islands' evaluation. Without either, this is the last version.
        If `auto_settings` has chosen `publish`, it is the session's result, unless that is worse than the base.
        """
        return Version(self.server, self._inner.best())

    def last(self) -> Version:
        """Return the model version of the last completed round, or the initial version if there is none."""
        return Version(self.server, self._inner.last())

    def cancel(self, reason: str | None = None) -> None:
        """Cancel the session. Its intermediate model versions are not published.

        Args:
            reason: A note that is stored with the session.
        """
        self._inner.cancel(reason)

    def pause(self, reason: str | None = None) -> None:
        """Pause the session until `resume()` is called.

        Args:
            reason: A note that is stored with the session.
        """
        self._inner.pause(reason)

    def resume(self) -> None:
        """Resume a paused session."""
        self._inner.resume()

    def wait(self, show: bool = True) -> Run:
        """Wait until the session ends, and return it. An interrupt stops the waiting, but not the session.

        Args:
            show: Show the progress of the session. Notices are always printed.

        Raises:
            SessionError: The session failed.
        """
        try:
            self._inner.watch(show)
        except KeyboardInterrupt:
            print(
                f"stopped waiting, but the session continues. To return to it, call server.run({self.id!r})",
                file=sys.stderr,
            )
        return self

    def follow(self, listener: Callable[[dict[str, Any]], None]) -> None:
        """Call a function for each round: at once for completed rounds, and during `wait()` for later ones.

        Args:
            listener: Called with the round's row of `rounds`.
        """
        self._inner.follow(listener)

    def __repr__(self) -> str:
        return repr(self._inner)

    def _ipython_display_(self) -> None:
        self.wait()
