"""Reads a site's file as the workload's columns."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

import numpy as np

from ..._read import Question, Sheet
from ..._read.cells import Array, Cells, Factors
from ..._read.parsing.classes import Lookup
from ..._read.parsing.codes import NON_ANSWER, is_stray_code, shift_warning
from ..._read.parsing.dates import chosen_epoch, day_number, first_part
from ..._read.parsing.durations import are_durations, in_unit, unit_of
from ..._read.parsing.mapping import site_mapping
from ..._read.parsing.numbers import CURRENCY, currency_of, decimal_sign, is_missing, is_number, limit_of, number
from ..._read.parsing.units import known_unit, unit_in_name
from ..._read.sheet import PERCENT, Percent, confirming_option, stored_table, text_of_cell, yes_or_no
from ..._util.progress import tracked
from ..._util.text import one_line, shell_words
from ...errors import FederatedError
from .columns import Column
from .encoded import Cell, EncodedColumn, losses_of

# With fewer values, one odd patient could pass for a wrong unit.
ENOUGH_VALUES = 5
# So many rows show whether a column has durations.
INSPECTED_ROWS = 10_000
# Sites differ, but hardly by so many standard deviations and by such a factor at once. Most units differ by more.
UNIT_DISTANCE, UNIT_FACTOR = 2, 1.5
# If a few huge values make a column's mean, all values of a sound site can lie several times below it.
HEAVY_TAIL_FACTOR = 10
# A column of codes may well have more rare values than common ones, which alone are classes.
NEARLY_ALL = 0.9
# The answer of a site that does not record a column at all.
ABSENT = "none"
# With this allowance, a prediction reads each row of a column whose unit is in doubt.
WRONG_UNITS = "wrong-units"


@dataclass
class EncodedTable:
    """The encoded columns by their names in the workload, and the file's decimal sign."""

    by_column: dict[str, EncodedColumn]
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
    ((line, values),) = sheet.head(1)
    first = ", ".join(f"{name} {text_of_cell(cell)[:40]}" for name, cell in zip(order, values.values(), strict=True))
    note = f"The file has no header. Read in the workload's column order, line {line} is: {first}."
    if not is_confirmed and "header" not in sheet.answers:
        raise Question("column-order", f"{note} Is that right?", ["yes", "no"])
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
                    f" pass --answer {shell_words(f'{name}={ABSENT}')} if your data has no such column"
                )
            raise sheet.which_column(name, labels[name])
    return places


