"""Condenses the results of the benchmark quality into the published tables. An arm that has not run has no row."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from lib.published import record
from quality.tables import AUTO, Scores

# The mean scores of each arm.
Results = Mapping[str, Scores]
Rows = Iterator[list[str]]

TITLES = {"heart": "Heart Disease", "adult": "Adult", "concrete": "Concrete", "banking77": "Banking77"}
HOSPITALS = {"cleveland": "Cleveland", "hungarian": "Hungary", "switzerland": "Switzerland", "va": "Long Beach"}
CONFIGS = {"fixed settings": "federated", "`auto_settings`": AUTO, "3 epochs at 0.001": "federated, promised config"}
BASELINES = {"pooled linear": "pooled, linear", "pooled boosting": "pooled, boosting", "best site alone": " alone,"}
METRICS = {"heart": ["accuracy", "AUC"], "adult": ["accuracy", "AUC"], "concrete": ["R²"], "banking77": ["accuracy"]}
MODELS, VERDICTS = ("alone", "joint", "tuned"), ('reads "paid"', 'reads "cannot tell"')


def best(scores: Scores, part: str, metric: str) -> str:
    """Return the highest figure among the ways of training whose names contain this part."""
    found = [own[metric] for way, own in scores.items() if part in way]
    return f"{max(found):.3f}" if found else ""


def recipes(results: Results) -> Rows:
    for name, scores in results.items():
        for metric in METRICS.get(name, []):
            ours = [f"{scores[way][metric]:.3f}" if way in scores else "" for way in CONFIGS.values()]
            yield [f"{TITLES[name]}: {metric}", *ours, *(best(scores, part, metric) for part in BASELINES.values())]


def private_recipes(results: Results) -> Rows:
    for name, title in TITLES.items():
        for way, own in results.get(name, {}).items():
            if "epsilon" in way:
                plain = results[name]["federated"]
                yield [way.replace("federated", title), f"{plain['accuracy']:.3f}", f"{own['accuracy']:.3f}"]


def joining(results: Results) -> Rows:
    sites = {}
    if scores := results.get("banking77/joining"):
        sites["Banking77, mean of the sites"] = scores["mean of the sites"]
    if scores := results.get("heart/joining"):
        sites |= {title: scores[site] for site, title in HOSPITALS.items()}
    for title, own in sites.items():
        yield [title, *(f"{own[model]:.3f}" for model in MODELS), *(f"{own[verdict]:.0%}" for verdict in VERDICTS)]


def record_tables(folder: Path, results: Results) -> None:
    tables = {
        "recipes": (["data and metric", *CONFIGS, *BASELINES], recipes),
        "private-recipes": (["accuracy", "without noise", "with noise"], private_recipes),
        "joining": (["accuracy", *MODELS, *VERDICTS], joining),
    }
    for name, (head, rows_of) in tables.items():
        if rows := list(rows_of(results)):
            record(folder, name, head, rows)
