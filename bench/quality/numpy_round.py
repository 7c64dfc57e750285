"""Takes the training steps of the recipe `table` in NumPy, for a classifier with a hidden layer.

On a few dozen rows, most of a step in PyTorch is overhead. The features, batches, schedule and optimizer settings still
come from the recipe, and verdict.py checks that the results agree.
"""

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from federated._util.statistics import Array
from federated.recipes.loop import epoch_batches, learning_rate_factor, step_count
from federated.recipes.table.formula import HIDDEN_SCALE, LINEAR_SCALE

BETA_1, BETA_2 = 0.9, 0.999


def layer_inputs(net: Any, rows: torch.Tensor) -> list[Array]:
    """Return the inputs of the linear model and of the hidden layer, which do not depend on the weights."""
    found: list[Array] = []
    layers = (net.linear, net.hidden)
    hooks = [layer.register_forward_pre_hook(lambda _, inputs: found.append(inputs[0].numpy())) for layer in layers]
    with torch.no_grad():
        net(rows)
    for hook in hooks:
        hook.remove()
    return found


def gradients(weights: Sequence[Array], features: Array, binned: Array, truth: Array, divisor: int) -> list[Array]:
    """Return the gradients of the summed cross-entropy over `divisor`, in the order of the weights."""
    linear, bias, hidden, hidden_bias, output = weights
    active = np.maximum(binned @ hidden.T + hidden_bias, 0)
    logits = LINEAR_SCALE * (features @ linear.T + bias) + HIDDEN_SCALE * (active @ output.T)
    powers = np.exp(logits - logits.max(1, keepdims=True))
    errors = (powers / powers.sum(1, keepdims=True) - truth) / divisor
    outer, inner = LINEAR_SCALE * errors, HIDDEN_SCALE * (errors @ output) * (active > 0)
    return [outer.T @ features, outer.sum(0), inner.T @ binned, inner.sum(0), HIDDEN_SCALE * (errors.T @ active)]


def train_round(recipe: Any, net: Any, task: Any) -> None:
    """Train the model in place for one round."""
    rows, truth = recipe.tensors_of(task.data.trained)
    columns, total = [*layer_inputs(net, rows), truth.numpy()], step_count(task)
    groups = recipe.make_optimizer(net, task.learning_rate, len(rows)).param_groups
    settings = [next(own for own in groups if any(one is p for one in own["params"])) for p in net.parameters()]
    weights = [parameter.detach().numpy() for parameter in net.parameters()]
    means, squares = ([np.zeros_like(weight) for weight in weights] for _ in range(2))
    for step, batch in enumerate(epoch_batches(task, len(rows)), 1):
        features, binned, labels = (column[batch] for column in columns)
        found = gradients(weights, features, binned, labels, min(len(rows), task.batch_size))
        clip = min(1, recipe.max_grad_norm / (math.sqrt(sum(np.vdot(one, one) for one in found)) + 1e-6))
        factor, correction = learning_rate_factor(step - 1, total, recipe.anneals), math.sqrt(1 - BETA_2**step)
        for weight, gradient, mean, square, group in zip(weights, found, means, squares, settings, strict=True):
            rate = factor * group["lr"]
            mean *= BETA_1
            mean += (1 - BETA_1) * clip * gradient
            square *= BETA_2
            square += (1 - BETA_2) * clip**2 * gradient * gradient
            weight *= 1 - rate * group["weight_decay"]
            weight -= rate * correction / (1 - BETA_1**step) * mean / (np.sqrt(square) + group["eps"] * correction)
