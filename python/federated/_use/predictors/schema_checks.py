"""Checks generated answers against the task's schema, and their copied values against the input."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from ..._util.text import short_list
from ..._workload.declaration import Declaration
from ..._workload.schema import parsed_schema
from ..._workload.schema.copies import checked_copies
from ...errors import FederatedError
from .base import Prediction

if TYPE_CHECKING:
    from ..._workload.schema.schema import AnswerSchema

MAX_NOTED = 5
# The texts from which each line's answer can copy, by the name of their input.
type Inputs = Mapping[int, Mapping[str, str]]


def require_positions(task: Declaration | None, option: str) -> None:
    if not (task and task.schema and parsed_schema(task.schema).has_copied_values):
        raise FederatedError(f'{option} needs a task whose schema has a string with "format": "verbatim"')


def checked(prediction: Prediction, inputs: Mapping[str, str], schema: AnswerSchema) -> Prediction:
    """Give copied values the input's letters, and note what an application must not accept."""
    text, positions, absent = checked_copies(prediction.text, inputs, schema)
    notes = [prediction.note] if prediction.note else []
    if violations := schema.violations(text):
        notes.append(f"against the schema: {short_list(list(map(str, violations)), limit=MAX_NOTED)}")
    if absent:
        values = [f'{path} "{value:.80}"'.lstrip() for path, value in absent]
        notes.append(f"not in the input: {short_list(values, limit=MAX_NOTED)}")
    return replace(
        prediction,
        value=text,
        text=text,
        note="; ".join(notes),
        probability=0.0 if absent else prediction.probability,
        positions=[position._asdict() for position in positions],
        violates_schema=bool(violations),
        has_absent_value=bool(absent),
    )


def check_summary(predictions: Collection[Prediction]) -> Iterator[str]:
    total = sum(one.value is not None for one in predictions)
    if count := sum(one.violates_schema for one in predictions):
        yield f"{count:,} of {total:,} answers violate the schema. Their notes say how."
    if count := sum(one.has_absent_value for one in predictions):
        yield f"{count:,} of {total:,} answers have a value that is not in the input, so their probability is 0."
