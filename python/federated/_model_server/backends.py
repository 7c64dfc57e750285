"""Adapts the predictors to a server: each row is read alone, and only the model's computation is shared."""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from .._read.sheet import WARNING
from .._use.predictors.base import BasePredictor, ClassifierPredictor, Prediction, refused, result_for
from .._use.predictors.loading import AnyPredictor
from .._use.predictors.text import BaseTextPredictor
from ..errors import FederatedError
from .queries import MAX_BODY_BYTES, MAX_TOKENS, TURN_CHARACTERS, Query, Slot, internal_error


def size_of(row: Any) -> int:
    return len(row if isinstance(row, str) else json.dumps(row, ensure_ascii=False))


def portions(rows: Iterable[Any], max_rows: int) -> Iterator[list[Any]]:
    """Divide rows into the amounts that one turn of the scheduler may read."""
    portion: list[Any] = []
    size = 0
    for row in rows:
        size += (own := size_of(row))
        if portion and (len(portion) == max_rows or size > TURN_CHARACTERS):
            yield portion
            portion, size = [], own
        portion.append(row)
    yield portion


class Backend(ABC):
    """Reads the rows of queries into slots, and answers the slots of its batch."""

    # The arguments of predict() that a request may have.
    options: Sequence[str] = ()
    # A larger row is refused unread, because reading it would hold up all other requests.
    max_characters = 500_000
    max_body_bytes = MAX_BODY_BYTES
    max_tokens = MAX_TOKENS
    # The most rows of a batch.
    max_rows = 0

    def __init__(self, predictor: AnyPredictor) -> None:
        self.predictor = predictor
        self.batch: list[Slot] = []

    def check(self, options: Mapping[str, Any]) -> None:  # noqa: B027 - optional
        """Raise if the options do not fit the model."""

    def size_problem(self, row: Any) -> str | None:
        if (size := size_of(row)) > self.max_characters:
            return f"the input has {size:,} characters, but the limit is {self.max_characters:,}"
        return None

    def turns(self, query: Query) -> Iterator[list[list[Any]]]:
        """Yield the rows of each turn of the scheduler, in groups that are read together. By default, none are."""
        return ([[row] for row in rows] for rows in portions(query.rows, self.max_rows))

    def read_rows(self, query: Query) -> Iterator[list[Slot]]:
        """Yield the slots of each turn. A bad row fails alone, and the query fails only if no row can be read."""
        errors: list[FederatedError] = []
        for turn in self.turns(query):
            slots = []
            for rows in turn:
                try:
                    if len(rows) == 1 and (problem := self.size_problem(rows[0])):
                        raise FederatedError(problem)
                    slots += self.read(rows, query)
                except Exception as error:
                    errors += [error if isinstance(error, FederatedError) else internal_error(error)] * len(rows)
                    slots += [Slot(query, prediction=refused(str(errors[-1]))) for _ in rows]
            if len(errors) == len(query.rows):
                raise errors[0]
            yield slots

    @abstractmethod
    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        """Return a slot for each row of a group. An error refuses the whole group."""

    def has_room(self, query: Query) -> bool:
        return len(self.batch) < self.max_rows

    def add(self, slot: Slot) -> None:
        self.batch.append(slot)

    def step(self) -> None:  # noqa: B027 - a table has no batch
        """Work on the batch. A slot leaves it with its prediction."""

    def clear(self) -> None:
        self.batch = []

    @abstractmethod
    def result_columns(self, predictions: Sequence[Prediction], options: Mapping[str, Any]) -> dict[str, list[Any]]:
        """Return the columns that `predict()` would return with these options."""

    def results(self, predictions: Sequence[Prediction], options: Mapping[str, Any]) -> list[dict[str, Any]]:
        return list(result_for(None, self.result_columns(predictions, options)))


class RowBackend(Backend):
    """Serves a model that predicts a class or a number, and so can take a threshold."""

    predictor: BasePredictor

    def check(self, options: Mapping[str, Any]) -> None:
        self.predictor.check_threshold(options.get("threshold"))

    def result_columns(self, predictions: Sequence[Prediction], options: Mapping[str, Any]) -> dict[str, list[Any]]:
        return self.predictor.result_columns(predictions)


class ClassifierBackend(RowBackend):
    """Classifies the inputs of several queries in one batch, and then applies each query's threshold."""

    predictor: ClassifierPredictor

    @abstractmethod
    def classify(self, slots: list[Slot]) -> dict[int, Prediction]:
        """Return a prediction for each slot, in their order."""

    def step(self) -> None:
        for slot, one in zip(self.batch, self.classify(self.batch).values(), strict=True):
            threshold = slot.query.options.get("threshold")
            if one.value is not None and threshold is not None:
                one = self.predictor.classify([*one.probabilities.values()], threshold, self.predictor.labels)
            slot.prediction = one
        self.clear()


class TextBackend(ClassifierBackend):
    predictor: BaseTextPredictor
    options = ("threshold", "answers")
    max_rows = 32

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        sheet = self.predictor.read_rows(rows, query.options.get("answers", {}))
        if not sheet.columns:
            raise FederatedError("a row must be a text, or an object that has one")
        texts, reasons = self.predictor.texts(sheet)
        query.warnings += plain_warnings(sheet.notes)
        slots = {line: Slot(query, text) for line, text in texts.items()}
        slots |= {line: Slot(query, prediction=refused(reason)) for line, reason in reasons.items()}
        return [slots[line] for line in sorted(slots)]

    def classify(self, slots: list[Slot]) -> dict[int, Prediction]:
        return self.predictor.classify_all(dict(enumerate(slot.input for slot in slots)), {}, None)


def plain_warnings(notes: Iterable[str]) -> list[str]:
    return [note.removeprefix(WARNING) for note in notes]
