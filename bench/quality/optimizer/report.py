"""Writes the tables of the search from the stored scores of its arms."""

import json
from pathlib import Path
from typing import Any

import numpy as np
from federated._util.statistics import Array

from lib.published import record
from quality.optimizer.training import ROUNDS, Arm

DRAWS = 2000
# Three small sites hold out about so many rows.
HELD_OUT_ROWS = {"extraction": 45, "labels": 45, "more-labels": 150, "notes": 20}
RULES = ("by loss", "by token_accuracy", "by exact_match", "the last")


def chosen_rounds(held_out: Array) -> list[int]:
    """Return the round that each rule chooses on these rows. As in a session, the earlier round wins a tie."""
    loss, right, tokens, _ = held_out.transpose(2, 0, 1)
    merits = (-loss.sum(1), right.sum(1), (right == tokens).sum(1))
    return [*(int(merit.argmax()) for merit in merits), len(held_out) - 1]


def rule_scores(rounds: Array, held_out_rows: int) -> Array:
    """Return each rule's mean score over many draws. Some rows choose the round, and all others score it."""
    generator, scores = np.random.default_rng(0), []
    for _ in range(DRAWS):
        held_out, others = np.split(generator.permutation(rounds.shape[1]), [held_out_rows])
        scores.append(rounds[:, others, -1].mean(1)[chosen_rounds(rounds[:, held_out])])
    return np.asarray(np.mean(scores, 0))


def figures(result: dict[str, Any]) -> list[str]:
    loss, _, tokens, score = np.mean(result["rounds"][-1], 0)
    return [f"{100 * score:.1f}", f"{loss / tokens:.3f}", f"{result['CPU seconds']:.0f}"]


def write_report(arms: list[Arm], folder: Path) -> str:
    results = {arm: json.loads(arm.file(folder).read_text()) for arm in arms if arm.file(folder).exists()}
    tables: dict[str, list[list[str]]] = {"optimizer": [], "optimizer-short": [], "optimizer-rounds": []}
    for arm, result in results.items():
        if arm.rounds < ROUNDS:
            tables["optimizer-short"].append([arm.title, *figures(result)])
        else:
            tables["optimizer"].append([arm.title, *figures(result)])
            scores = rule_scores(np.array(result["rounds"]), HELD_OUT_ROWS[arm.task])
            tables["optimizer-rounds"].append([arm.title, *(f"{100 * score:.1f}" for score in scores)])
    measures = ("score, %", "loss", "CPU seconds")
    heads = {
        "optimizer": ("last round", *measures),
        "optimizer-short": ("short run", *measures),
        "optimizer-rounds": ("score of the round, %", *RULES),
    }
    return "\n\n".join(record(folder, name, heads[name], rows) for name, rows in tables.items() if rows)
