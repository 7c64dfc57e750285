"""Tests whether the joint model has memorised its training data or forgotten its base's knowledge, and says so."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from .._island.models.model import Arrays, Model
from .._util.statistics.means import effective_groups, numbered
from .._util.statistics.ranks import auc
from .protection import Protection
from .scores import Scores
from .training import LocalTrainer

if TYPE_CHECKING:
    from ..recipes.chat.trainer import ChatTrainer

# The normal quantile of the alarm's one-sided test at 1%.
Z_ALARM = 2.33
# Models that generalise well reach 0.5 to 0.65.
ALARM_AUC = 0.7
# An alarm that needs a higher AUC would miss most memorisation.
MAX_THRESHOLD = 0.85
# A base model that answers fewer general questions has too little to forget.
MIN_GENERAL_ANSWERS = 5


def memorisation(members: Scores, held_out: Scores, member_groups: float, held_out_groups: float) -> dict[str, Any]:
    """Run a membership inference attack by the loss (Yeom et al. 2018). An AUC of 0.5 is chance."""
    losses = np.concatenate([members.losses[:, 0], held_out.losses[:, 0]])
    found = auc(losses, np.arange(len(losses)) >= len(members.losses))
    # This is the standard error of the Mann-Whitney statistic if the model cannot tell the two apart.
    error = math.sqrt((member_groups + held_out_groups + 1) / (12 * member_groups * held_out_groups))
    threshold = max(ALARM_AUC, 0.5 + Z_ALARM * error)
    return {"auc": found, "threshold": threshold, "alarm": found >= threshold}


def audit(trainer: LocalTrainer, joint: Arrays, held_out: Scores) -> dict[str, Any]:
    """Test the joint weights for memorised examples. The model keeps these weights."""
    rows = trainer.members()
    sides = [trainer.groups[row] for row in rows], trainer.held_out_groups
    groups = [effective_groups(numbered(side), np.ones(len(side))) for side in sides]
    return memorisation(trainer.scores(joint, rows), held_out, *groups)


class Recital(NamedTuple):
    """Holds the rare strings and the rare labels of one site that a chat model has memorised."""

    is_tested: bool
    strings: set[str]
    labels: set[str]


def recital(recipe: ChatTrainer, model: Model, trained: Sequence[Any], held_out: Sequence[Any]) -> Recital:
    """Test one site's training examples. Its examples that the model has not seen are the control group."""
    from .memorisation.recital import RecitalTest

    test = RecitalTest(recipe, trained, held_out)
    probes = test.watched(model.target, test.all_probes())
    return Recital(bool(probes), *test.findings(model.target, test.losses(model.target, probes)))


def with_recitals(found: Mapping[str, Any], recitals: Sequence[Recital]) -> dict[str, Any]:
    """Add the outcome to that of `audit`. The result can be shared, so it has neither strings nor counts."""
    if any(one.strings for one in recitals):
        return {**found, "recital": "detected", "alarm": True}
    return {**found, "recital": "none detected" if any(one.is_tested for one in recitals) else "not tested"}


def forgetting(
    recipe: ChatTrainer, model: Model, examples: Sequence[Any], weights: Mapping[str, Arrays]
) -> dict[str, int]:
    """Count the general questions that the base answers, and those that it answers with each set of weights."""
    from .memorisation.forgetting import QUESTIONS, general_answers, has_quiz

    if not has_quiz(recipe):
        return {"questions": 0, "base": 0}
    found = {"questions": len(QUESTIONS), "base": general_answers(recipe, model.target, examples, as_base=True)}
    if found["base"] >= MIN_GENERAL_ANSWERS:
        for name, arrays in weights.items():
            model.load(arrays)
            found[name] = general_answers(recipe, model.target, examples)
    return found


def memorisation_note(found: Mapping[str, Any], owner: str = "this site", protection: Protection | None = None) -> str:
    protection = protection or Protection()
    if found.get("recital") == "detected":
        return (
            f"Warning: the joint model has memorised rare strings, rare answers or identifiers of {owner}. Do not"
            f" share or publish it. {protection.remedy}"
        )
    if found["alarm"]:
        return (
            f"Warning: the joint model has memorised training examples of {owner}: their loss distinguishes them from"
            f" held-out examples (AUC {found['auc']:.2f}). Do not share or publish the model."
            f" Train it again with fewer rounds or local_epochs, or with {protection.noise}."
        )
    can_tell = found["threshold"] <= MAX_THRESHOLD
    if "recital" in found:
        examples = f"none detected (AUC {found['auc']:.2f})" if can_tell else "not tested, as too few are held out"
        return (
            f"Memorisation of rare strings, rare answers and identifiers: {found['recital']}. Of whole examples:"
            f" {examples}. The test cannot see details that five or more conversations have, short secrets such as a"
            " name or a diagnosis within a longer answer, or facts that the model gives in other words."
        )
    if not can_tell:
        return "Memorisation: not tested, because there are too few held-out examples."
    return f"Memorisation: none detected (AUC {found['auc']:.2f}). This does not prove that the model is private."


def forgetting_note(found: Mapping[str, int]) -> str:
    if not found["questions"]:
        return "Forgetting: not tested, because this model serves only its task."
    if "joint" not in found:
        return "Forgetting: not tested, because the base model answers too few general questions in English."
    figures = "of {questions} general questions, the base model answers {base}, the joint {joint} and the tuned {tuned}"
    if "tuned" not in found:
        figures = "of {questions} general questions, the base model answers {base} and the joint {joint}"
    if 2 * min(found["joint"], found.get("tuned", found["joint"])) > found["base"]:
        return f"Forgetting: {figures.format(**found)}."
    return (
        f"Warning: forgetting is large: {figures.format(**found)}."
        " Use the model only for your task, or train it with fewer rounds or a lower learning rate."
    )


def chat_notes(found: Mapping[str, Any]) -> list[str]:
    protection = Protection(**found["protection"])
    return [memorisation_note(found["memorisation"], "the sites", protection), forgetting_note(found["forgetting"])]