def read_cells(sheet: Sheet, columns: Sequence[Column], clamps: bool, is_training: bool = False) -> EncodedTable:
    places = locate(sheet, columns)
    numbers = [column for column in columns if not column.classes and not column.is_date]
    decimal = decimal_sign(sheet, {places[column.name]: (column.low, column.high) for column in numbers})
    date_order = first_part(sheet, [places[column.name] for column in columns if column.is_date])
    encoded = {
        column.name: ColumnReader(sheet, column, decimal, date_order, clamps).read(sheet.cells(places[column.name]))
        for column in (tracked(columns, "encoding") if stored_table(sheet) else columns)
    }
    if is_training:
        sheet.losses = losses_of(encoded, sheet.row_count)
    return EncodedTable(encoded, decimal)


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
        # The signs that the values mean something else here than in the workload.
        self.signs: list[str] = []

    def read(self, raw: Cells) -> EncodedColumn:
        column = self.column
        raw = raw if column.classes or column.is_date else self.without_durations(raw)
        self.factor = 100 if self.has_fractions(raw) else 1
        numbers = None if column.classes or column.is_date else self.plain_numbers(raw)
        is_other = None if numbers is None else np.isnan(numbers)
        others = (raw.without_times() if column.is_date else raw).factors(is_other)
        if codes := self.preferred_codes():
            others = Factors([codes.get(value, value) for value in others.values], others.codes)
        cells = [self.cell(column.mapping(self.mapping(value))) for value in others.values]
        encoded = EncodedColumn(numbers, cells, others.codes)
        if column.classes:
            self.check_codes(others, cells)
        else:
            self.check_stated_unit()
            formats = raw.formats()
            readable = np.unique(formats.codes[encoded.where(lambda cell: bool(cell.values))])
            self.check_currency(str(formats.values[index]) for index in readable)
            if self.clamps or column.is_unbounded:
                self.check_unit(encoded)
        count = int(encoded.where(lambda cell: cell.is_outside or not cell.is_missing).sum())
        is_allowed = WRONG_UNITS in self.sheet.allowed and not column.classes
        self.sheet.doubt_values(column.name, self.signs, count, is_allowed)
        return encoded

    def without_durations(self, raw: Cells) -> Cells:
        if not are_durations(raw.factors(np.arange(len(raw)) < INSPECTED_ROWS).values):
            return raw
        unit = unit_of(f"{self.column.unit} {self.column.name}")
        if (note := f"The durations in {self.column.name} are read as {unit}.") not in self.sheet.notes:
            self.sheet.notes.append(note)
        return Cells(raw.factors().map(lambda cell: in_unit(cell, unit), object).tolist())

    def preferred_codes(self) -> dict[str, Any]:
        """Return the code of each value label, unless the workload's description fits the labels at least as well."""
        column, codes = self.column, self.sheet.codes.get(self.sheet.found.get(self.column.name, ""), {})
        if not codes:
            return {}

        # Only the spelling counts here, because the label "yes" need not have the code 1.
        classes = Lookup(column.values)

        def index(value: Any) -> int | None:
            return classes.index(column.mapping(self.mapping(value)))

        def matches(values: Iterable[Any]) -> int:
            return sum(index(value) is not None for value in values)

        # The site numbers its labels differently than the workload's sample did.
        if any(
            classes.index(label) not in (None, index(code)) and not is_number(label) for label, code in codes.items()
        ):
            return {}
        if column.classes and not self.mapping.known and not column.mapping.known:
            meanings = [(column.classes.index(label), index(code)) for label, code in codes.items()]
            if sum(own is not None for own, _ in meanings) > matches(codes.values()):
                return {}
            if matches(codes) < matches(codes.values()) and any(own not in (None, other) for own, other in meanings):
                self.signs.append(f"the labels of {column.name} contradict its codes. Translate the labels with --map.")
        # Stata's command `encode` turns numbers that were read as text into labels.
        if matches(codes) >= matches(codes.values()) if column.classes else all(map(is_number, codes)):
            return {}
        pairs = ", ".join(f"{text_of_cell(code)} = {one_line(label)[:40]}" for label, code in islice(codes.items(), 5))
        note = f"{column.name} is read by its codes, not its labels: {pairs}{', …' * (len(codes) > 5)}."
        # A file is read once for each model that is asked.
        if note not in self.sheet.notes:
            self.sheet.notes.append(note)
        if not column.classes:
            codes = codes | dict.fromkeys(filter(NON_ANSWER.match, codes))
        return {label: code for label, code in codes.items() if column.mapping(self.mapping(label)) == label}

    def plain_numbers(self, raw: Cells) -> Array:
        """Return the scaled value of each number that is within the range and is not replaced, and NaN for the rest."""
        column, numbers = self.column, raw.numbers(self.number_or_nan, self.decimal)
        numbers[np.isin(abs(numbers), self.mapping.magnitudes + column.mapping.magnitudes)] = np.nan
        numbers *= self.factor
        numbers[(numbers < column.low) | (numbers > column.high)] = np.nan
        scaled: Array = column.scaled(numbers)
        return scaled

    def number_or_nan(self, cell: Any) -> float:
        try:
            found = number(cell, self.decimal, self.whole)
        except ValueError:
            return math.nan
        return math.nan if found is None else found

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
        """A value is clamped if it is outside by at most the width of the range. Anything further is a mistake,
        except in a long tail.
        """
        column = self.column
        if math.isinf(value):
            return Cell([], f'{column.name}: "{value}" is not a number')
        if column.is_logarithmic and value <= 0:
            self.sheet.warn(
                f"rows in which {column.name} is 0 or less are left out, because the workload's scale is logarithmic."
                ' If they are real, its predictions will be too high: ask its owner for a workload without "scale".'
            )
            return Cell([], f"{column.name} is {value:g}, which has no logarithm")
        scaled = column.scaled(value)
        if column.low <= value <= column.high:
            return Cell([scaled])
        remark = f"{column.name} is {column.shown(value)}, outside the range {column.allowed}"
        if column.is_unbounded:
            return Cell([scaled], remark, True)
        is_clamped = self.clamps and (abs(scaled) <= 3 or (column.has_long_tail and value > column.high))
        return Cell([math.copysign(1, scaled)] if is_clamped else [], remark, True)

    def has_fractions(self, raw: Cells) -> bool:
        """Whether a column of percentages has 0.6 for 60%, as files do that have lost their cell formats."""
        column, key = self.column, PERCENT + self.column.name
        if (answer := yes_or_no(self.sheet.answers, key)) is not None:
            self.sheet.found[key] = self.sheet.found[column.name]
            return answer
        if "%" not in column.unit + column.name or column.high < 20 or column.is_date:
            return False
        if (raw.numbers(self.number_or_nan, self.decimal) > 1).any():
            return False
        values = []
        for cell in raw.factors().values:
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

    def check_codes(self, raw: Factors, cells: Sequence[Cell]) -> None:
        """Look for shifted codes and other spellings. Both include a value that is no class of the workload."""
        if any(cell.is_outside for cell in cells):
            counts: Counter[str] = Counter()
            for cell, count in raw.counted():
                if not is_missing(self.column.mapping(value := self.mapping(text_of_cell(cell)))):
                    counts[text_of_cell(value)] += count
            shift = shift_warning(self.column.name, counts, self.column.accepted_names)
            if shift and not is_stray_code(counts, self.column.accepted_names):
                self.signs.append(shift)
            elif not self.sheet.are_values_confirmed(self.column.name):
                self.sheet.warn(shift)
            unknown = sum(count for cell, (_, count) in zip(cells, raw.counted(), strict=True) if cell.is_outside)
            self.check_truth_values(counts, unknown)
            if unknown >= max(ENOUGH_VALUES, NEARLY_ALL * counts.total()):
                name = self.column.name
                self.signs.append(
                    f"{unknown:,} of {counts.total():,} values of {name} are not among its classes"
                    f" ({self.column.allowed}), so they count as missing."
                    f" Translate them with --map {shell_words(f'{name}:OLD=NEW')}."
                )

    def check_truth_values(self, counts: Counter[str], unknown: int) -> None:
        """Look for a value that passes for yes or no although the others, such as 2 beside 1, suggest other codes."""
        column, spelled = self.column, Lookup(self.column.accepted_names)
        for text in counts if 20 * unknown > counts.total() else ():
            if column.classes and spelled.index(text) is None and (index := column.classes.index(text)) is not None:
                self.signs.append(
                    f'"{text}" in {column.name} is read as {column.values[index]}, but other values are unknown.'
                    f" Translate all of them with --map {shell_words(f'{column.name}:OLD=NEW')}."
                )

    def check_stated_unit(self) -> None:
        """Check whether the name of the file's column states another unit than the workload."""
        column, title = self.column, self.sheet.found[self.column.name]
        stated, wanted = unit_in_name(title), known_unit(column.unit) or unit_in_name(column.name)
        if stated and wanted and stated != wanted and title != column.name:
            self.signs.append(
                f'the unit of {column.name} is {wanted}, but your column is "{title}". Convert its values.'
            )

    def check_currency(self, texts: Iterable[str]) -> None:
        """Look for amounts in several currencies, or in another one than the workload's."""
        name, unit = self.column.name, self.column.unit
        found = {known_unit(currency) or currency: currency for currency in map(currency_of, texts) if currency}
        if len(found) > 1:
            self.signs.append(
                f"{name} has amounts in {' and '.join(sorted(found.values()))}. Convert them to one currency."
            )
        elif found and CURRENCY.fullmatch(unit) and (known_unit(unit) or unit) not in found:
            self.signs.append(
                f"the unit of {name} is {unit}, but your amounts are in {min(found.values())}. Convert them."
            )

    def check_unit(self, cells: EncodedColumn) -> None:
        """Refuse a column that is mostly outside its range, and look for weaker signs of a wrong unit."""
        column = self.column
        outside = np.flatnonzero(cells.where(lambda cell: cell.is_outside and not cell.is_limit))
        inside = cells.numbers()[cells.where(lambda cell: not cell.remark)]
        if len(outside) >= ENOUGH_VALUES and 4 * len(outside) > len(inside):
            first = int(outside[0])
            problem = (
                f"{len(outside):,} of {len(outside) + len(inside):,} values of {column.name} are out of range, for"
                f" example in line {self.sheet.lines[first]}: {cells[first].remark}. Is the unit wrong?"
            )
            is_accepted = WRONG_UNITS in self.sheet.allowed or self.sheet.are_values_confirmed(column.name)
            if len(outside) > len(inside) and not is_accepted:
                option = shell_words("--map", f"{column.name}:CODE=?")
                raise FederatedError(
                    f"{problem}{' Most rows would be clamped or left out.' * self.clamps}"
                    f' If a special value means "not measured", add {option}. If the values are'
                    " right, ask the creator for a new workload with a wider range in its --option columns."
                    f" To go on without one, add {confirming_option(column.name)}"
                )
            self.signs.append(problem)
        elif len(inside) and not column.is_date and is_crowded(inside, column):
            least, most = (column.shown(column.unscaled(value)) for value in (inside.min(), inside.max()))
            self.signs.append(
                f"all values of {column.name} are between {least} and {most}, but its range is"
                f" {column.allowed}. Is the unit wrong?"
            )
        elif column.has_moments and len(inside) >= 2 * ENOUGH_VALUES and is_rescaled(inside, column):
            median, mean = (column.shown(column.unscaled(value)) for value in (np.median(inside), column.mean))
            self.signs.append(
                f"the median of {column.name} is {median}, but the workload expects about"
                f" {f'{mean} {column.unit}'.rstrip()}. Is the unit wrong?"
            )


