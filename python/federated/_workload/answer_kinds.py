"""Infers from a declared task's rows whether their answers are JSON, labels or text, and warns if a site's differ."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from typing import Any

import numpy as np

from .._read.formats.decoding import has_half_pair
from .._read.parsing.classes import plain_class
from .._read.sheet import Row, Sheet
from .._read.summary import lines_of
from .._read.values import cell_text, decoded, normalised
from .._util.notes import NoteCode, briefly, coded
from .._util.text import short_list
from .declaration import JSON, KIND_NAMES, LABEL, TEXT, Declaration
from .declared import columns_found, declared_cells, key_text, written_cells
from .field_paths import is_frequent_key, path_of
from .schema import parsed_schema, schema_summary

# A column is JSON if this share of its cells are objects or lists.
JSON_SHARE = 0.9
MAX_LABEL_WORDS, MAX_LABEL_LENGTH = 8, 80
# The share of labels that may occur only once.
MAX_SINGLE_SHARE = 1 / 3
# Fewer rows do not show whether answers repeat.
MIN_COMPARED_ROWS = 50
# Less similar keys, such as pickup_date and pickup_time, are usually different fields.
MIN_KEY_SIMILARITY = 0.85
NUMBER = re.compile(r"-?(0|[1-9]\d*)(\.\d+)?")


def drafted_kind(sample: Sheet, task: Declaration, group: str | None = None) -> Declaration:
    """Return the task with the kind of answer that a sample has. `group` names the column that identifies persons."""
    written, _ = declared_cells(sample, replace(task, kind=TEXT), needs_target=True)
    lines = {line for line, cells in written.items() if not has_half_pair(cells[task.target])}
    return with_kind(sample, task, lines, sample.matches(group)[0] if group else None)


def with_kind(sheet: Sheet, task: Declaration, lines: Collection[int], group: str | None = None) -> Declaration:
    *inputs, target = columns_found(sheet, task)
    rows = [row for row in sheet.rows if row.line in lines]
    names = tuple(name for name, column in zip(task.inputs, inputs, strict=True) if is_json(cells_of(rows, column)))
    kind = kind_of(cells_of(rows, target))
    if task.schema:
        return replace(task, kind=parsed_schema(task.schema).kind or kind, json_inputs=names)
    answers = [(plain_class(row.get(group)) if group else line, row.get(target)) for line, row in rows]
    return replace(task, kind=kind, keys=frequent_keys(answers) if kind == JSON else (), json_inputs=names)


def cells_of(rows: Sequence[Row], column: str) -> list[Any]:
    return [row[column] for _, row in rows if cell_text(row.get(column))]


def is_structured(cell: Any) -> bool:
    return isinstance(decoded(cell), (dict, list, tuple, np.ndarray))


def is_json(cells: Sequence[Any]) -> bool:
    values = [cell for cell in cells if decoded(cell) is not None]
    return bool(values) and sum(map(is_structured, values)) >= JSON_SHARE * len(values)


def kind_of(cells: Sequence[Any]) -> str:
    if is_json(cells):
        return JSON
    texts = [cell_text(cell).strip() for cell in cells]
    return LABEL if short_share(texts) >= 0.95 and single_share(texts) <= MAX_SINGLE_SHARE else TEXT


def is_short(text: str) -> bool:
    return len(text) <= MAX_LABEL_LENGTH and len(text.split()) <= MAX_LABEL_WORDS


def short_share(texts: Sequence[str]) -> float:
    return sum(map(is_short, texts)) / max(1, len(texts))


def single_share(texts: Sequence[str]) -> float:
    return sum(count == 1 for count in Counter(texts).values()) / max(1, len(texts))


def frequent_keys(answers: Sequence[tuple[Hashable, Any]]) -> tuple[str, ...]:
    """Return the top-level keys that enough rows and persons have, in the sample's order."""
    orders, rows, persons = Counter[tuple[str, ...]](), Counter[str](), defaultdict[str, set[Hashable]](set)
    for person, cell in answers:
        if isinstance(value := decoded(cell), dict):
            fields = json.loads(cell_text(value, True, [str(normalised(key)) for key in value]))
            orders[keys := tuple(fields) if isinstance(fields, dict) else ()] += 1
            rows.update(keys)
            for key in keys:
                persons[key].add(person)
    return merged_order(orders, {key for key in rows if is_frequent_key(rows[key], len(answers), len(persons[key]))})


