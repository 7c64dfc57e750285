"""Repeats a request to the coordinator while its error may pass by itself."""

from __future__ import annotations

import time
from collections.abc import Callable

PAUSE_SECONDS = 0.3


class TransientError(Exception):
    """Asks `with_retries()` for another attempt, and carries the error to raise if there is no time left for one."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


def with_retries[T](attempt: Callable[[], T], seconds: float) -> T:
    """Return the result of `attempt`. Repeat it for up to `seconds` after its first TransientError."""
    deadline = None
    while True:
        try:
            return attempt()
        except TransientError as transient:
            now = time.monotonic()
            if deadline is None:
                deadline = now + seconds
            if now >= deadline:
                raise transient.error from None
        time.sleep(PAUSE_SECONDS)
