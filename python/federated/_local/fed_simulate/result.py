"""Holds the result of a simulation's comparison, and gives it the documented form of comparison.json."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ..._evaluate.comparison import BASE, POOLED, ComparisonResult, Evaluation
from ..._evaluate.plots import Plot
from ..._evaluate.scoring.next_step import ENOUGH_EXAMPLES
from ..._evaluate.verdict import FEDERATED, TUNED
from ..._util.files import replacing
from .effort import Effort


@dataclass(frozen=True)
class TaskResult:
    """Holds the scores of a declared task's generated answers."""

    main_score: str
    answers: Evaluation
    # The federated model's right answers above each probability. Free text has none.
    thresholds: Sequence[Mapping[str, Any]]
    efforts: Mapping[str, Effort]


@dataclass(frozen=True)
class StudyResult:
    # The models that have been scored, in the order of the tables.
    training_rows: Mapping[str, int]
    # The name of the trivial baseline among them.
    trivial: str
    losses: Evaluation
    task: TaskResult | None
    # A chat model's sample answers, and its tests for memorisation and forgetting.
    chat: Mapping[str, Any]
    plots: Sequence[Plot]
    warnings: Sequence[str] = ()
    # Further keys of comparison.json: "notes", or for a task "session", "forecast", "seconds" and "test_lines".
    facts: Mapping[str, Any] = field(default_factory=dict)

    @property
    def is_complete(self) -> bool:
        return POOLED in self.training_rows


def write_result(result: StudyResult, page: str, out: Path) -> None:
    """Replace both files in one step each, so that an interruption leaves neither half written."""
    for name, text in {"comparison.json": json.dumps(as_json(result), indent=2) + "\n", "report.html": page}.items():
        with replacing(out / name) as new:
            new.write_text(text, "utf-8", errors="replace")


def as_json(result: StudyResult) -> dict[str, Any]:
    losses, task = result.losses, result.task
    answers = task.answers if task else None
    found: dict[str, Any] = {
        "test_rows": losses.rows,
        "test_groups": losses.groups,
        "trivial": model_json(result, result.trivial),
        "models": [model_json(result, name) for name in result.training_rows if name != result.trivial or name == BASE],
        "sites": [
            {"site": name, **site_json(site, answers.sites[name] if answers else None)}
            for name, site in losses.sites.items()
        ],
    }
    if losses.whole:
        whole = site_json(losses.whole, answers.whole if answers else None)
        found["federation"] = {**whole, "verdict": (answers or losses).verdict}
    if task:
        found |= {"main_score": task.main_score, "test_examples": task.answers.rows, "is_complete": result.is_complete}
    if result.chat:
        found["chat"] = result.chat
    return {**found, "warnings": result.warnings, **result.facts}


def model_json(result: StudyResult, name: str) -> dict[str, Any]:
    found: dict[str, Any] = {"model": name, "rows": result.training_rows[name], **result.losses.figures[name]}
    if name != FEDERATED:
        found["loss_above_federated"] = result.losses.leads[name]["loss"]
    if (task := result.task) and name in task.answers.figures:
        found["scores"] = task.answers.figures[name]
        if name == FEDERATED:
            found["thresholds"] = task.thresholds
        else:
            steps, examples = task.efforts[name]
            found |= {"gain_of_federated": task.answers.leads[name], "steps": steps, "examples_seen": examples}
    return found


def site_json(losses: ComparisonResult, answers: ComparisonResult | None) -> dict[str, Any]:
    """Describe one site, or all together. If there are `answers`, every verdict is theirs."""
    models: dict[str, dict[str, Any]] = {role: dict(figures) for role, figures in losses.figures.items()}
    for role, gain in losses.gains.items():
        verdict = (answers or gain).verdict
        models[role] |= {"gain": gain.over_alone, "gain_over_trivial": gain.over_trivial, "verdict": verdict}
    found = {"verdict": (answers or losses).verdict, "test_rows": losses.rows, "test_groups": losses.groups}
    if not answers or not answers.rows:
        return {**found, "models": models}
    scores: dict[str, Any] = {"examples": answers.rows, "groups": answers.groups, "are_too_few": are_too_few(answers)}
    scores |= {**answers.figures, "gain": answers.gains[FEDERATED].by_metric}
    if (majority := answers.gains[FEDERATED].majority_accuracy) is not None:
        scores["majority_accuracy"] = majority
    # No site tunes a task's model, which would take as long as training alone.
    return {**found, "models": {**models, TUNED: models[FEDERATED]}, "scores": scores}


def are_too_few(answers: ComparisonResult) -> bool:
    return answers.groups < ENOUGH_EXAMPLES
