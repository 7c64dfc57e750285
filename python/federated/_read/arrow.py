"""Large tables as Arrow columns."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, compress
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from .cells import Array, Cells, Factors, Pairs, Row, Struct

DATE_AND_TIME = r"^([0-9A-Za-z./-]{6,11})(?:T|,? )\d\d?:\d\d.*"
ROWS_AT_ONCE = 10_000
# With at most so many distinct values, each can be interpreted in Python.
FEW_VALUES = 1000


@dataclass
class ArrowTable:
    """Rows as columns, and the line number of each row."""

    columns: pa.Table
    lines: Array
    # The cells of columns whose values Arrow cannot hold exactly, such as a query's JSON. In `columns` they are null.
    objects: dict[str, list[Any]] = field(default_factory=dict)
    # The labels that stand for some values, by column.
    labels: dict[str, dict[Any, str]] = field(default_factory=dict)
    # The columns that have been asked for, which remember their distinct values.
    known: dict[str, Cells] = field(default_factory=dict, init=False, repr=False)

    def cells(self, name: str) -> Cells:
        if name in self.objects:
            return Cells(self.objects[name])
        if name in self.labels:
            return LabeledCells(self.columns[name], self.labels[name])
        if name not in self.known:
            is_present = self.columns.schema.get_field_index(name) >= 0
            column = self.columns[name] if is_present else pa.chunked_array([pa.nulls(len(self.lines))])
            self.known[name] = Cells(values_of(column)) if pa.types.is_nested(column.type) else ArrowCells(column)
        return self.known[name]

    def rows(self, count: int | None = None) -> Iterator[Row]:
        """Yield the first rows, or all of them, as Python objects."""
        batches = self.columns.slice(0, count).to_batches(ROWS_AT_ONCE)
        for index, values in enumerate(chain.from_iterable(map(records_of, batches))):
            values.update((name, cells[index]) for name, cells in self.objects.items())
            values.update((name, labels.get(values[name], values[name])) for name, labels in self.labels.items())
            yield Row(int(self.lines[index]), values)

    def renamed(self, names: Sequence[str]) -> ArrowTable:
        new = dict(zip(self.columns.column_names, names, strict=True))
        objects = {new[name]: cells for name, cells in self.objects.items()}
        labels = {new[name]: by_code for name, by_code in self.labels.items()}
        return ArrowTable(self.columns.rename_columns(names), self.lines, objects, labels)

    def filtered(self, is_kept: Array) -> ArrowTable:
        objects = {name: list(compress(cells, is_kept)) for name, cells in self.objects.items()}
        return ArrowTable(self.columns.filter(is_kept), self.lines[is_kept], objects, self.labels)


def records_of(batch: pa.RecordBatch) -> Iterator[dict[str, Any]]:
    names = batch.column_names
    return (dict(zip(names, cells, strict=True)) for cells in zip(*map(values_of, batch.columns), strict=True))


def has_json(kind: pa.DataType) -> bool:
    """Return whether a type is Parquet's JSON, or contains it at any depth."""
    return "extension<arrow.json>" in str(kind)


def has_objects(kind: pa.DataType) -> bool:
    return has_json(kind) or bool(re.search("map<|struct<", str(kind)))


def values_of(column: pa.Array | pa.ChunkedArray, is_exact: bool = False) -> list[Any]:
    """Return a column's cells as JSON Lines would have them.

    A struct has the fields of all rows, so its null fields count as absent. With `is_exact`, structs and maps stay as
    they are stored, in marked classes, because a declared task's schema decides which of their nulls are real.
    """
    cells: list[Any] = column.to_pylist()
    if not has_objects(column.type):
        return cells
    convert = converter(column.type, is_exact)
    return [convert(cell) for cell in cells]


