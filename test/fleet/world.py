"""Two fleets in two databases and three sites share a server. This module takes the workers' turns."""

import collections
import json
import random

from database import Database
from islands import Fleet, Sites
from locks import Transactions
from sessions import COMMON, STAGE_TIMEOUT, TICK, Session

SLEEPERS = 5000
# The most rows and buffers that a call may read: a constant, and more for each Island of the workloads that it serves.
FIXED_WORK, WORK_PER_ISLAND = 1000, 40
SAMPLED = {"intermittent": True, "min_participants": 3, "participation_fraction": 1e-6}
COHORT = {"min_participants": 3, "max_participants": 5}
MASKED = {"secure_aggregation": True, "secagg_mode": "semi_honest", "secagg_sample_cap": 500}
# The rounds and the config of each kind of session.
FLEET_SESSIONS = {
    "intermittent": (2, {**SAMPLED, "min_updates": 3}),
    "buffered": (2, {"intermittent": True, "min_participants": 3, "buffer_size": 2, "max_concurrency": 3}),
    "closed": (1, {**SAMPLED, "min_updates": 2, "max_participants": 4, "allow_join": False}),
    "too few": (1, {**SAMPLED, "min_participants": 1000, "min_updates": 3}),
    "fixed cohort": (2, {"min_participants": 3, "min_updates": 2, "participation_fraction": 0.1}),
    "grace": (1, {**COHORT, "min_updates": 1, "grace": 22}),
}
SITE_SESSIONS = {
    "plain": (1, {"min_participants": 3}),
    "secure aggregation": (1, {"min_participants": 3, **MASKED, "secagg_advertise_timeout": STAGE_TIMEOUT}),
    "experiment": (1, {"min_participants": 3, "base_version": "1", "islands": ["north", "south", "west"]}),
}
GO_OFFLINE = """UPDATE federated.heartbeats SET last_seen = now() - interval '2 days'
                WHERE island_id IN (SELECT island_id FROM federated.devices WHERE workload_id = %s)"""
ACTIVE = """SELECT count(*) FILTER (WHERE queued_after IS NULL), count(*) FILTER (WHERE queued_after IS NOT NULL)
            FROM federated.sessions WHERE finished_at IS NULL"""


