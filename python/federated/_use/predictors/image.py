"""Predicts with a trained model of the recipe `image`, without a coordinator."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from ..._read import Sheet
from ..._read.cache import Cache
from ..._read.images.sheet import ImageSheet, images_to_classify, of_table, scan
from ..._util.progress import tracked
from .base import ClassifierPredictor, Prediction

BATCH_SIZE = 8


class ImagePredictor(ClassifierPredictor):
    """Classifies images. `net` is a transformers model, and `processor` is its image processor."""

    def __init__(self, training: Mapping[str, Any], net: Any, processor: Any) -> None:
        super().__init__(training, net)
        self.processor = processor

    def read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return images_to_classify(path, answers)

    def records(self, rows: Any, answers: Mapping[str, str]) -> list[Any]:
        """Convert the rows to records, also accepting plain paths."""
        return [row if isinstance(row, Mapping) else {"path": row} for row in super().records(rows, answers)]

    def paths(self, sheet: Sheet) -> dict[int, Any]:
        """Return each row's path, because the caller does not know the order of a folder's files."""
        column = sheet.found.get("path", "path")
        return {line: row.get(column) for line, row in (*sheet.rows, *(row for row, _ in sheet.rejected))}

    def logits(self, inputs: Sequence[Any]) -> Any:
        import torch

        from ...recipes.image.recipe import pixel_values

        logits = torch.zeros(len(inputs), len(self.class_names))
        with torch.no_grad():
            for begin in tracked(range(0, len(inputs), BATCH_SIZE), "classifying"):
                pixels = pixel_values(self.processor, inputs[begin : begin + BATCH_SIZE]).to(self.net.device)
                logits[begin : begin + BATCH_SIZE] = self.net(pixel_values=pixels).logits.float().cpu()
        return logits

    def predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        from ...recipes.image.recipe import pixel_scale

        images = sheet if isinstance(sheet, ImageSheet) else of_table(sheet, Path())
        if not images.digest:
            scan(images, Cache(None, "files"), pixel_scale(self.spec))
        return self.classify_all(images.pictures, {row.line: reason for row, reason in images.rejected}, threshold)
