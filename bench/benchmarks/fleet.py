"""100,000 paced devices train 20 rounds of 100, while three sites train another workload and the dashboard is open.

Every device enrolls through its group. Then it stays online, and returns when it is told to.
Timeouts are the defaults.
"""

import heapq
import statistics
import sys
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from lib.cluster import Cluster
from lib.devices import App, Claims, Gateway
from lib.federation import Federation
from lib.main import Bench
from lib.report import Report
from lib.timing import seconds_of

POLL_SECONDS = 20


class Fleet:
    """Makes the calls of all devices in the order of their times."""

    def __init__(self, app: App) -> None:
        self.app = app
        self.devices: list[Claims] = []
        self.queue: list[tuple[float, int]] = []
        self.delays: list[float] = []

    def serve_due(self) -> None:
        now = time.monotonic()
        while self.queue[0][0] <= now:
            due, number = self.queue[0]
            answer = self.app.gateway.call(self.devices[number], "check_in", self.app.name)
            self.delays.append(time.monotonic() - due)
            if answer["task"]:
                self.app.gateway.perform(self.devices[number], answer["task"])
            heapq.heapreplace(self.queue, (time.monotonic() + (answer["return_in"] or POLL_SECONDS), number))

    def enroll(self, count: int) -> list[float]:
        """Return the seconds that each enrollment took."""
        seconds = []
        for number in range(count):
            began = time.monotonic()
            self.devices.append(self.app.enroll(f"app.{number}"))
            seconds.append(time.monotonic() - began)
            if len(seconds) % (count // 20) == 0:
                print(f"fleet: {len(seconds):,} devices enrolled in {sum(seconds):.0f} s", file=sys.stderr)
        return seconds

    def go_online(self) -> None:
        for number in range(len(self.devices)):
            heapq.heappush(self.queue, (time.monotonic(), number))
            self.serve_due()


def train_sites(app: App, done: threading.Event) -> list[float]:
    """Run a round of the three sites every second, and return the time from its first request to the next task."""
    gateway, seconds = Gateway(app.fed), []
    while not done.wait(1):
        began = time.monotonic()
        for site in app.sites:
            gateway.perform(site, gateway.call(site, "next_task"))
        while not gateway.call(app.sites[0], "next_task") and not done.is_set():
            time.sleep(0.01)
        seconds.append(time.monotonic() - began)
    return seconds


def watch(app: App, session: str, done: threading.Event) -> tuple[dict[str, list[float]], int]:
    """Ask what three open pages ask, at their intervals. Return each call's seconds, and the largest response."""
    calls = {"session_overview": (1, [session]), "island_overview": (2, []), "health": (5, [])}
    calls["workload_overview"] = (5, [str(app.workload)])
    gateway, seconds, largest, tick = Gateway(app.fed), defaultdict(list), 0, 0
    while not done.wait(2):
        for name, (every, arguments) in calls.items():
            if tick % every == 0:
                began = time.monotonic()
                largest = max(largest, len(str(gateway.call(app.admin, name, *arguments))))
                seconds[name].append(time.monotonic() - began)
        tick += 1
    return seconds, largest


def train(app: App, fleet: Fleet, rounds: int, cohort: int, report: Report) -> str:
    fed, done = app.fed, threading.Event()
    fed.wait_for_round(fed.start(app.sites_workload, 3, 100_000), 1)
    with ThreadPoolExecutor() as pool:
        try:
            sites = pool.submit(train_sites, app, done)
            session = app.start(rounds, cohort)
            dashboard = pool.submit(watch, app, session, done)
            while fed.value("SELECT finished_at IS NULL FROM federated.sessions WHERE id = %s", session):
                fleet.serve_due()
                time.sleep(0.05)
        finally:
            done.set()
    report.figure("a round of the three sites", sites.result())
    seconds, largest = dashboard.result()
    for name, values in seconds.items():
        report.figure(f"dashboard: {name}", values)
    report.note(f"the dashboard's largest response: {largest / 1000:.0f} kB")
    return session


def run(bench: Bench, report: Report) -> None:
    devices, rounds, cohort, rate = bench.size((100_000, 20, 100, 200), (2000, 1, 10, 20))
    with Cluster(bench.work / "fleet", shared_buffers="512MB", federated__poll_rate=rate) as cluster:
        fed = Federation(cluster, cluster.directory, 3)
        fleet = Fleet(app := App(fed))
        enrollments = fleet.enroll(devices)
        report.figure("enrollment, first tenth", enrollments[: devices // 10])
        report.figure("enrollment, last tenth", enrollments[-devices // 10 :])
        report.figure("all devices come online", [seconds_of(fleet.go_online)])
        fleet.delays, began = [], time.monotonic()
        session = train(app, fleet, rounds, cohort, report)
        seconds, document = time.monotonic() - began, fed.value("SELECT federated_session(%s)", session)
        dropped = fed.value("SELECT count(*) FROM federated.tasks WHERE state = 'dropped'")
    report.figure("from a device's time to its answer", fleet.delays)
    updates = [one["updates"] for one in document["rounds"] if one["kind"] == "train"]
    report.note(
        f"{len(document['participants']):,} participants, {len(updates)} rounds of {statistics.mean(updates):g} in"
        f" {seconds:.0f} s, {len(fleet.delays) / seconds:.0f} polls a second, {dropped} tasks dropped"
    )
    if document["status"] != "completed" or dropped:
        raise RuntimeError(f"the session is {document['status']}, and {dropped} tasks were dropped")
    report.ratio("share of the fleet that joined", len(document["participants"]) / devices, 1)
