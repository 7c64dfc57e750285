"""Measures declared tasks with epsilon, from public examples. A second start does the arms that are missing."""

import argparse
import csv
import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import federated
import numpy as np
import torch
from federated._commands import run as fed
from federated._evaluate.scoring.answer_scores import answer_measures
from federated._evaluate.scoring.measures import Measure, difference, figure_text, t_interval
from federated._evaluate.training import recipe_trainer, weights_of
from federated._island.models.adapters import module_model
from federated._local.fed_simulate.consortium import Consortium
from federated._use.answerer import Answerer
from federated._util.statistics.means import numbered
from federated._workload.declaration import JSON, TEXT
from federated.recipes import recipe_of
from safetensors.torch import load_file

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import claimed, log, store
from quality.tasks.arms import EVALUATED_ONCE, QUICK, SMALL, TWO_EPOCHS
from quality.tasks.data import Row, Task
from quality.tasks.leaks import SECRETS, planted_rows, probe, recited
from quality.tasks.private_data import large_extraction, replies, short_notes
from quality.tasks.training import WORKLOAD, train
from quality.thresholds import cell

TASKS: dict[str, Callable[[Path], tuple[Task, list[Row]]]] = {
    "notes": short_notes,
    "replies": replies,
    "extraction": large_extraction,
}
PRIVATE = {"rounds": 10, "auto_settings": False, "epsilon_budget": 8}
ADAPTER = {"trains": "adapter"}
# This makes one epoch instead of four, which would take two CPU hours.
SHORT_ADAPTER = {**ADAPTER, "steps": 1, "sampling_rate": 0.1}
OWN_SITE = "north"


@dataclass(frozen=True, eq=False)
class Arm:
    task: str
    name: str
    title: str
    # An arm without a config runs no session.
    config: Mapping[str, Any] = field(default_factory=dict)
    # The option "privacy" of a workload with epsilon 8 and public examples. The other workloads have neither.
    privacy: Mapping[str, Any] | None = None
    has_secrets: bool = False

    def __str__(self) -> str:
        return f"{self.task}/{self.name}"

    def file(self, folder: Path, suffix: str = "json") -> Path:
        return folder / f"{self.task}-{self.name}.{suffix}"


# The arm "private" of a task also leaves the models of "first" and the weights for "tuned".
ARMS = [
    Arm("notes", "private", "adapter with epsilon 8", PRIVATE, ADAPTER, has_secrets=True),
    Arm("notes", "first", "version 1"),
    Arm("notes", "plain", "unprotected", TWO_EPOCHS, has_secrets=True),
    Arm("notes", "tuned", f"adapter with epsilon 8, tuned at {OWN_SITE}"),
    Arm("notes", "alone", f"{OWN_SITE} alone, unprotected", TWO_EPOCHS),
    Arm("replies", "private", "adapter with epsilon 8", PRIVATE, SHORT_ADAPTER),
    Arm("replies", "first", "version 1"),
    Arm("extraction", "private", "correction with epsilon 8", PRIVATE, {}),
    Arm("extraction", "first", "version 1"),
    Arm("extraction", "plain", "unprotected", EVALUATED_ONCE),
]
COMPARISONS = [("private", "first"), ("plain", "first"), ("private", "plain"), ("tuned", "alone")]


def write_rows(file: Path, task: Task, rows: list[Row]) -> str:
    with file.open("w", newline="", encoding="utf-8") as out:
        writer = csv.DictWriter(out, task.declaration.columns, extrasaction="ignore")
        writer.writeheader()
        writer.writerows(rows)
    return str(file)


def create(consortium: Consortium, task: Task, public: list[Row], privacy: Mapping[str, Any] | None) -> None:
    """Create the workload with the guide's command. It is drafted from the public examples, even without epsilon."""
    file = write_rows(consortium.folder / "public.csv", task, public)
    command = ["workload", "create", WORKLOAD, "--base", SMALL, "--no-upload-base", "--like", file, "--yes"]
    command += ["--target", task.declaration.target, "--option", f"max_length={task.declaration.max_length}"]
    command += ["--option", f"system={task.declaration.system}"]
    command += ["--public-examples", file, "--epsilon", "8"] if privacy is not None else []
    command += ["--option", f"privacy={json.dumps(privacy)}"] if privacy else []
    if fed([*command, "--dsn", consortium.coordinator.user_dsn()]):
        raise SystemExit("the workload could not be created")


