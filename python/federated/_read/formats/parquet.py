"""Reads a Parquet file, or a folder of them as Spark and pandas write it."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import unquote

import pyarrow as pa
from pyarrow import parquet

from ...errors import FederatedError
from ..folders import table_parts
from ..memory import BYTES_PER_TYPED_CELL, require_memory

# These mark a folder whose files are not simply the table's rows.
MARKERS = {"_delta_log": "a Delta table", ".hoodie": "a Hudi table", "_temporary": "an unfinished export"}


def parquet_file(content: bytes, path: Path) -> pa.Table:
    # In nanoseconds, Spark's timestamps wrap around after the year 2262.
    options = {"page_checksum_verification": True, "coerce_int96_timestamp_unit": "us"}
    file = parquet.ParquetFile(pa.BufferReader(content), **options)
    rows, width = file.metadata.num_rows, file.metadata.num_columns
    require_memory(BYTES_PER_TYPED_CELL * rows * width, f'"{path}" with {rows:,} rows of {width:,} columns')
    if len(table := file.read()) < rows:
        raise ValueError(f"it has only {len(table):,} of its {rows:,} rows")
    return table


def parquet_folder(folder: Path) -> pa.Table:
    """Join the parts. A subfolder such as year=2024 adds a column."""
    for name, kind in MARKERS.items():
        if (folder / name).exists():
            raise FederatedError(f'"{folder}" is {kind}, which may have stale rows or lack some; export it as Parquet')
    tables = []
    for path in table_parts(folder):
        try:
            table = parquet_file(path.read_bytes(), path)
        except (OSError, ValueError) as error:
            raise ValueError(f"{path.relative_to(folder)}: {error}") from None
        for key, sign, value in (unquote(part).partition("=") for part in path.parent.relative_to(folder).parts):
            if sign and key not in table.column_names:
                cell = pa.scalar(None if value == "__HIVE_DEFAULT_PARTITION__" else value, pa.string())
                table = table.append_column(key, pa.repeat(cell, len(table)))
        tables.append(table)
    is_uniform = all(table.schema == tables[0].schema for table in tables)
    return pa.concat_tables(tables, promote_options="none" if is_uniform else "permissive")
