"""Islands of a simulation."""

from __future__ import annotations

import contextlib
import ctypes
import pickle
import signal
import sys
import traceback
import zlib
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from typing import Any

from ..._island.conversation import Conversation
from ..._island.task import Task
from ..._island.worker import Worker, serve_tasks
from ..._util.signals import resending_lost
from ...errors import FederatedError, SessionError


class SimulatedSite(Worker):
    """An Island's worker, one at a time and with random numbers that each run has again."""

    def __init__(self, turn: AbstractContextManager[Any], *arguments: Any) -> None:
        super().__init__(*arguments)
        self.turn = turn
        self.tell: Callable[[Exception], None] = lambda error: None
        self.has_sent = False

    def last_words(self, error: Exception) -> None:
        error.add_note(f"at site {self.host_id!r}")
        self.tell(error)

    def hear(self, event: dict[str, Any]) -> None:
        """What fed has to say. A first result that cannot be sent is a mistake, like a first task that fails."""
        if event["event"] == "accepted":
            self.has_sent = True
        elif event["event"] == "member_failed":
            self.tell(FederatedError(event["message"]))
        elif "declined" in event and not self.has_sent:
            self.tell(SessionError(f"site {self.host_id!r} declined its task: {event['declined']}"))

    def seed_for(self, task: Task, entropy: bytes) -> int:
        """Ignore the generator's state, which depends on the order in which the sites have worked."""
        return zlib.crc32(f"{task.seed} {self.host_id} {task.round}".encode())

    def report(self, task: Task, metrics: Mapping[str, float]) -> None:
        """Several sites at a time would only drown the rounds."""


class Sites(Conversation):
    """One fed for several sites. It keeps their tasks when it is closed, so that a session can be resumed."""

    def __init__(self, sites: list[SimulatedSite], arguments: list[str], env: dict[str, str]) -> None:
        self.sites = {site.host_id: site for site in sites}
        super().__init__(arguments, env, self.pass_on)
        self.keeps_task = True

    def pass_on(self, event: dict[str, Any]) -> None:
        if "host_id" in event:
            self.sites[event["host_id"]].hear(event)
        elif len(self.sites) == 1:
            next(iter(self.sites.values())).hear(event)

    def serve(self) -> None:
        serve_tasks(self, lambda files: self.sites[files["FED_HOST_ID"]])


@resending_lost(signal.SIGTERM, SystemExit)
def serve_apart(site: SimulatedSite, arguments: list[str], env: dict[str, str], errors: Any) -> None:
    """What a process does that has one site to itself. It ends in good order when it is told to."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    end_with_parent()
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    if "torch" in sys.modules:
        # The threads of the process that this is a copy of are not here.
        sys.modules["torch"].set_num_threads(1)
    site.tell = lambda error: errors.put(portable(error))
    try:
        Sites([site], arguments, env).serve()
    except Exception as error:
        errors.put(portable(error))


def end_with_parent() -> None:
    """Also if that is killed. Linux has a call for it."""
    with contextlib.suppress(OSError, AttributeError):
        ctypes.CDLL(None).prctl(1, signal.SIGTERM)


def portable(error: Exception) -> tuple[Exception, str]:
    """One that another process can raise, and where it was raised here."""
    where = "".join(traceback.format_exception(error))
    try:
        pickle.loads(pickle.dumps(error))
    except Exception:
        return FederatedError(f"{type(error).__name__}: {error}"), where
    return error, where
