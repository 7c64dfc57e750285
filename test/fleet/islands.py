"""The Islands of the simulation. They remember what the coordinator told them, and the rules are checked against that."""

import math
from dataclasses import dataclass

import numpy
from database import POLL_RATE
from federation import safetensors

POLL_SECONDS, MOST_LATE, BURST_SECONDS, FLEETS = 10, 6, 20, 2
METRICS = {"evaluation": {"loss": 0.5}}
DELTA = numpy.full(2, 0.01, "<f4").tobytes()
COPIES = """
    WITH accounts AS (INSERT INTO federated.accounts (kind, holder)
                      SELECT 'island', %s || '.copy' || generate_series(1, %s::integer) RETURNING id, holder),
    islands AS (INSERT INTO federated.islands (host_id, account_id, group_name)
                SELECT holder, id, split_part(holder, '.', 1) FROM accounts RETURNING id),
    consents AS (INSERT INTO federated.consents SELECT id, %s FROM islands RETURNING island_id, workload_id),
    devices AS (INSERT INTO federated.devices SELECT island_id, workload_id, 100 FROM consents)
    INSERT INTO federated.heartbeats SELECT id, now() - interval '2 days' FROM islands"""


@dataclass
class Island:
    name: str
    heard: float  # when it last called
    wakes: float  # when it calls next
    due: float = -math.inf  # the last time to return that it was given
    task: dict | None = None
    is_alive: bool = True


class Workload:
    """A workload with its Islands, and at most one training session at a time."""

    def __init__(self, world, database, name):
        self.world, self.database, self.name = world, database, name
        self.clock, self.random = world.clock, world.random
        self.islands, self.session = {}, None
        self.id = database.call("create_workload", name)
        database.call("import_model", self.id, safetensors(numpy.zeros(2)))

    def living(self):
        return [island for island in self.islands.values() if island.is_alive]

    def serve_due(self):
        for island in self.living():
            if island.wakes > self.clock.now:
                continue
            island.heard = self.clock.now
            if island.task:
                self.submit(island)
            else:
                self.poll(island)

    def submit(self, island):
        task, island.task = island.task, None
        if task["kind"] == "train":
            answer = self.call(island, "submit_update", task["round_id"], DELTA, 10, METRICS)
        else:
            answer = self.call(island, "submit_evaluation", task["round_id"], 10, METRICS)
        # A buffered session ends without waiting for the tasks that are still out.
        assert answer["status"] == "accepted" or "buffer_size" in task["config"], f"{island.name}: {answer}"


class Sites(Workload):
    def __init__(self, world, database):
        super().__init__(world, database, "sites")
        database.call("set_training", self.id, {"recipe": "table"})
        self.connections = {}
        for name in "north", "south", "west":
            database.add_role(name)
            database.call("register_island", name, {}, name)
            self.connections[name] = database.connect(name)
            site = self.islands[name] = Island(name, self.clock.now, self.clock.now)
            self.call(site, "heartbeat", {"data": {"sites": {"terms": {"share": ["validation", "site-results"]}}}})
            self.call(site, "accept_workload", self.id, 10)

    def call(self, site, function, *arguments):
        return self.connections[site.name].call(function, *arguments)

    def poll(self, site):
        site.task = self.call(site, "next_task")
        site.wakes = self.clock.now + self.random.uniform(1, POLL_SECONDS)


class Fleet(Workload):
    def __init__(self, world, database, name, size):
        super().__init__(world, database, name)
        database.add_role(name)
        database.call("register_group", name, 100000, name)
        self.connection = database.connect(name)
        self.size, self.poll_seconds = size, POLL_SECONDS
        self.backlog, self.drained_at = 0, self.clock.now
        for _ in range(size):
            self.arrive()

    def call(self, device, function, *arguments):
        return self.connection.call(function, *arguments, member=device.name)

    def add_sleepers(self, count):
        self.database.run(COPIES, self.name, count, self.id)

    def arrive(self):
        now = self.clock.now
        device = Island(f"{self.name}.{len(self.islands)}", now, now + self.random.uniform(0, POLL_SECONDS))
        self.islands[device.name] = device
        self.renew_token(device)
        self.call(device, "accept_workload", self.id)

    def renew_token(self, device):
        self.connection.call("device_token", device.name, self.name, 100)

    def replace(self, device):
        device.is_alive = False
        if len(self.living()) < self.size:
            self.arrive()

    def poll(self, device):
        now, answer = self.clock.now, self.call(device, "check_in", self.name)
        is_early = device.due > now + 1
        if not is_early and not answer["task"]:
            self.check_share(answer["return_in"])
        if answer["return_in"]:
            self.send_away(device, answer["return_in"], is_early)
            return
        device.due, device.task = min(device.due, now), answer["task"]
        device.wakes = now + (self.random.uniform(1, 4) if device.task else self.poll_seconds)
        if device.task and self.session and self.session.claims_victim():
            self.replace(device)

    def send_away(self, device, seconds, is_early):
        now = self.clock.now
        assert not (self.session and self.session.needs(device)), f"{device.name} was sent away, although it is needed"
        assert not is_early or abs(now + seconds - device.due) < 0.01, f"{device.name} came early and lost its time"
        device.due = now + seconds
        kind = self.random.choices(["punctual", "early", "late"], [8, 1, 1])[0]
        offsets = {"punctual": 0, "early": -seconds * self.random.random(), "late": MOST_LATE * self.random.random()}
        device.wakes = device.due + offsets[kind]
        self.world.seen[f"{kind} return"] += 1

    def check_share(self, return_in):
        """Compare the wait with that on a server of the fleet's own, whose rate is the fleet's share."""
        self.backlog = max(self.backlog - (self.clock.now - self.drained_at), 0) + FLEETS / POLL_RATE
        self.drained_at = self.clock.now
        if self.backlog <= BURST_SECONDS:
            self.world.seen["poll within the share"] += 1
        if return_in:
            assert BURST_SECONDS <= return_in <= self.backlog + 0.01, (
                f"{self.name} waits {return_in} s, but {self.backlog:.1f} s at its share of the rate")
