"""Compares the rules of redaction on JSON answers, at one site and without a coordinator."""

import csv
import json
import lzma
import random
import re
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import numpy as np
import torch
from federated import recipes
from federated._bases import describe, fetch
from federated._bases.loss_mask import IGNORED
from federated._evaluate.scoring.answer_scores import field_counts
from federated._evaluate.scoring.measures import Figure, Measure, difference, share
from federated._protect.detectors.identifiers import occurrences
from federated._protect.free_text.limit import within_limit
from federated._protect.free_text.rule import readers_of
from federated._protect.free_text.surrogates import Lexicon
from federated._use.answerer import Answerer
from federated._use.predictors.chat import answer_all
from federated._util.statistics.means import numbered
from federated._workload.declaration import JSON, TEXT, Declaration
from federated.recipes.loop import train_round

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import claimed, log, store
from quality.tasks.data import SEED, Row, Task, extraction
from quality.tasks.drugs import drugs

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
# The site holds out a tenth of its rows. Five rounds of 20 steps are two epochs on the rest.
SITE_ROWS, SCORED_ROWS, ROUNDS, STEPS, BATCH_SIZE, RATE = 222, 100, 5, 20, 4, 0.002
# Whether each arm redacts, and the kind of answer, which selects the rule.
RULES = {"none": (False, JSON), "by field": (True, JSON), "as free text": (True, TEXT)}
# This variant has surrogates of about two tokens, which count less in the loss.
SHORT, SURROGATE_WEIGHT = ", short surrogates", 0.25
ENDINGS = "a an ard el en er et ia in is ley on or ton".split()
HEAD = ["task and rule", "F1 of fields", "against none", "against by field"]
ARMS = [*RULES, f"as free text{SHORT}"]


def restaurants(data: Path, site_rows: int, test_rows: int) -> Task:
    """Reverse E2E: a sentence is the input, and its facts are the answer. Each set of facts has one sentence."""

    def read(name: str, count: int) -> list[Row]:
        with lzma.open(data / "e2e" / f"{name}.csv.xz", "rt", encoding="utf-8", newline="") as file:
            sentences = {row["mr"]: row["ref"] for row in csv.DictReader(file)}
        rows: list[Row] = []
        for facts in random.Random(SEED).sample(sorted(sentences), count):
            values = dict(sorted(re.findall(r"(\w[\w ]*)\[(.*?)\]", facts)))
            answer = json.dumps(values, ensure_ascii=False)
            rows.append({"id": f"{name}-{len(rows)}", "sentence": sentences[facts], "facts": answer})
        return rows

    declaration = Declaration(("sentence",), "facts", "Extract the facts as JSON.")
    return Task(declaration, "id", 96, {"site": read("devset", 3 * site_rows)}, read("testset_w_refs", test_rows))


TASKS = {"extraction": extraction, "PHEE": drugs, "E2E": restaurants}


def scored_rows(task: Task) -> dict[str, list[Row]]:
    """Deal whole groups to the validation rows, on which variants are chosen, and to the test rows."""
    groups = numbered([row[task.group] for row in task.tests])
    sides = enumerate(("validation", "test"))
    return {name: [row for row, at in zip(task.tests, groups, strict=True) if at % 2 == side] for side, name in sides}


def sides_of(name: str) -> list[str]:
    """Return the scored sides of a task. Only the first one has validation rows, to choose a variant."""
    return ["validation", "test"] if name == next(iter(TASKS)) else ["test"]


def site_of(task: Task, arm: str) -> tuple[Any, Any]:
    """Return the recipe and the examples of a site that has the rows of all the task's sites, and no schema."""
    (redacts, kind), declared = RULES[arm.removesuffix(SHORT)], task.declaration
    options = {"inputs": list(declared.inputs), "target": declared.target, "system": declared.system}
    training = recipes.new_training("chat", **options, group=task.group, max_length=512, redact=redacts)
    keys = sorted({key for row in task.pooled for key in json.loads(row[declared.target])})
    training |= {"base": {"name": str(fetch(describe(BASE)))}, "answer": {"kind": kind, "keys": keys}}
    recipe: Any = recipes.recipe_of(training, "salt")
    rows = [{name: row[name] for name in (task.group, *declared.columns)} for row in task.pooled]
    with tempfile.TemporaryDirectory() as work:
        (file := Path(work, "rows.jsonl")).write_text("".join(json.dumps(row) + "\n" for row in rows))
        return recipe, recipe.examples(recipe.read_data(file, {}))


def short_name(lexicon: Lexicon, word: str, draw: random.Random, invent: Any = Lexicon.invent) -> str:
    if not (word.isascii() and word.isalpha()):
        return str(invent(lexicon, word, draw))
    return draw.choice(name_stems(lexicon)) + draw.choice(ENDINGS)


@cache
def name_stems(lexicon: Lexicon) -> list[str]:
    return sorted({name[:3] for name in lexicon.proper})


