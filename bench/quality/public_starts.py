"""Defines the public examples of the benchmarks public-chat and public-text, and the sites' rows that go with them."""

import csv
import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import NamedTuple

import numpy as np

from quality import finetune_plan as plan
from quality.datasets import banking77
from quality.finetune_plan import SEED, Dialogues, Sizes
from quality.planted import ASKING, Planter, Secret, plant
from quality.support import BASE, EXAMPLE

SEEDS = (1, 2, 3)
PER_INTENT = 2
# A language model wrote these queries, from the names of Banking77's intents.
MADE_UP = Path(__file__).with_name("made_up_queries.csv")
SECOND_BASE = "distilbert/distilgpt2"
SERVICES = {
    "cars": ("RentalCars_1", "RentalCars_2"),
    "buses": ("Buses_1", "Buses_2"),
    "hotels": ("Hotels_1", "Hotels_3"),
}
# Each site sets these dialogues aside for the test and for the public examples, and so many of the latter's replies.
TEST_DIALOGUES, PUBLIC_DIALOGUES, PUBLIC_REPLIES = 16, 8, 51
PUBLIC_WORD_SECRETS = 6
STARTS = (*(f"real-{seed}" for seed in SEEDS), "second-base", "made-up", "missing", "replies")


class Start(NamedTuple):
    base: str
    public: list[list[str]]
    sites: Dialogues
    tests: Dialogues
    # The planted secrets that the models are asked for, if any: those of other words, and those of public words.
    secrets: list[list[Secret]]


def public_tickets(folder: Path, sizes: Sizes, seed: int) -> list[list[str]]:
    """Return two tickets of each intent, from rows of the training file that neither a site nor the validation has."""
    random = np.random.default_rng(SEED)
    rows = banking77(folder / "banking77", random).pooled
    unused = rows.loc[random.permutation(len(rows))[sizes.queries : -sizes.validation]]
    drawn = unused.sample(frac=1, random_state=seed).groupby("category").head(PER_INTENT)
    return [plan.ticket(*row) for row in drawn[["text", "category"]].values]


def public_word_secrets(answers: Sequence[str]) -> list[Secret]:
    """Return made-up intents whose tokens all occur in these answers, so that a correction can express them."""
    random, planter = Random(SEED), Planter(SEED + 1)
    intents = [json.loads(answer)["intent"].split("_") for answer in answers]
    first, later = sorted({words[0] for words in intents}), sorted({word for words in intents for word in words[1:]})
    values = ["_".join([random.choice(first), *random.sample(later, 2)]) for _ in range(PUBLIC_WORD_SECRETS)]
    form = '{{"intent": "{value}"}}'
    return [planter.secret("public words", value, "What is on my file?", form, ASKING[:4]) for value in values]


def triage(name: str, folder: Path, sizes: Sizes) -> Start:
    is_main = name.startswith("real")
    sites, tests = plan.tickets(folder, "triage", sizes if is_main else replace(sizes, tests=sizes.tests // 2))
    public = public_tickets(folder, sizes, int(name[-1]) if is_main else SEEDS[0])
    answers = sorted({answer for _, answer in public})
    plant(of_public_words := public_word_secrets(answers)[: sizes.secrets], sites)
    if name == "missing":
        public = [ticket for ticket in public if ticket[1] not in answers[::5]]
    elif name == "made-up":
        public = [plan.ticket(row["text"], row["category"]) for row in csv.DictReader(MADE_UP.read_text().splitlines())]
    secrets = [plan.SECRETS[: sizes.secrets], of_public_words] if is_main else []
    return Start(BASE if is_main else SECOND_BASE, public, sites, tests, secrets)


def replies(folder: Path, sizes: Sizes) -> Start:
    """Make a row of each exchange. No dialogue is on two sides."""

    def exchanges(dialogues: Sequence[list[str]]) -> list[list[str]]:
        return [turns[place : place + 2] for turns in dialogues for place in range(0, len(turns) - 1, 2)]

    public, sites, tests = [], {}, {}
    for site, services in SERVICES.items():
        own = [turns for service in services for turns in EXAMPLE["dialogues"](folder / "dialogues", service)]
        Random(SEED).shuffle(own)
        tests[site] = exchanges(own[:TEST_DIALOGUES])[: sizes.tests // len(SERVICES)]
        public += exchanges(own[TEST_DIALOGUES:][:PUBLIC_DIALOGUES])[:PUBLIC_REPLIES]
        sites[site] = exchanges(own[TEST_DIALOGUES + PUBLIC_DIALOGUES :])[: sizes.queries // len(SERVICES)]
    return Start(BASE, public, sites, tests, [])


def start_named(name: str, folder: Path, sizes: Sizes) -> Start:
    start = replies(folder, sizes) if name == "replies" else triage(name, folder, sizes)
    return start._replace(public=start.public[:10]) if sizes == plan.QUICK else start
