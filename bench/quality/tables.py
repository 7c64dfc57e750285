"""The recipe table beside scikit-learn."""

import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from federated._commands import run as fed
from federated._local.fed_simulate.consortium import Consortium
from federated._use.predictors.table import TablePredictor
from federated.recipes import new_training
from federated.recipes.table.draft import Wishes, draft
from sklearn.compose import make_column_transformer
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, Ridge
from sklearn.metrics import log_loss, mean_absolute_error, r2_score, roc_auc_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

from quality.datasets import Split
from quality.federation import PROMISED, examples_of, train

ROUNDS = 10
AUTO = "federated, auto_settings"
# The metrics of each way to train.
Scores = dict[str, dict[str, float]]


def drafted(split: Split, is_private: bool = False) -> dict[str, Any]:
    """The workload that `fed workload create --like` makes of the sample."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "sample.csv")
        split.sample.to_csv(path, index=False)
        return new_training("table", **draft(path, Wishes(split.target, maps=split.maps, is_private=is_private), {}).options)


class Baselines:
    """scikit-learn with its defaults. It gets the draft's kinds of columns and missing codes, but reads the cells itself."""

    def __init__(self, split: Split, predictor: TablePredictor) -> None:
        self.split, recipe = split, predictor.recipe
        self.columns = [about for about in recipe.given["columns"] if about["name"] in recipe.inputs]
        self.positive = recipe.class_names[recipe.positive] if recipe.class_names else None

    def inputs(self, rows: pd.DataFrame) -> pd.DataFrame:
        columns = {}
        for about in self.columns:
            cells = rows[about["name"]]
            numbers = pd.to_numeric(cells, errors="coerce")
            columns[about["name"]] = numbers.mask(numbers.isin(about.get("missing", []))) if "range" in about else cells.str.removesuffix(".0")
        return pd.DataFrame(columns)

    def truth(self, rows: pd.DataFrame) -> Any:
        cells = rows[self.split.target].replace(self.split.maps.get(self.split.target, {}))
        return (cells.astype(float) if self.positive is None else cells.str.removesuffix(".") == self.positive).to_numpy()

    def score(self, predicted: Any) -> dict[str, float]:
        """Of predicted numbers, or of the probabilities of the positive class."""
        truth = self.truth(self.split.test)
        if self.positive is None:
            return {"R²": r2_score(truth, predicted), "MAE": mean_absolute_error(truth, predicted)}
        return {"accuracy": float(np.mean((predicted >= 0.5) == truth)), "AUC": roc_auc_score(truth, predicted),
                "log loss": log_loss(truth, predicted.clip(1e-6, 1 - 1e-6)), "observed/expected": truth.mean() / max(1e-6, predicted.mean())}

    def score_model(self, predictor: TablePredictor) -> dict[str, float]:
        """Score a model of the recipe. A row that it refuses gets the mean outcome, which needs no model."""
        key = self.split.target if self.positive is None else f"p({self.positive})"
        predicted = np.array([row[key] for row in predictor.predict(self.split.test.to_dict("records"))], float)
        filled = np.nan_to_num(predicted, nan=self.truth(self.split.pooled).mean())
        return {**self.score(filled), "rows answered": float(np.isfinite(predicted).mean())}

    def fit(self, rows: pd.DataFrame, is_boosted: bool) -> dict[str, float]:
        truth, test = self.truth(rows), self.inputs(self.split.test)
        if len(set(truth)) == 1:
            return self.score(np.full(len(test), float(truth[0])))
        scaled = make_pipeline(SimpleImputer(strategy="median", add_indicator=True, keep_empty_features=True), StandardScaler())
        encoder = make_column_transformer(
            ("passthrough" if is_boosted else scaled, [about["name"] for about in self.columns if "range" in about and self.has_values(rows, about)]),
            (OneHotEncoder(handle_unknown="ignore", sparse_output=False), [about["name"] for about in self.columns if "values" in about]))
        if self.positive is None:
            model = HistGradientBoostingRegressor(random_state=0) if is_boosted else Ridge()
            return self.score(make_pipeline(encoder, model).fit(self.inputs(rows), truth).predict(test))
        model = HistGradientBoostingClassifier(random_state=0) if is_boosted else LogisticRegression(max_iter=1000)
        return self.score(make_pipeline(encoder, model).fit(self.inputs(rows), truth).predict_proba(test)[:, 1])

    def has_values(self, rows: pd.DataFrame, about: dict[str, Any]) -> bool:
        return bool(self.inputs(rows)[about["name"]].notna().any())

    def all(self) -> Scores:
        scores = {}
        for name, is_boosted in (("linear", False), ("boosting", True)):
            scores[f"pooled, {name}"] = self.fit(self.split.pooled, is_boosted)
            scores.update({f"{site} alone, {name}": self.fit(rows, is_boosted) for site, rows in self.split.sites.items()})
        return scores


def published_scores(
    training: dict[str, Any], baselines: Baselines, configs: Iterable[dict[str, Any]], seed: int
) -> Iterator[dict[str, float]]:
    """Join the sites with fed join, run a session with each config, and score the version that it publishes."""
    sites = baselines.split.sites
    with ExitStack() as stack:
        consortium = Consortium(stack, "quality")
        consortium.server.create("quality", "table", **training["options"])
        for site, rows in sites.items():
            rows.to_csv(consortium.folder / f"{site}.csv", index=False)
        consortium.join({site: [str(consortium.folder / f"{site}.csv")] for site in sites}, fed)
        for config in configs:
            run = consortium.start(ROUNDS, {"seed": seed, **config})
            consortium.wait_until(lambda: all(row["finished_at"] for row in consortium.creator.coordinator.rows("sessions")))
            predictor = run.best().predictor()
            assert isinstance(predictor, TablePredictor)
            yield baselines.score_model(predictor)


def measure(split: Split, seed: int, with_promised: bool, with_auto: bool) -> Scores:
    training = drafted(split)
    sites = {name: examples_of(training, rows, name) for name, rows in split.sites.items()}
    used = sum(len(one.trained) + len(one.held_out) for one in sites.values()) / len(split.pooled)
    predictor = TablePredictor(training)
    baselines = Baselines(split, predictor)
    scores = {}
    ways: dict[str, dict[str, Any]] = {"federated": {}}
    if with_promised:
        ways["federated, promised config"] = PROMISED
    for name, config in ways.items():
        predictor.net = train(training, sites, seed, ROUNDS, **config)
        scores[name] = {**baselines.score_model(predictor), "rows used": used}
    if with_auto:
        [scores[AUTO]] = published_scores(training, baselines, [{"auto_settings": True}], seed)
    return {**scores, **baselines.all()}
