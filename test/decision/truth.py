"""Plays consortia whose sites learn one number, lets things go wrong, and judges the outcome by the true losses.

The oracle knows the loss of any weight on today's rows. It knows none of the coordinator's comparisons.
"""

from __future__ import annotations

import json
import random
from collections import Counter
from dataclasses import dataclass

import numpy
from psycopg import errors

from coordinator import Coordinator
from federation import Player, safetensors

SITES = (11, 12, 13, 14)
ROUNDS, RATE = 4, 0.5
CHAT = {"recipe": "chat", "recipe_revision": 2, "options": {"instruction": "0"}, "config": {"heartbeat_timeout": 86400}}
MASKED = {"secure_aggregation": True, "secagg_mode": "semi_honest"}
EVENTS = (
    "rows change between parts",
    "rows change within a part",
    "option changes between parts",
    "option changes within a part",
    "deleted part",
    "repeated command",
    "refusing site",
    "faulty site",
    "unequal sites under masks",
)
# Masks hide a faulty site, and a site that refuses them is never asked.
UNMASKED_EVENTS = {"refusing site", "faulty site"}


@dataclass(frozen=True)
class Data:
    """Training pulls the weight to `target`. The held-out loss is lowest at `optimum`, where it is `floor`."""

    target: float
    optimum: float
    floor: float


# The current version has the weight 5. In each pair, the losses on the first data mislead about the second.
DRIFTS = {
    "harder rows": (Data(10, 10, 0.1), Data(16, 16, 9)),
    "easier rows, which the current version fits": (Data(10, 10, 9), Data(12, 5, 0.1)),
    "an earlier round stays the best": (Data(13, 9, 0.1), Data(13, 9, 1)),
    "a later round becomes the best": (Data(13, 9, 0.1), Data(13, 13, 2)),
}


@dataclass(frozen=True)
class Plot:
    events: frozenset[str]
    drift: str
    publishes_best: bool = True


def random_plot(rng: random.Random) -> Plot:
    events = set(rng.sample(EVENTS, 3))
    if events & UNMASKED_EVENTS:
        events.discard("unequal sites under masks")
    return Plot(frozenset(events), rng.choice(list(DRIFTS)), rng.random() < 0.5)


class Site(Player):
    data, offset, unit, refuses = Data(0, 0, 0), 0.0, 1, False

    def held_out(self) -> int:
        return self.samples // 100

    def loss(self, weight: float, unit: int = 1) -> float:
        return self.data.floor + (weight - unit * (self.data.optimum + self.offset)) ** 2 / 10

    def step(self, weight: float, rate: float) -> float:
        return rate * (self.unit * (self.data.target + self.offset) - weight)

    def delta(self, task):
        return numpy.array([self.step(self.model(task)[0], task["config"]["learning_rate"])], "<f4")

    def answer(self, task) -> None:
        evaluation = {"loss": self.loss(float(self.model(task)[0]), self.unit), "num_examples": self.held_out()}
        metrics = json.dumps({"evaluation": evaluation})
        if self.refuses:
            self.call("federated_decline_task", task["round_id"], "the policy does not allow this session")
        elif task["secagg"]:
            self.metrics = {f"evaluation.{name}": value for name, value in evaluation.items()}
            self.act(task)
        elif task["kind"] == "train":
            self.call("federated_submit_update", task["round_id"], self.delta(task).tobytes(), self.samples, metrics)
        else:
            self.call("federated_submit_evaluation", task["round_id"], self.samples, metrics)


