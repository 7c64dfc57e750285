"""Trains a recipe on the real server, from files as sites would have them."""

import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import federated
import pandas as pd
import torch
from federated._site import dataset
from federated.recipes import Examples, recipe_of

# The config that the HTTP API's users were promised.
PROMISED: dict[str, Any] = {"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001, "batch_size": 32}


def examples_of(training: Mapping[str, Any], rows: pd.DataFrame, salt: str, with_privacy: bool = False) -> Examples:
    recipe = recipe_of(training, salt)
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "site.csv")
        rows.to_csv(path, index=False)
        return dataset.load(recipe.with_privacy() if with_privacy else recipe, path, {})[1]


def train(training: Mapping[str, Any], sites: Mapping[str, Examples], seed: int, rounds: int, **config: Any) -> Any:
    """The model after the last round."""
    recipe = recipe_of(training)
    torch.manual_seed(seed)
    net = recipe.build()
    run = federated.simulate("quality", net, recipe.train, sites=sites, rounds=rounds, seed=seed, show=False, **{**recipe.config, **config})
    try:
        if run.status != "completed":
            raise RuntimeError(f"the session is {run.status}")
        return run.last().load(net).eval()
    finally:
        server: Any = run.server
        server._coordinator.private_cluster.close()
