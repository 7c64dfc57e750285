"""Texts and their labels, from a site's file."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from ..._island.task import Task, state_of
from ..._protect.detectors.identifiers import Detector
from ..._read import Sheet
from ..._read.file_sheet import FileSheet
from ..._read.formats.decoding import SURROGATE
from ..._read.parsing.classes import LABEL_COLUMNS, class_name
from ..._read.parsing.numbers import is_missing
from ..._read.person_columns import drafted_group_note, person_column
from ..._read.sheet import text_of_cell
from ..._read.split import Examples
from ..._read.summary import by_cause
from ..._read.text_files import CONTENT, TEXT_COLUMNS, has_file_names, is_folder, read_texts, without_copies
from ..._util.text import shell_words
from ...errors import FederatedError
from ..classifier.base import BaseClassifier, Example
from ..classifier.sample import LabelDraft, draft_labels
from ..loop import batches
from ..persons import person_numbers
from .rare_words import Vocabulary

COLUMNS = (*TEXT_COLUMNS, *LABEL_COLUMNS)
MAX_LENGTH = 256
# On Banking77, leaving out 4% of the words costs one point of accuracy, and 22% cost up to twenty.
COSTLY_SHARE = 0.1
LAYOUT = "Put the text files in a subfolder for each label, or give a table with the columns path and label"


class RedactedTexts(NamedTuple):
    """Holds a site's training texts and their persons, and the model's input for each text without its rare words."""

    texts: list[str]
    persons: list[int]
    vocabulary: Vocabulary
    inputs: dict[str, Any]


class TextRecipe(BaseClassifier):
    """Reads the examples of a text classifier, with or without a base."""

    columns = COLUMNS
    _last_redaction: RedactedTexts | None = None

    @abstractmethod
    def retain(self, texts: Collection[str]) -> None:
        """Forget what was computed from other texts, which have left the data."""

    @abstractmethod
    def notes(self, examples: Examples) -> Iterator[str]:
        """Say how much of the texts the model reads."""

    @abstractmethod
    def _redacted(self, text: str, vocabulary: Vocabulary) -> Any:
        """Return the input that takes a text's place in training."""

    @property
    def _drops_rare_words(self) -> bool:
        # A custom recipe may have other examples, or train on them in its own way.
        return self.site_context.drops_rare_words and self.is_built_in

    def _redaction(self, data: Examples) -> RedactedTexts:
        """Count the persons in these very examples, which can be a fold or another part of the site's rows."""
        texts, persons = [text for text, _ in data.trained], person_numbers(data.groups, len(data)).tolist()
        found = self._last_redaction
        if found is None or (found.texts, found.persons) != (texts, persons):
            vocabulary = Vocabulary(texts, persons)
            inputs = {text: self._redacted(text, vocabulary) for text in texts}
            found = self._last_redaction = RedactedTexts(texts, persons, vocabulary, inputs)
        return found

    def train(self, net: Any, task: Task) -> None:
        """Train without rare words. DP-SGD does not call this method, and evaluation reads whole texts."""
        if not self._drops_rare_words or state_of(task).stays_at_site:
            return super().train(net, task)
        data = task.data
        inputs = self._redaction(data).inputs
        task.data = replace(data, trained=[(inputs[text], label) for text, label in data.trained])
        try:
            super().train(net, task)
        finally:
            task.data = data

    def read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return read_labelled(path, self.columns, answers, self.cache_file)

    def examples(self, sheet: Sheet) -> Examples:
        texts, empty = texts_of(sheet)
        found, left_out = self.labelled(sheet, texts)
        sheet.warn(conflict_warning(found, self.is_multi_label))
        examples = self.hold_out(sheet, found, left_out | empty)
        inputs, self._last_redaction = {text for text, _ in found.values()}, None
        examples.notes = list(filter(None, self.notes(examples)))
        if self._drops_rare_words and not self.privacy:
            redaction = self._redaction(examples)
            inputs.update(one for one in redaction.inputs.values() if isinstance(one, str))
            state_price(redaction.vocabulary.rare_share, sheet, examples)
        self.retain(inputs)
        return examples

    def answer_texts(self, example: Example) -> list[str]:
        return self.label_names(example)

    def identifiers(self, example: Example, detector: Detector) -> dict[str, str]:
        return {example[0][start:end]: kind for start, end, kind in detector.spans(example[0], "")}

    def _shown(self, text: str, vocabulary: Vocabulary) -> str:
        return vocabulary.redacted(text)

    def show(self, example: Any) -> str:
        text = self._shown(example[0], self._last_redaction.vocabulary) if self._last_redaction else example[0]
        text = text if len(text) <= 400 else f"{text[:400]} …"
        return f"{text}  →  {self.label(example)}"


