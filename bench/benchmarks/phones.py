"""Devices that one coordinator holds: Node clients poll every 20 s, and 100 of them train in each of three rounds.

The fleet doubles from 1,000 until something fails, which is then named. FEDERATED_FLEETS names other sizes.
"""

import json
import os
import select
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import numpy
import psycopg

from lib.cluster import Cluster
from lib.federation import Federation
from lib.main import Bench
from lib.report import Report, table
from lib.site import Site

TOP = Path(__file__).resolve().parents[2]
DROPPED = "SELECT count(*) FROM federated.tasks WHERE state NOT IN ('assigned', 'done')"
FIRST_DROP = """SELECT extract(epoch FROM finished_at)::float8, format('a device''s task was %s: %s', state, reason)
                FROM federated.tasks WHERE state NOT IN ('assigned', 'done') ORDER BY finished_at LIMIT 1"""
PHASES = """SELECT count(*), avg(extract(epoch FROM frozen_at - opened_at)), avg(extract(epoch FROM closed_at - frozen_at)),
                   extract(epoch FROM max(closed_at) - min(opened_at)) / count(*)
            FROM federated.rounds WHERE kind = 'train' AND state = 'closed'"""
WORKERS = "SELECT pid FROM pg_stat_activity WHERE backend_type LIKE 'federated%'"


def install_client(folder: Path) -> Path:
    """Build and install the package as an app does, and return the fleet's script beside it."""
    subprocess.run([TOP / "scripts/get", folder, "npm"], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["npm", "install", "--silent", "--no-audit", "--prefix", folder, *folder.glob("*.tgz")], check=True)
    return Path(shutil.copy(TOP / "bench/fleet.mjs", folder))


def cpu_seconds(pids: list[int]) -> float:
    """Return the CPU time of these processes and their children, including those that have exited."""
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if int(path.parent.name) in pids or int(fields[1]) in pids:
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def processes(fed: Federation, site: Site, clients: int) -> dict[str, list[int]]:
    return {
        "PostgreSQL": [int((fed.cluster.directory / "data/postmaster.pid").read_text().split()[0])],
        "of which background workers": [pid for (pid,) in fed.admin.execute(WORKERS)],
        "API server": [int((site.directory / "postgrest.group").read_text())],
        "nginx": [int((site.directory / "nginx.group").read_text())],
        "Node clients": [clients],
    }


def train(bench: Bench, fed: Federation, devices: int, watched: dict[str, list[int]]) -> str:
    """Run the session until it ends, drops a device or has taken two minutes per round, and describe its cost."""
    rounds, cohort = bench.size(3, 2), bench.size(100, 5)
    config = {"intermittent": True, "min_participants": devices, "min_updates": cohort, "participation_fraction": 1e-6}
    before = {name: cpu_seconds(pids) for name, pids in watched.items()}
    began, loads = time.monotonic(), [os.getloadavg()[0]]
    fed.value("SELECT federated_start_session('bench', id, %s, %s) FROM federated.workloads", rounds, json.dumps(config))
    while fed.value(f"SELECT finished_at IS NULL AND ({DROPPED}) = 0 FROM federated.sessions") and len(loads) < 120 * rounds:
        time.sleep(1)
        loads.append(os.getloadavg()[0])
    cpu = ", ".join(f"{name} {cpu_seconds(pids) - before[name]:.0f}" for name, pids in watched.items())
    closed, collecting, aggregating, period = (value or 0 for value in fed.admin.execute(PHASES).fetchone())
    return (f"{closed} rounds in {time.monotonic() - began:.0f} s. A round takes {period:.1f} s: {collecting:.1f} s collecting, "
            f"{aggregating:.2f} s aggregating. CPU seconds: {cpu}. Load average {numpy.mean(loads):.1f}, at most {max(loads):.1f}")


def first_failure(fed: Federation, failed_requests: list[dict[str, Any]]) -> str | None:
    failures = [(one["at"], f"a request failed: {one['text']}") for one in failed_requests]
    failures += fed.admin.execute(FIRST_DROP).fetchall()
    if failures:
        return min(failures)[1]
    status = fed.value("SELECT status FROM federated.sessions")
    return None if status == "completed" else f"the session did not complete in time, and is {status}"


def measure(bench: Bench, report: Report, script: Path, fed: Federation, site: Site, devices: int) -> str | None:
    """Measure one fleet, and return what failed first, or None."""
    workload = fed.value("SELECT name FROM federated.workloads WHERE id = %s", fed.workload(5000))
    try:
        fed.value("SELECT federated_register_group('fleet', %s)", devices)
    except psycopg.DataError as error:
        return f"the coordinator refused the group: {error.diag.message_primary}. {error.diag.message_detail}"
    token = site.directory / "group-token"
    token.touch(0o600)
    token.write_text(fed.value("SELECT federated_issue_token('fleet', 'island')"))
    command = ["node", script, f"https://127.0.0.1:{site.port}", token, workload, str(devices), str(bench.size(20, 1))]
    environment = {**os.environ, "NODE_EXTRA_CA_CERTS": str(site.ca_file)}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as fleet:
        try:
            patience = 120 + devices // 25
            if not select.select([fleet.stdout], [], [], patience)[0]:
                return f"the devices did not all join within {patience} s"
            if not fleet.stdout or fleet.stdout.readline() != "ready\n":
                return "the clients ended while they joined, with the error above"
            cost = train(bench, fed, devices, processes(fed, site, fleet.pid))
            dropped = fed.value(DROPPED)
            seen = json.loads(fleet.communicate()[0])
        finally:
            fleet.kill()
    rows = [[call, len(times), *numpy.percentile(times, [50, 99, 100]).round().astype(int)] for call, times in seen["milliseconds"].items()]
    failures = f"{dropped} dropped, {len(seen['failures'])} failed requests"
    report.note(f"{devices} devices with {site.version()}: {failures}. {cost}.\n\n"
                + table(["request", "count", "median ms", "99th percentile", "most"], rows))
    return first_failure(fed, seen["failures"])


def run(bench: Bench, report: Report) -> None:
    script = install_client(bench.work / "fleet")
    held = 0
    sizes = os.environ.get("FEDERATED_FLEETS", bench.size("1000 2000 4000 8000 16000 32000 64000 128000", "20"))
    for devices in map(int, sizes.split()):
        with Cluster(bench.work / f"phones-{devices}") as cluster:
            fed = Federation(cluster, bench.work, 0)
            with Site(fed) as site:
                failure = measure(bench, report, script, fed, site, devices)
        print(f"phones: {devices} devices: {failure or 'held'}", file=sys.stderr, flush=True)
        if failure:
            report.note(f"With {devices} devices, this failed first: {failure}")
            break
        held = devices
    report.ratio("devices held", held, bench.size(1000, 20))
