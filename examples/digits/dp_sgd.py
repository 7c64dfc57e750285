"""DP-SGD (Abadi et al. 2016) for the network of mlp.py: record-level privacy in a trainer of your own.

`terms` is the task's "record_privacy". The session's epsilon holds only if the code applies these terms exactly, and
if nothing else depends on the rows, not even their number. The constants below do not affect privacy.
"""

import math
import os

import numpy as np

import mlp

CLIP_NORM = 1.0
LEARNING_RATE = 1.2
DIVISOR = 100  # replaces the size of the batch, which is secret
GRAY = 0.3  # gradients of pixels that are centered on this value lose less to clipping


def uniform(count):
    """Return numbers between 0 and 1 from the operating system, because the coordinator knows the session's seed."""
    return ((np.frombuffer(os.urandom(8 * count), np.uint64) >> np.uint64(12)) + 0.5) / 2**52


def gaussian(shape, deviation):
    """Return Gaussian noise, by the Box-Muller transform."""
    radius, angle = uniform(2 * math.prod(shape)).reshape(2, *shape)
    return deviation * np.sqrt(-2 * np.log(radius)) * np.cos(2 * np.pi * angle)


def row_gradients(weights, images, labels):
    """Return {name: (rows, *shape)}: the gradient of each row's loss, as if the network's input were centered."""
    hidden, to_scores = mlp.forward(weights, images)
    to_scores[np.arange(len(labels)), labels] -= 1
    to_hidden = (to_scores @ weights["output.weight"]) * (hidden > 0)
    return {
        "hidden.weight": np.einsum("ri,rj->rij", to_hidden, images - GRAY),
        "hidden.bias": to_hidden,
        "output.weight": np.einsum("ri,rj->rij", to_scores, hidden),
        "output.bias": to_scores,
    }


def noisy_sum(weights, images, labels, terms):
    """Draw a Poisson sample of the rows, clip each row's gradient, and return their sum with noise."""
    sample = uniform(len(labels)) < terms["sampling_rate"]
    gradients = row_gradients(weights, images[sample], labels[sample])
    norms = np.sqrt(sum(np.square(rows).sum(axis=tuple(range(1, rows.ndim))) for rows in gradients.values()))
    factors = CLIP_NORM / np.maximum(norms, CLIP_NORM)
    return {
        name: np.tensordot(factors, rows, 1) + gaussian(rows.shape[1:], terms["noise_multiplier"] * CLIP_NORM)
        for name, rows in gradients.items()
    }


def train(weights, images, labels, hyper, terms):
    """Return a copy of `weights` after the steps of one round. Only noisy_sum() reads the rows."""
    current = {name: value.copy() for name, value in weights.items()}
    for _ in range(terms["steps"]):
        sums = noisy_sum(current, images, labels, terms)
        sums["hidden.bias"] -= GRAY * sums["hidden.weight"].sum(axis=1)  # the real input is not centered
        for name, value in current.items():
            value -= LEARNING_RATE * (sums[name] / DIVISOR + hyper.proximal_mu * (value - weights[name]))
    return current


def evaluate(weights, images, labels, terms):
    """Return the accuracy on held-out rows and their number, both from noisy counts."""
    hits = mlp.forward(weights, images)[1].argmax(axis=1) == labels
    right, wrong = [hits.sum(), (~hits).sum()] + gaussian((2,), terms["noise_multiplier"])
    count = max(1, round(right + wrong))
    return {"accuracy": float(np.clip(right / count, 0, 1)), "num_examples": count}
