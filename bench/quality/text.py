"""The recipe text beside logistic regression on the same encoder, which is downloaded."""

import time
from functools import cache
from typing import Any

import federated
import torch
from federated.recipes import Examples, describe, new_training, recipe_of
from federated.recipes.context import rebind
from federated.recipes.protocol import copy_of
from sklearn.linear_model import LogisticRegression
from transformers import AutoModel, AutoTokenizer

from quality.datasets import Split
from quality.federation import PROMISED, examples_of
from quality.tables import Scores

ENCODER = "sentence-transformers/all-MiniLM-L6-v2"
ROUNDS = 10
# The rows of a small site, at which many more words are rare.
SMALL = 300


@cache
def recipe_for(labels: tuple[str, ...], **options: Any) -> Any:
    """One for all sessions, which then share its embeddings."""
    return recipe_of({**new_training("text", labels=list(labels), **options), "base": describe(ENCODER)})


def without_redaction(recipe: Any) -> Any:
    own = copy_of(recipe)
    rebind(own, drops_rare_words=False)
    return own


@cache
def embeddings(folder: Any, texts: tuple[str, ...]) -> dict[str, Any]:
    """Mean-pooled and normalised, as the encoder's authors use it."""
    tokenizer, encoder = AutoTokenizer.from_pretrained(folder), AutoModel.from_pretrained(folder).eval()
    vectors: dict[str, Any] = {}
    for begin in range(0, len(texts), 32):
        tokens = tokenizer(list(texts[begin:begin + 32]), padding=True, truncation=True, return_tensors="pt")
        with torch.no_grad():
            sums = (encoder(**tokens).last_hidden_state * tokens["attention_mask"][..., None]).sum(1)
        vectors.update(zip(texts[begin:begin + 32], torch.nn.functional.normalize(sums).numpy()))
    return vectors


def published(recipe: Any, sites: dict[str, Examples], seed: int, rounds: int = ROUNDS, **config: Any) -> tuple[Any, float]:
    """Return the version that a workload publishes, which has the lowest held-out loss, and the seconds of a round."""
    net = recipe.build()
    recipe.prepare(net, [example for site in sites.values() for example in (*site.trained, *site.held_out)])
    config = {**recipe.config, "best_metric": "loss", "publish": "best", **config}
    began = time.monotonic()
    run = federated.simulate("quality", net, recipe.train, sites=sites, evaluate=recipe.evaluate, rounds=rounds, seed=seed, show=False, **config)
    server: Any = run.server
    try:
        if run.status != "completed":
            raise RuntimeError(f"the session is {run.status}")
        seconds = (time.monotonic() - began) / rounds
        return (run.best() if config["publish"] == "best" else run.last()).load(net).eval(), seconds
    finally:
        server._coordinator.private_cluster.close()


def federated_scores(recipe: Any, sites: dict[str, Examples], test: list[Any], seed: int, rounds: int = ROUNDS, **config: Any) -> dict[str, float]:
    net, seconds = published(recipe, sites, seed, rounds, **config)
    metrics = recipe.report(net, test)["metrics"]
    return {"accuracy": metrics["accuracy"], "AUC": metrics["auc"], "seconds a round": seconds}


def measure_text(split: Split, seed: int, is_quick: bool) -> Scores:
    recipe = recipe_for(tuple(sorted(set(split.test[split.target]))))
    sites = {name: examples_of(recipe.training, rows, name) for name, rows in split.sites.items()}
    test = [(text, recipe.labels.index(label)) for text, label in zip(split.test["text"], split.test[split.target])]
    ways: dict[str, dict[str, Any]] = {"federated": {}}
    if not is_quick:
        ways["federated, promised config"] = PROMISED
        ways["federated, secure aggregation"] = {"secure_aggregation": True, "secagg_metric_bounds": {"evaluation": {"loss": 10}}}
        ways["federated, server momentum (no statistics)"] = {"algorithm": "fed_avgm"}
    scores = {name: federated_scores(recipe, sites, test, seed, **config) for name, config in ways.items()}
    if not is_quick:
        linear = recipe_of(new_training("text", labels=recipe.class_names))
        scores["federated, no base"] = federated_scores(linear, sites, test, seed)
        small = {name: examples_of(linear.training, rows.sample(SMALL, random_state=seed), name) for name, rows in split.sites.items()}
        for name, own in {"federated": recipe, "federated, no base": linear}.items():
            scores[f"{name}, no redaction"] = federated_scores(without_redaction(own), sites, test, seed)
            scores[f"{name}, small sites"] = federated_scores(own, small, test, seed)
            scores[f"{name}, small sites, no redaction"] = federated_scores(without_redaction(own), small, test, seed)
    return scores if is_quick else {**scores, **baselines(split, recipe.folder)}


def baselines(split: Split, folder: Any) -> Scores:
    vectors = embeddings(folder, tuple(sorted({*split.pooled["text"], *split.test["text"]}, key=lambda text: (len(text), text))))
    scores = {}
    for name, rows in {"pooled": split.pooled, **{f"{site} alone": rows for site, rows in split.sites.items()}}.items():
        # Vectors of length 1 need a weaker penalty than the default.
        model = LogisticRegression(C=100, max_iter=1000).fit([vectors[text] for text in rows["text"]], rows[split.target])
        accuracy = model.score([vectors[text] for text in split.test["text"]], split.test[split.target])
        scores[f"{name}, linear on frozen embeddings"] = {"accuracy": accuracy}
    return scores
