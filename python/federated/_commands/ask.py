"""fed ask: prints a model's answer to a question, or writes its answers to a file."""

from __future__ import annotations

import argparse
import json
import os
import sys
import warnings
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from .._bases.loading import choose_device, device_name
from .._bases.memory import is_out_of_memory
from .._client.history import history_of
from .._client.recording import NOTICE, check_test, check_versions, record
from .._evaluate.scoring.next_step import Advisor, NextStep
from .._read import Question, Sheet
from .._read.copies import restrict_copy
from .._read.file_sheet import FileSheet
from .._read.parsing.lists import label_list
from .._read.sheet import WARNING, Doubt
from .._use.answered_file import AnsweredFile, answer_file, scorecard_for
from .._use.exports.formats import MEMORY_ADVICE
from .._use.predictors.base import BasePredictor, sheet_of_records
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.options import PredictOptions
from .._use.predictors.table import TablePredictor
from .._use.scorecards.answer_scorecard import AnswerScorecard
from .._use.scorecards.scorecard import BASE, Scorecard
from .._util.text import one_line, print_wrapped, warn
from .._workload.training import Input
from ..errors import FederatedError
from .answer_columns import columns_of, rounded_down
from .answer_files import (
    STREAM,
    default_output,
    partial_path,
    refuse_other_format,
    refuse_unwritable,
    saving_answers,
    standard_input,
    wants_tabs,
    write_answers,
)
from .ask_inputs import question_or_file
from .ask_models import Models, find_models
from .ask_options import check_options, parse_arguments
from .ask_stream import InputPipe, answer_stream, is_streamed
from .connection import answers_of, print_json, settle
from .typed_answers import refuse_oversized


def command(arguments: list[str]) -> int:
    args = parse_arguments(arguments)
    choose_device(args.device)
    with ExitStack() as stack:
        file = args.file
        if file == STREAM:
            pipe = InputPipe(sys.stdin.buffer)
            file = pipe if is_streamed(args, pipe) else stack.enter_context(standard_input(pipe.rest()))
        try:
            ask(args, stack.enter_context(find_models(args)), file)
        except RuntimeError as error:
            if not is_out_of_memory(error):
                raise
            message = f"the model does not fit in the free memory of {device_name()}. {MEMORY_ADVICE}"
            raise FederatedError(message) from None
    return 0


def ask(args: argparse.Namespace, models: Models, file: Path | InputPipe | None) -> None:
    options = PredictOptions(
        answers_of(args), models.site_answers, args.threshold, args.allow or (), args.system, args.max_new_tokens
    )
    subject = question_or_file(args, models.spec.descriptor) if args.question is not None else file
    check_options(args, models, has_file=isinstance(subject, (Path, InputPipe)))
    if isinstance(subject, InputPipe):
        if answered := answer_stream(args, models, subject, options):
            report(args, answered, STREAM, next_step(models, answered.scorecard))
        return
    if isinstance(subject, Path):
        ask_file(args, models, subject, options)
        return
    for name, predictor in models.predictors():
        if subject is None:
            assert isinstance(predictor, TablePredictor), "only a table model takes --coefficients"
            show_coefficients(args, name, predictor)
        elif isinstance(predictor, GenerativePredictor):
            show_answer(args, name, predictor, subject, options)
        else:
            show_label(args, name, predictor, subject, models.spec.descriptor.input is Input.TEXTS)


def show_answer(
    args: argparse.Namespace, name: str, predictor: GenerativePredictor, question: str, options: PredictOptions
) -> None:
    completion = predictor.answer_question(question, options)
    answer, details = predictor.checked_answer(question, completion), dict[str, Any]()
    is_at_limit = completion.cut_after and not completion.has_looped
    if answer.note:
        details["note"] = answer.note
    if answer.probability is not None:
        details["probability"] = answer.probability
    if args.positions:
        details["positions"] = answer.positions
    details |= {part: answer.part(part) for part in predictor.further_parts([answer], ())}
    print_answer(args, name, answer.value, **details)
    if answer.tool_calls and not args.json:
        print(json.dumps(answer.tool_calls, ensure_ascii=False))
    if args.positions and not args.json:
        print(json.dumps(answer.positions, ensure_ascii=False))
    if answer.note:
        warn(f"{answer.note}; --max-new-tokens sets the limit" if is_at_limit else answer.note)
    elif answer.probability is not None and not args.json and sys.stderr.isatty():
        print(f"probability: {rounded_down(answer.probability)}", file=sys.stderr)


def show_label(args: argparse.Namespace, name: str, classifier: BasePredictor, question: str, is_text: bool) -> None:
    with warnings.catch_warnings():
        warnings.showwarning = lambda message, *_, **__: warn(str(message).removeprefix(WARNING))
        (row,) = classifier.predict([question], args.threshold)
    if row["label"] is None:
        raise FederatedError("the text is empty" if is_text else f"{row['path']}: {row['note']}")
    print_answer(args, name, row["label"], probabilities={one: row[f"p({one})"] for one in classifier.class_names})


