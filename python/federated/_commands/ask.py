"""fed ask WORKLOAD QUESTION: what a model has learned."""

from __future__ import annotations

import argparse
import os
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from .._bases.loading import choose_device, device_name
from .._bases.memory import is_out_of_memory
from .._client.recording import NOTICE, record, refuse_incomplete, refuse_other_metrics
from .._client.versions import Version, find_version
from .._data import Question, Sheet, read
from .._data.conversations.prompts import Prompt
from .._data.documents.extractor import Extractor
from .._data.documents.formats import DOCUMENT_SUFFIXES
from .._data.file_sheet import FileSheet
from .._data.folders import as_on_disk
from .._data.lists import label_list
from .._data.questions import TITLES, question_column, with_header
from .._data.reader import WORKBOOKS
from .._data.sheet import GROUP, WARNING, text_of_cell
from .._data.summary import by_cause
from .._data.text_files import document_text, texts_to_classify
from .._results.answers import Answerer
from .._results.chat_predictor import Answers, answer_all, cut_note
from .._results.forms import BASE_FILE, MEMORY_ADVICE, open_base_of, open_folder
from .._results.origins import origin_of
from .._results.predictions import ClassifierPredictor, Prediction, sheet_of_records
from .._results.predictor import RECIPE, Predictor, classifier_of, training_of
from .._results.prompts import PromptReader
from .._results.scoring.scorecard import BASE, Scorecard
from .._site.model.install import installed
from .._site.model.loading import load_folder, local_model, name_clash, prompt_reader, saved_model
from .._site.model.lookup import models_to_compare, site_of
from .._site.site import all_sites, readable_sites
from .._text import one_line, warn
from .._training import Input, TrainingSpec, descriptor_of
from ..errors import FederatedError, with_exit_code
from .answer_files import (
    STREAM,
    Columns,
    fixed_columns,
    prediction_columns,
    probability_columns,
    refuse_other_format,
    refuse_unwritable,
    standard_input,
    wants_tabs,
    write_answers,
)
from .ask_options import parse_arguments
from .connection import (
    CONNECTION,
    answers_of,
    connection_options,
    print_json,
    server_of,
    settings_of,
    settle,
)
from .options import given_options, warn_ignored


def command(arguments: list[str]) -> int:
    args = parse_arguments(arguments)
    choose_device(args.device)
    with ExitStack() as stack:
        if args.file == STREAM:
            args.file = stack.enter_context(standard_input())
        ask_model(args, stack.enter_context(model_folder(args)))
    return 0


@contextmanager
def model_folder(args: argparse.Namespace) -> Iterator[Path | None]:
    """Provide the model on this machine, or None if the coordinator's is meant."""
    folder = saved_model(Path(args.workload)) if args.record else None
    if folder and origin_of(folder).get("workload") != args.workload:
        raise FederatedError(f'--record needs the name of a workload, but "{args.workload}" is a saved model')
    if args.dsn or args.url or args.record:
        yield None
        return
    if needs_login(args):
        print("fed: the model comes from the coordinator, with your login", file=sys.stderr)
        yield None
        return
    if not args.tenant and (problem := name_clash(args.workload)):
        warn(problem)
    with local_model(args.workload, args.tenant, args.fallback) as folder:
        yield folder


def needs_login(args: argparse.Namespace) -> bool:
    """Return whether a site on this machine lacks the version, and the user has a login that has it."""
    if args.tenant is not None or saved_model(Path(args.workload)) or not (sites := all_sites(args.workload)):
        return False
    names_version = args.version is not None or args.compare not in (None, BASE)
    if not names_version and any(installed(site.folder.models) for site in sites):
        return False
    try:
        # Without a login, libpq would connect to any database on this machine.
        if settings_of(connection_options(args))["source"] == "libpq's defaults":
            return False
        current = server_of(args).version(args.workload)
    except FederatedError as error:
        warn(f"could not get the model with your login: {error}")
        return False
    # An untrained model must not stand in for the result that the site is waiting for.
    return names_version or current.number > 1


