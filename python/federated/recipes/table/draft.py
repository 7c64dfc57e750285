"""Drafts the description of a workload's columns from a sample file."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ..._read import Question, Row, Sheet, read
from ..._read.column_names import bookkeeping_columns
from ..._read.formats.header import is_quantity
from ..._read.formats.totals import reject_totals
from ..._read.parsing.classes import loose_name
from ..._read.parsing.dates import first_part
from ..._read.parsing.numbers import decimal_sign, is_missing, is_number
from ..._read.person_columns import MANY_VALUES, drafted_group_note, person_column
from ..._read.sheet import NO_GROUP, text_of_cell
from ..._read.summary import by_cause, lines_of
from ..._util.notes import NoteCode, coded
from ..._util.text import shell_words, short_list
from ...errors import FederatedError
from ..metrics import AFFIRMATIVE
from .leakage import gives_away
from .sample import FEW_TARGET_VALUES, IDENTIFIER, About, Context, SampleColumn
from .subsample import subsample

GROUP, IGNORED = "group", "by the creator"
MAX_COLUMNS = 20_000


@dataclass
class Draft:
    """The options `columns`, `target` and perhaps `positive` and `group`, and what their author should know."""

    options: dict[str, Any]
    notes: list[str] = field(default_factory=list)
    outcomes: dict[str, SampleColumn] = field(default_factory=dict)
    columns: dict[str, SampleColumn] = field(default_factory=dict, compare=False)
    # Asks a user who is present for the option of its key. The notes have a warning for one who is not.
    doubt: Question | None = None


@dataclass
class Wishes:
    """What the workload's creator says about the sample. `maps` and `missing` are by column."""

    target: str
    names: Sequence[str] = ()
    group: str = ""
    maps: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    missing: Mapping[str, Sequence[Any]] = field(default_factory=dict)
    ignored: Sequence[str] = ()
    is_private: bool = False
    # A regression's target and its time or exposure, each with the most distinct integers that count as classes.
    outcomes: Mapping[str, int] = field(default_factory=dict)
    allows_log_scale: bool = True


def draft(sample: Path, wishes: Wishes, answers: Mapping[str, str]) -> Draft:
    sheet = read_sample(sample, wishes, answers)
    target = column_of(sheet, wishes.target)
    group = group_of(sheet, wishes)
    maps = {column_of(sheet, name): values for name, values in wishes.maps.items()}
    missing = {column_of(sheet, name): codes for name, codes in wishes.missing.items()}
    excluded = {**{column_of(sheet, name): IGNORED for name in wishes.ignored}, **({group: GROUP} if group else {})}
    if target in excluded:
        raise FederatedError(
            f'the target "{target}" cannot also be given to {"--group" if group == target else "--ignore"}'
        )
    if wishes.outcomes:
        reject_totals(sheet)
    added_lines = subsample(sheet, target)
    result = Draft({"columns": [], "target": target, **({"group": group} if group else {})}, list(sheet.notes))
    if group and not wishes.group:
        result.notes.append(f'"{group}" is left out of the inputs. {drafted_group_note(group)}')
    result.notes += by_cause((row.line, reason) for row, reason in sheet.rejected)
    result.notes += drop_extra_headers(sheet, target)
    # A row without a target is never trained on, and may be a row of totals.
    unlabeled = [row for row in sheet.rows if not text_of_cell(row.values.get(target))]
    sheet.rows = [row for row in sheet.rows if text_of_cell(row.values.get(target))]
    result.columns = columns = {
        name: SampleColumn(sheet, name, maps.get(name, {}), missing.get(name, ()), name == target)
        for name in sheet.columns
    }
    for name, max_classes in wishes.outcomes.items():
        result.outcomes[name] = column = columns[column_of(sheet, name)]
        column.is_target, column.max_classes = True, max_classes
    person = columns[group] if group else likely_persons(list(columns.values()))
    context = context_of(
        sheet, [column for name, column in columns.items() if name not in excluded], person, added_lines
    )
    context.is_private, context.guesses_codes = wishes.is_private, not wishes.outcomes
    context.allows_log_scale = wishes.allows_log_scale
    reasons = {name: "bookkeeping" for name in bookkeeping_columns(columns) if not columns[name].is_target} | excluded
    for name, column in columns.items():
        about = {"ignore": reasons[name]} if name in reasons else column.describe(context)
        if "ignore" in about and not column.cells and any(not is_missing(row.get(name)) for _, row in unlabeled):
            about = {"ignore": excluded.get(name, "empty in the rows that have a target")}
        result.options["columns"].append({"name": name, **about})
        if name == target:
            describe_target(result, column, about)
        elif "ignore" not in about:
            result.notes += column.notes
        elif name not in excluded:
            result.notes.append(f'"{name}" is left out: {about["ignore"]}.')
    suspect = None if group or wishes.group else person or likely_persons(list(columns.values()), 1)
    result.notes += advice(result.options, columns, context, suspect)
    return result