@contextmanager
def short_surrogates(recipe: Any) -> Iterator[None]:
    """Let a recipe draw short surrogates that look like names, and give their tokens a small weight."""
    (speller, _), redrawn, weights = readers_of(recipe.encoder), recipe._redrawn, {}

    def weighted_draws(batch: Any) -> Any:
        for talk in (drawn := redrawn(batch)):
            (tokens,), made_up = talk.tokens, {one for one in talk.replacements if not one.startswith("[")}
            light = set()
            for answer in speller.answers(tokens):
                light |= {at for one in occurrences(made_up, answer.text) for at in answer.positions(range(*one.span()))}
            scored = (at for at, label in enumerate(tokens.labels) if label != IGNORED)
            weights[id(tokens)] = torch.tensor([SURROGATE_WEIGHT if at in light else 1.0 for at in scored])
        return drawn

    def weighted_losses(losses: torch.Tensor, sequences: Any, *rest: Any) -> torch.Tensor:
        return within_limit(losses, sequences, *rest) * weights[id(sequences[0])]

    with (
        patch.object(Lexicon, "invent", short_name),
        patch.object(recipe, "_redrawn", weighted_draws),
        patch("federated.recipes.chat.recipe.within_limit", weighted_losses),
    ):
        yield


def trained(recipe: Any, examples: Any, rounds: int) -> Any:
    torch.manual_seed(SEED)
    net = recipe.build().train()
    for number in range(rounds):
        settings = {"batch_size": BATCH_SIZE, "learning_rate": RATE * (1 - number / rounds), "seed": SEED}
        task: Any = SimpleNamespace(data=examples, round=number + 1, total_rounds=rounds, local_epochs=1, **settings)
        task.config, task.proximal = {"local_steps": STEPS}, lambda _: 0.0
        train_round(recipe, net, task)
    return net.eval()


def measure(task: Task, arm: str, rounds: int, sides: Sequence[str]) -> dict[str, Any]:
    start = time.process_time()
    recipe, examples = site_of(task, arm)
    with short_surrogates(recipe) if arm.endswith(SHORT) else nullcontext():
        answerer = Answerer(trained(recipe, examples, rounds), recipe.tokenizer)
    log(f"trained on {len(examples.trained)} rows in {time.process_time() - start:.0f} CPU seconds")
    result: dict[str, Any] = {"note": examples.note}
    for side in sides:
        rows = scored_rows(task)[side]
        texts = answer_all(answerer, dict(enumerate(map(task.prompt, rows))), task.max_new_tokens, True).texts
        result[side] = [texts[number] for number in range(len(rows))]
    return {**result, "CPU seconds": time.process_time() - start}


def field_f1(task: Task, side: str, answers: list[str]) -> Measure:
    rows = scored_rows(task)[side]
    counts = [field_counts(one, [row[task.declaration.target]], JSON) for one, row in zip(answers, rows, strict=True)]
    right, given, wanted = np.array(counts, float).T
    found = share(2 * right, given + wanted, numbered([row[task.group] for row in rows]))
    assert found, "every row has a field"
    return found


def table_rows(name: str, task: Task, folder: Path) -> Iterator[list[str]]:
    """Yield each stored arm's F1, and its paired differences from no redaction and from redaction by field."""
    files = {arm: folder / f"{name}-{arm}.json" for arm in ARMS}
    results = {arm: json.loads(file.read_text()) for arm, file in files.items() if file.exists()}
    for side in sides_of(name):
        scores = {arm: field_f1(task, side, result[side]) for arm, result in results.items()}
        for arm, own in scores.items():
            rivals = (scores.get(rival) if rival != arm else None for rival in ("none", "by field"))
            gaps = [gap_text(difference(own, rival)) if rival else "" for rival in rivals]
            yield [f"{name}, {len(results[arm][side])} {side} rows: {arm}", f"{100 * own.figure['value']:.1f}", *gaps]


def gap_text(gap: Figure) -> str:
    return f"{100 * gap['value']:+.1f} ({100 * gap['low']:+.1f} to {100 * gap['high']:+.1f})"


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--report", action="store_true", help="only write the table")
    given = start_run(parser)
    torch.set_num_threads(1)
    (folder := given.results / ("rules-quick" if given.quick else "rules")).mkdir(exist_ok=True)
    tasks = {name: make(given.data, SITE_ROWS // 3, 2 * SCORED_ROWS) for name, make in TASKS.items()}
    for name in [] if given.report else tasks:
        for arm in ARMS if "validation" in sides_of(name) else RULES:
            with claimed(file := folder / f"{name}-{arm}.json") as is_mine:
                if is_mine:
                    log(f"{name}, {arm}")
                    store(file, measure(tasks[name], arm, 1 if given.quick else ROUNDS, sides_of(name)))
    rows = [row for name, task in tasks.items() for row in table_rows(name, task, folder)]
    print(record(given.results, "json-rules", HEAD, rows))


if __name__ == "__main__":
    main()
