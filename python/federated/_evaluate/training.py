"""Training at one site without the coordinator: alone from the start, and tuning the joint model."""

from __future__ import annotations

import contextlib
import math
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import numpy as np

from .._island.models.model import Arrays, Model
from .._island.models.rates import decayed_rate, schedule_in, scheduled_rate
from .._island.task import BaseTask
from .._island.task_state import TaskState
from .._util.statistics import Array
from .._util.statistics.means import numbered
from ..errors import FederatedError
from ..recipes.protocol import RecipeProtocol, scaled_config
from .scores import TEMPERATURES, Scores, recipe_scores

# The share of the training groups on which stopping rounds and the temperature of "alone" are chosen.
VALIDATION = 0.2
# The most groups that are evaluated for these choices, and the most training examples in the memorisation test.
SAMPLE = 1000
# The prior standard deviation of the logarithm of that temperature. A few validation examples alone would mislead.
TEMPERATURE_PRIOR = 0.3
# An earlier round replaces the last one only if it saves more than the whole loss of so many average groups.
STOPPING_MARGIN = 3
MAX_TUNING_ROUNDS = 5
# Tuning gets at least this share of the session's rate, because a user may know that the model needs a high one.
MIN_TUNING_SHARE = 0.1
# The keys of a session's config that say how a site trains, with the coordinator's defaults.
DEFAULTS = {"local_epochs": 1, "learning_rate": 0.01, "batch_size": 32, "hyperparameters": {}}


@dataclass
class LocalTask(BaseTask):
    """A task that no coordinator has sent."""

    data: Any
    config: dict[str, Any]
    received: Arrays
    round: int
    total_rounds: int
    host_id: str
    folder: Path
    trains = True
    correction: Arrays = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._state = TaskState(stays_at_site=True)

    def __getattr__(self, name: str) -> Any:
        config = self.__dict__.get("config", {})
        try:
            return {**config.get("hyperparameters", {}), **config}[name]
        except KeyError:
            raise AttributeError(f"task.{name} is not available during local training") from None

    @property
    def active(self) -> list[str]:
        return sorted(self.received)

    @property
    def directory(self) -> Path:
        self.folder.mkdir(parents=True, exist_ok=True)
        return self.folder

    def log(self, **metrics: Any) -> None:
        """Nothing is sent."""

    def proximal(self, net: Any = None) -> float:
        return 0.0


@dataclass
class LocalTrainer:
    """A site's model and data. Weights go in and out as arrays, so that one copy of the base serves all models."""

    model: Model
    train: Callable[[Any, Any], Any]
    config: dict[str, Any]
    host_id: str
    # For task.directory.
    folder: Path
    # The group of each training example and of each held-out one.
    groups: Sequence[Any]
    held_out_groups: Sequence[Any]
    # task.data with the training examples of these indices.
    subset: Callable[[Sequence[int]], Any]
    score_trained: Callable[[Any, Sequence[int]], Scores]
    score_held_out: Callable[[Any], Scores]
    # The session's keys that change the rate, and the number of rounds over which they do so.
    schedule: Mapping[str, Any] = field(default_factory=dict)
    rounds: int = 1
    usual_tuning_rate: float = math.inf

    @property
    def tuning_rate(self) -> float:
        """Return a rate that is safe without the averaging that follows each round of a session."""
        peak: float = self.config["learning_rate"]
        return max(MIN_TUNING_SHARE * peak, min(decayed_rate(peak, self.schedule, 0.5), self.usual_tuning_rate))

    def learning_rate(self, name: str, number: int) -> float:
        """Return the rate of a model's round. Rounds after the end of a schedule stand for those of tuning."""
        if name.startswith("tuned") or (self.schedule and number > self.rounds):
            return self.tuning_rate
        return scheduled_rate(self.config["learning_rate"], self.schedule, number, self.rounds)

    @cached_property
    def is_validation(self) -> Array:
        """For each training example. Whole groups are drawn, or the validation loss would reward memorising them."""
        numbers = numbered(self.groups)
        count = numbers.max() + 1
        if count < 2:
            raise FederatedError("all training examples belong to one group, so none can be set aside for validation")
        drawn = np.random.default_rng(0).permutation(count)[: min(SAMPLE, max(1, round(VALIDATION * count)))]
        return np.isin(numbers, drawn)

    @property
    def validation_groups(self) -> int:
        return len(np.unique(numbered(self.groups)[self.is_validation]))

    def one_round(self, name: str, weights: Arrays, number: int, total: int, rows: Array | None = None) -> Arrays:
        """The weights after a round on these training examples, by default on all. The model keeps them."""
        data = self.subset(range(len(self.groups)) if rows is None else rows.tolist())
        if number == 1:
            shutil.rmtree(self.folder / name, ignore_errors=True)
        self.model.load(weights)
        self.model.begin_training()
        config = {**self.config, "learning_rate": self.learning_rate(name, number)}
        if name == "replica":
            config["seed"] = config.get("seed", 0) ^ 1
        task = LocalTask(data, config, weights, number, total, self.host_id, self.folder / name)
        self.train(self.model.target, task)
        return weights_of(self.model, weights)

    def twin_round(self, name: str, weights: Arrays, number: int, total: int) -> tuple[Arrays, Array]:
        """A round without the validation examples. Returns the weights, and the validation loss by temperature."""
        weights = self.one_round(name, weights, number, total, np.flatnonzero(~self.is_validation))
        losses = self.scores(rows=np.flatnonzero(self.is_validation)).mean_losses
        return weights, with_prior(losses, self.is_validation.sum())

    def tune(self, joint: Arrays) -> tuple[Arrays, int]:
        """The tuned weights, which the model keeps, and their rounds: one, and more while a twin's loss falls.

        The joint model has seen the twin's validation examples. That shortens the tuning, which is the safe side.
        """
        twin, best, rounds = joint, np.inf, 1
        for number in range(1, MAX_TUNING_ROUNDS + 1):
            twin, losses = self.twin_round("tuned twin", twin, number, MAX_TUNING_ROUNDS)
            if not losses[0] < best:
                break
            best, rounds = losses[0], number
        for number in range(1, rounds + 1):
            joint = self.one_round("tuned", joint, number, MAX_TUNING_ROUNDS)
        return joint, rounds

    def tuning_harm(self, joint: Arrays, tuned: Arrays) -> str:
        """Say how tuning has raised the held-out loss, or return "" if it has not."""
        before, after = (self.scores(weights).mean_losses[0] for weights in (joint, tuned))
        if after <= before:
            return ""
        return f"tuning raised the loss on the held-out examples from {before:#.4g} to {after:#.4g}"

    def scores(self, weights: Arrays | None = None, rows: Array | None = None) -> Scores:
        """Of these weights or the model's own, on these training examples or the held-out ones."""
        if weights is not None:
            self.model.load(weights)
        function: Any = self.score_held_out if rows is None else lambda net: self.score_trained(net, rows.tolist())
        scores: Scores = self.model.measure(function)
        return scores

    def members(self) -> Array:
        """Training examples for the memorisation test."""
        return np.random.default_rng(0).permutation(len(self.groups))[:SAMPLE]


