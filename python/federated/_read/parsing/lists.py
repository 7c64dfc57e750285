"""Parses lists and objects in the cells of a table."""

from __future__ import annotations

import ast
import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any


def parsed(cell: Any) -> Any:
    """Parse the list or object in a table's cell: JSON, or Python's notation as pandas writes it. Keep other cells."""
    if not isinstance(cell, str) or not cell.lstrip().startswith(("[", "{")):
        return cell
    with suppress(ValueError, RecursionError):
        return json.loads(cell, strict=False)
    with suppress(ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
        # NumPy prints no commas between the items of an array.
        value = ast.literal_eval(cell.strip().replace("}\n {", "}, {"))
        return json.loads(json.dumps(value))
    return cell


def label_list(labels: Iterable[Any]) -> str:
    """Write several labels as one cell."""
    return "; ".join(map(str, labels)) or "none"
