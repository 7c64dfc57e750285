"""Infers the recipe of a new workload from its sample and its base model."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median
from typing import Any

from .._bases.files import place
from .._read import Question
from .._read.documents.formats import DOCUMENT_SUFFIXES
from .._read.folders import is_parquet_folder, table_parts
from .._read.parsing.numbers import is_number
from .._read.sheet import FILE_ANSWERS
from .._read.values import Pairs, cell_text, decoded
from .._workload.declared import unnest
from .._workload.message_cells import messages_in
from ..errors import FederatedError
from .drafts import DraftSample
from .table.draft import Wishes, column_of, draft, read_sample

# The first rows show what a column holds.
INSPECTED_ROWS = 1000
IMAGE_SUFFIXES = (".bmp", ".dcm", ".gif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp")
# The endings of the classes with which transformers generates text.
GENERATIVE_CLASSES = ("ForCausalLM", "LMHeadModel", "ForConditionalGeneration")
REGRESSION_OPTIONS = ("time", "exposure", "family")


@dataclass(frozen=True)
class RecipeChoice:
    recipe: str
    reason: str
    # Answers that name the column from which a classifier reads its texts or paths.
    answers: Mapping[str, str] = field(default_factory=dict)

    @property
    def note(self) -> str:
        return f"Recipe: {self.recipe}, because {self.reason}."


def infer_recipe(
    sample: DraftSample | None, options: Mapping[str, Any], base: str | None, revision: str | None
) -> RecipeChoice:
    """Choose a built-in recipe. Raises Question if the sample cannot be read without an answer."""
    if given := [name for name in REGRESSION_OPTIONS if name in options]:
        return RecipeChoice("regression", f'"{given[0]}" is given')
    if "columns" in options:
        return RecipeChoice("table", "the columns are given")
    if base is not None and is_language_model(base, revision):
        return RecipeChoice("chat", "the base is a language model")
    if sample is None:
        raise FederatedError("the recipe cannot be inferred without a sample: add --like FILE, or choose a --recipe")
    if sample.path.is_dir() and not is_parquet_folder(sample.path):
        return folder_recipe(sample.path)
    if "target" not in options:
        raise FederatedError("name the column to predict with --target COLUMN, or choose --recipe text, image or chat")
    ignored = [*sample.ignored, *filter(None, [str(options.get("group", ""))])]
    wishes = Wishes(str(options["target"]), sample.names, ignored=ignored)
    columns = SampleColumns(sample, wishes)
    if base is None:
        return columns.recipe()
    return columns.classifier() or RecipeChoice("text", "the base is an encoder")


def is_language_model(base: str, revision: str | None) -> bool:
    """Tell a model that generates text from an encoder. The recipe explains what is wrong with any other folder."""
    try:
        classes = json.loads((place(base, revision) / "config.json").read_text("utf-8"))["architectures"]
        return any(name.endswith(GENERATIVE_CLASSES) for name in classes)
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return True


def folder_recipe(folder: Path) -> RecipeChoice:
    names = [path.name.lower() for path in table_parts(folder)]
    documents = sum(is_document_name(name) for name in names)
    # DICOM files often have no suffix, so everything else counts as an image.
    if 2 * documents > len(names):
        return RecipeChoice("text", "the sample is a folder of documents")
    return RecipeChoice("image", "the sample is a folder of images")


class SampleColumns:
    """Sorts a sample's columns by what they hold."""

    def __init__(self, sample: DraftSample, wishes: Wishes) -> None:
        self.sample = sample
        # The other answers belong to a recipe, and would be refused here.
        self.answers = {key: text for key, text in sample.answers.items() if key in FILE_ANSWERS}
        sheet = read_sample(sample.path, wishes, self.answers)
        unnest(sheet, [wishes.target], has_kind=True)
        self.target = column_of(sheet, wishes.target)
        # The recipe reports an unknown name, which would here make every table look unsuitable.
        unused = [column for name in wishes.ignored for column in sheet.matches(name) if column != self.target]
        self.wishes = replace(wishes, ignored=unused)
        rows = [row for _, row in sheet.head(INSPECTED_ROWS)]
        self.cells = [decoded(row[self.target]) for row in rows if cell_text(row.get(self.target)).strip()]
        self.inputs = {
            name: [text for row in rows if (text := cell_text(row.get(name)).strip())]
            for name in sheet.columns
            if name != self.target and name not in unused
        }

    def inputs_with(self, test: Callable[[str], bool]) -> list[str]:
        return [name for name, texts in self.inputs.items() if 2 * sum(map(test, texts)) > len(texts)]

    def generated_answers(self) -> str | None:
        """Return "messages", "JSON" or "free text" if the target has what only a language model can write."""
        if 2 * sum(bool(messages_in(cell)) for cell in self.cells) > len(self.cells):
            return "messages"
        if 2 * sum(isinstance(cell, (dict, list, Pairs)) for cell in self.cells) > len(self.cells):
            return "JSON"
        texts = {cell_text(cell) for cell in self.cells if not is_number(cell)}
        # Classes are short, and repeat.
        is_long = len(texts) > 2 and median(len(text.split()) for text in texts) > 5
        return "free text" if is_long or 2 * len(texts) > len(self.cells) else None

    def recipe(self) -> RecipeChoice:
        generated, texts, classifier = self.generated_answers(), self.inputs_with(is_prose), self.classifier()
        table = RecipeChoice("table", f'"{self.target}" has classes or numbers')
        # Only a table has replacements, missing codes, or no header.
        if self.sample.maps or self.sample.missing or self.sample.names or not (generated or texts or classifier):
            return table
        if not (generated and texts) and self.suits_table(texts):
            return self.with_alternative(table, classifier)
        if generated:
            return RecipeChoice("chat", f'"{self.target}" has {generated}')
        return classifier or RecipeChoice("chat", f'"{self.target}" must be predicted from texts')

    def classifier(self) -> RecipeChoice | None:
        """Return the classifier that reads the sample's one column of images or texts, or None if there is none."""
        if self.generated_answers() or 2 * len(set(map(cell_text, self.cells))) > len(self.cells):
            return None
        sources: Sequence[tuple[Callable[[str], bool], str, str, str]] = (
            (is_image_name, "image", "path", "images"),
            (is_document_name, "text", "path", "documents"),
            (is_prose, "text", "text", "texts"),
        )
        for test, recipe, key, kind in sources:
            if len(found := self.inputs_with(test)) == 1:
                return RecipeChoice(recipe, f'"{self.target}" labels the {kind} in "{found[0]}"', {key: found[0]})
        return None

    def with_alternative(self, table: RecipeChoice, classifier: RecipeChoice | None) -> RecipeChoice:
        """Name the column that a table cannot read, if a classifier could."""
        if classifier is None:
            return table
        (column,) = classifier.answers.values()
        return replace(table, reason=f'{table.reason}. To read only "{column}", add --recipe {classifier.recipe}')

    def suits_table(self, texts: Sequence[str]) -> bool:
        """Return whether the recipe "table" can predict the target, and has an input for that."""
        # The draft would leave out texts that hardly repeat, but only after it has searched them for identifiers.
        unique = [name for name in texts if 2 * len(set(self.inputs[name])) > len(self.inputs[name])]
        wishes = replace(self.wishes, ignored=[*self.wishes.ignored, *unique])
        try:
            columns = draft(self.sample.path, wishes, self.answers).options["columns"]
        except Question:
            # Only numbers and dates raise one at this point.
            return True
        except FederatedError:
            return False
        return sum("ignore" not in column for column in columns) > 1


def is_image_name(text: str) -> bool:
    return text.lower().endswith(IMAGE_SUFFIXES)


def is_document_name(text: str) -> bool:
    return text.lower().endswith(DOCUMENT_SUFFIXES) and not is_image_name(text)


def is_prose(text: str) -> bool:
    """Return whether a cell has a sentence. Chinese and Japanese put no spaces between words."""
    return len(text.split()) > 3 or sum(not char.isascii() for char in text) > 8
