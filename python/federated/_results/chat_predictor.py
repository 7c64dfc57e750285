"""Answers texts, rows and files with a language model, for programs and for fed ask."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from os.path import exists
from pathlib import Path
from typing import Any

from .._bases.contents import json_object
from .._data.conversations.prompts import Prompt
from .._data.file_sheet import FileSheet
from .._data.sheet import WARNING, Question, Sheet, text_of_cell
from .._data.summary import by_cause
from .._models.model import is_a
from .._tables import Table
from .._training import TrainingSpec
from ..errors import FederatedError
from .answers import Answerer, Completion
from .predict_options import PredictOptions
from .predictions import Prediction, sheet_of_records
from .prompts import PromptReader, with_system
from .unmerged import UNMERGED


def has_language_model(folder: Path) -> bool:
    kinds = json_object(folder / "config.json").get("architectures") or [""]
    return (folder / UNMERGED).exists() or kinds[0].endswith(("CausalLM", "LMHeadModel", "ConditionalGeneration"))


def records_of(frame: Any) -> Any:
    return frame.astype(object).where(frame.notna(), None).to_dict("records")


def cut_note(answer: Completion) -> str:
    return f"the answer was cut off after {answer.cut_after} tokens"


@dataclass
class Answers:
    """Holds one model's answers by line, and the reason for each prompt that got none."""

    texts: dict[int, str] = field(default_factory=dict)
    refused: dict[int, str] = field(default_factory=dict)
    cut: dict[int, str] = field(default_factory=dict)

    def summary(self, option: str) -> Iterator[str]:
        if self.cut:
            yield (
                f"{len(self.cut):,} of {len(self.texts):,} answers were cut off at the limit on their length."
                f" Raise {option}, as far as the model's context allows."
            )


def answer_all(
    answerer: Answerer,
    questions: Mapping[int, Any],
    max_new_tokens: int,
    on_progress: Callable[[int, int], None] = lambda done, total: None,
) -> Answers:
    """Answer each distinct question once. A file with several references repeats its questions."""
    result, lines_of = Answers(), dict[tuple[int, ...], list[int]]()
    for line, question in questions.items():
        try:
            lines_of.setdefault(tuple(answerer.encode(question)), []).append(line)
        except FederatedError as error:
            result.refused[line] = str(error)
    encoded = {lines[0]: list(ids) for ids, lines in lines_of.items()}
    for first, answer in answerer.answers(encoded, max_new_tokens):
        for line in lines_of[tuple(encoded[first])]:
            result.texts[line] = str(answer)
            if answer.cut_after:
                result.cut[line] = cut_note(answer)
        on_progress(len(result.texts), len(questions) - len(result.refused))
    return result


def show_progress(name: str, done: int, total: int) -> None:
    if sys.stderr.isatty():
        print(f"\r{name}: {done} of {total} done", end="\n" if done == total else "", file=sys.stderr)