def merged_order(orders: Counter[tuple[str, ...]], frequent: set[str]) -> tuple[str, ...]:
    """Return the frequent keys in one order, from the orders that objects have."""
    merged: list[str] = []
    # The fullest answers decide. A key that they lack goes after the one that precedes it elsewhere.
    for keys in sorted(orders, key=lambda keys: (-len(frequent.intersection(keys)), -orders[keys])):
        position = 0
        for key in filter(frequent.__contains__, keys):
            if key not in merged:
                merged.insert(position, key)
            position = merged.index(key) + 1
    return tuple(merged)


def kind_description(task: Declaration) -> Iterator[str]:
    """Yield all that a workload stores about its values, for the draft and the consent screen."""
    if task.schema:
        yield briefly(f"Answers must follow a schema: {schema_summary(task.schema)}.")
    elif task.keys:
        yield f"Answers must be JSON, with the keys {', '.join(task.keys)} in this order. Other keys are sorted."
    elif task.kind:
        yield f"Answers must be {KIND_NAMES[task.kind]}{', with sorted keys' if task.kind == JSON else ''}."
    if not task.may_repeat:
        yield briefly("No answer of the sample repeats itself, so a generated answer is stopped when it loops.")
    if task.json_inputs:
        yield f"These inputs are JSON, with sorted keys: {', '.join(task.json_inputs)}."


def warn_of_spelling(sheet: Sheet, task: Declaration, lines: Collection[int]) -> None:
    """Warn if these rows would teach something else than the same rows at another site. No warning quotes a cell."""
    rows = [row for row in sheet.rows if row.line in lines]
    if not rows:
        return
    if task.kind is None:
        sheet.warn(format_dependent_cells(sheet, with_kind(sheet, task, lines), rows))
        return
    *inputs, target = columns = columns_found(sheet, task)
    if not task.schema:
        sheet.warn(other_kind(task, target, rows))
        report_unknown_keys(sheet, task, target, rows)
    for name, column in zip(task.inputs, inputs, strict=True):
        sheet.warn(not_json(column, rows) if name in task.json_inputs else None)
    sheet.notes += [note for note in padded_numbers(columns, rows) if note not in sheet.notes]


def format_dependent_cells(sheet: Sheet, task: Declaration, rows: Sequence[Row]) -> str | None:
    """Name the columns that `task`, which has a kind, would write differently from a task that has none."""
    columns, lines = columns_found(sheet, task), dict[str, list[int]]()
    for line, row in rows:
        for column, text in zip(columns, written_cells(row, columns, task), strict=True):
            # Any one order of keys is as good as another, and leaves the characters the same.
            if text != (old := key_text(row.get(column))) and sorted(text) != sorted(old):
                lines.setdefault(column, []).append(line)
    if not lines:
        return None
    places = short_list([f'"{column}" in {lines_of(own)}' for column, own in lines.items()], "; ")
    return (
        f"some cells are learned as this file's format spells them ({places}), so the same rows may teach something"
        " else at another site. A workload that is drafted with --like writes all formats alike."
    )


