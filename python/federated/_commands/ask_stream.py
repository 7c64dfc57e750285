"""Answers JSON Lines from a pipe as they arrive, so that a program can keep one fed ask running."""

from __future__ import annotations

import argparse
import json
import select
import time
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import groupby
from typing import Any

from .._data import Row, Sheet
from .._data.sheet import WARNING
from .._progress import hiding_progress
from .._results.answered_file import AnsweredFile, scorecard_for
from .._results.predict_options import PredictOptions
from .._results.predictions import Prediction, refused, sheet_of_records
from .._text import short_list, warn
from ..errors import FederatedError
from ..recipes.table.cells import WRONG_UNITS
from .answer_columns import columns_of
from .answer_files import STREAM, standard_input, write_answers
from .ask_models import Models
from .connection import answers_of

READ_BYTES = 2**20
# Input that ends within the longer time, and without a pause of the shorter one, is a whole file.
PAUSE_SECONDS, FILE_SECONDS = 0.2, 2.0
# A slow model answers so many waiting lines at a time, and then writes them.
SLOW_LINES = 64
# Warnings quote cells, so a long stream could have any number of different ones.
MAX_WARNINGS = 100


class InputPipe:
    """Reads a binary stream without waiting for more than has arrived."""

    def __init__(self, stream: Any) -> None:
        self.stream, self.buffer, self.has_ended = stream, bytearray(), False

    def read(self) -> bytes:
        part: bytes = self.stream.read1(READ_BYTES)
        self.buffer += part
        self.has_ended = not part
        return part

    def wait_for_line(self) -> None:
        has_line = b"\n" in self.buffer.lstrip()
        while not (has_line or self.has_ended):
            has_line = b"\n" in self.read() and b"\n" in self.buffer.lstrip()

    def stays_open(self) -> bool:
        deadline = time.monotonic() + FILE_SECONDS
        while not self.has_ended and time.monotonic() < deadline:
            if not select.select([self.stream], [], [], PAUSE_SECONDS)[0]:
                break
            self.read()
        return not self.has_ended

    def rest(self) -> Iterator[bytes]:
        yield bytes(self.buffer)
        self.buffer.clear()
        if not self.has_ended:
            yield from iter(partial(self.stream.read1, READ_BYTES), b"")

    def arrivals(self, most: int) -> Iterator[list[bytes]]:
        """Yield the complete lines that have arrived, except empty ones."""
        while self.buffer or not self.has_ended:
            self.wait_for_line()
            end = len(self.buffer) if self.has_ended else self.buffer.rindex(b"\n") + 1
            lines = [line for line in bytes(self.buffer[:end]).split(b"\n") if line.strip()]
            del self.buffer[:end]
            yield from (lines[start : start + most] for start in range(0, len(lines), most))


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
    return isinstance(parse_line(pipe.buffer.lstrip().partition(b"\n")[0]), dict) and pipe.stays_open()


def answer_stream(args: argparse.Namespace, models: Models, pipe: InputPipe, options: PredictOptions) -> None:
    # As in predict(), the values of one row must not stop the others.
    options = replace(options, allow=[*options.allow, WRONG_UNITS])
    for name, predictor in models.predictors():
        writer = LineAnswerer(args, models, name, predictor, options)
        with hiding_progress():
            for lines in pipe.arrivals(READ_BYTES if models.spec.descriptor.is_tabular else SLOW_LINES):
                writer.answer(lines)


class LineAnswerer:
    """Writes one row of output for each line, in the order of the lines."""

    def __init__(
        self, args: argparse.Namespace, models: Models, name: str, predictor: Any, options: PredictOptions
    ) -> None:
        self.args, self.models, self.name, self.predictor, self.options = args, models, name, predictor, options
        # The columns of the first rows that could be read. As in a file, a later row may leave some of them out.
        self.columns: list[str] = []
        self.header: list[str] | None = None
        self.warnings: set[str] = set()

    def answer(self, lines: list[bytes]) -> None:
        parsed = [(line, parse_line(line)) for line in lines]
        for are_objects, run in groupby(parsed, key=lambda pair: isinstance(pair[1], dict)):
            if are_objects:
                self.answer_objects([line for line, _ in run])
            else:
                for _, reason in run:
                    self.write(Sheet([], [Row(1, {})]), {1: refused(str(reason))})

    def answer_objects(self, lines: list[bytes]) -> None:
        """Answer the lines together. If that fails, answer each alone, so that only the bad ones fail."""
        try:
            sheet, predictions = self.predict(lines)
        except FederatedError as error:
            if len(lines) == 1:
                self.write(sheet_of_records([parse_line(lines[0])], {}), {1: refused(str(error))})
            else:
                for line in lines:
                    self.answer_objects([line])
            return
        self.columns = self.columns or list(sheet.columns)
        self.write(sheet, predictions)
        for note in sheet.warnings:
            self.warn_once(note.removeprefix(WARNING))

    def predict(self, lines: list[bytes]) -> tuple[Sheet, dict[int, Prediction]]:
        if not all(map(parse_line, lines)):
            raise FederatedError("the row is empty")
        # A single object with a list inside would be read as a document of several rows.
        document = b"[" + b",".join(line.removeprefix(b"\xef\xbb\xbf") for line in lines) + b"]"
        with standard_input([document]) as file:
            sheet = self.predictor._read_file(file, self.options)
            sheet.columns = list(dict.fromkeys([*self.columns, *sheet.columns]))
            predictions: dict[int, Prediction] = self.predictor._predict_file(sheet, self.options, self.name)
        if len(predictions) != len(lines):
            raise FederatedError("each line must have a question of its own")
        return sheet, predictions

    def write(self, sheet: Sheet, predictions: dict[int, Prediction]) -> None:
        scorecard = scorecard_for(self.models.spec, self.models.site_answers)
        sheet.columns = list(dict.fromkeys([*self.columns, *sheet.columns]))
        is_first = self.header is None
        if self.header is None:
            self.header = sheet.columns
        if self.args.format == "csv":
            if extra := [name for name in sheet.columns if name not in self.header]:
                self.warn_once(f"the CSV output has no column for {short_list(extra)}; --format jsonl keeps all keys")
            sheet.columns = self.header
        answered = AnsweredFile(sheet, self.predictor, scorecard, {self.name: predictions})
        columns = columns_of(answered, has_fixed_names=True, has_positions=self.args.positions)
        write_answers(STREAM, self.args.format, sheet, columns, spec=self.models.spec, has_header=is_first)

    def warn_once(self, problem: str) -> None:
        if problem not in self.warnings and len(self.warnings) < MAX_WARNINGS:
            self.warnings.add(problem)
            warn(problem)
