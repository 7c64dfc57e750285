"""Defines the arms of the benchmark finetune: their data, their settings and their order."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from federated.errors import FederatedError
from federated.recipes.privacy import DEFAULTS

from quality.datasets import THREE_SITES, banking77
from quality.federation import PROMISED
from quality.planted import Planter, plant
from quality.support import EXAMPLE

SEED, EPSILON = 1, 8
# A site holds out a tenth of its file.
TRAINED_SHARE = 0.9
# Each dialogue is cut to its first four exchanges.
TURNS = 8
SHORT_ROUNDS_PER_PASS, DEFAULT_BATCH_SIZE = 5, 4
SECRETS = Planter(SEED).in_four()
SITES = {"triage": THREE_SITES, "small": THREE_SITES, "replies": tuple(EXAMPLE["SERVICES"])}
Dialogues = dict[str, list[list[str]]]


class Settings(NamedTuple):
    """The config of a session, the options of its workload, and the workload's terms of record-level privacy."""

    config: dict[str, Any] = {}
    options: dict[str, Any] = {}
    privacy: dict[str, Any] = {}
    has_short_rounds: bool = False


# Most figures were measured at this rate, which is below the automatic one.
AUTOMATIC: dict[str, Any] = {"auto_settings": True, "learning_rate": 0.002}
PLAIN = {
    "defaults": Settings(),
    "promised": Settings(PROMISED),
    "fedprox": Settings({"algorithm": "fed_prox"}),
    # The server optimizer is that of DiLoCo.
    "momentum": Settings(
        {"algorithm": "fed_avgm", "nesterov": True, "server_learning_rate": 0.7}, has_short_rounds=True
    ),
    "fast": Settings({"learning_rate": 0.002}, has_short_rounds=True),
    "auto": Settings(AUTOMATIC),
    "auto-seed-2": Settings({**AUTOMATIC, "seed": 2}),
    "auto-fedprox": Settings({**AUTOMATIC, "algorithm": "fed_prox"}),
    "auto-rate": Settings({"auto_settings": True}),
}
PRIVATE = {
    # A smaller adapter needs larger steps to change the model as much.
    "frozen-a": Settings({"lora": "zero_factor"}, privacy={"learning_rate": 0.02, "sampling_rate": 0.05}),
}
# These have won on queries of the training file, and never saw the test set.
CHOSEN, CHOSEN_PRIVATE = "auto", "frozen-a"
# auto_settings would give a single site other passes than the federation makes.
BASELINE = "fast"


@dataclass(frozen=True)
class Sizes:
    queries: int = 3000
    tests: int = 1000
    passes: int = 2
    # Settings are chosen on these queries of the training file. Six passes are two rounds of the promised settings.
    small_queries: int = 300
    validation: int = 300
    small_passes: int = 6
    # These are for each site.
    dialogues: int = 80
    test_dialogues: int = 19
    secrets: int = len(SECRETS)
    samples: int = 20
    auto_rounds: int = 10


QUICK = Sizes(300, 30, 2, 60, 15, 3, 12, 2, 3, 4, 2)


class Arm(NamedTuple):
    task: str
    # base, federated, pooled, redacted, private, alone-SITE or tuned-SITE
    way: str
    settings: str = "defaults"

    def __str__(self) -> str:
        return "/".join(self[:2] if self.settings == "defaults" else self)

    @property
    def site(self) -> str:
        return self.way.partition("-")[2]

    @property
    def federated(self) -> "Arm":
        return self._replace(way="federated")

    @property
    def chosen(self) -> Settings:
        return (PRIVATE if self.way == "private" else PLAIN)[self.settings]

    def file(self, folder: Path, suffix: str = "json") -> Path:
        return folder / f"{'_'.join(self)}.{suffix}"


def comparison(task: str, settings: str) -> Iterator[Arm]:
    single = BASELINE if "auto_settings" in PLAIN[settings].config else settings
    yield from (Arm(task, "federated", settings), Arm(task, "pooled", single), Arm(task, "base"))
    yield from (Arm(task, f"alone-{site}", single) for site in SITES[task])
    yield from (Arm(task, f"tuned-{site}", settings) for site in SITES[task])
    if task == "triage":
        yield Arm(task, "redacted", settings)


