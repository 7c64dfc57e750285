"""Reads several labels for each example, from a column for each label or from lists of labels."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any

from ..._read import Sheet
from ..._read.parsing.classes import LABEL_COLUMNS, Lookup, loose_name
from ..._read.parsing.lists import parsed
from ..._read.parsing.mapping import site_mapping
from ..._read.parsing.numbers import is_missing
from ..._read.sheet import text_of_cell
from ..._util.text import shell_words, short_list
from ...errors import FederatedError
from ..metrics import NO, UNKNOWN, YES

# YES, NO or UNKNOWN for each label of the workload.
type LabelSet = tuple[int, ...]
# The labels by line, and the reason for each other line.
type Found = tuple[dict[int, LabelSet], dict[int, str]]

LIST_COLUMNS = (*LABEL_COLUMNS, "labels", "tags")
# The answer that names the labels that a site has looked for.
ANNOTATED = "annotated"
MARKS = {
    **dict.fromkeys(("yes", "y", "1", "t", "x"), YES),
    **dict.fromkeys(("no", "n", "0", "f"), NO),
    "unknown": UNKNOWN,
}


def label_sets(sheet: Sheet, names: Sequence[str], keys: Mapping[int, Any] | None) -> Found:
    """Read the labels of each row. The lists of rows with equal `keys` are merged.

    Under record-level privacy `keys` is None, because no row may change how another one is read.
    """
    has_lists = ANNOTATED in sheet.answers or "label" in sheet.answers or getattr(sheet, "is_folder", False)
    if not has_lists and (columns := label_columns(sheet, names)):
        warn_of_misspellings(sheet, [name for name in names if name not in columns])
        return from_columns(sheet, names, columns)
    if keys is None and ANNOTATED not in sheet.answers:
        raise FederatedError(
            "with epsilon, the labels that you have annotated cannot be inferred from the rows. Give a yes/no column"
            f" for each label, or add --answer {ANNOTATED}=all or --answer {ANNOTATED}=LABEL,LABEL"
        )
    return from_lists(sheet, names, keys or {})


def label_columns(sheet: Sheet, names: Sequence[str]) -> dict[str, str]:
    """Return the column of each label that has one. A label may share its name with the column of the inputs."""
    taken = {key: column for key, column in sheet.found.items() if key in ("text", "path")}
    columns = {name: sheet.find(name) for name in names if name not in taken}
    return {name: column for name, column in columns.items() if column and column not in taken.values()}


def warn_of_misspellings(sheet: Sheet, absent: Iterable[str]) -> None:
    """Point out unused columns that resemble these labels, which would otherwise pass for not annotated."""
    unused = {column.casefold(): column for column in sheet.columns if column not in sheet.found.values()}
    for name in absent:
        for match in get_close_matches(name.casefold(), unused, 1, 0.8):
            sheet.warn(f'the column "{unused[match]}" is not used. If it means the label "{name}", rename it.')


def mark_of(cell: Any) -> int | None:
    return UNKNOWN if is_missing(cell) else MARKS.get(loose_name(cell))


def from_columns(sheet: Sheet, names: Sequence[str], columns: Mapping[str, str]) -> Found:
    mappings = {name: site_mapping(sheet, name) for name in columns}
    found, left_out = {}, {}
    for line, row in sheet.rows:
        marks = dict.fromkeys(names, UNKNOWN)
        for name, column in columns.items():
            if (mark := mark_of(mappings[name](row.get(column)))) is None:
                left_out[line] = f'{column} is "{text_of_cell(row[column]):.40}", but must be yes, no or empty'
            else:
                marks[name] = mark
        if set(marks.values()) == {UNKNOWN}:
            left_out.setdefault(line, "no label is annotated")
        elif line not in left_out:
            found[line] = tuple(marks.values())
    for name, column in columns.items():
        signs = []
        if {mark_of(mappings[name](row.get(column))) for _, row in sheet.rows} == {YES, UNKNOWN}:
            option = shell_words("--map", f"{column}:=no")
            signs.append(f'{column} is never "no", and an empty cell is unknown. If it means no, add {option}.')
        sheet.doubt_values(name, signs, len(sheet.rows))
    return found, left_out


def items_of(cell: Any, labels: Lookup) -> list[Any]:
    """Split a cell into labels. Commas separate only if nothing else does, because a label may contain one."""
    if not isinstance(items := parsed(cell), list):
        text = text_of_cell(cell)
        separator = "[;|\n]" if re.search("[;|\n]", text) else ","
        # psql writes an array as {a,"b c"}.
        parts = [part.strip(' "') for part in re.split(separator, text.strip("{}"))]
        items = parts if labels.index(text) is None else [text]
    return [item for item in items if labels.index(item) is not None or not is_missing(item)]


def from_lists(sheet: Sheet, names: Sequence[str], keys: Mapping[int, Any]) -> Found:
    column = sheet.need("label", "the lists of labels", *LIST_COLUMNS)
    labels, mapping, others = Lookup(names), site_mapping(sheet, "label"), Counter[str]()
    present: dict[int, set[int]] = {}
    first_lines: dict[Any, int] = {}
    left_out = {}
    for line, row in sheet.rows:
        if is_unlabelled(row.get(column)):
            left_out[line] = 'no label; if none applies, use the label "none"'
            continue
        if (first := first_lines.setdefault(keys.get(line, line), line)) != line:
            left_out[line] = "a repetition, whose labels were added to the first occurrence"
        own = present.setdefault(first, set())
        for item in map(mapping, items_of(row.get(column), labels)):
            if (index := labels.index(item)) is not None:
                own.add(index)
            elif not is_missing(item):
                others[text_of_cell(item)] += 1
    if others:
        counts = short_list([f'"{name:.40}" ({count:,})' for name, count in others.most_common()], limit=10)
        sheet.warn(f"labels that the workload lacks are ignored: {counts}. To use one, add --map label:OLD=NEW.")
    annotated = annotated_labels(sheet, names, set().union(*present.values()))
    absent = [NO if index in annotated else UNKNOWN for index in range(len(names))]
    found = {line: tuple(YES if at in own else mark for at, mark in enumerate(absent)) for line, own in present.items()}
    return found, left_out


def is_unlabelled(cell: Any) -> bool:
    """Tell a missing cell from one that says that no label applies."""
    return is_missing(cell) and loose_name(cell) != "none"


def annotated_labels(sheet: Sheet, names: Sequence[str], occurring: set[int]) -> set[int]:
    """Return the labels whose absence from a list means "no": the site's answer, or else those that occur."""
    sheet.found[ANNOTATED] = sheet.found["label"]
    answer, labels = sheet.answers.get(ANNOTATED), Lookup(names)
    if answer == "all":
        return set(range(len(names)))
    if answer is None:
        if not occurring and sheet.rows:
            raise FederatedError(
                f"none of the workload's labels occurs in the data; they are {short_list(names, limit=12)}"
            )
        if len(occurring) < len(names):
            sheet.notes.append(f"If you looked for all labels and some never applied, add --answer {ANNOTATED}=all.")
        return occurring
    chosen = [labels.index(item) for item in items_of(answer, labels)]
    if None in chosen or not chosen:
        raise FederatedError(f'{ANNOTATED} is "{answer}", but must be "all" or some of {short_list(names, limit=12)}')
    return {index for index in chosen if index is not None}


def annotation_notes(sets: Iterable[LabelSet], names: Sequence[str]) -> Iterator[str]:
    counts = dict(zip(names, map(Counter, zip(*sets, strict=True)), strict=False))
    known = {name: f"{name} {one[YES]:,}/{one[NO]:,}" for name, one in counts.items() if one[YES] or one[NO]}
    yield f"Examples with/without each label: {short_list(list(known.values()), limit=40)}."
    if unknown := [name for name in names if name not in known]:
        yield f"Not annotated here, and so learned only from other sites: {short_list(unknown, limit=40)}."
