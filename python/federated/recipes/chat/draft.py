"""Drafts the declaration of a chat workload from a sample, of which it keeps only column names and a length."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from ..._data import Sheet
from ..._data.conversations.helpdesk import field_name
from ..._data.conversations.id_columns import fields_of
from ..._data.declared import exact_text, read_declared, unnest
from ..._data.summary import by_cause
from ..._declaration import input_names
from ..._text import short_list
from ...errors import FederatedError
from .. import new_training, recipe_of
from .declared import declared_talks
from .mask import Unlearnable

# The drafted max_length is the smallest power of two that fits this share of the sample.
COVERAGE = 0.99
MIN_LENGTH = 128


@dataclass
class TaskDraft:
    options: dict[str, Any]
    notes: list[str]
    # One row as the model will see it.
    example: str
    # The memory that a site needs at this max_length.
    costs: list[str]


def draft(
    sample: Path,
    options: Mapping[str, Any],
    ignored: Sequence[str],
    base: Mapping[str, Any],
    answers: Mapping[str, str],
) -> TaskDraft:
    """Complete the options of a workload with its inputs and max_length."""

    def recipe_with(chosen: Mapping[str, Any]) -> Any:
        return recipe_of({**new_training("chat", **chosen), "base": base})

    sheet = read_declared(sample, [str(options["target"]), *ignored], answers)
    options = with_columns(sheet, options, ignored)
    recipe = recipe_with(options)
    talks, left_out = declared_talks(sheet, task := recipe._spec.declaration)
    lengths = {}
    for line, talk in talks.items():
        try:
            lengths[line] = recipe.example_length(talk)
        except Unlearnable as reason:
            left_out[line] = str(reason)
    causes = by_cause([*left_out.items(), *((row.line, reason) for row, reason in sheet.rejected)])[:5]
    if not lengths:
        raise FederatedError(f'no row of "{sample}" can be used: {causes[0]}')
    lines = sorted(lengths, key=lengths.__getitem__)
    if not options.keys() & {"max_length", "longest"}:
        needed = max(MIN_LENGTH, lengths[lines[math.ceil(COVERAGE * len(lines)) - 1]])
        options["max_length"] = int(min(2 ** math.ceil(math.log2(needed)), recipe.context_length))
    recipe = recipe_with(options)
    limit = recipe.given["max_length"]
    fitting = sum(length <= min(limit, recipe.context_length) for length in lengths.values())
    notes = [
        f"Inputs: {', '.join(task.inputs)}. Answer: {task.target}.",
        f"Columns not used: {short_list([name for name in sheet.columns if name not in task.columns]) or 'none'}.",
        f"max_length {limit} fits {fitting:,} of {len(lines):,} rows. The longest has {lengths[lines[-1]]:,} tokens.",
        *(f"Left out: {cause}" for cause in causes),
        *sheet.notes,
    ]
    # A rather short row shows the form best.
    example = "\n".join(recipe.shown_lines(talks[lines[len(lines) // 4]]))
    return TaskDraft(options, notes, example, list(recipe._creation_notes()))


def with_columns(sheet: Sheet, options: Mapping[str, Any], ignored: Sequence[str]) -> dict[str, Any]:
    """Add the inputs, by default all other columns in their order, and spell each name as the sample does."""

    def column(name: str) -> str:
        if not sheet.matches(name):
            names = [field for field, _ in fields_of([row for _, row in sheet.head(1)]) if field not in sheet.columns]
            raise FederatedError(f'there is no column "{name}"; the columns are {short_list(sheet.columns + names)}')
        return replace(sheet, answers={name: name}).answered(name)

    given = input_names(options["inputs"]) if "inputs" in options else ()
    others = [str(options["target"]), *ignored, *filter(None, [options.get("group")])]
    unnest(sheet, [*given, *others])
    target, *unused = map(column, others)
    rest = [name for name in sheet.columns if name not in (target, *unused) and not is_bookkeeping(sheet, name)]
    if not (inputs := list(map(column, given)) or rest):
        raise FederatedError(
            f"no input is left among the columns {short_list(sheet.columns)}; name them with --option inputs=A,B"
        )
    if both := [name for name in map(column, ignored) if name in (*inputs, target)]:
        raise FederatedError(f'--ignore names "{both[0]}", which is the answer or one of the given inputs')
    return {**options, "inputs": inputs, "target": target}


def is_bookkeeping(sheet: Sheet, column: str) -> bool:
    """Return whether a column is empty or is named as an ID. The draft lists it among the unused ones."""
    is_empty = not any(exact_text(row.get(column)) for _, row in sheet.rows)
    return is_empty or field_name(column).split()[-1:] == ["id"]
