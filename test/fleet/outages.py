"""Plays generated histories: three to seven sites, rounds of hours, outages, reboots, passing errors and slow sites."""

from __future__ import annotations

import collections
import random
from typing import Any

import numpy

from database import Clock, Database
from federation import safetensors
from islands import MaskingSite
from outage_rules import (
    HEARTBEAT_TIMEOUT,
    MAX_ATTEMPTS,
    MAX_EXTENSIONS,
    OUTAGE_TIMEOUT,
    ROUND_TIMEOUT,
    Round,
    Rules,
)
from outage_sites import HOUR, TICK, Mishap, Site, draw_mishaps

ROUNDS, MOST_SITES = 2, 7
# Each round may use all its extensions and attempts, and wait for an outage and for its shares.
LONGEST_SESSION = (ROUNDS + 1) * ((1 + MAX_EXTENSIONS + MAX_ATTEMPTS) * ROUND_TIMEOUT + OUTAGE_TIMEOUT + HOUR)
MASKED = {"secure_aggregation": True, "secagg_sample_cap": 500, "secagg_reveal_timeout": 600}
STATE = """
    SELECT s.status, s.reason_code, s.reason, r.id, r.kind, r.state = 'open',
           extract(epoch FROM r.opened_at)::float8 - %s, extract(epoch FROM r.deadline)::float8 - %s, r.extensions,
           coalesce(a.attempt, 0), a.state
    FROM federated.sessions s
    LEFT JOIN federated.rounds r ON r.session_id = s.id AND r.state IN ('open', 'aggregating')
    LEFT JOIN federated.secagg_attempts a ON a.round_id = r.id AND a.state <> 'aborted'
    WHERE s.id = %s"""
UPDATES = "SELECT id, updates_accepted FROM federated.rounds WHERE session_id = %s AND state = 'closed'"


class Consortium:
    """Has the database and the connections that all histories share."""

    def __init__(self, clock: Clock) -> None:
        self.clock, self.database = clock, Database("outages")
        self.seen: collections.Counter[str] = collections.Counter()
        self.database.run(f"SET federated.outage_timeout = {OUTAGE_TIMEOUT}")
        self.members = {}
        for number in range(1, MOST_SITES + 1):
            name = f"site{number}"
            self.database.add_role(name)
            self.database.call("register_island", name, {}, name)
            connection = self.database.connect(name)
            player = MaskingSite(number, connection)
            self.database.call("enroll_identity", name, player.identity.public)
            self.members[name] = connection, player


