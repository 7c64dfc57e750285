"""The recipe chat beside its baselines. It downloads a small base model."""

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

import federated
import pandas as pd
import torch
from federated.recipes import Examples, describe, new_training, recipe_of

from quality.datasets import Split
from quality.federation import examples_of
from quality.tables import Scores

LANGUAGE_MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
# A round is one pass over the data. Every way of training gets this many, and stops when its validation loss rises.
PASSES = 10


def loss_on(training: Mapping[str, Any], rows: pd.DataFrame) -> Callable[[Any], dict[str, float]]:
    recipe, examples = recipe_of(training), examples_of(training, rows, "test")
    task: Any = SimpleNamespace(data=Examples([], [*examples.trained, *examples.held_out], {}))

    def measure(net: Any) -> dict[str, float]:
        with torch.no_grad():
            return {"loss": recipe.evaluate(net.eval(), task)["loss"]}

    return measure


def best_round(training: Mapping[str, Any], sites: Mapping[str, Examples], split: Split, seed: int, rounds: int) -> dict[str, float]:
    """The test loss of the round with the least validation loss."""
    recipe = recipe_of(training)
    torch.manual_seed(seed)
    net = recipe.build()
    run = federated.simulate("quality", net, recipe.train, sites=sites, rounds=rounds, seed=seed, show=False,
                             held_out=loss_on(training, split.validation), patience=1, **recipe.config)
    try:
        best = run.best()
        passes = next(row["round"] for row in run.rounds if row["version_id"] == best.facts["version_id"])
        return {**loss_on(training, split.test)(best.load(net)), "best pass": passes}
    finally:
        server: Any = run.server
        server.cluster.close()


def measure_chat(split: Split, seed: int) -> Scores:
    """scikit-learn has no language model, so the baselines are the base and the same recipe, pooled and alone."""
    training = {**new_training("chat"), "base": describe(LANGUAGE_MODEL)}
    sites = {name: examples_of(training, rows, name) for name, rows in split.sites.items()}
    ways = {"federated": sites}
    ways["pooled"] = {"all": Examples([example for one in sites.values() for example in one.trained], [], {})}
    ways.update({f"{name} alone": {name: one} for name, one in sites.items()})
    scores = {name: best_round(training, chosen, split, seed, PASSES) for name, chosen in ways.items()}
    return {**scores, "base model": loss_on(training, split.test)(recipe_of(training).build())}
