"""Measures the server CPU time of the coordinator's bookkeeping, in indexed SELECTs of the same run.

All devices are online and unpaced, which is the costliest case. Most are copies of one; bench/run fleet enrolls them.
"""

import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from lib.cluster import Cluster
from lib.devices import App, Claims, cpu_seconds
from lib.federation import PATIENCE, Federation

SLOWDOWN, SELECT = "sites' round beside the sleeping fleet, over alone", "a SELECT, in microseconds"
SETTINGS = {"shared_buffers": "512MB", "autovacuum": "off", "max_parallel_workers_per_gather": 0}
ENROLLED, COHORT = 100, 10
COPIES = """
    WITH accounts AS (INSERT INTO federated.accounts (kind, holder)
                      SELECT 'island', 'app.copy' || generate_series(1, %(count)s::integer) RETURNING id, holder),
    islands AS (INSERT INTO federated.islands (host_id, account_id, group_name)
                SELECT holder, id, 'app' FROM accounts RETURNING id),
    devices AS (INSERT INTO federated.devices SELECT id, %(workload)s, 100 FROM islands),
    consents AS (INSERT INTO federated.consents SELECT id, %(workload)s FROM islands)
    INSERT INTO federated.heartbeats SELECT id, now(), 'bench' FROM islands"""
DRAWN = """SELECT array_agg(host_id) FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
           WHERE t.round_id = %s"""


class Survey:
    """Collects the CPU time that the worker and the devices' connection spend on each operation."""

    def __init__(self, fed: Federation, devices: int) -> None:
        self.fed, self.app, self.devices = fed, App(fed), devices
        self.gateway = self.app.gateway
        self.worker = fed.wait("SELECT worker_pid FROM federated.worker_status() WHERE state = 'idle'")[0]
        self.seconds: dict[str, list[float]] = defaultdict(list)
        fed.admin.execute(COPIES, {"count": devices - ENROLLED, "workload": self.app.workload})
        fed.admin.execute("""CREATE TABLE keyed AS SELECT n, n::text AS value FROM generate_series(1, 10000) n;
            ALTER TABLE keyed ADD PRIMARY KEY (n); GRANT SELECT ON keyed TO PUBLIC;
            SELECT federated_grant_credits('postgres', 100000, 'benchmark')""")
        self.gateway.connection.pgconn.prepare(b"floor", b"SELECT value FROM keyed WHERE n = $1")
        self.vacuum("islands", "accounts", "devices", "consents", "heartbeats")

    def vacuum(self, *tables: str) -> None:
        """Do what autovacuum would, but between two measurements."""
        self.fed.admin.execute("VACUUM ANALYZE " + ", ".join(f"federated.{name}" for name in tables))

    def clock(self) -> float:
        self.fed.wait("SELECT 1 FROM federated.worker_status() WHERE state = 'idle'")
        return cpu_seconds(self.worker) + cpu_seconds(self.gateway.connection.info.backend_pid)

    @contextmanager
    def timing(self, name: str, count: int = 1) -> Iterator[None]:
        before = self.clock()
        yield
        self.seconds[name].append((self.clock() - before) / count)

    def work(self, claims: Claims) -> None:
        self.gateway.perform(claims, self.gateway.call(claims, "next_task"))

    def go_offline(self) -> None:
        self.fed.admin.execute("""UPDATE federated.heartbeats SET last_seen = now() - interval '2 days'
                                  WHERE island_id IN (SELECT island_id FROM federated.devices)""")

    def drawn(self, session: str, number: int) -> list[Claims]:
        return [self.app.enroll(name) for name in self.fed.value(DRAWN, self.fed.wait_for_round(session, number))]

    def fleet_round(self, session: str, number: int, enrolled: list[Claims]) -> None:
        last, *others = drawn = self.drawn(session, number)
        idle = [one for one in enrolled if one["sub"] not in {device["sub"] for device in drawn}]
        # A heartbeat is written at most once a second.
        time.sleep(1.1)
        with self.timing("select", 1000):
            for key in range(1000):
                self.gateway.connection.pgconn.exec_prepared(b"floor", [b"%d" % (key * 7)])
        with self.timing("idle poll", len(idle)):
            for device in idle:
                self.gateway.call(device, "next_task")
        with self.timing("update", len(others)):
            for device in others:
                self.work(device)
        with self.timing("next round, per device", self.devices):
            self.work(last)
            self.fed.wait_for_round(session, number + 1)
        with self.timing("document, per device", self.devices):
            self.gateway.call(self.app.admin, "session", session)

    def sites_rounds(self, name: str, session: str, first: int) -> None:
        for number in range(first, first + 9):
            self.fed.wait_for_round(session, number)
            with self.timing(name):
                for site in self.app.sites:
                    self.work(site)
                self.fed.wait_for_round(session, number + 1)

    def costs(self, config: dict[str, Any]) -> dict[str, float]:
        enrolled = []
        for number in range(ENROLLED):
            with self.timing("enrollment"):
                enrolled.append(self.app.enroll(f"app.{number}"))
        sites = self.fed.start(self.app.sites_workload, 3, 100)
        self.sites_rounds("alone", sites, 1)
        with self.timing("start, per device", self.devices):
            session = self.app.start(10, COHORT, heartbeat_timeout=PATIENCE, **config)
            self.fed.wait_for_round(session, 1)
        self.vacuum("participants", "events")
        for number in (1, 2, 3):
            self.fleet_round(session, number, enrolled)
        decliner = self.drawn(session, 4)[0]
        self.go_offline()
        self.gateway.call(decliner, "decline_task", self.fed.wait_for_round(session, 4), "battery")
        self.sites_rounds("beside", sites, 10)
        usual = {name: statistics.median(values) for name, values in self.seconds.items()}
        select, slowdown = usual.pop("select"), usual.pop("beside") / usual.pop("alone")
        figures = {name: seconds / select for name, seconds in usual.items()}
        return figures | {SLOWDOWN: slowdown, SELECT: select * 1e6}


@contextmanager
def surveying(folder: Path, devices: int) -> Iterator[Survey]:
    with Cluster(folder, federated__island_timeout=PATIENCE, **SETTINGS) as cluster:
        yield Survey(Federation(cluster, cluster.directory, 3), devices)