def ask_model(args: argparse.Namespace, folder: Path | None) -> None:
    if folder is not None:
        site = site_of(folder) if args.compare == BASE else None
        has_base = site.settings.spec.descriptor.generates_text if site else (folder / BASE_FILE).exists()
        if given_options(args, "--version") or (args.compare and not (args.compare == BASE and has_base)):
            remedy = "To get another version from the coordinator, add --url or --dsn"
            if site and not has_base:
                remedy = "It has no base model, so --compare needs a version number, and a login, --url or --dsn"
            if (folder / "comparison.json").exists():
                remedy = f"The simulation's comparison with other models is in {folder / 'report.html'}"
            raise FederatedError(f"{folder} has only one model version. {remedy}")
        if not args.compare and folder.name.endswith("-tuned") and (owner := site_of(folder)):
            print(one_line(f"fed: this model is tuned on the data of {args.tenant or owner.name}"), file=sys.stderr)
        warn_ignored(args, f"on the model in {folder}", "--base", *CONNECTION)
    version = None if folder else version_of(args)
    try:
        Asked(args, version, folder, answers_of(args)).answer()
    except RuntimeError as error:
        if not is_out_of_memory(error):
            raise
        raise FederatedError(f"the model does not fit in the free memory of {device_name()}. {MEMORY_ADVICE}") from None


