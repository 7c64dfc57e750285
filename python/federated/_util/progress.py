"""Shows the progress of long steps on standard error: as a bar in a terminal, and as occasional lines in a log."""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

# A log gets its first line after this many seconds. The intervals then double, up to the maximum.
LOG_SECONDS, MAX_LOG_SECONDS = 10.0, 300.0
TERMINAL_SECONDS = 0.25
BAR = "{l_bar}{bar}| {elapsed}<{remaining}"
COUNTED, UNCOUNTED = "{desc}: {percentage:.0f}% after {elapsed}, {remaining} left", "{desc}: {elapsed} so far"
# The ids of the bars whose steps are under way.
OPEN_BARS: set[int] = set()
_IS_HIDDEN = ContextVar("is_hidden", default=False)


def erase_bar() -> None:
    """Clear a terminal's line for a message, which would otherwise leave a stale bar above the next one."""
    # tqdm's own way takes a lock, which a cancelled task may have been interrupted in.
    if OPEN_BARS and sys.stderr.isatty():
        print("\r\x1b[K", end="", file=sys.stderr, flush=True)


@contextmanager
def hiding_progress() -> Iterator[None]:
    """Show no progress of the steps within, because one display covers them all."""
    token = _IS_HIDDEN.set(True)
    try:
        yield
    finally:
        _IS_HIDDEN.reset(token)


@contextmanager
def progress(label: str, total: int | None = None, done: int = 0, delay: float = 2) -> Iterator[Callable[[int], None]]:
    """Yield a function that counts finished work. A thread keeps the elapsed time current between its calls."""
    from tqdm.auto import tqdm

    if _IS_HIDDEN.get():
        yield lambda _: None
        return
    count, began = done, time.monotonic()
    # Only a terminal or a notebook gets the bar. It is redrawn, and keeps its average rate, even without new work.
    options = {"disable": None, "leave": False, "miniters": 0, "smoothing": 0}
    bar = tqdm(desc=label, total=total, initial=done, bar_format=BAR if total else UNCOUNTED, delay=delay, **options)

    def advance(amount: int) -> None:
        nonlocal count
        count += amount

    def show() -> None:
        if not bar.disable:
            bar.update(count - bar.n)
            return
        line = COUNTED if total and count > done else UNCOUNTED
        elapsed = time.monotonic() - began
        print(tqdm.format_meter(count, total, elapsed, prefix=label, bar_format=line, initial=done), file=sys.stderr)

    OPEN_BARS.add(id(bar))
    try:
        with bar, repeating(show, is_log=bar.disable):
            yield advance
    finally:
        OPEN_BARS.discard(id(bar))


@contextmanager
def repeating(show: Callable[[], None], is_log: bool) -> Iterator[None]:
    """Call `show` in a thread during the block: often for a terminal, and at growing intervals for a log."""
    ended = threading.Event()

    def repeat() -> None:
        interval = LOG_SECONDS
        # The stream may have been closed.
        with suppress(OSError, ValueError):
            while not ended.wait(interval if is_log else TERMINAL_SECONDS):
                show()
                interval = min(2 * interval, MAX_LOG_SECONDS)

    (thread := threading.Thread(target=repeat, daemon=True)).start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def tracked[T](items: Collection[T], label: str, delay: float = 2) -> Iterator[T]:
    """Yield the items, and show the share of them that is done."""
    with progress(label, len(items), delay=delay) as advance:
        for item in items:
            yield item
            advance(1)
