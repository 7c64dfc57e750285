"""Divides rows among sites, sets test rows aside, and writes each part to a file."""

from __future__ import annotations

import csv
import json
import math
import random
import re
import unicodedata
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from itertools import accumulate
from pathlib import Path
from typing import Any

from ..._read.parsing.classes import plain_class
from ..._read.parsing.numbers import is_missing
from ..._read.sheet import Percent, Row, Sheet, text_of_cell
from ..._read.tenants import Source, left_out_note
from ..._read.white_space import untrimmed
from ..._util.notes import NoteCode, has_code, with_text
from ..._util.text import say, short_list
from ...errors import FederatedError
from .reading import IDENTITY, group_column

TEST_SHARE = 0.2
# Each site is a process.
MAX_SITES = 32
MIN_SITE_ROWS = 15
# The readers' notes name lines in this form.
LINES = re.compile(r"\bline \d+|\blines \d+(?:, \d+)*")

type Sites = dict[str, Sheet]


def island_names(names: Iterable[str]) -> list[str]:
    """Turn any texts into distinct names that the coordinator accepts."""
    found: list[str] = []
    for name in names:
        unaccented = "".join(char for char in unicodedata.normalize("NFKD", name) if not unicodedata.combining(char))
        stem = unique = re.sub(r"[^A-Za-z0-9._-]+", "-", unaccented).strip("._-")[:60] or "site"
        number = 1
        while unique in found:
            unique = f"{stem}-{(number := number + 1)}"
        if number > 1 or not unaccented.isascii():
            say(f'The site "{name}" is called {unique}.')
        found.append(unique)
    return found


def by_file(paths: Sequence[Path], sheets: Sequence[Sheet]) -> Sites:
    """Name each site by the parts of its path that the others do not share."""
    parts = [re.split(r"[/.]", str(path.resolve().with_suffix(""))) for path in paths]
    shared = set(parts[0]).intersection(*parts)
    names = ("-".join(part for part in own if part not in shared) or own[-1] for own in parts)
    return dict(zip(island_names(names), sheets, strict=True))


def by_column(sheet: Sheet, column: str) -> Sites:
    division = Source(Path(), (), {}, column).split(replace(sheet, notes=[]), None)
    left_out = left_out_note(f'no value in "{division.column}"', division.unused)
    say(*(left_out if has_code(note, NoteCode.NO_TENANT) else note for note in division.notes))
    sheets = {name: part for name, part in division.sheets.items() if isinstance(part, Sheet)}
    names = sorted(sheets, key=lambda name: name.zfill(20) if name.isdigit() else name)
    labels = (f"{division.column}-{name}" if name.isdigit() else name for name in names)
    return {label: sheets[name] for label, name in zip(island_names(labels), names, strict=True)}


def at_random(sheet: Sheet, count: int, group: str | None) -> Sites:
    units = shuffled_units({"": sheet}, group)
    places = {id(row): number % count for number, unit in enumerate(units) for _, row in unit}
    parts = [[row for row in sheet.rows if places[id(row)] == number] for number in range(count)]
    return {f"site-{number}": replace(sheet, rows=rows, rejected=[]) for number, rows in enumerate(parts, 1)}


def usable_sites(sites: Sites) -> Sites:
    """Leave out the sites that are too small, and raise unless a simulation can run with the rest."""
    usable = {name: sheet for name, sheet in sites.items() if len(sheet.rows) >= MIN_SITE_ROWS}
    if not 2 <= len(usable) <= MAX_SITES:
        remedy = "Add rows, or divide them" if len(usable) < 2 else "Divide the rows"
        raise FederatedError(
            f"a simulation needs 2 to {MAX_SITES} sites with at least {MIN_SITE_ROWS} rows each, but {len(usable):,}"
            f" of {len(sites):,} have that many. {remedy} among fewer sites with --sites N or --by COLUMN"
        )
    if small := [name for name in sites if name not in usable]:
        say(f"Left out, because they have fewer than {MIN_SITE_ROWS} rows: {short_list(small, limit=10)}.")
    return usable


