"""Holds the options with which any predictor reads and answers a file."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from ..._read import Sheet
from ..._read.questions import TITLES, question_column, with_header
from .partial_file import PartialFile


@dataclass(frozen=True)
class PredictOptions:
    """Holds a user's options. A predictor ignores those that do not apply to its recipe."""

    # The user's answers to questions about the file, and those with which the model's site reads its own data.
    answers: dict[str, str] = field(default_factory=dict)
    site_answers: Mapping[str, str] = field(default_factory=dict)
    threshold: float | None = None
    allow: Collection[str] = ()
    system: str | None = None
    max_new_tokens: int | None = None
    partial_file: PartialFile | None = None

    def find_texts(self, sheet: Sheet, asks: bool) -> tuple[Sheet, str]:
        """Return the file and its column with the texts: at a site, the one that the model was trained on."""
        sheet = with_header(sheet)
        own = {key: value for key, value in self.site_answers.items() if key in TITLES and value in sheet.columns}
        if not self.answers.keys() & set(TITLES):
            sheet.answers = {**own, **self.answers}
        return sheet, question_column(sheet, asks)
