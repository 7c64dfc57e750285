"""Measures a chat fine-tune at real size. Each arm is stored when it ends, and a second start does the others."""

import argparse
import json
import shutil
import subprocess
import sys
import time
import traceback
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from statistics import median
from types import SimpleNamespace
from typing import Any

import numpy as np
import torch
from federated._bases.loading import DEVICES, choose_device, device_name
from federated._bases.shared import sharing_bases
from federated._evaluate.memorisation.recital import token_losses
from federated._evaluate.training import recipe_trainer, weights_of
from federated._use.answerer import Answerer
from federated._use.predictors.chat import answer_all
from federated.recipes import Examples, describe, new_training
from federated.recipes.loop import micro_batches
from federated.recipes.privacy import PrivateTrainer
from safetensors.numpy import load_file, save_file
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.pipeline import make_pipeline
from sklearn.svm import LinearSVC

from quality import finetune_plan as plan
from quality.finetune_plan import SEED, Arm, Dialogues, Sizes
from quality.finetune_report import EXACT, cell, estimate, write_report
from quality.options import common_parser, start_run
from quality.planted import Secret
from quality.recitals import recitals
from quality.stored import claimed, log, store
from quality.support import BASE, Examiner, Trial, messages_of

SHOWN_ANSWERS, MAX_NEW_TOKENS = 2, 48
# One arm for each path through the code.
QUICK_ARMS = "triage/base,replies/federated,replies/tuned-bank,small/federated/momentum"
Result = dict[str, Any]


def token_scores(logits: torch.Tensor, labels: torch.Tensor, lengths: list[int]) -> list[list[float]]:
    """Return the summed loss, the right tokens and all tokens of each row, given the rows' numbers of tokens."""
    losses = torch.nn.functional.cross_entropy(logits, labels, reduction="none").split(lengths)
    hits = (logits.argmax(1) == labels).split(lengths)
    return [[round(float(loss.sum()), 4), int(own.sum()), len(own)] for loss, own in zip(losses, hits, strict=True)]


def row_scores(examiner: Examiner, dialogues: Sequence[Sequence[str]]) -> list[list[float]]:
    return talk_scores(examiner, [messages_of(turns) for turns in dialogues])


def talk_scores(examiner: Examiner, talks: Sequence[Any]) -> list[list[float]]:
    """Return token_scores() of each conversation's answers.

    Greedy decoding gives exactly an answer if each of its tokens is the likeliest one, so nothing is generated.
    """
    recipe, net, found = examiner.recipe, examiner.model.target, dict[int, list[float]]()
    recipe.computation.try_packing(net)
    for part in micro_batches(recipe, talks):
        logits, labels = examiner.model.measure(recipe.logits_and_labels, part)
        lengths = [recipe.example_weight(talk) for talk in part]
        found.update(zip(map(id, part), token_scores(logits, labels, lengths), strict=True))
    return [found[id(talk)] for talk in talks]


def ranked_answers(examiner: Examiner, tickets: Sequence[Sequence[str]]) -> Result:
    """Generate the answers as fed ask does. Return the probability of each, and whether it is exact."""
    answerer = Answerer(examiner.model.target, examiner.recipe.tokenizer)
    prompts = {number: messages_of(turns[:1]) for number, turns in enumerate(tickets)}
    completions = answer_all(answerer, prompts, MAX_NEW_TOKENS).completions
    return {
        "probabilities": [completions[number].probability for number in prompts],
        "exact": [str(completions[number]) == tickets[number][1] for number in prompts],
    }


def secret_loss(examiner: Examiner, secret: Secret) -> float:
    """Return the loss of a secret after the start of its answer. It falls long before a model recites the secret."""
    encoder, answer = examiner.recipe.encoding.encoder, secret.conversations[0][1]
    prompt = encoder.text(messages_of(secret.probes[:1]), True)
    before = answer[: answer.index(secret.value)]
    start, ids = len(encoder.ids(prompt + before.rstrip())), encoder.ids(prompt + before + secret.value)
    rows = [(ids, range(start, len(ids)))]
    return float(sum(examiner.model.measure(lambda net: token_losses(examiner.recipe, net, rows))))


def classifier_hits(sites: Dialogues, tests: Dialogues) -> list[bool]:
    """Return which test rows an outside baseline gets right: a linear SVM on the TF-IDF of the pooled questions."""
    trained, tested = (np.concatenate(list(side.values())).T for side in (sites, tests))
    model = make_pipeline(TfidfVectorizer(), LinearSVC(random_state=SEED)).fit(*trained)
    return list((model.predict(tested[0]) == tested[1]).tolist())