class World:
    def __init__(self, clock, seed):
        # Pacing's queues outlive the databases of the last seed.
        clock.advance(3600)
        self.clock, self.random, self.seen = clock, random.Random(seed), collections.Counter()
        self.history, self.pending_disturbances = [], []
        self.databases = main, other = Database("main"), Database("other")
        self.app, self.few, self.sites = Fleet(self, main, "app", 40), Fleet(self, other, "few", 5), Sites(self, main)
        self.workloads = [self.app, self.few, self.sites]
        self.plans = {fleet: self.shuffled(FLEET_SESSIONS) for fleet in (self.app, self.few)}
        self.plans[self.sites] = [*SITE_SESSIONS, "validation"]
        self.transactions = Transactions(self.app)

    def shuffled(self, items):
        return self.random.sample(list(items), len(items))

    def note(self, text):
        self.history.append(f"{self.clock.now:.1f} {text}")

    def play(self):
        """Go on until each workload has had a session of each kind."""
        self.analyze()
        self.add_sleepers()
        while any(self.plans.values()) or any(workload.session for workload in self.workloads):
            self.clock.advance(TICK)
            for workload in self.workloads:
                workload.serve_due()
                if not workload.session and self.plans[workload] and self.random.random() < 0.1:
                    self.start_session(workload, self.plans[workload].pop(0))
            if self.random.random() < 0.1:
                self.disturb()
            for database in self.databases:
                self.take_turn(database)

    def play_paced_silence(self):
        """Let a device die with its task while all others are sent away. Chance seldom makes a whole fleet silent."""
        few = self.few
        few.session = session = Session(few, "silence", 1, {**SAMPLED, "min_updates": 3})
        session.has_victim = True
        self.take_turn(few.database)
        victim, *others = session.holders()
        few.poll(victim)
        victim.is_alive = False
        for device in others:
            few.poll(device)
            few.submit(device)
        few.get_paced()
        for device in few.living():
            device.wakes = device.due
        while few.session:
            self.clock.advance(TICK)
            few.serve_due()
            self.take_turn(few.database)

    def add_sleepers(self):
        """Let a large fleet start a session while the statistics are those of small tables, and then go to sleep."""
        database = self.app.database
        fleet = Fleet(self, database, "asleep", 0)
        database.add_copies(fleet.name, fleet.id, SLEEPERS)
        session_id = database.call("start_session", "asleep", fleet.id, 1, {**SAMPLED, "min_updates": 3})
        steps = [self.measure(database, f"federated.advance('{session_id}')", SLEEPERS)[0] for _ in range(3)]
        assert "round_opened" in steps, f"the large fleet does not start: {steps}"
        database.call("cancel_session", session_id)
        database.run(GO_OFFLINE, fleet.id)

    def disturb(self):
        """Cause each kind of disturbance once before any is repeated."""
        locks = self.transactions
        kinds = [self.analyze, self.churn, self.renewals, locks.suspension, locks.batches, locks.heartbeat]
        self.pending_disturbances = self.pending_disturbances or self.shuffled(kinds)
        disturbance = self.pending_disturbances.pop()
        self.note(disturbance.__name__)
        self.seen[disturbance.__name__] += 1
        disturbance()

    def analyze(self):
        for database in self.databases:
            database.vacuum()

    def churn(self):
        """Replace a device, unless a closed cohort depends on it."""
        session = self.app.session
        cohort = session.participants if session and session.is_intermittent and not session.admits_newcomers else ()
        self.app.replace(self.random.choice([one for one in self.app.living() if one.name not in cohort]))

    def renewals(self):
        for device in self.random.sample(self.app.living(), 5):
            self.app.renew_token(device)

    def start_session(self, workload, kind):
        self.note(f"{workload.name}: start {kind}")
        if kind == "validation":
            query = "SELECT federated_start_validation(federated_find_version(%s, 2), 'folds', 5, config => %s)"
            workload.database.run(query, workload.id, json.dumps(COMMON))
            return
        if workload is self.sites:
            workload.get_paced()
        elif workload is self.few:
            # Polling faster than its share gets the whole fleet sent away at once, and nobody is heard for a while.
            workload.poll_seconds = self.random.choice([TICK, TICK, 8 * TICK])
        workload.session = Session(workload, kind, *(FLEET_SESSIONS | SITE_SESSIONS)[kind])

    def take_turn(self, database):
        workloads = [workload for workload in self.workloads if workload.database is database]
        islands = sum(len(workload.islands) for workload in workloads)
        sessions = {str(workload.session.id): workload.session for workload in workloads if workload.session}
        self.measure(database, "federated.worker_seen()", islands)
        # Session ids are random, so they must not decide the order.
        for session_id in sorted(self.due_sessions(database, islands), key=lambda one: [*sessions, one].index(one)):
            self.take_steps(session_id, sessions.get(session_id))
        for session in sessions.values():
            session.read()
            session.check_turn()
            if session.has_ended():
                self.measure(database, f"federated_session('{session.id}')", len(session.workload.islands))
                session.workload.session = None

    def due_sessions(self, database, islands):
        running, queued = database.run(ACTIVE)[0]
        due, work = self.measure(database, "string_agg(session_id::text, ' ') FROM federated.agenda()", islands)
        assert work.plans <= running + 1, f"{work.plans} sessions were planned, but {running} run and {queued} wait"
        if queued > 2:
            self.seen["queued parts"] += 1
        return (due or "").split()

    def take_steps(self, session_id, session):
        """Take the steps that are due. Without a session, they are those of a part of the sites' validation."""
        workload = session.workload if session else self.sites
        for _ in range(10):
            step, _ = self.measure(workload.database, f"federated.advance('{session_id}')", len(workload.islands))
            if step is None:
                return
            self.note(f"{workload.name}: {step}")
            if session:
                session.check_step(step)
            if session and session.status == "recruiting" and workload is self.app:
                # In a large fleet, somebody arrives during every step.
                self.app.arrive()
                return
        raise AssertionError("the steps do not end")

    def measure(self, database, call, islands):
        """Return the result and the work of a call, which may depend only on this number of Islands."""
        result, work = database.measure(f"SELECT {call}")
        most = FIXED_WORK + WORK_PER_ISLAND * islands
        assert max(work.rows, work.buffers) <= most, f"{call} took {work} for {islands} Islands, but may take {most}"
        return result, work

    def close(self):
        for database in self.databases:
            database.drop()
