"""The sites of a generated history. Each trains for hours, has its mishaps, and remembers what it has seen."""

from __future__ import annotations

import math
import random
from dataclasses import dataclass, field
from typing import Any

from database import Connection
from islands import DELTA, METRICS, MaskingSite

MINUTE, HOUR = 60, 3600
TICK = 5 * MINUTE
# outage: the site trains on without its network. reboot: it is killed. stop: it gives its task back, and says that it
# stops. error: its trainer fails, as on a full disk.
KINDS = ("outage", "reboot", "stop", "error")


@dataclass(frozen=True)
class Mishap:
    kind: str
    start: float
    end: float


@dataclass
class Part:
    """Holds a site's own record of one round."""

    trained: float = 0  # seconds, which its checkpoint keeps
    has_task: bool = False  # as far as it knows
    had_task: bool = False
    was_dropped: bool = False
    is_accepted: bool = False
    advertised_in: int = 0  # the last attempt of secure aggregation in whose roster it has seen itself
    shared_in: int = 0  # the last attempt of secure aggregation to which it has sent shares
    declined_at: float | None = None  # until it is asked again
    has_restarted: bool = False  # since it declined
    has_stopped: bool = False  # since it declined
    retries: int = 0
    idle_polls: int = 0


@dataclass
class Site:
    name: str
    connection: Connection
    player: MaskingSite
    workload_id: int
    seconds_per_round: float
    mishaps: list[Mishap]
    heard: float  # when it last called; minus infinity once it has announced a stop
    state: str | None = None  # the kind of its current mishap
    task: dict[str, Any] | None = None
    parts: dict[int, Part] = field(default_factory=dict)

    def part(self, round_id: int) -> Part:
        return self.parts.setdefault(round_id, Part())

    def mishap_at(self, now: float) -> str | None:
        return next((mishap.kind for mishap in self.mishaps if mishap.start <= now < mishap.end), None)

    def start(self) -> None:
        """Make the calls with which every release of fed begins."""
        self.connection.call("heartbeat")
        self.connection.call("accept_workload", self.workload_id, self.player.samples)
        for part in self.parts.values():
            part.has_restarted = True

    def stop(self, now: float) -> None:
        if self.task and not self.part(self.task["round_id"]).is_accepted:
            self.decline(now, "interrupted")
        self.connection.call("away")
        self.heard = -math.inf
        for part in self.parts.values():
            part.has_stopped = True

    def decline(self, now: float, reason: str) -> None:
        assert self.task
        self.connection.call("decline_task", self.task["round_id"], reason)
        part = self.part(self.task["round_id"])
        part.declined_at, part.has_task, part.has_restarted, part.has_stopped = now, False, False, False
        self.task = None

    def train(self) -> None:
        if self.task:
            self.part(self.task["round_id"]).trained += TICK

    def has_result(self) -> bool:
        if not self.task:
            return False
        return self.task["kind"] == "evaluate" or self.part(self.task["round_id"]).trained >= self.seconds_per_round

    def submit(self) -> dict[str, Any]:
        """Send the result of a task without secure aggregation, and return the answer."""
        assert self.task
        round_id = self.task["round_id"]
        if self.task["kind"] == "train":
            answer: dict[str, Any] = self.connection.call("submit_update", round_id, DELTA, 10, METRICS)
        else:
            answer = self.connection.call("submit_evaluation", round_id, 10, METRICS)
        self.part(round_id).is_accepted = answer["status"] == "accepted"
        self.task = None
        return answer

    def follow_protocol(self) -> None:
        """Make the call that secure aggregation asks for, unless that is the upload of an unfinished update."""
        assert self.task
        due, part = self.task["secagg"]["due"], self.part(self.task["round_id"])
        if due is None or due == "upload" and not self.has_result():
            return
        answer = self.player.act(self.task)
        assert answer["status"] == "accepted", f"{self.name}, {due}: {answer}"
        if due == "share":
            part.shared_in = self.task["secagg"]["attempt"]
        part.is_accepted = due in ("upload", "agree", "reveal")


def draw_mishaps(generator: random.Random, begin: float, hours: int) -> list[Mishap]:
    """Return a site's mishaps. Most last minutes, some hours, and a few never end."""
    mishaps: list[Mishap] = []
    start = begin + generator.expovariate(1 / (2 * HOUR))
    while start < begin + hours * HOUR:
        lengths = [generator.uniform(5, 50) * MINUTE, generator.uniform(1, 4) * HOUR, math.inf]
        end = start + generator.choices(lengths, [88, 9, 3])[0]
        mishaps.append(Mishap(generator.choice(KINDS), start, end))
        start = end + 2 * TICK + generator.expovariate(1 / (2 * HOUR))
    return mishaps
