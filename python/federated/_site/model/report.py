"""Describes the model's results on the site's held-out rows, for fed status."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ..._client.display import interval_words
from ..._util.statistics.intervals import wilson
from ..._util.tables import Table, table_rows
from ..dataset import is_query
from ..settings import Settings
from .evaluate import current_report, weakness

LABELS = {
    "accuracy": "accuracy",
    "majority_accuracy": "majority-class baseline",
    "auc": "AUC",
    "recall": "recall",
    "precision": "precision",
    "concordance": "concordance",
    "mae": "MAE",
    "r2": "R²",
}
# A larger confusion matrix does not fit a terminal.
MATRIX_CLASSES, MATRIX_WIDTH = 8, 96


def own_evaluation(model: Mapping[str, Any], settings: Settings) -> Iterator[str]:
    if (report := current_report(model, settings, renew=True)) is None:
        yield f"Your data have changed since version {model['version']} was evaluated on them."
        return
    if is_query(settings.file):
        yield f"These results are for the rows that your query returned when version {model['version']} was installed:"
    yield from held_out(model["version"], report)
    if problem := weakness(report, model.get("previous", {})):
        yield f"Warning: {problem}."


def metric_text(name: str, value: float, groups: int) -> str:
    """Format a metric. The rows of a group are not independent, so an accuracy's interval counts each group once."""
    text = f"{LABELS[name]} {value:.3g}"
    if name == "accuracy" and groups >= 1 and 0 <= value <= 1:
        figure = wilson(value, groups)
        text += interval_words((figure["low"], figure["high"]))
    return text


def held_out(version: int, report: Mapping[str, Any]) -> Iterator[str]:
    if "error" in report:
        yield f"Version {version} could not be evaluated here: {report['error']}"
        return
    count, groups = report["examples"], report.get("groups", report["examples"])
    metrics = report["metrics"]
    shown = ", ".join(metric_text(name, metrics[name], groups) for name in LABELS if name in metrics)
    grouped = f" in {groups:,} group{'s' * (groups != 1)}" * (groups < count)
    rows = "rows, none of them held out" if "all_rows" in report else f"held-out row{'s' * (count != 1)}"
    yield f"Version {version} on your {count:,} {rows}{grouped}: {shown}."
    if "labels" in report:
        yield from label_table(report["labels"])
    if "confusion" not in report:
        return
    names = report["classes"]
    if min(map(sum, report["confusion"])) < 10:
        yield "A class has fewer than ten of these rows, so AUC, recall and precision are unreliable."
    if len(names) > MATRIX_CLASSES:
        yield from commonest_errors(names, report["confusion"])
        return
    yield from table_rows(confusion_matrix(names, report["confusion"]), "    ")
    if report["positive"] is not None and metrics.get("recall", 1) < 0.5:
        yield (
            f'The model misses most cases of "{report["positive"]}".'
            " To raise recall, use fed ask --threshold with a value below 0.5."
        )


def label_table(labels: Mapping[str, Mapping[str, float]]) -> Iterator[str]:
    """Yield the results of a multi-label model for each label."""
    rows = Table(
        {"label": name, "yes": one["yes"], "no": one["no"]}
        | {LABELS[key]: f"{one[key]:.2f}" if key in one else "-" for key in ("auc", "recall", "precision")}
        for name, one in labels.items()
    )
    yield from table_rows(rows, "    ")
    if any(min(one["yes"], one["no"]) < 10 for one in labels.values()):
        yield "The figures of a label are unreliable if it has fewer than ten rows of either kind."


def confusion_matrix(names: list[str], confusion: list[list[int]]) -> Table:
    """Return the matrix. Its columns are numbered if their names make it too wide."""

    def table(corner: str, rows: list[str], columns: list[str]) -> Table:
        cells = (dict(zip(columns, counts, strict=True)) for counts in confusion)
        return Table({corner: row, **counts} for row, counts in zip(rows, cells, strict=True))

    named = table("", [f"actual {name}" for name in names], [f"predicted {name}" for name in names])
    if len(table_rows(named)[0]) <= MATRIX_WIDTH:
        return named
    numbers = [f"({number})" for number in range(1, len(names) + 1)]
    return table("predicted", [f"actual {number} {name}" for number, name in zip(numbers, names, strict=True)], numbers)


def commonest_errors(names: list[str], confusion: list[list[int]]) -> Iterator[str]:
    errors = [(count, actual, other) for actual, row in enumerate(confusion) for other, count in enumerate(row)]
    for count, actual, other in sorted((one for one in errors if one[0] and one[1] != one[2]), reverse=True)[:5]:
        yield f'    "{names[actual]}" was predicted as "{names[other]}": {count:,} of {sum(confusion[actual]):,}'
