"""Record-level differential privacy: DP-SGD (Abadi et al. 2016) on a recipe's per-example loss.

fed takes the mechanism of each task from the site's terms or the session, and charges it. This module applies it.
"""

from __future__ import annotations

import math
import os
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import numpy as np
import torch
from torch import Tensor

from .._island.task import Task, declare_content
from .._read.example import Example
from .._util.progress import tracked
from .._workload.training import TRAINS
from ..errors import FederatedError
from .clipping import ROWS_AT_ONCE, Unit, clip_factors, parts
from .hooks import Statistic, overrides
from .loop import micro_batches
from .privacy_option import check_keys
from .protocol import ExactFit, RecipeProtocol, TableRecipe
from .targets import correct_shares

DEFAULTS = {"delta": 1e-5, "sampling_rate": 0.2, "steps": 10}
# Divides the noisy sum in place of the batch size, which is secret. With Adam it only scales the proximal term.
DIVISOR = 200


def new_terms(recipe: RecipeProtocol, epsilon: Any, given: Mapping[str, Any]) -> dict[str, Any]:
    """The "privacy" of a new workload. The coordinator checks the ranges."""
    defaults = {**DEFAULTS, **recipe.private_training}
    check_keys(given, [*defaults, TRAINS] if recipe.spec.descriptor.private_adapter_trainer else defaults)
    if type(epsilon) not in (int, float) or not 0.1 <= epsilon <= 100:
        raise FederatedError(f"epsilon must be a number between 0.1 and 100, but is {epsilon!r:.40}")
    refuse_own_loop(recipe)
    return {"epsilon": epsilon, "unit": "person" if recipe.given.get("group") else "row", **defaults, **given}


def refuse_own_loop(recipe: RecipeProtocol) -> None:
    if isinstance(recipe, ExactFit):
        raise FederatedError('a regression must be exact, so it cannot be used with epsilon; use the recipe "table"')
    if not recipe.has_example_losses or overrides(recipe.defining_class, "train"):
        raise FederatedError(
            f'recipe "{recipe.training["recipe"]}" cannot be used with epsilon, because it has its own train().'
            " Record-level privacy needs a recipe that only defines example_losses()"
        )


def uniform(count: int) -> Tensor:
    """Strictly between 0 and 1, from the operating system. The coordinator knows the session's seed."""
    bits = np.frombuffer(os.urandom(8 * count), np.uint64) >> np.uint64(12)
    return torch.from_numpy((bits + 0.5) / 2**52)


def gaussian(shape: Sequence[int], deviation: float) -> Tensor:
    noise: Tensor = deviation * torch.special.ndtri(uniform(math.prod(shape))).view(*shape)
    return noise


def poisson_sample(count: int, rate: float) -> Tensor:
    return (uniform(count) < rate).nonzero()[:, 0]


def noisy_sum(
    statistic: Statistic, units: Sequence[Unit], mechanism: Mapping[str, Any], is_rowwise: bool = False
) -> Tensor:
    """The mechanism of DP-SGD with other vectors than gradients, so a round costs the same."""
    total, draws = torch.zeros(statistic.size, dtype=torch.double), torch.zeros(len(units))
    for _ in range(mechanism["steps"]):
        draws[poisson_sample(len(units), mechanism["sampling_rate"])] += 1
        total += gaussian(total.shape, mechanism["noise_multiplier"])
    for part in parts(units, ROWS_AT_ONCE if is_rowwise else 1):
        with torch.no_grad():
            rows = statistic.contributions([example for unit in part for example in unit]).cpu().double()
        vectors = torch.stack([own.mean(0) for own in rows.split(list(map(len, part)))])
        vectors = (vectors * clip_factors(vectors.norm(dim=1, keepdim=True), 1)).nan_to_num()
        total, draws = total + draws[: len(part)].double() @ vectors, draws[len(part) :]
    return total


def conversation_of(example: Any) -> Hashable:
    return example.conversation if isinstance(example, Example) else None


def units_of(examples: Sequence[Any], groups: Sequence[Any], unit: str) -> list[Unit]:
    """Return the examples of each person, or else of each conversation. Any other row is a unit by itself."""
    units: dict[Any, list[Any]] = {}
    if unit == "person":
        for group, example in zip(groups, examples, strict=True):
            units.setdefault(group, []).append(example)
    else:
        for index, example in enumerate(examples):
            units.setdefault(conversation_of(example) or index, []).append(example)
    return list(units.values())


def mechanism_of(task: Task) -> Mapping[str, Any]:
    mechanism: Mapping[str, Any] | None = task.document.get("record_privacy")
    if not task.data.is_independent:
        raise FederatedError("record-level privacy needs a recipe whose examples() returns self.hold_out(...)")
    if mechanism is None:
        raise FederatedError("record-level privacy is not enabled for this task; start the Island with record_privacy")
    return mechanism


