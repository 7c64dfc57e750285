"""Drafts the description of a workload's columns from a sample file."""

from __future__ import annotations

import math
import re
import statistics
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from itertools import pairwise
from pathlib import Path
from typing import Any

from ..._data import Sheet, read
from ..._data.classes import loose_name, plain_class
from ..._data.dates import day_number, first_part, reading
from ..._data.mapping import ValueMap
from ..._data.numbers import decimal_sign, is_missing, is_number, limit_of, number
from ..._data.sheet import plain_name, text_of_cell
from ..._data.summary import by_cause
from ...errors import FederatedError
from ..metrics import AFFIRMATIVE

IDENTIFIER = re.compile(
    r"\b(id|zip|(zip|post|postal) ?code|uuid|mrn|ssn|e ?mail|phone|(first|last|full|patient|customer) ?name)$"
    r"|^(sur)?name$"
)
# Codes for "not measured", if they are a column's only negative values.
SENTINELS = {-1, -9, -99, -999, -9999}
# Integers with at most so many different values are classes.
FEW_INPUT_VALUES, FEW_TARGET_VALUES = 5, 10
MOST_CLASSES = 100
# The share of a column's cells that must be numbers or dates. The others are reported at the sites.
MOSTLY = 0.9


@dataclass
class Draft:
    """The options `columns`, `target` and perhaps `positive` and `group`, and what their author should know."""

    options: dict[str, Any]
    notes: list[str] = field(default_factory=list)


@dataclass
class Wishes:
    """What the workload's creator says about the sample. `maps` and `missing` are by column."""

    target: str
    names: Sequence[str] = ()
    group: str = ""
    maps: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    missing: Mapping[str, Sequence[Any]] = field(default_factory=dict)


def draft(sample: Path, wishes: Wishes, answers: Mapping[str, str]) -> Draft:
    sheet = read_sample(sample, wishes, answers)
    target, group = column_of(sheet, wishes.target), wishes.group and column_of(sheet, wishes.group)
    maps = {column_of(sheet, name): values for name, values in wishes.maps.items()}
    missing = {column_of(sheet, name): codes for name, codes in wishes.missing.items()}
    result = Draft({"columns": [], "target": target, **({"group": group} if group else {})}, list(sheet.notes))
    result.notes += by_cause((row.line, reason) for row, reason in sheet.rejected)
    # A row without a target is never trained on, and may be a row of totals.
    sheet.rows = [row for row in sheet.rows if text_of_cell(row.values.get(target))]
    for name in sheet.columns:
        column = SampleColumn(sheet, name, maps.get(name, {}), missing.get(name, ()))
        about = {"ignore": "group"} if name == group else column.describe(is_target=name == target)
        result.options["columns"].append({"name": name, **about})
        result.notes += [column.note] if column.note else []
        if name == target:
            describe_target(result, column, about)
        elif about.get("ignore", "group") != "group":
            result.notes.append(f'"{name}" is left out: {about["ignore"]}.')
    return result


def read_sample(sample: Path, wishes: Wishes, answers: Mapping[str, str]) -> Sheet:
    sheet = read(sample, [*wishes.names, wishes.target], answers)
    if wishes.names and sheet.has_header and "header" not in answers and not any(map(sheet.matches, wishes.names)):
        sheet = read(sample, (), {**answers, "header": "no"})
    if wishes.names and sheet.has_header and "header" not in answers and list(wishes.names) != sheet.columns:
        raise FederatedError(
            f'"{sample}" already has a header: {", ".join(sheet.columns)}.'
            " Omit --columns, or add --answer header=yes to replace it"
        )
    if wishes.names and len(wishes.names) != len(sheet.columns):
        raise FederatedError(
            f"--columns has {len(wishes.names)} names, but the sample has {len(sheet.columns)} columns"
        )
    if len(set(wishes.names)) < len(wishes.names):
        raise FederatedError(f'two columns are named "{Counter(wishes.names).most_common(1)[0][0]}"')
    if wishes.names:
        sheet.name_columns(wishes.names)
    if not sheet.has_header:
        raise FederatedError(f'"{sample}" has no header: name its {len(sheet.columns)} columns with --columns A,B,…')
    sheet.refuse_unused_answers()
    return sheet


def column_of(sheet: Sheet, name: str) -> str:
    matches = [name] if name in sheet.columns else sheet.matches(name)
    if len(matches) != 1:
        hint = sheet.separator_hint(name)
        raise FederatedError(
            f'the sample has no column "{name}"; its columns are {", ".join(sheet.columns)}{hint and "." + hint}'
        )
    return matches[0]


