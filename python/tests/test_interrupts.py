"""Tasks that are taken back while a function of the user runs."""

from __future__ import annotations

import importlib
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from federated._island.conversation import Cancelled, Interruptible


def never_mind() -> None:
    """Goes on after whatever is raised, as some loops over data do."""
    try:
        while True:
            time.sleep(0.001)
    except:  # noqa: E722
        pass


class Finalized:
    """What a finalizer raises is printed and forgotten."""

    def __del__(self) -> None:
        while True:
            time.sleep(0.001)


def finalize() -> None:
    Finalized()


def test_a_module_is_loaded_to_its_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "slowly.py").write_text("import time\nfor _ in range(100):\n    time.sleep(0.005)\n")
    monkeypatch.syspath_prepend(tmp_path)
    work = Interruptible()
    timer = threading.Timer(0.1, work.cancel)
    timer.start()

    def load() -> None:
        importlib.import_module("slowly")
        never_mind()

    with pytest.raises(Cancelled):
        work.run(load)
    assert "slowly" in sys.modules


SCRIPT = """
import threading
from federated._island.conversation import Interruptible
from test_interrupts import never_mind
work = Interruptible()
threading.Timer(0.1, work.cancel).start()
work.run(never_mind)
"""


def test_a_module_that_trains_while_it_is_loaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "experiment.py").write_text(SCRIPT)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(Cancelled):
        importlib.import_module("experiment")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("function", [never_mind, finalize])
def test_an_interrupt_that_is_swallowed(function: Callable[[], None]) -> None:
    work = Interruptible()
    ended: list[type[BaseException]] = []

    def run() -> None:
        try:
            work.run(function)
        except Cancelled as error:
            ended.append(type(error))

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    time.sleep(0.1)
    work.cancel()
    thread.join(5)
    assert ended == [Cancelled]
    assert work.run(lambda: 3) == 3, "the next task is not harmed"