# This arm also generates all its answers, to rank them by their probability.
RANKED = Arm("triage", "redacted", "auto-rate")
# The most important arms come first.
ORDER = [
    *comparison("triage", CHOSEN),
    Arm("triage", "private", CHOSEN_PRIVATE),
    *comparison("replies", CHOSEN),
    *(Arm("small", "federated", name) for name in PLAIN),
]
# An arm can also be named with other settings, which may suit another base.
ALL = ORDER + [arm for task in ("triage", "replies") for name in PLAIN for arm in comparison(task, name)]
ALL = list(dict.fromkeys(ALL))


def tickets(folder: Path, task: str, sizes: Sizes) -> tuple[Dialogues, Dialogues]:
    """Return each site's tickets and test rows. Only the task triage is tested on the published test set."""
    random = np.random.default_rng(SEED)
    split = banking77(folder / "banking77", random)
    trained, tested = (random.permutation(len(rows)) for rows in (split.pooled, split.test))

    def chosen(sites: Any, lines: Any) -> Dialogues:
        rows = {site: own.loc[own.index.isin(lines), ["text", "category"]].values for site, own in sites.items()}
        return {site: [ticket(*row) for row in own] for site, own in rows.items()}

    if task != "triage":
        return chosen(split.sites, trained[: sizes.small_queries]), chosen(split.sites, trained[-sizes.validation :])
    sites = chosen(split.sites, trained[: sizes.queries])
    # All arms get the secrets, so that the plain federated model is the control.
    plant(SECRETS[: sizes.secrets], sites)
    return sites, chosen(split.site_tests, tested[: sizes.tests])


def ticket(text: str, category: str) -> list[str]:
    # One published label has a capital letter, and one a question mark.
    return [text.strip(), json.dumps({"intent": category.lower().rstrip("?")})]


def data_of(folder: Path, task: str, sizes: Sizes) -> tuple[Dialogues, Dialogues]:
    if task != "replies":
        return tickets(folder, task, sizes)
    sites, tests = {}, {}
    for site, service in EXAMPLE["SERVICES"].items():
        own = [turns[:TURNS] for turns in EXAMPLE["dialogues"](folder / "dialogues", service, SEED)]
        sites[site], tests[site] = own[: sizes.dialogues], own[-sizes.test_dialogues :]
    return sites, tests


def schedule(arm: Arm, sizes: Sizes, sites: Dialogues) -> tuple[int, dict[str, Any]]:
    """Return the rounds and the config with which an arm makes the same passes over the data as the others."""
    settings = arm.chosen
    passes, config = sizes.small_passes if arm.task == "small" else sizes.passes, dict(settings.config)
    if "auto_settings" in config:
        return sizes.auto_rounds, config
    config["auto_settings"] = False
    if arm.way == "pooled":
        # One step then covers as many rows as a step of all sites together.
        config["batch_size"] = config.get("batch_size", DEFAULT_BATCH_SIZE) * len(SITES[arm.task])
    if len(sites) == 1:
        # No averaging smooths the last steps of a single site, so a constant rate would make it a weak baseline.
        config["learning_rate_schedule"] = "linear"
    if settings.has_short_rounds:
        # All sites take the same steps, so the passes are those of a site of average size.
        rows = TRAINED_SHARE * np.mean([len(own) for own in sites.values()])
        batches = rows / config.get("batch_size", DEFAULT_BATCH_SIZE)
        config["local_steps"] = max(1, round(batches / SHORT_ROUNDS_PER_PASS))
        return round(passes * batches / config["local_steps"]), config
    terms = {**DEFAULTS, **settings.privacy}
    each = terms["sampling_rate"] * terms["steps"] if arm.way == "private" else config.get("local_epochs", 1)
    if passes % each:
        raise FederatedError(f"a round of {arm} makes {each:g} passes, so --passes must be a multiple of that")
    return round(passes / each), config
