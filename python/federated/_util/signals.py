"""Makes sure that a signal to stop takes effect, whichever code it interrupts."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

# The signal must arrive after the hook has returned, because Python also discards an exception that is raised there.
RESEND_SECONDS = 1.0


@contextmanager
def resending_lost(number: signal.Signals, exception: type[BaseException]) -> Iterator[None]:
    """Send a signal again if the exception from its handler is raised in a finalizer, where Python discards it.

    The garbage collector can run a slow finalizer at any time, such as the shutdown of an earlier simulation's server.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    timers: list[threading.Timer] = []

    def resend(lost: sys.UnraisableHookArgs) -> None:
        if lost.exc_type is exception:
            timers.append(threading.Timer(RESEND_SECONDS, os.kill, (os.getpid(), number)))
            timers[-1].start()
        else:
            previous_hook(lost)

    previous_hook, sys.unraisablehook = sys.unraisablehook, resend
    try:
        yield
    except exception:
        # The user may have pressed Ctrl-C again. One more signal would interrupt the cleanup.
        for timer in timers:
            timer.cancel()
        raise
    finally:
        sys.unraisablehook = previous_hook
