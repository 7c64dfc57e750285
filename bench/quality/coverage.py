"""Measures how often the coordinator's 95% intervals contain the true value, on simulated predictions of three sites."""

from collections import Counter
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np
from federated._local.cluster import Cluster
from federated.recipes.sums import Predictions, sums_of
from psycopg.types.json import Jsonb
from sklearn import metrics

from quality.tables import Scores

RUNS, SITES, POPULATION = 2000, 3, 1_000_000
# The intervals were developed on the seeds 1, 2 and 100, so another one tests them.
SEED = 3
# Group sizes are geometric with this mean. A row repeats its group's outcome, and its noise, with this probability.
GROUP_SIZE, SHARED = 4, 0.8


class Scenario(NamedTuple):
    """Describes a population. `shares` are the class frequencies, and `units` the rows or groups of one site."""

    shares: tuple[float, ...]
    signal: float
    units: int = 100
    merges: bool = False


SCENARIOS = {
    "two classes": Scenario((0.6, 0.4), 1.5),
    "two classes, small, merged bins": Scenario((0.6, 0.4), 1.5, 30, True),
    "5% positive, merged bins": Scenario((0.95, 0.05), 2, 200, True),
    "five classes": Scenario((0.4, 0.25, 0.15, 0.1, 0.1), 2),
    "number": Scenario((), 1.5),
}


def draw(scenario: Scenario, units: int, is_grouped: bool, random: np.random.Generator) -> tuple[Predictions, Any]:
    """Return predictions and their groups. Grouping leaves the distribution of a row, and so the true values, unchanged."""
    groups = np.repeat(np.arange(units), random.geometric(1 / GROUP_SIZE, units) if is_grouped else 1)
    rows, classes = np.arange(len(groups)), len(scenario.shares)

    def correlated(values: Any) -> Any:
        return values[np.where(random.random(len(rows)) < SHARED, np.searchsorted(groups, groups), rows)]

    if not classes:
        predicted, errors = (correlated(random.normal(mean, sd, len(rows))) for mean, sd in ((10, scenario.signal), (0.2, 1)))
        return Predictions(errors**2, predicted, predicted - errors), groups
    actual, signal = correlated(random.choice(classes, len(rows), p=scenario.shares)), scenario.signal / np.sqrt(2)
    odds = np.exp(signal * (signal * np.eye(classes)[actual] + correlated(random.normal(size=(len(rows), classes))))) * scenario.shares
    predicted = odds / odds.sum(1, keepdims=True)
    return Predictions(-np.log(predicted[rows, actual]), predicted, actual, 1 if classes == 2 else None), groups


def true_values(scenario: Scenario) -> dict[str, float]:
    losses, predicted, actual, positive, _ = draw(scenario, POPULATION, False, np.random.default_rng(0))[0]
    if not scenario.shares:
        r2, errors = metrics.r2_score(actual, predicted), predicted - actual
        return {"loss": losses.mean(), "skill": r2, "r2": r2, "mae": np.abs(errors).mean(), "mean_error": errors.mean()}
    precision, recall, *_ = metrics.precision_recall_fscore_support(actual, predicted.argmax(1), average="binary" if positive else "macro")
    values = {"loss": losses.mean(), "skill": 1 + losses.mean() / np.log(scenario.shares)[actual].mean()}
    values |= {"accuracy": np.mean(predicted.argmax(1) == actual), "recall": recall, "precision": precision}
    values["auc"] = metrics.roc_auc_score(actual, predicted[:, 1] if positive else predicted, multi_class="ovr")
    return values | ({"observed_over_expected": actual.sum() / predicted[:, 1].sum()} if positive else {})


def coverage(connection: Any, scenario: Scenario, is_grouped: bool) -> dict[str, float]:
    """Return each metric's coverage. A missing interval counts as a miss."""
    truth, random, hits = true_values(scenario), np.random.default_rng(SEED), Counter[str]()
    for _ in range(RUNS):
        parts = [Jsonb(sums_of(*draw(scenario, scenario.units, is_grouped, random), scenario.merges)) for _ in range(SITES)]
        found = connection.execute("SELECT federated.figures(federated.add_sums(%s)) -> 'metrics'", [parts]).fetchone()[0]
        hits.update(name for name, one in found.items() if "low" in one and one["low"] <= truth[name] <= one["high"])
    return {name: hits[name] / RUNS for name in truth}


def measure_coverage() -> Scores:
    cluster = Cluster()
    try:
        with cluster.connect() as connection:
            return {name + ", grouped" * is_grouped: coverage(connection, one, is_grouped) for name, one in SCENARIOS.items() for is_grouped in (False, True)}
    finally:
        cluster.close()


def coverage_requirements(means: Scores) -> Iterator[tuple[str, float, float]]:
    """Yield each requirement's description, measured value and lower bound."""
    for name, shares in means.items():
        yield f"{name}: the lowest coverage", min(shares.values()), 0.92
        yield f"{name}: the lowest share of misses", 1 - max(shares.values()), 0.02
