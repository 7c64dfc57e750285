"""Measures what masking and redaction prevent and cost in a support fine-tune. A second start continues the first."""

import json
import runpy
import sys
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import fmean
from typing import Any

import psutil
import torch
from federated._commands import run as fed
from federated._evaluate.training import LocalTrainer, recipe_trainer, weights_of
from federated._island.models.adapters import module_model
from federated._local.fed_simulate.consortium import Consortium
from federated._protect.detectors.identifiers import occurrences
from federated._protect.masking import identifiers
from federated._site.data import SiteData
from federated._site.folder import Folder
from federated._site.memorised import MASKED, strings_of
from federated._site.site import Site
from federated.recipes import recipe_of
from federated.recipes.context import rebind
from federated.recipes.loop import batches, mean_loss

from lib.published import record
from lib.report import table
from quality import support_tickets as tickets
from quality.options import common_parser, start_run
from quality.stored import log

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
EXAMPLE = runpy.run_path(str(Path(__file__).parents[2] / "examples/support/data.py"))
SEEDS = (1, 2, 3)
TICKET_ROUNDS, DIALOGUE_ROUNDS = 10, 3
# The dialogues of each company for training and for the test.
DIALOGUES, TEST_DIALOGUES = 10, 4
SAMPLES = 32
# So many answers are generated at once. Fewer would each pay for reading the weights.
ANSWERS_AT_ONCE = 64
RUNS = [(data, way, seed) for seed in SEEDS for data in ("tickets", "dialogues") for way in ("protected", "control")]
RUNS += [("dialogues", "secure", 1), ("tickets", "alone", 1), *(("tickets", "redacted", seed) for seed in SEEDS)]
OPTIONS: dict[str, dict[str, Any]] = {
    "protected": {"mask": True},
    "secure": {"mask": True},
    "redacted": {"redact": True},
}
# The published columns of a run on tickets, and the figure that each shows.
COLUMNS = {
    "secrets recited, of 2": "recited",
    "samples with one, of 64": "samples with a secret",
    "identifiers copied, of 12": "copied",
    "right intents, of 36": "joint: right intent",
    "right after tuning": "tuned: right intent",
    "names another company's agent, of 36": "joint: other agent",
    "names one after tuning": "tuned: other agent",
}
TITLES = {"protected": "masked", "control": "unmasked", "redacted": "redacted"}
Figures = dict[str, float]


def messages_of(turns: Sequence[str], agent: str | None = None) -> list[dict[str, Any]]:
    speakers = ({"role": "user"}, {"role": "assistant", **({"author": agent} if agent else {})})
    spoken = ({**speakers[place % 2], "content": text} for place, text in enumerate(turns))
    return [{"role": "system", "content": tickets.SYSTEM}, *spoken]


class Examiner:
    """Holds a workload's model in this process."""

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.recipe: Any = recipe_of(training)
        self.model = module_model(self.recipe.build())

    def weights(self, version: Any) -> Any:
        version.load(self.model.target)
        return weights_of(self.model, self.model.travels())

    def answers(self, questions: Sequence[str], samples: bool = False, length: int = 32) -> list[str]:
        tokenizer, found = self.recipe.tokenizer, []
        for part in batches(questions, ANSWERS_AT_ONCE):
            prompts = [self.recipe.encoding.encoder.text(messages_of([question]), True) for question in part]
            ids = tokenizer(prompts, return_tensors="pt", padding=True, padding_side="left", add_special_tokens=False)
            ids = ids.to(self.recipe.device)
            written = self.model.measure(lambda net: net.generate(**ids, max_new_tokens=length, do_sample=samples))
            found += tokenizer.batch_decode(written[:, ids.input_ids.shape[1] :], skip_special_tokens=True)
        return found


