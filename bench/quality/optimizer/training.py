"""Trains one arm by federated averaging in this process, and scores the development rows after each round."""

import time
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

import numpy as np
import torch
from federated._evaluate.scoring.texts import rouge_l
from federated._evaluate.training import LocalTask, weights_of
from federated._island.models.model import Arrays
from federated._island.models.rates import scheduled_rate
from federated._use.answerer import Answerer
from federated._use.predictors.chat import answer_all
from federated.recipes import Examples, describe, new_training

from quality.finetune import talk_scores
from quality.optimizer.data import TASKS
from quality.stored import log
from quality.support import Examiner
from quality.tasks.data import Row, Task

BASES = {
    "135M": "HuggingFaceTB/SmolLM2-135M-Instruct",
    "granite": "ibm-granite/granite-4.0-350m",
}
ROUNDS, BATCH_SIZE = 10, 4


@dataclass(frozen=True)
class Arm:
    task: str
    rate: float = 0.002
    # A key of BASES, or a model's name.
    base: str = "135M"
    # The arm trains this many of the sites, for this many rounds.
    sites: int = 3
    rounds: int = ROUNDS
    seed: int = 1

    @classmethod
    def parse(cls, name: str) -> "Arm":
        """Parse a name such as "labels:rate=0.005:rounds=3"."""
        task, *settings = name.split(":")
        if task not in TASKS:
            raise ValueError(f'there is no task "{task}"; there are: {", ".join(TASKS)}')
        arm, keys = cls(task), [one.name for one in fields(cls)[1:]]
        for key, _, value in (setting.partition("=") for setting in settings):
            if key not in keys:
                raise ValueError(f'there is no setting "{key}"; there are: {", ".join(keys)}')
            arm = replace(arm, **{key: type(getattr(arm, key))(value)})
        return arm

    def __str__(self) -> str:
        changed = (one.name for one in fields(self)[1:] if getattr(self, one.name) != one.default)
        return ":".join([self.task, *(f"{key}={getattr(self, key)}" for key in changed)])

    @property
    def title(self) -> str:
        parts = [f"rate {self.rate:g}"]
        if self.seed != Arm.seed:
            parts.append(f"seed {self.seed}")
        return f"{self.task}, {self.base}: {', '.join(parts)}"

    def file(self, folder: Path) -> Path:
        return folder / f"{str(self).replace('/', '_')}.json"


def talk_of(task: Task, row: Row) -> list[dict[str, Any]]:
    return [*task.prompt(row), {"role": "assistant", "content": row[task.declaration.target]}]


class Federation(Examiner):
    def __init__(self, arm: Arm, task: Task, steps: int) -> None:
        torch.manual_seed(arm.seed)
        super().__init__({**new_training("chat"), "base": describe(BASES.get(arm.base, arm.base))})
        self.arm, self.task, self.steps = arm, task, steps
        # A real site holds out a tenth of its rows.
        sites = list(task.sites.items())[: arm.sites]
        self.sites = {site: [talk_of(task, row) for at, row in enumerate(rows) if at % 10] for site, rows in sites}

    def updates(self, joint: Arrays, number: int) -> Iterator[Arrays]:
        rate = scheduled_rate(self.arm.rate, {"learning_rate_schedule": "linear"}, number, self.arm.rounds)
        config = {"learning_rate": rate, "local_steps": self.steps, "batch_size": BATCH_SIZE, "seed": self.arm.seed}
        for site, talks in self.sites.items():
            self.model.load(joint)
            self.model.begin_training()
            task = LocalTask(Examples(talks, [], {}), config, joint, number, self.arm.rounds, site, Path())
            self.recipe.train(self.model.target, task)
            yield weights_of(self.model, joint)

    def train_round(self, number: int) -> None:
        joint = weights_of(self.model, self.model.travels())
        updates, sizes = list(self.updates(joint, number)), [len(talks) for talks in self.sites.values()]
        means = {name: np.average([update[name] for update in updates], 0, sizes) for name in joint}
        self.model.load({name: mean.astype(np.float32) for name, mean in means.items()})

    def row_scores(self) -> list[list[float]]:
        """Return each development row's summed loss, its right tokens, all its tokens, and its score."""
        rows = talk_scores(self, [talk_of(self.task, row) for row in self.task.tests])
        if self.arm.task != "notes":
            return [[loss, right, tokens, float(right == tokens)] for loss, right, tokens in rows]
        answerer = Answerer(self.model.target, self.recipe.tokenizer)
        prompts = dict(enumerate(map(self.task.prompt, self.task.tests)))
        texts = answer_all(answerer, prompts, self.task.max_new_tokens).texts
        expected = [row[self.task.declaration.target] for row in self.task.tests]
        return [[*row, rouge_l(texts[at], expected[at])] for at, row in enumerate(rows)]


def measure(arm: Arm, task: Task, steps: int) -> dict[str, Any]:
    """Return the training's CPU time and the scores by round. A short run is scored only at its end."""
    federation, seconds, scores = Federation(arm, task, steps), 0.0, []
    for number in range(1, arm.rounds + 1):
        began = time.process_time()
        federation.train_round(number)
        seconds += time.process_time() - began
        if arm.rounds == ROUNDS or number == arm.rounds:
            scores.append(federation.row_scores())
            loss, _, tokens, score = np.mean(scores[-1], 0)
            log(f"{arm}, round {number}: score {100 * score:.1f}, loss {loss / tokens:.4f}, {seconds:.0f} CPU seconds")
    return {"CPU seconds": seconds, "rounds": scores}