def converter(kind: pa.DataType, is_exact: bool) -> Callable[[Any], Any]:
    """Return the function that converts one value. Inspecting the type for each value would be several times slower."""
    if not has_objects(kind):
        return lambda value: value
    if isinstance(kind, pa.JsonType):
        return json_value
    if isinstance(kind, pa.BaseExtensionType):
        return converter(kind.storage_type, is_exact)
    if pa.types.is_struct(kind):
        fields = {one.name: converter(one.type, is_exact) for one in kind}
        if is_exact:
            return lambda value: value and Struct({key: fields[key](item) for key, item in value.items()})
        return lambda value: value and {key: fields[key](item) for key, item in value.items() if item is not None}
    convert = converter(kind.item_type if pa.types.is_map(kind) else kind.value_type, is_exact)
    if not pa.types.is_map(kind):
        return lambda items: items and [convert(item) for item in items]
    if is_exact:
        return lambda pairs: None if pairs is None else Pairs((key, convert(item)) for key, item in pairs)
    return lambda pairs: None if pairs is None else {str(key): convert(item) for key, item in pairs}


def json_value(text: str | None) -> Any:
    """Parse a value of the type JSON. No writer has to validate it, so an invalid one stays a text."""
    with suppress(ValueError, RecursionError):
        return text and json.loads(text)
    return text


def table_of_texts(rows: Sequence[Row], names: Sequence[str]) -> ArrowTable:
    columns = {name: pa.array([values[name] for _, values in rows], pa.string()) for name in names}
    return ArrowTable(pa.table(columns), np.array([line for line, _ in rows], np.int64))


def joined(parts: Sequence[ArrowTable]) -> ArrowTable:
    """Return the rows of all parts, ordered by line. The cells are copied only if the parts interleave."""
    columns, lines = pa.concat_tables(part.columns for part in parts), np.concatenate([part.lines for part in parts])
    if (lines[1:] > lines[:-1]).all():
        return ArrowTable(columns, lines)
    order = np.argsort(lines, kind="stable")
    return ArrowTable(columns.take(order), lines[order])


class ArrowCells(Cells):
    def __init__(self, column: pa.ChunkedArray) -> None:
        super().__init__(column)
        self.column = column
        self.is_text = pa.types.is_string(column.type)
        self.few_factors: Factors | None = None

    def factors(self, where: Array | None = None) -> Factors:
        if where is not None:
            return factors_of(self.column.filter(where))
        factors = self.few_factors or factors_of(self.column)
        self.few_factors = factors if len(factors.values) <= FEW_VALUES else None
        return factors

    def formats(self) -> Factors:
        if self.few_factors:
            return self.few_factors
        if self.is_text:
            return self.text_formats
        if self.is_number:
            return factors_of(pc.if_else(pc.is_null(self.column, nan_is_null=True), None, 1))
        return self.factors()

    @property
    def is_number(self) -> bool:
        return any(test(self.column.type) for test in (pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal))

    @cached_property
    def text_formats(self) -> Factors:
        return factors_of(pa.chunked_array(map(format_of, self.column.chunks), pa.string()))

    def numbers(self, parse: Callable[[str], float], decimal: str) -> Array:
        if self.is_number:
            # Arrow's own conversion of a decimal is not correctly rounded.
            exact = self.column.cast(pa.string()) if pa.types.is_decimal(self.column.type) else self.column
            # Without a copy, a column that has no nulls would be read-only.
            numbers: Array = exact.cast(pa.float64(), safe=False).to_numpy().copy()
            return numbers
        if not self.is_text:
            return super().numbers(parse, decimal)
        numbers, start = self.text_formats.map(lambda text: sign_of(text, parse, decimal), np.float64), 0
        for chunk in self.column.chunks:
            part = numbers[start : start + len(chunk)]
            is_plain = ~np.isnan(part)
            if is_plain.all():
                part *= magnitudes(chunk, decimal)
            else:
                part[is_plain] *= magnitudes(chunk.filter(is_plain), decimal)
            start += len(chunk)
        return numbers

    def without_times(self) -> Cells:
        if pa.types.is_timestamp(self.column.type):
            return ArrowCells(self.column.cast(pa.date32()))
        return ArrowCells(pc.replace_substring_regex(self.column, DATE_AND_TIME, r"\1")) if self.is_text else self


