"""Answers JSON Lines from a pipe as they arrive, so that a program can keep one fed ask running."""

from __future__ import annotations

import argparse
import codecs
import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from .._read import Row, Sheet
from .._read.sheet import WARNING
from .._use.answered_file import AnsweredFile, failure_notes, scorecard_for
from .._use.predictors.base import BasePredictor, Prediction, refused, sheet_of_records
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.loading import AnyPredictor
from .._use.predictors.options import PredictOptions
from .._use.scorecards.prediction_scorecard import PredictionScorecard
from .._use.scorecards.scorecard import Scorecard
from .._util.progress import hiding_progress
from .._util.text import short_list, warn
from ..errors import FederatedError
from .answer_columns import columns_of
from .answer_files import STREAM, standard_input, write_answers
from .ask_models import Models
from .connection import answers_of

READ_BYTES = 2**20
# A language model answers so many waiting lines at a time, and then writes them.
BATCH_LINES = 64
# Warnings quote cells, so a long stream could have any number of different ones.
MAX_WARNINGS = 100


class InputPipe:
    """Reads a binary stream without waiting for more than has arrived."""

    def __init__(self, stream: Any) -> None:
        self.stream, self.buffer, self.has_ended = stream, bytearray(), False

    def wait_for_line(self) -> None:
        has_line = b"\n" in self.buffer.lstrip()
        while not (has_line or self.has_ended):
            self.buffer += (part := self.stream.read1(READ_BYTES))
            has_line, self.has_ended = b"\n" in part and b"\n" in self.buffer.lstrip(), not part

    def rest(self) -> Iterator[bytes]:
        yield bytes(self.buffer)
        if not self.has_ended:
            yield from iter(partial(self.stream.read1, READ_BYTES), b"")

    def arrivals(self) -> Iterator[list[tuple[int, bytes]]]:
        """Yield the complete lines that have arrived with their numbers, except empty ones."""
        count = 0
        while self.buffer or not self.has_ended:
            self.wait_for_line()
            end = len(self.buffer) if self.has_ended else self.buffer.rindex(b"\n")
            lines = list(enumerate(bytes(self.buffer[:end]).split(b"\n"), count + 1))
            del self.buffer[: end + 1]
            count += len(lines)
            lines = [(number, line) for number, line in lines if line.strip()]
            yield from (lines[start : start + BATCH_LINES] for start in range(0, len(lines), BATCH_LINES))


def parse_line(line: bytes | bytearray) -> dict[str, Any] | str:
    """Return a line's object, or the reason why it has none."""
    try:
        value = json.loads(line.decode("utf-8-sig"))
    except (ValueError, RecursionError) as error:
        return f'not valid JSON ("{error}")'
    return value if isinstance(value, dict) else "not a JSON object"


def is_streamed(args: argparse.Namespace, pipe: InputPipe) -> bool:
    """Return whether the input is JSON Lines from a writer that may be waiting for the answers."""
    if args.out != STREAM or args.record or "encoding" in answers_of(args) or pipe.stream.seekable():
        return False
    pipe.wait_for_line()
    first, line_break, _ = pipe.buffer.lstrip().partition(b"\n")
    return bool(line_break) and isinstance(parse_line(first), dict)


def answer_stream(
    args: argparse.Namespace, models: Models, pipe: InputPipe, options: PredictOptions
) -> AnsweredFile | None:
    """Answer all lines, and return the scores if any has had an expected answer."""
    answerer = LineAnswerer(args, models, *next(models.predictors()), options)
    with hiding_progress():
        for lines in pipe.arrivals():
            answerer.answer(lines)
    if answerer.first_error and not answerer.columns:
        raise FederatedError(f"no line of standard input could be read: {answerer.first_error}")
    return answerer.scores()


@dataclass
class InputLine:
    """Holds a line as a sheet of one row. A line that cannot be read has no scorecard."""

    number: int
    sheet: Sheet
    prediction: Prediction | None = None
    scorecard: Scorecard | None = None


