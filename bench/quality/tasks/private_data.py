"""Defines the tasks that are trained with epsilon. Each has public examples, which neither a site nor the test has."""

import csv
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from federated._workload.declaration import Declaration

from quality import public_starts
from quality.finetune_plan import Sizes
from quality.tasks.data import MAIN_SERVICES, SEED, Row, Task, dialogues_by_service, extraction, utterances

# These limits are in characters.
NOTE_LENGTHS, MAX_DIALOGUE = range(25, 241), 420
PUBLIC_NOTES, SITE_NOTES = 10, 110
PUBLIC_ROWS_OF_SERVICE = 10


def planted_note(person: str, name: str, text: str, secret: Mapping[str, str]) -> Row:
    note = " ".join(f"The {key} is {value}." for key, value in secret.items())
    return {"ID": person, "section_header": "OTHER_HISTORY", "dialogue": text, "section_text": note}


def is_short(row: Row) -> bool:
    return len(row["dialogue"]) <= MAX_DIALOGUE and len(row["section_text"]) in NOTE_LENGTHS


def short_notes(data: Path) -> tuple[Task, list[Row]]:
    """Deal the short rows of MTS-Dialog's training set. The rest, and those of its validation set, are the test."""

    def read(part: str) -> list[Row]:
        with (data / "mts-dialog" / f"MTS-Dialog-{part}Set.csv").open(newline="", encoding="utf-8") as file:
            return [{**row, "ID": f"{part} {row['ID']}"} for row in csv.DictReader(file) if is_short(row)]

    random.Random(SEED).shuffle(rows := read("Training"))
    end = PUBLIC_NOTES + len(MAIN_SERVICES) * SITE_NOTES
    sites = {site: rows[PUBLIC_NOTES + at : end : len(MAIN_SERVICES)] for at, site in enumerate(MAIN_SERVICES)}
    system = "Write this section of the clinical note."
    declaration = Declaration(("section_header", "dialogue"), "section_text", system, 512)
    task = Task(declaration, "ID", 96, sites, rows[end:] + read("Validation"), planted_row=planted_note)
    return task, rows[:PUBLIC_NOTES]


def replies(data: Path) -> tuple[Task, list[Row]]:
    """Return the free replies of the benchmark public-chat. Only their loss is measured."""

    def rows_of(exchanges: Sequence[Sequence[str]]) -> list[Row]:
        return [{"ID": str(at), "question": asked, "answer": said} for at, (asked, said) in enumerate(exchanges)]

    start = public_starts.replies(data, Sizes())
    sites = {site: rows_of(own) for site, own in start.sites.items()}
    tests = rows_of([exchange for own in start.tests.values() for exchange in own])
    return Task(Declaration(("question",), "answer", "", 512), "ID", 0, sites, tests), rows_of(start.public)


def large_extraction(data: Path) -> tuple[Task, list[Row]]:
    """Give each site all rows of its two services, except the dialogues of the usual test rows and of the examples."""
    task, public, sites = extraction(data, 0, 200), list[Row](), {site: list[Row]() for site in MAIN_SERVICES}
    tested, by_service = {row["dialogue_id"] for row in task.tests}, dialogues_by_service(data)
    for site, services in MAIN_SERVICES.items():
        for service in services:
            rows = [row for one in by_service[service] if one["dialogue_id"] not in tested for row in utterances(one)]
            public += (examples := rows[:PUBLIC_ROWS_OF_SERVICE])
            sites[site] += [row for row in rows if row["dialogue_id"] not in {one["dialogue_id"] for one in examples}]
    return replace(task, sites=sites), public
