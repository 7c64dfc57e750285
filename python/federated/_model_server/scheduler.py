"""Runs the models in one thread, and lets the waiting queries take turns in their batches."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from queue import SimpleQueue
from threading import Thread

from .._util.progress import hiding_progress
from ..errors import FederatedError
from .backends import Backend
from .queries import HttpError, Query, Slot, internal_error


@dataclass(eq=False)
class Job:
    """Binds a query to one model version. `deliver` gets its answered slots, or the error."""

    backend: Backend
    query: Query
    deliver: Callable[[list[Slot] | HttpError], None]
    slots: list[Slot] = field(default_factory=list)
    # The slots that have not yet entered a batch.
    waiting: deque[Slot] = field(default_factory=deque)


class Scheduler:
    def __init__(self) -> None:
        # None ends the thread.
        self.arrivals = SimpleQueue[Job | None]()
        self.jobs = deque[Job]()

    @contextmanager
    def running(self) -> Iterator[None]:
        (thread := Thread(target=self.run, name="scheduler", daemon=True)).start()
        try:
            yield
        finally:
            self.arrivals.put(None)
            thread.join()

    def run(self) -> None:
        with hiding_progress():
            while self.take_arrivals():
                self.advance()

    def take_arrivals(self) -> bool:
        """Read the queries that have arrived, or wait for one if there is no work. Return whether to go on."""
        for _ in range(max(self.arrivals.qsize(), 0 if self.jobs else 1)):
            if (job := self.arrivals.get()) is None:
                return False
            if not job.query.is_cancelled:
                self.start(job)
        return True

    def start(self, job: Job) -> None:
        try:
            job.slots = job.backend.read_rows(job.query)
        except FederatedError as error:
            job.deliver(HttpError(422, str(error)))
        except Exception as error:
            job.deliver(internal_error(error))
        else:
            job.waiting += (slot for slot in job.slots if slot.prediction is None)
            if job.waiting:
                self.jobs.append(job)
            else:
                job.deliver(job.slots)

    def advance(self) -> None:
        self.jobs = deque(job for job in self.jobs if not job.query.is_cancelled)
        # After a change of version, the earlier one still finishes its own jobs.
        for backend in dict.fromkeys(job.backend for job in self.jobs):
            self.fill(backend)
            self.step(backend)
        for job in [job for job in self.jobs if not job.waiting and all(slot.prediction for slot in job.slots)]:
            self.jobs.remove(job)
            job.deliver(job.slots)

    def fill(self, backend: Backend) -> None:
        """Take one row from each job in turn, so that a long request does not hold up the short ones."""
        while backend.has_room():
            job = next((job for job in self.jobs if job.backend is backend and job.waiting), None)
            if job is None:
                return
            backend.add(job.waiting.popleft())
            self.jobs.remove(job)
            self.jobs.append(job)

    def step(self, backend: Backend) -> None:
        try:
            backend.step()
        except Exception as error:
            failure, queries = internal_error(error), {slot.query for slot in backend.batch}
            backend.clear()
            for job in [job for job in self.jobs if job.query in queries]:
                self.jobs.remove(job)
                job.deliver(failure)