def recipe_trainer(
    recipe: RecipeProtocol,
    model: Model,
    data: Any,
    config: Mapping[str, Any],
    host_id: str,
    folder: Path,
    rounds: int = 1,
) -> LocalTrainer:
    """Return a trainer with a session's config and rounds, unless its rate suits only the gradients of DP-SGD."""
    from .._read.split import Examples, take

    is_private = "privacy" in recipe.training
    chosen = {} if is_private else {**recipe.training.get("config", {}), **config}
    merged = {**DEFAULTS, **recipe.defining_class.config, **chosen}
    local = {key: merged[key] for key in (*DEFAULTS, "local_steps") if key in merged}

    def subset(rows: Sequence[int]) -> Examples:
        return Examples(take(data.trained, np.asarray(rows, int)), [], {})

    return LocalTrainer(
        model,
        recipe.train,
        {**scaled_config(recipe, local, len(data.trained)), "seed": 0},
        host_id,
        folder,
        data.groups or range(len(data.trained)),
        data.held_out_groups or range(len(data.held_out)),
        subset,
        lambda net, rows: recipe_scores(recipe, net, subset(rows).trained),
        partial(recipe_scores, recipe, examples=data.held_out),
        schedule_in(merged),
        rounds,
        recipe.tuning_rate or recipe.defining_class.config.get("learning_rate", math.inf),
    )


def with_prior(losses: Array, examples: int) -> Array:
    """Add the temperatures' prior to the mean losses of so many examples."""
    penalty = (np.log(TEMPERATURES[: len(losses)]) / TEMPERATURE_PRIOR) ** 2 / 2
    penalized: Array = losses + penalty / examples
    return penalized


def stopping_point(losses: Sequence[Array], groups: float) -> tuple[int, int]:
    """Choose the round and the temperature's index from each round's losses on so many validation groups.

    A few groups often favour an undertrained model by chance, so the last round wins unless it is clearly worse.
    """
    least = np.min(losses, axis=1)
    row = int(least.argmin())
    if np.isfinite(least[-1]) and least[-1] - least[row] < STOPPING_MARGIN / groups * abs(least[-1]):
        row = len(least) - 1
    return row + 1, int(np.argmin(losses[row]))


def weights_of(model: Model, names: Any) -> Arrays:
    """A copy: the model's own arrays change when it is trained."""
    return {name: np.array(value) for name, value in model.read(names).items()}


