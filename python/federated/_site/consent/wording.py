"""Describes record-level privacy in the same sentences, whether a workload or a session turns it on."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ..._read.conversations.units import NONE
from ..._read.sheet import GROUP, NO_GROUP
from ..._util.text import epsilon_text
from ..members import Member
from ..settings import Settings
from .forms import detail
from .units import conversation_key, spent_word, unit_word

# The coordinator has the same list in federated.record_exceptions().
EXCEPTIONS = (
    "whether a site joins or declines a task, and how long it takes, which can reveal its size or a person with"
    " very many rows",
    "the workload's definition, with any ranges, means and class names that were drafted from a sample file",
    "the data behind the starting weights, if these were pretrained or imported",
    "what fed infers from a file as a whole, such as its encoding, decimal sign and columns; in an ambiguous file"
    " one row can change this",
    "a person with several rows, unless the unit is a person; and a person at several sites, whose epsilons add up",
    "any use of the same data without epsilon, such as another workload or a model tuned at a site",
)
# This one is in federated.conversation_exceptions().
CONVERSATION_EXCEPTION = (
    "a conversation whose rows a site does not group; a site that groups them protects the whole group, and a change"
    " within it can count twice"
)
EXCEPTIONS_IN_SHORT = (
    "Outside the guarantee: your timing, other uses of the same data, and further cases that --dry-run lists."
)
WEAK_EPSILON = 8


def protected_unit(settings: Settings, member: Member | None, charges: list[dict[str, Any]]) -> str:
    """Return the unit for which an epsilon holds, given the charges that it includes."""
    if not charges:
        return unit_word(settings, member.baseline if member else None)
    word = spent_word(settings, member.journal, charges) if member else settings.spec.privacy_unit
    # Where rows are grouped, a further row changes a unit instead of adding one, which costs more.
    groups_rows = conversation_key(settings) not in (None, NONE)
    return "row, or one whole conversation in sessions that group its rows" if word == "row" and groups_rows else word


def guarantee(unit: str, extent: str, account: Mapping[str, Any]) -> str:
    protected = "all rows of one person" if unit == "person" else f"one {unit}"
    return (
        f"Record-level differential privacy protects {protected}: {extent} (delta {account['delta']:g}), of which"
        f" {epsilon_text(account['spent'])} is spent."
    )


def given_up(settings: Settings, demands_noise: bool) -> str:
    """Name the safeguards that record-level noise replaces at a site. The text is empty if there are none."""
    lost = ["the noise for your site as a whole"] if demands_noise else []
    if settings.redacts:
        lost.append("the redaction of rare phrases and of your customers' and agents' names")
    if settings.masks:
        lost.append("the check for text that the model has memorised")
    return ", and ".join(lost)


def warnings(settings: Settings, epsilon: float, demands_noise: bool = False) -> Iterator[str]:
    unit = settings.spec.privacy_unit
    if epsilon > WEAK_EPSILON:
        yield (
            f"Warning: an epsilon above {WEAK_EPSILON} guarantees next to nothing. It lets the odds that a {unit} is in"
            f" your data change by a factor of over {math.floor(math.exp(WEAK_EPSILON)):,}."
        )
    if lost := given_up(settings, demands_noise):
        kept = " Identifiers such as e-mail addresses are still replaced." if settings.masks else ""
        yield f"Warning: record-level noise replaces {lost}. It does not hide what many {unit}s have in common.{kept}"
    if unit == "row" and (group := settings.answers.get(GROUP, NO_GROUP)) != NO_GROUP:
        yield (
            f'Splitting your data by "{group}" does not make epsilon protect persons. To protect all rows of one'
            " person, the workload must be created with --group."
        )


def exceptions_of(settings: Settings) -> tuple[str, ...]:
    has_conversations = settings.reads_conversations and settings.spec.privacy_unit == "row"
    return (*EXCEPTIONS, CONVERSATION_EXCEPTION) if has_conversations else EXCEPTIONS


def exceptions(lines: Iterable[str]) -> Iterator[str]:
    if distinct := dict.fromkeys(lines):
        yield detail("Outside the guarantee:", EXCEPTIONS_IN_SHORT)
        yield from (detail(f"  - {line}") for line in distinct)


def data_name(dataset: str) -> str:
    return f'the dataset "{dataset}"' if dataset else "your data"


def site_budget(account: Mapping[str, Any]) -> Iterator[str]:
    """Describe the budget of all workloads, and say whether it leaves room for this one's epsilon."""
    yield (
        f"Your budget for all workloads on {data_name(account['dataset'])} is epsilon {account['site_epsilon']:g} per"
        f" {account['unit']}, of which {epsilon_text(account['site_spent'])} is spent."
    )
    # Epsilons of Gaussian noise combine roughly by their squares.
    others = max(0, account["site_spent"] ** 2 - account["spent"] ** 2)
    if others + account["epsilon"] ** 2 > 1.001 * account["site_epsilon"] ** 2:
        yield (
            "Your budget may be too small for this workload. Sessions that would exceed the budget are declined."
            " Raise the budget with --max-epsilon. Workloads on different people have separate budgets only if each"
            " has trained under its own --dataset NAME from the start."
        )


def counted_apart(spender: str, epsilon: float, unit: str) -> Iterator[str]:
    if epsilon:
        yield f"{spender} have used epsilon {epsilon_text(epsilon)} per {unit}, which is counted separately."
