"""Two fleets in two databases and three sites share a server. This module takes the workers' turns."""

import collections
import random

from database import Database
from islands import POLL_SECONDS, Fleet, Sites
from locks import Transactions
from sessions import COMMON, TICK, Session

SLEEPERS = 3000
SAMPLED = {"intermittent": True, "min_participants": 3, "participation_fraction": 1e-6}
# The rounds and the config of each kind of session.
FLEET_SESSIONS = {
    "intermittent": (2, {**SAMPLED, "min_updates": 3}),
    "grace": (1, {**SAMPLED, "min_updates": 2, "participation_fraction": 1, "grace": 20}),
    "buffered": (2, {"intermittent": True, "min_participants": 3, "buffer_size": 2, "max_concurrency": 3}),
    "closed": (1, {**SAMPLED, "min_updates": 2, "max_participants": 4, "allow_join": False}),
    "fixed cohort": (1, {"min_participants": 3, "max_participants": 5, "min_updates": 2}),
    "too few": (1, {**SAMPLED, "min_participants": 1000, "min_updates": 3}),
}
SITE_SESSIONS = {
    "plain": (1, {"min_participants": 3}),
    "experiment": (1, {"min_participants": 3, "base_version": "1", "islands": ["north", "south", "west"]}),
}
ACTIVE = """SELECT count(*) FILTER (WHERE queued_after IS NULL), count(*) FILTER (WHERE queued_after IS NOT NULL)
            FROM federated.sessions WHERE finished_at IS NULL"""


class World:
    def __init__(self, clock, seed):
        self.clock, self.random, self.seen = clock, random.Random(seed), collections.Counter()
        self.history = collections.deque(maxlen=25)
        self.most_work = collections.Counter()
        self.databases = main, other = Database("main"), Database("other")
        self.app, self.few, self.sites = Fleet(self, main, "app", 50), Fleet(self, other, "few", 5), Sites(self, main)
        Fleet(self, main, "asleep", 0).add_sleepers(SLEEPERS)
        self.workloads = [self.app, self.few, self.sites]
        self.plans = {fleet: self.random.sample(list(FLEET_SESSIONS), 6) for fleet in (self.app, self.few)}
        self.plans[self.sites] = [*SITE_SESSIONS, "validation"]
        self.transactions = Transactions(self.app)

    def play(self):
        """Go on until each workload has had a session of each kind."""
        disturbances = []
        while any(self.plans.values()) or any(workload.session for workload in self.workloads):
            self.clock.advance(TICK)
            for workload in self.workloads:
                workload.serve_due()
                if not workload.session and self.plans[workload] and self.random.random() < 0.1:
                    self.start_session(workload, self.plans[workload].pop(0))
            if self.random.random() < 0.1:
                disturbances = disturbances or self.random.sample(self.disturbances(), len(self.disturbances()))
                disturb = disturbances.pop()
                self.history.append(f"{self.clock.now:.1f} {disturb.__name__}")
                self.seen[disturb.__name__] += 1
                disturb()
            for database in self.databases:
                self.take_turn(database)

    def disturbances(self):
        locks = self.transactions
        return [self.analyze, self.churn, self.renewals, locks.suspension, locks.batches, locks.heartbeat]

    def analyze(self):
        for database in self.databases:
            database.vacuum()

    def churn(self):
        cohort = self.app.session.participants if self.app.session and not self.app.session.admits_newcomers else ()
        self.app.replace(self.random.choice([one for one in self.app.living() if one.name not in cohort]))

    def renewals(self):
        for device in self.random.sample(self.app.living(), 5):
            self.app.renew_token(device)

    def start_session(self, workload, kind):
        self.history.append(f"{self.clock.now:.1f} {workload.name}: start {kind}")
        if kind == "validation":
            query = "SELECT federated_start_validation(federated_find_version(%s, 2), 'folds', 5, config => %s)"
            workload.database.run(query, workload.id, str(COMMON).replace("'", '"'))
            return
        if workload is self.few:
            # Polling faster than its share gets the whole fleet sent away at once, and nobody is heard for a while.
            workload.poll_seconds = self.random.choice([TICK, TICK, 2 * POLL_SECONDS - 2 * TICK])
        workload.session = Session(workload, kind, *(FLEET_SESSIONS | SITE_SESSIONS)[kind])

    def take_turn(self, database):
        workloads = [workload for workload in self.workloads if workload.database is database]
        sessions = {str(workload.session.id): workload.session for workload in workloads if workload.session}
        busy = [session.workload for session in sessions.values()]
        running, queued = database.run(ACTIVE)[0]
        self.check_work("turn", database.measure("SELECT federated.worker_seen()")[1], busy)
        due, work = database.measure("SELECT string_agg(session_id::text, ' ') FROM federated.agenda()")
        self.check_work("agenda", work, busy)
        assert work.plans <= running + 1, f"{work.plans} sessions were planned, but {running} run and {queued} are queued"
        self.seen["queued parts"] += queued > 2
        for session_id in (due or "").split():
            self.take_steps(database, session_id, sessions.get(session_id))
        for session in sessions.values():
            session.read()
            session.check_turn()
            if session.has_ended():
                _, work = database.measure(f"SELECT federated_session('{session.id}')")
                self.check_work("document", work, [session.workload])
                session.workload.session = None

    def take_steps(self, database, session_id, session):
        """Take the steps that are due. Without a session, they are those of a part of the sites' validation."""
        workload = session.workload if session else self.sites
        for _ in range(10):
            step, work = database.measure(f"SELECT federated.advance('{session_id}')")
            self.check_work("step", work, [workload])
            if step is None:
                return
            self.history.append(f"{self.clock.now:.1f} {workload.name}: {step}")
            if session:
                session.check_step(step)
            if session and session.status == "recruiting" and workload is self.app:
                # In a large fleet, somebody arrives during every step.
                self.app.arrive()
                return
        raise AssertionError("the steps do not end")

    def check_work(self, name, work, workloads):
        islands = sum(len(workload.islands) for workload in workloads)
        key = name, islands // 10 * 10
        self.most_work[key] = max(self.most_work.get(key, (0, 0))[0], work.rows), max(self.most_work.get(key, (0, 0))[1], work.buffers)

    def close(self):
        for database in self.databases:
            database.drop()
