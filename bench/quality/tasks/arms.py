"""Defines the arms, and stores each one's answers to the test rows."""

import json
import random
import shutil
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import federated
from federated._use.answerer import Answerer
from federated._use.predictors import chat
from federated._use.predictors.chat import answer_all
from federated._use.predictors.schema_checks import checked
from transformers import AutoModelForCausalLM, AutoTokenizer

from quality.stored import log, store
from quality.tasks import baselines
from quality.tasks.data import MAIN_SERVICES, SEED, Row, Task, extraction, notes, slot_schema
from quality.tasks.drugs import TERMS, drugs
from quality.tasks.files import join_at_terminals, secrets_with_loss
from quality.tasks.leaks import probe
from quality.tasks.training import join_unattended, train

SMALL, LARGE = "HuggingFaceTB/SmolLM2-135M-Instruct", "HuggingFaceTB/SmolLM2-1.7B-Instruct"
GRANITE = "ibm-granite/granite-4.0-350m"
# Each experiment has a task, a number of rows at a site, and a number of test rows.
EXPERIMENTS = {
    "extraction": (extraction, 150, 200),
    "request": (extraction, 50, 200),
    "files": (extraction, 150, 200),
    "drugs": (drugs, 150, 400),
    "notes": (notes, 100, 100),
}
AUTOMATIC = {"rounds": 10}
# The last round is published, so evaluating the others would only take time.
EVALUATED_ONCE = {**AUTOMATIC, "evaluate_every": 10}
# A site trains on about nine tenths of its rows, in batches of four.
ONE_EPOCH = {"rounds": 7, "local_steps": 5, "evaluate_every": 7, "learning_rate": 0.00056}
TWO_EPOCHS = {"rounds": 10, "local_steps": 7, "evaluate_every": 10}
NOTES = {"rounds": 9, "local_steps": 5, "evaluate_every": 9, "learning_rate": 0.002}
FREED = tuple(f"{name}[]" for name in TERMS)
QUICK = {"rounds": 1, "local_steps": 1}
# A session trains on a row about four times.
DRAWS = 10
BASELINES = {"tagger": baselines.tagged, "term tagger": baselines.tagged_findings, "retrieval": baselines.retrieved}


@dataclass(frozen=True)
class Arm:
    experiment: str
    name: str
    title: str
    method: str = "session"
    # The arm learns from this site alone, or by default from all sites.
    source: str = ""
    config: dict[str, Any] | None = None
    base: str = SMALL
    # The sites' answer to the question about redaction. With None they join unattended, and have no secrets.
    redacts: bool | None = None
    # The paths that each site declares free of personal details.
    freed: tuple[str, ...] = ()
    # The workload has the schema of the dialogues' slots.
    lists_slots: bool = False

    def __str__(self) -> str:
        return f"{self.experiment}/{self.name}"

    def file(self, folder: Path, suffix: str = "json") -> Path:
        return folder / f"{self.experiment}-{self.name}.{suffix}"


ARMS = [
    Arm("extraction", "base", "135M base, three examples in its prompt", "few-shot"),
    Arm("extraction", "tagger-pooled", "tagger, pooled", "tagger"),
    *(Arm("extraction", site, f"135M, {site} alone", source=site, config=AUTOMATIC) for site in MAIN_SERVICES),
    Arm("extraction", "federated", "135M, federated", config=AUTOMATIC),
    Arm("extraction", "second-seed", "135M, federated with a second seed", config={**AUTOMATIC, "seed": 2}),
    Arm("extraction", "granite", "Granite 350M, federated", config=AUTOMATIC, base=GRANITE),
    Arm("extraction", "large", "1.7B, federated for two epochs", config=TWO_EPOCHS, base=LARGE),
    Arm("extraction", "one-epoch", "1.7B, federated for one epoch", config=ONE_EPOCH, base=LARGE),
    Arm("request", "tagger-pooled", "tagger, pooled", "tagger"),
    Arm("request", "federated", "135M, federated by the README's request"),
    Arm("files", "unredacted", "135M, unredacted", config=EVALUATED_ONCE, redacts=False),
    Arm("files", "no-schema", "135M, redacted", config=EVALUATED_ONCE, redacts=True),
    Arm("files", "schema", "135M, redacted with a schema", config=EVALUATED_ONCE, redacts=True, lists_slots=True),
    Arm("drugs", "tagger-pooled", "tagger, pooled", "term tagger"),
    Arm("drugs", "plain", "135M, unredacted", config=TWO_EPOCHS, redacts=False),
    Arm("drugs", "redacted", "135M, redacted", config=TWO_EPOCHS, redacts=True),
    Arm("drugs", "declared", "135M, redacted with two fields declared", config=TWO_EPOCHS, redacts=True, freed=FREED),
    Arm("notes", "base", "135M base", "zero-shot"),
    Arm("notes", "retrieved", "note of the most similar dialogue, pooled", "retrieval"),
    Arm("notes", "federated", "135M, federated for two epochs", config=NOTES),
]


