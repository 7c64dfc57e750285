"""The manual's rules for drop-outs, as a model that judges the coordinator by what the sites did and saw.

It reads neither the status of participants nor the state of tasks, on which the coordinator bases its decisions.
"""

from __future__ import annotations

import collections
from typing import Any, NamedTuple

from outage_sites import HOUR, MINUTE, TICK, Site

HEARTBEAT_TIMEOUT, ROUND_TIMEOUT, OUTAGE_TIMEOUT, MAX_EXTENSIONS, MAX_ATTEMPTS = 900, 4 * HOUR, HOUR, 1, 3
# The pauses before the first two offers of a declined task. The third comes with a restart, or much later.
PAUSES, MAX_RETRIES = (5 * MINUTE, 15 * MINUTE), 3


class Round(NamedTuple):
    id: int
    kind: str
    is_open: bool
    opened: float
    deadline: float
    extensions: int
    attempt: int  # of secure aggregation; 0 without it
    stage: str | None


class Rules:
    def __init__(self, sites: list[Site], config: dict[str, Any], seen: collections.Counter[str]) -> None:
        self.sites, self.seen = sites, seen
        self.is_masked = config.get("secure_aggregation", False)
        self.needed = max(config["min_updates"], 3 if self.is_masked else 1)
        # When each Island last declined: the round's extensions and attempt. A new one asks everybody again.
        self.declined_in: dict[str, tuple[int, int]] = {}

    def is_in_touch(self, site: Site, now: float) -> bool:
        return now - site.heard < HEARTBEAT_TIMEOUT

    def may_be_asked_again(self, site: Site, round: Round, now: float) -> bool:
        part = site.part(round.id)
        assert part.declined_at is not None
        if part.has_restarted and part.retries < MAX_RETRIES:
            return True
        return part.retries < len(PAUSES) and now - part.declined_at >= PAUSES[part.retries]

    def is_able(self, site: Site, round: Round | None, now: float) -> bool:
        """Return whether a site is present and able to train, as far as it has had a chance to say so."""
        if not self.is_in_touch(site, now):
            return False
        if round is None or site.part(round.id).declined_at is None or site.part(round.id).has_stopped:
            return True
        return self.fits(site, round) and self.may_be_asked_again(site, round, now)

    def fits(self, site: Site, round: Round) -> bool:
        """Return whether the protocol of a round can take a site in."""
        has_shared = site.part(round.id).shared_in == round.attempt
        is_awaited = round.stage == "share" and site.part(round.id).advertised_in == round.attempt
        return not round.attempt or round.stage == "advertise" or is_awaited or round.stage == "mask" and has_shared

    def is_stalled(self, round: Round, now: float) -> bool:
        willing = [
            site
            for site in self.sites
            # A site that has just lost touch may hold an offer that it has not seen.
            if site.part(round.id).declined_at is None or TICK < now - site.heard <= HEARTBEAT_TIMEOUT + TICK
        ]
        return round.kind == "train" and len(willing) < self.needed

    def note_decline(self, site: Site, round: Round) -> None:
        self.declined_in[site.name] = round.extensions, round.attempt

    def check_offer(self, site: Site, round: Round, now: float) -> None:
        """Check a task that a site has just received."""
        part = site.part(round.id)
        if part.declined_at is None:
            if part.was_dropped:
                self.seen["task returned"] += 1
            elif not part.had_task and part.idle_polls:
                self.seen["latecomer"] += 1
        elif part.has_stopped:
            self.seen["task returned after a stop"] += 1
        elif self.declined_in[site.name] == (round.extensions, round.attempt):
            part.retries += 1
            assert part.retries <= MAX_RETRIES, f"{site.name} was asked {part.retries} times after it declined"
            assert part.has_restarted or now - part.declined_at >= PAUSES[0], f"{site.name} was asked again at once"
            self.seen["retry after a restart" if part.has_restarted else "retry after a pause"] += 1

    def check_idle(self, site: Site, round: Round, now: float) -> None:
        """Check that a site which has polled in vain has nothing to contribute."""
        part = site.part(round.id)
        is_wanted = round.is_open and now < round.deadline and not part.is_accepted and self.fits(site, round)
        if part.declined_at is not None and not part.has_stopped:
            is_wanted = is_wanted and self.is_stalled(round, now) and self.may_be_asked_again(site, round, now)
        if not is_wanted or round.kind == "evaluate" and not part.had_task:
            part.idle_polls = 0
            return
        assert not part.has_task, f"{site.name} is back, and has to throw its work away"
        # The worker has a turn between two polls.
        part.idle_polls += 1
        assert part.idle_polls < 2, f"{site.name} is back, but idles"

    def check_answer(self, site: Site, round: Round | None, round_id: int, answer: dict[str, Any], now: float) -> None:
        if round and round.id == round_id and now < round.deadline:
            assert answer["status"] == "accepted", f"the finished update of {site.name} was refused: {answer}"

    def check_round(self, round: Round, now: float) -> None:
        if round.is_open and not round.attempt:
            assert now <= round.deadline + HEARTBEAT_TIMEOUT + TICK, "a round is held beyond its deadline"
            longest = (1 + round.extensions) * (ROUND_TIMEOUT + HEARTBEAT_TIMEOUT + TICK) + 2 * OUTAGE_TIMEOUT
            assert round.deadline <= round.opened + longest, "returning sites have moved the deadline"

    def check_failure(self, code: str, round: Round | None, now: float) -> None:
        """Check the failure of a session, in the round that was open before the worker's turn."""
        self.seen[code] += 1
        able = [site.name for site in self.sites if self.is_able(site, round, now)]
        if code == "dropped_out" and 2 * len(able) < len(self.sites):
            return
        problem = f"the session failed, although {able} of {len(self.sites)} sites are present and able to train"
        assert round, problem
        if self.is_masked:
            # Its thresholds are higher, and it has only so many attempts.
            is_last_attempt = round.attempt == MAX_ATTEMPTS and round.stage in ("share", "mask")
            has_declined = any(site.part(round.id).declined_at is not None for site in self.sites)
            is_hopeless = round.stage == "advertise" and round.extensions == MAX_EXTENSIONS and has_declined
            assert now >= round.opened + ROUND_TIMEOUT or is_last_attempt or is_hopeless, problem
            return
        assert code == "too_few_updates", problem
        assert sum(site.part(round.id).is_accepted for site in self.sites) < self.needed, problem
        assert now >= round.opened + (1 + MAX_EXTENSIONS) * ROUND_TIMEOUT, problem

    def check_updates(self, counted: dict[int, int]) -> None:
        """Check that each closed round has counted, and so paid, every acknowledged update once."""
        for round_id, updates in counted.items():
            accepted = sum(site.part(round_id).is_accepted for site in self.sites)
            assert updates == accepted, f"round {round_id} counts {updates} updates, but {accepted} were accepted"