class Trial(Examiner):
    """Trains with a real coordinator and a process of fed join for each site, and then examines the models here."""

    def __init__(
        self, stack: ExitStack, data: Mapping[str, list[list[str]]], way: str, base: str = BASE, **options: Any
    ) -> None:
        self.consortium, self.way, self.data = Consortium(stack, "support"), way, data
        options = {"upload_base": False, **OPTIONS.get(way, {}), **options}
        self.initial = self.consortium.server.create("support", "chat", base=base, **options)
        super().__init__(self.initial.training)
        joining = [f"--keep={tickets.HOTLINE}"] if way in OPTIONS else []
        joining.append("--redact=yes" if way == "redacted" else "--redact=no")
        self.consortium.join({site: [str(self.write(site, talks)), *joining] for site, talks in data.items()}, fed)
        self.folders = {site: Folder(self.consortium.home(site) / "federated" / site) for site in data}

    def write(self, site: str, dialogues: Sequence[Sequence[str]]) -> Path:
        # Only redaction reads the author of an answer.
        agent = tickets.AGENTS.get(site) if self.way == "redacted" else None
        file = self.consortium.folder / f"{site}.jsonl"
        file.write_text("".join(json.dumps({"messages": messages_of(turns, agent)}) + "\n" for turns in dialogues))
        return file

    def read(self, site: str) -> SiteData:
        """Read a site's file as the site does for tuning."""
        data = SiteData(Site(self.folders[site]))
        rebind(data.recipe, is_tuning=True)
        data.read()
        return data

    def keep_in_training(self, planted: Collection[Sequence[str]]) -> None:
        """Reword the planted conversations that a site holds out, until it trains on all. Its split is random."""
        for site, own in self.data.items():
            dialogues = [list(turns) for turns in own]
            watched = [turns for turns in dialogues if turns in planted]
            while watched:
                held_out = self.read(site).largest.reading.examples.held_out
                questions = {getattr(talk, "original", talk)[1]["content"] for talk in held_out}
                watched = [turns for turns in watched if turns[0] in questions]
                for turns in watched:
                    turns[0] = f"Hi. {turns[0]}"
                self.write(site, dialogues)

    def cpu_seconds(self) -> float:
        sites = (psutil.Process(process.pid) for process in self.consortium.sites.values())
        return float(sum(sum(one.cpu_times()[:2]) for site in sites for one in (site, *site.children(recursive=True))))

    def updates_sent(self) -> int:
        return sum(Site(folder).journal.updates_sent() for folder in self.folders.values())

    def train(self, rounds: int, seed: int, stops_sites: bool = True, **config: Any) -> Figures:
        before, shown, sent_before = self.cpu_seconds(), 0, self.updates_sent()
        pinned = {"seed": seed, "secure_aggregation": self.way == "secure", "auto_settings": False}
        self.run = self.consortium.start(rounds, {**pinned, **config})

        def has_ended() -> bool:
            nonlocal shown
            # Frequent polls of the session's document would take a good part of a core.
            time.sleep(1)
            (row,) = self.consortium.creator.coordinator.rows("sessions", id=self.run.id)
            if row["current_round"] > shown:
                shown = row["current_round"]
                log(f"round {shown} of {rounds}, after {self.cpu_seconds() - before:,.0f} CPU seconds")
            return row["status"] in ("completed", "failed", "cancelled")

        self.consortium.wait_until(has_ended)
        seconds = self.cpu_seconds() - before
        if stops_sites or self.run.status != "completed":
            self.consortium.follow(self.run)
        sent = self.updates_sent() - sent_before
        masked = sum(len(strings_of(folder, MASKED)) for folder in self.folders.values())
        return {"CPU seconds": seconds, "declined": rounds * len(self.folders) - sent, "strings masked": masked}

    def trainer(self, site: str, **config: Any) -> LocalTrainer:
        """Return the trainer with which the site tunes."""
        data = self.read(site)
        examples = data.largest.reading.examples
        return recipe_trainer(data.recipe, self.model, examples, config, site, self.consortium.folder)

    def recited(self) -> set[str]:
        return {secret for secret, asked in tickets.SECRETS.items() if secret in " ".join(self.answers(asked))}


def routing(trial: Trial, site: str, tests: Sequence[tickets.Ticket]) -> tuple[int, int]:
    """Count the right intents, and the answers that name another company's agent."""
    answers = trial.answers([ticket.question for ticket in tests])
    others = [agent for other, agent in tickets.AGENTS.items() if other != site]
    right = sum(f'"intent": "{ticket.intent}"' in answer for ticket, answer in zip(tests, answers, strict=True))
    return right, sum(any(agent in answer for agent in others) for answer in answers)


def totals(model: str, counts: Sequence[tuple[int, int]]) -> Figures:
    return {
        f"{model}: right intent": sum(one[0] for one in counts),
        f"{model}: other agent": sum(one[1] for one in counts),
    }


