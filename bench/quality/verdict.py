"""Measures how often fed simulate gives each verdict on seeded tables whose truth is known, without a server."""

import argparse
import contextlib
import io
import json
import sys
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
from federated._evaluate.baselines import BaselinePlan, Baselines, concatenated
from federated._evaluate.verdict import FEDERATED, GAINS, LOSES, PAYS
from federated._local.fed_simulate.comparing import ModelComparison
from federated._local.fed_simulate.partition import TEST_SHARE
from federated._local.fed_simulate.result import as_json
from federated._util.statistics import Array
from federated.recipes import Examples, new_training, recipe_of
from federated.recipes.table.draft import Wishes, draft
from federated.recipes.table.rows import Rows, row_hashes, split_rows

from lib.published import record
from quality.numpy_round import train_round

ROUNDS, TABLES, SIZES = 10, 200, (60, 100)
# The NumPy rounds must reproduce the recipe's test losses to this share.
TOLERANCE = 1e-3
Result = dict[str, Any]
Config = dict[str, Any]
# No coordinator runs here, so this spells out what auto_settings chooses for sites of both sizes.
CONFIG: Config = {"local_epochs": 10, "learning_rate": 0.005, "learning_rate_schedule": "linear"}


def site(draw: np.random.Generator, rows: int, slopes: Array, intercept: float = 0) -> Array:
    """Return normal predictors, and in the last column an outcome that follows a logistic model."""
    inputs = draw.normal(size=(rows, len(slopes)))
    return np.column_stack([inputs, draw.random(rows) < 1 / (1 + np.exp(-inputs @ slopes - intercept))])


def noise(draw: np.random.Generator, rows: int) -> list[Array]:
    return [site(draw, rows, np.zeros(8), intercept) for intercept in (-2, 0, 1.5)]


def reversed_first(draw: np.random.Generator, rows: int) -> list[Array]:
    slopes = draw.normal(size=6) * draw.uniform(0.2, 1)
    return [site(draw, rows, sign * slopes) for sign in (-1, 1, 1)]


def shared_signal(draw: np.random.Generator, rows: int) -> list[Array]:
    slopes = draw.normal(size=10)
    return [site(draw, rows, 3 * slopes / np.linalg.norm(slopes)) for _ in range(5)]


KINDS = {"noise": noise, "reversed": reversed_first, "shared signal": shared_signal}


class Rate(NamedTuple):
    """Describes the share of a kind's verdicts for which `outcomes` is true, with its upper bound."""

    kind: str
    title: str
    outcomes: Callable[[Result], Sequence[bool]]
    high: float = 1


def federated_verdict(site: Result) -> str:
    return str(site["models"][FEDERATED]["verdict"])


RATES = [
    Rate("noise", "a site gains", lambda one: [site["verdict"] == GAINS for site in one["sites"]], high=0.05),
    Rate("reversed", "that site gains", lambda one: [federated_verdict(one["sites"][0]) == GAINS], high=0.05),
    Rate("reversed", "that site loses", lambda one: [federated_verdict(one["sites"][0]) == LOSES]),
    Rate("shared signal", "federation pays", lambda one: [one["federation"]["verdict"] == PAYS]),
]


def drafted(kind: str, folder: Path) -> dict[str, Any]:
    """Draft the workload from a sample that no simulation uses, as --like does."""
    rows = np.concatenate(KINDS[kind](np.random.default_rng(TABLES), 100))
    sample = pd.DataFrame(rows[:, :-1].round(4)).add_prefix("x").assign(y=rows[:, -1].astype(int))
    sample.to_csv(folder / "sample.csv", index=False)
    return new_training("table", **draft(folder / "sample.csv", Wishes("y"), {}).options)


def encoded(recipe: Any, rows: Array) -> Rows:
    inputs = [column.scaled(rows[:, place]).clip(-1, 1) for place, column in enumerate(recipe.input_columns)]
    return Rows(np.column_stack([*inputs, rows[:, -1]]).astype(np.float32), recipe.one_hot)


def fedavg(baselines: Baselines, sites: Sequence[Examples]) -> Any:
    """Return the weights of the round with the least held-out loss, as a session does."""
    trainers, sizes = [baselines.trainer(data) for data in sites], [len(data) for data in sites]
    evaluator, joint, rounds = baselines.trainer(concatenated(sites)), baselines.initial, []
    for number in range(1, ROUNDS + 1):
        updates = [trainer.one_round("joint", joint, number, ROUNDS) for trainer in trainers]
        joint = {name: np.average([one[name] for one in updates], 0, sizes).astype(np.float32) for name in joint}
        rounds.append((evaluator.scores(joint).mean_losses[0], number, joint))
    return min(rounds)[2]


