"""Words a site's stored comparison, for fed status and simulate()."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Any

from .._util.notes import aligned_rows
from .._util.text import short_list
from .held_out import MIN_CASES, MIN_GROUPS, NO_GAIN, PAID
from .verdict import CANNOT_TELL, RELEVANT

NAMES = {"base": "base model", "alone": "trained alone", "joint": "joint model", "tuned": "joint model, tuned here"}


def examples_of(report: Mapping[str, Any]) -> str:
    count, kind = report["examples"], "cross-validated" if "folds" in report else "held-out"
    return f"{count:,} {kind} example{'s' * (count != 1)}"


def table(title: str, report: Mapping[str, Any], in_use: str | None = None) -> Iterator[str]:
    """`title` says whose held-out examples these are: "tickets, version 11, on your"."""
    models = report["models"]
    has_accuracy = "accuracy" in models["joint"]
    rows = [(f"{title} {examples_of(report)}", "loss", "accuracy" * has_accuracy)]
    for key, name in NAMES.items():
        model = models[key]
        if "majority_accuracy" in model:
            rows.append(("  always the most common class", "", f"{model['majority_accuracy']:.1%}"))
        else:
            accuracy = f"{model['accuracy']:.1%}" if "accuracy" in model else ""
            loss = "diverged" if model["loss"] is None else f"{model['loss']:#.3g}"
            rows.append((f"  {name}{' (in use)' * (key == in_use)}", loss, accuracy))
    yield from aligned_rows([(name, f"{loss:>8}", f"{accuracy:>8}") for name, loss, accuracy in rows])


def verdict(report: Mapping[str, Any], in_use: str = "tuned") -> str:
    """About the model in use, unless the other one decides."""
    models = report["models"]
    key = next(key for key in (in_use, "joint", "tuned") if models[key]["verdict"] == report["verdict"])
    found = models[key]
    if None in (models["alone"]["loss"], found["loss"]):
        return "Cannot tell whether joining paid: the training has diverged. A lower learning_rate may help."
    if report["verdict"] == CANNOT_TELL:
        needed = min(models[one]["examples_needed"] or math.inf for one in ("joint", "tuned"))
        if needed == math.inf:
            return (
                "Cannot tell whether joining paid: two trainings on the same data differ as much by chance."
                " A lower learning_rate may help."
            )
        groups = f" in {report['groups']:,} group{'s' * (report['groups'] != 1)}"
        groups *= report["groups"] < report["examples"]
        too_few = "is too few" if report["examples"] == 1 else "are too few"
        few = too_few if report["groups"] < MIN_GROUPS else "do not show a clear difference"
        if report["groups"] >= MIN_GROUPS and (cases := report.get("rarer_cases")) is not None and cases < MIN_CASES:
            few = f"have too few cases outside the most common class ({cases})"
        more_groups = f" in {math.ceil(needed * report['groups'] / report['examples']):,} groups" if groups else ""
        return (
            f"Cannot tell whether joining paid: {examples_of(report)}{groups} {few}."
            f" About {needed:,} examples{more_groups} are needed."
        )
    interval = interval_of(found)
    if report["verdict"] == NO_GAIN:
        return f"Joining did not pay: training alone is about as good or better ({key} model, {interval})."
    return f"Joining paid: the {key} model has a lower loss than training alone ({interval})."


def interval_of(model: Mapping[str, Any]) -> str:
    return "95% interval of the gain: {:.2g} to {:.2g}".format(*model["interval"])


def shortfall(report: Mapping[str, Any], in_use: str) -> str | None:
    """How the model in use falls short of training alone. The verdict follows the better model, and can hide that."""
    found, alone = report["models"][in_use], report["models"]["alone"]["loss"]
    if None in (found["loss"], alone):
        return None
    subject = f"{in_use} model, which is in use,"
    higher = f"has a higher loss than training alone ({found['loss']:#.3g} against {alone:#.3g}"
    if found["verdict"] == NO_GAIN and found["interval"][1] < 0:
        return f"Warning: the {subject} {higher}; {interval_of(found)})."
    if found["verdict"] == NO_GAIN and report["verdict"] != NO_GAIN:
        return f"The {subject} is no better than training alone ({interval_of(found)})."
    if found["loss"] - alone > RELEVANT * abs(alone):
        return f"The {subject} {higher}), but the held-out examples are too few to confirm the difference."
    return None


def advice(report: Mapping[str, Any], in_use: str, host_id: str) -> Iterator[str]:
    """For a site: any shortfall of the model in use, and what to do."""
    other = "joint" if in_use == "tuned" else "tuned"
    used, unused = report["models"][in_use], report["models"][other]
    if problem := shortfall(report, in_use):
        yield problem
    switch = f"fed join --resume {host_id} --use {other}"
    is_rejected = other == "tuned" and (unused["loss"] or 0) > (used["loss"] or math.inf)
    if unused["verdict"] == PAID and used["verdict"] != PAID and not is_rejected:
        yield f"To use the {other} model: {switch}"
    elif problem and unused["loss"] is not None and unused["loss"] < used["loss"]:
        yield f"The {other} model has a lower loss than the {in_use} one. To use it: {switch}"
    elif problem:
        yield "Check its predictions before you rely on them, and tell the workload's owner."


def untested_note(labels: list[str]) -> str:
    named = short_list([f'"{label}"' for label in labels], limit=10)
    return f"These examples have no case of {named}, so they cannot show what the other sites taught about that."
