"""Measures cross-validation, and the verdict on joining after it. FedAvg runs in this process, because a server for each fold is too slow."""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import torch
from federated._evaluate.held_out import compare_folds, tuned_fold
from federated._evaluate.training import Alone, LocalTrainer, recipe_trainer, replica_start, weights_of
from federated._island.models.adapters import module_model
from federated._island.models.model import Arrays
from federated._read.split import fold_of
from federated.recipes import Examples, recipe_of
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

from quality import datasets
from quality.federation import PROMISED, examples_of
from quality.joining import BANKING_ROWS, ROUNDS
from quality.tables import Scores, drafted
from quality.text import recipe_for, without_redaction

FOLDS = 5
SEEDS = {"heart": 10, "concrete": 100, "banking77": 3}


class Study:
    """Trains one workload. As at a real site, "alone" has other initial weights and another seed than the joint model."""

    def __init__(self, recipe: Any, config: Mapping[str, Any], seed: int, folder: Path) -> None:
        # Training alone uses the seeds 0 and 1.
        self.recipe, self.config, self.seed, self.folder = recipe, config, seed + 2, folder
        self.replica, self.start, self.base = replica_start(recipe), self.initialise(self.seed), self.initialise(0)
        self.checkpoints: dict[int, Alone] = {}

    def initialise(self, seed: int) -> Arrays:
        torch.manual_seed(seed)
        self.model = module_model(self.recipe.build())
        return weights_of(self.model, self.model.travels())

    def trainer(self, site: str, data: Examples) -> LocalTrainer:
        return recipe_trainer(self.recipe, self.model, data, self.config, site, self.folder)

    def fold_trainers(self, site: str, data: Examples) -> list[LocalTrainer]:
        return [self.trainer(site, fold_of(data, fold + 1, FOLDS)) for fold in range(FOLDS)]

    def fed_avg(self, trainers: Sequence[LocalTrainer]) -> list[Arrays]:
        """Return the joint weights from round 0 on."""
        versions, sizes = [self.start], [len(one.groups) for one in trainers]
        seeded = [replace(one, config={**one.config, "seed": self.seed}) for one in trainers]
        for number in range(1, ROUNDS + 1):
            updates = [one.one_round("joint", versions[-1], number, ROUNDS) for one in seeded]
            versions.append({name: np.asarray(np.average([one[name] for one in updates], 0, sizes), np.float32) for name in self.start})
        return versions

    def train_alone(self, trainer: LocalTrainer, rounds: int) -> Alone:
        """Continue the trainer's earlier rounds, as a site does from its checkpoint."""
        alone = self.checkpoints.setdefault(id(trainer), Alone.start(trainer, self.base, self.replica))
        list(alone.train(trainer, rounds, rounds))
        return alone

    def held_out_verdict(self, trainer: LocalTrainer, versions: Sequence[Arrays]) -> dict[str, float]:
        """Judge the version with the lowest held-out loss, which a session publishes."""
        joint = min(versions, key=lambda weights: trainer.scores(weights).mean_losses[0])
        return self.folds_verdict([trainer], [joint], len(versions))

    def folds_verdict(self, trainers: Sequence[LocalTrainer], joint: Sequence[Arrays], rounds: int) -> dict[str, float]:
        folds = list(map(tuned_fold, trainers, joint))
        return verdict_scores(compare_folds(folds, lambda trainer, more: self.train_alone(trainer, rounds + more)))


def verdict_scores(report: Mapping[str, Any]) -> dict[str, float]:
    losses = {f"loss, {name}": report["models"][name]["loss"] for name in ("alone", "joint", "tuned")}
    return {**{word: float(report["verdict"] == word) for word in ("paid", "cannot tell")}, **losses}


