"""Plays sessions whose losses follow a curve, interrupts them, and runs the commands that their endings print."""

from __future__ import annotations

import os
import random
import shlex
import subprocess
import tempfile
from dataclasses import dataclass, field
from typing import Any

from coordinator import PRIVACY, Coordinator, weights
from federation import safetensors

ROUNDS, ROWS = 6, 150
ISLANDS = (1, 2, 3)
CHAT = {"recipe": "chat", "recipe_revision": 2, "config": {"batch_size": 4, "heartbeat_timeout": 86400}}
# The held-out loss of the base, and after each round.
CURVES = {
    "falling": [3.0, 1.9, 1.5, 1.2, 1.1, 1.05, 1.0],
    "slight rise": [3.0, 1.9, 1.65, 1.6, 1.62, 1.66, 1.7],
    "far worse": [3.0, 0.9, 0.4, 0.5, 0.6, 0.8, 1.0],
    "wrecked": [3.0, 0.9, 0.4, 0.3, 2.9, 2.8, 2.7],
    "recovered": [3.0, 0.9, 0.4, 9.0, 0.6, 0.35, 0.38],
    "exploded": [3.0, 4.0, 9.0, 20.0, 40.0, 60.0, 80.0],
    "never better": [3.0, 3.1, 3.2, 3.1, 3.3, 3.2, 3.1],
}
MASKED = {"secure_aggregation": True, "secagg_mode": "semi_honest", "secagg_sample_cap": 1000}
# With a constant rate, auto_settings leaves publish at "best".
CONSTANT = {"learning_rate_schedule": "constant"}
# These are the parts of a workload's training and of a session's config that give each kind of privacy.
NOISES = {
    "epsilon": ({"privacy": PRIVACY}, {"dp_sigma": 10, "epsilon_budget": 3}),
    "record": ({}, {"dp_sigma": 10, "dp_mode": "record"}),
    "participant": ({}, {"dp_sigma": 1}),
}


@dataclass
class Story:
    """A story says how a session is configured, and how it is interrupted when a version of so many rounds is sent."""

    losses: list[float] | None  # None if the Islands report no metrics
    config: dict[str, Any] = field(default_factory=dict)
    interruptions: dict[int, str] = field(default_factory=dict)  # cancel, or a reason with which two Islands decline
    training: dict[str, Any] = field(default_factory=dict)


def random_story(rng: random.Random, configs: list[dict[str, Any]], causes: list[str]) -> Story:
    losses = [round(loss * rng.uniform(0.97, 1.03), 3) for loss in rng.choice(list(CURVES.values()))]
    points = rng.sample(range(1, ROUNDS), rng.choice([1, 1, 2]))
    return Story(losses, rng.choice(configs), {point: rng.choice(causes) for point in points})