class ChatPredictor:
    """Generates answers as `fed ask` does. `load()` returns one for a chat model.

    Attributes:
        target: The key of the answer in each result: the declared answer column, or else "answer".
        net: The transformers model.
        tokenizer: Its tokenizer.
        class_names: An empty list, as for every model that is no classifier.
    """

    def __init__(
        self, training: Mapping[str, Any], net: Any, tokenizer: Any, reader: PromptReader | None = None
    ) -> None:
        task = TrainingSpec.parse(training).declaration
        self._answerer = Answerer(net, tokenizer, keeps_space=task is not None)
        self._reader = reader or PromptReader(task)
        self.net, self.tokenizer = self._answerer.net, tokenizer
        # Each result has a "note" of its own.
        self.target = task.target if task and task.target != "note" else "answer"
        self.class_names: list[str] = []

    def predict(self, rows: Any, *, answers: Mapping[str, str] | None = None, max_new_tokens: int | None = None) -> Any:
        """Answer each text or row.

        Args:
            rows: A list of texts, a list of dicts, a pandas DataFrame, or the path of a data file.
            answers: Answers to questions about the columns or the file's format, as for `fed ask --answer`.
            max_new_tokens: The longest answer. Defaults to the `max_length` of a declared task, and otherwise to 200.

        Returns:
            A row for each input, with the answer and a `note` that says if it was cut off or why it is None. For a
            DataFrame the result is a DataFrame with the same index, and otherwise a list of dicts.
        """
        limit = self._reader.max_new_tokens if max_new_tokens is None else max_new_tokens
        if not isinstance(limit, int) or limit < 1:
            raise FederatedError(f"max_new_tokens must be an integer of at least 1, but is {limit!r:.40}")
        is_frame = is_a(rows, "pandas", "DataFrame")
        questions, reasons = self._questions(records_of(rows) if is_frame else rows, answers or {})
        result = answer_all(self._answerer, questions, limit)
        for problem in result.summary("max_new_tokens"):
            warnings.warn(problem, stacklevel=2)
        notes = reasons | result.refused | result.cut
        lines = sorted({*questions, *reasons})
        table = Table({self.target: result.texts.get(line), "note": notes.get(line, "")} for line in lines)
        return table.frame().set_axis(rows.index) if is_frame else table

    def _questions(self, rows: Any, answers: Mapping[str, str]) -> tuple[dict[int, Any], dict[int, str]]:
        if isinstance(rows, Mapping) or (isinstance(rows, str) and not exists(rows)):
            raise FederatedError(f"{rows!r:.60} is no file; to answer one text or row, pass it in a list")
        task, rows = self._reader.task, rows if isinstance(rows, (str, Path)) else list(rows)
        if isinstance(rows, (str, Path)):
            sheet = self._reader.read(Path(rows), answers)
        elif not all(isinstance(row, str) for row in rows):
            sheet = sheet_of_records(rows, answers)
        elif rows and task and len(task.inputs) == 1:
            sheet = sheet_of_records([{task.inputs[0]: text} for text in rows], answers)
        else:
            return dict(enumerate(map(self._reader.question, rows))), {}
        try:
            prompts, reasons = self._reader.prompts(sheet)
        except Question as question:
            raise FederatedError(f"{question}, using the argument answers") from None
        for note in sheet.warnings:
            warnings.warn(note.removeprefix(WARNING), stacklevel=3)
        if not self._answerer.chats:
            raise FederatedError("the model has no chat template, so it takes only a list of texts")
        return {line: prompt.messages for line, prompt in prompts.items()}, reasons

    def _limit(self, options: PredictOptions) -> int:
        return self._reader.max_new_tokens if options.max_new_tokens is None else options.max_new_tokens

    def _predict_question(self, text: str, options: PredictOptions) -> Prediction:
        answer = self._answerer.answer(with_system(self._reader.question(text), options.system), self._limit(options))
        return Prediction(str(answer), str(answer), note=cut_note(answer) if answer.cut_after else "")

    def _read_file(self, path: Path, options: PredictOptions) -> Sheet:
        return self._reader.read(path, options.answers)

    def _prompts(self, sheet: Sheet, options: PredictOptions) -> tuple[dict[int, Prompt], dict[int, str]]:
        """Return each line's prompt with its expected answer, and the reason for each line without one."""
        if self._answerer.chats or isinstance(sheet, FileSheet):
            prompts, reasons = self._reader.prompts(sheet)
            # The prompts are built anew for each model.
            sheet.notes[:] = dict.fromkeys(sheet.notes)
            return prompts, reasons
        view, column = options.find_texts(sheet, asks=False)
        view.refuse_unused_answers()
        texts: dict[int, Any] = {line: text_of_cell(row.get(column)) for line, row in sheet.rows}
        return {line: Prompt(text, None) for line, text in texts.items()}, {
            row.line: why for row, why in sheet.rejected
        }

    def _predict_file(self, sheet: Sheet, options: PredictOptions, name: str) -> dict[int, Prediction]:
        """Answer a file that this or another version has read, and show the progress under `name`."""
        prompts, reasons = self._prompts(sheet, options)
        questions = {line: with_system(prompt.messages, options.system) for line, prompt in prompts.items()}
        result = answer_all(self._answerer, questions, self._limit(options), partial(show_progress, name))
        sheet.notes += [f"{name}: {problem}" for problem in result.summary("--max-new-tokens")]
        if not self._reader.task:
            # A file for spreadsheets has no column for these notes.
            sheet.notes += [f"{name}: {cause}" for cause in by_cause(result.cut.items())]
        predictions = {line: Prediction(None, why, note=why) for line, why in (reasons | result.refused).items()}
        for line, text in result.texts.items():
            predictions[line] = Prediction(text, text, note=result.cut.get(line, ""))
        return dict(sorted(predictions.items()))

    def _unload(self) -> None:
        """Free the model's memory. The predictor cannot answer afterwards."""
        del self.net, self._answerer
