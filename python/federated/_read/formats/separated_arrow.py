"""Reads the bulk of a large delimited file with Arrow.

Arrow parses only the lines that are a well-formed record of the usual width. All others are split in Python, as in a
small file, so both ways give the same rows, notes and line numbers.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from ..._util.progress import progress
from ..arrow import ArrowTable, bytes_of, joined, table_of_texts, texts_of
from ..cells import Array
from ..sheet import store_table
from .decoding import INVALID, has_too_many_undecodable, without_undecodable
from .header import SheetBuilder
from .splitter import Splitter

ASCII_SPACES = " \t\n\v\f\r\x1c\x1d\x1e\x1f"


def read_remaining_lines(splitter: Splitter, builder: SheetBuilder, usual_width: int) -> None:
    """Add the lines of the splitter's window and all later ones to the builder's sheet, and store it as columns."""
    sheet, window = builder.sheet, splitter.window
    parts = [table_of_texts(sheet.rows, sheet.columns)]
    width = max(usual_width, builder.skipped + builder.width)
    max_rows = window.text.count("\n") + 1
    with progress("reading", len(window.text), window.position) as advance:
        # Lines that have not decoded are slow to split, so stop once it is certain that the file will be refused.
        while window.block and not has_too_many_undecodable(sheet, max_rows):
            start = window.position
            part, count = read_block(splitter, builder, width)
            parts.append(part)
            window.advance(count)
            advance(window.position - start)
    store_table(sheet, joined(parts))


def read_block(splitter: Splitter, builder: SheetBuilder, width: int) -> tuple[ArrowTable, int]:
    """Return the rows that begin in the window's ready lines, and the number of lines that they take."""
    sheet, window = builder.sheet, splitter.window
    columns, indexes = parse(window.block, splitter.separator, width)
    columns = [stripped(column) for column in columns[builder.skipped :]]
    filled = np.array([pc.binary_length(column).to_numpy() > 0 for column in columns])
    is_regular = np.zeros(window.ready, bool)
    is_regular[indexes] = filled.any(0) & ~filled[builder.width :].any(0)
    grid, spans = splitter.split(np.flatnonzero(~is_regular).tolist())
    # A line within a quoted cell may look like a record.
    for span in spans:
        is_regular[span.start : span.stop] = False
    is_kept = is_regular[indexes]
    builder.unnamed_positions.update(
        position
        for position in range(builder.width)
        if position not in builder.names and filled[position][is_kept].any()
    )
    regular = pa.table({name: columns[position] for position, name in builder.names.items()})
    regular = regular if is_kept.all() else regular.filter(is_kept)
    others = table_of_texts(without_undecodable(sheet, builder.rows_of(grid)), sheet.columns)
    table = joined([ArrowTable(regular, window.first_line + indexes[is_kept]), others])
    return table, max(window.ready, spans[-1].stop if spans else 0)


def stripped(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Remove what str.strip() does, in the fastest way that the column's characters allow."""
    data, _ = bytes_of(column.combine_chunks() if column.num_chunks != 1 else column.chunk(0))
    if data.max(initial=0) >= 0x80:
        return pc.utf8_trim_whitespace(column)
    return column if data.min(initial=0xFF) > ord(" ") else pc.ascii_trim(column, ASCII_SPACES)


def parse(block: str, separator: str, width: int) -> tuple[list[pa.ChunkedArray], Array]:
    """Return the columns of the well-formed lines that have this many cells, and the indexes of those lines."""
    names, refused, lines = [str(position) for position in range(width)], [], lines_of(block)
    indexes = np.flatnonzero(is_well_formed(lines, separator, has_quotes='"' in block))
    if not len(indexes):
        return [pa.chunked_array([], pa.string())] * width, indexes

    def refuse(row: Any) -> str:
        refused.append(row.number - 1)
        return "skip"

    data, _ = bytes_of(lines if len(indexes) == len(lines) else lines.take(indexes))
    table = csv.read_csv(
        pa.BufferReader(pa.py_buffer(data)),
        # With threads, a refused row has no number.
        csv.ReadOptions(column_names=names, use_threads=False, block_size=len(data) + 1),
        csv.ParseOptions(delimiter=separator, invalid_row_handler=refuse),
        csv.ConvertOptions(column_types=dict.fromkeys(names, pa.string()), check_utf8=False),
    )
    return table.columns, np.delete(indexes, refused)


def lines_of(block: str) -> pa.StringArray:
    """Return a block's lines with their newlines. A line with an invalid byte is returned empty."""
    try:
        encoded = block.encode()
    except UnicodeEncodeError:
        encoded = "\n".join("" if INVALID.search(line) else line for line in block.split("\n")).encode()
    data = np.frombuffer(encoded, np.uint8)
    return texts_of(data, np.concatenate([[0], np.flatnonzero(data == ord("\n")) + 1], dtype=np.int32))


def is_well_formed(lines: pa.StringArray, separator: str, has_quotes: bool) -> Array:
    """Return for each line whether Arrow and Python's csv module split it alike."""
    if not separator.isascii():
        return np.zeros(len(lines), bool)
    # Arrow would skip an empty line, and drop a byte order mark.
    result = pc.and_not(pc.greater(pc.binary_length(lines), 1), pc.starts_with(lines, "\ufeff"))
    if has_quotes or separator == " ":
        mark = rf"\x{ord(separator):02x}"
        # Python takes several spaces as one separator.
        cell = rf'(?:"(?:[^"\n]|"")*"|[^"{mark}\n]{"+" if separator == " " else "*"})'
        result = pc.and_(result, pc.match_substring_regex(lines, rf"^{cell}(?:{mark}{cell})*\n$"))
    return np.array(result)
