"""Answers the sites' test rows with the predictor of fed ask, and keeps what its scorer needs."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from typing import Any

import numpy as np

from .._data.sheet import GROUP, text_of_cell
from .._evaluate.statistics import Array
from .._evaluate.statistics.means import numbered
from .._results.chat_predictor import ChatPredictor
from .._results.predict_options import PredictOptions
from .._results.predictions import Prediction
from .._results.prompts import PromptReader
from .._results.scoring.answer_scorecard import AnswerScorecard
from .._results.scoring.scorecard import MISSING
from .._site.dataset import Reading
from .reading import FORMAT_ANSWERS
from .task_verdict import AnswerKey


class SiteQuestions:
    """Holds one site's test file as fed ask reads it: without redaction, and with the rows that are too long."""

    def __init__(self, recipe: Any, reading: Reading, net: Any) -> None:
        task, answers = recipe._spec.declaration, reading.sheet.answers
        self.recipe, self.reader = recipe, PromptReader(task, answers)
        self.sheet = self.reader.read(reading.file, {key: answers[key] for key in FORMAT_ANSWERS if key in answers})
        self.group_column = reading.sheet.found.get(GROUP)
        self.scorecard = AnswerScorecard(task.target, kind=task.kind)
        self.scorecard.prepare(self.sheet, self.predictor(net), PredictOptions())

    def predictor(self, net: Any) -> ChatPredictor:
        return ChatPredictor(self.recipe.training, net, self.recipe.tokenizer, self.reader)

    def groups(self) -> list[Hashable]:
        """Return each example's person, or else its input, which another site may have too."""
        cells = {line: text_of_cell(row.get(self.group_column or "\0")).strip() for line, row in self.sheet.rows}
        return [cells.get(line) or (self.scorecard.inputs.get(line, line),) for line in self.scorecard.references]

    def answer(self, net: Any) -> list[Prediction]:
        predictions = self.predictor(net)._predict_file(self.sheet, PredictOptions(), "")
        return [predictions.get(line, MISSING) for line in self.scorecard.references]


def places_of(sizes: Mapping[str, int]) -> dict[str, Array]:
    """Return the indexes of each site's examples among those of all sites."""
    ends = np.cumsum(list(sizes.values()))
    return dict(zip(sizes, np.split(np.arange(ends[-1]), ends[:-1]), strict=True))


def answer_key(sites: Mapping[str, SiteQuestions], kind: str | None) -> AnswerKey:
    references = [texts for one in sites.values() for texts in one.scorecard.references.values()]
    groups = numbered([group for one in sites.values() for group in one.groups()])
    rows = places_of({name: len(one.scorecard.references) for name, one in sites.items()})
    schema = next((one.scorecard.schema for one in sites.values()), "")
    return AnswerKey(references, groups, rows, kind, schema)


def token_counts(sites: Iterable[SiteQuestions]) -> list[tuple[int, int]]:
    """Return the tokens of each prompt and of its expected answer."""
    return [lengths for one in sites for lengths in one.scorecard.lengths.values()]
