"""Model quality: each recipe through the real server on public data, beside pooled baselines and each site alone."""

import json
import statistics
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import numpy as np

from lib.report import table
from quality import datasets, joining, regression, validation
from quality.coverage import RUNS, coverage_requirements, measure_coverage
from quality.documents import document_requirements, measure_documents
from quality.images import measure_images
from quality.options import common_parser, start_run
from quality.privacy import private_requirements, private_scores
from quality.sources import FOLDERS, SOURCES
from quality.tables import Scores, measure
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
    scores = measure_text(split, seed, is_quick) if name == "banking77" else measure(split, seed, name == "heart" or not is_quick)
    return scores if is_quick else {**scores, **private_scores(name, split)}


def requirements(name: str, means: Scores, is_quick: bool) -> Iterator[tuple[str, float, float]]:
    """What must hold: a description, the measured value and its lower bound."""
    ours = means.get("federated", {})
    yield from private_requirements(name, means)
    if name == "heart":
        yield "all rows are used and answered", min(ours["rows used"], ours["rows answered"]), 1
        yield "accuracy within 1 point of pooled logistic regression", ours["accuracy"], means["pooled, linear"]["accuracy"] - 0.01
    if name == "adult":
        yield "accuracy", ours["accuracy"], 0.845
    if name == "heart" or (name == "adult" and not is_quick):
        yield "the promised config at most 2 points behind", means["federated, promised config"]["accuracy"], ours["accuracy"] - 0.02
    if name == "cuad":
        yield from document_requirements(means)
    if name == "concrete":
        yield "R²", ours["R²"], 0.75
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


def main() -> int:
    given = start_run(common_parser(__doc__))
    results, met = {}, []
    for name, (files, source) in SOURCES.items():
        if not SEEDS[name][given.quick]:
            continue
        folder = given.data / FOLDERS.get(name, name)
        if lacking := [file for file in files if not (folder / file).exists()]:
            print(f"1..0 # SKIP {name}: {folder} lacks {', '.join(lacking)}\n")
            continue
        results[name] = [measured(name, folder, seed, given.quick, given.results) for seed in range(SEEDS[name][given.quick])]
        met += report(name, source, results[name], partial(requirements, name, is_quick=given.quick))
        if name in joining.SEEDS and joining.SEEDS[name][given.quick]:
            title = f"{name}, by site"
            results[title] = [joining.measure_joining(name, folder, seed) for seed in range(joining.SEEDS[name][given.quick])]
            met += report(title, source, results[title], partial(joining.joining_requirements, name, is_quick=given.quick))
        if name in validation.SEEDS and not given.quick:
            title = f"{name}, validation"
            results[title] = [validation.measure_validation(name, given.data / name, seed) for seed in range(validation.SEEDS[name])]
            met += report(title, source, results[title], partial(validation.validation_requirements, name, results[title]))
    if not given.quick and all((given.data / "tables" / file).exists() for file in regression.FILES):
        results["regression"] = [regression.measure_regression(given.data / "tables")]
        met += report("regression", regression.SOURCE, results["regression"], regression.regression_requirements)
    elif not given.quick:
        print(f"1..0 # SKIP regression: {given.data / 'tables'} needs {', '.join(regression.FILES)}\n")
    if results and not given.quick:
        results["coverage"] = [measure_coverage()]
        met += report("coverage", f"Simulated predictions, {RUNS:,} runs", results["coverage"], coverage_requirements)
    (given.results / "quality.json").write_text(json.dumps(results, indent=2, ensure_ascii=False) + "\n")
    return int(not results or not all(met))


if __name__ == "__main__":
    sys.exit(main())
