"""Writes a value in one way, whatever its source: for training, prompts, scores and the answers' file."""

from __future__ import annotations

import json
import math
import unicodedata
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

import numpy as np

from .cells import Pairs as Pairs
from .cells import Struct as Struct
from .parsing.python_notation import python_value
from .sheet import Percent, text_of_cell
from .white_space import as_written

# Databases export a missing value so. Other words, such as N/A and null, can be real answers.
NULLS = ("", "NULL", "\\N")
# A number with this many characters that is exactly a 32-bit float has been widened from one.
WIDENED_LENGTH = 13
FLOAT32_MAX_EXACT = 2**24
# The most characters of a cell or a message that a chat model is given. That is about 250,000 tokens.
MAX_CELL_LENGTH = 1_000_000
# Under this prefix, a row has the form of a cell that a declared task's split hashes, if the task reads another.
KEY_PREFIX = "\0key "


class UuidBytes(bytes):
    """Holds a Parquet UUID. It remains the bytes by which sites have split their rows and named their tenants."""


class WallClock(datetime):
    """Remembers the time zone of a Parquet timestamp, which other recipes read without it."""

    aware: datetime


def cell_text(cell: Any, is_json: bool = False, keys: Sequence[str] = ()) -> str:
    """Write a cell as the model sees it, or return "" for a missing value.

    Text stays as it is written, unless its column `is_json`. There the result is always valid JSON.
    """
    try:
        value = normalised(decoded(cell) if is_json else as_written(cell), keys, is_nested=False)
    except RecursionError:
        # JSON's parser accepts deeper nesting than Python's functions do.
        value = cell if isinstance(cell, str) else json.dumps(cell, ensure_ascii=False, default=str)
    if value is None or (isinstance(value, str) and value.strip() in NULLS):
        return ""
    if isinstance(value, (dict, list)):
        return json.dumps(value, ensure_ascii=False)
    # A CSV file cannot tell a number or a Boolean from its text.
    return json_text(str(value)) if is_json else str(value)


def json_text(value: Any, keys: Sequence[str] = ()) -> str:
    """Write a value as JSON. The top-level keys in `keys` come first, in that order, and all others are sorted."""
    return json.dumps(normalised(value, keys), ensure_ascii=False)


def decoded(cell: Any) -> Any:
    """Return the value that a text spells in JSON or in Python's notation. Keep other texts, and other cells."""
    cell = as_written(cell)
    if not isinstance(cell, str):
        return dict(cell) if isinstance(cell, Pairs) else cell
    text = cell.strip()
    if text.startswith(("[", "{", '"')) or text == "null":
        with suppress(ValueError, RecursionError):
            return json.loads(text, strict=False)
    if text.startswith(("[", "{")):
        with suppress(ValueError):
            return python_value(text)
    return cell


def normalised(value: Any, keys: Sequence[str] = (), is_nested: bool = True, keeps_nulls: bool = False) -> Any:
    """Convert a value to JSON's types, without what formats disagree on, such as null fields and the order of keys."""
    if isinstance(value, (np.ndarray, np.generic)):
        value = (value.astype(f"{value.dtype.kind}8[us]") if value.dtype.kind in "mM" else value).tolist()
    if isinstance(value, (Mapping, Pairs)):
        fields = {str(normalised(key)): normalised(item, keeps_nulls=keeps_nulls) for key, item in dict(value).items()}
        if keeps_nulls:
            return Struct(fields) if isinstance(value, Struct) else fields
        names = [*(key for key in keys if key in fields), *sorted(fields.keys() - set(keys))]
        return {name: fields[name] for name in names if fields[name] is not None}
    if isinstance(value, (list, tuple)):
        return [normalised(item, keeps_nulls=keeps_nulls) for item in value]
    if value is None or type(value).__name__ in ("NAType", "NaTType"):
        return None
    if isinstance(value, int):
        return value
    if isinstance(value, (float, Decimal)) and not isinstance(value, Percent):
        return number(value, is_nested)
    # The reader of CSV files changes these characters too.
    text = scalar_text(value, is_nested).replace("\0", "").replace("\r\n", "\n").replace("\r", "\n")
    return unicodedata.normalize("NFC", text)


def number(value: float | Decimal, is_nested: bool) -> int | float | str | None:
    """Return the shortest form of a number. JSON has no infinity, which PostgreSQL writes as a string."""
    if not (exact := Decimal(str(value))).is_finite():
        return None if exact.is_nan() else str(exact) if is_nested else str(float(exact))
    if math.isinf(rounded := float(exact)):
        return str(exact)
    if exact == int(exact):
        return int(exact)
    if not is_nested and Decimal(str(rounded)) != exact:
        return f"{exact:f}".rstrip("0")
    may_be_widened = len(str(rounded)) >= WIDENED_LENGTH and abs(rounded) < FLOAT32_MAX_EXACT
    if may_be_widened and float(np.float32(rounded)) == rounded:
        return float(str(np.float32(rounded)))
    return int(rounded) if rounded.is_integer() else rounded


def scalar_text(value: Any, is_nested: bool) -> str:
    """Write a time as PostgreSQL does inside JSON, and in a cell of its own as pandas does in a CSV file."""
    value = getattr(value, "aware", value) if isinstance(value, WallClock) else value
    if isinstance(value, datetime):
        # Excel cannot tell midnight from a date.
        is_day = not is_nested and value.tzinfo is None and value.time() == time()
        return date.isoformat(value) if is_day else datetime.isoformat(value, "T" if is_nested else " ")
    if isinstance(value, timedelta):
        return f"{value.days} days {(datetime.min + timedelta(0, value.seconds, value.microseconds)).time()}"
    if isinstance(value, UuidBytes):
        return str(UUID(bytes=value))
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace")
    return text_of_cell(value)