class Consortium:
    counts: Counter[str] = Counter()

    def __init__(self, coordinator: Coordinator, plot: Plot) -> None:
        coordinator.workloads += 1
        self.coordinator, self.plot = coordinator, plot
        self.is_masked = "unequal sites under masks" in plot.events
        self.sites = [coordinator.players[number] for number in SITES]
        self.workload = self.call("create_workload", f"consortium-{coordinator.workloads}")
        self.call("import_model", self.workload, safetensors(numpy.zeros(1)))
        self.call("set_training", self.workload, CHAT)
        for site, offset, rows in zip(self.sites, (0, -0.3, 0.2, 0.1), (200_000, 10_000, 10_000, 5_000), strict=True):
            site.offset, site.samples = offset, rows if self.is_masked else 5_000
            site.data, site.unit, site.refuses = DRIFTS[plot.drift][0], 1, False
        self.accept()
        self.call("import_model", self.workload, safetensors(numpy.array([5.0])))
        self.parts: list[str] = []
        self.trained: list[float] = []  # all weights that training has made
        self.measured: list[float] = []  # the weights that the newest part has evaluated on today's rows
        self.inherited: list[float] = []  # the best weights of the earlier parts
        self.can_compare = True

    def call(self, function, *arguments):
        return self.coordinator.call("owner", function, *arguments)

    def accept(self) -> None:
        for site in self.sites:
            site.call("federated_next_task")
            site.call("federated_accept_workload", self.workload, site.samples)

    def weight_in_use(self) -> float:
        data = self.call("model_slice", self.call("find_version", self.workload), 0)
        return float(numpy.frombuffer(data, "<f4")[0])

    def true_loss(self, weight: float) -> float:
        """Return the loss on the correct rows of all sites that take part."""
        sites = [site for site in self.sites if not site.refuses]
        return sum(site.held_out() * site.loss(weight) for site in sites) / sum(site.held_out() for site in sites)

    def happens(self, event: str) -> bool:
        self.counts[event] += event in self.plot.events
        return event in self.plot.events

    # Events

    def change_data(self, when: str) -> None:
        """Change the rows or the task, if the plot says so. A changed task has as many rows as before."""
        has_new_rows, has_new_option = self.happens(f"rows change {when}"), self.happens(f"option changes {when}")
        if not has_new_rows and not has_new_option:
            return
        if has_new_option and when == "between parts":
            self.call("set_options", self.workload, {"instruction": when})
        elif has_new_option:
            self.call("set_training", self.workload, CHAT | {"options": {"instruction": when}})
        for site in self.sites:
            site.data = DRIFTS[self.plot.drift][1]
            site.samples += site.samples // 10 if has_new_rows else 0
        self.accept()
        self.measured = []
        # Masks allow no second evaluation of a version that this part has evaluated.
        self.can_compare = not (self.is_masked and self.measured_current())

    def measured_current(self) -> bool:
        return len(self.parts) == 1 and not self.call("session", self.parts[0])["finished_at"]

    def interrupt(self) -> str:
        """Cancel the newest part, and return the statement that its ending offers."""
        self.call("cancel_session", self.parts[-1])
        self.inherited += sorted(self.measured, key=self.true_loss)[:1]
        self.measured = []
        steps = self.call("session", self.parts[-1])["ending"]["next_steps"]
        return next(step["sql"] for step in steps if "sql" in step)

    def run_statement(self, statement: str) -> str:
        with self.coordinator.db.transaction():
            self.coordinator.run("SET LOCAL SESSION AUTHORIZATION owner")
            return str(self.coordinator.db.execute(statement).fetchone()[0])

    def resume(self, statement: str) -> None:
        self.parts.append(self.run_statement(statement))
        earlier, later = (self.call("session", part) for part in self.parts[-2:])
        assert (earlier["continued_by"], later["continues"]) == (later["id"], earlier["id"]), "Unlinked parts."
        assert later["name"] == "weekly", "A part is not named after the first."
        if self.happens("repeated command"):
            try:
                self.run_statement(statement)
            except errors.ObjectNotInPrerequisiteState:
                return
            raise AssertionError("A session was continued twice.")

    # Playing

    def play(self, rounds: int | None = None) -> None:
        """Play the newest part for some rounds of training, or to its end."""
        session, last = self.parts[-1], None if rounds is None else len(self.trained) + rounds
        self.coordinator.drive(session)
        while len(self.trained) != last and (tasks := self.open_tasks(session)):
            self.play_round(session, tasks)

    def open_tasks(self, session: str):
        return [(site, task) for site in self.sites if (task := site.task(session))]

    def play_round(self, session: str, tasks) -> None:
        site, first = tasks[0]
        weight = float(site.model(first)[0])
        while tasks and tasks[0][1]["round_id"] == first["round_id"]:
            for site, task in tasks:
                site.answer(task)
            self.coordinator.drive(session)
            tasks = self.open_tasks(session)
        if weight == self.weight_in_use() or weight in self.trained[-2:]:
            self.measured.append(weight)
        if first["kind"] == "train":
            self.trained.append(float(self.coordinator.weights(session)[0]))
            sites = [site for site in self.sites if not site.refuses]
            steps = [site.step(weight, first["config"]["learning_rate"]) for site in sites]
            expected = weight + numpy.average(steps, weights=[site.samples for site in sites])
            assert numpy.isclose(self.trained[-1], expected, rtol=1e-4), f"{self.trained} must end in {expected}."

    def train(self) -> None:
        events = self.plot.events
        config = {"learning_rate": RATE, "auto_settings": not self.plot.publishes_best, "min_participants": len(SITES)}
        config |= MASKED if self.is_masked else {}
        self.sites[-1].refuses = self.happens("refusing site")
        self.happens("unequal sites under masks")
        self.parts.append(str(self.call("start_session", "weekly", self.workload, ROUNDS, config)))
        self.play(rounds=2)
        if any("between parts" in event for event in events) or events & {"deleted part", "repeated command"}:
            statement = self.interrupt()
            self.change_data("between parts")
            self.resume(statement)
        self.sites[1].unit = 1000 if self.happens("faulty site") else 1
        self.play(rounds=1)
        if self.happens("deleted part"):
            statement = self.interrupt()
            self.call("delete_session", self.parts[0])
            self.resume(statement)
        self.change_data("within a part")
        self.play()

    # The oracle

    def check(self) -> None:
        before = self.weight_in_use()
        self.train()
        after, document = self.weight_in_use(), self.call("session", self.parts[-1])
        outcome, loss = document["outcome"], self.true_loss
        story = f"{before} became {after} of {self.trained}: {outcome['code']}, {document['reason']}"
        assert document["status"] == "completed", story
        assert loss(after) <= 1.01 * loss(before), f"A worse version is in use. {story}"
        self.counts["replaced" if outcome["became_current"] else "kept"] += 1
        if "faulty site" in self.plot.events:
            return
        has_risen = loss(self.trained[-1]) > 3 * min(map(loss, [before, *self.trained]))
        assert has_risen or "diverged" not in [n["code"] for n in document["notice_details"]], f"False alarm. {story}"
        if outcome.get("against") == "base" and outcome["became_current"]:
            figures = outcome["before"], outcome["after"]
            assert numpy.allclose(figures, [loss(before), loss(after)], atol=0.01), f"Stale figures {figures}. {story}"
        best = min(map(loss, self.measured + self.inherited if self.plot.publishes_best else self.trained[-1:]))
        if best < 0.9 * loss(before) and self.can_compare and not (has_risen and outcome["code"] == "diverged"):
            assert loss(after) <= 1.01 * best, f"A better version, with the loss {best}, is not in use. {story}"
