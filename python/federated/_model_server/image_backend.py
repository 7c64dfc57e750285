"""Classifies images that arrive in Base64. A path would let a client read this machine's files."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

from .._read.images.checks import image_warnings
from .._read.images.sheet import of_table
from .._use.predictors.base import Prediction, refused, sheet_of_records
from .._util.files import memory_file
from .backends import ClassifierBackend, plain_warnings
from .queries import MAX_IMAGE_BODY_BYTES, Query, Slot

UNREADABLE = "the row must be the content of an image file in Base64, or a data: URL with it"


class UploadedImage(NamedTuple):
    # A warning names the image by its row in the request.
    name: str
    content: bytes


class ImageBackend(ClassifierBackend):
    options = ("threshold",)
    max_body_bytes = max_characters = MAX_IMAGE_BODY_BYTES
    max_rows = 8

    def turns(self, query: Query) -> Iterator[list[list[Any]]]:
        """Read all rows at once. Only a step decodes images, and it has few."""
        yield [query.rows]

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        unreadable = refused(UNREADABLE)
        return [
            Slot(query, UploadedImage(f"row {number}", content)) if content else Slot(query, prediction=unreadable)
            for number, content in enumerate(map(image_content, rows), 1)
        ]

    def classify(self, slots: list[Slot]) -> dict[int, Prediction]:
        with ExitStack() as stack:
            records = [{"path": str(stack.enter_context(memory_file([slot.input.content])))} for slot in slots]
            images = of_table(sheet_of_records(records, {}), Path())
            predictions = self.predictor.predictions(images)
        for line, facts in images.facts.items():
            slot = slots[line - 1]
            slot.query.warnings += plain_warnings(image_warnings([(slot.input.name, facts)]))
        return predictions


def image_content(row: Any) -> bytes | None:
    if not isinstance(row, str):
        return None
    text = row.partition(";base64,")[2] if row.startswith("data:") else row
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except ValueError:
        return None
