"""Runs each part in a process of its own, so that it has its own peak memory and one-time costs, and can fail alone."""

import importlib
import multiprocessing
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import Self

import psutil

from quality.gpu.tables import Result

Job = Callable[[], Iterator[Result]]
SLOW_IMPORTS = ["bitsandbytes", "federated.recipes.chat.trainer", "trl.trainer.sft_trainer"]
READY, DONE = "ready", "done"


class WorkerError(Exception):
    pass


def work(job: Job, pipe: Connection) -> None:
    # Standard output is for the results.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    for module in SLOW_IMPORTS:
        # Only the parts that need a missing library should fail.
        with suppress(ImportError):
            importlib.import_module(module)
    pipe.send(READY)
    pipe.recv()
    for result in job():
        pipe.send(result)
    pipe.send(DONE)


class Worker:
    """Imports the libraries as soon as it is created, and then waits until its job is due."""

    def __init__(self, job: Job, has_gpu: bool) -> None:
        # An import can initialize CUDA, which a forked process can then no longer use.
        context = multiprocessing.get_context("spawn") if has_gpu else multiprocessing.get_context("forkserver")
        multiprocessing.set_forkserver_preload(SLOW_IMPORTS)
        self.pipe, other_end = context.Pipe()
        self.process = context.Process(target=work, args=(job, other_end))
        self.process.start()
        other_end.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def wait_for_imports(self, timeout: float) -> None:
        self.pipe.poll(timeout)

    def start(self) -> None:
        # results() reports a process that has already ended.
        with suppress(ConnectionError):
            self.pipe.send(None)

    def results(self, timeout: float) -> Iterator[Result]:
        deadline = time.monotonic() + timeout
        try:
            while self.pipe.poll(max(0, deadline - time.monotonic())):
                if (message := self.pipe.recv()) == DONE:
                    return
                if message != READY:
                    yield message
        except (EOFError, ConnectionError):
            self.process.join(10)
            raise WorkerError(f"its process ended with status {self.process.exitcode}") from None
        raise WorkerError(f"it took longer than {timeout:g} seconds; raise --timeout")

    def stop(self) -> None:
        """End the process and any server that it has started, which frees their GPU memory."""
        if self.process.is_alive():
            with suppress(psutil.NoSuchProcess):
                for child in psutil.Process(self.process.pid).children(recursive=True):
                    child.kill()
            self.process.kill()
        self.process.join()
