"""Parses numbers in the formats of different locales."""

from __future__ import annotations

import math
import re
import unicodedata
from collections import Counter
from collections.abc import Mapping
from decimal import Decimal
from numbers import Real
from typing import Any

from ...errors import FederatedError
from ..sheet import Percent, Question, Sheet

# The spellings of a missing value in spreadsheets, R, SAS, SPSS, pandas and databases.
MISSING = {"", "-", ".", "?", "na", "n/a", "nan", "nat", "null", "none", "#n/a", "#null!", "<na>", "\\n"}
MISSING |= {"#div/0!", "#num!", "#ref!", "#value!"}
SPACES = re.compile(r"[\s'\u2019]")
# One separator followed by three digits is ambiguous: it marks either thousands or a fraction.
EITHER = re.compile(r"[+-]?[1-9]\d{0,2}([.,])\d{3}")

# Codes that are also clinical terms, such as CAD and INR, are left out.
CURRENCY = re.compile(
    r"(?:US|[ACRS]|AU|CA|HK|NZ|MX)?\$|[\u00a3\u00a5\u20a0-\u20c0]|USD|EUR|GBP|JPY|CHF|CNY|AUD|SEK|NOK|DKK|PLN|CZK"
    r"|kr\.?|z\u0142"
)
# The ways in which accounting programs write a negative amount.
NEGATIVE = re.compile(r"\(([\d.,]*\d)(%?)\)(%?)|([\d.,]*\d)-")


def reading(text: str, decimal: str) -> float | None:
    """Parse a number with `decimal` as the decimal separator, or return None."""
    other = "," if decimal == "." else "."
    # Grouped thousands never start with 0, so 0.125 is a fraction in every locale.
    whole = rf"\d+|[1-9]\d{{0,2}}(\{other}\d{{3}})+"
    if not re.fullmatch(rf"[+-]?({whole})?(\{decimal}\d*)?(e[+-]?\d+)?", text, re.IGNORECASE):
        return None
    try:
        return float(text.replace(other, "").replace(decimal, "."))
    except ValueError:
        return None


def bare(value: Any) -> str:
    return SPACES.sub("", unicodedata.normalize("NFKC", str(value))).replace("\u2212", "-")


def currency_of(value: Any) -> str:
    """Return the currency that stands before or after an amount, or "" if there is none."""
    text = bare(value).strip("()+-")
    match = CURRENCY.search(text)
    return match[0] if match and (match.start() == 0 or match.end() == len(text)) else ""


def numeral(value: Any) -> str:
    """Rewrite an amount such as $1,984.43, (375.98) or 875,83- without its currency, and with a leading sign."""
    text = bare(value)
    if currency := currency_of(text):
        text = text.replace(currency, "", 1)
        if text == "-":
            # Excel's accounting format shows zero as a dash.
            return "0"
    if match := NEGATIVE.fullmatch(text):
        return "-" + "".join(filter(None, match.groups()))
    # A price of 12,- has no cents, and is not negative.
    return re.sub(r"(?<=\d)[.,]-$", "", text)


def is_missing(value: Any) -> bool:
    return value is None or bare(value).lower() in MISSING


def is_number(value: Any) -> bool:
    """Return whether the value is a number with either decimal separator."""
    text = numeral(value).removesuffix("%")
    return any(reading(text, sign) is not None for sign in ".,")


def limit_of(value: Any) -> str | None:
    """Return the number in a laboratory result such as "<0.5" or ">= 60", or None."""
    limit = re.fullmatch("(?:[<>]=?|[\u2264\u2265])(.+)", bare(value))
    return limit[1] if limit and is_number(limit[1]) else None


def separated_numeral(cell: Any) -> str:
    """Return the numeral of a text that contains a decimal or thousands separator, and "" for any other cell."""
    return numeral(cell).removesuffix("%") if isinstance(cell, str) and ("." in cell or "," in cell) else ""


def decimal_sign(sheet: Sheet, ranges: Mapping[str, tuple[float, float]]) -> str:
    """Infer the decimal separator from the unambiguous numbers. Raise a Question if all are like 4,350.

    A column's range can confirm the separator that is usual for the file's delimiter. It never proves the other one,
    because a value may well be out of range.
    """
    if "decimal" in sheet.answers:
        answer = sheet.answers["decimal"]
        if answer not in (".", ","):
            raise FederatedError(f'the decimal separator must be "." or ",", but got "{answer}"')
        return answer
    # Spreadsheet programs delimit with semicolons in locales that use a decimal comma.
    usual = "," if sheet.separator == ";" else "."
    votes: Counter[str] = Counter()
    for column in ranges:
        for cell, count in sheet.cells(column).formats().counted():
            signs = [sign for sign in ".," if reading(separated_numeral(cell), sign) is not None]
            if len(signs) == 1:
                votes[signs[0]] += count
    if votes:
        return max(votes, key=lambda sign: (votes[sign], sign == usual))
    for column, (low, high) in ranges.items():
        refuse_ambiguous_numbers(sheet, column, low, high, usual)
    return usual


def refuse_ambiguous_numbers(sheet: Sheet, column: str, low: float, high: float, usual: str) -> None:
    """Raise a Question for the first number like 4,350 for which the range does not confirm the usual separator."""
    cells = sheet.cells(column)
    is_ambiguous = cells.formats().map(lambda cell: bool(EITHER.fullmatch(separated_numeral(cell))), bool)
    factors = cells.factors(is_ambiguous)
    for index, text in enumerate(map(separated_numeral, factors.values)):
        one, other = (reading(text, sign) or 0 for sign in ".,")
        if (low <= one <= high, low <= other <= high) != (usual == ".", usual == ","):
            line = sheet.lines[is_ambiguous][factors.first(index)]
            question = f'Line {line} has "{text}" in the column {column}. Does that mean {one:g} or {other:g}?'
            raise Question("decimal", question, [".", ","])


def number(value: Any, decimal: str, whole: float = 100) -> float | None:
    """Return a cell's number, or None if it is missing. Raise ValueError otherwise. `whole` is the value of 100%."""
    if isinstance(value, Percent):
        return round(value * whole, 12)
    if isinstance(value, (Real, Decimal)):
        # float() refuses a huge integer, but turns a huge Decimal into infinity.
        found = float(Decimal(value) if isinstance(value, int) else value)
        return None if math.isnan(found) else found
    if is_missing(value):
        return None
    text = numeral(value)
    parsed = reading(text.removesuffix("%"), decimal)
    if parsed is None:
        raise ValueError(f'"{value}" is not a number')
    return parsed / (100 / whole) if text.endswith("%") else parsed
