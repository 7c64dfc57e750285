"""What happens in a run: a function of its seed and of nothing else."""

import random
from dataclasses import dataclass, replace

import scenarios
from sessions import LARGE, TIMEOUTS

SESSIONS = ("plain", "adaptive", "robust", "private", "masked", "asynchronous", "intermittent")
PROCESSES = ("worker", "backend", "launcher", "webhook", "checkpointer")
# Tables that only a certain step writes to: whoever comes to one is in the middle of that step.
POINTS = {
    "updates": "an Island begins or commits an update",
    "slices": "a slice is stored",
    "rounds": "a round changes its state",
    "tasks": "tasks are given or ended",
    "model_versions": "a version is begun or completed",
    "chunks": "a part of a result is written",
    "ledger": "a round is paid",
    "events": "an event is logged",
    "privacy_charges": "noise is charged",
    "secagg_members": "keys or signatures arrive",
    "secagg_reveals": "masks are opened",
    "retired_tables": "old tables are given up",
    "webhook_deliveries": "an event is queued or delivered",
}
ONLY_WITH = {"privacy_charges": "private", "secagg_members": "masked", "secagg_reveals": "masked"}
# Kinds of faults, and whether each can strike at a point.
FAULTS = {
    "process killed": True,
    "process ended": True,
    "query cancelled": True,
    "process stopped": True,
    "server killed": True,
    "server restarted": True,
    "Island killed": False,
    "Island stopped": False,
    "Island's parent killed": False,
    "Island asleep": False,
    "Islands powered off": False,
    "trainer killed": False,
    "data disk full": True,
    "WAL disk full": True,
    "Island's disk full": False,
    "connections used up": False,
    "workers used up": False,
    "network cut": True,
    "network slow": False,
    "network silent": False,
    "network changed": False,
    "network answers": False,
    "standby promoted": True,
    "backup restored": True,
    "dump restored": True,
    "pooler killed": True,
    "cache truncated": False,
    "member hung": False,
    "devices lose power": False,
    "cache flipped": False,
    "devices shut down": False,
    "cache emptied": False,
}
# Those that keep everybody from the server. In some runs they outlast all time-outs of the sessions, and nobody may drop out for it.
OUTAGES = ("data disk full", "connections used up", "server killed", "network cut", "WAL disk full", "network silent", "server restarted")
OUTAGE_EVERY = 25  # runs
AT_ONCE = ("process killed", "process ended", "query cancelled", "trainer killed", "backup restored", "dump restored", *scenarios.STRIKES)


@dataclass(frozen=True)
class Fault:
    kind: str
    after: float  # seconds after the last one
    point: str | None  # then the moment at which somebody writes to this table
    process: str  # which one, where the point does not say
    island: int
    seconds: float  # how long it lasts

    def __str__(self):
        subject = self.kind.split()[0]
        who = ""
        if subject in ("process", "query") and not self.point:
            who = f" ({self.process})"
        elif subject in ("Island", "Island's", "trainer", "member", "cache"):
            who = f" ({self.island})"
        when = f"when {POINTS[self.point]}" if self.point else f"after {self.after} s"
        return f"{when}: {self.kind}{who}{'' if self.kind in AT_ONCE else f' for {self.seconds} s'}"


@dataclass(frozen=True)
class Plan:
    seed: int
    sessions: tuple[str, ...]
    faults: tuple[Fault, ...]
    https: bool  # how Islands reach the server
    pooler: bool  # whether they connect through PgBouncer; with HTTPS only the group does
    group: int  # processes that serve four of the Islands as a group; 0: there is no group
    unlogged: bool  # whether updates of open rounds stay out of the write-ahead log
    outlasts: bool  # whether the fault is longer than the sessions' time-outs

    def __str__(self):
        special = [name for name, is_so in (
            (f"a group in {self.group} process{'es' * (self.group > 1)}", self.group), ("through the pooler", self.pooler),
            ("over HTTPS", self.https), ("unlogged updates", self.unlogged), ("short time-outs", self.outlasts)) if is_so]
        return f"seed {self.seed}: {', '.join((*self.sessions, *special))}; {'; '.join(map(str, self.faults))}"


def draw_fault(dice, kind, sessions):
    points = [point for point in POINTS if ONLY_WITH.get(point, sessions[0]) in sessions]
    point = dice.choice(points) if FAULTS[kind] and dice.random() < 0.6 else None
    return Fault(kind, round(dice.uniform(0, 1), 1), point, dice.choice(PROCESSES), dice.randint(1, 5), round(dice.uniform(0.2, 1.2), 1))


def draw_sessions(dice, kinds, needs_slices):
    if "devices shut down" in kinds:  # they announce that they stop, which fails any other session
        return ("intermittent",)
    first = dice.choice(LARGE if needs_slices else SESSIONS)
    return first, dice.choice([kind for kind in SESSIONS if kind != first])


def draw(seed):
    """Seeds in a row have every kind of fault in turn, and others beside it. A plan has the features that its faults need."""
    dice = random.Random(seed)
    kinds = [list(FAULTS)[seed % len(FAULTS)], *dice.choices(list(FAULTS), k=dice.randint(0, 2))]
    dice.shuffle(kinds)
    outlasts = seed % OUTAGE_EVERY == 0
    if outlasts:
        kinds = [OUTAGES[seed // OUTAGE_EVERY % len(OUTAGES)]]
    cache = any(kind.startswith("cache") for kind in kinds)
    https = dice.random() < 0.3 or cache or "network answers" in kinds  # only there a page looks like an answer
    pooler = dice.random() < 0.3 or "pooler killed" in kinds
    group = dice.randint(1, 2) if dice.random() < 0.4 or "member hung" in kinds or (https and pooler) else 0
    sessions = draw_sessions(dice, kinds, cache or pooler)
    faults = tuple(draw_fault(dice, kind, sessions) for kind in kinds)
    if outlasts:
        faults = (replace(faults[0], point=None, seconds=2.0 * max(TIMEOUTS.values())),)
    return Plan(seed, sessions, faults, https, pooler, group, dice.random() < 0.3, outlasts)