def task_of(experiment: str, data: Path, is_quick: bool) -> Task:
    split, site_rows, test_rows = EXPERIMENTS[experiment]
    return replace(split(data, 10, 6), max_new_tokens=8) if is_quick else split(data, site_rows, test_rows)


def few_shot_prompt(task: Task, row: Row) -> list[dict[str, Any]]:
    """Put three training rows of the same service before the question."""
    *messages, question = task.prompt(row)
    for example in random.Random(SEED).sample([one for one in task.pooled if one["service"] == row["service"]], 3):
        messages += [task.prompt(example)[-1], {"role": "assistant", "content": example["slots"]}]
    return [*messages, question]


def base_answers(arm: Arm, task: Task) -> list[str]:
    answerer = Answerer(AutoModelForCausalLM.from_pretrained(arm.base), AutoTokenizer.from_pretrained(arm.base))
    prompts = [few_shot_prompt(task, row) if arm.method == "few-shot" else task.prompt(row) for row in task.tests]
    texts = answer_all(answerer, dict(enumerate(prompts)), task.max_new_tokens).texts
    return [texts[number] for number in range(len(prompts))]


def generated(model: Any, task: Task) -> dict[str, Any]:
    """Return the answers of predict(), and with a schema also the same answers as they were before its checks."""
    rows = [{name: row[name] for name in task.declaration.inputs} for row in task.tests]
    with patch.object(chat, "checked", wraps=checked) as check:
        predicted = model.predict(rows, max_new_tokens=task.max_new_tokens)
    result: dict[str, Any] = {
        "answers": [row[model.target] for row in predicted],
        "probabilities": [row.get("probability") for row in predicted],
        "notes": [row["note"] for row in predicted],
    }
    if before := [call.args[0] for call in check.call_args_list]:
        result["unchecked"] = {
            "answers": [one.text for one in before],
            "probabilities": [one.probability for one in before],
        }
    return result


def session_result(arm: Arm, task: Task, folder: Path) -> dict[str, Any]:
    """Train and then answer. The model is stored in between, so that an interruption does not lose it."""
    facts, export = arm.file(folder, "trained"), arm.file(folder, "model")
    kept = arm.file(folder, "sites")
    if not facts.exists():
        shutil.rmtree(export, ignore_errors=True)
        attended = partial(join_at_terminals, redacts=bool(arm.redacts), freed=arm.freed, kept=kept)
        store(facts, train(task, arm.base, arm.config, export, join_unattended if arm.redacts is None else attended))
    log("generating")
    model: Any = federated.load(export)
    result = {**json.loads(facts.read_text()), **generated(model, task)}
    if arm.redacts is not None:
        log("looking for the secrets")
        result["probes"] = probe(Answerer(model.net, model.tokenizer), task)
        result["with loss"] = secrets_with_loss(task, kept, DRAWS)
    return result


def measure(arm: Arm, task: Task, data: Path, folder: Path) -> dict[str, Any]:
    if arm.lists_slots:
        task = replace(task, declaration=replace(task.declaration, schema=slot_schema(data)))
    if arm.source:
        task = replace(task, sites={arm.source: task.sites[arm.source]})
    if arm.method == "session":
        return session_result(arm, task, folder)
    if arm.method in ("zero-shot", "few-shot"):
        return {"answers": base_answers(arm, task)}
    return {"answers": BASELINES[arm.method](task)}
