"""WAL and transaction IDs of the calls of 2,000 devices, without the full-page images that follow a checkpoint."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from lib.cluster import Cluster
from lib.devices import DELTA, App, Claims
from lib.federation import PATIENCE, Federation
from lib.main import Bench
from lib.report import Report, table

POSITION = """SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint,
                     pg_snapshot_xmax(pg_current_snapshot())::text::bigint"""
DRAWN = """SELECT array_agg(host_id) FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
           WHERE t.round_id = %s"""


class Meter:
    """Measures the whole server, whose worker is off."""

    def __init__(self, fed: Federation) -> None:
        self.fed = fed
        self.costs: dict[str, tuple[float, float]] = {}

    @contextmanager
    def measuring(self, name: str, count: int) -> Iterator[None]:
        # A heartbeat is written at most once a second.
        time.sleep(1.1)
        wal_before, ids_before = self.fed.wait(POSITION)
        yield
        wal, ids = self.fed.wait(POSITION)
        self.costs[name] = ((wal - wal_before) / count, (ids - ids_before) / count)


def measure_polls(meter: Meter, app: App, devices: list[Claims]) -> None:
    """Poll three times, because pages are pruned only once they have filled up."""
    admin = app.fed.admin
    for _ in range(3):
        with meter.measuring("poll, not paced", len(devices)):
            for device in devices:
                app.gateway.call(device, "check_in", app.name)
    admin.execute("ALTER SYSTEM SET federated.poll_rate = 1")
    admin.execute("SELECT pg_reload_conf()")
    for _ in range(3):
        admin.execute("UPDATE federated.heartbeats SET due_at = now()")
        with meter.measuring("poll, paced", len(devices)):
            for device in devices:
                app.gateway.call(device, "check_in", app.name)


def measure_round(meter: Meter, app: App, devices: dict[str, Claims], cohort: int) -> None:
    fed = app.fed
    with meter.measuring("start of a session, per device", len(devices)):
        session = app.start(10, cohort, heartbeat_timeout=PATIENCE)
        round_id = fed.advance_to(session, "open")
    for _ in range(2):
        with meter.measuring(f"round, per update of {len(DELTA):,} bytes", cohort):
            for name in fed.value(DRAWN, round_id):
                app.gateway.perform(devices[name], app.gateway.call(devices[name], "next_task"))
            fed.advance_to(session, "aggregating")
            round_id = fed.advance_to(session, "open")
            fed.admin.execute("SELECT federated.maintain()")
    fed.discard(session)


def run(bench: Bench, report: Report) -> None:
    count, cohort = bench.size((2000, 100), (200, 20))
    settings = dict.fromkeys(["autovacuum", "fsync", "full_page_writes", "federated__worker"], "off")
    with Cluster(bench.work / "wal", federated__island_timeout=PATIENCE, federated__poll_rate=0, **settings) as cluster:
        meter = Meter(fed := Federation(cluster, cluster.directory, 3))
        app = App(fed)
        with meter.measuring("enrollment", count):
            devices = {f"app.{number}": app.enroll(f"app.{number}") for number in range(count)}
        with meter.measuring("renewal of a token", count):
            for name in devices:
                app.gateway.call(app.group, "device_token", name, app.name, 100, "1 day")
        measure_round(meter, app, devices, cohort)
        measure_polls(meter, app, list(devices.values()))
    rows = [[name, f"{wal:,.0f}", f"{ids:.2f}"] for name, (wal, ids) in meter.costs.items()]
    report.note("costs of each call\n\n" + table(["", "bytes of WAL", "transaction IDs"], rows))
    report.ratio("195 bytes over the WAL of a paced poll", 195 / meter.costs["poll, paced"][0], 1)