class LabeledCells(ArrowCells):
    """A column of codes. A cell is its code's label, if there is one."""

    def __init__(self, column: pa.ChunkedArray, labels: Mapping[Any, str]) -> None:
        super().__init__(column)
        self.labels = labels

    def factors(self, where: Array | None = None) -> Factors:
        factors = super().factors(where)
        return Factors([self.labels.get(value, value) for value in factors.values], factors.codes)

    def numbers(self, parse: Callable[[str], float], decimal: str) -> Array:
        if not self.is_number:
            return np.full(len(self), np.nan)
        numbers = super().numbers(parse, decimal)
        numbers[np.isin(numbers, list(self.labels))] = np.nan
        return numbers


def factors_of(column: pa.ChunkedArray) -> Factors:
    if column.null_count == len(column):
        return Factors([None] * bool(len(column)), np.zeros(len(column), np.int32))
    chunks = pc.dictionary_encode(column, null_encoding="encode").chunks
    values, indexes = chunks[-1].dictionary.to_pylist(), [chunk.indices.to_numpy() for chunk in chunks]
    return Factors(values, np.concatenate(indexes, dtype=np.min_scalar_type(len(values)), casting="unsafe"))


def bytes_of(texts: pa.StringArray) -> tuple[Array, Array]:
    """Return the bytes of all texts, and the offset of each text followed by the end of the last."""
    _, offsets, data = texts.buffers()
    starts = np.frombuffer(offsets, np.int32)[texts.offset : texts.offset + len(texts) + 1]
    return np.frombuffer(data or b"", np.uint8)[starts[0] : starts[-1]], starts - starts[0]


def texts_of(data: Array, starts: Array) -> pa.StringArray:
    return pa.StringArray.from_buffers(len(starts) - 1, pa.py_buffer(starts), pa.py_buffer(data))


def is_digit(data: Array) -> Array:
    digits: Array = (data >= ord("0")) & (data <= ord("9"))
    return digits


def format_of(texts: pa.StringArray) -> pa.StringArray:
    """Replace each digit by 1, so that a million amounts have a few dozen formats.

    A leading zero stays, because 0.125 is a fraction in every locale, whereas 1.125 may not be.
    """
    data, starts = bytes_of(texts.fill_null(""))
    digits = is_digit(data)
    follows_digit = np.concatenate([[False], digits])
    follows_digit[starts] = False
    is_replaced = digits & (follows_digit[:-1] | (data != ord("0")))
    # Arithmetic is several times as fast as np.where(). It may wrap around, which does no harm.
    return texts_of(data - is_replaced * (data - np.uint8(ord("1"))), starts)


def sign_of(text: str, parse: Callable[[str], float], decimal: str) -> float:
    """Return 1 or -1 if a number of this format is its digits and decimal separator with that sign, or else NaN."""
    digits, number = re.sub(f"[^0-9{decimal}]", "", text).replace(decimal, "."), parse(text)
    is_plain = re.fullmatch(r"\d+\.?\d*|\.\d+", digits) and float(digits) == abs(number)
    return math.copysign(1, number) if is_plain else math.nan


def magnitudes(texts: pa.StringArray, decimal: str) -> Array:
    """Parse the digits and the decimal separator of each text, and ignore its other characters."""
    if not len(texts):
        return np.empty(0)
    data, starts = bytes_of(texts)
    is_point = data == ord(decimal)
    is_kept = is_digit(data) | is_point
    if decimal != ".":
        data = np.where(is_point, np.uint8(ord(".")), data)
    if not is_kept.all():
        dropped = np.flatnonzero(~is_kept)
        data, starts = data[is_kept], (starts - np.searchsorted(dropped, starts)).astype(np.int32)
    numbers: Array = texts_of(data, starts).cast(pa.float64()).to_numpy()
    return numbers
