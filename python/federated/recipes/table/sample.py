"""Describes one column of a sample file: as classes, as numbers or dates, or as left out."""

from __future__ import annotations

import math
import re
import statistics
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cached_property
from itertools import compress, islice
from typing import Any

from ..._read import Sheet
from ..._read.column_names import hints_of
from ..._read.parsing.classes import Lookup, loose_name, plain_class
from ..._read.parsing.codes import NON_ANSWER
from ..._read.parsing.dates import EPOCHS, day_number, is_short_year, reading
from ..._read.parsing.durations import are_durations, in_unit, unit_of
from ..._read.parsing.mapping import ValueMap
from ..._read.parsing.numbers import currency_of, is_missing, is_number, limit_of, number
from ..._read.person_columns import MANY_VALUES
from ..._read.sheet import text_of_cell
from ..._util.notes import NoteCode, coded, has_code
from ..._util.text import shell_words
from .leakage import Value
from .people import are_people, identifier_kind
from .ranges import (
    extreme_value,
    is_count,
    is_counter,
    is_log_normal,
    missing_codes,
    rounded_log_range,
    rounded_moments,
    rounded_range,
)

# Integers with at most so many different values are classes, unless they are counts.
FEW_INPUT_VALUES, FEW_TARGET_VALUES = 5, 10
# Beyond MOST_CLASSES values, a column keeps those that ENOUGH_PEOPLE have, but no more than MOST_CODES.
MOST_CLASSES, ENOUGH_PEOPLE, MOST_CODES = 100, 10, 1000
# The share of a column's cells that must be numbers or dates. The others are reported at the sites.
MOSTLY = 0.9
NOT_MEASURED = re.compile(r"unknown|unk|missing|refused|n\.?d\.?|not (known|measured|recorded|done|available)", re.I)
# Excel's day numbers from 1982 to 2050. In SAS they would be later than 2042.
EXCEL_DAYS = re.compile(r"([34]\d|5[0-4])\d{3}([.,]\d+)?")
IDENTIFIER, PEOPLE = "identifier", "may identify people"

type About = dict[str, Any]


@dataclass
class Context:
    """The facts about a sample that all of its columns share."""

    decimal: str
    date_order: str
    # The person of each row. Rows that are not known to belong together count as different people.
    persons: Sequence[Any]
    # False for the rows of a large file that were chosen for their unusual values. They would distort a mean.
    is_typical: Sequence[bool]
    # The description of a workload with epsilon must not name what only a few people have.
    is_private: bool = False
    # A regression leaves out a row with a missing cell, so a wrongly guessed code would change its result.
    guesses_codes: bool = True
    # Revisions before 3 have no logarithmic scale.
    allows_log_scale: bool = True


