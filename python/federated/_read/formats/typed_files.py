"""Reads files whose columns have types: Parquet, SPSS, Stata and SAS. Line 1 is the first row of such a file.

Dates and times are converted here, because pyreadstat would fail on a whole file for one impossible date, and would
drop the days of a duration.
"""

from __future__ import annotations

import io
import re
from collections import Counter
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timezone
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ...errors import FederatedError
from ..arrow import ArrowTable, has_json, has_objects, values_of
from ..sheet import Sheet, store_table, text_of_cell
from ..values import KEY_PREFIX, UuidBytes, WallClock
from ..white_space import INDENTATION, trimmed
from .archives import PARQUET, SAS, SAS_TRANSPORT, SPSS, STATA
from .header import add_columns
from .parquet import parquet_file, parquet_folder
from .separated import SAMPLE_ROWS

READSTAT_FUNCTIONS = {SPSS: "read_sav", STATA: "read_dta", SAS: "read_sas7bdat", SAS_TRANSPORT: "read_xport"}
# pyreadstat returns a Python object for each cell, so it reads only this many at a time.
CHUNK_CELLS = 2**23
TRANSPORT_RECORD = 80
IMPOSSIBLE = "beyond the years 1 to 9999"

# The label of each code, by column.
Labels = dict[str, dict[Any, str]]

DAY = 86_400 * 10**6
# This is far beyond the year 9999, and fits 64 bits.
MAX_MICROSECONDS = 4e18


def typed_file(kind: str, content: bytes, path: Path, answers: Mapping[str, str], keeps_space: bool = False) -> Sheet:
    sheet, labels = Sheet([], [], answers), Labels()
    try:
        if kind == PARQUET:
            table = parquet_folder(path) if path.is_dir() else parquet_file(content, path)
        else:
            table, labels = statistical_file(kind, content, path, sheet)
        table.validate(full=True)
        impossible = list(map(impossible_dates, table.columns))
        columns = [
            normalized(own if bad is None else pc.if_else(bad, None, own))
            for own, bad in zip(table.columns, impossible, strict=True)
        ]
    except MemoryError:
        raise
    except (pa.ArrowException, OSError, ValueError, OverflowError) as error:
        advice = "Copy or export it again"
        if kind != PARQUET and (isinstance(error, UnicodeError) or re.search("encoding|character set", str(error))):
            advice = "Name its encoding, as in --answer encoding=cp1252"
        raise FederatedError(f'"{path}" is {kind}, but cannot be read: {str(error).strip(" .")}. {advice}') from None
    # pyreadstat renames the second of two equal names.
    titles = [name if kind == PARQUET else re.sub(r"_duplicated\d+$", "", name) for name in table.column_names]
    add_columns(sheet, [name.strip() or f"column {number}" for number, name in enumerate(titles, 1)])
    labels = {new: labels[old] for old, new in zip(table.column_names, sheet.columns, strict=True) if old in labels}
    sheet.codes = {name: {label: code for code, label in sorted(labels[name].items())} for name in labels}
    store_table(
        sheet, stored := ArrowTable(pa.table(columns, sheet.columns), np.arange(1, len(table) + 1), labels=labels)
    )
    for name, raw, column, bad in zip(sheet.columns, table.columns, columns, impossible, strict=True):
        if bad is not None:
            stored.objects[name] = np.where(bad.to_numpy(), IMPOSSIBLE, np.array(column.to_pylist(), object)).tolist()
        elif has_json(raw.type) or (keeps_space and has_objects(raw.type)):
            stored.objects[name] = values_of(raw, is_exact=keeps_space)
            if keeps_space and has_json(raw.type):
                # A declared task's split hashes a cell as its file spells it.
                stored.objects[KEY_PREFIX + name] = raw.to_pylist()
            continue
        elif keeps_space and getattr(raw.type, "tz", None):
            stored.objects[name] = wall_clocks(raw, column)
        elif keeps_space and getattr(raw.type, "extension_name", None) == "arrow.uuid":
            stored.objects[name] = [cell and UuidBytes(cell) for cell in column.to_pylist()]
        if pa.types.is_dictionary(raw.type) and raw.num_chunks:
            sheet.orders[name] = raw.chunk(0).dictionary.to_pylist() * raw.type.ordered
        if column.type == pa.string() and name not in labels:
            texts = raw.cast(pa.string())
            if keeps_space:
                stored.objects[name] = [text and trimmed(text) for text in texts.to_pylist()]
            elif pc.any(pc.match_substring_regex(texts[:SAMPLE_ROWS], INDENTATION)).as_py():
                sheet.unindented.add(name)
    return sheet


def wall_clocks(raw: pa.ChunkedArray, column: pa.ChunkedArray) -> list[Any]:
    """Return the timestamps of a normalized column in a subclass that remembers their time zone."""
    cells = [local and WallClock.combine(local.date(), local.time()) for local in column.to_pylist()]
    moments = raw.cast(pa.timestamp("us", raw.type.tz), safe=False).cast(pa.timestamp("us")).to_pylist()
    for cell, utc in zip(cells, moments, strict=True):
        if cell:
            cell.aware = datetime.combine(cell.date(), cell.time(), timezone(cell - utc))
    return cells


