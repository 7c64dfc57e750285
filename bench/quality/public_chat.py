"""Measures chat models that start from public examples. A second start continues the first."""

import argparse
import json
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random
from statistics import fmean
from typing import Any
from unittest.mock import patch

import numpy as np
import torch
from federated._bases.shared import sharing_bases
from federated._island.models.adapters import module_model
from federated._local.fed_simulate.consortium import Consortium
from federated.recipes.chat.states import final_states, frozen_digest
from federated.recipes.loop import micro_batches
from federated.recipes.public import PublicExamples
from safetensors.numpy import load_file

from lib.published import record
from lib.report import table
from quality import finetune_plan as plan
from quality.finetune import Result, average_rounds, row_scores, token_scores
from quality.finetune_plan import SEED, Sizes
from quality.finetune_report import EXACT, LOSS, estimate
from quality.options import common_parser, start_run
from quality.public_starts import STARTS, Start, start_named
from quality.recitals import recitals
from quality.stored import claimed, log, store
from quality.support import Examiner, Trial, messages_of

ROUNDS, SAMPLES = 10, 8
# The sessions of the arm "correction".
CORRECTIONS: dict[str, dict[str, Any]] = {
    "epsilon 8": {"epsilon_budget": 8},
    "epsilon 3": {"epsilon_budget": 3},
    "correction without noise": {"dp_sigma": 0.001},
}
FIRST, PLAIN, NOISY_ADAPTER = "version 1", "adapter without noise", "adapter with epsilon 8"
REDACTED = "adapter with redaction"
MODELS = (FIRST, *CORRECTIONS, PLAIN, NOISY_ADAPTER, REDACTED)
# Two epochs of DP-SGD on the adapter's B matrices. A trained start has small gradients, so the clip norm is small too.
ADAPTER_PRIVACY = {"learning_rate": 0.015, "sampling_rate": 0.1, "steps": 5, "clip_norm": 0.1}
ADAPTER_ROUNDS, ADAPTER_SHARE = 4, 0.125
TITLES = {
    "real-1": "real queries, seed 1",
    "real-2": "real queries, seed 2",
    "real-3": "real queries, seed 3",
    "mean of real": "real queries, mean",
    "second-base": "distilgpt2, real queries",
    "made-up": "distilgpt2, made-up queries",
    "missing": "distilgpt2, some intents missing",
    "replies": "free replies",
}
WAYS = ("start", "correction", "adapter", "noisy-adapter", "redacted")
ORDER = [f"{start}/{way}" for start in STARTS for way in WAYS[:2]]
ORDER += [f"{start}/adapter" for start in STARTS] + ["real-1/noisy-adapter", "real-1/redacted"]