def group_of(sheet: Sheet, wishes: Wishes) -> str | None:
    """Return the creator's group column, or else the one whose name says that it identifies persons."""
    if wishes.group == NO_GROUP:
        return None
    if wishes.group:
        return column_of(sheet, wishes.group)
    outcomes = {column_of(sheet, name) for name in (wishes.target, *wishes.outcomes)}
    return person_column(sheet, [name for name in sheet.columns if name not in outcomes])


def read_sample(sample: Path, wishes: Wishes, answers: Mapping[str, str]) -> Sheet:
    sheet = read(sample, [*wishes.names, wishes.target], answers)
    if wishes.names and sheet.has_header and "header" not in answers and not any(map(sheet.matches, wishes.names)):
        sheet = read(sample, (), {**answers, "header": "no"})
    if wishes.names and sheet.has_header and "header" not in answers and list(wishes.names) != sheet.columns:
        raise FederatedError(
            f'"{sample}" already has a header: {short_list(sheet.columns)}.'
            " Omit --columns, or add --answer header=yes to replace it"
        )
    if wishes.names and len(wishes.names) != len(sheet.columns):
        raise FederatedError(
            f"--columns has {len(wishes.names)} names, but the sample has {len(sheet.columns)} columns"
        )
    if len(set(wishes.names)) < len(wishes.names):
        raise FederatedError(f'two columns are named "{Counter(wishes.names).most_common(1)[0][0]}"')
    if wishes.names:
        sheet.name_columns(wishes.names)
    if not sheet.has_header:
        raise FederatedError(f'"{sample}" has no header: name its {len(sheet.columns)} columns with --columns A,B,…')
    if len(sheet.columns) > MAX_COLUMNS:
        raise FederatedError(
            f'"{sample}" has {len(sheet.columns):,} columns, but a sample may have {MAX_COLUMNS:,}. Keep only those'
            " that the model needs; the sites' files may have more"
        )
    sheet.refuse_unused_answers()
    return sheet


def column_of(sheet: Sheet, name: str) -> str:
    matches = [name] if name in sheet.columns else sheet.matches(name)
    if len(matches) != 1:
        hint = sheet.separator_hint(name)
        raise FederatedError(
            f'the sample has no column "{name}"; its columns are {short_list(sheet.columns)}{hint and "." + hint}'
        )
    return matches[0]


def drop_extra_headers(sheet: Sheet, target: str) -> list[str]:
    """Remove repetitions of the header, and a row of labels below it as survey tools write it. Return a note."""
    headers = {line for line, row in sheet.rows if all(row.get(name) == name for name in sheet.columns)}
    if is_row_of_labels(sheet.rows[0], sheet.rows[1:], target):
        headers.add(sheet.rows[0].line)
    sheet.rows = [row for row in sheet.rows if row.line not in headers]
    return [f"Skipped another header in {lines_of(sorted(headers))}."] if headers else []


def is_row_of_labels(first: Row, others: Sequence[Row], target: str) -> bool:
    """Return whether a row has text above every numeric column, and a target that no other row has."""
    if any(row.get(target) == first.values.get(target) for _, row in others):
        return False
    has_numbers = False
    for name, cell in first.values.items():
        if is_quantity(cell) or is_missing(cell):
            return False
        has_numbers = has_numbers or (len(others) > 1 and all(is_quantity(row.get(name)) for _, row in others[:3]))
    return has_numbers


