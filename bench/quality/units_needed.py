"""Measures the factor in federated.units_needed(): python -m quality.units_needed DATA_DIR [NAME]...

Sites train with and without noise, at the ratio of rows to noise that each factor gives. The result is the share of the
gain over chance that survives the noise, on held-out training rows. No test set is used.
"""

import math
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import torch
from federated.recipes import recipe_of, with_privacy
from federated.recipes.clipping import trainable
from federated.recipes.privacy import PrivateTrainer
from sklearn.metrics import roc_auc_score

from lib.report import table
from quality import datasets
from quality.federation import examples_of
from quality.sources import FOLDERS
from quality.tables import drafted
from quality.text import recipe_for

FACTORS, ROUNDS, RUNS = (5, 10, 20, 40), 10, 5
# Epsilon, its noise multiplier for ten rounds, and the number of sites.
PLANS = ((1, 8.3, 4), (3, 3.2, 2))
TABLES = ("heart", "adult", "gusto", "taiwan", "motorcycle")
TEXT_SITES, TEXT_ROWS, TEXT_RUNS = 3, 3000, 3


def fed_avg(recipe: Any, sites: list[list[Any]], noise: float, rounds: int) -> Any:
    """Train a new model by DP-SGD without a coordinator."""
    net, trainer = recipe.build(), PrivateTrainer(recipe)
    task: Any = SimpleNamespace(round=1, total_rounds=ROUNDS, proximal=lambda _: None)
    weights = torch.nn.utils.parameters_to_vector(trainable(net)).detach()
    for _ in range(rounds):
        results = []
        for rows in sites:
            torch.nn.utils.vector_to_parameters(weights.clone(), trainable(net))
            trainer.descend(net, task, [[row] for row in rows], {**recipe.privacy, "noise_multiplier": noise})
            results.append(torch.nn.utils.parameters_to_vector(trainable(net)).detach())
        weights = torch.stack(results).mean(0)
    torch.nn.utils.vector_to_parameters(weights, trainable(net))
    return net


def rows_per_noise(recipe: Any, parameters: int, sites: int) -> float:
    """Return the estimate for a factor and a noise multiplier of 1."""
    return math.sqrt(parameters / (sites * ROUNDS * recipe.privacy["steps"])) / float(recipe.privacy["sampling_rate"])


def auc_above_chance(recipe: Any, sites: list[list[Any]], validation: list[Any], noise: float) -> float:
    # The calibration round is left out, because it does not change the AUC.
    logits, labels = recipe.logits_and_labels(fed_avg(recipe, sites, noise, ROUNDS - 1), validation)
    return float(roc_auc_score(labels, (logits[:, 1] - logits[:, 0]).detach())) - 0.5


def measure_table(name: str, data: Path) -> Iterator[list[str]]:
    random = np.random.default_rng(0)
    split = getattr(datasets, name)(data / FOLDERS.get(name, name), random)
    recipe: Any = recipe_of(with_privacy(drafted(split, True), 3, {}))
    examples = examples_of(recipe.training, split.pooled, name)
    classes = [[row for row in (*examples.trained, *examples.held_out) if row[1][label]] for label in (0, 1)]
    parameters = sum(tensor.numel() for tensor in recipe.build().state_dict().values())

    def surviving_share(size: int, count: int, noise: float) -> str:
        taken, gains = size * count // 2, []
        if taken > 0.85 * min(map(len, classes)):
            return "too few rows"
        for _ in range(RUNS):
            for rows in classes:
                random.shuffle(rows)
            sites = [[row for rows in classes for row in rows[site:taken:count]] for site in range(count)]
            validation = [row for rows in classes for row in rows[taken:taken + 1000]]
            gains.append([auc_above_chance(recipe, sites, validation, one) for one in (noise, 0)])
        noisy, exact = np.mean(gains, 0)
        return f"{noisy / exact:.0%} ({size} rows)"

    for epsilon, noise, count in PLANS:
        scale = noise * rows_per_noise(recipe, parameters, count)
        yield [name, str(epsilon), str(count), *(surviving_share(math.ceil(factor * scale), count, noise) for factor in FACTORS)]


def measure_text(name: str, data: Path) -> Iterator[list[str]]:
    """Vary the noise instead of the rows, because smaller sites would lack some of the many classes."""
    random, frame = np.random.default_rng(0), datasets.read(data / name / "train.csv")
    plain = recipe_for(tuple(sorted(set(frame["category"]))))
    rows = [(text, plain.labels.index(label)) for text, label in zip(frame["text"], frame["category"])]
    # A private recipe would embed one text at a time.
    plain.prepare(plain.build(), rows)
    recipe: Any = recipe_of(with_privacy(plain.training, 3, {}))
    recipe.embeddings = plain.embeddings
    scale = rows_per_noise(recipe, sum(tensor.numel() for tensor in trainable(recipe.build())), TEXT_SITES)
    noises, taken = [TEXT_ROWS / (factor * scale) for factor in FACTORS], TEXT_SITES * TEXT_ROWS

    def accuracy_above_chance(noise: float) -> float:
        net = fed_avg(recipe, [rows[site:taken:TEXT_SITES] for site in range(TEXT_SITES)], noise, ROUNDS)
        logits, labels = recipe.logits_and_labels(net, rows[taken:])
        accuracy = float((logits.argmax(1) == labels).float().mean())
        print(f"{name}, noise {noise:.2f}: accuracy {accuracy:.3f}", file=sys.stderr)
        return accuracy - 1 / len(plain.class_names)

    gains = []
    for _ in range(TEXT_RUNS):
        random.shuffle(rows)
        gains.append([accuracy_above_chance(noise) for noise in (0, *noises)])
    exact, *noisy = np.mean(gains, 0)
    yield [name, "varies", str(TEXT_SITES), *(f"{gain / exact:.0%} (noise {noise:.1f})" for gain, noise in zip(noisy, noises))]


if __name__ == "__main__":
    names = sys.argv[2:] or [*TABLES, "banking77"]
    measured = [row for name in names for row in (measure_table if name in TABLES else measure_text)(name, Path(sys.argv[1]))]
    print(table(["data", "epsilon", "sites", *(f"factor {factor}" for factor in FACTORS)], measured))
