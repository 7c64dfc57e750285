"""Tasks that are taken back while a function of the user runs."""

from __future__ import annotations

import importlib
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest
from support.waiting import PATIENCE

from federated._island import conversation
from federated._island.conversation import Cancelled, Interruptible


def spin(started: threading.Event) -> None:
    started.set()
    while True:
        time.sleep(0.001)


def never_mind(started: threading.Event) -> None:
    """Goes on after whatever is raised, as some loops over data do."""
    with suppress(BaseException):
        spin(started)


class Finalized:
    """What a finalizer raises is printed and forgotten."""

    def __init__(self, started: threading.Event) -> None:
        self.started = started

    def __del__(self) -> None:
        spin(self.started)


def finalize(started: threading.Event) -> None:
    Finalized(started)


def cancel_when(started: threading.Event, work: Interruptible) -> None:
    threading.Thread(target=lambda: started.wait() and work.cancel(), daemon=True).start()


@pytest.mark.parametrize("stop", [KeyboardInterrupt, SystemExit])
def test_a_cancellation_does_not_replace_a_stop(stop: type[BaseException]) -> None:
    work, stopping = Interruptible(), threading.Event()

    def stop_slowly() -> None:
        try:
            raise stop
        finally:
            spin(stopping)

    def stop_after_cancellation() -> None:
        never_mind(stopping)
        raise stop

    for function in (stop_slowly, stop_after_cancellation):
        stopping.clear()
        cancel_when(stopping, work)
        with pytest.raises(stop):
            work.run(function)


def test_a_stop_that_predates_the_task_is_not_raised_again() -> None:
    work, started = Interruptible(), threading.Event()
    cancel_when(started, work)
    try:
        raise SystemExit
    except SystemExit:
        with pytest.raises(Cancelled):
            work.run(lambda: spin(started))


def test_a_module_is_loaded_to_its_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    work, loading, looks = Interruptible(), threading.Event(), []

    def imports(thread: int, own: Callable[[int], bool] = conversation.imports) -> bool:
        looks.append(thread)
        return own(thread)

    # The module loads until cancel() has waited for it once.
    (tmp_path / "slowly.py").write_text("from gate import *\nloading.set()\nwhile len(looks) < 2:\n    sleep(0.001)\n")
    monkeypatch.setitem(sys.modules, "gate", SimpleNamespace(loading=loading, looks=looks, sleep=time.sleep))
    monkeypatch.setattr(conversation, "imports", imports)
    monkeypatch.syspath_prepend(tmp_path)
    cancel_when(loading, work)

    def load() -> None:
        importlib.import_module("slowly")
        never_mind(threading.Event())

    with pytest.raises(Cancelled):
        work.run(load)
    assert "slowly" in sys.modules


SCRIPT = """
import threading
from federated._island.conversation import Interruptible
from test_interrupts import cancel_when, never_mind
work, started = Interruptible(), threading.Event()
cancel_when(started, work)
work.run(lambda: never_mind(started))
"""


def test_a_module_that_trains_while_it_is_loaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "experiment.py").write_text(SCRIPT)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(Cancelled):
        importlib.import_module("experiment")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("function", [never_mind, finalize])
def test_an_interrupt_that_is_swallowed(function: Callable[[threading.Event], None]) -> None:
    work, started = Interruptible(), threading.Event()
    cancel_when(started, work)
    with pytest.raises(Cancelled):
        work.run(lambda: function(started))
    assert work.run(lambda: 3) == 3, "the next task is not harmed"


BLOCKED = """
import pathlib, threading, time
from federated._island.conversation import Cancelled, Interruptible

def cancel_when_asleep():
    while work.thread is None or pathlib.Path("/proc/self/stat").read_text().rpartition(") ")[2][0] != "S":
        time.sleep(0.01)
    work.cancel()

work = Interruptible()
threading.Thread(target=cancel_when_asleep).start()
try:
    work.run(lambda: time.sleep(10**6))
except Cancelled:
    print("cancelled")
"""


def test_a_blocking_call_is_interrupted() -> None:
    """Only the main thread can be woken, and pytest may run a test in another."""
    assert subprocess.check_output([sys.executable, "-c", BLOCKED], text=True, timeout=PATIENCE) == "cancelled\n"
