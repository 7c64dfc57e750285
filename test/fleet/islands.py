"""The Islands of the simulation. Each remembers what the coordinator told it, and the rules are checked against it."""

import math
from dataclasses import dataclass

import numpy

from database import POLL_RATE
from federation import Player, safetensors

POLL_SECONDS, MOST_LATE, BURST_SECONDS, WORKLOADS = 10, 6, 20, 3
METRICS = {"evaluation": {"loss": 0.5}}
DELTA = numpy.full(2, 0.01, "<f4").tobytes()


@dataclass
class Island:
    name: str
    heard: float  # when it last called
    wakes: float  # when it calls next
    due: float = -math.inf  # the last time to return that it was given
    task: dict | None = None
    is_alive: bool = True


class Workload:
    """Has Islands that poll and train, and at most one training session at a time."""

    def __init__(self, world, database, name):
        self.database, self.name = database, name
        self.clock, self.random, self.seen = world.clock, world.random, world.seen
        self.islands, self.session, self.poll_seconds = {}, None, POLL_SECONDS
        self.backlog, self.drained_at = 0, self.clock.now
        self.id = database.call("create_workload", name)
        database.call("import_model", self.id, safetensors(numpy.zeros(2)))

    def living(self):
        return [island for island in self.islands.values() if island.is_alive]

    def serve_due(self):
        for island in self.living():
            if island.wakes > self.clock.now:
                continue
            if island.task:
                self.submit(island)
            else:
                self.poll(island)

    def submit(self, island):
        task, island.task, island.heard = island.task, None, self.clock.now
        if task["kind"] == "train":
            answer = self.call(island, "submit_update", task["round_id"], DELTA, 10, METRICS)
        else:
            answer = self.call(island, "submit_evaluation", task["round_id"], 10, METRICS)
        # A buffered session ends without waiting for the tasks that are still out.
        assert answer["status"] == "accepted" or "buffer_size" in task["config"], f"{island.name}: {answer}"

    def poll(self, island):
        now, answer = self.clock.now, self.call(island, "check_in", self.name)
        island.heard, is_early = now, island.due > now + 1
        if not is_early and not answer["task"]:
            self.check_share(answer["return_in"])
        if answer["return_in"]:
            self.send_away(island, answer["return_in"], is_early)
            return
        island.due, island.wakes = min(island.due, now), now + self.poll_seconds
        if answer["task"]:
            self.take_task(island, answer["task"])

    def take_task(self, island, task):
        island.task, island.wakes = task, self.clock.now + self.random.uniform(1, 4)

    def send_away(self, island, seconds, is_early):
        now = self.clock.now
        assert not (self.session and self.session.needs(island)), f"{island.name} was sent away, although it is needed"
        assert not is_early or abs(now + seconds - island.due) < 0.01, f"{island.name} came early and lost its time"
        island.due = now + seconds
        kind = self.random.choices(["punctual", "early", "late"], [8, 1, 1])[0]
        offsets = {"punctual": 0, "early": -seconds * self.random.random(), "late": MOST_LATE * self.random.random()}
        island.wakes = island.due + offsets[kind]
        self.seen[f"{kind} return"] += 1

    def get_paced(self):
        """Poll in a burst, until every Island has been sent away."""
        for _ in range(2 * BURST_SECONDS * POLL_RATE):
            for island in self.living():
                if island.due <= self.clock.now + 1:
                    self.poll(island)
        assert all(island.due > self.clock.now for island in self.living()), "a burst of polls is not paced"

    def check_share(self, return_in):
        """Compare the wait with that on a server of the workload's own, whose rate is the workload's share."""
        self.backlog = max(self.backlog - (self.clock.now - self.drained_at), 0) + WORKLOADS / POLL_RATE
        self.drained_at = self.clock.now
        if self.backlog <= BURST_SECONDS:
            self.seen["poll within the share"] += 1
        if return_in:
            problem = f"{self.name} waits {return_in} s, but would wait {self.backlog:.1f} s at its share of the rate"
            assert BURST_SECONDS <= return_in <= self.backlog + 0.01, problem


class MaskingSite(Player):
    """Plays a site's part in secure aggregation, on the site's own connection."""

    def __init__(self, number, connection):
        self.db = connection.db
        super().__init__(number)

    def open(self):
        pass


class Sites(Workload):
    def __init__(self, world, database):
        super().__init__(world, database, "sites")
        database.call("set_training", self.id, {"recipe": "table", "recipe_revision": 3})
        self.connections, self.players = {}, {}
        for number, name in enumerate(["north", "south", "west"], 1):
            database.add_role(name)
            database.call("register_island", name, {}, name)
            self.connections[name] = database.connect(name)
            self.connections[name].run("SET application_name = 'test fed/0.11.0'")
            self.players[name] = MaskingSite(number, self.connections[name])
            site = self.islands[name] = Island(name, self.clock.now, self.clock.now)
            self.call(site, "heartbeat", {"data": {"sites": {"terms": {"share": ["validation", "site-results"]}}}})
            self.call(site, "accept_workload", self.id, self.players[name].samples)

    def call(self, site, function, *arguments):
        return self.connections[site.name].call(function, *arguments)

    def take_task(self, site, task):
        if not task.get("secagg"):
            super().take_task(site, task)
        elif answer := self.players[site.name].act(task):
            assert answer["status"] == "accepted", f"{site.name}: {answer}"


class Fleet(Workload):
    def __init__(self, world, database, name, size):
        super().__init__(world, database, name)
        database.add_role(name)
        database.call("register_group", name, 100000, name)
        self.connection, self.size = database.connect(name), size
        for _ in range(size):
            self.arrive()

    def call(self, device, function, *arguments):
        return self.connection.call(function, *arguments, member=device.name)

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

    def take_task(self, device, task):
        super().take_task(device, task)
        if self.session and self.session.claims_victim():
            self.replace(device)