@dataclass
class Asked:
    """A request, and the model that answers it: a version at the coordinator, or one in a folder."""

    args: argparse.Namespace
    version: Version | None
    folder: Path | None
    # The user's answers to questions about the file.
    answers: dict[str, str]

    @cached_property
    def scorecard(self) -> Scorecard:
        spec = TrainingSpec.parse(self.training)
        target = spec.options.get("target") or ("label" if spec.descriptor.has_predictor else "completion")
        group = self.site_answers.get(GROUP) or spec.options.get("group")
        return Scorecard(target, group, self.site_answers, spec.declaration.kind if spec.declaration else None)

    @property
    def site_answers(self) -> Mapping[str, str]:
        return site.settings.answers if self.folder and (site := site_of(self.folder)) else {}

    @property
    def training(self) -> dict[str, Any]:
        """The workload's definition, from the coordinator or from the model's folder."""
        if self.version is not None:
            return self.version.training
        return training_of(self.folder) if self.folder else {}

    @cached_property
    def reader(self) -> PromptReader:
        return prompt_reader(self.training, self.folder)

    @cached_property
    def versions(self) -> list[Version]:
        """Return the requested version, and the one to compare it with."""
        compare = self.args.compare
        if self.version is None or compare in (None, BASE):
            return [self.version] if self.version else []
        if not compare.isdecimal():
            raise FederatedError(f'--compare is "{compare}", but must be a version number or "{BASE}"')
        if int(compare) == self.version.number:
            warn(f"--compare {compare} names the version that is asked, so nothing is compared")
        return [self.version, find_version(self.version.server, self.version.facts["workload_id"], int(compare))]

    def models(self) -> Iterator[tuple[str, tuple[Any, Any]]]:
        """Yield the named models with their tokenizers, one at a time, because two may need too much memory."""
        if self.folder is not None and self.args.compare and (site := site_of(self.folder)):
            yield from models_to_compare(site, self.folder)
        elif self.folder is not None:
            if self.args.compare:
                yield BASE, open_base_of(self.folder)
            yield "federated" if self.args.compare else self.folder.resolve().name, open_folder(self.folder)
        for version in self.versions:
            yield named(version), version._open_as_trained(self.args.base)
        if self.version is not None and self.args.compare == BASE:
            yield BASE, self.version._open_as_trained(self.args.base, trained=False)

    def answerers(self) -> Iterator[tuple[str, Answerer]]:
        for name, opened in self.models():
            if not opened[0].can_generate():
                warn_ignored(self.args, "on a classifier", "--max-new-tokens")
            answerer = Answerer(*opened, keeps_space=self.reader.task is not None)
            if self.args.system is not None and not answerer.chats:
                raise FederatedError("--system needs a chat model")
            yield name, answerer
            # This frees the model before the next one is loaded.
            del opened, answerer.net

    @property
    def max_new_tokens(self) -> int:
        return self.reader.max_new_tokens if self.args.max_new_tokens is None else int(self.args.max_new_tokens)

    def with_system(self, question: Any) -> Any:
        if (system := self.args.system) is not None:
            messages = [{"role": "user", "content": question}] if isinstance(question, str) else question
            question = [{"role": "system", "content": system}] * bool(system)
            question += [part for part in messages if part["role"] not in ("system", "developer")]
            question[0] = {**question[0], "tools": messages[0].get("tools")}
        return question

    def classifiers(self) -> Iterator[tuple[str, ClassifierPredictor]]:
        if descriptor_of(self.training).uses_ngrams:
            return iter(self.predictors().items())
        if self.args.compare == BASE and descriptor_of(self.training).has_head:
            raise FederatedError("the base model is not a classifier, so --compare needs a version number")
        return ((name, classifier_of(self.training, *opened)) for name, opened in self.models())

    def answer(self) -> None:
        spec = TrainingSpec.parse(self.training)
        recipe, is_table = spec.descriptor, spec.descriptor.is_tabular
        if recipe.input is Input.IMAGES:
            self.take_images()
        elif not is_table and self.args.question:
            self.take_documents(recipe.reads_documents)
        if self.args.file is None:
            warn_ignored(
                self.args,
                "without --file",
                *["--out", "--format"] * (not self.args.coefficients),
                "--answer",
                "--allow",
            )
        elif not is_table:
            warn_ignored(self.args, "on a model that does not read columns", "--allow")
        if (
            self.folder is not None
            and (self.folder / RECIPE).exists()
            and not (recipe.has_predictor or spec.declaration)
        ):
            raise FederatedError(
                f'"{self.folder / RECIPE}" does not describe a table, text or image model; copy the folder again'
            )
        if not is_table and (
            self.args.coefficients or (self.args.map and (recipe.has_predictor or not self.args.file))
        ):
            raise FederatedError('--coefficients and --map need a workload that uses the "table" recipe')
        if not recipe.has_predictor and self.args.threshold is not None:
            raise FederatedError('--threshold needs a workload that uses the "table", "text" or "image" recipe')
        if self.args.system is not None and spec.declaration and spec.declaration.system:
            warn("--system replaces the declared system message, so the model is not asked as it was trained")
        if recipe.has_predictor and self.args.system is not None:
            raise FederatedError("--system needs a chat model")
        if recipe.has_predictor:
            unused = [
                "--max-new-tokens",
                *["--device"] * is_table,
                *(["--base"] if "base" not in self.training and not self.folder else []),
            ]
            warn_ignored(self.args, f'on a model of the recipe "{spec.recipe}"', *unused)
        if self.args.coefficients:
            for name, predictor in self.predictors().items():
                self.show_coefficients(name, predictor)
        elif self.args.file is not None:
            ways = {Input.ROWS: self.predict, Input.TEXTS: self.classify_texts, Input.IMAGES: self.classify_images}
            self.answer_file(ways.get(recipe.input or Input.CONVERSATIONS, self.answer_questions))
        elif is_table:
            raise FederatedError(
                f'"{self.args.workload}" is a table model and cannot answer a question; pass rows with --file'
            )
        elif recipe.has_predictor:
            for name, classifier in self.classifiers():
                with warnings.catch_warnings():
                    warnings.showwarning = lambda message, *_, **__: warn(str(message).removeprefix(WARNING))
                    (row,) = classifier.predict([self.args.question], self.args.threshold)
                if row["label"] is None:
                    raise FederatedError(
                        "the text is empty" if recipe.input is Input.TEXTS else f"{row['path']}: {row['note']}"
                    )
                self.print_answer(
                    name, row["label"], probabilities={one: row[f"p({one})"] for one in classifier.class_names}
                )
        else:
            self.answer_question()

    def answer_question(self) -> None:
        question = self.with_system(self.reader.question(self.args.question))
        for name, answerer in self.answerers():
            answer = answerer.answer(question, self.max_new_tokens)
            self.print_answer(name, answer, **({"note": cut_note(answer)} if answer.cut_after else {}))
            if answer.cut_after:
                warn(f"{cut_note(answer)}; --max-new-tokens sets the limit")

    def take_images(self) -> None:
        """Take the question as a path. A folder, a table and any path with --out are answered like a --file."""
        from .._data.image_sheet import is_image

        args = self.args
        if args.question is not None:
            if not (path := Path(args.question)).exists():
                raise FederatedError(f'"{args.workload}" classifies images, but there is no file or folder "{path}"')
            if args.out or not is_image(path):
                args.file = path

    def take_documents(self, expects_files: bool) -> None:
        """Take a question that names a document as its text, and one that names a folder or a table as --file."""
        args, path = self.args, Path(self.args.question)
        path = as_on_disk(path, {}) if len(path.parts) < 50 else path
        is_document = path.suffix.lower() in DOCUMENT_SUFFIXES
        # Other models may be asked a word that happens to be the name of a file.
        if not (os.path.exists(path) and (expects_files or is_document)):
            if expects_files and is_document and " " not in args.question:
                raise FederatedError(f"{path}: there is no such file")
        elif path.is_dir() or path.suffix.lower() in (".csv", ".tsv", ".json", ".jsonl", ".parquet", *WORKBOOKS):
            args.file = path
        else:
            with Extractor() as extractor:
                args.question = document_text(path, extractor)
            sys.stderr.writelines(f"{note}\n" for note in extractor.notes())

    def show_coefficients(self, name: str, predictor: Predictor) -> None:
        summary, out = predictor.summary(), self.args.out or (self.args.format and STREAM)
        if out:
            refuse_other_format(out, self.args.format)
            records = predictor._coefficient_records()
            # Only text beyond ASCII needs the byte order mark of a file for spreadsheets.
            form = self.args.format or ("csv" if str(records).isascii() else None)
            write_answers(out, form, sheet_of_records(records, {}), {}, wants_tabs(out, self.args.format))
        if out == STREAM:
            sys.stderr.writelines(f"{note}\n" for note in summary.get("notes", ()))
        elif self.args.json:
            print_json(model=name, meaning=predictor.meaning, **summary)
        else:
            print(*map(one_line, predictor._coefficient_lines(name)), sep="\n")

    def print_answer(self, model: str, answer: Any, **more: Any) -> None:
        if self.args.json:
            print_json(model=model, answer=answer, **more)
        else:
            answer = label_list(answer) if isinstance(answer, list) else answer
            print(f"{model}: {answer}" if self.args.compare else answer)

    def answer_file(self, ask: Callable[[], tuple[Sheet, Columns]]) -> None:
        """Write the input table with an added column for each model."""
        args = self.args
        if args.file.is_dir() and args.out is None:
            args.out = Path(os.path.relpath(f"{os.path.abspath(args.file)}-answers.{args.format or 'csv'}"))
        out = args.out or args.file.with_name(f"{args.file.stem}-answers.{args.format or 'csv'}")
        if out != STREAM:
            refuse_other_format(out, args.format)
            refuse_unwritable(out, args.file)
        to_record = {named(version): version for version in self.versions} if args.record else {}
        refuse_other_metrics(to_record.values())
        if to_record:
            print(NOTICE, file=sys.stderr)
        while True:
            try:
                sheet, answers = ask()
                break
            except Question as question:
                settle(question, self.answers)
        write_answers(out, args.format, sheet, answers, wants_tabs(out, args.format), TrainingSpec.parse(self.training))
        self.report(sheet, out)
        if to_record:
            sys.stdout.flush()
            record(to_record, self.scorecard)
            print(f"The scores are recorded with {' and '.join(to_record)}.", file=sys.stderr)

    def report(self, sheet: Sheet, out: Path) -> None:
        if self.args.json and out != STREAM:
            scores = {"scores": self.scorecard.scores} if self.scorecard.scores else {}
            print_json(out=str(out), rows=sheet.row_count + len(sheet.rejected), notes=sheet.notes, **scores)
            return
        for note in sheet.notes:
            print(one_line(note), file=sys.stderr if out == STREAM else sys.stdout)
        if out != STREAM:
            print(f"the answers are in {out}")

    def read_questions(self, sheet: Sheet) -> tuple[Sheet, str]:
        """Return the file and its column with the questions: at a site, the one that the model was trained on."""
        sheet = with_header(sheet)
        own = {key: value for key, value in self.site_answers.items() if key in TITLES and value in sheet.columns}
        if not self.answers.keys() & set(TITLES):
            sheet.answers = {**own, **self.answers}
        column = question_column(sheet, asks=descriptor_of(self.training).has_head)
        return sheet, column

    def classify_texts(self) -> tuple[Sheet, Columns]:
        sheet = texts_to_classify(self.args.file, TITLES, self.answers)
        if not isinstance(sheet, FileSheet):
            sheet, _ = self.read_questions(sheet)
        return self.classify(sheet)

    def classify_images(self) -> tuple[Sheet, Columns]:
        from .._data.image_sheet import images_to_classify

        return self.classify(images_to_classify(self.args.file, self.answers))

    def classify(self, sheet: Sheet) -> tuple[Sheet, Columns]:
        """Return the probabilities of each model, then their labels. Revision 1 of `text` has the labels alone."""
        results, classifiers = {}, dict(self.classifiers())
        for name, classifier in classifiers.items():
            results[name], classes = classifier._predictions(sheet, self.args.threshold), classifier.class_names
        sheet.notes += failures(first := next(iter(results.values())))
        # A later version may know more labels.
        self.scorecard.add_predictions(sheet, max(classifiers.values(), key=lambda one: len(one.class_names)), results)
        sheet.refuse_unused_answers()
        if self.args.format:
            return sheet, fixed_columns(classes, first)
        labels = {name: {line: one.text for line, one in result.items()} for name, result in results.items()}
        return sheet, {
            **(probability_columns(sheet, results) if descriptor_of(self.training).has_head else {}),
            **labels,
        }

    def read_prompts(self, sheet: Sheet, chats: bool) -> tuple[Mapping[int, Any], dict[int, str]]:
        """Return each line's question with its expected answer, and the reason for each line without one."""
        if chats or isinstance(sheet, FileSheet):
            return self.reader.prompts(sheet)
        view, column = self.read_questions(sheet)
        view.refuse_unused_answers()
        reasons = {row.line: reason for row, reason in sheet.rejected}
        return {line: (text_of_cell(row.get(column)), None) for line, row in sheet.rows}, reasons

    def answer_questions(self) -> tuple[Sheet, Columns]:
        sheet, results = self.reader.read(self.args.file, self.answers), dict[str, Answers]()
        for name, answerer in self.answerers():
            if not results:
                prompts, reasons = self.read_prompts(sheet, answerer.chats)
                if self.args.record:  # Generating the answers can take hours, so check the file first.
                    usable = sum(bool(expected) for _, expected in prompts.values())
                    refuse_incomplete(usable, len(prompts) - usable, self.scorecard.target)
                questions = {line: self.with_system(question) for line, (question, _) in prompts.items()}
            own = results[name] = answer_all(answerer, questions, self.max_new_tokens, partial(show_progress, name))
            reasons |= own.refused
            sheet.notes += [f"{name}: {problem}" for problem in own.summary("--max-new-tokens")]
        sheet.notes += [f"No answer for {cause}" for cause in by_cause(reasons.items())]
        prompts = {line: Prompt(*prompt) for line, prompt in prompts.items()}
        self.scorecard.add_answers(sheet, prompts, {name: one.texts for name, one in results.items()})
        if self.args.format:
            return sheet, {"prediction": own.texts, "note": reasons | own.cut}
        if not self.reader.task:
            # Programs rely on the released columns, which have a reason in place of its answer.
            for name, one in results.items():
                sheet.notes += [f"{name}: {cause}" for cause in by_cause(one.cut.items())]
            return sheet, {name: reasons | one.texts for name, one in results.items()}
        notes = {f"note on {name}": reasons | one.cut for name, one in results.items() if reasons | one.cut}
        return sheet, {name: one.texts for name, one in results.items()} | notes

    def predictors(self) -> dict[str, Any]:
        """Return the requested models of a workload without a base, by name."""
        if self.args.compare == BASE:
            raise FederatedError(f'"{self.args.workload}" has no base model, so --compare needs a version number')
        if self.folder is not None:
            return {self.folder.resolve().name: load_folder(self.folder)}
        return {named(version): version._predictor() for version in self.versions}

    def predict(self) -> tuple[Sheet, Columns]:
        """Predict each row with the recipe "table"."""
        predictors = self.predictors()
        recipe = next(iter(predictors.values()))._schema
        sheet = read(self.args.file, recipe.columns, self.answers)
        sheet.allowed = self.args.allow or ()
        results = {name: one._predictions(sheet, self.args.threshold) for name, one in predictors.items()}
        first = next(iter(results.values()))
        sheet.notes += failures(first)
        if noted := sum(one.value is not None and bool(one.note) for one in first.values()):
            cells = "missing or clamped cells" if recipe.clamps else "cells outside their range"
            sheet.notes.append(f'{noted:,} of {len(first):,} rows have {cells}; see the column "note".')
        self.scorecard.add_predictions(sheet, next(iter(predictors.values())), results)
        replace(sheet, answers=self.answers).refuse_unused_answers()
        if self.args.format:
            return sheet, fixed_columns(recipe.class_names, first)
        return sheet, prediction_columns(sheet, next(iter(predictors.values())), results)


def show_progress(name: str, done: int, total: int) -> None:
    if sys.stderr.isatty():
        print(f"\r{name}: {done} of {total} done", end="\n" if done == total else "", file=sys.stderr)


def failures(predictions: dict[int, Prediction]) -> list[str]:
    causes = by_cause((line, one.note) for line, one in predictions.items() if one.value is None)
    return [f"No answer for {cause}" for cause in causes]


def version_of(args: argparse.Namespace) -> Version:
    try:
        server = server_of(args)
    except FederatedError as error:
        if args.dsn or args.url or args.record:
            raise
        message = f'"{args.workload}" is not a model folder, and looking it up on the coordinator failed: {error}'
        if joined := sorted({site.settings.workload for site in readable_sites()}):
            message = f'there is no model "{args.workload}" here; this machine has joined {", ".join(joined)}'
        raise with_exit_code(message, error.exit_code) from None
    return server.version(args.workload, args.version)


def named(version: Version) -> str:
    return f"version {version.number}"
