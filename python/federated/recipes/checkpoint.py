"""Saves the state of a round at intervals and on a stop, so that a restarted site continues where it was."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from pickle import UnpicklingError
from typing import Any, NamedTuple

import torch

from .._util.files import replacing
from .._util.text import say, warn

INTERVAL_SECONDS = 180.0


class Position(NamedTuple):
    """Describes a round after a whole number of steps."""

    steps: int
    # On a GPU it is a tensor, because reading it would make each step wait.
    loss_sum: float | torch.Tensor
    weight_sum: float
    # The state of the CPU's generator, from which dropout draws.
    generator: torch.Tensor


class Checkpoint:
    """Tracks a round, and keeps it in `file` unless that is None. The file's name identifies the task and the data."""

    def __init__(self, file: Path | None, net: Any, optimizer: Any) -> None:
        self.file, self.optimizer = file, optimizer
        self.tensors = [*(one for one in net.parameters() if one.requires_grad), *net.buffers()]
        self.position = Position(0, 0.0, 0.0, torch.get_rng_state())
        self.saved_at, self.saved_steps = time.monotonic(), 0
        self.is_updating = False
        self.deferred: list[int] = []

    @contextmanager
    def resumed(self) -> Iterator[None]:
        """Restore the saved state, if there is one, and save it again if the block is stopped."""
        if self.file is None:
            yield
            return
        self.restore(self.file)
        try:
            with self.deferring_signals():
                yield
        except BaseException as reason:
            # After an error the state cannot be trusted, so a second attempt continues from the last save.
            if not isinstance(reason, Exception) and not self.is_updating:
                try:
                    self.save()
                finally:
                    # systemd stops fed too, which cancels the task and may thereby interrupt the first attempt.
                    self.save()
            raise
        # A long round must also survive a stop while its update is checked and sent.
        if self.saved_steps:
            self.save()

    def step(self, loss_sum: float | torch.Tensor, weight_sum: float) -> None:
        """Take the optimizer's step, after which the round has these sums. A signal to stop waits until it is done."""
        self.is_updating = True
        self.optimizer.step()
        self.position = Position(self.position.steps + 1, loss_sum, weight_sum, torch.get_rng_state())
        self.is_updating = False
        self.raise_deferred()
        if time.monotonic() - self.saved_at >= INTERVAL_SECONDS:
            self.save()

    def raise_deferred(self) -> None:
        if self.deferred:
            signal.raise_signal(self.deferred.pop())

    @contextmanager
    def deferring_signals(self) -> Iterator[None]:
        handlers: dict[int, Any] = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}

        def handle(number: int, frame: Any) -> None:
            if self.is_updating:
                self.deferred.append(number)
            else:
                handlers[number](number, frame)

        with ExitStack() as stack:
            # A cancellation may end the step for which a signal waits.
            stack.callback(self.raise_deferred)
            for number, handler in handlers.items():
                if callable(handler) and threading.current_thread() is threading.main_thread():
                    stack.callback(signal.signal, number, signal.signal(number, handle))
            yield

    def restore(self, file: Path) -> None:
        for other in (others := set(file.parent.glob("*")) - {file}):
            other.unlink(missing_ok=True)
        if not file.exists():
            if others:
                say("The saved checkpoint is for another task or other data, so this round starts from its beginning.")
            return
        try:
            position, values, optimizer_state = torch.load(file, map_location="cpu", weights_only=True)
        except OSError, RuntimeError, EOFError, ValueError, UnpicklingError:
            return warn("the checkpoint cannot be read, so the round starts again")
        with torch.no_grad():
            for tensor, value in zip(self.tensors, values, strict=True):
                tensor.copy_(value)
        self.optimizer.load_state_dict(optimizer_state)
        self.position = Position(*position)
        self.saved_steps = self.position.steps
        torch.set_rng_state(self.position.generator)

    def save(self) -> None:
        """Replace the file atomically. A full disk costs the checkpoint, but not the round."""
        if self.file is None or self.position.steps == self.saved_steps:
            return
        position = self.position._replace(loss_sum=float(self.position.loss_sum))
        state = (tuple(position), [one.detach() for one in self.tensors], self.optimizer.state_dict())
        try:
            self.file.parent.mkdir(0o700, exist_ok=True)
            with replacing(self.file, 0o600) as new, new.open("wb") as stream:
                torch.save(state, stream)
                stream.flush()
                os.fsync(stream.fileno())
            self.saved_steps = self.position.steps
        except (OSError, RuntimeError) as error:
            warn(f'no checkpoint can be saved in "{self.file.parent}", so a restart would repeat work: {error}')
        self.saved_at = time.monotonic()
