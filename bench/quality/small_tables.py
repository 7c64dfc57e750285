"""Measures how much of scikit-learn's gain from pooling the recipe table gets at small sites."""

from itertools import product
from pathlib import Path
from statistics import fmean
from typing import Any

import numpy as np
import pandas as pd
from federated._use.predictors.table import TablePredictor

from lib.published import record
from quality import datasets
from quality.datasets import Split
from quality.options import common_parser, start_run
from quality.stored import log
from quality.tables import Baselines, drafted, published_scores

TEST_ROWS, SAMPLE_ROWS = 3000, 500
SITES, SITE_ROWS = 8, 100
# The column by which each table's sites differ.
SKEWED_BY = {"adult": "age", "gusto": "age", "taiwan": "X1", "houses": "yr_built"}
CONFIGS: dict[str, dict[str, Any]] = {"fixed settings": {"auto_settings": False}, "auto_settings": {}}


def whole_table(name: str, folder: Path) -> Split:
    """Return all rows of a data set as the test set of a split without sites."""
    if name == "houses":
        rows = datasets.read(folder / "tables/houses.csv.gz")
        rows["price"] = np.log(rows["price"].astype(float).to_numpy()).round(4).astype(str)
        return Split({}, rows.drop(columns=["id", "date", "zipcode"], errors="ignore"), "price")
    split = getattr(datasets, name)(folder / ("adult" if name == "adult" else "tables"), np.random.default_rng(0))
    rows = split.pooled if name == "adult" else pd.concat([split.pooled, split.test])
    return Split({}, rows, split.target, maps=split.maps)


def small_sites(name: str, folder: Path, is_skewed: bool, half: int = 1) -> Split:
    """Draw sites and test rows from one half of a table. The rule of auto_settings was chosen on half 0."""
    whole, random = whole_table(name, folder), np.random.default_rng([SITE_ROWS, is_skewed])
    rows = whole.test.sample(frac=1, random_state=0).iloc[half::2].sample(frac=1, random_state=random)
    trained, others = rows.iloc[: SITES * SITE_ROWS], rows.iloc[SITES * SITE_ROWS :]
    if is_skewed:
        rank = trained[SKEWED_BY[name]].astype(float).rank(pct=True) + random.normal(0, 0.15, len(trained))
        trained = trained.iloc[np.argsort(rank.to_numpy())]
    sites = {f"site-{number}": trained.iloc[number * SITE_ROWS :][:SITE_ROWS] for number in range(SITES)}
    return Split(sites, others[:TEST_ROWS], whole.target, others[-SAMPLE_ROWS:], whole.maps)


def loss_of(scores: dict[str, float]) -> float:
    return scores["log loss"] if "log loss" in scores else 1 - scores["R²"]


def measure(split: Split) -> list[str]:
    training = drafted(split)
    baselines = Baselines(split, TablePredictor(training))
    alone = fmean(loss_of(baselines.fit(rows, is_boosted=False)) for rows in split.sites.values())
    pooled = loss_of(baselines.fit(split.pooled, is_boosted=False))
    losses = map(loss_of, published_scores(training, baselines, CONFIGS.values(), seed=1))
    return [f"{alone:.3f}", f"{pooled:.3f}", *(f"{one:.3f} ({(alone - one) / (alone - pooled):.0%})" for one in losses)]


def main() -> None:
    given = start_run(common_parser(__doc__))
    head, rows = ["table, rows a site", "scikit-learn alone", "scikit-learn pooled", *CONFIGS], []
    for name, is_skewed in list(product(SKEWED_BY, (False, True)))[: 1 if given.quick else None]:
        title = f"{datasets.TITLES[name]}, {SITE_ROWS}, {'non-IID' if is_skewed else 'IID'}"
        rows.append([title, *measure(small_sites(name, given.data, is_skewed))])
        log(" | ".join(rows[-1]))
        report = record(given.results, "small-tables", head, rows)
    print(report)


if __name__ == "__main__":
    main()
