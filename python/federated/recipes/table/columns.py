"""The columns of a table workload, as its option `columns` describes them."""

from __future__ import annotations

import math
import warnings
from collections import Counter
from collections.abc import Mapping
from datetime import date
from numbers import Real
from typing import Any

import numpy as np

from ..._read.parsing.classes import classes
from ..._read.parsing.mapping import ValueMap
from ..._read.sheet import text_of_cell
from ...errors import FederatedError

KEYS = ("name", "range", "values", "ignore", "unit", "scale", "mean", "sd", "missing", "map", "description")
KINDS = ("range", "values", "ignore")


class Column:
    """A number or a date within a range, or one of several classes.

    A number is encoded as one value, with its range scaled to -1 to 1. A class is one-hot. Missing is NaN.
    """

    def __init__(self, about: Mapping[str, Any]) -> None:
        self.name: str = about["name"]
        self.unit = str(about.get("unit") or "")
        self.values: list[Any] = about.get("values", [])
        self.low, self.high = span(self.name, about["range"]) if "range" in about else (0.0, 1.0)
        self.is_date = "range" in about and isinstance(about["range"][0], str)
        self.classes = classes(f'values of "{self.name}"', self.values) if "values" in about else None
        self.width = len(self.values) or 1
        self.is_logarithmic = self.has_log_scale(about)
        # Whether any value above the range is plausible, as for amounts. The recipe decides.
        self.has_long_tail = False
        # Whether a value outside the range is used as it is.
        self.is_unbounded = False
        self.mean, self.sd = self.moments(about)
        self.has_moments = "mean" in about and "sd" in about
        self.mapping = self.value_map(about.get("map", {}), about.get("missing", []))
        # The names that stand for a class in a site's file.
        self.accepted_names = [*self.values, *about.get("map", {})] if self.classes else []

    def has_log_scale(self, about: Mapping[str, Any]) -> bool:
        scale = about.get("scale", "linear")
        if scale not in ("linear", "log"):
            raise FederatedError(f'"scale" of column "{self.name}" is {scale!r:.40}, but must be "linear" or "log"')
        if scale == "log" and (self.classes or self.is_date or self.low <= 0):
            raise FederatedError(
                f'column "{self.name}" has "scale": "log", which needs a range above 0, but it has {self.allowed}'
            )
        return bool(scale == "log")

    def moments(self, about: Mapping[str, Any]) -> tuple[float, float]:
        """The rough mean and standard deviation, in scaled units. By default the values fill their range."""
        width = self.high - self.low
        mean, sd = about.get("mean", self.low + width / 2), about.get("sd", width / 4)
        if ("mean" in about or "sd" in about) and (self.classes or self.is_date):
            raise FederatedError(f'column "{self.name}" has "mean" or "sd", which are allowed only for numeric columns')
        if not isinstance(mean, Real) or not self.low <= float(mean) <= self.high:
            raise FederatedError(
                f'"mean" of column "{self.name}" is {mean!r:.40}, but must be in the range {self.allowed}'
            )
        if not isinstance(sd, Real) or not 0 < float(sd) <= width:
            raise FederatedError(
                f'"sd" of column "{self.name}" is {sd!r:.40}, but must be above 0 and at most {width:g}'
            )
        return self.scaled(mean), 2 * float(sd) / width

    def value_map(self, replacements: Any, missing: Any) -> ValueMap:
        if not isinstance(replacements, dict):
            raise FederatedError(f'"map" of column "{self.name}" must be an object, such as {{"1": "yes"}}')
        if not isinstance(missing, list):
            raise FederatedError(f'"missing" of column "{self.name}" must be a list, such as [0, -99]')
        for old, new in replacements.items():
            if self.classes and self.classes.index(new) is None:
                raise FederatedError(
                    f'column "{self.name}" maps "{old}" to "{new}", which is not one of its values: {self.allowed}'
                )
        return ValueMap({**replacements, **dict.fromkeys(map(text_of_cell, missing))})

    @property
    def deviation(self) -> float:
        """The standard deviation in the column's own unit."""
        return self.sd * (self.high - self.low) / 2

    @property
    def allowed(self) -> str:
        """The range or the classes, for a message."""
        if not self.classes:
            return f"{self.shown(self.low)} to {self.shown(self.high)} {self.unit}".rstrip()
        more = f" and {self.width - 10} more" if self.width > 10 else ""
        return ", ".join(map(text_of_cell, self.values[:10])) + more

    def scaled(self, value: Any) -> Any:
        if self.is_logarithmic:
            return 2 * np.log(np.maximum(value / self.low, 1e-300)) / math.log(self.high / self.low) - 1
        return 2 * (value - self.low) / (self.high - self.low) - 1

    def unscaled(self, value: Any) -> Any:
        if self.is_logarithmic:
            return self.low * (self.high / self.low) ** ((value + 1) / 2)
        return self.low + (value + 1) / 2 * (self.high - self.low)

    def one_hot(self, index: int) -> list[float]:
        return [1.0 if other == index else 0.0 for other in range(self.width)]

    def shown(self, value: float) -> str:
        """A number or a day, as people read it."""
        if self.is_date:
            return date.fromordinal(min(max(1, round(value)), date.max.toordinal())).isoformat()
        return f"{value:.0f}" if 1e6 <= abs(value) < 1e15 else f"{value:g}"

    def rounded(self, scaled: float) -> float:
        """Return the number behind a scaled value, without the rounding error that scaling leaves near 0."""
        value: float = self.unscaled(scaled)
        is_float32 = not self.is_logarithmic and scaled == float(np.float32(scaled))
        return round(value, 7 - math.ceil(math.log10(self.high - self.low)) if is_float32 else 12) + 0.0

    def decoded(self, encoded: list[float], decimal: str = ".") -> str:
        """The cell that these values stand for."""
        if math.isnan(encoded[0]) or (self.classes and 1 not in encoded):
            return "missing"
        if self.classes:
            return text_of_cell(self.values[encoded.index(1)])
        return f"{self.shown(self.rounded(encoded[0])).replace('.', decimal)} {self.unit}".rstrip()