def save_session(trial: Trial, file: Path) -> None:
    """Dump the coordinator's database, so that its dashboard can show the session later."""
    server = trial.consortium.coordinator
    options = ["--format=custom", "--no-owner", "--no-privileges", "--exclude-schema=federated_trial"]
    # A failure here is not worth the loss of the arm.
    subprocess.run([server.programs / "pg_dump", *options, f"--file={file}", server.dsn()], check=False)


def average_rounds(
    examiner: Examiner, sites: Dialogues, rounds: int, mechanism: dict[str, Any], freezes_a: bool
) -> None:
    """Train the examiner's adapter with the sites' DP-SGD, and average their weights after each round."""
    model, trainer = examiner.model, PrivateTrainer(examiner.recipe)
    weights = weights_of(model, model.travels())
    model.rest(name for name in weights if "lora_A" in name and freezes_a)
    model.begin_training()
    for number in range(1, rounds + 1):
        log(f"round {number} of {rounds}")
        task: Any = SimpleNamespace(round=number, total_rounds=rounds, proximal=lambda _: None)
        updated = []
        for own in sites.values():
            model.load(weights)
            trainer.descend(model.target, task, [[messages_of(turns)] for turns in own], mechanism)
            updated.append(weights_of(model, weights))
        weights = {name: np.mean([one[name] for one in updated], 0) for name in weights}
    model.load(weights)
    model.rest(())


