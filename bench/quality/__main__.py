"""Model quality: each recipe through the real server on public data, beside pooled baselines and each site alone."""

import json
import statistics
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

import numpy as np

from lib.report import table
from quality import datasets, joining, regression, validation
from quality.coverage import RUNS, coverage_requirements, measure_coverage
from quality.documents import document_requirements, measure_documents
from quality.images import measure_images
from quality.options import common_parser, start_run
from quality.privacy import private_requirements, private_scores
from quality.sources import FOLDERS, SOURCES
from quality.stored import log, store
from quality.summary import record_tables
from quality.tables import AUTO, Scores, measure
from quality.text import measure_text

# The number of seeds, in full and with --quick.
SEEDS = {"heart": (10, 3), "adult": (3, 1), "concrete": (5, 1), "banking77": (3, 1), "blood-cells": (3, 1), "medquad": (2, 0),
         "cuad": (5, 0), "gusto": (5, 0), "taiwan": (5, 0), "motorcycle": (5, 0)}


def measured(name: str, folder: Path, seed: int, is_quick: bool, results: Path) -> Scores:
    random = np.random.default_rng(seed)
    if name == "blood-cells":
        split = datasets.images(folder, random, (5, 2) if is_quick else (None, None))
        return measure_images(split, seed, is_quick, results / f"{name}{'-quick' * is_quick}.sqlite")
    if name == "cuad":
        return measure_documents(folder, seed)
    if name == "medquad":
        return private_scores(name, datasets.medquad(folder, random, 30, 300))
    split = getattr(datasets, name)(folder, random)
    if name == "banking77":
        scores = measure_text(split, seed, is_quick)
    else:
        # The other tables have bounds only with noise, where auto_settings chooses nothing.
        with_auto = name in ("heart", "adult", "concrete") and not is_quick
        scores = measure(split, seed, name == "heart" or not is_quick, with_auto)
    return scores if is_quick else {**scores, **private_scores(name, split)}


def table_requirements(name: str, way: str, means: Scores) -> Iterator[tuple[str, float, float]]:
    """Yield the bounds that a table's model must meet, both with the defaults and with auto_settings."""
    if name == "heart":
        bound = means["pooled, linear"]["accuracy"] - 0.01
        yield f"{way}: accuracy within 1 point of pooled logistic regression", means[way]["accuracy"], bound
    if name == "adult":
        yield f"{way}: accuracy", means[way]["accuracy"], 0.845
    if name == "concrete":
        yield f"{way}: R²", means[way]["R²"], 0.75


def requirements(name: str, means: Scores, is_quick: bool) -> Iterator[tuple[str, float, float]]:
    """What must hold: a description, the measured value and its lower bound."""
    ours = means.get("federated", {})
    yield from private_requirements(name, means)
    for way in ("federated", AUTO):
        if way in means:
            yield from table_requirements(name, way, means)
    if name == "heart":
        yield "all rows are used and answered", min(ours["rows used"], ours["rows answered"]), 1
    if name == "heart" or (name == "adult" and not is_quick):
        yield "the promised config at most 2 points behind", means["federated, promised config"]["accuracy"], ours["accuracy"] - 0.02
    if name == "cuad":
        yield from document_requirements(means)
    if name == "banking77":
        yield "accuracy", ours["accuracy"], 0.9
    if name == "banking77" and not is_quick:
        yield "accuracy with the promised config", means["federated, promised config"]["accuracy"], 0.9
    if name == "blood-cells":
        # The quick form trains on 5 images of each class instead of 100.
        yield "accuracy", ours["accuracy"], 0.5 if is_quick else 0.94
        yield "macro AUC", ours["AUC"], 0.8 if is_quick else 0.99


def summarised(runs: list[Scores], statistic: Callable[[list[float]], float]) -> Scores:
    return {way: {metric: statistic([run[way][metric] for run in runs]) for metric in metrics} for way, metrics in runs[0].items()}


