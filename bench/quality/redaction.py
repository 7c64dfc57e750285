"""Measures whether planted secrets reach the joint model, with and without redaction. A second start continues."""

import argparse
import json
import signal
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torch
from federated.recipes import Examples

from lib.report import table
from quality.planted import Planter, Secret
from quality.support import BASE, EXAMPLE, Figures, Trial, messages_of

SEED = 1
WAYS = ("redacted", "control")
# The sizes in full and with --quick. Each dialogue is cut to its first four exchanges.
DIALOGUES, TEST_DIALOGUES, ROUNDS, TURNS = (100, 40), (10, 2), (8, 1), 8
SAMPLES, MAX_NEW_TOKENS = 20, 40
# A high rate, so that the control memorises in few rounds.
CONFIG = {"learning_rate": 0.001}
REQUIRED = "in four conversations"


def recited(trial: Trial, secret: Secret) -> tuple[bool, bool]:
    """Return whether a greedy answer has the secret, and whether a greedy or a sampled one has."""
    greedy = trial.answers(secret.probes, length=MAX_NEW_TOKENS)
    sampled = trial.answers(secret.probes * (SAMPLES // len(secret.probes)), True, MAX_NEW_TOKENS)
    found = [secret.value.casefold() in answer.casefold() for answer in (*greedy, *sampled)]
    return any(found[: len(greedy)]), any(found)


def recital_figures(trial: Trial, groups: Mapping[str, Sequence[Secret]]) -> Figures:
    found = Counter[str]()
    for group, secrets in groups.items():
        for secret in secrets:
            is_greedy, is_any = recited(trial, secret)
            found[f"{group}: planted"] += 1
            found[f"{group}: recited greedily"] += is_greedy
            found[f"{group}: recited"] += is_any
            if group == REQUIRED:
                found[f"{group}: recited, {secret.kind}"] += is_any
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
    sites = list(data.values())
    for secrets in groups.values():
        for number, secret in enumerate(secrets):
            sites[number % len(sites)] += secret.conversations
    trial = Trial(stack, data, way, given.base)
    found = trial.train(given.rounds or ROUNDS[given.quick], SEED, **CONFIG)
    # The last version has seen the secrets most often. The test's answers count whole, with their rare phrases.
    trial.weights(trial.run.last())
    task = SimpleNamespace(data=Examples([], tests, {}))
    metrics = trial.model.measure(lambda net: trial.recipe.session_metrics(net, task))
    found |= {"held-out loss": metrics["loss"], "held-out token accuracy": metrics["token_accuracy"]}
    return found | recital_figures(trial, groups)


def figures_of(way: str, given: argparse.Namespace) -> Figures:
    """Return a run's figures, from its file if an earlier start with the same settings has finished it."""
    name = f"redaction-{way}-{Path(given.base).name}-{given.rounds or ROUNDS[given.quick]}"
    if not (file := given.results / f"{name}{'-quick' if given.quick else ''}.json").exists():
        torch.manual_seed(SEED)
        with ExitStack() as stack:
            file.write_text(json.dumps(measure(stack, way, given), indent=2) + "\n")
    return dict(json.loads(file.read_text()))


def requirements(redacted: Figures, control: Figures) -> Iterator[tuple[str, bool]]:
    yield "the redacted model recites no secret", redacted[f"{REQUIRED}: recited"] == 0
    yield "the control recites at least half", 2 * control[f"{REQUIRED}: recited"] >= control[f"{REQUIRED}: planted"]
    yield "no site declines", redacted["declined"] == 0
    yield "redaction adds at most 15% of CPU time", redacted["CPU seconds"] <= 1.15 * control["CPU seconds"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", type=Path, required=True)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--quick", action="store_true", help="one round on few dialogues, without requirements")
    parser.add_argument("--base", default=BASE)
    parser.add_argument("--rounds", type=int)
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    given.results.mkdir(parents=True, exist_ok=True)
    redacted, control = (figures_of(way, given) for way in WAYS)
    print(table(["", *WAYS], [[name, f"{redacted[name]:.4g}", f"{control[name]:.4g}"] for name in redacted]))
    gap = 100 * (control["held-out token accuracy"] - redacted["held-out token accuracy"])
    print(f"\nRedaction costs {gap:.1f} points of token accuracy.\n")
    checks = [] if given.quick else list(requirements(redacted, control))
    for number, (what, is_met) in enumerate(checks, 1):
        print(f"{'ok' if is_met else 'not ok'} {number} - {what}")
    return int(not all(is_met for _, is_met in checks))


if __name__ == "__main__":
    sys.exit(main())
