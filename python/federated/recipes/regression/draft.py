"""Drafts the columns of a regression as for `table`, and suggests its family and its event."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._data.classes import loose_name
from ..metrics import AFFIRMATIVE
from ..table import draft as table
from ..table.sample import SampleColumn
from .design import Design

# As in R, the event is the second class, so 2 of 1 and 2, unless the first has one of these names.
EVENTS = {*AFFIRMATIVE, "dead", "death", "deceased", "died", "event", "case"} - {"1"}


def draft(sample: Path, wishes: table.Wishes, given: Mapping[str, Any], answers: Mapping[str, str]) -> table.Draft:
    """Return the draft, whose options include the `given` ones."""
    times = {option: str(given[option]) for option in ("time", "exposure") if option in given}
    is_numeric = "exposure" in given or given.get("family") in ("linear", "poisson")
    outcomes = {**dict.fromkeys(times.values(), 0), wishes.target: 0 if is_numeric else 2}
    result = table.draft(sample, replace(wishes, outcomes=outcomes), answers)
    target = result.outcomes[wishes.target]
    options = {**given, **result.options, **{option: result.outcomes[name].name for option, name in times.items()}}
    if values := next(about for about in options["columns"] if about["name"] == target.name).get("values"):
        options.setdefault("positive", values[loose_name(values[0]) not in EVENTS])
    elif not times and is_event_count(target):
        options.setdefault("family", "poisson")
    design = Design({"options": options})
    choice = "event, add --option positive=CLASS" if values else "family, add --option family=linear or poisson"
    note = f"{design.title}, with {len(design.terms)} terms. For another {choice}. Incomplete rows will be left out."
    return table.Draft({**options, "family": design.family}, [*result.notes, note])


def is_event_count(target: SampleColumn) -> bool:
    """Return whether the target has whole numbers that are named like a count, or are mostly small and begin at 0."""
    values = sorted(float(target.values[text] or 0) for text in target.texts if text in target.values)
    is_small = values[0] == 0 and values[len(values) // 2] <= min(10, values[-1] / 2.5)
    return all(value >= 0 and value.is_integer() for value in values) and (is_small or "count" in target.hints)
