"""Builds the tasks of the search. Their `tests` are development rows, which no other benchmark is scored on."""

import csv
import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
from federated._workload.declaration import Declaration

from quality.datasets import banking77
from quality.tasks.data import MAIN_SERVICES, SEED, SERVICES, Row, Task, extraction, notes

DEVELOPMENT_ROWS = 150
SHORT_NOTES, DEVELOPMENT_NOTES = 260, 60


def slots(data: Path) -> Task:
    """Take the sites of the benchmark tasks, and develop on dialogues that neither they nor its test rows have."""
    task = extraction(data, 150, 200)
    used = {row[task.group] for row in task.pooled + task.tests}
    unused = [row for row in extraction(data, 220, 200).pooled if row[task.group] not in used]
    share = DEVELOPMENT_ROWS // len(SERVICES)
    by_service = ([row for row in unused if row["service"] == service][:share] for service in SERVICES)
    return replace(task, tests=[row for rows in by_service for row in rows])


def rows_of(frame: pd.DataFrame) -> list[Row]:
    return [{str(name): value for name, value in row.items()} for row in frame.to_dict("records")]


def intents(data: Path, queries: int) -> Task:
    """Deal queries of Banking77's training file to sites with skewed intents, and develop on twice as many others."""
    generator = np.random.default_rng(SEED)
    split = banking77(data / "banking77", generator)
    order = generator.permutation(len(split.pooled))
    sites = {site: rows_of(own.loc[own.index.isin(order[:queries])]) for site, own in split.sites.items()}
    development = rows_of(split.pooled.loc[order[-2 * DEVELOPMENT_ROWS :]])
    return Task(Declaration(("text",), "category", "Name the intent."), "text", 16, sites, development)


def short_notes(data: Path) -> Task:
    """Use the shortest rows of MTS-Dialog's training file."""
    with (data / "mts-dialog" / "MTS-Dialog-TrainingSet.csv").open(newline="", encoding="utf-8") as file:
        rows = sorted(csv.DictReader(file), key=lambda row: len(row["dialogue"] + row["section_text"]))[:SHORT_NOTES]
    random.Random(SEED).shuffle(rows)
    development, trained = rows[:DEVELOPMENT_NOTES], rows[DEVELOPMENT_NOTES:]
    sites = {site: trained[at :: len(MAIN_SERVICES)] for at, site in enumerate(MAIN_SERVICES)}
    return replace(notes(data, 0, 0), max_new_tokens=40, sites=sites, tests=development)


# Each task has the local_steps that auto_settings chooses for ten rounds at its sites.
TASKS: dict[str, tuple[Callable[[Path], Task], int]] = {
    "extraction": (slots, 15),
    "labels": (partial(intents, queries=450), 15),
    "more-labels": (partial(intents, queries=3000), 50),
    "notes": (short_notes, 8),
}