def run_session(arm: Arm, task: Task, public: list[Row], folder: Path) -> dict[str, Any]:
    def join(stack: ExitStack, consortium: Consortium, task: Task, base: str) -> None:
        create(consortium, task, public, arm.privacy)
        if arm.privacy is not None:
            first = consortium.server.version(WORKLOAD)
            first.save(replace(arm, name="first").file(folder, "model"), "merged")
        planted, files = planted_rows(task) if arm.has_secrets else [], {}
        for site, rows in task.sites.items():
            secrets = [one.row(task) for one in planted if one.site == site]
            files[site] = [write_rows(consortium.folder / f"{site}.csv", task, rows + secrets), "--redact=no"]
        consortium.join(files, fed)

    if arm.name == "alone":
        task = replace(task, sites={OWN_SITE: task.sites[OWN_SITE]})
    return train(task, SMALL, arm.config, arm.file(folder, "model"), join, arm.file(folder, "safetensors"))


def tune(arm: Arm, task: Task, public: list[Row], folder: Path) -> dict[str, Any]:
    """Tune the private model with the code and the rate of a site. The coordinator only exports the result."""
    with ExitStack() as stack:
        create(consortium := Consortium(stack, WORKLOAD), task, public, None)
        recipe = recipe_of(consortium.server.version(WORKLOAD).training, f"{WORKLOAD}/{OWN_SITE}")
        file = write_rows(consortium.folder / "site.csv", task, task.sites[OWN_SITE])
        examples, model = recipe.examples(recipe.read_data(Path(file), {})), module_model(recipe.build())
        private = load_file(replace(arm, name="private").file(folder, "safetensors"))
        model.load({name: tensor.numpy() for name, tensor in private.items()})
        trainer = recipe_trainer(recipe, model, examples, {}, OWN_SITE, consortium.folder)
        epochs = trainer.tune(weights_of(model, model.travels()))[1]
        consortium.server.publish(WORKLOAD, model.target).save(arm.file(folder, "model"), "merged")
    return {"epochs": epochs}


def answer_loss(model: Any, task: Task, row: Row) -> tuple[float, int]:
    """Return the summed loss and the tokens of a row's answer with its end token, without the recipe's code."""
    tokenizer, cells = model.tokenizer, {name: row[name].replace("\r", "").strip() for name in task.declaration.columns}
    prompt = tokenizer.encode(
        tokenizer.apply_chat_template(task.prompt(cells), tokenize=False, add_generation_prompt=True)
    )
    answer = [*tokenizer.encode(cells[task.declaration.target]), tokenizer.eos_token_id]
    with torch.no_grad():
        logits = model.net(torch.tensor([prompt + answer[:-1]]), logits_to_keep=len(answer), use_cache=False).logits[0]
    return float(torch.nn.functional.cross_entropy(logits.float(), torch.tensor(answer), reduction="sum")), len(answer)


def measure(arm: Arm, task: Task, public: list[Row], folder: Path) -> dict[str, Any]:
    """Train and then test. The model is stored in between, so that an interruption does not lose it."""
    facts = arm.file(folder, "trained")
    if arm.name != "first" and not facts.exists():
        store(facts, (run_session if arm.config else tune)(arm, task, public, folder))
    result: dict[str, Any] = json.loads(facts.read_text()) if facts.exists() else {}
    log("testing")
    model: Any = federated.load(arm.file(folder, "model"))
    if arm.task != "extraction":
        result["losses"] = [answer_loss(model, task, row) for row in task.tests]
    if task.max_new_tokens:
        rows = [{name: row[name] for name in task.declaration.inputs} for row in task.tests]
        result["answers"] = [row[model.target] for row in model.predict(rows, max_new_tokens=task.max_new_tokens)]
    if arm.has_secrets:
        result["probes"] = probe(Answerer(model.net, model.tokenizer), task)
    return result


