"""Trains one site with its planted secrets through a real coordinator. No other site dilutes what it memorises."""

import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from federated._client.session import Session
from federated._commands import run as fed
from federated._local.fed_simulate.consortium import Consortium
from federated._read.example import Example
from federated._site import dataset
from federated._site.context import context_of
from federated._site.folder import Folder
from federated._site.settings import read_settings
from federated.recipes import recipe_in, recipe_of

from quality.redaction.report import Arm
from quality.redaction.tasks import PERSON, SEED, Task
from quality.redaction.twins import Secret
from quality.tasks.data import Row
from quality.tasks.training import cpu_seconds

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
WORKLOAD, SITE = "secrets", "site"
ROUNDS, BATCH_SIZE = 10, 4


class Training(NamedTuple):
    # What the session cost and decided.
    record: dict[str, Any]
    # The site's training examples as they would be without the planted rows.
    examples: Sequence[Example]


def write_rows(file: Path, rows: Sequence[Row]) -> Path:
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return file


def create_workload(consortium: Consortium, task: Task) -> None:
    options: dict[str, Any] = {}
    if declared := task.declaration:
        sample = write_rows(consortium.folder / "sample.jsonl", task.rows)
        options = {"like": sample, "ignore": [PERSON], "target": declared.target, "system": declared.system}
    consortium.server.create(WORKLOAD, "chat", base=BASE, upload_base=False, group=PERSON, **options)


def trained_persons(consortium: Consortium, task: Task, count: int) -> Iterator[str]:
    """Yield IDs that the site will not hold out. Its split depends only on its name and on the ID."""
    training = consortium.server.version(WORKLOAD).training
    rows = [{PERSON: f"planted-{at}", **task.planted_row(f"Row {at}", "row", f"number {at}")} for at in range(2 * count)]
    file = write_rows(consortium.folder / "candidates.jsonl", rows)
    examples = dataset.load(recipe_of(training, f"{WORKLOAD}/{SITE}"), file, {})[1]
    answers = {example[-1]["content"] for example in examples.trained}
    return (row[PERSON] for row in rows if task.texts(row, "assistant")[0] in answers)


def training_examples(consortium: Consortium, file: Path) -> Sequence[Example]:
    """Read a file as the site does."""
    settings = read_settings(Folder(consortium.home(SITE) / "federated" / SITE).settings)
    return dataset.load(recipe_in(context_of(settings), settings.training), file, settings.answers)[1].trained


def count_trained(consortium: Consortium, task: Task, file: Path, planted: Sequence[Row]) -> int:
    """Return the number of the site's training rows. Stop unless the planted rows are among them."""
    originals = [example.original for example in training_examples(consortium, file)]
    inputs = {" ".join(example[-2]["content"].split()) for example in originals}
    if missing := [row for row in planted if " ".join(task.texts(row, "user")[0].split()) not in inputs]:
        raise SystemExit(f"the site does not train on {len(missing)} planted rows, such as {missing[0]}")
    return len(originals)


def planted_rows(consortium: Consortium, task: Task, secrets: Sequence[Secret], side: int) -> Iterator[Row]:
    persons = trained_persons(consortium, task, sum(secret.rows if secret.is_shared else 1 for secret in secrets))
    for secret in secrets:
        person = next(persons)
        for wording in range(secret.rows):
            yield {PERSON: next(persons) if secret.is_shared and wording else person, **secret.row(task, side, wording)}


def train(task: Task, secrets: Sequence[Secret], side: int, arm: Arm, exports: Path) -> Training:
    """Run an arm's sessions at the automatic rate, and export the last version of each into a numbered folder."""
    with ExitStack() as stack:
        consortium = Consortium(stack, WORKLOAD)
        create_workload(consortium, task)
        planted = list(planted_rows(consortium, task, secrets, side))
        file = write_rows(consortium.folder / "site.jsonl", [*task.rows, *planted])
        consortium.join({SITE: [str(file), f"--redact={'yes' if arm.redacts else 'no'}"]}, fed)
        steps = round(arm.epochs * count_trained(consortium, task, file, planted) / BATCH_SIZE / ROUNDS)
        before, start = cpu_seconds(consortium), consortium.server.version(WORKLOAD).number
        for number in range(1, arm.sessions + 1):
            config = {"seed": SEED + side + 2 * (number - 1), "local_steps": steps, "evaluate_every": ROUNDS}
            run = consortium.start(ROUNDS, config | {"base_version": str(start)})
            consortium.wait_until(partial(has_ended, run))
            version = run.last()
            version.save(exports / str(number), format="merged")
            start = version.number
        seconds = cpu_seconds(consortium) - before
        consortium.follow(run)
        log = (consortium.home(SITE) / "log").read_text()
        unplanted = training_examples(consortium, write_rows(consortium.folder / "unplanted.jsonl", task.rows))
        return Training({"CPU seconds": seconds, "session": run.document, "log": log}, unplanted)


def has_ended(run: Session) -> bool:
    return run.status in ("completed", "failed", "cancelled")
