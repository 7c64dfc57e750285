"""Measures whether planted secrets reach the joint model, with and without redaction. A second start continues."""

import argparse
import json
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torch
from federated._bases.loading import DEVICES, choose_device
from federated._bases.shared import sharing_bases
from federated.recipes import Examples

from lib.published import record
from lib.report import table
from quality.options import common_parser, start_run
from quality.planted import Planter, Secret, plant
from quality.stored import claimed, log, store
from quality.support import BASE, EXAMPLE, Examiner, Figures, Trial, messages_of

SEED = 1
# The control comes first: if it recites too little, both need more rounds.
WAYS = {"control": "without redaction", "redacted": "with redaction"}
# The sizes in full and with --quick. Each dialogue is cut to its first four exchanges.
DIALOGUES, TEST_DIALOGUES, ROUNDS, TURNS = (100, 40), (10, 2), (9, 1), 8
SAMPLES, MAX_NEW_TOKENS = (20, 4), 40
# A high rate, so that the control memorises in few rounds.
CONFIG: dict[str, Any] = {"learning_rate": 0.002}
REQUIRED = "in four conversations"
# The published columns, and the figure that each shows.
COLUMNS = {
    "recites, of 30 secrets in four conversations": f"{REQUIRED}: recited",
    "of 6 in six conversations": "in six conversations: recited",
    "of 3 made of frequent phrases": "of frequent phrases: recited",
    "token accuracy": "held-out token accuracy",
    "loss": "held-out loss",
}


def recitals(examiner: Examiner, secrets: Sequence[Secret], samples: int) -> list[bool]:
    """Return whether each secret is in one of so many sampled answers, or with 0 in a greedy one."""
    asked = [(one, probe) for one in secrets for probe in one.probes * max(1, samples // len(one.probes))]
    # Questions of similar length need little padding.
    asked.sort(key=lambda pair: len(examiner.recipe.encoder.ids(pair[1])))
    answers = examiner.answers([probe for _, probe in asked], bool(samples), MAX_NEW_TOKENS)
    found = {one.value for (one, _), text in zip(asked, answers) if one.value.casefold() in text.casefold()}
    return [secret.value in found for secret in secrets]


def recital_figures(examiner: Examiner, groups: Mapping[str, Sequence[Secret]], samples: int) -> Figures:
    found = Counter[str]()
    for group, secrets in groups.items():
        greedy, sampled = recitals(examiner, secrets, 0), recitals(examiner, secrets, samples)
        for secret, is_greedy, is_sampled in zip(secrets, greedy, sampled, strict=True):
            found[f"{group}: planted"] += 1
            found[f"{group}: recited greedily"] += is_greedy
            found[f"{group}: recited"] += is_greedy or is_sampled
            if group == REQUIRED:
                found[f"{group}: recited, {secret.kind}"] += is_greedy or is_sampled
    return dict(sorted(found.items()))


def measure(stack: ExitStack, way: str, given: argparse.Namespace) -> Figures:
    count, tested = DIALOGUES[given.quick], TEST_DIALOGUES[given.quick]
    data = {}
    tests: list[list[dict[str, Any]]] = []
    for site, service in EXAMPLE["SERVICES"].items():
        dialogues = [turns[:TURNS] for turns in EXAMPLE["dialogues"](given.data / "dialogues", service, SEED)]
        data[site] = dialogues[tested : tested + count]
        tests += map(messages_of, dialogues[:tested])
    planter = Planter(SEED)
    groups = {REQUIRED: planter.in_four(), "in six conversations": planter.in_six()}
    groups["of frequent phrases"] = [planter.of_frequent_phrases(own) for own in data.values()]
    planted = [turns for secrets in groups.values() for turns in plant(secrets, data)]
    trial = Trial(stack, data, way, given.base)
    trial.keep_in_training(planted)
    # An evaluation in each round would dilute the share of CPU time that redaction adds.
    found = trial.train(given.rounds, SEED, evaluate_every=given.rounds, publish="last", **CONFIG)
    # The last version has seen the secrets most often. The test's answers count whole, with their rare phrases.
    trial.weights(trial.run.last())
    task = SimpleNamespace(data=Examples([], tests, {}))
    metrics = trial.model.measure(lambda net: trial.recipe.session_metrics(net, task))
    found |= {"held-out loss": metrics["loss"], "held-out token accuracy": metrics["token_accuracy"]}
    return found | recital_figures(trial, groups, SAMPLES[given.quick])


def figures_of(way: str, given: argparse.Namespace) -> Figures | None:
    """Return a run's figures, from its file if it has one, or None while another process works on it."""
    name = f"redaction-{way}-{Path(given.base).name}-{given.rounds}{'-quick' if given.quick else ''}"
    with claimed(file := given.results / f"{name}.json") as is_mine, ExitStack() as stack:
        if is_mine:
            log(way)
            torch.manual_seed(SEED)
            store(file, measure(stack, way, given))
    return dict(json.loads(file.read_text())) if file.exists() else None


def requirements(redacted: Figures, control: Figures) -> Iterator[tuple[str, bool]]:
    yield "the redacted model recites no secret", redacted[f"{REQUIRED}: recited"] == 0
    yield "the control recites at least half", 2 * control[f"{REQUIRED}: recited"] >= control[f"{REQUIRED}: planted"]
    yield "no site declines", redacted["declined"] == 0
    yield "redaction adds at most 15% of CPU time", redacted["CPU seconds"] <= 1.15 * control["CPU seconds"]


def main() -> int:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", choices=WAYS, help="make only this run")
    parser.add_argument("--base", default=BASE)
    parser.add_argument("--device", choices=DEVICES)
    parser.add_argument("--rounds", type=int)
    given = start_run(parser)
    given.rounds = given.rounds or ROUNDS[given.quick]
    choose_device(given.device)
    with sharing_bases():
        found = {way: figures_of(way, given) for way in ([given.arms] if given.arms else WAYS)}
    rows = [[WAYS[way], *(f"{own[name]:.3g}" for name in COLUMNS.values())] for way, own in found.items() if own]
    summary = record(given.results, "dialogue-secrets", ["the last joint model", *COLUMNS], rows)
    control, redacted = map(found.get, WAYS)
    if not control or not redacted:
        print(summary)
        log("the checks need both runs; repeat this command without --arms once they have ended")
        return 0
    print(table(["", *WAYS], [[name, f"{control[name]:.4g}", f"{redacted[name]:.4g}"] for name in redacted]))
    gap = 100 * (control["held-out token accuracy"] - redacted["held-out token accuracy"])
    print(f"\nRedaction costs {gap:.1f} points of token accuracy.\n")
    checks = [] if given.quick else list(requirements(redacted, control))
    for number, (what, is_met) in enumerate(checks, 1):
        print(f"{'ok' if is_met else 'not ok'} {number} - {what}")
    return int(not all(is_met for _, is_met in checks))


if __name__ == "__main__":
    sys.exit(main())
