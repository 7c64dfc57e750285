"""Reads a site's file as the workload's columns."""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..._data import Question, Sheet
from ..._data.codes import shift_warning
from ..._data.dates import chosen_epoch, day_number, first_part
from ..._data.mapping import site_mapping
from ..._data.numbers import CURRENCY, currency_of, decimal_sign, is_missing, limit_of, number
from ..._data.sheet import PERCENT, Percent, text_of_cell, yes_or_no
from ..._data.units import known_unit, unit_in_name
from ..._text import one_line
from ...errors import FederatedError
from .columns import Column

# With fewer values, one odd patient could pass for a wrong unit.
ENOUGH_VALUES = 5
# Sites differ, but hardly by so many standard deviations and by such a factor at once. Most units differ by more.
UNIT_DISTANCE, UNIT_FACTOR = 2, 1.5
# The answer of a site that does not record a column at all.
ABSENT = "none"


class Cell(NamedTuple):
    """An encoded cell. `remark` says why it is missing, clamped or unreadable. An unreadable cell has no values."""

    values: list[float]
    remark: str = ""
    is_outside: bool = False
    # A result such as <0.5, which is outside what the laboratory can measure, not outside the range.
    is_limit: bool = False

    @property
    def is_missing(self) -> bool:
        return bool(self.values) and math.isnan(self.values[0])


@dataclass
class Cells:
    """The cells of each column by its name in the workload, in the order of the rows, and the file's decimal sign."""

    by_column: dict[str, list[Cell]]
    decimal: str


def name_columns(sheet: Sheet, orders: Sequence[Sequence[str]]) -> None:
    """Names the columns of a file without a header by the first of these orders that fits, once that is confirmed."""
    if sheet.has_header or set(sheet.answers.values()) & set(sheet.columns):
        return
    order = next((order for order in orders if len(order) == len(sheet.columns)), None)
    is_confirmed = yes_or_no(sheet.answers, "column-order")
    advice = "Add a header line with the column names"
    if not orders or is_confirmed is False:
        raise FederatedError(f"the file has no header. {advice}")
    if order is None:
        raise FederatedError(
            f"the file has {len(sheet.columns)} columns and no header, but the workload expects {len(orders[0])}:"
            f" {', '.join(orders[0])}. {advice}"
        )
    line, values = sheet.rows[0]
    first = ", ".join(f"{name} {text_of_cell(cell)[:40]}" for name, cell in zip(order, values.values(), strict=True))
    note = f"The file has no header. Read in the workload's column order, line {line} is: {first}."
    if not is_confirmed and "header" not in sheet.answers:
        raise Question("column-order", f"{note} Is that right?", ["yes", "no"], default="yes")
    sheet.name_columns(order)
    sheet.notes.append(note)


def locate(sheet: Sheet, columns: Sequence[Column]) -> dict[str, str]:
    """The file's name for each column. One column of the file never stands for two."""
    labels = {column.name: column.name + (f" ({column.unit})" if column.unit else "") for column in columns}
    places = {}
    for name, label in labels.items():
        if sheet.answers.get(name) == ABSENT and ABSENT not in sheet.columns:
            sheet.found[name] = places[name] = ""
        elif (place := sheet.find(name)) is not None:
            places[name] = place
        else:
            question = sheet.which_column(name, label)
            raise Question(
                name, f'{question.text} Choose "{ABSENT}" if your data has no such column.', [*question.choices, ABSENT]
            )
    for name, place in places.items():
        if place and name != place and list(places.values()).count(place) > 1:
            if name in sheet.answers:
                both = " and ".join(other for other in places if places[other] == place)
                raise FederatedError(
                    f'the column "{place}" cannot be used for both {both};'
                    f" pass --answer {name}={ABSENT} if your data has no such column"
                )
            raise sheet.which_column(name, labels[name])
    return places