def state_price(rare_share: float, sheet: Sheet, examples: Examples) -> None:
    """Say what redaction does. A high price is a warning, which also reaches a site that has joined before."""
    fact = f"leaves out {rare_share:.0%} of your words, such as names, because fewer than five persons have them"
    if rare_share > COSTLY_SHARE:
        sheet.warn(f"redaction {fact}. That can cost much accuracy. To learn all words, add --redact no.")
    else:
        examples.notes = [*examples.notes, f"Redaction {fact}. That costs some accuracy; --redact no learns them."]


def read_labelled(path: Path, wanted: Sequence[str], answers: Mapping[str, str], cache: Path | None = None) -> Sheet:
    sheet = without_copies(read_texts(path, wanted, answers, cache))
    if is_folder(sheet) and "label" not in sheet.columns:
        raise FederatedError(f'the folder "{path}" has no subfolders with files. {LAYOUT}')
    if not sheet.row_count:
        reason = by_cause((row.line, why) for row, why in sheet.rejected)[0]
        raise FederatedError(f'no text file of "{path}" can be read: {reason}')
    return sheet


def texts_of(sheet: Sheet, column: str | None = None) -> tuple[dict[int, str], dict[int, str]]:
    """Return the texts by line, and the reason for each other line."""
    column = CONTENT if isinstance(sheet, FileSheet) else column or sheet.need("text", "the texts", *TEXT_COLUMNS)
    if column != CONTENT and has_file_names(sheet, column):
        option = shell_words("--answer", f"path={column}")
        sheet.warn(f'the texts in "{column}" look like file names. To read the files, add {option}.')
    cells = {line: row.get(column) for line, row in sheet.rows}
    # Rows that a program passes have not been through the reader.
    texts = {line: SURROGATE.sub("\ufffd", text_of_cell(cell)) for line, cell in cells.items() if not is_missing(cell)}
    return texts, {line: "no text" for line in cells if line not in texts}


def conflict_warning(examples: Mapping[int, Example], is_multi_label: bool = False) -> str | None:
    lines: dict[str, dict[Any, int]] = {}
    for line, (text, label) in examples.items():
        lines.setdefault(text, {}).setdefault(label, line)
    if not (conflicts := [list(own.values()) for own in lines.values() if len(own) > 1]):
        return None
    places = " and ".join(getattr(line, "name", f"line {line}") for line in conflicts[0][:2])
    advice = (
        "They are separate examples, so put all labels of a text in one row."
        if is_multi_label
        else "If several labels can apply, the workload needs --option multi_label=true."
    )
    return f"texts that occur with different labels: {len(conflicts):,}, such as {places}. {advice}"


def length_note(tokenizer: Any, texts: Sequence[str], max_length: int) -> str:
    """Say what share of the text an encoder does not read, if any."""
    lengths = [len(ids) for part in batches(texts, 64) for ids in tokenizer(part, verbose=False)["input_ids"]]
    if not (excess := [length - max_length for length in lengths if length > max_length]):
        return ""
    lost: float = sum(excess) / (sum(lengths) - len(lengths) * tokenizer.num_special_tokens_to_add())
    note = (
        f"The model reads only the first {max_length} tokens (words or word pieces) of each text."
        f" Texts that are truncated: {len(excess):,} of {len(texts):,}, so {lost:.1%} of the text is lost."
    )
    return note + " For such texts, a workload without --base is recommended: it reads them whole." * (lost > 0.5)


def read_sample(path: Path, options: Mapping[str, Any], answers: Mapping[str, str]) -> tuple[LabelDraft, list[str]]:
    """Return the labels and the texts of a sample."""
    sheet = read_labelled(path, COLUMNS, answers)
    texts, empty = texts_of(sheet)
    sheet.rows = [row for row in sheet.rows if row.line in texts]
    sample = draft_labels(sheet, options)
    sheet.refuse_unused_answers()
    if len(sample.counts) < 2:
        raise FederatedError(f'"{path}" has texts of fewer than two labels; name them with --option labels=A,B')
    if not sample.is_multi_label:
        labels = {line: class_name(row.get(sheet.found["label"])) for line, row in sheet.rows}
        sheet.warn(conflict_warning({line: (text, labels[line]) for line, text in texts.items() if labels[line]}))
    if "group" not in options:
        sample.group = person_column(sheet, [name for name in sheet.columns if name not in sheet.found.values()])
    if sample.group:
        sample.notes.append(drafted_group_note(sample.group))
    causes = by_cause([*empty.items(), *((row.line, why) for row, why in sheet.rejected)])
    sample.notes += [*sheet.notes, *(f"Left out: {cause}" for cause in causes)]
    return sample, list(texts.values())
