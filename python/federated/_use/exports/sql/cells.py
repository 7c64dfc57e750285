"""Writes the SQL that reads a cell as `predict()` does. The column's type is unknown, and no value may raise an error.

Each known spelling is resolved here, by the reader of files, so the SQL only looks it up.
"""

from __future__ import annotations

import json
import math
import re
import unicodedata
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ...._read import Sheet
from ...._read.parsing import numbers
from ...._read.parsing.classes import SYNONYMS, TRUTH
from ...._read.parsing.dates import day_number
from ...._read.parsing.mapping import site_mapping
from ...._read.sheet import PERCENT, text_of_cell, yes_or_no
from ....recipes.table.columns import Column
from ....recipes.table.schema import Schema
from .syntax import case, checked, literal, number, truncated

# These patterns mean the same in Python and in PostgreSQL, whatever the locale.
WORD, PUNCTUATION = r"[^\s!-/:-@\[-`{-~]", r"[\s!-*,./:;?@\[-`{-~]"
NORMALIZATION = (
    (r"^\s+|\s+$", ""),
    (r"^([+-]?[0-9]+)[.,](?!000$)0+$|(.)\.$", r"\1\2"),
    (rf"(?<={WORD})(-+|[\s_]+-+[\s_]+|{PUNCTUATION}+)(?={WORD})", " "),
    (rf"(?<={WORD})\s*([+<>=]+)\s*(?={WORD})", r"\1"),
)
NUMERAL = r"[+-]?([0-9]{1,99}\.?[0-9]{0,99}|\.[0-9]{1,99})([eE][+-]?[0-9]{1,2})?"
ISO_DATE = r"^(?!0000)[0-9]{4}-(0[1-9]|1[0-2])-[0-3][0-9]([T ][0-9:.Z+-]*)?$"
# Larger numbers are refused or clamped, because a product with them could overflow.
HUGE = 1e100
# Comparing a cell with this many classes is faster than looking it up.
FIRST_GUESSES = 8
# A class is read as its position from 1, or as one of these.
MISSING, UNKNOWN = 0, -1
# A number is read as itself, as NULL, or as this.
UNREADABLE = -math.inf

# A condition and the message for it.
type Remark = tuple[str, str]


def normalized(text: str) -> str:
    for pattern, replacement in NORMALIZATION:
        text = re.sub(pattern, replacement, text)
    return text.lower()


def normalized_in_sql(text: str) -> str:
    for pattern, replacement in NORMALIZATION:
        text = f"regexp_replace({text}, {literal(pattern)}, {literal(replacement)}, 'g')"
    return f"lower({text})"


def lookup(text: str, results: Mapping[str, object], otherwise: str) -> str:
    """Look a text up as it is, and then in a normal form if that is unambiguous. The result is text too."""
    exact, loose = {checked(key): str(result) for key, result in results.items()}, dict[str, set[str]]()
    for key, result in exact.items():
        loose.setdefault(normalized(key), set()).add(result)
    unambiguous = {key: min(found) for key, found in loose.items() if len(found) == 1}
    # A CASE with a branch for each spelling would take seconds to compile just in time.
    first, second = (f"{literal(json.dumps(one, ensure_ascii=False))}::jsonb" for one in (exact, unambiguous))
    return f"coalesce({first} ->> {text}, {second} ->> {normalized_in_sql(text)}, {otherwise})"


def spellings(values: Iterable[Any]) -> Iterator[str]:
    for text in map(text_of_cell, values):
        yield text
        if not text.isascii():
            # SQL's lower() depends on the locale, and normalize() on the encoding.
            yield from (text.lower(), text.upper(), *(unicodedata.normalize(form, text) for form in ("NFKC", "NFD")))


class CellSource(NamedTuple):
    """Holds the expression of a cell, and the conditions under which it is a number, each with that number."""

    cell: str
    numbers: list[tuple[str, str]]