def shuffled_units(sites: Sites, group: str | None) -> list[list[tuple[str, Row]]]:
    """Return the rows that must stay together, each with its site. One person may have rows at several sites."""
    units: dict[Hashable, list[tuple[str, Row]]] = {}
    for name, sheet in sites.items():
        column = group_column(sheet, group)
        for row in sheet.rows:
            person = row.values.get(column or "\0")
            key = row.values.get(IDENTITY) or id(row) if is_missing(person) else (plain_class(person).casefold(),)
            units.setdefault(key, []).append((name, row))
    return random.Random(0).sample(list(units.values()), len(units))


def set_aside(sites: Sites, group: str | None) -> tuple[Sites, Sites]:
    """Return the sites without up to a fifth of their rows, and those rows by site."""
    room = Counter({name: math.ceil(TEST_SHARE * len(sheet.rows)) for name, sheet in sites.items()})
    chosen: set[int] = set()
    for unit in shuffled_units(sites, group):
        needed = Counter(name for name, _ in unit)
        if all(count <= room[name] for name, count in needed.items()):
            room.subtract(needed)
            chosen.update(id(row) for _, row in unit)
    kept, tests = {}, {}
    for name, sheet in sites.items():
        kept[name] = replace(sheet, rows=[row for row in sheet.rows if id(row) not in chosen])
        tests[name] = replace(sheet, rows=[row for row in sheet.rows if id(row) in chosen])
    return kept, tests


def pooled(sheets: Sequence[Sheet]) -> Sheet:
    """Concatenate sheets, with the first one's spelling of each column."""
    whole = replace(sheets[0], columns=list(sheets[0].columns), rows=list(sheets[0].rows))
    for sheet in sheets[1:]:
        names = {name: name if name in whole.columns else [*whole.matches(name), name][0] for name in sheet.columns}
        whole.columns += [name for name in names.values() if name not in whole.columns]
        whole.rows += [Row(line, {names.get(key, key): cell for key, cell in row.items()}) for line, row in sheet.rows]
    return whole


def cells_to_write(sheet: Sheet) -> tuple[list[list[Any]], bool]:
    """Return each row's cells, and whether all are text. Such a part is written as CSV, and others as JSON Lines."""
    rows = [[untrimmed(row.get(column)) for column in sheet.columns] for _, row in sheet.rows]
    return rows, all(isinstance(cell, str) for row in rows for cell in row)


def with_source_lines(notes: Iterable[str], sheet: Sheet) -> list[str]:
    """Change the line numbers in notes about a written part to those of the user's file."""
    if not any(map(LINES.search, notes := list(notes))):
        return notes
    rows, is_text = cells_to_write(sheet)
    if is_text:
        heights = [1 + len(re.findall(r"\r\n?|\n", ",".join(cells))) for cells in (sheet.columns, *rows)]
    else:
        heights = [0] + [1] * len(rows)
    sources = {str(above + 1): str(row.line) for above, row in zip(accumulate(heights), sheet.rows, strict=False)}

    def renumbered(lines: re.Match[str]) -> str:
        return re.sub(r"\d+", lambda number: sources.get(number[0], number[0]), lines[0])

    return [with_text(note, LINES.sub(renumbered, note)) for note in notes]


def write_part(sheet: Sheet, folder: Path, name: str) -> tuple[Path, Mapping[str, str]]:
    """Write rows so that the reader finds the same cells, and return the file with the answers that it needs."""
    rows, is_text = cells_to_write(sheet)
    path = folder / f"{name}.{'csv' if is_text else 'jsonl'}"
    # The byte order mark keeps an answer about the encoding of the original files from applying to this one.
    with path.open("w", encoding="utf-8-sig", errors="replace", newline="") as file:
        if is_text:
            # The separator is evidence of the decimal mark.
            csv.writer(file, delimiter=";" if sheet.separator == ";" else ",").writerows([sheet.columns, *rows])
        for row in () if is_text else rows:
            cells = (text_of_cell(cell) if isinstance(cell, Percent) else cell for cell in row)
            cells = (f"PT{cell.total_seconds():f}S" if isinstance(cell, timedelta) else cell for cell in cells)
            print(json.dumps(dict(zip(sheet.columns, cells, strict=True)), default=text_of_cell), file=file)
    return path, {**sheet.answers, "header": "yes"} if is_text else sheet.answers
