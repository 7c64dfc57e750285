"""Parses lists and objects as Python and NumPy print them, which is how pandas writes them to CSV and Excel."""

from __future__ import annotations

import ast
import math
import re
import warnings
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np

TOKEN = re.compile(
    r"""(?P<scalar>b?'(?:[^'\\]|\\.)*'|b?"(?:[^"\\]|\\.)*"|<\w+>|[-+]?[\w.]+(?:(?<=[\d.]e)[-+]\d+)?)|\S""", re.DOTALL
)
CONSTANTS: dict[str, Any] = {
    **dict.fromkeys(["nan", "NaT", "NA"]),
    **dict.fromkeys(["utc", "UTC"], UTC),
    "inf": math.inf,
    "True_": True,
    "False_": False,
}
NUMPY_SCALAR = re.compile(r"(u?int|float)\d+|str_|bytes_")


def array(items: Any, dtype: Any = None, shape: Any = None) -> Any:
    return np.array(items, "datetime64[us]").tolist() if str(dtype).startswith("datetime64") else items


def timestamp(text: str, tz: Any = None) -> datetime:
    return datetime.fromisoformat(text)


# A cell is never evaluated. Only these functions are called, and only with parsed values.
CONSTRUCTORS: dict[str, Callable[..., Any]] = {
    **{kind.__name__: kind for kind in (date, datetime, time, timedelta, timezone, Decimal, ZoneInfo)},
    "array": array,
    "Timestamp": timestamp,
    "datetime64": np.datetime64,
    "UUID": str,
}


def python_value(text: str) -> Any:
    """Parse a list or an object. Raise ValueError if the text is something else, or if NumPy has abbreviated it."""
    try:
        with warnings.catch_warnings():
            # Python would print a text with an unknown escape.
            warnings.simplefilter("ignore")
            root = ast.parse(with_commas(text), mode="eval").body
        if isinstance(root, (ast.List, ast.Dict)):
            return value_of(root)
    except (SyntaxError, TypeError, LookupError, ArithmeticError, OSError, RecursionError, MemoryError) as error:
        raise ValueError("not in Python's notation") from error
    raise ValueError("neither a list nor an object")


def with_commas(text: str) -> str:
    """Add the commas that NumPy omits between items. Python would read ['a' 'b'] as ['ab']."""
    parts, follows_value = [], False
    for token in TOKEN.finditer(text):
        if follows_value and (token["scalar"] or token[0] in "[{") and text[token.start() - 1].isspace():
            parts.append(",")
        parts.append(token[0].strip("<>") if token["scalar"] else token[0])
        follows_value = bool(token["scalar"]) or token[0] in ")]}"
    return " ".join(parts)


def value_of(node: ast.expr | None) -> Any:
    if isinstance(node, ast.Constant) and not isinstance(node.value, (type(...), complex)):
        return node.value
    if isinstance(node, (ast.List, ast.Tuple)):
        return [value_of(item) for item in node.elts]
    if isinstance(node, ast.Dict):
        return {value_of(key): value_of(item) for key, item in zip(node.keys, node.values, strict=True)}
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.USub):
        return -value_of(node.operand)
    if not isinstance(node, ast.Call):
        return CONSTANTS[name_of(node)]
    name, arguments = name_of(node.func), [value_of(argument) for argument in node.args]
    if NUMPY_SCALAR.fullmatch(name):
        return arguments[0]
    # A bare name can only be a dtype, such as object.
    options = [one for one in node.keywords if one.arg != "dtype" or not isinstance(one.value, ast.Name)]
    return CONSTRUCTORS[name](*arguments, **{one.arg or "": value_of(one.value) for one in options})


def name_of(node: ast.expr | None) -> str:
    """Return a name without its module, or "" for any other expression."""
    return node.id if isinstance(node, ast.Name) else node.attr if isinstance(node, ast.Attribute) else ""
