"""Answers texts, rows and files with a language model, for programs and for fed ask."""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from os.path import exists
from pathlib import Path
from typing import Any

from ..._bases.contents import json_object
from ..._evaluate.scoring.answer_scores import holds_structure
from ..._read.conversations.messages import Prompt
from ..._read.conversations.prompts import NO_QUESTION
from ..._read.file_sheet import FileSheet
from ..._read.loops import has_loop
from ..._read.sheet import WARNING, Question, Sheet, text_of_cell
from ..._read.summary import by_cause
from ..._util.values import is_a
from ..._workload.declaration import JSON, LABEL, TEXT
from ..._workload.schema import parsed_schema
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ..adapters import is_chat_adapter
from ..answerer import Answerer, Completion
from ..unmerged import UNMERGED
from .base import Prediction, result_for, sheet_of_records
from .frames import records_of
from .options import PredictOptions
from .partial_file import PartialFile
from .prompts import PromptReader, with_system
from .schema_checks import Inputs, check_summary, checked, require_positions

# The names of the limit on an answer's length, in fed ask and in predict().
FLAG, KEYWORD = "--max-new-tokens", "max_new_tokens"


def has_language_model(folder: Path) -> bool:
    kinds = json_object(folder / "config.json").get("architectures") or [""]
    has_adapter = (folder / UNMERGED).exists() or is_chat_adapter(folder)
    return has_adapter or kinds[0].endswith(("CausalLM", "LMHeadModel", "ConditionalGeneration"))


def cut_note(answer: Completion, option: str) -> str:
    if answer.has_looped:
        return f"the answer looped, and was stopped after {answer.cut_after} tokens; with {option}, it would continue"
    return f"the answer was cut off after {answer.cut_after} tokens" if answer.cut_after else ""


@dataclass
class Answers:
    """Holds one model's answers by line, and the reason for each prompt that got none."""

    completions: dict[int, Completion] = field(default_factory=dict)
    refused: dict[int, str] = field(default_factory=dict)

    @property
    def texts(self) -> dict[int, str]:
        return {line: str(answer) for line, answer in self.completions.items()}

    def summary(self, option: str) -> Iterator[str]:
        answers = self.completions.values()
        if cut := sum(bool(one.cut_after) and not one.has_looped for one in answers):
            yield (
                f"{cut:,} of {len(answers):,} answers were cut off at the limit on their length."
                f" Raise {option}, as far as the model's context allows."
            )
        if looped := sum(one.has_looped for one in answers):
            yield (
                f"{looped:,} of {len(answers):,} answers looped, and were stopped where they repeat themselves."
                f" If they are meant to, pass {option}."
            )


@dataclass
class Questions:
    """Holds each line's prompt, the reason for each line without one, and the texts that answers can copy."""

    prompts: dict[int, Any]
    reasons: dict[int, str]
    inputs: Inputs
    warnings: list[str] = field(default_factory=list)


def answer_all(
    answerer: Answerer,
    questions: Mapping[int, Any],
    max_new_tokens: int,
    stops_loops: bool = False,
    partial_file: PartialFile | None = None,
    name: str = "",
) -> Answers:
    """Answer each distinct question once. A partial file keeps the answers and shows progress, under `name`."""
    result, lines_of, encoded = Answers(), dict[tuple[int, ...], list[int]](), dict[int, list[int]]()
    for line, question in questions.items():
        try:
            ids = answerer.encode(question)
        except FederatedError as error:
            result.refused[line] = str(error)
            continue
        (lines := lines_of.setdefault(tuple(ids), [])).append(line)
        encoded[lines[0]] = ids
    if partial_file:
        answers = partial_file.answer(answerer, name, encoded, max_new_tokens, stops_loops)
    else:
        answers = dict(answerer.answers(encoded, max_new_tokens, stops_loops))
    result.completions = {line: answers[lines[0]] for lines in lines_of.values() for line in lines}
    return result