def replica_start(recipe: RecipeProtocol) -> Arrays | None:
    """Draw other initial weights, as the joint model had. A pretrained base is too large to load a second time."""
    import torch

    from .._island.models.adapters import module_model

    if "base" in recipe.training:
        return None
    torch.manual_seed(1)
    model = module_model(recipe.build())
    return weights_of(model, model.travels())


@dataclass
class Alone:
    """The model that a site would have without joining.

    It trains on all training examples, as the joint model did. A twin trains beside it without the validation
    examples, on which it then chooses the stopping round and the temperature for both. A replica repeats the training
    with another seed, which shows how much two trainings differ by chance.
    """

    weights: Arrays
    twin: Arrays
    # The untrained model's scores on the held-out examples, then those after each round.
    held_out: list[Scores]
    # After each round: the twin's validation loss at each temperature.
    validation: list[Array]
    replica: Arrays = field(default_factory=dict)
    # After each round: the replica's held-out loss at each temperature.
    replica_losses: list[Array] = field(default_factory=list)
    validation_groups: float = math.inf
    # The weights of the round with the lowest validation loss. A stored checkpoint may lack them.
    lowest: Arrays = field(default_factory=dict)

    @classmethod
    def start(cls, trainer: LocalTrainer, base: Arrays, replica: Arrays | None = None) -> Alone:
        return cls(base, base, [trainer.scores(base)], [], replica or base)

    @classmethod
    def joined(cls, folds: Sequence[Alone]) -> Alone:
        """Combine the scores of folds, for the rounds that all have. They share one stopping round."""
        sizes = [fold.held_out[0].weights.sum() for fold in folds]
        held_out = list(map(Scores.joined, zip(*(fold.held_out for fold in folds), strict=False)))
        validation, replica_losses = (
            [np.average(losses, 0, sizes) for losses in zip(*(vars(fold)[name] for fold in folds), strict=False)]
            for name in ("validation", "replica_losses")
        )
        return cls({}, {}, held_out, validation, {}, replica_losses, sum(fold.validation_groups for fold in folds))

    @property
    def variation(self) -> float:
        """The standard deviation of the difference in loss between two trainings, near the stopping round."""
        number, temperature = self.best
        pairs = list(zip(self.held_out[1:], self.replica_losses, strict=False))[max(0, number - 5) : number + 2]
        differences = [one.mean_losses[temperature] - other[temperature] for one, other in pairs]
        return float(np.sqrt(np.mean(np.square(differences)))) if differences else 0.0

    @property
    def best(self) -> tuple[int, int]:
        """The round, and the index of the temperature."""
        return stopping_point(self.validation, self.validation_groups)

    @property
    def best_weights(self) -> Arrays:
        """The weights of the stopping round, which are empty if they were not kept."""
        return self.weights if self.best[0] == len(self.validation) else self.lowest

    def train(self, trainer: LocalTrainer, rounds: int, patience: int) -> Iterator[int]:
        """Continues up to so many rounds in all, and yields the number of each one when it is done."""
        self.validation_groups = trainer.validation_groups
        while (done := len(self.validation)) < rounds and not (done and done - self.best[0] >= patience):
            self.twin, losses = trainer.twin_round("twin", self.twin, done + 1, rounds)
            self.validation.append(losses)
            self.replica = trainer.one_round("replica", self.replica, done + 1, rounds)
            self.replica_losses.append(trainer.scores().mean_losses)
            self.weights = trainer.one_round("alone", self.weights, done + 1, rounds)
            self.held_out.append(trainer.scores())
            if np.min(self.validation, axis=1).argmin() == done:
                self.lowest = self.weights
            yield done + 1

    def save(self, path: Path, key: str) -> None:
        """Atomically. `key` identifies the data and settings."""
        arrays: dict[str, Any] = {"key": key, "validation": self.validation, "replica_losses": self.replica_losses}
        arrays |= {part.name: [getattr(one, part.name) for one in self.held_out] for part in fields(Scores)}
        arrays |= {
            f"{kind}/{name}": value
            for kind in ("weights", "twin", "replica", "lowest")
            for name, value in vars(self)[kind].items()
        }
        new = path.with_suffix(".new.npz")
        np.savez(new, **arrays)
        new.replace(path)

    @classmethod
    def load(cls, path: Path, key: str) -> Alone | None:
        """None if the checkpoint is missing, damaged, or of other data or settings."""
        with contextlib.suppress(Exception), np.load(path) as file:
            if file["key"] == key:
                weights, twin, replica, lowest = (
                    {name.removeprefix(kind): file[name] for name in file if name.startswith(kind)}
                    for kind in ("weights/", "twin/", "replica/", "lowest/")
                )
                rounds = zip(*(file[part.name] for part in fields(Scores)), strict=True)
                held_out = [Scores(*arrays) for arrays in rounds]
                validation, replica_losses = list(file["validation"]), list(file["replica_losses"])
                return cls(weights, twin, held_out, validation, replica, replica_losses, lowest=lowest)
        return None
