"""Predicts with a trained model of the recipe `text`, without a coordinator."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from safetensors import SafetensorError

from ..._island.models import adapt
from ..._read import Sheet
from ..._read.documents.extractor import Extractor
from ..._read.file_sheet import FileSheet
from ..._read.questions import TITLES, question_column
from ..._read.text_files import document_text, texts_to_classify
from ..._util.progress import tracked
from ...errors import FederatedError
from ...recipes import recipe_of
from .base import ClassifierPredictor, Prediction
from .options import PredictOptions

BATCH_SIZE = 32


class BaseTextPredictor(ClassifierPredictor):
    """Classifies the texts of a table, or text files."""

    def read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        from ...recipes.text.texts import COLUMNS

        return texts_to_classify(path, COLUMNS, answers)

    def read_file(self, path: Path, options: PredictOptions) -> Sheet:
        sheet = texts_to_classify(path, TITLES, options.answers)
        if isinstance(sheet, FileSheet):
            return sheet
        return options.find_texts(sheet, asks=self.spec.descriptor.has_head)[0]

    def records(self, rows: Any, answers: Mapping[str, str]) -> list[Any]:
        """Convert the rows to records, also accepting plain strings, and documents as `Path` objects."""
        items = super().records(rows, answers)
        with Extractor() as extractor:
            items = [document_text(row, extractor, answers) if isinstance(row, Path) else row for row in items]
        return [row if isinstance(row, Mapping) else {"text": row} for row in items]

    def paths(self, sheet: Sheet) -> dict[int, Any] | None:
        if not isinstance(sheet, FileSheet):
            return None
        return {line: row.get(sheet.found["path"]) for line, row in (*sheet.rows, *(row for row, _ in sheet.rejected))}

    def length_note(self, texts: Sequence[str]) -> str:
        return ""

    def predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        return self.classify_all(*self.texts(sheet), threshold)

    def texts(self, sheet: Sheet) -> tuple[dict[int, str], dict[int, str]]:
        """Return the texts by line, and the reason for each other line."""
        from ...recipes.text.texts import texts_of

        column = None if isinstance(sheet, FileSheet) else question_column(sheet, self.spec.descriptor.has_head)
        texts, empty = texts_of(sheet, column)
        if (note := self.length_note(list(texts.values()))) and note not in sheet.notes:
            sheet.notes.append(note)
        return texts, {row.line: why for row, why in sheet.rejected} | empty


class NgramPredictor(BaseTextPredictor):
    """Classifies whole texts with the model that has no base."""

    def __init__(self, training: Mapping[str, Any], file: Path) -> None:
        super().__init__(training, recipe_of(training).build())
        try:
            adapt(self.net).restore(file)
        except (OSError, SafetensorError) as error:
            raise FederatedError(f'"{file}" cannot be read: {error}. Copy the folder again') from None

    def logits(self, texts: Sequence[str]) -> Any:
        import torch

        from ...recipes.text.linear import sparse_logits
        from ...recipes.text.ngrams import hashed_ngrams

        with torch.no_grad():
            return sparse_logits(self.net, list(map(hashed_ngrams, texts))).cpu()


class TextPredictor(BaseTextPredictor):
    """Classifies texts. `net` is a transformers model, and `tokenizer` is its tokenizer."""

    def __init__(self, training: Mapping[str, Any], net: Any, tokenizer: Any) -> None:
        from ...recipes.text.texts import MAX_LENGTH

        super().__init__(training, net)
        self.tokenizer, options = tokenizer, self.spec.options
        max_length = options.get("max_length") or MAX_LENGTH
        self.max_length = min(tokenizer.model_max_length, max_length)

    def logits(self, texts: Sequence[str]) -> Any:
        import torch

        # Sort by length to minimize padding. A base of recipe revision 1 may have no padding token.
        order = sorted(range(len(texts)), key=lambda index: len(texts[index]))
        size = BATCH_SIZE if self.net.config.pad_token_id is not None and self.tokenizer.pad_token else 1
        logits = torch.zeros(len(texts), len(self.class_names))
        for begin in tracked(range(0, len(order), size), "classifying"):
            batch = order[begin : begin + size]
            tokens = self.tokenizer(
                [texts[index] for index in batch],
                truncation=True,
                max_length=self.max_length,
                padding=size > 1,
                return_tensors="pt",
            )
            with torch.no_grad():
                logits[batch] = self.net(**tokens.to(self.net.device)).logits.float().cpu()
        return logits

    def length_note(self, texts: Sequence[str]) -> str:
        from ...recipes.text.texts import length_note

        return length_note(self.tokenizer, texts, self.max_length)