class History:
    sizes: tuple[int, ...] = (3, 3, 3, 4, 4, 5, 6, 7)

    def __init__(self, consortium: Consortium, seed: int) -> None:
        self.clock, self.database, self.seen = consortium.clock, consortium.database, consortium.seen
        self.clock.advance(2 * HOUR)
        self.began, self.random = self.clock.now, random.Random(seed)
        self.notes: list[str] = []
        self.workload_id = self.database.call("create_workload", f"history-{self.began:.0f}")
        self.database.call("import_model", self.workload_id, safetensors(numpy.zeros(2)))
        names = list(consortium.members)[: self.random.choice(self.sizes)]
        self.sites = [self.draw_site(consortium, name) for name in names]
        config = self.draw_config()
        self.note(f"seed {seed}: {config}")
        self.rules = Rules(self.sites, config, self.seen)
        self.session_id = self.database.call("start_session", "history", self.workload_id, ROUNDS, config)
        self.round: Round | None = None

    def draw_site(self, consortium: Consortium, name: str) -> Site:
        is_slow = self.random.random() < 0.12
        seconds = self.random.uniform(1.05, 1.5) * ROUND_TIMEOUT if is_slow else self.random.uniform(0.5, 2) * HOUR
        mishaps = draw_mishaps(self.random, self.began + TICK, 24)
        site = Site(name, *consortium.members[name], self.workload_id, seconds, mishaps, self.began)
        site.start()
        return site

    def draw_config(self) -> dict[str, Any]:
        count = len(self.sites)
        config: dict[str, Any] = {
            "min_participants": count,
            "min_updates": self.random.choice([1, 1, count // 2 + 1, count]),
            "round_timeout": ROUND_TIMEOUT,
            "heartbeat_timeout": HEARTBEAT_TIMEOUT,
            "max_extensions": MAX_EXTENSIONS,
        }
        if self.random.random() < 0.3:
            config |= MASKED | {"secagg_mode": self.random.choice(["active", "semi_honest"])}
            config["min_updates"] = max(config["min_updates"], 3)
        return config

    def note(self, text: str) -> None:
        self.notes.append(f"{self.clock.now - self.began:6.0f} s: {text}")

    def play(self) -> None:
        while self.take_turn():
            assert self.clock.now - self.began < LONGEST_SESSION, "the session does not end"
            self.clock.advance(TICK)
            for site in self.sites:
                self.live(site)
        if not self.rules.is_masked:
            self.rules.check_updates(dict(self.database.run(UPDATES, self.session_id)))

    def live(self, site: Site) -> None:
        """Let a site spend one tick."""
        now, before = self.clock.now, site.state
        site.state = site.mishap_at(now)
        if site.state != before:
            self.note(f"{site.name}: {site.state or f'{before} is over'}")
            if site.state == "stop":
                self.stop(site)
            elif before in ("reboot", "stop") or before == "error" and self.random.random() < 0.5:
                site.start()
        if site.state in (None, "outage"):
            site.train()
        if site.state in (None, "error"):
            self.work(site)
            site.heard = now

    def stop(self, site: Site) -> None:
        # A task that the site has just received, or lost during an earlier mishap, is not the one that it knows.
        self.poll(site)
        site.stop(self.clock.now)

    def work(self, site: Site) -> None:
        now = self.clock.now
        if site.state is None and site.task and not site.task["secagg"] and site.has_result():
            round_id = site.task["round_id"]
            answer = site.submit()
            self.note(f"{site.name}: update {answer['status']}")
            self.rules.check_answer(site, self.round, round_id, answer, now)
        self.poll(site)
        if not site.task:
            return
        assert self.round
        if site.state == "error" and self.round.is_open:
            self.note(f"{site.name}: declines")
            site.decline(now, "No space left on device")
            self.rules.note_decline(site, self.round)
        elif site.task["secagg"]:
            site.follow_protocol()

    def poll(self, site: Site) -> None:
        site.task = site.connection.call("next_task", self.session_id)
        if not self.round:
            return
        now, part = self.clock.now, site.part(self.round.id)
        part.was_dropped = part.has_task and now - site.heard > HEARTBEAT_TIMEOUT + TICK
        if site.task:
            self.rules.check_offer(site, self.round, now)
            if self.round.stage == "share":
                part.advertised_in = self.round.attempt
            part.had_task, part.declined_at, part.idle_polls = True, None, 0
            # A new attempt of secure aggregation needs the update again.
            part.is_accepted = not self.round.is_open
        else:
            self.rules.check_idle(site, self.round, now)
        part.has_task = bool(site.task)

    def take_turn(self) -> bool:
        """Take the steps that are due, and return whether the session goes on."""
        now = self.clock.now
        self.database.run("SELECT federated.credit_outage()")
        for _ in range(20):
            step = self.database.value("SELECT federated.advance(%s)", self.session_id)
            status, code, reason, *row = self.database.run(STATE, *[self.clock.origin] * 2, self.session_id)[0]
            if step:
                self.note(step + (f": {reason}" if reason else ""))
            if status == "failed":
                self.rules.check_failure(code, self.round, now)
            if status in ("completed", "failed"):
                self.seen[f"{'masked' if self.rules.is_masked else 'plain'} session {status}"] += 1
                return False
            self.round = Round(*row) if row[0] else None
            if step is None:
                if self.round:
                    self.rules.check_round(self.round, now)
                return True
        raise AssertionError("the steps do not end")


class Night(History):
    """Switches the fastest of three sites off after its masked upload. Chance seldom does that for long enough."""

    sizes = (3,)

    def __init__(self, consortium: Consortium, mode: str) -> None:
        self.mode = mode
        super().__init__(consortium, 0)

    def draw_site(self, consortium: Consortium, name: str) -> Site:
        site = super().draw_site(consortium, name)
        site.seconds_per_round, site.mishaps = HOUR, []
        if name == "site1":
            site.seconds_per_round = HOUR / 4
            site.mishaps = [Mishap("reboot", self.began + HOUR / 2, self.began + 3.5 * HOUR)]
        return site

    def draw_config(self) -> dict[str, Any]:
        return super().draw_config() | MASKED | {"secagg_mode": self.mode, "min_updates": 3}
