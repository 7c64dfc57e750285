"""The recipes under record-level differential privacy, with their default settings."""

import json
import warnings
from collections.abc import Callable, Iterator, Mapping
from threading import Thread
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import torch
from federated import Server
from federated._local.simulate_api.federation import Federation
from federated._use.predictors.table import TablePredictor
from federated.recipes import Examples, recipe_of
from federated.recipes.privacy import PrivateTrainer
from sklearn.metrics import roc_auc_score

from quality.datasets import Split
from quality.federation import PROMISED, examples_of
from quality.support import BASE
from quality.tables import Baselines, Scores, drafted
from quality.text import ENCODER, recipe_for


def start_island(federation: Federation, name: str, training: Mapping[str, Any], data: Examples, known: Mapping[Any, Any]) -> Thread:
    """With a recipe of its own, because a tokenizer cannot be shared between threads. `known` are embeddings."""
    recipe: Any = recipe_of(training)
    folder = federation.folder / name
    if recipe.privacy:
        terms = {"record_privacy": json.dumps({**training["privacy"], "ledger": f"{folder}.ledger"})}
    else:
        recipe, terms = recipe.with_privacy(), {"dp_sgd": "row"}
    recipe.embeddings, trainer = dict(known), PrivateTrainer(recipe)
    island = federation.island(name, state_dir=folder, **terms)
    options = {"samples": data, "evaluate": trainer.evaluate, "until_done": True, "on_event": lambda _: None}
    thread = Thread(target=island.run, args=("quality", recipe.build(), trainer.train), kwargs=options, daemon=True)
    thread.start()
    return thread


class Result(NamedTuple):
    recipe: Any
    net: Any
    trained: list[Any]
    session: dict[str, Any]


def train_privately(
    sites: Mapping[str, pd.DataFrame],
    rounds: int,
    known: Mapping[Any, Any],
    session: Mapping[str, Any] | None = None,
    **workload: Any,
) -> Result:
    """Run the promised session, with the further config keys in `session`, on a real coordinator."""
    federation = Federation(list(sites))
    try:
        server = Server(federation.creator(secure=False))
        recipe = recipe_of(server.create("quality", **workload).training or {})
        data = {name: examples_of(recipe.training, rows, name, not recipe.privacy) for name, rows in sites.items()}
        islands = [start_island(federation, name, recipe.training, own, known) for name, own in data.items()]
        config: dict[str, Any] = {**PROMISED, "min_participants": len(sites), "min_updates": len(sites), "recruit_timeout": 600}
        if recipe.privacy:
            config["epsilon_budget"] = recipe.privacy["epsilon"]
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            run = server.start("quality", rounds, **config | dict(session or {})).wait(show=False)
        if run.status != "completed" or run.document["current_round"] != rounds:
            raise RuntimeError(f"the session is {run.status}: {run.document['reason']}")
        for island in islands:
            island.join()
        trained = [example for own in data.values() for example in own.trained]
        return Result(recipe, run.last().load(recipe.build()).eval(), trained, run.document)
    finally:
        federation.stop()
        federation.cluster.close()


def private_table(split: Split, epsilon: float, **options: Any) -> Scores:
    options = {**drafted(split, True)["options"], **options}
    result = train_privately(split.sites, 10, {}, recipe="table", epsilon=epsilon, **options)
    return {f"federated, epsilon {epsilon}": table_scores(split, result.recipe, result.net)}


def table_scores(split: Split, recipe: Any, net: Any) -> dict[str, float]:
    predictor = TablePredictor(recipe.training)
    predictor.net = net
    return Baselines(split, predictor).score_model(predictor)


def private_risks(split: Split, epsilon: float) -> Scores:
    """Train with and without the calibration round."""
    uncalibrated = {f"{way}, uncalibrated": scores for way, scores in private_table(split, epsilon, calibrate=False).items()}
    return {**private_table(split, epsilon), **uncalibrated}


def private_text(split: Split, epsilon: float) -> Scores:
    plain = recipe_for(tuple(sorted(set(split.test[split.target]))))
    test = [(text, plain.labels.index(label)) for text, label in zip(split.test["text"], split.test[split.target])]
    plain.prepare(plain.build(), [*test, *((text, 0) for text in split.pooled["text"])])
    _, net, *_ = train_privately(split.sites, 10, plain.embeddings, recipe="text", base=ENCODER, epsilon=epsilon, labels=plain.given["labels"])
    return {f"federated, epsilon {epsilon}": {"accuracy": plain.report(net, test)["metrics"]["accuracy"]}}


def private_chat(split: Split, epsilon: float) -> Scores:
    """How well the loss tells training examples from others, and by how much the loss on the others falls."""
    recipe, net, members, _ = train_privately(split.sites, 3, {}, recipe="chat", base=BASE, epsilon=epsilon)
    test = examples_of(recipe.training, split.test, "test")
    others = [*test.trained, *test.held_out]

    def losses(model: Any, examples: list[Any]) -> list[float]:
        with torch.no_grad():
            return [float(recipe.example_losses(model, [example])) for example in examples]

    inside, outside, before = losses(net, members), losses(net, others), losses(recipe.build().eval(), others)
    auc = roc_auc_score([0] * len(inside) + [1] * len(outside), inside + outside)
    return {f"federated, epsilon {epsilon}": {"membership AUC": auc, "fall of the loss": float(np.mean(before) - np.mean(outside))}}


def private_scores(name: str, split: Split) -> Scores:
    ways: dict[str, tuple[Callable[[Split, float], Scores], list[int]]] = {
        "adult": (private_table, [1]), "heart": (private_table, [3]), "banking77": (private_text, [1, 3, 8]), "medquad": (private_chat, [8]),
        "gusto": (private_risks, [3]), "taiwan": (private_risks, [3]), "motorcycle": (private_risks, [3])}
    measure, epsilons = ways.get(name, (private_table, []))
    return {way: scores for epsilon in epsilons for way, scores in measure(split, epsilon).items()}


def private_requirements(name: str, means: Scores) -> Iterator[tuple[str, float, float]]:
    lowest = {("adult", 1): 0.82, ("banking77", 1): 0.5, ("banking77", 3): 0.74, ("banking77", 8): 0.82, ("blood-cells", 3): 0.4, ("blood-cells", 8): 0.6}
    for epsilon in (1, 3, 8):
        if (scores := means.get(f"federated, epsilon {epsilon}")) is None:
            continue
        if name == "medquad":
            yield "with epsilon 8, 1 - the AUC of telling members by their loss", 1 - scores["membership AUC"], 0.4
            yield "with epsilon 8, the fall of the held-out loss", scores["fall of the loss"], 0.001
        elif name == "gusto":
            yield "with epsilon 3, 1 - the distance of observed/expected from 1", 1 - abs(scores["observed/expected"] - 1), 0.85
            yield "AUC with epsilon 3", scores["AUC"], 0.81
        elif name == "taiwan":
            yield "the negative log loss with epsilon 3", -scores["log loss"], -0.518
        elif name == "motorcycle":
            yield "AUC with epsilon 3, at most 0.02 below 0.674", scores["AUC"], 0.654
        elif name != "cuad":  # Its sites are too small for the noise, so the figure is only reported.
            yield f"accuracy with epsilon {epsilon}", scores["accuracy"], lowest.get((name, epsilon), means["federated"]["accuracy"] - 0.02)