def span(column: str, given: Any) -> tuple[float, float]:
    """Of numbers, or of days."""
    try:
        low, high = given
        if isinstance(low, str):
            low, high = (date.fromisoformat(day).toordinal() for day in (low, high))
        low, high = float(low), float(high)
    except TypeError, ValueError:
        low = high = 0.0
    if not -math.inf < low < high < math.inf:
        raise FederatedError(
            f'the range of column "{column}" is {given!r:.40}, but must be [LOW, HIGH] with two numbers, or two dates'
            ' such as "2025-04-30"'
        )
    return low, high


def as_list(columns: Any) -> Any:
    """The columns in their order. An object by name is accepted too, but the coordinator would not keep its order."""
    if not isinstance(columns, dict):
        return columns
    listed = []
    for name, about in columns.items():
        about = about if isinstance(about, dict) else {}
        if unknown := [key for key in about if key not in KEYS]:
            warnings.warn(f'column "{name}" has the unknown key "{unknown[0]}", which is ignored', stacklevel=2)
        listed.append({**{key: about[key] for key in KEYS if key in about}, "name": name})
    return listed


def checked(columns: Any) -> list[dict[str, Any]]:
    """The list of columns, once each is known to have a name of its own and one kind."""
    if not isinstance(columns, list):
        raise FederatedError(f'option "columns" must be a list of column descriptions or @FILE, but is {columns!r:.80}')
    for about in columns:
        if not isinstance(about, dict) or not isinstance(about.get("name"), str):
            raise FederatedError(f'each column must be an object with a "name" key, but got {about!r:.80}')
        if unknown := [key for key in about if key not in KEYS]:
            raise FederatedError(
                f'column "{about["name"]}" has the unknown key "{unknown[0]}"; valid keys: {", ".join(KEYS)}'
            )
        if sum(kind in about for kind in KINDS) != 1:
            raise FederatedError(
                f'column "{about["name"]}" needs exactly one of "range": [LOW, HIGH], "values":'
                ' [NAME, …] and "ignore": REASON'
            )
    if twice := [name for name, count in Counter(about["name"] for about in columns).items() if count > 1]:
        raise FederatedError(f'two columns are named "{twice[0]}"')
    return columns
