"""Adapts the predictors to a server: each query is read alone, and only the model's computation is shared."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from .._read.sheet import WARNING
from .._use.predictors.base import Prediction, refused, result_for
from ..errors import FederatedError
from .queries import MAX_BODY_BYTES, MAX_TOKENS, Query, Slot, internal_error


class Backend:
    """Answers a table's rows while it reads them, because reading takes nearly all the time."""

    # The arguments of predict() that a request may have.
    options: Sequence[str] = ("threshold", "answers", "allow")
    max_body_bytes = MAX_BODY_BYTES
    max_tokens = MAX_TOKENS
    # The most rows of a batch.
    max_rows = 0

    def __init__(self, predictor: Any) -> None:
        self.predictor = predictor
        self.batch: list[Slot] = []

    def check(self, options: Mapping[str, Any]) -> None:
        """Raise if the options do not fit the model."""

    def read_rows(self, query: Query) -> list[Slot]:
        """Read the rows together, as predict() does. If that fails, read each alone, so that only the bad ones fail."""
        try:
            return self.read(query.rows, query)
        except Exception as error:
            if len(query.rows) == 1:
                raise
            problem = error
        slots, failures = [], 0
        for row in query.rows:
            try:
                slots += self.read([row], query)
            except Exception as error:
                reason = error if isinstance(error, FederatedError) else internal_error(error)
                slots.append(Slot(query, prediction=refused(str(reason))))
                failures += 1
        if failures == len(slots):
            raise problem
        return slots

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        if rows and not any(isinstance(row, dict) for row in rows):
            raise FederatedError("a row must be an object, with a value for each column")
        sheet = self.predictor._sheet(rows, query.options.get("answers", {}), query.options.get("allow", ()))
        predictions = self.predictor._predictions(sheet, query.options.get("threshold"))
        query.warnings += plain_warnings(sheet.notes)
        return [Slot(query, prediction=one) for one in predictions.values()]

    def has_room(self) -> bool:
        return len(self.batch) < self.max_rows

    def add(self, slot: Slot) -> None:
        self.batch.append(slot)

    def step(self) -> None:
        """Work on the batch. A slot leaves it with its prediction."""

    def clear(self) -> None:
        self.batch = []

    def results(self, predictions: Sequence[Prediction], options: Mapping[str, Any]) -> list[dict[str, Any]]:
        return list(result_for(None, self.predictor._columns(predictions)))


class TextBackend(Backend):
    """Classifies the texts of several queries in one batch, and then applies each query's threshold."""

    options: Sequence[str] = ("threshold", "answers")
    max_rows = 32

    def check(self, options: Mapping[str, Any]) -> None:
        self.predictor._check_label_threshold(options.get("threshold"))

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        sheet = self.predictor._sheet(rows, query.options.get("answers", {}))
        if not sheet.columns:
            raise FederatedError("a row must be a text, or an object that has one")
        texts, reasons = self.predictor._texts(sheet)
        query.warnings += plain_warnings(sheet.notes)
        slots = {line: Slot(query, text) for line, text in texts.items()}
        slots |= {line: Slot(query, prediction=refused(reason)) for line, reason in reasons.items()}
        return [slots[line] for line in sorted(slots)]

    def classify(self, slots: list[Slot]) -> dict[int, Prediction]:
        texts = dict(enumerate(slot.input for slot in slots))
        predictions: dict[int, Prediction] = self.predictor._classify_all(texts, {}, None)
        return predictions

    def step(self) -> None:
        for slot, one in zip(self.batch, self.classify(self.batch).values(), strict=True):
            threshold = slot.query.options.get("threshold")
            if one.value is not None and threshold is not None:
                one = self.predictor._classify([*one.probabilities.values()], threshold, self.predictor._labels)
            slot.prediction = one
        self.clear()


def plain_warnings(notes: Iterable[str]) -> list[str]:
    return [note.removeprefix(WARNING) for note in notes]
