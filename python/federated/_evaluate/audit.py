"""Tests whether the joint model has memorised its training data or forgotten its base's knowledge, and says so."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from .._models.model import Arrays
from .protection import Protection
from .scores import Scores
from .statistics.means import effective_groups, numbered
from .statistics.ranks import auc
from .training import LocalTrainer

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
