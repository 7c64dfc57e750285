"""Gives the cells of a DataFrame the values that they have in the Parquet file that it was read from."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

import numpy as np

from ..._read.values import Pairs, UuidBytes

# The keys that lead to a value within a cell. None stands for any item of a list or a map.
type Place = tuple[Any, ...]


def with_short_floats(frame: Any) -> Any:
    """Widen columns of 16 or 32 bits by their shortest form, so that 250000.1 does not become 250000.09375."""
    frame = frame.copy(deep=False)
    for index, dtype in enumerate(frame.dtypes):
        if dtype.kind == "f" and getattr(dtype, "itemsize", 8) < 8:
            numbers = frame.iloc[:, index].to_numpy(np.float32, na_value=np.nan)
            frame.isetitem(index, numbers.astype(str).astype(float))
    return frame


def records_of(frame: Any) -> list[dict[Any, Any]]:
    """Return the rows as dicts, with None for a missing value."""
    frame = with_short_floats(frame)
    records: list[dict[Any, Any]] = frame.astype(object).where(frame.notna(), None).to_dict("records")
    for name, column in frame.items():
        kind = getattr(column.dtype, "pyarrow_dtype", None)
        if "map<" in str(kind) or "arrow.json" in str(kind):
            for record, cell in zip(records, arrow_cells(column), strict=True):
                record[name] = cell
        elif getattr(kind, "extension_name", None) == "arrow.uuid":
            for record in records:
                record[name] = UuidBytes(record[name]) if isinstance(record[name], bytes) else record[name]
        elif places := {place for cell in column for place in places_of_maps(cell)}:
            for record in records:
                record[name] = with_pairs(record[name], places)
    return records


def arrow_cells(column: Any) -> list[Any]:
    import pyarrow

    from ..._read.arrow import values_of

    return values_of(pyarrow.array(column), is_exact=True)


def is_map(value: Any) -> bool:
    """Return whether a value is a map as pandas reads it from Parquet. A real list would be an array."""
    return isinstance(value, list) and all(isinstance(item, tuple) and len(item) == 2 for item in value)


def places_of_maps(value: Any, place: Place = ()) -> Iterator[Place]:
    """Yield the places of a cell's maps that have entries. Only these show that an empty list there is a map too."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from places_of_maps(item, (*place, key))
    elif is_map(value) and value:
        yield place
        for _, item in value:
            yield from places_of_maps(item, (*place, None))
    elif is_list(value):
        for item in value:
            yield from places_of_maps(item, (*place, None))


def with_pairs(value: Any, places: Collection[Place], place: Place = ()) -> Any:
    """Mark the maps at these places of a cell, as the reader of Parquet files does."""
    if isinstance(value, dict):
        return {key: with_pairs(item, places, (*place, key)) for key, item in value.items()}
    if place in places and is_map(value):
        return Pairs((key, with_pairs(item, places, (*place, None))) for key, item in value)
    if is_list(value):
        return [with_pairs(item, places, (*place, None)) for item in value]
    return value


def is_list(value: Any) -> bool:
    """Return whether a value is a list or an array that can hold maps."""
    return isinstance(value, list) or (isinstance(value, np.ndarray) and value.ndim == 1 and value.dtype == object)
