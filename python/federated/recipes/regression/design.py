"""Turns a workload's columns into the terms of a regression. Training and prediction share this, without PyTorch."""

from __future__ import annotations

import copy
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ..._read import Sheet
from ..._read.cells import Array
from ..._read.sheet import text_of_cell
from ...errors import FederatedError
from ..table import formula
from ..table.cells import EncodedTable, name_columns, read_cells
from ..table.columns import Column
from ..table.encoded import Cell
from ..table.schema import Schema
from .families import Sample
from .state import ADJUSTED, TENSOR, Flag, empty_tensor, read_state

if TYPE_CHECKING:
    from torch import nn

FAMILIES = ("linear", "logistic", "poisson", "cox")
MAX_TERMS, ROWS_AT_ONCE = 500, 2**16


class Regressor(NamedTuple):
    """Describes one column of the design matrix. Its stored coefficient is `scale` times the one that is shown."""

    name: str
    scale: float = 1.0
    # The position of the input, which the intercept lacks, and the index of the class, which a number lacks.
    column: int | None = None
    value: int | None = None


def deviation(column: Column) -> float:
    """Return the described standard deviation in the column's own unit."""
    return column.sd * (column.high - column.low) / 2


class Design(Schema):
    """Takes complete rows as they are. A row of numbers holds the inputs, any time or exposure, and the target."""

    is_tolerant = False

    def _set_columns(self) -> None:
        super()._set_columns()
        for column in (*self.input_columns, self.target_column):
            column.is_unbounded = True
        self.family = self.checked_family()
        self.has_intercept = self.family != "cox"
        self.time_column = self.checked_time_column()
        self.input_columns = [column for column in self.input_columns if column is not self.time_column]
        self.inputs = [column.name for column in self.input_columns]
        self.outcomes = [*filter(None, [self.time_column]), self.target_column]
        self.event = f"{self.target} = {self.class_names[self.positive or 0]}" if self.class_names else self.target
        self.class_names = self.class_names if self.family == "logistic" else []
        self.terms = list(self.list_terms())
        if not self.inputs or len(self.terms) > MAX_TERMS:
            raise FederatedError(
                f"a regression needs a predictor and at most {MAX_TERMS} terms, but has {len(self.terms)} terms"
            )
        self.ridge = self.given.get("ridge", 0)
        if type(self.ridge) not in (int, float) or not (self.ridge == 0 or 1e-3 <= self.ridge <= 1e9):
            raise FederatedError(f'option "ridge" is {self.ridge!r:.40}, but must be 0 or between 0.001 and 1e9')
        self.is_class = np.array([term.value is not None for term in self.terms])
        self.penalty = float(self.ridge) * np.array([term.column is not None for term in self.terms])
        self.set_origin()

    def build(self) -> nn.Module:
        import torch

        net = torch.nn.Module()
        net.register_buffer(TENSOR, torch.from_numpy(empty_tensor(len(self.terms))))
        if self.spec.is_adjusted:
            # register_buffer() refuses a name with dots.
            net._buffers[ADJUSTED] = torch.from_numpy(empty_tensor(len(self.terms)))  # noqa: SLF001
        return net

    def checked_family(self) -> str:
        target, time, exposure = self.target_column, self.given.get("time"), self.given.get("exposure")
        suggested = "cox" if time else "poisson" if exposure else "logistic" if target.classes else "linear"
        family: str = self.given.get("family") or suggested
        if family not in FAMILIES:
            raise FederatedError(f'option "family" is {family!r:.40}, but must be one of {", ".join(FAMILIES)}')
        if bool(time) != (family == "cox") or (exposure and family != "poisson"):
            raise FederatedError(
                f'the family is "{family}", but --time goes with "cox", which needs it, and --exposure with "poisson"'
            )
        needs_classes = family in ("logistic", "cox")
        if len(target.values) != 2 * needs_classes or target.is_date:
            wanted = "two classes (--map merges classes)" if needs_classes else "a range of numbers"
            raise FederatedError(f'the family "{family}" needs {wanted}, but "{target.name}" has {target.allowed}')
        for column in (*self.input_columns, *[target] * (family != "linear")):
            if column.is_logarithmic:
                raise FederatedError(f'column "{column.name}" has "scale": "log", which only a linear target may have')
        return family

    def checked_time_column(self) -> Column | None:
        option = "time" if self.family == "cox" else "exposure"
        numeric = {column.name: column for column in self.input_columns if not column.classes and not column.is_date}
        if (name := str(self.given.get(option, ""))) and name not in numeric:
            is_date = any(column.name == name and column.is_date for column in self.input_columns)
            raise FederatedError(
                f'option "{option}" is "{name}", but must be a numeric column: {", ".join(numeric)}'
                + ". For entry and exit dates, add a column with their difference in days" * is_date
            )
        return numeric.get(name)

    def list_terms(self) -> Iterator[Regressor]:
        references = self.given.get("reference", {})
        categorical = [column.name for column in self.input_columns if column.classes]
        if not isinstance(references, dict) or references.keys() - categorical:
            raise FederatedError(
                f'option "reference" is {references!r:.80}, but must map columns to their reference classes;'
                f" the predictors with classes are: {', '.join(categorical) or 'none'}"
            )
        unit = self.target_scale[1]
        if self.family != "cox":
            yield Regressor("intercept", 1 / unit)
        for position, column in enumerate(self.input_columns):
            if column.classes is None:
                per = "day" if column.is_date else column.unit
                yield Regressor(f"{column.name}, per {per}" if per else column.name, deviation(column) / unit, position)
                continue
            given, names = references.get(column.name, column.values[0]), list(map(text_of_cell, column.values))
            if (reference := column.classes.index(given)) is None:
                raise FederatedError(f'the reference of "{column.name}" is "{given}", but it has {column.allowed}')
            for index in (one for one in range(column.width) if one != reference):
                yield Regressor(f"{column.name}: {names[index]} vs {names[reference]}", 1 / unit, position, index)

    @property
    def target_scale(self) -> tuple[float, float]:
        """The origin and the unit of the linear predictor. A linear regression fits the scaled target."""
        target = self.target_column
        low, high = map(math.log if target.is_logarithmic else float, (target.low, target.high))
        return ((low + high) / 2, (high - low) / 2) if self.family == "linear" else (0.0, 1.0)

    def set_origin(self) -> None:
        """Set the map from the centered coefficients to those whose intercept is at 0, or at the earliest date."""
        self.uncentered, self.offset = np.eye(len(self.terms)), np.zeros(len(self.terms))
        self.offset[0] = self.target_scale[0] / self.target_scale[1]
        for index, term in enumerate(self.terms):
            if self.family != "cox" and term.column is not None and term.value is None:
                column = self.input_columns[term.column]
                self.uncentered[0, index] = self.encode(term, np.array(-1 if column.is_date else column.scaled(0)))

    @property
    def stratified(self) -> Design:
        """The same terms with an intercept for each site. The common intercept is then aliased."""
        design = copy.copy(self)
        design.has_intercept, design.uncentered, design.offset = False, np.eye(len(self.terms)), 0 * self.offset
        return design

    def encode(self, term: Regressor, cells: Array) -> Array:
        if term.column is None:
            return np.ones(len(cells))
        column = self.input_columns[term.column]
        return np.asarray((cells - column.mean) / column.sd if term.value is None else cells == term.value, float)

    def samples(self, rows: Array) -> Iterator[Sample]:
        """Yield the design matrix in parts. Risk sets and a site's own intercept need all rows at once."""
        for part in np.array_split(rows, len(rows) // ROWS_AT_ONCE + 1 if self.has_intercept else 1):
            x = np.column_stack([self.encode(term, part[:, term.column or 0]) for term in self.terms])
            yield Sample(x, *self.outcome(part))

    def outcome(self, rows: Array) -> tuple[Array, Array]:
        """Return the events, counts or scaled targets, and the times or exposures."""
        time, y = self.time_column.unscaled(rows[:, -2]) if self.time_column else np.ones(len(rows)), rows[:, -1]
        if self.family == "poisson":
            return self.target_column.unscaled(y).round(6), time
        return y if self.family == "linear" else 1.0 * (y == self.positive), time

    def reference_indicators(self) -> Iterator[Array]:
        """Yield, for each categorical input, the combination of terms that is 1 in its reference class."""
        for position in {term.column for term in self.terms if term.value is not None}:
            yield np.array([(term.column is None) - (term.column == position) for term in self.terms])

    def column_orders(self, with_target: bool) -> list[list[str]]:
        used = {*self.inputs, *(column.name for column in self.outcomes)}
        return [list(self.columns), [name for name in self.columns if name in used], *[self.inputs] * (not with_target)]

    def read(self, sheet: Sheet, with_target: bool) -> EncodedTable:
        name_columns(sheet, self.column_orders(with_target))
        columns = [*self.input_columns, *self.outcomes] if with_target else self.input_columns
        return read_cells(sheet, columns, clamps=False, is_training=with_target)

    def problem(self, inputs: Sequence[Cell]) -> str | None:
        return next((cell.remark for cell in inputs if math.isnan(cell.number)), None)

    def accepted_range(self, column: Column) -> tuple[float, float]:
        return -math.inf, math.inf

    def formula(self, weights: Mapping[str, Array]) -> formula.Formula:
        state, (origin, unit) = read_state(weights[TENSOR], len(self.terms)), self.target_scale
        effects = unit * np.linalg.solve(self.uncentered, state.estimate + state.estimate_rest - self.offset)
        lookups = []
        for position, column in enumerate(self.input_columns):
            cells = np.arange(column.width) if column.classes else np.array([-1.0, 1.0])
            values = np.column_stack([self.encode(term, cells) * (term.column == position) for term in self.terms])
            lookups.append(formula.Term(values @ effects[:, None], np.zeros(1), None if column.classes else cells))
        result = formula.Formula(lookups, origin + effects[:1] * (self.family != "cox"), np.zeros((1, 0)))
        result.caveats = [
            formula.Caveat(f'unreliable: "{term.name}" has no estimate', term.column or 0, term.value)
            for term, flag in zip(self.terms, state["flags"].round(), strict=True)
            if Flag.NONE < flag <= Flag.GROWING
        ]
        if self.family == "logistic":
            return result.transformed(np.eye(2)[:, [self.positive or 0]]).predicting(self.target_column)
        result.response = "identity" if self.family == "linear" and not self.target_column.is_logarithmic else "exp"
        return result

    @property
    def title(self) -> str:
        name = self.time_column.name if self.time_column else ""
        return {
            "linear": f"Linear regression of {'the logarithm of ' * self.target_column.is_logarithmic}{self.target}",
            "logistic": f"Logistic regression of {self.event}",
            "poisson": f"Poisson regression of {self.target}{name and f' with the exposure {name}'}",
            "cox": f"Cox regression of {name} until {self.event}, stratified by site",
        }[self.family]

    def description(self) -> dict[str, Any]:
        """Return what the coordinator needs to show the coefficients."""
        ratio = {"logistic": "odds ratio", "poisson": "rate ratio", "cox": "hazard ratio"}.get(self.family)
        terms = [[term.name, float(f"{term.scale:.13g}")] for term in self.terms]
        return {"title": self.title, "ratio": ratio, "terms": terms}