class Training:
    """Trains a workload of its own, in one session or in several parts."""

    def __init__(self, coordinator: Coordinator, story: Story) -> None:
        coordinator.workloads += 1
        self.coordinator, self.losses, self.pending = coordinator, story.losses, dict(story.interruptions)
        self.players = [coordinator.players[number] for number in ISLANDS]
        self.workload = coordinator.call("owner", "create_workload", f"story-{coordinator.workloads}")
        coordinator.call("owner", "import_model", self.workload, safetensors(weights(1)))
        coordinator.call("owner", "set_training", self.workload, CHAT | story.training)
        protects_records = "privacy" in story.training or story.config.get("dp_mode") == "record"
        self.rows = 1 if protects_records else ROWS
        for player in self.players:
            player.call("federated_accept_workload", self.workload, self.rows, "row" if protects_records else None)
        self.start(story.config)

    def start(self, config: dict[str, Any], rounds: int = ROUNDS) -> None:
        config = {"auto_settings": True, "min_participants": len(ISLANDS), **config}
        self.session = self.coordinator.call("owner", "start_session", "story", self.workload, rounds, config)

    def rounds_in(self, version_id: int) -> int:
        return int(self.coordinator.value("SELECT -min(depth) FROM federated_lineage(%s)", version_id))

    def rounds_in_use(self) -> int:
        return self.rounds_in(self.coordinator.value("SELECT federated_find_version(%s)", self.workload))

    def document(self) -> dict[str, Any]:
        document: dict[str, Any] = self.coordinator.call("owner", "session", self.session)
        return document

    def play(self) -> list[dict[str, str]]:
        """Play the newest session to its end, and return its next steps."""
        while True:
            self.coordinator.drive(self.session)
            tasks = [(player, task) for player in self.players if (task := player.task(self.session))]
            if not tasks:
                steps: list[dict[str, str]] = self.document()["ending"]["next_steps"]
                return steps
            done = self.rounds_in(tasks[0][1]["version_id"])
            cause = self.pending.pop(done, None)
            if cause == "cancel":
                self.coordinator.call("owner", "cancel_session", self.session)
                continue
            for place, (player, task) in enumerate(tasks):
                if cause and place > 0:
                    player.call("federated_decline_task", task["round_id"], cause)
                else:
                    self.answer(player, task, self.losses[done] if self.losses else None)

    def answer(self, player: Any, task: dict[str, Any], loss: float | None) -> None:
        metrics = "{}" if loss is None else f'{{"evaluation": {{"loss": {loss}, "num_examples": 15}}}}'
        if task["secagg"]:
            player.metrics = {"evaluation.loss": loss}
            player.act(task)
        elif task["kind"] == "train":
            player.call("federated_submit_update", task["round_id"], player.delta(task).tobytes(), self.rows, metrics)
        else:
            player.call("federated_submit_evaluation", task["round_id"], self.rows, metrics)

    def finish(self) -> int:
        """Follow each ending of an interrupted part as printed, and return the rounds of the version in use."""
        while True:
            commands = [step["command"] for step in self.play()]
            if self.document()["status"] == "completed":
                return self.rounds_in_use()
            starts = [command for command in commands if command.startswith("fed session start")]
            for command in starts or [command for command in commands if command.startswith("fed model rollback")]:
                self.run(command)
            if not starts:
                return self.rounds_in_use()

    def record_test(self, version_id: int, words: list[str]) -> None:
        """Store a test without a clear difference, as these words of fed ask would."""
        metrics = {"creator_test_rows": 50, "rouge_l": 0.3}
        if "--compare" in words:
            metrics |= {"rouge_l_difference": 0, "rouge_l_difference_low": -0.1, "rouge_l_difference_high": 0.1}
            if (rival := words[words.index("--compare") + 1]).isdecimal():
                metrics["compared_version"] = int(rival)
        self.coordinator.call("owner", "set_held_out", version_id, metrics)

    def run(self, command: str) -> None:
        """Run a printed command as the creator, and check that it has its effect."""
        words = shlex.split(command)
        if words[1] == "ask" or "--as" in words:
            # These need a language model, so python/tests runs them. Their version must have its weights.
            number = words[words.index("--version") + 1] if "--version" in words else None
            version = self.coordinator.call("owner", "find_version", self.workload, number)
            assert self.coordinator.call("owner", "model", version)["status"] == "ready", command
            if "--record" in words:
                self.record_test(version, words)
            return
        with tempfile.TemporaryDirectory() as folder:
            env = {**os.environ, "PGUSER": "owner", "XDG_CONFIG_HOME": folder}
            process = subprocess.run(words, cwd=folder, env=env, capture_output=True, text=True, check=False)
        assert process.returncode == 0, f"{command}: {process.stderr}"
        if words[2] == "rollback":
            assert self.document()["ending"]["current_version"] == int(words[-1]), command
        elif words[2] == "start":
            offers = [step for step in self.document()["ending"]["next_steps"] if "sql" in step]
            assert not offers, "The offer remains after it has been taken."
            self.session = process.stdout.strip()