def likely_persons(columns: Sequence[SampleColumn], rows_each: float = 1.49) -> SampleColumn | None:
    """Return the column that identifies people with more than so many rows on average, or None."""
    candidates = [
        column
        for column in columns
        if column.personal
        and not column.is_target
        and (column.personal != IDENTIFIER or "person id" in column.hints)
        and MANY_VALUES < len(column.cells) < sum(column.counts[text] for text in column.cells) / rows_each
    ]
    return max(candidates, key=lambda column: len(column.cells), default=None)


def context_of(sheet: Sheet, columns: Sequence[SampleColumn], person: SampleColumn | None, added: set[int]) -> Context:
    """Decide the decimal separator and the order of dates once, from the columns that the sites will read."""
    used = [column for column in columns if column.is_target or not column.personal]
    decimal = decimal_sign(sheet, {column.name: (-math.inf, math.inf) for column in used if column.kind == "numbers"})
    date_order = first_part(sheet, [column.name for column in used if column.kind == "dates"])
    persons: Sequence[Any] = range(len(sheet.rows))
    # Fewer groups are hospitals or branches rather than people.
    if person is not None and len(person.cells) > MANY_VALUES:
        persons = [text if text in person.cells else row for row, text in enumerate(person.texts)]
    return Context(decimal, date_order, persons, [row.line not in added for row in sheet.rows])


def describe_target(result: Draft, column: SampleColumn, about: About) -> None:
    if "ignore" in about:
        raise FederatedError(f'the target "{column.name}" cannot be predicted: {about["ignore"]}')
    result.notes += column.notes
    values = about.get("values", ())
    if values and column.personal:
        result.notes.append(
            f'Warning: the classes of the target "{column.name}" may identify people. Replace them with --map.'
        )
    if len(values) == 2 and not result.outcomes and not any(loose_name(value) in AFFIRMATIVE for value in values):
        counts = Counter(map(column.values.get, column.texts))
        result.options["positive"] = min(reversed(values), key=lambda value: counts[loose_name(value)])
        result.notes.append(f'Recall and precision refer to the rarer class, "{result.options["positive"]}".')
    elif 2 < len(values) <= FEW_TARGET_VALUES and all(map(is_number, values)):
        rest = ",".join(map(str, values[1:]))
        result.notes.append(
            f'The target "{column.name}" has {len(values)} classes. To predict yes or no instead, add'
            f" {shell_words('--map', f'{column.name}:{values[0]}=no', '--map', f'{column.name}:{rest}=yes')}"
        )


def advice(
    options: Mapping[str, Any], columns: Mapping[str, SampleColumn], context: Context, person: SampleColumn | None
) -> Iterator[str]:
    """Yield the notes that concern several columns. `person` identifies people, but is not the workload's group."""
    target = columns[options["target"]]
    inputs = [columns[about["name"]] for about in options["columns"] if "ignore" not in about]
    for column in (column for column in inputs if not column.is_target):
        if column.name == "index" or column.name.endswith(("_complete", "_timestamp")):
            yield f'If "{column.name}" is only bookkeeping, add --ignore {shell_words(column.name)}'
        # A person's equal rows are one observation.
        rows = dict.fromkeys(zip(context.persons, column.texts, target.texts, strict=True))
        if gives_away(
            [(column.values.get(own), target.values[text]) for _, own, text in rows if text in target.values]
        ):
            yield (
                f'Warning: "{column.name}" alone predicts the target almost perfectly. If it is known only afterwards,'
                f" add --ignore {shell_words(column.name)}"
            )
    if person is not None:
        note = (
            f'"{person.name}" has {len(person.cells):,} values in {len(person.texts):,} rows. If these are people, add'
            f" --group {shell_words(person.name)}, or the model is evaluated on people it was trained on."
        ) + " Without it, epsilon protects only single rows, not a person with several." * context.is_private
        yield coded(NoteCode.SUGGESTED_GROUP, note, person.name)