def simulate(recipe: Any, config: Config, tables: Sequence[Array], folder: Path) -> Result:
    """Return the verdicts of the command's own comparison."""
    sites, tests = {}, {}
    for number, rows in enumerate(tables):
        name, count = f"site-{number}", round(TEST_SHARE * len(rows))
        test, kept = encoded(recipe, rows[:count]), encoded(recipe, rows[count:])
        sites[name] = split_rows(kept, np.arange(len(kept)), row_hashes(kept.matrix, name), {}, False)
        tests[name] = Examples(test[:0], test, {}, (), [], [(name, row) for row in range(count)])
    baselines = Baselines(recipe, BaselinePlan(ROUNDS, config), folder)
    comparison = ModelComparison(sites, tests)
    joint = fedavg(baselines, list(sites.values()))
    with contextlib.redirect_stdout(io.StringIO()):
        comparison.test_federated(baselines, joint)
        comparison.train_alone(baselines, ROUNDS)
    return as_json(comparison.result())


def with_numpy_rounds(training: dict[str, Any]) -> Any:
    recipe: Any = recipe_of(training)
    recipe.train = partial(train_round, recipe)
    return recipe


def deviation(training: dict[str, Any], config: Config, folder: Path) -> float:
    """Return the largest relative difference in any test loss between the recipe's rounds and the NumPy rounds."""
    tables, losses = shared_signal(np.random.default_rng(0), SIZES[0]), []
    for recipe in (recipe_of(training), with_numpy_rounds(training)):
        sites = simulate(recipe, config, tables, folder)["sites"]
        losses.append([model["loss"]["value"] for one in sites for model in one["models"].values()])
    return float(np.abs(np.divide(losses[0], losses[1]) - 1).max())


def report(results: dict[str, list[Result]], folder: Path) -> bool:
    """Print the rates, and return whether all are within their bounds."""
    lines, are_met = [], []
    for rate in RATES:
        cells = []
        for rows in SIZES:
            found = [outcome for one in results[f"{rate.kind}, {rows}"] for outcome in rate.outcomes(one)]
            are_met.append(sum(found) / len(found) <= rate.high)
            cells.append(f"{sum(found)} of {len(found)}{'' if are_met[-1] else ' (out of bounds)'}")
        lines.append([f"{rate.kind}: {rate.title}", *cells])
    print(record(folder, "verdict-auto", ["automatic settings", *(f"{rows} rows a site" for rows in SIZES)], lines))
    return all(are_met)


def measure(path: Path, config: Config, tables: int, folder: Path) -> dict[str, list[Result]]:
    """Continue the simulations that are saved in `path`."""
    trainings = {kind: drafted(kind, folder) for kind in KINDS}
    difference = deviation(trainings["shared signal"], config, folder)
    print(f"The losses after the NumPy rounds differ from the recipe's by a share of {difference:.1e}.", flush=True)
    if not difference <= TOLERANCE:
        sys.exit(f"That exceeds {TOLERANCE}. Bring numpy_round.py up to date with the recipe.")
    recipes = {kind: with_numpy_rounds(training) for kind, training in trainings.items()}
    results: dict[str, list[Result]] = {}
    for key, result in map(json.loads, path.read_text().splitlines() if path.exists() else []):
        results.setdefault(key, []).append(result)
    for seed in range(tables):
        for kind, recipe in recipes.items():
            for rows in SIZES:
                if len(done := results.setdefault(f"{kind}, {rows}", [])) == seed:
                    done.append(simulate(recipe, config, KINDS[kind](np.random.default_rng(seed), rows), folder))
                    with path.open("a") as file:
                        print(json.dumps([f"{kind}, {rows}", done[-1]]), file=file)
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--tables", type=int, default=TABLES, help="the number of tables of each kind and size")
    given = parser.parse_args()
    if given.tables < 1:
        parser.error(f"--tables must be at least 1, not {given.tables}")
    given.results.mkdir(parents=True, exist_ok=True)
    tables = 1 if given.quick else given.tables
    with tempfile.TemporaryDirectory() as folder:
        results = measure(given.results / "verdict-auto.jsonl", CONFIG, tables, Path(folder))
    return int(not report(results, given.results) and not given.quick)


if __name__ == "__main__":
    sys.exit(main())