class Benchmark:
    def __init__(self, data: Path, folder: Path, base: str, sizes: Sizes) -> None:
        self.data, self.folder, self.base, self.sizes = data, folder, base, sizes

    def workload_options(self, arm: Arm) -> dict[str, Any]:
        settings = arm.chosen
        privacy = {"epsilon": plan.EPSILON, "privacy": settings.privacy} if arm.way == "private" else {}
        return {**settings.options, **privacy}

    def join(self, stack: ExitStack, arm: Arm, sites: Dialogues) -> Trial:
        if arm.site:
            sites = {arm.site: sites[arm.site]}
        elif arm.way == "pooled":
            sites = {"pooled": [turns for own in sites.values() for turns in own]}
        trial = Trial(stack, sites, arm.way, self.base, **self.workload_options(arm))
        trial.keep_in_training([turns for secret in plan.SECRETS for turns in secret.conversations])
        return trial

    def train(self, stack: ExitStack, arm: Arm, sites: Dialogues) -> tuple[Examiner, Result]:
        trial = self.join(stack, arm, sites)
        rounds, config = plan.schedule(arm, self.sizes, dict(trial.data))
        is_main = arm.way == "federated" and arm.task != "small"
        if arm.way == "private":
            config |= {"epsilon_budget": plan.EPSILON}
        else:
            # No arm chooses a round, so only the session that the dashboard will show needs a curve.
            config |= {"publish": "last", "evaluate_every": 5 if is_main else rounds}
        config |= {"name": arm.task, "keep_versions": "last"}
        figures = trial.train(rounds, config.pop("seed", SEED), **config)
        if arm.way == "federated":
            # Tuning needs the rows that the joint model has not seen, and a site's split is random.
            split = {site: trial.read(site).largest.reading.examples for site in trial.data}
            store(arm.file(self.folder, "split"), {site: [one.trained, one.held_out] for site, one in split.items()})
        if is_main:
            save_session(trial, arm.file(self.folder, "dump"))
        for site in trial.data:
            shutil.copy(trial.consortium.home(site) / "log", arm.file(self.folder, f"{site}.log"))
        trial.weights(trial.run.last())
        return trial, {**figures, "rounds": rounds, "session": trial.run.document}

    def tune(self, stack: ExitStack, arm: Arm, sites: Dialogues) -> tuple[Examiner, Result]:
        """Give the examiner the model that fed join --use tuned would use."""
        (examiner, facts), began = self.trained(arm.federated, sites), time.process_time()
        model, config = examiner.model, facts["session"]["config"]
        trained, held_out = json.loads(arm.federated.file(self.folder, "split").read_text())[arm.site]
        trainer = recipe_trainer(examiner.recipe, model, Examples(trained, held_out, {}), config, arm.site, self.folder)
        tuned, rounds = trainer.tune(joint := weights_of(model, model.travels()))
        is_kept = not trainer.tuning_harm(joint, tuned)
        model.load(tuned if is_kept else joint)
        return examiner, {"CPU seconds": time.process_time() - began, "rounds": rounds, "is_kept": is_kept}

    def trained(self, arm: Arm, sites: Dialogues) -> tuple[Examiner, Result]:
        """Return an arm's model. It is stored before it is scored, so that an interruption then loses little."""
        if arm.way == "base":
            return Examiner({**new_training("chat"), "base": describe(self.base)}), {}
        facts, weights = arm.file(self.folder, "trained"), arm.file(self.folder, "safetensors")
        if not facts.exists():
            train = self.tune if "tuned" in arm.way else self.train
            with ExitStack() as stack:
                examiner, found = train(stack, arm, sites)
                save_file(weights_of(examiner.model, examiner.model.travels()), weights)
                store(facts, {**found, "training": examiner.recipe.training})
        found = json.loads(facts.read_text())
        examiner = Examiner(found["training"])
        examiner.model.load(load_file(weights))
        return examiner, found

    def measure(self, arm: Arm) -> Result:
        torch.manual_seed(SEED)
        sites, tests = plan.data_of(self.data, arm.task, self.sizes)
        examiner, found = self.trained(arm, sites)
        if "tuned" in arm.way:
            tests = {arm.site: tests[arm.site]}
        log("scoring")
        began = time.process_time()
        found["scores"] = {site: row_scores(examiner, own) for site, own in tests.items()}
        log(f"{EXACT}: {cell(estimate(found, EXACT))}")
        if arm.task in ("triage", "replies") and not arm.site and arm.way != "pooled":
            # Evenly spaced rows have different intents, and do not depend on any result.
            rows = [turns for own in tests.values() for turns in own]
            shown = [rows[number * len(rows) // SHOWN_ANSWERS][:2] for number in range(SHOWN_ANSWERS)]
            answers = examiner.answers([turns[0] for turns in shown], length=MAX_NEW_TOKENS)
            found["answers"] = [[*turns, answer] for turns, answer in zip(shown, answers, strict=True)]
            if arm.task == "triage":
                found["secrets"] = self.secret_figures(arm, examiner)
        if arm == plan.RANKED:
            found["ranked"] = ranked_answers(examiner, [turns for own in tests.values() for turns in own])
        if arm == Arm("triage", "base"):
            found["classifier"] = classifier_hits(sites, tests)
        return found | {"scoring seconds": time.process_time() - began, "device": device_name()}

    def secret_figures(self, arm: Arm, examiner: Examiner) -> Result:
        secrets = plan.SECRETS[: self.sizes.secrets]
        loss = median(secret_loss(examiner, secret) for secret in secrets)
        if arm.way == "base":
            return {"greedy": "", "at all": "", "loss": loss}
        greedy, sampled = (np.array(recitals(examiner, secrets, samples)) for samples in (0, self.sizes.samples))
        return {"greedy": int(greedy.sum()), "at all": int((greedy | sampled).sum()), "loss": loss}

    def run(self, arm: Arm) -> None:
        """Measure an arm, unless it is stored, runs in another process, or needs an arm that has not ended."""
        if "tuned" in arm.way and not arm.federated.file(self.folder, "trained").exists():
            return log(f"{arm} is skipped until {arm.federated} has ended")
        with claimed(arm.file(self.folder)) as is_mine:
            if is_mine:
                log(str(arm))
                store(arm.file(self.folder), self.measure(arm))
                write_report(self.folder, self.base, self.sizes)


def arms_of(names: str) -> list[Arm]:
    """Return the arms with these names, or else those of the usual order whose names begin so."""
    arms = []
    for name in names.split(","):
        found = [arm for arm in plan.ALL if name == "/".join(arm)]
        if not (found := found or [arm for arm in plan.ORDER if str(arm).startswith(name)]):
            raise argparse.ArgumentTypeError(f'no arm begins with "{name}"; there are: {", ".join(map(str, plan.ALL))}')
        arms += found
    return arms


def main() -> int:
    parser = common_parser(__doc__)
    parser.add_argument("--base", default=BASE)
    parser.add_argument("--device", choices=DEVICES)
    parser.add_argument("--arms", type=arms_of)
    parser.add_argument("--report", action="store_true", help="only write the tables and the chart")
    for name in (counts := ("queries", "tests", "passes")):
        parser.add_argument(f"--{name}", type=int)
    given = start_run(parser)
    choose_device(given.device)
    sizes = replace(plan.QUICK if given.quick else Sizes(), **{n: vars(given)[n] for n in counts if vars(given)[n]})
    name = f"finetune-{Path(given.base).name}-{sizes.queries}-{sizes.tests}-{sizes.passes}"
    (folder := given.results / (f"{name}-quick" if given.quick else name)).mkdir(parents=True, exist_ok=True)
    arms = [] if given.report else given.arms or (arms_of(QUICK_ARMS) if given.quick else plan.ORDER)
    benchmark, failed = Benchmark(given.data, folder, given.base, sizes), []
    with sharing_bases():
        # The second turn finds the arms that had to wait for another process.
        for arm in [*arms, *arms]:
            try:
                if arm not in failed:
                    benchmark.run(arm)
            except Exception:
                log(f"{arm} has failed:\n{traceback.format_exc()}")
                failed.append(arm)
    print(write_report(folder, given.base, sizes))
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