def print_answer(args: argparse.Namespace, model: str, answer: Any, **more: Any) -> None:
    if args.json:
        print_json(model=model, answer=answer, **more)
    else:
        answer = label_list(answer) if isinstance(answer, list) else answer
        print(f"{model}: {answer}" if args.compare else answer)


def show_coefficients(args: argparse.Namespace, name: str, predictor: TablePredictor) -> None:
    summary, out = predictor.summary(), args.out or (args.format and STREAM)
    if out:
        refuse_other_format(out, args.format)
        records = predictor.coefficient_records()
        # Only text beyond ASCII needs the byte order mark of a file for spreadsheets.
        form = args.format or ("csv" if str(records).isascii() else None)
        write_answers(out, form, sheet_of_records(records, {}), {}, wants_tabs(out, args.format))
    if out == STREAM:
        print_wrapped(*summary.get("notes", ()), file=sys.stderr)
    elif args.json:
        print_json(model=name, meaning=predictor.meaning, **summary)
    else:
        print_wrapped(*map(one_line, predictor.coefficient_lines(name)))


def ask_file(args: argparse.Namespace, models: Models, file: Path, options: PredictOptions) -> None:
    """Write the file's rows with the answers of each model, and report their scores."""
    out = args.out or default_output(file, args.format)
    if out != STREAM:
        refuse_other_format(out, args.format)
        refuse_unwritable(out, file)
    if not file.exists():  # Loading a model can take minutes.
        raise FederatedError(f'there is no file "{file}"')
    if out != STREAM and out.exists():
        # This can fail, and the answers may take hours.
        restrict_copy(out, [file])
    if args.record:
        check_versions(models.versions)
        print_wrapped(NOTICE, file=sys.stderr)
    with saving_answers(partial_path(STREAM if args.file == STREAM else file, out)) as partial_file:
        answered = answer_after_checks(args, models, file, out, replace(options, partial_file=partial_file))
        columns = columns_of(answered, has_fixed_names=bool(args.format), has_positions=args.positions)
        if out != STREAM:
            documents = answered.sheet.paths.values() if isinstance(answered.sheet, FileSheet) else ()
            restrict_copy(out, [file, *filter(os.path.exists, documents)])
        write_answers(out, args.format, answered.sheet, columns, wants_tabs(out, args.format), models.spec)
        report(args, answered, out, next_step(models, answered.scorecard))
        if args.record:
            sys.stdout.flush()
            record(models.versions, answered.scorecard)


def answer_after_checks(
    args: argparse.Namespace, models: Models, file: Path, out: Path, options: PredictOptions
) -> AnsweredFile:
    """Answer the file if its rows can be written and recorded. Start again after each question to the user."""

    def check(sheet: Sheet, scorecard: Scorecard) -> None:
        refuse_oversized(out, sheet.row_count + len(sheet.rejected), len(sheet.columns) + 1)
        if args.record:
            check_test(models.versions, scorecard, compares_base=args.compare == BASE)

    while True:
        try:
            scorecard = scorecard_for(models.spec, models.site_answers)
            return answer_file(file, models.predictors(), options, scorecard, check, show_interim)
        except Doubt as doubt:
            if doubt.key in options.answers or not sys.stdin.isatty():
                raise FederatedError(doubt.problem.rstrip(".")) from None
            settle(doubt, options.answers)
        except Question as question:
            settle(question, options.answers)


def show_interim(notes: list[str]) -> None:
    print_wrapped(*map(one_line, notes), file=sys.stderr, flush=True)


def next_step(models: Models, scorecard: Scorecard) -> NextStep | None:
    """Return the next step if generated answers have been scored."""
    if not (isinstance(scorecard, AnswerScorecard) and scorecard.scores):
        return None
    version = models.versions.get(scorecard.asked)
    return Advisor(scorecard.evidence(), models.spec, history_of(version) if version else None).next_step()


def report(args: argparse.Namespace, answered: AnsweredFile, out: Path, step: NextStep | None) -> None:
    sheet, scores = answered.sheet, answered.scorecard.scores
    if args.json and out != STREAM:
        results: dict[str, Any] = {"scores": scores} if scores else {}
        if step:
            results["next_step"] = step._asdict()
        print_json(out=str(out), rows=sheet.row_count + len(sheet.rejected), notes=sheet.notes, **results)
        return
    stream = sys.stderr if out == STREAM else sys.stdout
    print_wrapped(*map(one_line, sheet.notes), file=stream)
    if out != STREAM:
        print_wrapped(f"the answers are in {out}")
    if step:
        print_wrapped(*map(one_line, step.lines()), file=stream)
