"""Stores a query's large result as Arrow columns."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from itertools import chain
from typing import Any

import numpy as np
import pyarrow as pa

from ..arrow import ArrowTable
from ..cells import Array, Row
from ..memory import require_memory


def table_of_objects(batches: Iterable[Sequence[Row]], names: Sequence[str]) -> ArrowTable:
    """Store rows whose columns each have one type, a batch at a time."""
    chunks: dict[str, list[pa.Array | list[Any]]] = {name: [] for name in names}
    lines: list[Array] = []
    for rows in batches:
        # Turning the columns into examples needs about as much again.
        require_memory(pa.total_allocated_bytes(), f"a query with more than {sum(map(len, lines)):,} rows")
        lines.append(np.array([line for line, _ in rows], np.int64))
        for name, stored in chunks.items():
            stored.append(exact_array([values[name] for _, values in rows]))
    all_lines, columns, objects = np.concatenate(lines), {}, {}
    for name, stored in chunks.items():
        if (column := unified(stored)) is None:
            objects[name] = [*chain.from_iterable(one if isinstance(one, list) else one.to_pylist() for one in stored)]
        columns[name] = pa.nulls(len(all_lines)) if column is None else column
    return ArrowTable(pa.table(columns), all_lines, objects)


def exact_array(cells: list[Any]) -> pa.Array | list[Any]:
    """Return the cells as an Arrow array if it would give equal values back, or else as they are."""
    kinds = set(map(type, cells)) - {type(None)}
    if len(kinds) <= 1 and kinds <= {bool, int, float, Decimal, str, date, datetime}:
        with contextlib.suppress(pa.ArrowException, OverflowError, TypeError):
            array = pa.array(cells)
            # A time zone's offset may change from row to row.
            return cells if getattr(array.type, "tz", None) else array
    return cells


def unified(chunks: Sequence[pa.Array | list[Any]]) -> pa.ChunkedArray | None:
    """Join arrays that differ at most in their number of decimal places, or in having only nulls."""
    arrays = [chunk for chunk in chunks if not isinstance(chunk, list)]
    kinds = {array.type.id for array in arrays} - {pa.null().id}
    if len(arrays) == len(chunks) and len(kinds) <= 1:
        with contextlib.suppress(pa.ArrowException):
            return pa.concat_tables((pa.table([one], [""]) for one in arrays), promote_options="permissive")[0]
    return None
