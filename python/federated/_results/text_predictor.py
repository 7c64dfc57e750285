"""Predicts with a trained model of the recipe `text`, without a coordinator."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from .._data import Sheet
from .._data.numbers import is_missing
from .._data.questions import question_column
from .._data.sheet import text_of_cell
from .predictions import ClassifierPredictor, Prediction

BATCH_SIZE = 32


class TextPredictor(ClassifierPredictor):
    """Classifies texts. `net` is a transformers model, and `tokenizer` is its tokenizer."""

    def __init__(self, training: Mapping[str, Any], net: Any, tokenizer: Any) -> None:
        super().__init__(training, net)
        self.tokenizer, options = tokenizer, self._recipe.given
        self._max_length = min(tokenizer.model_max_length, options.get("max_length") or options["longest"])

    def _records(self, rows: Any) -> list[Any]:
        """Convert the rows to records, also accepting plain strings."""
        return [row if isinstance(row, Mapping) else {"text": row} for row in super()._records(rows)]

    def _logits(self, texts: Sequence[str]) -> Any:
        import torch
        from tqdm.auto import tqdm

        # Sort by length to minimize padding. A base of recipe revision 1 may have no padding token.
        order = sorted(range(len(texts)), key=lambda index: len(texts[index]))
        size = BATCH_SIZE if self.net.config.pad_token_id is not None and self.tokenizer.pad_token else 1
        logits = torch.zeros(len(texts), len(self.class_names))
        for begin in tqdm(range(0, len(order), size), disable=None, leave=False, delay=2):
            batch = order[begin : begin + size]
            tokens = self.tokenizer(
                [texts[index] for index in batch],
                truncation=True,
                max_length=self._max_length,
                padding=size > 1,
                return_tensors="pt",
            )
            with torch.no_grad():
                logits[batch] = self.net(**tokens.to(self.net.device)).logits.float().cpu()
        return logits

    def _predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        column = question_column(sheet, asks=self._recipe.recipe_revision > 1)
        cells = {line: row.get(column) for line, row in sheet.rows}
        texts = {line: text_of_cell(cell) for line, cell in cells.items() if not is_missing(cell)}
        problems = {row.line: why for row, why in sheet.rejected} | dict.fromkeys(cells.keys() - texts, "no text")
        return self._classify_all(texts, problems, threshold)