class PublicStart:
    """Runs the arms of one set of public examples. They share version 1, which is trained only once."""

    def __init__(self, name: str, start: Start, folder: Path, sizes: Sizes) -> None:
        self.name, self.start, self.folder, self.sizes = name, start, folder, sizes
        self.tests = [messages_of(turns) for own in start.tests.values() for turns in own]

    def file(self, suffix: str) -> Path:
        return self.folder / f"{self.name}.{suffix}"

    def create(self, stack: ExitStack) -> Result:
        lines = (json.dumps({"messages": messages_of(turns)}) + "\n" for turns in self.start.public)
        self.file("jsonl").write_text("".join(lines))
        server, began = Consortium(stack, "start").server, time.process_time()
        version = server.create("start", "chat", base=self.start.base, public_examples=self.file("jsonl"))
        found = {"CPU seconds": time.process_time() - began}
        version.save(self.file("safetensors"))
        (examiner := Examiner(version.training)).weights(version)
        self.store_states(examiner)
        return {FIRST: found | {"scores": self.corrected_scores(examiner)}}

    def store_states(self, examiner: Examiner) -> None:
        """Pass the test rows through version 1. A correction leaves their final states as they are."""
        recipe, net, found = examiner.recipe, examiner.model.target, dict[int, Any]()
        recipe.computation.try_packing(net.eval())
        for part in micro_batches(recipe, self.tests):
            states, _, labels = final_states(recipe, net, part)
            lengths = [recipe.example_weight(talk) for talk in part]
            found.update(
                zip(map(id, part), zip(states.split(lengths), labels.split(lengths), strict=True), strict=True)
            )
        torch.save((frozen_digest(net), [found[id(talk)] for talk in self.tests]), self.file("states"))

    def corrected_scores(self, examiner: Examiner) -> dict[str, Any]:
        """Score the stored states with a model's output layer, and check a few rows against the whole model."""
        net: Any = examiner.model.target
        scores = []
        digest, rows = torch.load(self.file("states"), weights_only=False)
        if digest != frozen_digest(net):
            raise RuntimeError("the session has changed more than the correction")
        for begin in range(0, len(rows), 32):
            states, labels = zip(*rows[begin : begin + 32], strict=True)
            with torch.no_grad():
                logits = net.get_output_embeddings()(torch.cat(states))
            scores += token_scores(logits, torch.cat(labels), list(map(len, labels)))
        checked = row_scores(examiner, next(iter(self.start.tests.values()))[:5])
        np.testing.assert_allclose(scores[: len(checked)], checked, atol=0.01, rtol=0.001)
        return {"all": scores}

    def join(self, stack: ExitStack, way: str = "public") -> Trial:
        start, first = self.start, self.file("safetensors")
        with patch.object(PublicExamples, "train", lambda _, net: module_model(net).restore(first)):
            trial = Trial(stack, start.sites, way, start.base, public_examples=self.file("jsonl"))
        secrets = [secret for own in start.secrets for secret in own]
        trial.keep_in_training([turns for secret in secrets for turns in secret.conversations])
        return trial

    def recited(self, trial: Trial) -> Result:
        """Count the secrets in greedy answers. Those of public words are also sought in sampled answers."""
        if not self.start.secrets:
            return {}
        other, public = self.start.secrets
        is_recited = np.logical_or(recitals(trial, public, 0), recitals(trial, public, SAMPLES))
        return {"of other words": sum(recitals(trial, other, 0)), "of public words": int(is_recited.sum())}

    def train_corrections(self, stack: ExitStack) -> Result:
        """Run all sessions before scoring any, so that a site has little time to free its model and cached states."""
        trial, found, versions = self.join(stack), dict[str, Result](), {}
        for name, noise in CORRECTIONS.items():
            if name != "epsilon 3" or self.name.startswith("real"):
                config = {"dp_mode": "record", "base_version": "1", **noise}
                found[name] = dict(trial.train(ROUNDS, SEED, stops_sites=False, **config))
                versions[name] = trial.run.last()
        trial.consortium.stop_sites()
        for name, version in versions.items():
            trial.weights(version)
            found[name]["scores"] = self.corrected_scores(trial)
            log(f"{name}: {figure(self.name, found[name]):.3f}")
            found[name] |= self.recited(trial) if "epsilon" in name else {}
        return found

    def scores(self, examiner: Examiner) -> dict[str, Any]:
        return {"all": row_scores(examiner, [turns for own in self.start.tests.values() for turns in own])}

    def train_without_noise(self, stack: ExitStack) -> Result:
        rounds, config = plan.schedule(plan.Arm("triage", "federated", plan.BASELINE), self.sizes, self.start.sites)
        figures = (trial := self.join(stack)).train(rounds, SEED, publish="last", evaluate_every=rounds, **config)
        trial.weights(trial.run.last())
        return {PLAIN: {**figures, "scores": self.scores(trial), **self.recited(trial)}}

    def train_redacted(self, stack: ExitStack) -> Result:
        trial = self.join(stack, "redacted")
        figures = trial.train(ROUNDS, SEED, publish="last", evaluate_every=ROUNDS, **plan.AUTOMATIC)
        trial.weights(trial.run.last())
        return {REDACTED: {**figures, "scores": self.scores(trial), **self.recited(trial)}}

    def rehearse_noisy_adapter(self, stack: ExitStack) -> Result:
        """Run DP-SGD on the adapter with a share of the rows, and scale the noise down alike, so that it hurts as much.

        No session trains the adapter of such a workload with noise, so a coordinator only plans one without examples.
        """
        server = Consortium(stack, "noise").server
        version = server.create("noise", "chat", base=self.start.base, epsilon=plan.EPSILON, privacy=ADAPTER_PRIVACY)
        examiner = Examiner(version.training)
        examiner.model.load({name: one for name, one in load_file(self.file("safetensors")).items() if "lora" in name})
        mechanism = server.start("noise", ADAPTER_ROUNDS, epsilon_budget=plan.EPSILON).document["config"]["dp_record"]
        mechanism["noise_multiplier"] *= ADAPTER_SHARE
        share = ADAPTER_SHARE * plan.TRAINED_SHARE
        sites = {site: Random(SEED).sample(own, round(share * len(own))) for site, own in self.start.sites.items()}
        average_rounds(examiner, sites, ADAPTER_ROUNDS, mechanism, freezes_a=True)
        return {NOISY_ADAPTER: {"scores": self.scores(examiner)}}

    def run(self, way: str) -> None:
        """Measure an arm, unless it is stored, runs in another process, or lacks its version 1."""
        if way != "start" and not self.file("start.json").exists():
            return log(f"{self.name}/{way} is skipped until {self.name}/start has ended")
        methods = [self.create, self.train_corrections, self.train_without_noise]
        methods += [self.rehearse_noisy_adapter, self.train_redacted]
        with claimed(file := self.file(f"{way}.json")) as is_mine, ExitStack() as stack:
            if is_mine:
                log(f"{self.name}/{way}")
                torch.manual_seed(SEED)
                store(file, methods[WAYS.index(way)](stack))


