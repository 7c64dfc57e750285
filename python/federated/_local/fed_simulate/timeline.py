"""Shows one progress display for all stages of a simulation, and corrects its forecast by the stages that are done."""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, TextIO

from ..._util.progress import hiding_progress, repeating
from ..._util.terminal import terminal_size
from ..._util.text import duration

SESSION, SAVING, CHECKING, TUNING = "training together", "saving the model", "testing for memorisation", "tuning"
ERASE = "\r\x1b[K"
BAR_WIDTH = 10
# The forecast counts as much as the measured time of this share of the work.
PRIOR_SHARE = 0.05


def training_stage(model: str) -> str:
    return f"training {model}"


def answering_stage(model: str) -> str:
    return f"testing {model}"


class Timeline:
    """Follows a run through its stages, which are given in their order with the seconds that each should take."""

    def __init__(self, stages: Mapping[str, float]) -> None:
        self.stages, self.label = stages, "starting"
        self.began = self.marked = time.monotonic()
        # The forecast seconds of the work before the current part, and of that part.
        self.done = self.current = 0.0

    def begin(self, stage: str, number: int = 1, rounds: int = 1) -> None:
        """Mark the start of a stage, or of one of its rounds. Without a forecast there is nothing to follow."""
        if not self.stages:
            return
        names = list(self.stages)
        self.label = f"{stage}, round {number} of {rounds}" if rounds > 1 else stage
        self.current, self.marked = self.stages[stage] / rounds, time.monotonic()
        self.done = sum(self.stages[name] for name in names[: names.index(stage)]) + (number - 1) * self.current

    def advance(self, number: int, parts: int) -> None:
        """Mark the start of a part of the current stage, which has no rounds."""
        self.begin(stage := self.label, number, parts)
        self.label = stage

    @property
    def elapsed(self) -> float:
        return time.monotonic() - self.began

    def remaining(self) -> float:
        total = sum(self.stages.values())
        pace = (self.marked - self.began + PRIOR_SHARE * total) / (self.done + PRIOR_SHARE * total)
        # A part that takes longer than expected does not shorten the later ones.
        return pace * (total - self.done) - min(time.monotonic() - self.marked, 0.95 * pace * self.current)

    def status(self, has_bar: bool = False) -> str:
        share = self.elapsed / (self.elapsed + (remaining := self.remaining()))
        bar = f" |{'#' * int(share * BAR_WIDTH):<{BAR_WIDTH}}|" if has_bar else ""
        return f"{int(100 * share)}%{bar} {duration(remaining)} left: {self.label}"

    @contextmanager
    def shown(self) -> Iterator[None]:
        """Show the display on standard error, in place of those of the single steps."""
        screen, is_log = StatusLine(sys.stderr), not sys.stderr.isatty()

        def show() -> None:
            screen.draw(self.status(has_bar=screen.is_terminal))

        out: Any = AboveStatus(sys.stdout, screen)
        errors: Any = AboveStatus(sys.stderr, screen)
        try:
            with repeating(show, is_log), hiding_progress(), redirect_stdout(out), redirect_stderr(errors):
                yield
        finally:
            screen.erase()


class StatusLine:
    """Rewrites the last line of a terminal. A log gets a new line each time."""

    def __init__(self, stream: TextIO) -> None:
        self.stream, self.is_terminal, self.lock = stream, stream.isatty(), threading.RLock()
        self.is_drawn = self.is_within_line = False

    def draw(self, text: str) -> None:
        size = terminal_size(self.stream)
        with self.lock:
            if not self.is_within_line:
                self.is_drawn = self.is_terminal
                line = ERASE + text[: size.columns - 1 if size else None] if self.is_terminal else f"{text}\n"
                print(line, end="", file=self.stream, flush=True)

    def erase(self) -> None:
        if self.is_drawn:
            self.is_drawn = False
            print(ERASE, end="", file=self.stream, flush=True)


class AboveStatus:
    """Wraps a stream, so that its messages do not mix with the status line."""

    def __init__(self, stream: TextIO, status: StatusLine) -> None:
        self.stream, self.status = stream, status

    def write(self, text: str) -> int:
        with self.status.lock:
            self.status.erase()
            self.status.is_within_line = not text.endswith("\n") if text else self.status.is_within_line
            return self.stream.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)
