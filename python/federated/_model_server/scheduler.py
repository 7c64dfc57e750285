"""Runs the models in one thread, and lets the waiting queries take turns in their batches."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from queue import SimpleQueue
from threading import Thread

from .._util.progress import hiding_progress
from .backends import Backend
from .queries import HttpError, Query, Slot, http_error, internal_error


@dataclass(eq=False)
class Job:
    """Binds a query to one model version. `deliver` gets its answered slots, or the error."""

    backend: Backend
    query: Query
    deliver: Callable[[list[Slot] | HttpError], None]
    # Yields the slots of the next rows. It is None once all have been read.
    unread: Iterator[list[Slot]] | None = None
    slots: list[Slot] = field(default_factory=list)
    # The slots that have not yet entered a batch.
    waiting: deque[Slot] = field(default_factory=deque)

    @property
    def is_answered(self) -> bool:
        return self.unread is None and all(slot.prediction for slot in self.slots)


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
        """Take the queries that have arrived, or wait for one if there is no work. Return whether to go on."""
        for _ in range(max(self.arrivals.qsize(), 0 if self.jobs else 1)):
            if (job := self.arrivals.get()) is None:
                return False
            job.unread = job.backend.read_rows(job.query)
            self.jobs.append(job)
        return True

    def advance(self) -> None:
        """Give each job one turn, in which its work is bounded: some rows are read, and the model takes one step."""
        self.jobs = deque(job for job in self.jobs if not job.query.is_cancelled)
        for job in [job for job in self.jobs if not job.waiting]:
            self.read(job)
        # After a change of version, the earlier one still finishes its own jobs.
        for backend in dict.fromkeys(job.backend for job in self.jobs):
            self.fill(backend)
            if backend.batch:
                self.step(backend)
        for job in [job for job in self.jobs if job.is_answered]:
            self.jobs.remove(job)
            job.deliver(job.slots)

    def read(self, job: Job) -> None:
        try:
            slots = next(job.unread) if job.unread else []
        except Exception as error:
            self.jobs.remove(job)
            job.deliver(http_error(error))
            return
        job.slots += slots
        job.waiting += (slot for slot in slots if slot.prediction is None)
        if len(job.slots) == len(job.query.rows):
            job.unread = None

    def fill(self, backend: Backend) -> None:
        """Take one row from each job in turn, so that a long request does not hold up the short ones."""
        own = [job for job in self.jobs if job.backend is backend]
        while job := next((job for job in own if job.waiting and backend.has_room(job.query)), None):
            backend.add(job.waiting.popleft())
            for jobs in (own, self.jobs):
                jobs.remove(job)
                jobs.append(job)

    def step(self, backend: Backend) -> None:
        try:
            backend.step()
        except Exception as error:
            failure, queries = internal_error(error), {slot.query for slot in backend.batch}
            backend.clear()
            for job in [job for job in self.jobs if job.query in queries]:
                self.jobs.remove(job)
                job.deliver(failure)