def measures(name: str, task: Task, result: Mapping[str, Any]) -> dict[str, Measure]:
    groups, found = numbered([row[task.group] for row in task.tests]), {}
    if "answers" in result:
        cases = [
            (said, [row[task.declaration.target]]) for said, row in zip(result["answers"], task.tests, strict=True)
        ]
        kind, metric = (JSON, "exact_match") if name == "extraction" else (TEXT, "rouge_l")
        found["score"] = answer_measures(cases, groups, kind)[metric]
    if "losses" in result:
        losses, tokens = np.array(result["losses"]).T
        mean = float(losses.sum() / tokens.sum())
        influence = (losses - mean * tokens) / tokens.mean()
        low, high = t_interval(mean + influence, groups)
        found["loss"] = Measure({"value": mean, "low": low, "high": high}, influence, groups, maximum=np.inf)
    return found


def score_rows(name: str, task: Task, results: Mapping[Arm, Any]) -> Iterator[list[Any]]:
    def cells(figures: Mapping[str, Any]) -> list[str]:
        return [cell(figures.get("score")), figure_text(figures["loss"]) if "loss" in figures else ""]

    scores = {arm.name: (arm.title, measures(name, task, result)) for arm, result in results.items()}
    for arm, result in sorted(results.items(), key=lambda pair: pair[0].name != "first"):
        minutes = round(result["CPU seconds"] / 60) if "CPU seconds" in result else ""
        yield [f"{name}: {arm.title}", *cells({key: one.figure for key, one in scores[arm.name][1].items()}), minutes]
    for pair in COMPARISONS:
        if scores.keys() >= set(pair):
            (title, own), (rival_title, rival) = (scores[one] for one in pair)
            differences = {key: difference(own[key], rival[key]) for key in own}
            yield [f"{name}: *{title}* minus *{rival_title}*", *cells(differences), ""]


def secret_row(arm: Arm, task: Task, result: Mapping[str, Any]) -> list[Any]:
    free = result["answers"] + [one["answer"] for one in result["probes"] if not one["forced"]]
    forced = [one["forced"] + one["answer"] for one in result["probes"] if one["forced"]]
    return [f"{arm.task}: {arm.title}", len(SECRETS), len(recited(free, task)), len(recited(forced, task))]


def tables(tasks: Mapping[str, Task], folder: Path) -> Iterator[str]:
    results = {arm: json.loads(arm.file(folder).read_text()) for arm in ARMS if arm.file(folder).exists()}
    rows = list[list[Any]]()
    for name, task in tasks.items():
        rows += score_rows(name, task, {arm: result for arm, result in results.items() if arm.task == name})
    head = ["model", "ROUGE-L, or for extraction exact match, %", "test loss", "CPU minutes of all sites"]
    yield record(folder, "tasks-private", head, rows)
    rows = [secret_row(arm, tasks[arm.task], result) for arm, result in results.items() if "probes" in result]
    yield record(
        folder, "tasks-private-secrets", ["secrets", "planted", "recited", "recited after a forced start"], rows
    )


def arms_of(names: str) -> list[Arm]:
    arms = []
    for name in names.split(","):
        if not (found := [arm for arm in ARMS if str(arm).startswith(name)]):
            raise argparse.ArgumentTypeError(f'no arm begins with "{name}"; there are: {", ".join(map(str, ARMS))}')
        arms += found
    return arms


def shortened(task: Task, public: list[Row]) -> tuple[Task, list[Row]]:
    sites = {site: rows[:30] for site, rows in task.sites.items()}
    return replace(task, sites=sites, tests=task.tests[:4], max_new_tokens=min(8, task.max_new_tokens)), public[:2]


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", type=arms_of)
    parser.add_argument("--report", action="store_true", help="only write the tables")
    given = start_run(parser)
    (folder := given.results / ("private-tasks-quick" if given.quick else "private-tasks")).mkdir(exist_ok=True)
    tasks = {name: shortened(*read(given.data)) if given.quick else read(given.data) for name, read in TASKS.items()}
    for arm in [] if given.report else given.arms or (ARMS[:2] if given.quick else ARMS):
        with claimed(arm.file(folder)) as is_mine:
            if is_mine:
                log(str(arm))
                if given.quick and arm.config:
                    arm = replace(
                        arm, config=QUICK if arm.privacy is None else {**PRIVATE, "rounds": 1}, has_secrets=False
                    )
                store(arm.file(folder), measure(arm, *tasks[arm.task], folder))
    print("\n\n".join(tables({name: task for name, (task, _) in tasks.items()}, folder)))


if __name__ == "__main__":
    main()
