"""Measures the recipe text on long contracts with several labels, beside TF-IDF with logistic regression."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import torch
from federated.recipes import new_training, recipe_of
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss, roc_auc_score

from quality.datasets import thirds, train_and_test
from quality.federation import examples_of
from quality.privacy import train_privately
from quality.tables import Scores
from quality.text import ROUNDS, published, recipe_for, without_redaction

Sites = Mapping[str, pd.DataFrame]
POOLED, PARTIAL, START = "pooled, TF-IDF", "federated, seven labels a site", "encoder, first round"


def contracts(folder: Path, random: np.random.Generator) -> tuple[Sites, pd.DataFrame, list[str]]:
    """Keep the ten most balanced labels, and test on a third. The sites have mostly few, some and many of these clauses."""
    rows = pd.read_json(folder / "cuad.jsonl.xz", lines=True)
    marks = (rows.drop(columns=["name", "text"]) == "Yes").astype(int)
    labels = list((marks.mean() - 0.5).abs().nsmallest(10).index)
    train, test = train_and_test(marks[labels].assign(text=rows["text"]), random)
    rank = train[labels].sum(axis=1).rank(pct=True) + random.normal(0, 0.15, len(train))
    return thirds(train.iloc[np.argsort(rank.to_numpy())]), test, labels


def scored(truth: pd.DataFrame, probabilities: Any) -> dict[str, float]:
    return {"AUC": float(roc_auc_score(truth, probabilities)), "loss": float(log_loss(np.ravel(truth), np.ravel(probabilities)))}


def tf_idf(train: pd.DataFrame, test: pd.DataFrame, labels: list[str]) -> dict[str, float]:
    vectorizer = TfidfVectorizer(ngram_range=(1, 2), sublinear_tf=True, min_df=2)
    known, new = vectorizer.fit_transform(train["text"]), vectorizer.transform(test["text"])
    model = LogisticRegression(C=10, solver="liblinear", intercept_scaling=10)
    columns = [model.fit(known, train[one]).predict_proba(new)[:, 1] if train[one].nunique() > 1 else np.full(len(test), 0.5) for one in labels]
    return scored(test[labels], np.transpose(columns))


def model_scores(recipe: Any, net: Any, test: pd.DataFrame) -> dict[str, float]:
    with torch.no_grad():
        return scored(test[recipe.class_names], recipe.logits(net, [(text, None) for text in test["text"]]).sigmoid().cpu().numpy())


def measure_documents(folder: Path, seed: int) -> Scores:
    random = np.random.default_rng(seed)
    sites, test, labels = contracts(folder, random)
    pooled, training = pd.concat(sites.values()), new_training("text", labels=labels, multi_label=True)

    def federated(recipe: Any, files: Sites, **config: Any) -> dict[str, float]:
        data = {name: examples_of(recipe.training, rows, name) for name, rows in files.items()}
        return model_scores(recipe, published(recipe, data, seed, **config)[0], test)

    recipe = recipe_of(training)
    skipped = random.permutation(labels)[:9].reshape(3, 3)
    encoder = recipe_for(tuple(labels), multi_label=True)
    partly_labelled = {name: rows.drop(columns=own) for (name, rows), own in zip(sites.items(), skipped)}
    private, net, *_ = train_privately(sites, ROUNDS, {}, recipe="text", epsilon=8, **training["options"])
    return {
        "federated": federated(recipe, sites),
        POOLED: tf_idf(pooled, test, labels),
        PARTIAL: federated(recipe, partly_labelled),
        "federated, no redaction": federated(without_redaction(recipe), sites),
        f"{PARTIAL}, no redaction": federated(without_redaction(recipe), partly_labelled),
        "federated, epsilon 8": model_scores(private, net, test),
        "encoder": federated(encoder, sites),
        START: federated(encoder, sites, rounds=1, publish="last"),
        "label frequencies": scored(test[labels], np.tile(pooled[labels].mean(), (len(test), 1))),
        **{f"{name} alone, TF-IDF": tf_idf(rows, test, labels) for name, rows in sites.items()},
    }


def document_requirements(means: Scores) -> Iterator[tuple[str, float, float]]:
    yield "mean AUC within 0.025 of pooled TF-IDF", means["federated"]["AUC"], means[POOLED]["AUC"] - 0.025
    yield "within 0.04 with seven labels a site", means[PARTIAL]["AUC"], means[POOLED]["AUC"] - 0.04
    yield "the encoder's first loss is below that of the label frequencies", means["label frequencies"]["loss"] - means[START]["loss"], 0
