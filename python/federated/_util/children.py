"""Processes that end with this one, however it ends: they watch their standard input."""

from __future__ import annotations

import os
import subprocess
import weakref
from collections.abc import Sequence
from typing import IO, Any, Protocol

# A shell script that ends the program when standard input closes, and exits when the program does.
KEEPER = """
exec 3<&0
"$@" 3<&- &
program=$!
{ cat <&3 >/dev/null; kill $program 2>/dev/null; } &
wait $program
"""


class Watcher(Protocol):
    """A process that ends when its standard input is closed."""

    @property
    def stdin(self) -> IO[Any] | None: ...


_WATCHING: weakref.WeakSet[Watcher] = weakref.WeakSet()


def ends_with_this(process: Watcher) -> None:
    _WATCHING.add(process)


def start_kept(command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    """Start a program that does not watch its standard input itself. Closing that of the result ends the program."""
    keeper = subprocess.Popen(
        ["sh", "-c", KEEPER, "sh", *command], stdin=subprocess.PIPE, start_new_session=True, **options
    )
    ends_with_this(keeper)
    return keeper


def _let_go() -> None:
    """A copy of this process, such as a loader of data, would hold the other end of those pipes."""
    for process in list(_WATCHING):
        if process.stdin is not None and not process.stdin.closed:
            # The number stays in use: the file object would otherwise close somebody else's.
            nothing = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nothing, process.stdin.fileno())
            os.close(nothing)


os.register_at_fork(after_in_child=_let_go)