@contextmanager
def frozen(parameters: Iterable[Tensor]) -> Iterator[None]:
    changed = [parameter.requires_grad_(False) for parameter in parameters if parameter.requires_grad]
    try:
        yield
    finally:
        for parameter in changed:
            parameter.requires_grad_(True)


# For each session and split of the data: the sum of (sampling rate / noise multiplier)² over its steps.
type Paid = dict[tuple[str, int], float]


def split_of(task: Task) -> tuple[str, int]:
    return task.session, hash((*task.data.groups, None, *task.data.held_out_groups))


class PrivateTrainer:
    """Takes the place of a recipe's `train` and `evaluate` under record-level privacy."""

    def __init__(self, recipe: RecipeProtocol, paid: Paid | None = None) -> None:
        refuse_own_loop(recipe)
        self.recipe = recipe
        self.paid: Paid = {} if paid is None else paid

    def train(self, net: Any, task: Task) -> None:
        """Trains the model in place for one round. Nothing here may depend on the number of units."""
        recipe, mechanism = self.recipe, mechanism_of(task)
        units = units_of(task.data.trained, task.data.groups, mechanism["unit"])
        buffers = {name: buffer.clone() for name, buffer in net.named_buffers()} if not recipe.is_built_in else {}
        recipe.prepare(net, task.data.trained)
        if statistic := recipe.private_statistic(net, task):
            if statistic.content:
                declare_content(task, statistic.content)
            statistic.store(noisy_sum(statistic, units, mechanism, recipe.is_rowwise))
            # This round takes no step, so there is nothing to add the term to.
            task.proximal(net)
        else:
            with frozen(recipe.frozen_under_noise(net) if isinstance(recipe, TableRecipe) else ()):
                # A session leaves the learning rate and the clip norm to the recipe.
                self.descend(net, task, units, {**recipe.private_training, **mechanism})
        if changed := [name for name, now in net.named_buffers() if not torch.equal(now, buffers.get(name, now))]:
            raise FederatedError(
                f'the buffer "{changed[0]}" is computed from the data without noise, so record-level privacy'
                " cannot protect it"
            )
        cost = mechanism["steps"] * (mechanism["sampling_rate"] / mechanism["noise_multiplier"]) ** 2
        split = split_of(task)
        self.paid[split] = self.paid.get(split, 0) + cost
        task.confirm_record_privacy()

    def descend(self, net: Any, task: Task, units: Sequence[Unit], mechanism: Mapping[str, Any]) -> None:
        recipe, clip_norm = self.recipe, mechanism["clip_norm"]
        parameters, optimizer, clipped_sum = recipe.descent(net, task, mechanism)
        for _ in tracked(range(mechanism["steps"]), f"round {task.round}/{task.total_rounds}", delay=0):
            sample = [units[index] for index in poisson_sample(len(units), mechanism["sampling_rate"]).tolist()]
            sums = clipped_sum([list(recipe.redrawn(unit)) for unit in sample])
            for parameter, summed in zip(parameters, sums, strict=True):
                noise = gaussian(summed.shape or (1,), mechanism["noise_multiplier"] * clip_norm).view_as(summed)
                parameter.grad = ((summed.cpu() + noise) / DIVISOR).to(parameter)
            if isinstance(proximal := task.proximal(net), Tensor):
                proximal.backward()
            optimizer.step()
        net.zero_grad()

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        """After the last round, a classifier's accuracy over the held-out units, and their number, both with noise."""
        mechanism = mechanism_of(task)
        if task.trains:
            return {}
        task.confirm_record_privacy()
        # An edited row can move into the held-out set. Only rounds on this very split pay for the evaluation.
        paid = self.paid.pop(split_of(task), 0)
        if not self.recipe.class_names or not paid:
            return {}
        units = units_of(task.data.held_out, task.data.held_out_groups, mechanism["unit"])
        if any(conversation_of(unit[0]) for unit in units):
            # A conversation that has been trained on must not pay a second time.
            trained = set(map(conversation_of, task.data.trained))
            units = [unit for unit in units if conversation_of(unit[0]) not in trained]
        right = sum(self.accuracy(net, unit) for unit in units)
        # A unit adds at most 1 to the norm of these two counts.
        counts = torch.tensor([right, len(units) - right]) + gaussian(
            [2], max(mechanism["noise_multiplier"], paid**-0.5)
        )
        count = max(1, round(float(counts.sum())))
        return {"accuracy": min(1.0, max(0.0, float(counts[0]) / count)), "num_examples": count}

    def accuracy(self, net: Any, unit: Unit) -> float:
        right = 0.0
        with torch.no_grad():
            for part in micro_batches(self.recipe, unit):
                found = self.recipe.logits_and_labels(net, part)
                right += 0 if found is None else float(correct_shares(*found).sum())
        return min(1.0, right / len(unit))
