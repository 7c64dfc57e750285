"""Predicts with a model of the recipe `regression`, and lists its coefficients."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._util.tables import Table, table_rows
from ...errors import FederatedError
from ...recipes.regression.design import Design
from ...recipes.regression.summary import per_step, summary_of
from ..origins import origin_of
from .base import Prediction
from .table import TablePredictor


class RegressionPredictor(TablePredictor):
    """Predicts with a fitted model of the recipe `regression`."""

    schema: Design
    has_lost_sites = False

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        if time := self.schema.time_column:
            self.target = "relative hazard" if self.schema.family == "cox" else f"{self.target} per {time.name}"

    def restore(self, file: Path) -> None:
        super().restore(file)
        # Only the coordinator knows of a site that has never delivered.
        self.has_lost_sites = any(origin_of(file, ["lost_sites"]).values())

    def decide(self, output: Any, threshold: float | None, decimal: str) -> Prediction:
        if self.schema.family in ("cox", "poisson"):
            return Prediction(output, f"{output:.6g}".replace(".", decimal))
        return super().decide(output, threshold, decimal)

    @property
    def meaning(self) -> str:
        """The quantity that the terms of `coefficients()` add up to."""
        is_rate = self.schema.family in ("cox", "poisson")
        return f"the natural logarithm of {self.target}" if is_rate else super().meaning

    def summary(self) -> dict[str, Any]:
        """Return the `coefficients` with the `rows`, `events`, `sites` and `notes`, and whether it `converged`.

        `coefficients` is the pooled model, which predicts. Quote `adjusted`, if it is present.
        """
        summary = summary_of(self.schema, self.weights, self.has_lost_sites)
        if not summary["sites"]:
            raise FederatedError("this version has not been fitted; start a session with --rounds 12")
        return summary

    def coefficients(self) -> Table:
        """List each term's estimate, standard error, ratio, 95% confidence interval and p value."""
        return Table(self.summary()["coefficients"])

    def coefficient_records(self) -> list[dict[str, Any]]:
        summary = self.summary()
        adjusted = {row["term"]: row for row in summary.get("adjusted", ())}
        return [
            row
            | {f"adjusted_{key}": adjusted.get(row["term"], {}).get(key) for key in row if adjusted and key != "term"}
            | {"fit_notes": " ".join(summary["notes"])}
            for row in summary["coefficients"]
        ]

    def coefficient_lines(self, name: str) -> list[str]:
        summary = self.summary()
        lines = self.table_lines(summary.get("adjusted", summary["coefficients"]))
        if "adjusted" in summary and self.schema.has_intercept:
            pooled = self.table_lines(summary["coefficients"])
            lines = ["Adjusted for site (quote these):", *lines, "", "Pooled, as used for predictions:", *pooled]
        return [f"{summary['title']} ({name})", summary["summary"], "", *lines, *summary["notes"]]

    def table_lines(self, coefficients: list[dict[str, Any]]) -> list[str]:
        ratio = self.schema.description()["ratio"]
        rows = [
            {
                "term": row["term"],
                "estimate": number_text(row["estimate"]),
                "std. error": number_text(row["std_error"]),
                ratio: number_text(row["ratio"]),
                "95% CI": row["note"] or " to ".join(filter(None, map(number_text, (row["low"], row["high"])))),
                "p value": "" if (p := row["p_value"]) is None else "<2e-16" if p < 2e-16 else f"{p:#.2g}",
            }
            for row in (per_step(self.schema, one) for one in coefficients)
        ]
        filled = [key for key in rows[0] if any(row[key] for row in rows)]
        return table_rows(Table({key: row[key] for key in filled} for row in rows))


def number_text(value: float | None) -> str:
    return "" if value is None else f"{value:.0f}" if 999.9 < abs(value) < 1e9 else f"{value:#.4g}"