def figure(start: str, result: Result) -> float:
    return estimate(result, LOSS if start == "replies" else EXACT)[0]


def tables(folder: Path) -> Iterator[str]:
    results: dict[str, Result] = {start: {} for start in STARTS}
    for start, models in results.items():
        for file in folder.glob(f"{start}.*.json"):
            models |= json.loads(file.read_text())
    figures = {start: {name: figure(start, one) for name, one in own.items()} for start, own in results.items()}
    real = [own for start, own in figures.items() if start.startswith("real")]
    figures["mean of real"] = {
        name: fmean(own[name] for own in real) for name in MODELS if all(name in o for o in real)
    }
    rows = [
        [TITLES[start], *(f"{own[name]:.{3 if start == 'replies' else 1}f}" if name in own else "" for name in MODELS)]
        for start, own in figures.items()
        if own
    ]
    yield record(folder, "public-chat", [f"{EXACT}; for replies the {LOSS}", *MODELS], rows)
    keys = ("CPU seconds", "of other words", "of public words")
    rows = [
        [start, name, *(f"{own[name][key]:,.0f}" if key in own[name] else "" for key in keys)]
        for start, own in results.items()
        for name in MODELS
        if name in own
    ]
    yield table(["start", "model", "CPU seconds of training", *(f"recited secrets {key}" for key in keys[1:])], rows)


def arms_of(names: str) -> list[str]:
    """Return the arms whose names begin with one of these."""
    arms = []
    for name in names.split(","):
        if not (found := [arm for arm in ORDER if arm.startswith(name)]):
            raise argparse.ArgumentTypeError(f'no arm begins with "{name}"; there are: {", ".join(ORDER)}')
        arms += found
    return arms


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", type=arms_of)
    parser.add_argument("--report", action="store_true", help="only print the tables")
    given = start_run(parser)
    sizes = plan.QUICK if given.quick else Sizes()
    (folder := given.results / ("public-chat-quick" if given.quick else "public-chat")).mkdir(
        parents=True, exist_ok=True
    )
    with sharing_bases():
        for arm in [] if given.report else given.arms or (ORDER[:2] if given.quick else ORDER):
            name, _, way = arm.partition("/")
            PublicStart(name, start_named(name, given.data, sizes), folder, sizes).run(way)
    print("\n\n".join(tables(folder)))


if __name__ == "__main__":
    main()
