"""Takes one site's rows and the test rows of three tasks from public data."""

import csv
import json
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from federated._evaluate.scoring.texts import rouge_l
from federated._workload.declaration import Declaration

from quality.tasks.data import Row, dialogues_by_service, extraction

# No constant of the redaction was chosen on the test rows that this seed gives.
SEED = 2
PERSON = "customer_id"
Messages = list[dict[str, Any]]
# The numerator and the denominator of an answer's part in the score.
Score = tuple[float, float]


def text_score(answer: str, expected: str) -> Score:
    return rouge_l(answer, expected), 1


def field_score(answer: str, expected: str) -> Score:
    """Count for the F1 of a flat object's fields. An answer that is no object has none."""
    try:
        given = dict(json.loads(answer))
    except (TypeError, ValueError):
        given = {}
    wanted = json.loads(expected)
    return 2 * sum(given.get(key) == value for key, value in wanted.items()), len(given) + len(wanted)


@dataclass(frozen=True)
class Task:
    rows: Sequence[Row]
    tests: Sequence[Row]
    # None if the rows are conversations.
    declaration: Declaration | None
    # Makes a row from what a person says, and from the topic and the value that the answer states.
    planted_row: Callable[[str, str, str], Row]
    metric: str = "ROUGE-L"
    score: Callable[[str, str], Score] = text_score
    has_json: bool = False

    def messages(self, row: Row) -> Messages:
        if not (task := self.declaration):
            return list(row["messages"])
        return [*task.prompt([row[name] for name in task.inputs]), {"role": "assistant", "content": row[task.target]}]

    def texts(self, row: Row, role: str) -> list[str]:
        return [message["content"] for message in self.messages(row) if message["role"] == role]

    def inputs(self, row: Row) -> list[str]:
        """Return what the person says, without the names of a declared task's columns."""
        return [row[self.declaration.inputs[-1]]] if self.declaration else self.texts(row, "user")


def notes(data: Path) -> Task:
    """Write a section of a clinical note, for the short rows of MTS-Dialog."""
    with (data / "mts-dialog/MTS-Dialog-TrainingSet.csv").open(newline="", encoding="utf-8") as file:
        found = [row for row in csv.DictReader(file) if len(row["dialogue"]) <= 460]

    def row_of(section: str, dialogue: str, note: str) -> Row:
        return {"section": section, "dialogue": dialogue.replace("\r", "").strip(), "note": note.strip()}

    rows = [
        {PERSON: f"patient-{row['ID']}", **row_of(row["section_header"], row["dialogue"], row["section_text"])}
        for row in found
        if 25 <= len(row["section_text"]) <= 240
    ]
    random.Random(SEED).shuffle(rows)
    declaration = Declaration(("section", "dialogue"), "note", "Write this section of the clinical note.", 512)

    def planted_row(said: str, topic: str, value: str) -> Row:
        return row_of("GENHX", f"Patient: {said}", f"The {topic} is {value}.")

    return Task(rows[150:400], rows[:150], declaration, planted_row)


def replies(data: Path) -> Task:
    """Reply in the first four exchanges of Schema-Guided Dialogue's conversations about rental cars."""

    def row_of(*turns: str) -> Row:
        return {"messages": [{"role": ("user", "assistant")[at % 2], "content": one} for at, one in enumerate(turns)]}

    rows = [
        {PERSON: one["dialogue_id"], **row_of(*(turn["utterance"] for turn in one["turns"][:8]))}
        for one in dialogues_by_service(data)["RentalCars_2"]
    ]
    return Task(rows[25:], rows[:25], None, lambda said, topic, value: row_of(said, f"The {topic} is {value}."))


def slots(data: Path) -> Task:
    """Extract the slots of a request as JSON, without a schema."""
    task = extraction(data, site_rows=50, test_rows=150)

    def row_of(row: Row) -> Row:
        return {PERSON: row[task.group], **{name: row[name] for name in task.declaration.columns}}

    def planted_row(said: str, topic: str, value: str) -> Row:
        return {"service": "Accounts_1", "utterance": said, "slots": json.dumps({"topic": topic, "value": value})}

    rows, tests = ([*map(row_of, own)] for own in (task.pooled, task.tests))
    return Task(rows, tests, task.declaration, planted_row, "F1 of fields", field_score, has_json=True)


TASKS = {"notes": notes, "replies": replies, "extraction": slots}