def impossible_dates(column: pa.ChunkedArray) -> pa.ChunkedArray | None:
    """Return a mask of the dates and durations that Python cannot represent, or None if there are none."""
    kind = column.type
    if not (pa.types.is_date(kind) or pa.types.is_timestamp(kind) or pa.types.is_duration(kind)):
        return None
    per_day = 86400 * 1000 ** ("s", "ms", "us", "ns").index(getattr(kind, "unit", "ms"))
    days = column.cast(pa.int32()) if kind == pa.date32() else pc.divide(column.cast(pa.int64()), per_day)
    # A time zone can move a moment to the next day.
    first, last = ((day - date(1970, 1, 1)).days for day in (date.min, date.max))
    margin = bool(getattr(kind, "tz", None))
    mask = pc.or_(pc.less(days, first + margin), pc.greater(days, last - margin)).fill_null(False)
    return mask if pc.any(mask).as_py() else None


def normalized(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Convert a column to one of the few types that ArrowCells knows, with the values that a CSV export would show."""
    kind = column.type
    if isinstance(kind, pa.BaseExtensionType):
        return normalized(pa.chunked_array([chunk.storage for chunk in column.chunks], kind.storage_type))
    if pa.types.is_dictionary(kind):
        return normalized(column.cast(kind.value_type))
    if pa.types.is_floating(kind):
        # The 32-bit number 0.1 must not become 0.10000000149.
        exact = column if kind == pa.float64() else column.cast(pa.float32()).cast(pa.string()).cast(pa.float64())
        return pc.if_else(pc.is_nan(exact), None, exact)
    if pa.types.is_duration(kind):
        return column.cast(pa.duration("us"), safe=False)
    if pa.types.is_timestamp(kind):
        # Python's datetime has no nanoseconds.
        return (local_times(column) if kind.tz else column).cast(pa.timestamp("us"), safe=False)
    if kind in (pa.string(), pa.large_string(), pa.string_view(), pa.binary(), pa.large_binary()):
        try:
            # Hive and Impala store text as binary.
            return pc.utf8_trim_whitespace(column.cast(pa.string()))
        except pa.ArrowInvalid:
            return column
    return column


def local_times(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Convert timestamps to the wall-clock time of the column's time zone."""
    kind = column.type
    if not kind.tz.startswith(("+", "-")):
        return pc.local_timestamp(column)
    # Older versions of pyarrow support only named time zones.
    offset = pa.scalar(datetime.strptime(kind.tz, "%z").utcoffset(), pa.duration("s"))
    return pc.add_checked(column.cast(pa.timestamp(kind.unit)), offset)


def statistical_file(kind: str, content: bytes, path: Path, sheet: Sheet) -> tuple[pa.Table, Labels]:
    """Return the codes and their labels. Codes that the file declares as missing are null."""
    import pyreadstat

    def read(**options: Any) -> Any:
        function = getattr(pyreadstat, READSTAT_FUNCTIONS[kind])
        try:
            return function(
                io.BytesIO(content), output_format="dict", encoding=sheet.answers.get("encoding"), **options
            )
        except (pyreadstat.ReadstatError, pyreadstat.PyreadstatError) as error:
            raise ValueError(str(error)) from None

    # The library does not miss the end of a Stata file, which has its labels and long texts.
    is_cut = content.startswith(b"<stata_dta>") and b"</stata_dta>" not in content[-1024:]
    if is_cut or (kind == SAS_TRANSPORT and len(content) % TRANSPORT_RECORD):
        raise ValueError("it is incomplete")
    about = read(metadataonly=True)[1]
    if kind == SAS_TRANSPORT:
        check_transport(content, sum(about.variable_storage_width.values()))
    size = max(1, CHUNK_CELLS // max(1, len(about.column_names)))
    chunks: list[pa.Table] = []
    types = {name: pa.float32() for name, stored in about.readstat_variable_types.items() if stored == "float"}
    while not chunks or len(chunks[-1]) == size:
        columns = read(row_offset=size * len(chunks), row_limit=size, disable_datetime_conversion=True)[0]
        chunks.append(pa.table({name: array_of(cells, types.get(name)) for name, cells in columns.items()}))
    table = with_dates(pa.concat_tables(chunks, promote_options="default"), kind, about, read)
    if (about.number_rows or 0) > 0 and about.number_rows != len(table):
        sheet.warn(f'"{path}" declares {about.number_rows:,} rows, but has {len(table):,}. Is it complete?')
    labels = catalog_labels(about, path, sheet) if kind in (SAS, SAS_TRANSPORT) else about.variable_value_labels
    return table, {name: usable for name in labels if (usable := distinct(labels[name], table[name].type))}


def check_transport(content: bytes, row_bytes: int) -> None:
    """Refuse a cut file and one with several tables. The library reads all bytes after the first header as rows."""
    headers = list(re.finditer(rb"HEADER RECORD\*{7}OBS(?:V8|  ) {3}HEADER RECORD!{7}([ \d]{15})", content))
    if len(headers) > 1:
        raise ValueError(f"it has {len(headers)} data sets instead of one")
    rows, rest = divmod(len(content) - headers[0].start() - TRANSPORT_RECORD, row_bytes or 1) if headers else (0, 0)
    is_cut = rest >= TRANSPORT_RECORD or content[len(content) - rest :].strip(b" ")
    if not headers or is_cut or rows < int(headers[0][1].strip() or 0):
        raise ValueError("it is incomplete")


def with_dates(table: pa.Table, kind: str, about: Any, read: Callable[..., Any]) -> pa.Table:
    """Convert the columns of dates and times. One cell of each format shows what the library takes it for."""
    meanings: dict[str, type] = {}
    columns = dict(zip(table.column_names, table.columns, strict=True))
    for name, column in columns.items():
        style = about.original_variable_types.get(name)
        if not style or pa.types.is_string(column.type) or column.null_count == len(column):
            continue
        if style not in meanings:
            values = np.abs(column.to_numpy().astype(float))
            row = int(np.argmax(values <= np.nanmedian(values)))
            try:
                cells = read(usecols=[name], row_offset=row, row_limit=1, **date_formats(about))[0]
                meanings[style] = type(cells.get(name, [None])[0])
            except OverflowError:
                meanings[style] = date
        if meanings[style] in (date, datetime, time):
            columns[name] = converted_dates(column, kind, meanings[style], style.startswith("DTIME"))
    return pa.table(columns)


def date_formats(about: Any) -> dict[str, list[str]]:
    """Return the file's Stata date formats as options of pyreadstat, which knows only the most common ones."""
    formats = set(filter(None, about.original_variable_types.values()))
    return {
        "extra_date_formats": [name for name in formats if name.startswith(("%td", "%-td", "%d"))],
        "extra_datetime_formats": [name for name in formats if name.lower().startswith("%tc") and "Y" in name],
    }


def array_of(cells: list[Any], float_type: pa.DataType | None) -> pa.Array:
    array = pa.array(cells)
    return array.cast(float_type) if float_type and pa.types.is_floating(array.type) else array


def catalog_labels(about: Any, path: Path, sheet: Sheet) -> Labels:
    """Return the labels of a SAS file. SAS keeps them in a separate file, the catalog."""
    import pyreadstat

    candidates = (path.with_name(f"{stem}.sas7bcat") for stem in (path.name.partition(".")[0], "formats"))
    if (catalog := next(filter(Path.is_file, candidates), None)) is None:
        return {}
    try:
        formats = pyreadstat.read_sas7bcat(catalog, output_format="dict")[1].value_labels
    except (pyreadstat.ReadstatError, pyreadstat.PyreadstatError, ValueError) as error:
        sheet.warn(f'the value labels in "{catalog}" cannot be read, so the codes are used: {error}')
        return {}
    return {name: formats[key] for name, key in about.variable_to_label.items() if key in formats}


def distinct(labels: Mapping[Any, str], kind: pa.DataType) -> dict[Any, str]:
    """Return the labels that can occur in a column, and add the code to a label that several codes share."""
    # A letter among numbers stands for a missing value, such as Stata's .a.
    usable = {
        code: label.strip()
        for code, label in labels.items()
        if label.strip() and isinstance(code, str) == pa.types.is_string(kind)
    }
    counts = Counter(usable.values())
    return {code: label if counts[label] == 1 else f"{label} ({text_of_cell(code)})" for code, label in usable.items()}


def converted_dates(column: pa.ChunkedArray, kind: str, meaning: type, is_duration: bool) -> pa.Array:
    """Return raw numbers as the type that their format stands for."""
    raw = column.to_numpy().astype(float)
    unit = DAY if meaning is date and kind != SPSS else 10**3 if kind == STATA else 10**6
    microseconds = (np.nan_to_num(raw).clip(-1e19, 1e19) * unit).clip(-MAX_MICROSECONDS, MAX_MICROSECONDS)
    values, is_null = microseconds.round().astype(np.int64), np.isnan(raw)
    if meaning is time and kind != STATA and (is_duration or (values // DAY).any()):
        return pa.array(values, pa.duration("us"), mask=is_null)
    if meaning is time:
        return pa.array(values % DAY, pa.time64("us"), mask=is_null)
    values += ((date(1582, 10, 14) if kind == SPSS else date(1960, 1, 1)) - date(1970, 1, 1)).days * DAY
    if meaning is datetime:
        return pa.array(values, pa.timestamp("us"), mask=is_null)
    return pa.array((values // DAY).astype(np.int32), pa.date32(), mask=is_null)
