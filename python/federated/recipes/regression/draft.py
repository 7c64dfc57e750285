"""Drafts the columns of a regression as for `table`, and suggests its family and its event."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from ..._read.parsing.classes import loose_name
from ..._read.sheet import WARNING, Question
from ..._util.text import shell_words
from ..table import draft as table
from ..table.sample import SampleColumn
from .design import Design
from .events import event_of
from .pitfalls import check_intervals, check_status, follow_up_warnings, uneven_loss


def draft(sample: Path, wishes: table.Wishes, given: Mapping[str, Any], answers: Mapping[str, str]) -> table.Draft:
    """Return the draft, whose options include the `given` ones."""
    times = {option: str(given[option]) for option in ("time", "exposure") if option in given}
    is_numeric = "exposure" in given or given.get("family") in ("linear", "poisson")
    outcomes = {**dict.fromkeys(times.values(), 0), wishes.target: 0 if is_numeric else 2}
    result = table.draft(sample, replace(wishes, outcomes=outcomes), answers)
    target = result.outcomes[wishes.target]
    given = {name: value for name, value in given.items() if name != "group"}
    options = {**given, **result.options, **{option: result.outcomes[name].name for option, name in times.items()}}
    if "time" in times:
        check_status(target)
    values = next(about for about in options["columns"] if about["name"] == target.name).get("values")
    if values:
        if len(values) == 2 and "positive" not in options:
            options["positive"], is_known = event_of(target.name, values, target.codes, "time" in times)
            question = Question("positive", f'Which value of "{target.name}" is the event?', map(str, values))
            result.doubt = None if is_known else question
    elif not times and is_event_count(target):
        options.setdefault("family", "poisson")
    design = Design({"options": options})
    choice = "event, add --option positive=CLASS" if values else "family, add --option family=linear or poisson"
    note = f"{design.title}, with {len(design.terms)} terms. For another {choice}. Incomplete rows will be left out."
    warnings = [WARNING + text for text in warnings_on(design, result) if text]
    return table.Draft({**options, "family": design.family}, [*result.notes, note, *warnings], doubt=result.doubt)


def warnings_on(design: Design, sample: table.Draft) -> Iterator[str | None]:
    if sample.doubt:
        yield (
            f'nothing shows which value of "{design.target}" is the event, so {design.event} is a guess. Choose with'
            f" --option positive={' or '.join(map(shell_words, sample.doubt.choices))}"
        )
    if design.family == "cox":
        yield check_intervals(design, design.outcomes[0].name)
    yield from follow_up_warnings(design, sample.columns)
    used = [sample.columns[column.name] for column in (*design.input_columns, *design.outcomes)]
    gaps = {column.name: np.array([text not in column.values for text in column.texts]) for column in used}
    classes, target = design.target_column.values, used[-1]
    indexes: dict[Any, int] = {loose_name(value): index for index, value in enumerate(classes)}
    outcomes = np.array([indexes.get(target.values.get(text), -1) for text in target.texts])
    yield uneven_loss(design.target, classes, outcomes, gaps)


def is_event_count(target: SampleColumn) -> bool:
    """Return whether the target has whole numbers that are named like a count, or are mostly small and begin at 0."""
    values = sorted(float(target.values[text] or 0) for text in target.texts if text in target.values)
    is_small = values[0] == 0 and values[len(values) // 2] <= min(10, values[-1] / 2.5)
    return all(value >= 0 and value.is_integer() for value in values) and (is_small or "count" in target.hints)
