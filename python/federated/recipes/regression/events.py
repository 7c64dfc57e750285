"""Decides which of a target's two classes is the event."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from ..._read.parsing.classes import loose_name
from ..._read.sheet import plain_name
from ..metrics import AFFIRMATIVE

YES = {*AFFIRMATIVE, "y", "t", "ja", "j", "oui", "si", "s\u00ed", "sim", "checked"} - {"1"}
EVENT = re.compile(
    r"\b(dead|death|deceased|died|expired|event|case|relapsed?|recurrence|recurred|progression|progressed|failed"
    r"|failure|default(ed)?|charged off|bad|fraud|churn(ed)?|malignant|verstorben)\b"
)
NO_EVENT = re.compile(r"\b(censored|alive|living|survived|survivor|control|healthy|benign|free)\b")
NEGATION = re.compile(r"\b(no|not|non|none|without)\b")
# In a column of such a name, yes and 1 mean that the event has not happened.
CENSORING_FLAG = re.compile(r"cnsr|\b(censored|zensiert|alive|survived|free)\b")
# Published data sets use these names both ways.
UNCLEAR_FLAG = re.compile(r"cens|surv")


def event_score(value: Any) -> int:
    """Return 1 if a class is named like an event, -1 if like its absence, and otherwise 0."""
    name = plain_name(str(value))
    score = -1 if NO_EVENT.search(name) else 1 if EVENT.search(name) else 0
    if NEGATION.match(name):
        return -score
    return 0 if NEGATION.search(name) else score


def event_of(column: str, values: Sequence[Any], codes: Mapping[str, Any], has_time: bool) -> tuple[Any, bool]:
    """Return the event, and whether anything but the order of the classes speaks for it."""
    first, second = map(event_score, values)
    if first != second:
        return values[second > first], True
    marks = [loose_name(value) in YES for value in values]
    if sum(marks) != 1:
        numbers = [loose_name(codes.get(value, value)) for value in values]
        marks = [number == "1" and "0" in numbers for number in numbers]
    if sum(marks) != 1:
        # As in R, so 2 of 1 and 2.
        return values[1], False
    name = plain_name(re.sub("(?<=[a-z])(?=[A-Z])", " ", column)) if has_time else ""
    # "Disease-free status" and "not censored" can mean the event.
    if CENSORING_FLAG.search(name) and not NEGATION.search(name) and not re.search("free .", name):
        return values[marks[0]], True
    return values[marks[1]], not UNCLEAR_FLAG.search(name) and not CENSORING_FLAG.search(name)