def heart(data: Path, seed: int, folder: Path) -> Scores:
    """Cross-validate on all patients. Logistic regression gets the same encoded rows and folds."""
    split = datasets.heart(data, np.random.default_rng(seed))
    recipe: Any = recipe_of(drafted(split))
    study = Study(recipe, {}, seed, folder)
    sites = {site: examples_of(recipe.training, pd.concat([rows, split.site_tests[site]]), f"{site} {seed}") for site, rows in split.sites.items()}

    def arrays(parts: Iterator[Sequence[Any]]) -> tuple[Any, Any]:
        inputs, targets = map(torch.cat, zip(*map(recipe.tensors_of, parts)))
        return inputs.numpy(), targets.argmax(1).numpy()

    ours, pooled = [], []
    for fold in range(1, FOLDS + 1):
        parts = {site: fold_of(examples, fold, FOLDS) for site, examples in sites.items()}
        trainers = [study.trainer(site, part) for site, part in parts.items()]
        joint = study.fed_avg(trainers)[-1]
        ours += [trainer.scores(joint).correct for trainer in trainers]
        linear = make_pipeline(SimpleImputer(strategy="median", add_indicator=True), StandardScaler(), LogisticRegression(max_iter=1000))
        inputs, labels = arrays(part.held_out for part in parts.values())
        pooled.append(linear.fit(*arrays(part.trained for part in parts.values())).predict(inputs) == labels)
    return {way: {"accuracy": float(np.concatenate(correct).mean())} for way, correct in (("federated", ours), ("pooled, linear", pooled))}


def concrete(data: Path, seed: int, folder: Path) -> Scores:
    """Compare at a site that is the whole federation, where every "paid" is false."""
    split = datasets.concrete(data, np.random.default_rng(seed))
    study = Study(recipe_of(drafted(split)), {}, seed, folder)
    # A held-out tenth needs the larger file to allow any verdict.
    large, small = (examples_of(study.recipe.training, rows, str(seed)) for rows in (split.pooled, split.sample))
    trainer, folds = study.trainer("north", large), study.fold_trainers("north", small)
    versions, *fold_versions = (study.fed_avg([one]) for one in (trainer, *folds))
    scores = {}
    for rounds in (3, ROUNDS):
        scores[f"one site, {rounds} rounds"] = study.held_out_verdict(trainer, versions[1:rounds + 1])
        scores[f"one site, {rounds} rounds, cross-validated"] = study.folds_verdict(folds, [one[rounds] for one in fold_versions], rounds)
    return scores


def banking77(data: Path, seed: int, folder: Path) -> Scores:
    """Compare at three small sites, which do gain from joining."""
    random = np.random.default_rng(seed)
    split = datasets.banking77(data, random)
    study = Study(without_redaction(recipe_for(tuple(sorted(set(split.test[split.target]))))), PROMISED, seed, folder)
    files = {site: rows.sample(BANKING_ROWS, random_state=random) for site, rows in split.sites.items()}
    sites = {site: study.fold_trainers(site, examples_of(study.recipe.training, rows, site)) for site, rows in files.items()}
    joint = [study.fed_avg(trainers)[-1] for trainers in zip(*sites.values())]
    return {site: study.folds_verdict(trainers, joint, ROUNDS) for site, trainers in sites.items()}


def measure_validation(name: str, data: Path, seed: int) -> Scores:
    with tempfile.TemporaryDirectory() as folder:
        return {"heart": heart, "concrete": concrete, "banking77": banking77}[name](data, seed, Path(folder))


def validation_requirements(name: str, runs: Sequence[Scores], means: Scores) -> Iterator[tuple[str, float, float]]:
    """Yield each requirement's description, measured value and lower bound."""
    if name == "heart":
        distance = abs(means["federated"]["accuracy"] - means["pooled, linear"]["accuracy"])
        yield "1.5 points minus the distance from pooled logistic regression", 0.015 - distance, 0
        yield "1 point minus the standard deviation", 0.01 - float(np.std([run["federated"]["accuracy"] for run in runs], ddof=1)), 0
    if name == "concrete":
        yield from ((f'{way}: does not read "paid"', 1 - scores["paid"], 0.95) for way, scores in means.items())
    if name == "banking77":
        yield 'sites that read "paid"', sum(scores["paid"] for run in runs for scores in run.values()), 8