def read_cells(sheet: Sheet, columns: Sequence[Column], clamps: bool) -> Cells:
    places = locate(sheet, columns)
    numbers = [column for column in columns if not column.classes and not column.is_date]
    decimal = decimal_sign(sheet, {places[column.name]: (column.low, column.high) for column in numbers})
    date_order = first_part(sheet, [places[column.name] for column in columns if column.is_date])
    cells = {}
    for column in columns:
        raw = [row.get(places[column.name]) for _, row in sheet.rows]
        cells[column.name] = ColumnReader(sheet, column, decimal, date_order, clamps).read(raw)
    return Cells(cells, decimal)


class ColumnReader:
    """Encodes the cells of one column of a file."""

    def __init__(self, sheet: Sheet, column: Column, decimal: str, date_order: str, clamps: bool) -> None:
        self.sheet, self.column, self.decimal, self.date_order, self.clamps = sheet, column, decimal, date_order, clamps
        self.mapping = site_mapping(sheet, column.name)
        self.missing = Cell([math.nan] * column.width, f"{column.name} is missing")
        # 60% is 0.6 in a column of fractions, and 60 in any other.
        self.whole = 1 if column.high < 2 and "%" not in column.unit else 100
        self.factor = 1
        self.epoch = chosen_epoch(sheet.answers)

    def read(self, raw: Sequence[Any]) -> list[Cell]:
        self.factor = 100 if self.has_fractions(raw) else 1
        known: dict[tuple[type, str], Cell] = {}
        cells = []
        for value in raw:
            key = (type(value), str(value))
            if key not in known:
                known[key] = self.cell(self.column.mapping(self.mapping(value)))
            cells.append(known[key])
        if self.column.classes:
            self.check_codes(raw, cells)
            return cells
        self.check_stated_unit()
        self.check_currency(text for (_, text), cell in known.items() if cell.values)
        if self.clamps:
            self.check_unit(cells)
        return cells

    def cell(self, value: Any) -> Cell:
        column = self.column
        if column.classes:
            index = column.classes.index(value)
            if index is not None:
                return Cell(column.one_hot(index))
            unknown = f'{column.name} is "{one_line(text_of_cell(value))[:40]}", but must be one of {column.allowed}'
            return self.missing if is_missing(value) else self.missing._replace(remark=unknown, is_outside=True)
        if self.clamps and not column.is_date and (limit := limit_of(value)) is not None:
            cell = self.cell(limit)
            return (
                cell
                if cell.remark
                else Cell(cell.values, f'{column.name} is "{value}", which is read as the limit itself', True, True)
            )
        try:
            if column.is_date:
                found = day_number(value, self.date_order, (column.low, column.high), self.epoch)
            else:
                found = number(value, self.decimal, self.whole)
        except ValueError as error:
            return Cell([], f"{column.name}: {error}")
        return self.missing if found is None else self.within_range(found * self.factor)

    def within_range(self, value: float) -> Cell:
        """A value is clamped if it is outside by at most the width of the range. Anything further is a mistake."""
        column, scaled = self.column, self.column.scaled(value)
        if column.low <= value <= column.high:
            return Cell([scaled])
        remark = f"{column.name} is {column.shown(value)}, outside the range {column.allowed}"
        return Cell([math.copysign(1, scaled)] if self.clamps and abs(scaled) <= 3 else [], remark, True)

    def has_fractions(self, raw: Sequence[Any]) -> bool:
        """Whether a column of percentages has 0.6 for 60%, as files do that have lost their cell formats."""
        column, key = self.column, PERCENT + self.column.name
        if (answer := yes_or_no(self.sheet.answers, key)) is not None:
            self.sheet.found[key] = self.sheet.found[column.name]
            return answer
        if "%" not in column.unit + column.name or column.high < 20 or column.is_date:
            return False
        values = []
        for cell in raw:
            try:
                value = number(cell, self.decimal)
            except ValueError:
                continue
            if isinstance(cell, Percent) or "%" in str(cell) or (value and not 0 < value <= 1):
                return False
            values += [value] if value else []
        if not values or min(values) == 1:
            return False
        text = f"All values of {column.name} are at most 1. Does {values[0]:g} mean {100 * values[0]:g}%?"
        raise Question(key, text, ["yes", "no"])

    def check_codes(self, raw: Sequence[Any], cells: Sequence[Cell]) -> None:
        """Warn of shifted codes. They always include one that is no class of the workload."""
        if any(cell.is_outside for cell in cells):
            counts: Counter[str] = Counter()
            for text, count in Counter(map(text_of_cell, raw)).items():
                if not is_missing(self.column.mapping(value := self.mapping(text))):
                    counts[text_of_cell(value)] += count
            self.sheet.warn(shift_warning(self.column.name, counts, self.column.accepted_names))

    def check_stated_unit(self) -> None:
        """Warn if the name of the file's column states another unit than the workload."""
        column, title = self.column, self.sheet.found[self.column.name]
        stated, wanted = unit_in_name(title), known_unit(column.unit) or unit_in_name(column.name)
        if stated and wanted and stated != wanted and title != column.name:
            self.sheet.warn(f'the unit of {column.name} is {wanted}, but your column is "{title}". Convert its values.')

    def check_currency(self, texts: Iterable[str]) -> None:
        """Warn of amounts in several currencies, or in another one than the workload's."""
        name, unit = self.column.name, self.column.unit
        found = {known_unit(currency) or currency: currency for currency in map(currency_of, texts) if currency}
        if len(found) > 1:
            self.sheet.warn(
                f"{name} has amounts in {' and '.join(sorted(found.values()))}. Convert them to one currency."
            )
        elif found and CURRENCY.fullmatch(unit) and (known_unit(unit) or unit) not in found:
            self.sheet.warn(
                f"the unit of {name} is {unit}, but your amounts are in {min(found.values())}. Convert them."
            )

    def check_unit(self, cells: Sequence[Cell]) -> None:
        """Refuses a column that is mostly outside its range, and warns of weaker signs of a wrong unit."""
        column = self.column
        outside = [index for index, cell in enumerate(cells) if cell.is_outside and not cell.is_limit]
        inside = [cell.values[0] for cell in cells if not cell.remark]
        if len(outside) >= ENOUGH_VALUES and 4 * len(outside) > len(inside):
            problem = (
                f"{len(outside):,} of {len(outside) + len(inside):,} values of {column.name} are out of range, for"
                f" example in line {self.sheet.rows[outside[0]].line}: {cells[outside[0]].remark}. Is the unit wrong?"
            )
            if len(outside) > len(inside):
                raise FederatedError(
                    f"{problem} Most rows would be clamped or left out."
                    f' If a special value means "not measured", add --map {column.name}:CODE=?. If the values are'
                    " right, the workload needs a wider range"
                )
            self.sheet.warn(problem)
        elif len(set(inside)) >= ENOUGH_VALUES and not column.is_date and is_crowded(inside, column):
            least, most = (column.shown(column.unscaled(value)) for value in (min(inside), max(inside)))
            self.sheet.warn(
                f"all values of {column.name} are between {least} and {most}, but its range is"
                f" {column.allowed}. Is the unit wrong?"
            )
        elif column.has_moments and len(inside) >= 2 * ENOUGH_VALUES and is_rescaled(inside, column):
            median, mean = (column.shown(column.unscaled(value)) for value in (statistics.median(inside), column.mean))
            self.sheet.warn(
                f"the median of {column.name} is {median}, but the workload expects about"
                f" {f'{mean} {column.unit}'.rstrip()}. Is the unit wrong?"
            )


def is_rescaled(scaled: Sequence[float], column: Column) -> bool:
    """Return whether the values look like a multiple of the expected ones, as pounds do for kilograms."""
    median = statistics.median(scaled)
    smaller, larger = sorted(abs(column.unscaled(value)) for value in (median, column.mean))
    return bool(abs(median - column.mean) > UNIT_DISTANCE * column.sd and larger > UNIT_FACTOR * smaller)


def is_crowded(scaled: Sequence[float], column: Column) -> bool:
    """Whether all values lie in a small part of the range, and far from the column's mean."""
    least, most = min(scaled), max(scaled)
    return most - least < 0.1 and not least - column.sd / 4 <= column.mean <= most + column.sd / 4
