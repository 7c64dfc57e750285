"""Numbers as they are typed in any country."""

from __future__ import annotations

import math
import re
import unicodedata
from collections import Counter
from collections.abc import Iterator, Mapping
from decimal import Decimal
from numbers import Real
from typing import Any

from ..errors import FederatedError
from .sheet import Percent, Question, Sheet

# As spreadsheets, R, SAS, SPSS, pandas and databases write a missing value.
MISSING = {"", "-", ".", "?", "na", "n/a", "nan", "nat", "null", "none", "#n/a", "#null!", "<na>", "\\n"}
MISSING |= {"#div/0!", "#num!", "#ref!", "#value!"}
SPACES = re.compile(r"[\s'\u2019]")
# One sign and three digits after it: thousands or thousandths.
EITHER = re.compile(r"[+-]?[1-9]\d{0,2}([.,])\d{3}")


def reading(text: str, decimal: str) -> float | None:
    """The number, if the text is one where that sign begins the fraction."""
    other = "," if decimal == "." else "."
    # No thousands begin with 0: 0.125 is an eighth in any country.
    whole = rf"\d+|[1-9]\d{{0,2}}(\{other}\d{{3}})+"
    if not re.fullmatch(rf"[+-]?({whole})?(\{decimal}\d*)?(e[+-]?\d+)?", text, re.IGNORECASE):
        return None
    try:
        return float(text.replace(other, "").replace(decimal, "."))
    except ValueError:
        return None


def bare(value: Any) -> str:
    return SPACES.sub("", unicodedata.normalize("NFKC", str(value))).replace("\u2212", "-")


def is_missing(value: Any) -> bool:
    return value is None or bare(value).lower() in MISSING


def is_number(value: Any) -> bool:
    """With either decimal sign."""
    return any(reading(bare(value).removesuffix("%"), sign) is not None for sign in ".,")


def limit_of(value: Any) -> str | None:
    """The number in a laboratory result such as "<0.5" or ">= 60"."""
    limit = re.fullmatch("(?:[<>]=?|[\u2264\u2265])(.+)", bare(value))
    return limit[1] if limit and is_number(limit[1]) else None


def texts(sheet: Sheet, column: str) -> Iterator[tuple[int, str]]:
    """The cells that contain a decimal sign or a thousands separator."""
    for line, values in sheet.rows:
        cell = values.get(column)
        if isinstance(cell, str) and ("." in cell or "," in cell):
            yield line, bare(cell).removesuffix("%")


def decimal_sign(sheet: Sheet, ranges: Mapping[str, tuple[float, float]]) -> str:
    """The sign that the file's unambiguous numbers use. If it has only numbers like 4,350, its owner is asked.

    A range can confirm the sign that is usual with the file's separator. It never proves the other sign, because a
    value may well be outside its range.
    """
    if "decimal" in sheet.answers:
        answer = sheet.answers["decimal"]
        if answer not in (".", ","):
            raise FederatedError(f'the decimal separator must be "." or ",", but got "{answer}"')
        return answer
    # Spreadsheets separate by semicolons where the comma is in the numbers.
    usual = "," if sheet.separator == ";" else "."
    proofs: Counter[str] = Counter()
    doubt = None
    for column, (low, high) in ranges.items():
        for line, text in texts(sheet, column):
            values = {sign: value for sign in ".," if (value := reading(text, sign)) is not None}
            if len(values) == 1:
                proofs.update(values.keys())
            elif EITHER.fullmatch(text) and [sign for sign in values if low <= values[sign] <= high] != [usual]:
                doubt = doubt or (line, column, text)
    if proofs:
        return max(proofs, key=lambda sign: (proofs[sign], sign == usual))
    if doubt:
        line, column, text = doubt
        one, other = (f"{reading(text, sign):g}" for sign in ".,")
        raise Question(
            "decimal", f'Line {line} has "{text}" in the column {column}. Does that mean {one} or {other}?', [".", ","]
        )
    return usual


def number(value: Any, decimal: str, whole: float = 100) -> float | None:
    """A cell's number; None where it is empty. ValueError if it is something else. `whole` is the value of 100%."""
    if isinstance(value, Percent):
        return round(value * whole, 12)
    if isinstance(value, (Real, Decimal)):
        return None if math.isnan(value) else float(value)
    if is_missing(value):
        return None
    text = bare(value)
    found = reading(text.removesuffix("%"), decimal)
    if found is None:
        raise ValueError(f'"{value}" is not a number')
    return found / (100 / whole) if text.endswith("%") else found
