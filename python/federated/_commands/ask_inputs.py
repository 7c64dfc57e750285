"""Decides whether the QUESTION of fed ask is a text, a document, an image, or a file of many inputs."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Mapping
from pathlib import Path

from .._read.documents.extractor import Extractor
from .._read.documents.formats import DOCUMENT_SUFFIXES
from .._read.folders import as_on_disk
from .._read.reader import WORKBOOKS
from .._read.text_files import document_text
from .._util.text import print_wrapped
from .._workload.training import Descriptor, Input
from ..errors import FederatedError
from .connection import answers_of

TABLE_SUFFIXES = (".csv", ".tsv", ".json", ".jsonl", ".parquet", *WORKBOOKS)


def question_or_file(args: argparse.Namespace, recipe: Descriptor) -> str | Path:
    """Return the one input to answer, or else a path that is answered like a --file."""
    question: str = args.question
    if recipe.input is Input.IMAGES:
        return image_or_file(question, args.workload, is_written=bool(args.out))
    if recipe.is_tabular or not question:
        return question
    return text_or_file(question, recipe.reads_documents, answers_of(args))


def image_or_file(question: str, workload: str, is_written: bool) -> str | Path:
    # Pillow is optional.
    from .._read.images.sheet import is_image

    if not (path := Path(question)).exists():
        raise FederatedError(f'"{workload}" classifies images, but there is no file or folder "{path}"')
    return path if is_written or not is_image(path) else question


def text_or_file(question: str, expects_files: bool, answers: Mapping[str, str]) -> str | Path:
    """Take a question that names a document as its text, and one that names a folder or a table as a file."""
    path = Path(question)
    path = as_on_disk(path, {}) if len(path.parts) < 50 else path
    is_document = path.suffix.lower() in DOCUMENT_SUFFIXES
    # Other models may be asked a word that happens to be the name of a file.
    if not (os.path.exists(path) and (expects_files or is_document)):
        if expects_files and is_document and " " not in question:
            raise FederatedError(f"{path}: there is no such file")
        return question
    if path.is_dir() or path.suffix.lower() in TABLE_SUFFIXES:
        return path
    with Extractor() as extractor:
        text = document_text(path, extractor, answers)
    print_wrapped(*extractor.notes(), file=sys.stderr)
    return text