class GenerativePredictor:
    """Generates the answers of a language model, with the prompts and the checks of its workload."""

    def __init__(
        self, training: Mapping[str, Any], net: Any, tokenizer: Any, reader: PromptReader | None = None
    ) -> None:
        task = (spec := TrainingSpec.parse(training)).declaration
        self.has_reasoning = spec.options.get("reasoning") is True
        self.answerer = Answerer(net, tokenizer, task, self.has_reasoning)
        self.reader = reader or PromptReader(task)
        self.net, self.tokenizer = self.answerer.net, tokenizer
        self.kind = task.kind if task else None
        self.schema = parsed_schema(task.schema) if task and task.schema else None
        # Each result has a "note" of its own.
        self.target = task.target if task and task.target != "note" else "answer"
        self.class_names: list[str] = []

    def predict(
        self,
        rows: Any,
        *,
        answers: Mapping[str, str] | None = None,
        max_new_tokens: int | None = None,
        probability: bool = False,
        positions: bool = False,
    ) -> Any:
        """Do the work of `ChatPredictor.predict()`, whose caller gets the warnings."""
        if max_new_tokens is not None and (not isinstance(max_new_tokens, int) or max_new_tokens < 1):
            raise FederatedError(f"max_new_tokens must be an integer of at least 1, but is {max_new_tokens!r:.40}")
        if positions:
            require_positions(self.reader.task, "positions=True")
        is_frame = is_a(rows, "pandas", "DataFrame")
        records = records_of(rows) if is_frame else rows
        questions = self.questions(records, answers or {})
        for problem in questions.warnings:
            warnings.warn(problem, stacklevel=3)
        result = answer_all(self.answerer, questions.prompts, *self.limits(max_new_tokens))
        for problem in result.summary(KEYWORD):
            warnings.warn(problem, stacklevel=3)
        predictions = self.predictions(result, questions.reasons, KEYWORD)
        if probability:
            for line, answer in result.completions.items():
                predictions[line].probability = answer.probability
        predictions = self.checked(predictions, questions.inputs)
        # Programs assign a DataFrame's columns by position, so its answers must not decide on them.
        probability = probability or self.has_probabilities(() if is_frame else predictions.values())
        columns = self.result_columns(predictions.values(), probability, positions, rows.columns if is_frame else ())
        return result_for(rows, columns)

    def result_columns(
        self, predictions: Collection[Prediction], probability: bool, positions: bool, inputs: Collection[str] = ()
    ) -> dict[str, list[Any]]:
        columns = {self.target: [one.value for one in predictions], "note": [one.note for one in predictions]}
        if probability:
            title = "model_probability" if self.target == "probability" else "probability"
            columns[title] = [one.probability for one in predictions]
        if positions:
            title = "model_positions" if self.target == "positions" else "positions"
            columns[title] = [one.positions for one in predictions]
        for name in self.further_parts(predictions, inputs):
            columns[f"model_{name}" if self.target == name else name] = [one.part(name) for one in predictions]
        return columns

    def further_parts(self, predictions: Collection[Prediction], inputs: Collection[str]) -> list[str]:
        """Name the parts besides the text that need a column. Usually, the answers do not decide that."""
        is_expected = {
            "reasoning": self.has_reasoning,
            "tool_calls": "tools" in inputs and not self.reader.task,
        }
        return [name for name, is_sure in is_expected.items() if is_sure or any(one.part(name) for one in predictions)]

    def questions(self, rows: Any, answers: Mapping[str, str]) -> Questions:
        if isinstance(rows, Mapping) or (isinstance(rows, str) and not exists(rows)):
            raise FederatedError(f"{rows!r:.60} is no file; to answer one text or row, pass it in a list")
        task, rows = self.reader.task, rows if isinstance(rows, (str, Path)) else list(rows)
        if isinstance(rows, (str, Path)):
            sheet = self.reader.read(Path(rows), answers)
        elif not all(isinstance(row, str) for row in rows):
            sheet = sheet_of_records(rows, answers)
        elif rows and task and len(task.inputs) == 1:
            sheet = sheet_of_records([{task.inputs[0]: text} for text in rows], answers)
        else:
            questions = dict(enumerate(map(self.reader.question, rows)))
            return Questions(questions, {}, dict(enumerate(map(self.reader.question_inputs, rows))))
        try:
            prompts, reasons = self.reader.prompts(sheet)
        except Question as question:
            raise FederatedError(f"{question}, using the argument answers") from None
        if not self.answerer.chats:
            raise FederatedError("the model has no chat template, so it takes only a list of texts")
        messages = {line: prompt.messages for line, prompt in prompts.items()}
        problems = [note.removeprefix(WARNING) for note in sheet.warnings]
        return Questions(messages, reasons, self.reader.inputs(sheet), problems)

    def limits(self, max_new_tokens: int | None) -> tuple[int, bool]:
        """Return the most tokens of an answer, and whether a loop ends it earlier."""
        if max_new_tokens is not None:
            return max_new_tokens, False
        task = self.reader.task
        return self.reader.max_new_tokens, task is not None and task.kind == TEXT and not task.may_repeat

    def prediction(self, answer: Completion, option: str = FLAG) -> Prediction:
        """Leave out the probability of free text, which falls with its length and has many right wordings."""
        is_value = self.kind in (JSON, LABEL) if self.kind else holds_structure(answer)
        probability = answer.probability if is_value else None
        return Prediction(
            str(answer),
            str(answer),
            note=cut_note(answer, option),
            probability=probability,
            has_looped=self.has_loop(answer),
            cut_after=answer.cut_after,
            reasoning=answer.reasoning,
            tool_calls=answer.tool_calls,
        )

    def has_loop(self, answer: Completion) -> bool:
        """Tell whether a declared task's text repeats itself, whether or not it was stopped."""
        if self.reader.task is None or self.kind in (JSON, LABEL):
            return False
        tokens = self.tokenizer.encode(str(answer), add_special_tokens=False)
        return answer.has_looped or has_loop(tokens, self.tokenizer.decode)

    def predictions(self, answers: Answers, reasons: Mapping[int, str], option: str) -> dict[int, Prediction]:
        predictions = {line: Prediction(None, why, note=why) for line, why in {**reasons, **answers.refused}.items()}
        predictions |= {line: self.prediction(answer, option) for line, answer in answers.completions.items()}
        return dict(sorted(predictions.items()))

    def checked(self, predictions: dict[int, Prediction], inputs: Inputs) -> dict[int, Prediction]:
        if not (schema := self.schema):
            return predictions
        answered = {line: one for line, one in predictions.items() if one.value is not None}
        return predictions | {line: checked(one, inputs[line], schema) for line, one in answered.items()}

    def has_probabilities(self, predictions: Iterable[Prediction]) -> bool:
        """Return whether the results get this column. Without a recorded kind, only the answers can tell."""
        return self.kind in (JSON, LABEL) or any(one.probability is not None for one in predictions)

    def answer_question(self, text: str, options: PredictOptions) -> Completion:
        question = with_system(self.reader.question(text), options.system)
        return self.answerer.answer(question, *self.limits(options.max_new_tokens))

    def checked_answer(self, text: str, answer: Completion) -> Prediction:
        prediction = self.prediction(answer)
        return checked(prediction, self.reader.question_inputs(text), self.schema) if self.schema else prediction

    def read_file(self, path: Path, options: PredictOptions) -> Sheet:
        return self.reader.read(path, options.answers)

    def prompts(self, sheet: Sheet, options: PredictOptions) -> tuple[dict[int, Prompt], dict[int, str]]:
        """Return each line's prompt with its expected answer, and the reason for each line without one."""
        if self.answerer.chats or isinstance(sheet, FileSheet):
            prompts, reasons = self.reader.prompts(sheet)
            # The prompts are built anew for each model.
            sheet.notes[:] = dict.fromkeys(sheet.notes)
            return prompts, reasons
        view, column = options.find_texts(sheet, asks=False)
        view.refuse_unused_answers()
        texts: dict[int, Any] = {line: text_of_cell(row.get(column)) for line, row in sheet.rows}
        reasons = {row.line: reason for row, reason in sheet.rejected}
        return {line: Prompt(text, None) for line, text in texts.items()}, reasons

    def predict_file(self, sheet: Sheet, options: PredictOptions, name: str) -> dict[int, Prediction]:
        """Answer a file that this or another version has read, and show the progress under `name`."""
        prompts, reasons = self.prompts(sheet, options)
        questions = {line: with_system(prompt.messages, options.system) for line, prompt in prompts.items()}
        limits = self.limits(options.max_new_tokens)
        result = answer_all(self.answerer, questions, *limits, options.partial_file, name)
        sheet.notes += [f"{name}: {problem}" for problem in result.summary(FLAG)]
        if not self.reader.task:
            # A file for spreadsheets has no column for these notes.
            notes = ((line, cut_note(one, FLAG)) for line, one in result.completions.items() if one.cut_after)
            sheet.notes += [f"{name}: {cause}" for cause in by_cause(notes)]
        predictions = self.checked(self.predictions(result, reasons, FLAG), self.reader.inputs(sheet))
        sheet.notes += [f"{name}: {problem}" for problem in check_summary(predictions.values())]
        return predictions

    def predict_sheets(self, sheets: Sequence[Sheet], options: PredictOptions) -> list[Prediction]:
        """Answer sheets that have one row each, in shared batches."""
        questions, reasons, inputs = {}, {}, {}
        for index, sheet in enumerate(sheets):
            prompts, left_out = self.prompts(sheet, options)
            if prompt := prompts.get(1):
                questions[index] = with_system(prompt.messages, options.system)
                inputs[index] = self.reader.inputs(sheet).get(1, {})
            else:
                reasons[index] = left_out.get(1, NO_QUESTION)
        result = answer_all(self.answerer, questions, *self.limits(options.max_new_tokens))
        return list(self.checked(self.predictions(result, reasons, FLAG), inputs).values())

    def freeze(self) -> None:
        """Speed up the model of a command. It does not follow later changes to `net`, which a program may make."""
        from ..._compute.generation.prepacked import prepack

        prepack(self.net)
        if self.net.device.type == "cuda":
            from ..._compute.fused import fuse_layers

            fuse_layers(self.net)

    def unload(self) -> None:
        """Free the model's memory. The predictor cannot answer afterwards."""
        del self.net, self.answerer
