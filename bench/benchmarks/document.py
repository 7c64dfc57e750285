"""Measures the server's CPU time for the document of a session with three sites, beside an indexed SELECT."""

import statistics
import subprocess
import time
from collections.abc import Callable

from lib.cluster import Cluster
from lib.devices import App, cpu_seconds
from lib.federation import FED, PATIENCE, Federation
from lib.main import Bench
from lib.report import Report, table

# Enrolling and training so many devices would take an hour, so this writes their rows into a finished session.
ADD_DEVICES = """
WITH a AS (INSERT INTO federated.accounts (kind, holder)
           SELECT 'island', 'app.' || generate_series(1, %(count)s::integer) RETURNING *),
i AS (INSERT INTO federated.islands (host_id, account_id, group_name, registered_at)
      SELECT holder, id, 'app', '2020-01-01' FROM a RETURNING id),
c AS (INSERT INTO federated.consents (island_id, workload_id) SELECT id, %(workload)s FROM i),
u AS (INSERT INTO federated.updates (round_id, island_id, state, digest)
      SELECT (SELECT min(id) FROM federated.rounds WHERE session_id = %(session)s), id, 'accepted', sha256('') FROM i)
UPDATE federated.model_versions
SET provenance = provenance || jsonb_build_object('participants', %(count)s::integer, 'updates', %(count)s::integer)
WHERE session_id = %(session)s"""
WATCHER = "SELECT max(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND backend_start > %s"


def train(app: App, rounds: int, tasks: int) -> str:
    """Start a session, and let each site perform so many tasks."""
    session = str(app.fed.start(app.sites_workload, 3, rounds, make_current="always"))
    for _ in range(tasks):
        app.fed.advance_to(session, "open")
        for site in app.sites:
            app.gateway.perform(site, app.gateway.call(site, "next_task"))
        while app.fed.value("SELECT federated.advance(%s)", session):
            pass
    return session


def milliseconds(pid: int, call: Callable[[], object], repeats: int) -> float:
    costs = []
    for _ in range(repeats):
        start = cpu_seconds(pid)
        call()
        costs.append(cpu_seconds(pid) - start)
    return 1000 * statistics.median(costs)


def watcher_load(fed: Federation, session: str, seconds: int) -> float:
    """Return the share of a core that a watcher takes at the server, once it has waited for as long."""
    now = fed.value("SELECT now()")
    command = [FED, "session", "watch", session]
    with subprocess.Popen(command, env=fed.cluster.environment(), stdout=subprocess.DEVNULL) as watcher:
        try:
            (pid,) = fed.wait(f"{WATCHER} HAVING count(*) > 0", now)
            time.sleep(seconds)
            start = cpu_seconds(pid)
            time.sleep(seconds)
            return (cpu_seconds(pid) - start) / seconds
        finally:
            watcher.kill()


def run(bench: Bench, report: Report) -> None:
    devices, repeats, seconds = bench.size((100_000, 200, 60), (6000, 20, 2))
    settings = dict.fromkeys(["autovacuum", "fsync", "federated__worker"], "off")
    with Cluster(bench.work / "document", federated__island_timeout=PATIENCE, **settings) as cluster:
        app = App(fed := Federation(cluster, cluster.directory, 3))
        first, finished, running = train(app, 1, 2), train(app, 2, 3), train(app, 10, 2)

        def cost(query: str, session: str) -> float:
            return milliseconds(fed.admin.info.backend_pid, lambda: fed.value(query, session), repeats)

        document = "SELECT federated_session(%s::uuid)"
        select = cost("SELECT status FROM federated.sessions WHERE id = %s", running)
        active, alone = cost(document, running), cost(document, finished)
        load = watcher_load(fed, running, seconds)
        fed.admin.execute("SET session_replication_role = replica")
        fed.admin.execute(ADD_DEVICES, {"count": devices, "workload": app.sites_workload, "session": first})
        fed.admin.execute("RESET session_replication_role; ANALYZE")
        with_fleet = cost(document, finished)
    costs = {"an indexed SELECT": select, "a running session": active, "a finished session": alone}
    costs[f"the same, if {devices:,} devices trained its base"] = with_fleet
    rows = [[name, f"{value:.2f}", f"{value / select:.0f}"] for name, value in costs.items()]
    report.note("costs of each call\n\n" + table(["", "CPU ms", "SELECTs"], rows))
    report.note(f"a watcher takes {load:.2%} of a core while nothing changes")
    report.ratio("a finished session's document alone, over that with the devices", alone / with_fleet, 0.5)