def report(name: str, source: str, runs: list[Scores], required: Callable[[Scores], Iterator[tuple[str, float, float]]]) -> list[bool]:
    """Prints the table and a line of TAP for each requirement. Returns whether each is met."""
    means, spreads = summarised(runs, statistics.fmean), summarised(runs, lambda values: float(np.std(values)))
    metrics = list({metric: None for own in means.values() for metric in own})
    rows = [[way, *(f"{own[one]:.3f} ± {spreads[way][one]:.3f}" if one in own else "" for one in metrics)] for way, own in means.items()]
    print(f"### {name}\n\n{source}. Mean ± standard deviation, seeds: {len(runs)}.\n\n{table(['', *metrics], rows)}\n")
    met = []
    for number, (what, value, bound) in enumerate(required(means), 1):
        met.append(value >= bound)
        print(f"{'ok' if met[-1] else 'not ok'} {number} - {name}: {what}: {value:.3f}, at least {bound:.3f}")
    print(flush=True)
    return met


class Experiment(NamedTuple):
    source: str
    files: list[Path]
    seeds: int
    measure: Callable[[int], Scores]
    # Yields the requirements, given the runs and their means.
    required: Callable[[list[Scores], Scores], Iterator[tuple[str, float, float]]]


def experiments_on(name: str, data: Path, results: Path, is_quick: bool) -> Iterator[tuple[str, Experiment]]:
    """Yield the experiments on one data set, with their names."""
    (files, source), folder = SOURCES[name], data / FOLDERS.get(name, name)
    experiment = partial(Experiment, source, [folder / file for file in files])
    yield name, experiment(
        SEEDS[name][is_quick],
        lambda seed: measured(name, folder, seed, is_quick, results),
        lambda _, means: requirements(name, means, is_quick),
    )
    if name in joining.SEEDS:
        yield f"{name}/joining", experiment(
            joining.SEEDS[name][is_quick],
            partial(joining.measure_joining, name, folder),
            lambda _, means: joining.joining_requirements(name, means, is_quick),
        )
    if name in validation.SEEDS and not is_quick:
        yield f"{name}/validation", experiment(
            validation.SEEDS[name],
            partial(validation.measure_validation, name, folder),
            partial(validation.validation_requirements, name),
        )


def all_experiments(data: Path, results: Path, is_quick: bool) -> dict[str, Experiment]:
    found = {title: one for name in SOURCES for title, one in experiments_on(name, data, results, is_quick)}
    if not is_quick:
        found["regression"] = Experiment(
            regression.SOURCE,
            [data / "tables" / file for file in regression.FILES],
            1,
            lambda _: regression.measure_regression(data / "tables"),
            lambda _, means: regression.regression_requirements(means),
        )
        found["coverage"] = Experiment(
            f"Simulated predictions, {RUNS:,} runs",
            [],
            1,
            lambda _: measure_coverage(),
            lambda _, means: coverage_requirements(means),
        )
    return {title: one for title, one in found.items() if one.seeds}


def main() -> int:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", help="the experiments to run, separated by commas")
    given = start_run(parser)
    experiments = all_experiments(given.data, given.results, given.quick)
    titles = given.arms.split(",") if given.arms else list(experiments)
    if unknown := [title for title in titles if title not in experiments]:
        parser.error(f'no arm "{unknown[0]}"; there are: {", ".join(experiments)}')
    # A run of some arms adds to the earlier ones in its folder.
    stored = given.results / ("quality-quick.json" if given.quick else "quality.json")
    results = json.loads(stored.read_text()) if given.arms and stored.exists() else {}
    met = []
    for title in titles:
        one = experiments[title]
        if lacking := [file for file in one.files if not file.exists()]:
            print(f"1..0 # SKIP {title}: {lacking[0].parent} lacks {', '.join(file.name for file in lacking)}\n")
            continue
        log(title)
        results[title] = runs = [one.measure(seed) for seed in range(one.seeds)]
        met += report(title, one.source, runs, partial(one.required, runs))
        store(stored, results)
        if not given.quick:
            record_tables(given.results, {name: summarised(own, statistics.fmean) for name, own in results.items()})
    return int(not met or not all(met))


if __name__ == "__main__":
    sys.exit(main())