def other_kind(task: Declaration, column: str, rows: Sequence[Row]) -> str | None:
    cells = cells_of(rows, column)
    if task.kind == JSON:
        return not_json(column, rows) or other_keys(task, column, cells)
    kind, texts = kind_of(cells), [cell_text(cell).strip() for cell in cells]
    # The margins keep a site quiet whose rows differ from the sample only by chance, or by their number.
    is_large = len(texts) >= MIN_COMPARED_ROWS
    is_clear = {
        JSON: True,
        LABEL: is_large and single_share(texts) < 0.05,
        TEXT: short_share(texts) < 0.5 or (is_large and single_share(texts) > 0.95),
    }
    if kind == task.kind or not is_clear[kind]:
        return partly_json(column, cells)
    return (
        f'the workload\'s answers are {KIND_NAMES[task.kind or TEXT]}, but those in "{column}" look like'
        f" {KIND_NAMES[kind]}. They are learned as they are written; check that this is the right column."
    )


def partly_json(column: str, cells: Sequence[Any]) -> str | None:
    count = sum(is_structured(cell) and cell_text(cell) != cell_text(cell, True) for cell in cells)
    if count <= (1 - JSON_SHARE) * len(cells):
        return None
    return (
        f'{count:,} of {len(cells):,} answers in "{column}" are objects or lists. They are learned as this file spells'
        " them, because the workload's answers are not JSON."
    )


def not_json(column: str, rows: Sequence[Row]) -> str | None:
    lines = [line for line, row in rows if cell_text(row.get(column), True).startswith('"')]
    if not lines:
        return None
    return (
        f'the workload expects JSON, but "{column}" has neither an object nor a list in {lines_of(lines)}. Each such'
        " cell is learned as one quoted string; correct it, or remove its row."
    )


def other_keys(task: Declaration, column: str, cells: Sequence[Any]) -> str | None:
    values = (json.loads(cell_text(cell, True) or "null") for cell in cells)
    if not task.keys or any(isinstance(value, Mapping) and value.keys() & task.keys for value in values):
        return None
    return f'no answer in "{column}" has any of the workload\'s keys ({short_list(task.keys)}); check their names.'


def report_unknown_keys(sheet: Sheet, task: Declaration, column: str, rows: Sequence[Row]) -> None:
    """Name the frequent keys that the workload's sample lacked, and warn of those that look like a renamed one."""
    values = [json.loads(cell_text(cell, True) or "null") for cell in cells_of(rows, column)] if task.keys else []
    counts = Counter(key for value in values if isinstance(value, Mapping) for key in value)
    own = [key for key, count in counts.most_common() if is_frequent_key(count, len(values))]
    further = []
    for key in (key for key in own if key not in task.keys):
        fact = f"{path_of([key])} in {counts[key]:,} rows"
        if similar := next((name for name in task.keys if name not in own and is_variant(key, name)), None):
            problem = f'the answers in "{column}" have the key {fact}, but the workload has {path_of([similar])}.'
            sheet.warn(coded(NoteCode.UNKNOWN_KEYS, f"{problem} If both mean the same, rename yours."))
        else:
            further.append(fact)
    note = f"These further keys are learned too: {short_list(further, limit=10)}."
    if further and note not in sheet.notes:
        sheet.notes.append(note)


def is_variant(key: str, other: str) -> bool:
    """Return whether one key only extends or respells the other, as room_count does rooms."""
    shorter, longer = sorted((re.sub(r"[\W_]|s$", "", name.casefold()) for name in (key, other)), key=len)
    return longer.startswith(shorter) or SequenceMatcher(None, shorter, longer).ratio() >= MIN_KEY_SIMILARITY


def padded_numbers(columns: Sequence[str], rows: Sequence[Row]) -> Iterator[str]:
    """Yield a note for each column of a file without types in which a code cannot be told from a padded number."""
    if all(isinstance(cell, str) for _, row in rows for cell in row.values()):
        for column in columns:
            texts = cells_of(rows, column)
            if all(map(NUMBER.fullmatch, texts)) and any("." in text and text.endswith("0") for text in texts):
                yield (
                    f'The numbers in "{column}" keep their final zeros, as in 3.0, because this file stores them as'
                    " text. A site that stores them as numbers learns 3."
                )
