"""Tests wait for events, never for a length of time: on a busy machine any process can stall for many seconds."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from forked import Forked

    from federated import Run

# Seconds after which a test gives up. A test that passes never waits that long.
PATIENCE = 600


def until[T](
    condition: Callable[[], T], is_alive: Callable[[], bool] = lambda: True, log: Callable[[], object] = str
) -> T:
    """Returns the first true value of `condition`. Fails with `log` once `is_alive` says that none can come."""
    began = time.monotonic()
    while True:
        was_alive = is_alive()
        if result := condition():
            return result
        waited = time.monotonic() - began
        assert was_alive and waited < PATIENCE, log()
        # Polling takes the processor from the process that is waited for.
        time.sleep(min(0.05 + waited / 8, 1))


def while_running(sites: Collection[Forked], condition: Callable[[], object]) -> None:
    """Waits for the condition, unless a site ends."""
    until(
        condition, lambda: all(site.poll() is None for site in sites), lambda: [site.log.read_text() for site in sites]
    )


def session_column(run: Run, column: str) -> Any:
    """Read one column of a session's row. The properties of `Run` build its whole document, too slowly for polling."""
    coordinator = run.server._coordinator
    if hasattr(coordinator, "query"):
        return coordinator.rows("sessions", id=run.id)[0][column]
    return coordinator.request(f"sessions?id=eq.{run.id}&select={column}")[0][column]


def status_of(run: Run) -> str:
    return session_column(run, "status")


def has_ended(run: Run) -> bool:
    return status_of(run) in ("completed", "failed")