def typed_source(cell: str) -> CellSource:
    is_one_of = f"pg_typeof({cell}) = ANY"
    direct = f"{is_one_of} ('{{float8,int4,int8,int2}}'::regtype[])"
    # A direct cast would turn the real 99.9 into 99.9000015.
    by_text = f"{is_one_of} ('{{numeric,float4}}'::regtype[]) AND octet_length({cell}::text) < 200"
    return CellSource(cell, [(direct, f"{cell}::float8"), (by_text, f"{cell}::text::float8")])


def json_source(row: str, name: str) -> CellSource:
    key = literal(truncated(name))
    cell, is_number = f"({row} ->> {key})", f"jsonb_typeof({row} -> {key}) = 'number'"
    bounded = f"round(least(greatest({cell}::numeric, -1e300), 1e300), 300)::float8"
    return CellSource(cell, [(is_number, case([(f"octet_length({cell}) < 200", f"{cell}::float8")], bounded))])


class SqlInput(ABC):
    """Reads a cell into the variable `name`. The sheet has the site's answers, and no rows."""

    type: str
    is_missing: str

    def __init__(self, schema: Schema, column: Column, sheet: Sheet, source: CellSource, name: str) -> None:
        self.schema, self.column, self.source, self.cell, self.name = schema, column, source, source.cell, name
        self.text = f'({self.cell}::text COLLATE "default")'
        self.sheet, self.answers, self.site_map = sheet, sheet.answers, site_mapping(sheet, column.name)
        self.mapped_values = [*self.site_map.known, *column.mapping.known]

    def mapped(self, value: Any) -> Any:
        return self.column.mapping(self.site_map(value))

    def message(self, complaint: str) -> str:
        before, after = literal(f'{self.column.name} is "'), literal(f'", {complaint}')
        return f"concat({before}, left({self.text}, 40), {after})"

    @abstractmethod
    def value(self) -> str: ...

    def gaps(self) -> list[Remark]:
        """Return the cases that count as missing."""
        return [(self.is_missing, literal(f"{self.column.name} is missing"))]

    def refusals(self) -> list[Remark]:
        """Return the cases in which the row gets no prediction."""
        return [] if self.schema.is_tolerant else self.gaps()

    def remarks(self) -> list[Remark]:
        """Return the cases that a prediction's note mentions."""
        return self.gaps()


class ClassInput(SqlInput):
    type = "integer"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.is_missing = f"{self.name} <= {MISSING}"

    def position(self, value: Any) -> int:
        value = self.mapped(value)
        if self.column.classes and (index := self.column.classes.index(value)) is not None:
            return index + 1
        return MISSING if numbers.is_missing(value) else UNKNOWN

    def value(self) -> str:
        known = [*self.column.values, *self.mapped_values, *SYNONYMS, *TRUTH, *sorted(numbers.MISSING)]
        numerals = {text: self.position(text) for text in map(text_of_cell, known) if re.fullmatch(NUMERAL, text)}
        known += [f"{text}.000" for text in numerals if "." not in text]
        is_numeric, value = self.source.numbers[-1]
        by_number = case([(is_numeric, f"{literal(json.dumps(numerals))}::jsonb ->> ({value})::text")])
        positions = {text: self.position(text) for text in spellings(known)}
        usual = ((literal(text), positions[text]) for text in map(text_of_cell, self.column.values[:FIRST_GUESSES]))
        found = case(usual, lookup(self.text, positions, f"{by_number}, '{UNKNOWN}'") + "::integer", self.text)
        return case([(f"{self.cell} IS NULL", self.position(None))], found)

    def gaps(self) -> list[Remark]:
        return [
            (f"{self.name} = {UNKNOWN}", self.message(f"but must be one of {self.column.allowed}")),
            *super().gaps(),
        ]


