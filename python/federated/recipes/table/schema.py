"""Describes the rows that a table model takes. Training and prediction share it, and only `build` needs PyTorch."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ..._read import Sheet
from ..._read.cells import Array
from ..._read.sheet import text_of_cell
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ..metrics import positive_class
from .cells import EncodedTable, name_columns, read_cells
from .columns import Column, as_list, checked
from .encoded import Cell
from .formula import Formula, fold_network, fold_plain_network

if TYPE_CHECKING:
    from torch import nn

HIDDEN_UNITS = 64
# A column whose mean lies in the lowest quarter of its range has a long tail.
SKEWED_MEAN = -0.5


class Schema:
    """Holds the inputs and the target of a workload, and decides which rows its model takes."""

    columns: Sequence[str]
    # Whether a row is used although a cell is an unknown class or somewhat outside its range.
    is_tolerant = True

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.spec = TrainingSpec.parse(training)
        self.given: dict[str, Any] = {"columns": None, "target": None, **self.spec.options}
        self._set_columns()

    def _set_columns(self) -> None:
        described = self.described()
        self.columns = [about["name"] for about in described]
        used = [Column(about) for about in described if "ignore" not in about]
        self.target = self.given["target"]
        if self.target not in [column.name for column in used]:
            names = ", ".join(column.name for column in used)
            raise FederatedError(f'the target "{self.target}" is not one of the columns: {names}')
        self.input_columns = [column for column in used if column.name != self.target]
        self.target_column = next(column for column in used if column.name == self.target)
        if not self.input_columns:
            raise FederatedError(f'the table needs a column besides the target "{self.target}"')
        self.inputs = [column.name for column in self.input_columns]
        self.class_names = [text_of_cell(value) for value in self.target_column.values]
        target = self.target_column
        self.positive = positive_class(
            self.given.get("positive", ""), target.values, f"{target.name} has {target.allowed}"
        )

    @property
    def clamps(self) -> bool:
        return self.is_tolerant

    def described(self) -> list[dict[str, Any]]:
        return checked(as_list(self.given["columns"]))

    def column_orders(self, with_target: bool) -> list[list[str]]:
        """Return the orders in which a file without a header may have the columns."""
        used = [name for name in self.columns if name in (*self.inputs, self.target)]
        orders = [list(self.columns), used]
        if not with_target:
            orders[1:1] = [[name for name in order if name != self.target] for order in orders]
        return orders

    def read(self, sheet: Sheet, with_target: bool) -> EncodedTable:
        name_columns(sheet, self.column_orders(with_target))
        columns = [*self.input_columns, self.target_column] if with_target else self.input_columns
        return read_cells(sheet, columns, clamps=self.clamps, is_training=with_target)

    def problem(self, inputs: Sequence[Cell]) -> str | None:
        """Return why the model cannot take a row."""
        unreadable = next((cell.remark for cell in inputs if not cell.values), None)
        return unreadable or ("all inputs are missing" if all(cell.is_missing for cell in inputs) else None)

    def prediction_problem(self, inputs: Sequence[Cell]) -> str | None:
        return self.problem(inputs)

    def row_problem(self, row: Sequence[Cell]) -> str | None:
        """Return why a row, which ends with its target, is left out."""
        *inputs, target = row
        return target.remark if target.is_missing or not target.values else self.problem(inputs)

    def accepted_range(self, column: Column) -> tuple[float, float]:
        """Return the numbers outside which `read` refuses a cell."""
        margin = column.high - column.low if self.clamps else 0
        return column.low - margin, math.inf if column.has_long_tail else column.high + margin

    def formula(self, weights: Mapping[str, Array]) -> Formula:
        """Return the function that a model with these weights computes."""
        return fold_network(self.input_columns, weights).predicting(self.target_column)

    def build(self) -> nn.Module:
        """Return the untrained PyTorch module, on the CPU."""
        from .network import TabularNetwork

        return TabularNetwork(self.input_columns, self.target_column, self.given.get("hidden", HIDDEN_UNITS))


class SchemaRevision1(Schema):
    """Takes only complete rows within the ranges."""

    is_tolerant = False

    def described(self) -> list[dict[str, Any]]:
        """Sort the columns by name, because the coordinator does not keep the order of an object's keys."""
        columns = self.given["columns"]
        if not isinstance(columns, dict) or not all(isinstance(about, dict) for about in columns.values()):
            raise FederatedError(
                'option "columns" must be an object of column descriptions in revision 1 of the recipe, but is'
                f" {columns!r:.80}"
            )
        keys = ("range", "values", "unit")
        return checked(
            [{"name": name, **{k: columns[name][k] for k in keys if k in columns[name]}} for name in sorted(columns)]
        )

    def column_orders(self, with_target: bool) -> list[list[str]]:
        return []

    def problem(self, inputs: Sequence[Cell]) -> str | None:
        return next((cell.remark for cell in inputs if cell.is_outside), None) or super().problem(inputs)

    def prediction_problem(self, inputs: Sequence[Cell]) -> str | None:
        """Refuse a row with a missing cell, because a saved model has no medians to fill it with."""
        gaps = (
            column
            for column, cell in zip(self.input_columns, inputs, strict=True)
            if cell.is_missing and not cell.is_outside
        )
        return next((f"no {column.name}" for column in gaps), None) or self.problem(inputs)

    def formula(self, weights: Mapping[str, Array]) -> Formula:
        return fold_plain_network(self.input_columns, weights).predicting(self.target_column)

    def build(self) -> nn.Module:
        from .network import plain_network

        return plain_network(self.input_columns, self.target_column, self.given.get("hidden", 32))


class TableSchema(Schema):
    """Takes the long tails of amounts, and keeps predictions within the target's range."""

    def _set_columns(self) -> None:
        super()._set_columns()
        for column in self.input_columns:
            if column.is_logarithmic:
                raise FederatedError(f'column "{column.name}" has "scale": "log", which only the target may have')
            column.has_long_tail = column.mean < SKEWED_MEAN

    def formula(self, weights: Mapping[str, Array]) -> Formula:
        return replace(super().formula(weights), bounds=(self.target_column.low, self.target_column.high))

    def build(self) -> nn.Module:
        from .network import Calibration

        net, spec = super().build(), self.spec
        if spec.privacy and not spec.is_custom and self.given.get("calibrate") and len(self.class_names) == 2:
            net.calibration = Calibration()
        return net
