"""100,000 paced devices train 20 rounds of 100 while a tenth of them is replaced, beside three sites and a dashboard.

Every device enrolls through its group. Then it returns when it is told to, until it dies without notice.
FEDERATED_FLEETS names another size. There is one round for every 5,000 devices.
"""

import heapq
import math
import os
import random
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

POLL_SECONDS, HEARTBEAT_TIMEOUT, DEVICES_PER_ROUND = 20, 30, 5000
# The worker may be busy with another step when a timeout passes.
TOLERANCE_SECONDS = 2
DROPPED = """
    SELECT i.host_id, extract(epoch FROM t.finished_at - greatest(h.last_seen, h.due_at, t.assigned_at))::float8
    FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id JOIN federated.heartbeats h USING (island_id)
    WHERE t.state = 'dropped'"""


class Fleet:
    """Makes the calls of all devices in the order of their times."""

    def __init__(self, app: App) -> None:
        self.app, self.random = app, random.Random(1)
        # The dead keep their places in the first group, which is full.
        self.newcomers = app.add_group("new")
        self.devices: list[Claims] = []
        self.queue: list[tuple[float, int]] = []
        self.delays: list[float] = []
        self.dead: set[str] = set()
        self.rounds_with_death: set[int] = set()
        self.dropped: dict[str, float] = {}  # the seconds for which a round waited after the device's time

    def serve_due(self) -> None:
        now = time.monotonic()
        while self.queue[0][0] <= now:
            due, number = heapq.heappop(self.queue)
            if self.devices[number]["sub"] not in self.dead:
                self.poll(number, due)

    def poll(self, number: int, due: float) -> None:
        device = self.devices[number]
        answer = self.app.gateway.call(device, "check_in", self.app.name)
        self.delays.append(time.monotonic() - due)
        task = answer["task"]
        if task and task["round_id"] not in self.rounds_with_death:
            # In each round, the first device to fetch its task dies with it.
            self.rounds_with_death.add(task["round_id"])
            self.replace(device)
        elif task:
            self.app.gateway.perform(device, task)
        heapq.heappush(self.queue, (time.monotonic() + (answer["return_in"] or POLL_SECONDS), number))

    def replace(self, device: Claims) -> None:
        if device["sub"] not in self.dead:
            self.dead.add(device["sub"])
            heapq.heappush(self.queue, (time.monotonic(), len(self.devices)))
            self.devices.append(self.app.enroll(f"new.{len(self.devices)}", self.newcomers))

    def serve_session(self, session: str, rounds: int) -> None:
        """Serve until the session ends, and replace a tenth of the devices evenly over its shortest duration."""
        fed, began, tenth = self.app.fed, time.monotonic(), len(self.devices) // 10
        while fed.value("SELECT finished_at IS NULL FROM federated.sessions WHERE id = %s", session):
            self.serve_due()
            progress = min((time.monotonic() - began) / (rounds * POLL_SECONDS), 1)
            # Deaths come in small batches, so that the living are not kept waiting.
            for _ in range(min(int(tenth * progress) - len(self.dead), 10)):
                self.replace(self.random.choice(self.devices))
            # A dropped task is assigned again if its device returns, so the end would be too late to look.
            self.dropped = dict(fed.admin.execute(DROPPED)) | self.dropped
            time.sleep(0.05)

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
            session = app.start(rounds, cohort, heartbeat_timeout=HEARTBEAT_TIMEOUT)
            dashboard = pool.submit(watch, app, session, done)
            fleet.serve_session(session, rounds)
        finally:
            done.set()
    report.figure("a round of the three sites", sites.result())
    seconds, largest = dashboard.result()
    for name, values in seconds.items():
        report.figure(f"dashboard: {name}", values)
    report.note(f"the dashboard's largest response: {largest / 1000:.0f} kB")
    return session


def run(bench: Bench, report: Report) -> None:
    devices = int(os.environ.get("FEDERATED_FLEETS", bench.size(100_000, 300)))
    rounds, (cohort, rate) = math.ceil(devices / DEVICES_PER_ROUND), bench.size((100, 200), (10, 10))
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
    report.figure("from a device's time to its answer", fleet.delays)
    updates = [one["updates"] for one in document["rounds"] if one["kind"] == "train"]
    report.note(
        f"{len(document['participants']):,} participants, {len(updates)} rounds of {statistics.mean(updates):g} in"
        f" {seconds:.0f} s, {len(fleet.delays) / seconds:.0f} polls a second, {len(fleet.dead):,} devices replaced"
    )
    living = sorted(fleet.dropped.keys() - fleet.dead)
    if document["status"] != "completed" or living:
        raise RuntimeError(f"the session is {document['status']}, and these living devices were dropped: {living}")
    report.figure("from a dead device's time until its task is dropped", list(fleet.dropped.values()))
    allowed, longest = HEARTBEAT_TIMEOUT + TOLERANCE_SECONDS, max(fleet.dropped.values())
    report.ratio(f"{allowed} s over the longest wait for a dead device", allowed / longest, 1)
    report.ratio("devices replaced, over a tenth of the fleet", len(fleet.dead) / (devices // 10), 1)
