"""Reads a site's rows for the recipe `regression`, guards its small cells, and evaluates a fit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

import numpy as np

from ..._island.task import Task, declare_content, view_of
from ..._read import Sheet
from ..._read.cells import Array
from ..._read.formats.totals import TOTALS, total_rows
from ..._read.sheet import WARNING, text_of_cell
from ..._read.split import Examples, fold_of, require_enough
from ..._read.summary import by_cause
from ..._util.notes import briefly
from ...errors import FederatedError
from ..metrics import classification_report, regression_metrics
from ..protocol import ExactFit
from ..sums import Predictions
from ..table.columns import as_list
from ..table.encoded import EncodedColumn
from ..table.rows import OneHot, Rows, group_hashes, row_hashes
from ..trainer import RecipeTrainer
from .design import Design
from .families import Sample, concordance, derivatives
from .pitfalls import uneven_loss
from .rounds import SiteRound
from .small_cells import CellBounds
from .state import TENSOR


class Regression(Design, RecipeTrainer, ExactFit):
    """Fits all complete rows by Newton's method, with one step in each round."""

    options: ClassVar[Mapping[str, Any]] = {
        **dict.fromkeys(("columns", "target")),
        **dict.fromkeys(("family", "time", "exposure", "positive", "group"), ""),
        "ridge": 0.0,
        "reference": {},
        "design": {},
    }
    needs_base = False
    # Checking all folds takes longer than a round, so the last split that passed is remembered.
    _passed_folds: tuple[Examples, int] | None = None

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        return {key: as_list(value) if key == "columns" else value for key, value in options.items() if key != "design"}

    def __init__(self, training: Mapping[str, Any]) -> None:
        RecipeTrainer.__init__(self, training)
        self._set_columns()
        self.row_columns = [*self.input_columns, *self.outcomes]
        if self.given["design"] not in ({}, self.description()):
            raise FederatedError("the columns or options of a regression cannot be edited; create a new workload")

    @property
    def model_columns(self) -> Sequence[str]:
        return [*self.inputs, self.target]

    def resolved_options(self) -> dict[str, Any]:
        return {"family": self.family, "design": self.description()}

    def examples(self, sheet: Sheet) -> Examples:
        columns, lines = list(self.read(sheet, with_target=True).by_column.values()), sheet.lines
        matrix = np.column_stack([column.numbers() for column in columns])
        left_out = {row.line: reason for row, reason in sheet.rejected}
        left_out |= {int(lines[row]): reason for row, reason in self.problems(columns, matrix)}
        by_column = list(zip(self.row_columns, matrix.T, strict=True))
        amounts = (one.unscaled(cells) for one, cells in by_column if not one.classes and not one.is_date)
        left_out |= dict.fromkeys(lines[total_rows(sheet, amounts)].tolist(), TOTALS)
        gaps = {column.name: np.isnan(cells) for column, cells in by_column}
        sheet.warn(uneven_loss(self.target, self.target_column.values, matrix[:, -1], gaps))
        is_used = ~np.isin(lines, list(left_out))
        matrix = matrix[is_used]
        require_enough(len(matrix), left_out)
        groups = group_hashes(sheet, self.group_column(sheet), self.split_salt)[is_used]
        hashes = np.where(groups, groups, row_hashes(matrix.astype(np.float32), self.split_salt or "")).tolist()
        self.refuse_small_cells(matrix, hashes)
        remarks = [remark for column in columns for remark in column.remarks(lines, is_used)]
        causes = by_cause(((line, cell.remark) for line, _, cell in remarks), {c.remark: n for _, n, c in remarks})
        notes = ["Used as they are, so check that they are real:", *(f"    {one}" for one in causes)] if causes else []
        notes += filter(None, [self.constant_warning(matrix)])
        rows = Rows(matrix, OneHot(self.row_columns))
        return Examples(rows, rows[:0], dict(sorted(left_out.items())), notes, hashes, lines=lines[is_used].tolist())

    def refuse_small_cells(self, matrix: Array, persons: Sequence[int]) -> None:
        if refusal := self.bounds(persons).refusal(matrix, persons, "fewer columns or classes"):
            raise FederatedError(refusal)

    def restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        assert isinstance(examples.trained, Rows)
        self.refuse_small_cells(examples.trained.matrix, examples.groups)
        return examples

    def problems(self, columns: Sequence[EncodedColumn], matrix: Array) -> Iterator[tuple[int, str]]:
        """Yield the index of each row that is left out, with the reason."""
        (y, time), name = self.outcome(matrix), self.outcomes[0].name
        if self.family == "poisson":
            for row in np.flatnonzero((y < 0) | (y % 1 > 0)).tolist():
                yield row, f"{self.target} is {y[row]:g}, which is not a count"
        if self.time_column:
            zero, is_cox = self.time_column.scaled(0), self.family == "cox"
            for row in np.flatnonzero(matrix[:, -2] < zero if is_cox else matrix[:, -2] <= zero).tolist():
                yield row, f"{name} is {round(time[row], 9):g}, but must be {'at least' if is_cox else 'above'} 0"
        for row in np.flatnonzero(np.isnan(matrix).any(1)).tolist():
            yield row, self.problem([column[row] for column in columns]) or ""

    def constant_warning(self, matrix: Array) -> str:
        spreads = zip(self.input_columns, np.ptp(matrix, axis=0), strict=False)
        names = ", ".join(column.name for column, spread in spreads if not spread)
        return names and (
            f"{WARNING}these predictors have one value in all your rows: {names}. If other sites lack that value,"
            " the summed Hessian reveals your site's totals, even with secure aggregation."
        )

    def bounds(self, groups: Sequence[int]) -> CellBounds:
        unit = "persons" if self.given["group"] or len(set(groups)) < len(groups) else "rows"
        return CellBounds(self.row_columns, len(self.terms), *self.site_context.small_cells, unit)

    def fold_refusal(self, examples: Examples, folds: int) -> str | None:
        if self._passed_folds and self._passed_folds[0] is examples and self._passed_folds[1] == folds:
            return None
        bounds = self.bounds(examples.groups)
        for fold in range(1, folds + 1):
            part = fold_of(examples, fold, folds)
            # The held-out rows count too: their sums are the difference from the full fit.
            sides = ("in", part.held_out, part.held_out_groups), ("without", part.trained, part.groups)
            for where, rows, groups in sides:
                assert isinstance(rows, Rows)
                if refusal := bounds.refusal(rows.matrix, groups, "fewer folds or --leave-one-site-out"):
                    return f"{where} fold {fold} of {folds}, {refusal}"
        self._passed_folds = examples, folds
        return None

    def disclosures(self, examples: Examples) -> Iterator[str]:
        yield "All sites see the summed Hessian. Without secure aggregation, the coordinator also sees yours."
        yield briefly(
            "The difference of two fits, with and without your site or some of its rows, reveals that part's Hessian."
        )
        (per_class, per_term), unit = self.site_context.small_cells, "persons" if self.given["group"] else "rows"
        yield briefly(
            f"You decline if a class occurs in fewer than {per_class} {unit} (--min-class-rows), or if you have fewer"
            f" than {per_term} rows for each term (--min-rows-per-term). A pair of classes can still be rarer."
        )
        yield briefly(
            f"The first bound also covers {unit} that stand apart in a numeric column, and both hold for every fold."
        )
        yield briefly(
            "If you have a group column, the first bound counts persons: the rows of one group are one person."
        )
        if self.family == "cox":
            yield "Your event times and your baseline hazard are not sent."

    def show(self, example: Any) -> str:
        parts = np.split(np.concatenate(example), np.cumsum([column.width for column in self.row_columns[:-1]]))
        cells = [f"{c.name} {c.decoded(part.tolist())}" for c, part in zip(self.row_columns, parts, strict=True)]
        return f"{', '.join(cells[: len(self.inputs)])}  →  {', '.join(cells[len(self.inputs) :])}"

    def count_labels(self, examples: Any) -> Counter[str]:
        classes = enumerate(self.target_column.values)
        return +Counter({text_of_cell(value): int((examples.matrix[:, -1] == index).sum()) for index, value in classes})

    def train(self, net: Any, task: Task) -> None:
        groups, view = task.data.groups, view_of(task)
        declare_content(task, "hessian", self.bounds(groups).smallest_cell(task.data.trained.matrix, groups))
        is_last = task.round >= view.total_rounds
        turn = SiteRound(self, task.data, view.host_id, task.round <= 1, is_last)
        # Validation uses only the pooled model.
        turn.consents = self.site_context.adjusts and not view.is_validation
        turn.needs_crowd, turn.min_cell = self.site_context.needs_crowd, self.site_context.small_cells[0]
        if (loss := turn.run({name: tensor.numpy() for name, tensor in net.named_buffers()})) is not None:
            task.log(loss=loss)
        for content, smallest_cell in turn.contents.items():
            declare_content(task, content, smallest_cell)

    @property
    def has_sums(self) -> bool:
        return self.family != "cox"

    def metric_bounds(self) -> dict[str, float]:
        width = min(1e9, self.target_column.high - self.target_column.low)
        return {} if self.class_names else {"concordance": 1} if self.family == "cox" else {"mae": width}

    def predict(self, net: Any, rows: Array) -> Array:
        return self.formula({TENSOR: net.get_buffer(TENSOR).numpy()})(rows[:, : len(self.inputs)])

    def predictions(self, net: Any, examples: Any) -> Predictions:
        predicted, truth, target = self.predict(net, examples.matrix), examples.matrix[:, -1], self.target_column
        if self.class_names:
            labels = truth.astype(int)
            return Predictions(-np.log(np.choose(labels, predicted.T).clip(1e-300)), predicted, labels, self.positive)
        predicted = predicted * self.outcome(examples.matrix)[1]
        # Fourth powers of numbers far from the origin would lose their variance.
        losses, origin = (target.scaled(predicted) - truth) ** 2, min(max(0, target.low), target.high)
        return Predictions(losses, predicted - origin, target.unscaled(truth) - origin, scaled=truth)

    def report(self, net: Any, examples: Any) -> dict[str, Any]:
        """Return the metrics on these examples, and a logistic regression's confusion matrix."""
        if self.family == "cox":
            risks, outcome = np.log(self.predict(net, examples.matrix)), self.outcome(examples.matrix)
            loss = derivatives("cox", Sample(risks[:, None], *outcome), np.ones(1)).loss / len(examples)
            return {"examples": len(examples), "metrics": {"loss": loss, "concordance": concordance(risks, *outcome)}}
        losses, predicted, actual, *_ = self.predictions(net, examples)
        if self.class_names:
            return classification_report(float(losses.mean()), predicted, actual, self.class_names, self.positive)
        return {"examples": len(examples), "metrics": {"loss": losses.mean(), **regression_metrics(predicted, actual)}}

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        examples = task.data.held_out or task.data.trained
        return {**self.report(net, examples)["metrics"], "num_examples": len(examples)}
