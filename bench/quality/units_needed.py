"""Measures the factor in federated.units_needed(): python -m quality.units_needed DATA_DIR.

Sites get balanced samples of the size that each factor gives, and train with and without noise. The result is the share
of the AUC above 0.5 that survives the noise, on other training rows. No test set is used.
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
from federated.recipes.privacy import PrivateTrainer
from sklearn.metrics import roc_auc_score

from lib.report import table
from quality import datasets
from quality.federation import examples_of
from quality.sources import FOLDERS
from quality.tables import drafted

FACTORS, ROUNDS, RUNS = (5, 10, 20, 40), 10, 5
# Epsilon, its noise multiplier for ten rounds, and the number of sites.
PLANS = ((1, 8.3, 4), (3, 3.2, 2))


def auc_above_chance(recipe: Any, sites: list[list[Any]], validation: list[Any], noise: float) -> float:
    """Run FedAvg without a coordinator. The calibration round is left out, because it does not change the AUC."""
    net, trainer = recipe.build(), PrivateTrainer(recipe)
    task: Any = SimpleNamespace(round=1, total_rounds=ROUNDS, proximal=lambda _: None)
    weights = torch.nn.utils.parameters_to_vector(net.parameters()).detach()
    for _ in range(ROUNDS - 1):
        results = []
        for rows in sites:
            torch.nn.utils.vector_to_parameters(weights.clone(), net.parameters())
            trainer.descend(net, task, [[row] for row in rows], {**recipe.privacy, "noise_multiplier": noise})
            results.append(torch.nn.utils.parameters_to_vector(net.parameters()).detach())
        weights = torch.stack(results).mean(0)
    torch.nn.utils.vector_to_parameters(weights, net.parameters())
    logits, labels = recipe.logits_and_labels(net, validation)
    return float(roc_auc_score(labels, (logits[:, 1] - logits[:, 0]).detach())) - 0.5


def measure(name: str, data: Path) -> Iterator[list[str]]:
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
        scale = noise / recipe.privacy["sampling_rate"] * math.sqrt(parameters / (count * ROUNDS * recipe.privacy["steps"]))
        yield [name, str(epsilon), str(count), *(surviving_share(math.ceil(factor * scale), count, noise) for factor in FACTORS)]


if __name__ == "__main__":
    measured = [row for name in ("heart", "adult", "gusto", "taiwan", "motorcycle") for row in measure(name, Path(sys.argv[1]))]
    print(table(["data", "epsilon", "sites", *(f"factor {factor}" for factor in FACTORS)], measured))