def is_rescaled(scaled: Array, column: Column) -> bool:
    """Return whether the values look like a multiple of the expected ones, as pounds do for kilograms."""
    median = np.median(scaled)
    return bool(abs(median - column.mean) > UNIT_DISTANCE * column.sd and differs_by_factor(median, column))


def differs_by_factor(scaled: float, column: Column, factor: float = UNIT_FACTOR) -> bool:
    """Return whether a unit could explain a value's distance from the mean. None explains a year or a latitude."""
    smaller, larger = sorted(abs(column.unscaled(value)) for value in (scaled, column.mean))
    return bool(larger > factor * smaller)


def is_crowded(scaled: Array, column: Column) -> bool:
    """Whether all values lie in a small part of the range, and far from the column's mean."""
    least, most = scaled.min(), scaled.max()
    is_narrow = most - least < 0.1 and len(np.unique(scaled)) >= ENOUGH_VALUES
    is_apart = not least - column.sd / 4 <= column.mean <= most + column.sd / 4
    has_heavy_tail = column.has_moments and column.deviation > abs(column.unscaled(column.mean))
    factor = HEAVY_TAIL_FACTOR if has_heavy_tail else UNIT_FACTOR
    return bool(is_narrow and is_apart and differs_by_factor((least + most) / 2, column, factor))
