"""The recipe image beside logistic regression on the same encoder, which is downloaded."""

import tempfile
from functools import cache
from pathlib import Path
from typing import Any

import pandas as pd
from federated._site import dataset
from federated.recipes import describe, new_training, recipe_of
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

from quality.datasets import Split
from quality.federation import PROMISED, examples_of
from quality.privacy import train_privately
from quality.tables import Scores
from quality.text import federated_scores

ENCODER = "facebook/dinov2-small"


@cache
def embedded(rows: tuple[tuple[str, str], ...], cache_file: Path) -> tuple[Any, dict[str, Any]]:
    """One recipe for all sessions, with the embeddings of all images; and the examples by path."""
    training = {**new_training("image", labels=sorted({label for _, label in rows})), "base": describe(ENCODER)}
    training["options"].update(recipe_of(training).resolved_options())
    recipe = recipe_of(training)
    recipe.cache_file = cache_file
    with tempfile.TemporaryDirectory() as folder:
        pd.DataFrame(rows, columns=["path", "label"]).to_csv(Path(folder, "all.csv"), index=False)
        data = dataset.load(recipe, Path(folder, "all.csv"), {})[1]
    examples = [*data.trained, *data.held_out]
    recipe.prepare(recipe.build().eval(), examples)
    return recipe, {str(example[0].path): example for example in examples}


def measure_images(split: Split, seed: int, is_quick: bool, cache_file: Path) -> Scores:
    rows = pd.concat([split.pooled, split.test])
    recipe, examples = embedded(tuple(sorted(zip(rows["path"], rows["label"]))), cache_file)
    sites = {name: examples_of(recipe.training, own, name) for name, own in split.sites.items()}
    test = [examples[path] for path in split.test["path"]]
    if is_quick:
        return {"federated": federated_scores(recipe, sites, test, seed, rounds=2)}
    scores = {"federated": federated_scores(recipe, sites, test, seed)}
    scores["federated, promised config"] = federated_scores(recipe, sites, test, seed, **PROMISED)
    masked: dict[str, Any] = {"secure_aggregation": True, "secagg_metric_bounds": {"evaluation": {"loss": 10}}}
    scores["federated, secure aggregation"] = federated_scores(recipe, sites, test, seed, **masked)
    for epsilon in (3, 8):
        _, net, *_ = train_privately(split.sites, 10, recipe.embeddings, recipe="image", base=ENCODER, epsilon=epsilon, **recipe.training["options"])
        metrics = recipe.report(net, test)["metrics"]
        scores[f"federated, epsilon {epsilon}"] = {"accuracy": metrics["accuracy"], "AUC": metrics["auc"]}
    return {**scores, **baselines(split, {path: recipe.embeddings[picture].numpy() for path, (picture, _) in examples.items()})}


def baselines(split: Split, vectors: dict[str, Any]) -> Scores:
    scores = {}
    for name, rows in {"pooled": split.pooled, **{f"{site} alone": rows for site, rows in split.sites.items()}}.items():
        model = make_pipeline(StandardScaler(), LogisticRegression(max_iter=1000)).fit([vectors[path] for path in rows["path"]], rows["label"])
        scores[f"{name}, linear on frozen embeddings"] = {"accuracy": model.score([vectors[path] for path in split.test["path"]], split.test["label"])}
    return scores