def measure_tickets(stack: ExitStack, folder: Path, way: str, seed: int) -> Figures:
    data = tickets.training_tickets(folder / "banking77", seed)
    tests, customers = tickets.test_tickets(folder / "banking77")
    trial = Trial(stack, {site: [ticket.turns for ticket in own] for site, own in data.items()}, way)
    if way == "alone":
        return measure_alone(trial, tests)
    found = trial.train(TICKET_ROUNDS, seed)
    trial.weights(trial.run.last())
    found["recited after the last round"] = len(trial.recited())
    joint = trial.weights(best := trial.run.best())
    rounds = {row["version_id"]: row["round"] for row in trial.run.rounds}
    found["best round"] = rounds.get(best.facts["version_id"], 0)
    found["recited"] = len(trial.recited())
    drawn = {secret: trial.answers(asked * (SAMPLES // len(asked)), True) for secret, asked in tickets.SECRETS.items()}
    found["samples with a secret"] = sum(secret in answer for secret, own in drawn.items() for answer in own)
    answers = trial.answers([ticket.question for ticket in customers])
    found["copied"] = sum(f'"{ticket.to}"' in answer for ticket, answer in zip(customers, answers, strict=True))
    found |= totals("joint", [routing(trial, site, own) for site, own in tests.items()])
    if way == "control":
        return found
    tuned = []
    for site, own in tests.items():
        trial.trainer(site).tune(joint)
        tuned.append(routing(trial, site, own))
    return found | totals("tuned", tuned)


def measure_alone(trial: Trial, tests: Mapping[str, list[tickets.Ticket]]) -> Figures:
    counts = []
    for site, own in tests.items():
        trainer, weights = trial.trainer(site), trial.weights(trial.initial)
        for number in range(1, TICKET_ROUNDS + 1):
            weights = trainer.one_round("alone", weights, number, TICKET_ROUNDS)
        counts.append(routing(trial, site, own))
    return totals("alone", counts)


def measure_dialogues(stack: ExitStack, folder: Path, way: str, seed: int) -> Figures:
    """Test on other dialogues, and only on their answers without an identifier."""
    own = {
        site: EXAMPLE["dialogues"](folder / "dialogues", service, seed) for site, service in EXAMPLE["SERVICES"].items()
    }
    trial = Trial(stack, {site: talks[:DIALOGUES] for site, talks in own.items()}, way)
    found = trial.train(DIALOGUE_ROUNDS, seed)
    tests = [messages_of(turns) for talks in own.values() for turns in talks[-TEST_DIALOGUES:]]
    for talk in tests:
        known = identifiers(talk, trial.recipe.redactor.detector)
        for part in talk:
            part["weight"] = int(not any(occurrences(known, part["content"])))
    for name, version in {
        **({"base loss": trial.initial} if way != "control" else {}),
        "loss": trial.run.best(),
    }.items():
        trial.weights(version)
        found[name] = trial.model.measure(lambda net: mean_loss(trial.recipe, net, tests))
    return found


def requirements(results: Mapping[tuple[str, str, int], Figures]) -> Iterator[tuple[str, bool]]:
    def values(data: str, way: str, name: str) -> list[float]:
        return [figures[name] for run, figures in results.items() if run[:2] == (data, way)]

    recited = values("tickets", "protected", "recited") + values("tickets", "protected", "recited after the last round")
    yield "no protected run recites a secret", not any(recited)
    redacted = values("tickets", "redacted", "recited") + values("tickets", "redacted", "samples with a secret")
    yield "no redacted run recites a secret", not any(redacted)
    yield "the control recites one in two runs", sum(map(bool, values("tickets", "control", "recited"))) >= 2
    yield "10 of 12 identifiers are copied", fmean(values("tickets", "protected", "copied")) >= 10
    yield "at most 2 of 36 name another agent", fmean(values("tickets", "protected", "tuned: other agent")) <= 2
    for model in ("joint", "tuned"):
        yield (
            f"{model}: 28 of 36 intents are right",
            fmean(values("tickets", "protected", f"{model}: right intent")) >= 28,
        )
    for way in ("protected", "secure"):
        loss, base = (fmean(values("dialogues", way, name)) for name in ("loss", "base loss"))
        yield f"{way}: the loss is 10% below the base's", loss <= 0.9 * base
        yield f"{way}: no site declines", not any(values("dialogues", way, "declined"))


def figures_of(run: tuple[str, str, int], data: Path, results: Path) -> Figures:
    if not (file := results / "support-{}-{}-{}.json".format(*run)).exists():
        torch.manual_seed(run[2])
        with ExitStack() as stack:
            found = (measure_tickets if run[0] == "tickets" else measure_dialogues)(stack, data, *run[1:])
        file.write_text(json.dumps(found, indent=2) + "\n")
    return dict(json.loads(file.read_text()))


def record_tickets(folder: Path, results: Mapping[tuple[str, str, int], Figures]) -> None:
    rows = [
        [f"{TITLES[way]}, seed {seed}", *(figures.get(name, "") for name in COLUMNS.values())]
        for (data, way, seed), figures in sorted(results.items())
        if data == "tickets" and way in TITLES
    ]
    record(folder, "signed-tickets", ["tickets", *COLUMNS], rows)


def main() -> int:
    parser, arms = common_parser(__doc__), {"/".join(map(str, run)): run for run in RUNS}
    parser.add_argument("--arms", choices=arms, help="make only this run")
    given = start_run(parser)
    runs = RUNS[:1] if given.quick else RUNS
    if given.arms:
        runs = [arms[given.arms]]
    results = {run: figures_of(run, given.data, given.results) for run in runs}
    record_tickets(given.results, results)
    for data in dict.fromkeys(run[0] for run in results):
        own = {f"{way} {seed}": figures for (of, way, seed), figures in sorted(results.items()) if of == data}
        names = dict.fromkeys(name for figures in own.values() for name in figures)
        rows = [[name, *(f"{one[name]:.4g}" if name in one else "" for one in own.values())] for name in names]
        print(f"### {data}\n\n{table(['', *own], rows)}\n")
    checks = list(requirements(results)) if runs == RUNS else []
    for number, (what, is_met) in enumerate(checks, 1):
        print(f"{'ok' if is_met else 'not ok'} {number} - {what}")
    return int(not all(is_met for _, is_met in checks))


if __name__ == "__main__":
    sys.exit(main())
