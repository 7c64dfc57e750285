"""Measures the price of redaction by field, at one site of 150 rows and without a coordinator."""

import json
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import torch
from federated import recipes
from federated._bases import describe, fetch
from federated._evaluate.scoring.answer_scores import exact_matches, field_counts
from federated._evaluate.scoring.measures import Measure, difference, share
from federated._use.answerer import Answerer
from federated._use.predictors.chat import answer_all
from federated._util.statistics.intervals import Figure
from federated._util.statistics.means import numbered
from federated._workload.declaration import JSON
from federated.recipes.context import rebind
from federated.recipes.loop import train_round

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import claimed, log, store
from quality.tasks.data import SEED, Row, Task
from quality.tasks.drugs import drugs
from quality.tasks.shapes import many_keys, venues

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
# Half of the scored rows are for validation. The steps are those of a default session on 150 rows.
SITE_ROWS, SCORED_ROWS, ROUNDS, STEPS, BATCH_SIZE, RATE = 150, 400, 10, 15, 4, 0.002
NONE, FREQUENT, DEFAULT = "not redacted", "only frequent values", "redacted"
HEAD = ["task and rule, %", "exact answers", "points lost", "F1 of fields", "points of F1 lost"]
TASKS: dict[str, Callable[[Path], Task]] = {
    "lists": lambda data: venues(data, SITE_ROWS, SCORED_ROWS),
    "keys": lambda data: many_keys(data, SITE_ROWS, SCORED_ROWS),
    "drugs": lambda data: drugs(data, SITE_ROWS // 3, SCORED_ROWS),
}


def scored_rows(task: Task) -> dict[str, list[Row]]:
    """Deal whole groups to the validation rows, on which variants are chosen, and to the test rows."""
    groups = numbered([row[task.group] for row in task.tests])
    sides = enumerate(("validation", "test"))
    return {name: [row for row, at in zip(task.tests, groups, strict=True) if at % 2 == side] for side, name in sides}


def site_of(task: Task, arm: str) -> tuple[Any, Any]:
    """Return the recipe and the examples of a site that has the rows of all the task's sites, and no schema."""
    declared = task.declaration
    options = {"inputs": list(declared.inputs), "target": declared.target, "system": declared.system}
    training = recipes.new_training("chat", **options, group=task.group, max_length=512, redact=arm != NONE)
    keys = sorted({key for row in task.pooled for key in json.loads(row[declared.target])})
    training |= {"base": {"name": str(fetch(describe(BASE)))}, "answer": {"kind": JSON, "keys": keys}}
    recipe: Any = recipes.recipe_of(training, "salt")
    rebind(recipe, learns_expected_words=arm != FREQUENT)
    rows = [{name: row[name] for name in (task.group, *declared.columns)} for row in task.pooled]
    with tempfile.TemporaryDirectory() as work:
        (file := Path(work, "rows.jsonl")).write_text("".join(json.dumps(row) + "\n" for row in rows))
        return recipe, recipe.examples(recipe.read_data(file, {}))


def trained(recipe: Any, examples: Any, rounds: int, steps: int = STEPS) -> Any:
    torch.manual_seed(SEED)
    net = recipe.build().train()
    for number in range(rounds):
        settings = {"batch_size": BATCH_SIZE, "learning_rate": RATE * (1 - number / rounds), "seed": SEED}
        task: Any = SimpleNamespace(data=examples, round=number + 1, total_rounds=rounds, local_epochs=1, **settings)
        task.config, task.proximal = {"local_steps": steps}, lambda _: 0.0
        train_round(recipe, net, task)
    return net.eval()


def measure(task: Task, arm: str, rounds: int, rows: Sequence[Row]) -> dict[str, Any]:
    start = time.process_time()
    recipe, examples = site_of(task, arm)
    answerer = Answerer(trained(recipe, examples, rounds).merge_and_unload(), recipe.tokenizer)
    texts = answer_all(answerer, dict(enumerate(map(task.prompt, rows))), task.max_new_tokens, True).texts
    answers = [texts[number] for number in range(len(rows))]
    return {"note": examples.note, "answers": answers, "CPU seconds": time.process_time() - start}


def scores(task: Task, rows: Sequence[Row], answers: Sequence[str]) -> list[Measure]:
    """Return the share of exact answers, and the F1 of fields."""
    cases = [(answer, [row[task.declaration.target]]) for answer, row in zip(answers, rows, strict=True)]
    groups = numbered([row[task.group] for row in rows])
    right, given, wanted = np.array([field_counts(*case, JSON) for case in cases], float).T
    exact = share(exact_matches(cases, JSON, "").astype(float), np.ones(len(rows)), groups)
    f1 = share(2 * right, given + wanted, groups)
    assert exact and f1, "every row has a field"
    return [exact, f1]


def gap_text(gap: Figure) -> str:
    return f"{100 * gap['value']:.1f} ({100 * gap['low']:.1f} to {100 * gap['high']:.1f})"


def table_rows(name: str, task: Task, rows: Sequence[Row], folder: Path) -> Iterator[list[str]]:
    """Yield each stored arm's scores, with their paired differences from those without redaction."""
    files = {arm: folder / f"{name}-{arm}.json" for arm in (NONE, FREQUENT, DEFAULT)}
    found = {arm: scores(task, rows, json.loads(file.read_text())["answers"]) for arm, file in files.items() if file.exists()}
    for arm, own in found.items():
        cells = [f"{name}: {arm}"]
        for at, score in enumerate(own):
            is_compared = arm != NONE and NONE in found
            cells += [f"{100 * score.figure['value']:.1f}", gap_text(difference(found[NONE][at], score)) if is_compared else ""]
        yield cells


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--report", action="store_true", help="only write the table")
    given = start_run(parser)
    (folder := given.results / ("rules-quick" if given.quick else "rules")).mkdir(exist_ok=True)
    table: list[list[str]] = []
    for name, make in TASKS.items():
        task = make(given.data)
        rows = scored_rows(task)["test"][: 4 if given.quick else None]
        for arm in () if given.report else (NONE, FREQUENT, DEFAULT):
            with claimed(file := folder / f"{name}-{arm}.json") as is_mine:
                if is_mine:
                    log(f"{name}, {arm}")
                    store(file, measure(task, arm, 1 if given.quick else ROUNDS, rows))
        table += table_rows(name, task, rows, folder)
    print(record(given.results, "json-rules", HEAD, table))


if __name__ == "__main__":
    main()
