"""Finds layouts and gaps in the data with which a fit converges, but answers another question."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations

import numpy as np

from ..._read.cells import Array
from ..._read.sheet import plain_name
from ..._util.text import shell_words
from ...errors import FederatedError
from ..table.sample import SampleColumn
from .design import Design

FOLLOW_UP = re.compile(
    r"follow ?up|\bfu ?(time|days|months|years)|lenfol|(surv(ival)?|\b(os|pfs|dfs|rfs)) (time|days|months|years)"
    r"|(time|days|months|years) (to|until) (death|event|last|relapse|progression)|last (contact|seen)|\bcens|cnsr"
    r"|(death|exit|end|event) (date|time|age)|(date|cause|age) (of|at) (death|exit|event)|^(time|t ?stop|exit)$"
)
START = re.compile(r"(t|time|day|age)? ?(start|begin|entry|enter)( (time|day|age))?|t0|time ?[01]")
STOP = re.compile(r"(t|time|day|age)? ?(stop|end|exit)( (time|day|age))?|t1|time ?[12]")
# The shares of lost rows must differ by so much, and by so many standard errors.
LOSS_GAP, LOSS_ERRORS = 0.15, 3


def uneven_loss(target: str, classes: Sequence[object], outcomes: Array, gaps: Mapping[str, Array]) -> str | None:
    """Describe it if two outcomes lose very different shares of their rows. `gaps` marks each column's bad cells."""
    sides, is_lost = [outcomes == index for index in range(len(classes))], np.any([*gaps.values()], 0)
    if not sides or not all(side.any() for side in sides):
        return None
    shares, overall = [is_lost[side].mean() for side in sides], is_lost[sides[0] | sides[1]].mean()
    error = np.sqrt(overall * (1 - overall) * sum(1 / side.sum() for side in sides))
    if abs(shares[0] - shares[1]) < max(LOSS_GAP, LOSS_ERRORS * error):
        return None
    cause = max(gaps, key=lambda name: abs(gaps[name][sides[0]].mean() - gaps[name][sides[1]].mean()))
    return (
        f"{shares[0]:.0%} of the rows with {target} = {classes[0]} are left out, and {shares[1]:.0%} of those with"
        f' {target} = {classes[1]}, mainly for lack of "{cause}". That can bias every estimate, so fill in this column.'
    )


def numbers_of(column: SampleColumn) -> Array:
    values = map(column.values.get, column.texts)
    return np.array([value if isinstance(value, (int, float)) else np.nan for value in values], float)


def are_proportional(first: Array, second: Array) -> bool:
    pairs = np.stack([first, second])[:, np.isfinite(first + second)]
    return bool(pairs.shape[1] >= 10 and pairs.std(1).all() and abs(np.corrcoef(pairs)[0, 1]) > 0.99)


def follow_up_warnings(design: Design, columns: Mapping[str, SampleColumn]) -> Iterator[str]:
    names = {name for name in design.inputs if FOLLOW_UP.search(plain_name(name))}
    if design.family == "cox" and design.time_column:
        time = numbers_of(columns[design.time_column.name])
        names |= {name for name in design.inputs if are_proportional(numbers_of(columns[name]), time)}
        dates = {one.name: numbers_of(columns[one.name]) for one in design.input_columns if one.is_date}
        for pair in combinations(dates, 2):
            if are_proportional(dates[pair[0]] - dates[pair[1]], time):
                names.add(max(pair, key=lambda name: float(np.nanmean(dates[name]))))
    for name in sorted(names) if design.family != "linear" else ():
        option = "" if design.time_column else "--exposure or " if design.family == "poisson" else "--time or "
        yield (
            f'"{name}" seems to be part of the follow-up. As a predictor it distorts every estimate:'
            f" add {option}--ignore {shell_words(name)}"
        )


def check_intervals(design: Design, time: str) -> str | None:
    """Refuse rows with a start and a stop. Return a warning instead if that layout is only likely."""
    for name in (name for name in design.columns if name != time and START.fullmatch(plain_name(name))):
        if any(column.name == name and column.is_date for column in design.input_columns):
            continue
        problem = (
            f'"{name}" and "{time}" look like the start and stop of an interval. This layout (time-varying predictors'
            " or delayed entry) is not supported: every row is at risk from time 0, so use one row for each person"
        )
        if name in design.inputs and STOP.fullmatch(plain_name(time)):
            raise FederatedError(f"{problem}. If that is so already, add --ignore {shell_words(name)}")
        return f"{problem}."
    return None


def check_status(target: SampleColumn) -> None:
    """Refuse a status with several kinds of event."""
    if 2 < len(set(target.values.values())) <= 10:
        raise FederatedError(
            f'"{target.name}" has the values {", ".join(sorted(target.values))}, but Cox regression needs two.'
            " Competing events are not supported. For a cause-specific hazard, count the other events as censored:"
            f" {shell_words('--map', f'{target.name}:EVENT=yes', '--map', f'{target.name}:OTHER,OTHER=no')}"
        )