class NumberInput(SqlInput):
    """Reads a number in the site's unit, which for percentages may be a fraction."""

    type, expected = "float8", "a plain number"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.is_missing = f"{self.name} IS NULL"
        self.decimal = self.answers.get("decimal", ".")
        factor = 100 if yes_or_no(self.answers, PERCENT + self.column.name) else 1
        self.low, self.high = self.column.low / factor, self.column.high / factor
        self.sheet.found[PERCENT + self.column.name] = self.sheet.found[self.column.name]
        self.accepted = [bound / factor for bound in self.schema.accepted_range(self.column)]
        self.accepted[0] = max(self.accepted[0], -HUGE)
        if not self.schema.clamps:
            self.accepted[1] = min(self.accepted[1], HUGE)

    def parse(self, value: Any) -> float | None:
        return numbers.number(value, self.decimal)

    def resolved(self, value: Any) -> float:
        try:
            found = self.parse(self.mapped(value))
        except ValueError:
            found = UNREADABLE
        return math.nan if found is None else found

    def constant(self, value: Any) -> str:
        return number(self.resolved(value))

    def known_text(self, text: str, patterns: Iterable[tuple[str, str]] = ()) -> str:
        known = spellings([*self.mapped_values, *sorted(numbers.MISSING)])
        found = lookup(text, {key: self.resolved(key) for key in known}, case(patterns, f"'{UNREADABLE}'"))
        return f"nullif({found}::float8, 'NaN')"

    def replaced(self, value: str) -> str:
        """Apply the maps to a number, such as the code 999 for a missing value."""
        codes = {key: numbers.reading(key, self.decimal) for key in map(text_of_cell, self.mapped_values)}
        branches = [(number(code), self.constant(key)) for key, code in codes.items() if code is not None]
        return case(branches, f"nullif({value}, 'NaN')", value)

    def value(self) -> str:
        text = self.text if self.decimal == "." else f"translate({self.text}, ',.', '.,')"
        # A laboratory's "<0.5" is read as the limit.
        limit = (f"{text} ~ {literal(f'^ *[<>]=? *{NUMERAL} *$')}", f"ltrim({text}, '<>= ')")
        branches = [
            (f"{self.cell} IS NULL", self.constant(None)),
            *((condition, self.replaced(value)) for condition, value in self.source.numbers),
            (f"{text} ~ {literal(f'^ *{NUMERAL} *$')}", self.replaced(f"{text}::float8")),
        ]
        return case(branches, self.known_text(self.text, [limit] * self.schema.clamps))

    def outside(self, low: float, high: float) -> Remark:
        condition = f"{self.name} NOT BETWEEN {number(low)} AND {number(high)}"
        return condition, self.message(f"outside the range {self.column.allowed}")

    def refusals(self) -> list[Remark]:
        condition, message = self.outside(*self.accepted)
        unreadable = (f"{self.name} = {number(UNREADABLE)}", self.message(f"which is not {self.expected}"))
        return [(condition, case([unreadable], message)), *super().refusals()]

    def remarks(self) -> list[Remark]:
        limit = (f"{self.text} ~ '^ *[<>]'", self.message("which is read as the limit itself"))
        return [*self.gaps(), self.outside(self.low, self.high), limit]

    def clamped(self) -> str:
        """Return a finite number, also in a row that is refused."""
        low, high = (self.low, self.high) if self.schema.clamps else self.accepted
        return f"least(greatest({self.name}, {number(low)}), {number(high)})"


class DateInput(NumberInput):
    """Reads a date as its ordinal."""

    expected = "a date such as 2025-04-30"

    def parse(self, value: Any) -> float | None:
        return day_number(value, self.answers.get("date-order", "day"))

    def value(self) -> str:
        # JSON has dates in ISO format with any DateStyle.
        text = f"btrim(to_json({self.cell}) #>> '{{}}' COLLATE \"default\")"
        year, month, day = (f"substr({text}, {part})::integer" for part in ("1, 4", "6, 2", "9, 2"))
        # A cast would raise an error on 30 February.
        date = f"(make_date({year}, {month}, 1) + ({day} - 1))"
        ordinal = case([(f"date_part('day', {date}) = {day}", f"{date} - date '0001-01-01' + 1")], number(UNREADABLE))
        codes = ((literal(key), self.constant(key)) for key in spellings(self.mapped_values))
        branches = [
            (f"{self.cell} IS NULL", self.constant(None)),
            (f"{text} ~ {literal(ISO_DATE)}", case(codes, ordinal, f"replace({text}, 'T', ' ')")),
        ]
        return case(branches, self.known_text(text))


def input_class(column: Column) -> type[SqlInput]:
    return ClassInput if column.classes else DateInput if column.is_date else NumberInput