def describe_target(result: Draft, column: SampleColumn, about: Mapping[str, Any]) -> None:
    if "ignore" in about:
        raise FederatedError(f'the target "{column.name}" cannot be predicted: {about["ignore"]}')
    values = about.get("values", ())
    if len(values) == 2 and not any(loose_name(value) in AFFIRMATIVE for value in values):
        counts = Counter(map(loose_name, column.cells))
        result.options["positive"] = min(reversed(values), key=lambda value: counts[loose_name(value)])
        result.notes.append(f'Recall and precision refer to the rarer class, "{result.options["positive"]}".')
    elif len(values) > 2 and all(map(is_number, values)):
        rest = ",".join(map(str, values[1:]))
        result.notes.append(
            f'The target "{column.name}" has {len(values)} classes. To predict yes or no instead, add'
            f" --map {column.name}:{values[0]}=no --map {column.name}:{rest}=yes"
        )


class SampleColumn:
    """One column of the sample, after the creator's replacements."""

    def __init__(self, sheet: Sheet, name: str, replacements: Mapping[str, str], missing: Sequence[Any]) -> None:
        self.sheet, self.name, self.note = sheet, name, ""
        # A replacement such as "?" declares a missing code.
        self.missing = [*missing, *(old for old, new in replacements.items() if is_missing(new))]
        self.replacements = {old: new for old, new in replacements.items() if not is_missing(new)}
        mapping = ValueMap({**self.replacements, **dict.fromkeys(map(text_of_cell, self.missing))})
        cells = [mapping(row.get(name)) for _, row in sheet.rows]
        self.cells = [cell for cell in cells if not is_missing(cell)]
        if 2 * sum(map(is_number, self.cells)) > len(self.cells) and len(set(map(str, self.cells))) > FEW_TARGET_VALUES:
            self.cells = [limit_of(cell) or cell for cell in self.cells]
        if not mostly(self.cells, is_number) and not mostly(self.cells, is_date):
            # These are classes in none, mild, severe, and in -, +, ++.
            classes = ("none", "-") if any(str(cell).startswith("+") for cell in self.cells) else ("none",)
            self.cells += [cell for cell in cells if isinstance(cell, str) and cell.lower() in classes]

    def describe(self, is_target: bool) -> dict[str, Any]:
        spaced = plain_name(re.sub("(?<=[a-z])(?=[A-Z])", " ", self.name))
        about: dict[str, Any]
        if not is_target and IDENTIFIER.search(spaced):
            about = {"ignore": "identifier"}
        elif not self.cells:
            about = {"ignore": "empty in the sample"}
        elif mostly(self.cells, is_date):
            about = self.dates()
        elif mostly(self.cells, is_number):
            about = self.numbers(is_target)
        else:
            about = self.classes([plain_class(cell) for cell in self.cells])
        declared = {"missing": [typed(code) for code in self.missing], "map": self.replacements}
        return about if "ignore" in about else {**about, **{key: value for key, value in declared.items() if value}}

    def classes(self, names: Sequence[str]) -> dict[str, Any]:
        # The first spelling of each class.
        distinct = {loose_name(name): name for name in reversed([*names, *self.replacements.values()])}
        if len(distinct) < 2:
            return {"ignore": "only one value in the sample"}
        is_prose = len(distinct) > 2 and statistics.median(len(name.split()) for name in distinct.values()) > 5
        if is_prose or len(distinct) > MOST_CLASSES or (len(distinct) > 2 and 2 * len(distinct) > len(names)):
            return {"ignore": "free text or identifier"}
        return {"values": sorted(map(typed, distinct.values()), key=lambda value: (isinstance(value, str), value))}

    def dates(self) -> dict[str, Any]:
        order = first_part(self.sheet, [self.name])
        years = [date.fromordinal(int(day_number(cell, order) or 1)).year for cell in self.cells if is_date(cell)]
        return {
            "range": [f"{max(1, min(years) // 5 * 5 - 5):04}-01-01", f"{min(9999, max(years) // 5 * 5 + 9):04}-12-31"]
        }

    def numbers(self, is_target: bool) -> dict[str, Any]:
        values = self.values()
        is_integer = all(value.is_integer() for value in values)
        if is_integer and not is_target and is_counter(values):
            return {"ignore": "identifier"}
        few = FEW_TARGET_VALUES if is_target else FEW_INPUT_VALUES
        if len(set(values)) < 2 or (is_integer and len(set(values)) <= max(2, min(few, len(values) // 4))):
            return self.classes([text_of_cell(value) for value in values])
        codes = [] if is_target else missing_codes(values)
        self.missing += [code for code in codes if code not in map(typed, self.missing)]
        unit = {"unit": "%"} if any(text_of_cell(cell).endswith("%") for cell in self.cells) else {}
        measured = [value for value in values if value not in codes]
        if seen := [code for code in codes if code in values]:
            self.note = (
                f'The value {seen[0]} in "{self.name}" is treated as missing.'
                ' If it is a real value, remove it from "missing".'
            )
        about = {"range": rounded_range(measured, bool(unit)), **unit}
        return about if is_target else {**about, **rounded_moments(measured, about["range"])}

    def values(self) -> list[float]:
        columns = [name for name in self.sheet.columns if mostly_numbers(self.sheet, name)]
        decimal = decimal_sign(self.sheet, dict.fromkeys(columns, (-math.inf, math.inf)))
        values = []
        for cell in self.cells:
            try:
                values.append(number(cell, decimal))
            except ValueError:
                continue
        return [value for value in values if value is not None and math.isfinite(value)]


def mostly(cells: Sequence[Any], test: Any) -> bool:
    return sum(map(test, cells[:1000])) >= MOSTLY * len(cells[:1000]) > 0


def mostly_numbers(sheet: Sheet, name: str) -> bool:
    return mostly([row[name] for _, row in sheet.rows[:200] if not is_missing(row.get(name))], is_number)


def is_date(cell: Any) -> bool:
    """Eight digits alone are more often a number."""
    return isinstance(cell, date) or (
        not is_number(cell) and any(reading(str(cell), first) for first in ("day", "month"))
    )


def typed(name: Any) -> Any:
    """An integer as JSON's number, unless it has leading zeros."""
    return int(name) if re.fullmatch(r"-?[1-9]\d{0,14}|0", text_of_cell(name)) else name


def is_counter(values: Sequence[float]) -> bool:
    """Record numbers never repeat, and either rise from row to row or lie closer together than chance allows."""
    if len(values) < 10 or len(set(values)) < len(values):
        return False
    span = max(values) - min(values)
    return all(one < other for one, other in pairwise(values)) or span < len(values) ** 2 / 20


def missing_codes(values: Sequence[float]) -> list[int]:
    """Values that can only mean "not measured": a lone -99 or 9999, or a 0 far below all else, as for cholesterol."""
    negative = {value for value in values if value < 0}
    positive = sorted(value for value in values if value > 0)
    if len(set(positive)) <= FEW_TARGET_VALUES or len(negative) > 1 or not negative <= SENTINELS:
        return []
    codes = [int(value) for value in negative]
    rest = [value for value in positive if value < positive[-1]]
    if re.fullmatch("9{2,}", text_of_cell(positive[-1])) and positive[-1] > 5 * rest[-1]:
        codes.append(int(positive[-1]))
        positive = rest
    is_far = statistics.fmean(positive) > 3.5 * statistics.pstdev(positive) and 3 * values.count(0) < len(values)
    return [*codes, 0] if is_far else codes


def rounded_moments(values: Sequence[float], bounds: Any) -> dict[str, float]:
    """The mean and the standard deviation, both to the first digit of the latter. They only scale the column."""
    sd = statistics.pstdev(values)
    digits = -math.floor(math.log10(sd))
    mean, sd = min(max(round(statistics.fmean(values), digits), bounds[0]), bounds[1]), round(sd, digits)
    return {"mean": int(mean), "sd": int(sd)} if digits <= 0 and mean == int(mean) else {"mean": mean, "sd": sd}


def rounded_range(values: Sequence[float], is_percent: bool) -> list[float]:
    """Wider than the sample and rounded outward, so that it suits other sites and shows nobody's own value."""
    least, most = min(values), max(values)
    if is_percent and least >= 0 and most <= 100:
        return [0, 100]
    margin = (most - least) / 5
    exponent = math.floor(math.log10(margin))
    step = max(factor for factor in (1, 2, 5) if factor * 10**exponent <= margin * (1 + 1e-9)) * 10**exponent
    low, high = math.floor((least - margin) / step) * step, math.ceil((most + margin) / step) * step
    return [round(bound, -exponent) for bound in (max(low, 0) if least >= 0 else low, high)]