class LineAnswerer:
    """Writes one row of output for each line. Each is read alone, so no result depends on when the others arrive."""

    def __init__(
        self, args: argparse.Namespace, models: Models, name: str, predictor: AnyPredictor, options: PredictOptions
    ) -> None:
        self.args, self.models, self.name, self.predictor, self.options = args, models, name, predictor, options
        # The columns of the first line that could be read. As in a file, a later one may leave some of them out.
        self.columns: list[str] = []
        self.first_error = ""
        # The input's and the added columns of CSV output.
        self.header: tuple[list[str], list[str]] | None = None
        self.warnings: set[str] = set()
        # The lines that count in the scores: those with an expected answer, and those that cannot be read.
        self.kept: list[InputLine] = []

    def answer(self, texts: list[tuple[int, bytes]]) -> None:
        lines = [self.read(number, text) for number, text in texts]
        waiting = [line for line in lines if line.prediction is None]
        if waiting and isinstance(self.predictor, GenerativePredictor):
            predictions = self.predictor.predict_sheets([line.sheet for line in waiting], self.options)
            for line, prediction in zip(waiting, predictions, strict=True):
                line.prediction = prediction
        for line in lines:
            self.write(line)

    def read(self, number: int, text: bytes) -> InputLine:
        """Read a line, and answer it unless it is for the batch of a language model."""
        if isinstance(row := parse_line(text), str) or not row:
            reason = str(row or "the row is empty")
            return InputLine(number, Sheet([*self.columns], [], rejected=[(Row(1, {}), reason)]), refused(reason))
        try:
            # Alone, an object with a list inside would be read as a document of several rows.
            with standard_input([b"[", text.removeprefix(codecs.BOM_UTF8), b"]"]) as file:
                sheet = self.predictor.read_file(file, self.options)
                sheet.columns = list(dict.fromkeys([*self.columns, *sheet.columns]))
                (scorecard := self.new_scorecard()).prepare(sheet, self.predictor, self.options)
                line = InputLine(number, sheet, scorecard=scorecard)
                if not isinstance(self.predictor, GenerativePredictor):
                    (line.prediction,) = self.predictor.predict_file(sheet, self.options, self.name).values()
        except FederatedError as error:
            self.first_error = self.first_error or str(error)
            sheet = sheet_of_records([dict.fromkeys(self.columns) | row], {})
            return InputLine(number, sheet, refused(str(error)))
        self.columns = self.columns or list(sheet.columns)
        return line

    def new_scorecard(self) -> Scorecard:
        return scorecard_for(self.models.spec, self.models.site_answers)

    def write(self, line: InputLine) -> None:
        assert line.prediction
        sheet, predictions = line.sheet, {self.name: {1: line.prediction}}
        for note in sheet.warnings:
            self.warn_once(note.removeprefix(WARNING))
        if line.scorecard is None or self.is_scored(line.scorecard, sheet, predictions):
            self.kept.append(line)
        answered = AnsweredFile(sheet, self.predictor, line.scorecard or self.new_scorecard(), predictions)
        added = columns_of(answered, has_fixed_names=True, has_positions=self.args.positions)
        is_first, self.header = self.header is None, self.header or (sheet.columns, list(added))
        if self.args.format == "csv":
            own, titles = self.header
            if extra := [name for name in sheet.columns if name not in own]:
                self.warn_once(f"the CSV output has no column for {short_list(extra)}; --format jsonl keeps all keys")
            sheet, added = replace(sheet, columns=own), {title: added.get(title, {}) for title in titles}
        write_answers(STREAM, self.args.format, sheet, added, spec=self.models.spec, has_header=is_first)

    def is_scored(self, scorecard: Scorecard, sheet: Sheet, predictions: dict[str, dict[int, Prediction]]) -> bool:
        """Return whether the row has an expected answer. A generated one is also marked as right or wrong."""
        if isinstance(scorecard, PredictionScorecard) and isinstance(self.predictor, BasePredictor):
            return bool(scorecard.targets_of(sheet, self.predictor))
        scorecard.score(sheet, predictions)
        return bool(scorecard.scores)

    def scores(self) -> AnsweredFile | None:
        if not (first := next((line.sheet for line in self.kept if line.scorecard), None)):
            return None
        sheet = replace(
            first,
            columns=list(dict.fromkeys(name for line in self.kept for name in line.sheet.columns)),
            rows=[Row(line.number, values) for line in self.kept for _, values in line.sheet.rows],
            rejected=[(Row(line.number, row.values), why) for line in self.kept for row, why in line.sheet.rejected],
            notes=[],
        )
        predictions = {self.name: {line.number: line.prediction for line in self.kept if line.prediction}}
        (scorecard := self.new_scorecard()).prepare(sheet, self.predictor, self.options)
        sheet.notes += failure_notes(predictions.values())
        scorecard.score(sheet, predictions)
        return AnsweredFile(sheet, self.predictor, scorecard, predictions)

    def warn_once(self, problem: str) -> None:
        if problem not in self.warnings and len(self.warnings) < MAX_WARNINGS:
            self.warnings.add(problem)
            warn(problem)