class SampleColumn:
    """One column of the sample, after the creator's replacements."""

    def __init__(
        self, sheet: Sheet, name: str, replacements: Mapping[str, str], missing: Sequence[Any], is_target: bool
    ) -> None:
        self.name, self.is_target, self.hints = name, is_target, hints_of(name)
        self.notes: list[str] = []
        self.codes, self.order = sheet.codes.get(name, {}), sheet.orders.get(name, [])
        # Set for the outcomes of a regression, whose scale the draft must not change.
        self.max_classes: int | None = None
        # A replacement such as "?" declares a missing code.
        self.missing = [*missing, *(old for old, new in replacements.items() if is_missing(new))]
        self.replacements = {old: new for old, new in replacements.items() if not is_missing(new)}
        # Each distinct text is interpreted once. `cells` has those that are not missing, and `counts` their rows.
        raw = labels_or_codes([row.get(name) for _, row in sheet.rows], self.codes, replacements)
        self.texts = list(map(text_of_cell, raw))
        self.counts = Counter(self.texts)
        mapping = ValueMap({**self.replacements, **dict.fromkeys(map(text_of_cell, self.missing))})
        mapped = {text: mapping(cell) for text, cell in dict(zip(self.texts, raw, strict=True)).items()}
        self.cells = {text: cell for text, cell in mapped.items() if not is_missing(cell)}
        # The meaning of each text, which describe() fills in.
        self.values: Mapping[str, Value] = {}
        self.read_durations()
        self.read_non_answers()
        self.read_measurements()
        self.kind = self.detect_kind()
        if self.kind == "classes":
            self.cells |= {text: cell for text, cell in mapped.items() if self.is_class(cell)}

    def share(self, test: Callable[[Any], Any]) -> float:
        """Return the share of the rows with a cell that pass the test, judged by the first distinct cells."""
        first = [(cell, self.counts[text]) for text, cell in islice(self.cells.items(), 1000)]
        return sum(rows for cell, rows in first if test(cell)) / max(1, sum(rows for _, rows in first))

    def read_durations(self) -> None:
        # A few texts such as "30 days" are classes.
        is_measured = len(self.cells) > FEW_TARGET_VALUES or self.share(lambda cell: isinstance(cell, timedelta))
        if is_measured and are_durations(list(self.cells.values())):
            self.cells = {text: in_unit(cell, unit_of(self.name)) for text, cell in self.cells.items()}
            self.hints.add("quantity")
            self.notes.append(f'The durations in "{self.name}" are read as {unit_of(self.name)}.')

    def read_non_answers(self) -> None:
        """Take a code among numbers as missing if its label is no answer, and point out other labelled values."""
        are_numbers = self.counts.keys().isdisjoint(self.codes) and not self.replacements
        for label, code in self.codes.items():
            text, is_no_answer = text_of_cell(code) if are_numbers else label, NON_ANSWER.match(label)
            if are_numbers and is_no_answer and text not in map(text_of_cell, self.missing):
                self.missing.append(text)
                self.cells.pop(text, None)
                self.notes.append(f'In "{self.name}", {text} is labelled "{label}", so it is treated as missing.')
            elif text in self.cells and (are_numbers or is_no_answer):
                self.notes.append(
                    f'In "{self.name}", {text_of_cell(code)} is labelled "{label}". If that is not a value, add'
                    f" --missing {shell_words(f'{self.name}={text}')}"
                )

    def as_in_file(self, values: list[Any]) -> list[Any]:
        """Return the classes in the file's order, and map their codes for the sites that have no labels."""
        places = {loose_name(name): place for place, name in enumerate(self.order or self.codes)}
        if not self.replacements and not any(map(is_number, values)):
            lookup = Lookup(values)
            for label, code in self.codes.items():
                if (index := lookup.index(label)) is not None and lookup.index(code) is None:
                    self.replacements[text_of_cell(code)] = values[index]
        return sorted(values, key=lambda value: places.get(loose_name(value), len(places)))

    def read_measurements(self) -> None:
        """Read "<0.5" as its limit and "unknown" as missing, if the column consists of measurements."""
        if len(self.cells) > FEW_TARGET_VALUES and self.share(lambda cell: is_number(cell) or is_date(cell)) > 0.5:
            words = [text for text in self.cells if NOT_MEASURED.fullmatch(text)]
            self.missing += words
            self.cells = {text: limit_of(cell) or cell for text, cell in self.cells.items() if text not in words}

    def detect_kind(self) -> str:
        if self.share(is_date) >= MOSTLY or ("date" in self.hints and self.share(is_excel_day) >= MOSTLY):
            return "dates"
        is_padded = self.share(lambda cell: re.fullmatch(r"0\d{2,}", str(cell))) > 0
        if is_padded and "quantity" not in self.hints and 4 * len(self.cells) <= len(self.texts):
            # Amounts are padded with zeros too, but they repeat less.
            self.hints.add("code")
        if self.share(lambda cell: re.fullmatch(r"-\d.*|\d+[.,]\d{3,}", text_of_cell(cell))) > 0.5:
            # No code looks like this, so dx is a distance here.
            self.hints.discard("code")
        return "numbers" if "code" not in self.hints and self.share(is_number) >= MOSTLY else "classes"

    def is_class(self, cell: Any) -> bool:
        """Return whether a spelling of "missing" is a class here: in none, mild, severe, in -, +, ++, or in NA, EU."""
        if cell == "NA":
            others = [str(other) for other in self.cells.values()]
            is_region = "region" in self.hints or not {"EU", "EMEA", "APAC"}.isdisjoint(others)
            return is_region and all(re.fullmatch("[A-Z]{2,5}", other) for other in others)
        if cell == "-":
            return any(str(other).startswith("+") for other in self.cells.values())
        return isinstance(cell, str) and cell.lower() == "none"

    @cached_property
    def personal(self) -> str | None:
        """The reason why the column's name or values identify people, or None."""
        values = {text_of_cell(cell).strip() for cell in self.cells.values()}
        if "identifier" in self.hints and not self.is_target:
            return IDENTIFIER
        # A single address among the classes would be published, but not one among numbers.
        if kind := identifier_kind(values, 0 if self.kind == "classes" else MOSTLY):
            return kind
        if self.kind == "numbers" and "only person" in self.hints and len(values) > MANY_VALUES and not self.is_target:
            return IDENTIFIER if all(plain_class(value).isdecimal() for value in values) else None
        may_be_people = self.kind == "classes" and not self.hints & {"code", "category"} and len(values) > 1
        return PEOPLE if may_be_people and are_people(values, "person" in self.hints) else None

    def describe(self, context: Context) -> About:
        about: About
        if self.personal and not self.is_target:
            about = {"ignore": self.personal}
        elif not self.cells:
            about = {"ignore": "empty in the sample"}
        elif self.kind == "dates":
            about = self.dates(context)
        elif self.kind == "numbers":
            about = self.numbers(context)
        else:
            about = self.classes({text: plain_class(cell) for text, cell in self.cells.items()}, context)
        if "values" in about:
            about["values"] = self.as_in_file(about["values"])
        declared = {"missing": [typed(code) for code in self.missing], "map": self.replacements}
        return about if "ignore" in about else {**about, **{key: value for key, value in declared.items() if value}}

    def classes(self, names: Mapping[str, str], context: Context) -> About:
        """Describe the column as classes, given the class name of each text."""
        self.values = keys = {text: loose_name(name) for text, name in names.items()}
        # The first spelling of each class.
        distinct = {loose_name(name): name for name in reversed([*names.values(), *self.replacements.values()])}
        if len(distinct) < 2:
            return {"ignore": "only one value in the sample"}
        rows = [(keys[text], person) for text, person in zip(self.texts, context.persons, strict=True) if text in keys]
        people = Counter(key for key, _ in set(rows))
        common = sorted((key for key in people if people[key] >= ENOUGH_PEOPLE), key=lambda key: (-people[key], key))
        is_prose = len(distinct) > 2 and statistics.median(len(name.split()) for name in distinct.values()) > 5
        is_sparse = len(distinct) > MOST_CLASSES or (len(distinct) > 2 and 2 * len(distinct) > len(rows))
        is_personal = len(distinct) > MANY_VALUES and 2 * len(distinct) > len({person for _, person in rows})
        if self.hints & {"code", "category"} and (is_sparse or is_personal) and not is_prose:
            return self.common_classes([distinct[key] for key in common[:MOST_CODES]], len(distinct))
        if is_prose or is_sparse:
            return {"ignore": "free text or identifier"}
        is_rare = len(distinct) > MANY_VALUES and 4 * sum(people[key] for key in common) < people.total()
        if is_rare and not self.is_target and not self.hints & {"code", "category"}:
            return {"ignore": PEOPLE}
        if context.is_private:
            # Such names say nothing about the sample, and the creator has written the replacements.
            harmless = {*common, "yes", "no", *map(loose_name, self.replacements.values())}
            kept = [name for key, name in distinct.items() if key in harmless or len(name) == 1]
            if len(kept) > 1 or not self.is_target:
                return self.common_classes(kept, len(distinct))
        return {"values": in_order(distinct.values())}

    def common_classes(self, names: Sequence[str], total: int) -> About:
        if len(names) < 2:
            return {"ignore": f"too few of its values occur for {ENOUGH_PEOPLE} people of the sample"}
        others = "Rows with another value are left out" if self.is_target else "Other values count as missing"
        if len(names) < total:
            self.notes.append(
                f'"{self.name}" keeps {len(names):,} of its {total:,} values, which at least {ENOUGH_PEOPLE} people of'
                f' the sample have. {others}. To keep them, list all its "values" in the file that'
                " fed workload create --draft FILE writes."
            )
        return {"values": in_order(names)}

    def parse(self, parser: Callable[[Any], float | None], what: str) -> dict[str, float]:
        """Return the value of each readable text, and note the others."""
        values = {}
        for text, cell in self.cells.items():
            with suppress(ValueError):
                if (value := parser(cell)) is not None and math.isfinite(value):
                    values[text] = value
        if unreadable := [text for text in self.cells if text not in values]:
            rows = sum(self.counts[text] for text in unreadable)
            note = (
                f'Rows in which "{self.name}" is not {what} will be left out: {rows:,} in the sample, such as'
                f' "{unreadable[0]:.40}". To keep them, declare such values with --missing.'
            )
            self.notes.append(coded(NoteCode.UNREADABLE_CELLS, note))
        self.values = values
        return values

    def dates(self, context: Context) -> About:
        # A two-digit year is taken to be in the past, or at most ten years ahead.
        today = date.today().toordinal()
        bounds = today - 89.9 * 365.25, today + 10 * 365.25

        def ordinal(cell: Any) -> float | None:
            if is_excel_day(cell):
                return day_number(cell, context.date_order, (EPOCHS["excel"], math.inf), "excel")
            return day_number(cell, context.date_order, None if is_number(cell) else bounds)

        years = [date.fromordinal(int(day)).year for day in self.parse(ordinal, "a date").values()]
        if not years:
            return {"ignore": "no readable date"}
        if self.share(lambda cell: is_excel_day(cell) or is_short_year(str(cell))) > 0:
            self.notes.append(f'"{self.name}" is read as dates from {min(years)} to {max(years)}. Check these years.')
        first, last = max(1, min(years) // 5 * 5 - 5), min(9999, max(years) // 5 * 5 + 9)
        return {"range": [f"{first:04}-01-01", f"{last:04}-12-31"]}

    def numbers(self, context: Context) -> About:
        by_text = self.parse(lambda cell: number(cell, context.decimal), "a number")
        values = [by_text[text] for text in self.texts if text in by_text]
        is_integer = all(value.is_integer() for value in values)
        if is_integer and not self.is_target and "quantity" not in self.hints and is_counter(values):
            return {"ignore": IDENTIFIER}
        few = FEW_TARGET_VALUES if self.is_target else FEW_INPUT_VALUES
        few = max(2, min(few, len(values) // 4)) if self.max_classes is None else self.max_classes
        is_few = is_integer and len(set(values)) <= few
        if len(set(values)) < 2 or (is_few and not self.is_count(values)):
            return self.integer_classes(by_text, context)
        codes = [] if self.is_target else missing_codes(values)
        if not context.guesses_codes:
            if suspects := ",".join(str(code) for code in codes if code in values):
                option = shell_words("--missing", f"{self.name}={suspects}")
                self.notes.append(f'Warning: if {suspects} in "{self.name}" means missing, add {option}')
            codes = []
        self.missing += [code for code in codes if code not in map(typed, self.missing)]
        self.values = {text: value for text, value in by_text.items() if value not in codes}
        if seen := [str(code) for code in codes if code in values]:
            self.notes.append(
                f'In "{self.name}", {" and ".join(seen)} {"is" if len(seen) == 1 else "are"} treated as missing.'
                ' Remove a real value from "missing".'
            )
        measured, unit = [value for value in values if value not in codes], self.unit()
        # Other sites will have larger counts than the few of the sample.
        bounds = [0, max(5, 2 * int(max(measured)))] if is_few else rounded_range(measured, unit == "%")
        about = {"range": bounds, **({"unit": unit} if unit else {})}
        typical = [by_text[text] for text in compress(self.texts, context.is_typical) if text in self.values]
        typical = typical if len(set(typical)) > 1 else measured
        if not self.is_target:
            if (extreme := extreme_value(measured)) is not None:
                self.notes.append(
                    f'Warning: "{self.name}" has the value {extreme:,.12g}, beside which the model can hardly tell the'
                    " others apart. Remove its row from the sample; sites then clamp such values or leave them out."
                )
            return {**about, **rounded_moments(typical, bounds)}
        may_scale = context.allows_log_scale and self.max_classes is None
        # A count that begins at 1 here may be 0 at another site.
        if may_scale and min(measured) > int(is_integer) and unit != "%" and is_log_normal(typical):
            self.notes.append(
                f'The target "{self.name}" is skewed, so it gets a logarithmic scale, which predicts typical values'
                ' rather than means. Remove "scale" if it can be 0, or if you will add predictions up.'
            )
            return {**about, "range": rounded_log_range(measured), "scale": "log"}
        return about

    def is_count(self, values: Sequence[float]) -> bool:
        """Return whether an input's few integers are a count. As classes, a larger count would be a missing value."""
        is_named = "count" in self.hints and min(values) >= 0 and max(values) < 77
        return not self.is_target and (is_named or is_count(values))

    def integer_classes(self, by_text: Mapping[str, float], context: Context) -> About:
        names = {text: text_of_cell(value) for text, value in by_text.items()}
        # Unreadable cells are unknown classes now, and their rows are used.
        self.notes = [note for note in self.notes if not has_code(note, NoteCode.UNREADABLE_CELLS)]
        about = self.classes(names, context)
        # Sites compare classes as text, so they need a map for spellings such as '1' or +1.
        lookup = Lookup(about.get("values", ()))
        self.replacements |= {text: name for text, name in names.items() if lookup.index(self.cells[text]) is None}
        return about

    def unit(self) -> str:
        if any(text_of_cell(cell).endswith("%") for cell in self.cells.values()):
            return "%"
        currencies = sorted(set(filter(None, map(currency_of, self.cells.values()))))
        if len(currencies) > 1:
            self.notes.append(f'Warning: "{self.name}" has amounts in {" and ".join(currencies)}.')
        return currencies[0] if len(currencies) == 1 else ""


def labels_or_codes(cells: list[Any], codes: Mapping[str, Any], replacements: Mapping[str, str]) -> list[Any]:
    """Return the codes of a measurement that labels only some values, or if the creator's --map refers to codes."""
    if not codes or all(map(is_number, codes)):
        return cells
    is_mapped = not replacements.keys().isdisjoint(map(text_of_cell, codes.values()))
    unlabeled = {cell for cell in cells if cell not in codes and is_number(cell)}
    return [codes.get(cell, cell) for cell in cells] if is_mapped or len(unlabeled) > 1 else cells


def is_date(cell: Any) -> bool:
    """Return whether the cell is a date. Eight digits alone are more often a number."""
    text = str(cell)
    return isinstance(cell, date) or (
        not is_number(cell) and (is_short_year(text) or any(reading(text, first) for first in ("day", "month")))
    )


def is_excel_day(cell: Any) -> bool:
    return EXCEL_DAYS.fullmatch(text_of_cell(cell)) is not None


def typed(name: Any) -> Any:
    """Return an integer as a JSON number, unless it has leading zeros."""
    return int(name) if re.fullmatch(r"-?[1-9]\d{0,14}|0", text_of_cell(name)) else name


def in_order(names: Iterable[str]) -> list[Any]:
    return sorted(map(typed, names), key=lambda value: (isinstance(value, str), value))
