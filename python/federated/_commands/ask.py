"""fed ask WORKLOAD QUESTION: what a model has learned."""

from __future__ import annotations

import argparse
import csv
import os
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from .._bases.base import has_head
from .._client.versions import Version, find_version
from .._data import Question, Sheet, read
from .._data.numbers import currency_of, is_number
from .._data.questions import TITLES, question_column
from .._data.reader import WORKBOOKS
from .._data.sheet import MAP, Row, text_of_cell
from .._data.summary import by_cause
from .._results.answers import Answerer
from .._results.forms import open_folder
from .._results.predictions import ClassifierPredictor, Prediction
from .._results.predictor import PREDICTING, RECIPE, Predictor, classifier_of, load, training_of
from .._site.model.install import installed
from .._site.model.lookup import model_in_use, tenant_model
from .._site.site import all_sites
from .._text import one_line
from ..errors import FederatedError, with_exit_code
from ..recipes import TABULAR
from .connection import CONNECTION, add_answers, add_maps, answers_of, parser, print_json, server_of, settle
from .options import given_options, warn_ignored

BASE = "base"
MAX_NEW_TOKENS = 200
# A spreadsheet runs a cell that begins with one of these as a formula.
FORMULA = re.compile(r"[\t\r]|\s*[=+@-].", re.DOTALL)

# The added columns by their titles, each with its cells by line.
Columns = dict[str, dict[int, str]]


def command(arguments: list[str]) -> int:
    forms = (
        "WORKLOAD QUESTION [OPTION]...",
        "WORKLOAD IMAGE|FOLDER [OPTION]...",
        "WORKLOAD --file FILE [OPTION]...",
        "WORKLOAD --coefficients [OPTION]...",
    )
    cli = parser(
        "ask", "Gets answers or predictions from a trained model, optionally compared with another model.", *forms
    )
    add = cli.add_argument
    add("workload", metavar="WORKLOAD", help="a workload, or a folder from fed model export --as or fed install-model")
    add("question", metavar="QUESTION", nargs="?")
    add("--file", type=Path, help="CSV or Excel file with the questions, texts, rows or paths of images")
    add(
        "--out",
        type=Path,
        metavar="FILE",
        help="with --file or a folder: CSV file for the answers (default: FILE-answers.csv)",
    )
    add("--version", type=int, metavar="N", help="model version to ask (default: the current one)")
    add("--compare", nargs="?", const=BASE, metavar="N", help="also ask the base model, or version N")
    add("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    add(
        "--max-new-tokens",
        "--longest",
        type=int,
        metavar="N",
        help=f"maximum length of an answer, in tokens (default {MAX_NEW_TOKENS})",
    )
    add("--tenant", metavar="ID", help="use the model that is tuned on this tenant's data")
    add_answers(cli)
    table = cli.add_argument_group("For the recipes table, text and image")
    table.add_argument(
        "--threshold",
        type=float,
        metavar="P",
        help="probability at or above which the positive class is predicted (default 0.5)",
    )
    table.add_argument("--coefficients", action="store_true", help="print the coefficients of a linear model")
    add_maps(table, "replace values in the file, such as smoker:WAHR=yes")
    args = cli.parse_args(arguments)
    if (args.question is not None) + (args.file is not None) + args.coefficients != 1:
        cli.error("exactly one of QUESTION, --file and --coefficients is required")
    if args.coefficients and (unused := given_options(args, "--out", "--threshold", "--map", "--answer")):
        cli.error(f"{unused[0]} needs --file, and cannot be used with --coefficients")
    if args.tenant is None:
        ask_model(args, place_of(args))
        return 0
    if remote := given_options(args, "--dsn", "--url", "--compare", "--version"):
        cli.error(f"--tenant cannot be used with {remote[0]}, because a tuned model exists only at its site")
    with tenant_model(args.workload, args.tenant) as folder:
        ask_model(args, folder)
    return 0


def ask_model(args: argparse.Namespace, folder: Path | None) -> None:
    if folder is not None:
        if given_options(args, "--compare", "--version"):
            raise FederatedError(
                f"{folder} has only one model version. To get another version from the coordinator, add --url or --dsn"
            )
        warn_ignored(args, f"on the model in {folder}", "--base", *CONNECTION)
    version = None if folder else version_of(args)
    Asked(args, version, folder, answers_of(args)).answer()


@dataclass
class Asked:
    """A request, and the model that answers it: a version at the coordinator, or one in a folder."""

    args: argparse.Namespace
    version: Version | None
    folder: Path | None
    # The user's answers to questions about the file.
    answers: dict[str, str]

    @property
    def training(self) -> dict[str, Any]:
        """The workload's definition, from the coordinator or from the model's folder."""
        if self.version is not None:
            return self.version.training
        return training_of(self.folder) if self.folder else {}

    def versions(self) -> list[Version]:
        """Return the requested version, and the one to compare it with."""
        compare = self.args.compare
        if self.version is None or compare in (None, BASE):
            return [self.version] if self.version else []
        if not compare.isdecimal():
            raise FederatedError(f'--compare is "{compare}", but must be a version number or "{BASE}"')
        return [self.version, find_version(self.version.server, self.version.facts["workload_id"], int(compare))]

    def models(self) -> Iterator[tuple[str, tuple[Any, Any]]]:
        """Yield the named models with their tokenizers, one at a time, because two may need too much memory."""
        if self.folder is not None:
            yield self.folder.resolve().name, open_folder(self.folder)
        for version in self.versions():
            yield named(version), version.open(self.args.base)
        if self.version is not None and self.args.compare == BASE:
            yield BASE, self.version.open(self.args.base, trained=False)

    def answers_to(self, questions: Sequence[str]) -> Iterator[tuple[str, Iterator[str]]]:
        for name, opened in self.models():
            if not opened[0].can_generate():
                warn_ignored(self.args, "on a classifier", "--max-new-tokens")
            limit = self.args.max_new_tokens
            answers = Answerer(*opened).answers(questions, MAX_NEW_TOKENS if limit is None else limit)
            # The model is then freed with its last answer.
            del opened
            yield name, answers

    def classifiers(self) -> Iterator[tuple[str, ClassifierPredictor]]:
        if self.args.compare == BASE and has_head(self.training):
            raise FederatedError("the base model is not a classifier, so --compare needs a version number")
        return ((name, classifier_of(self.training, *opened)) for name, opened in self.models())

    def answer(self) -> None:
        recipe = self.training.get("recipe")
        is_table = recipe in TABULAR
        if recipe == "image":
            self.take_images()
        if self.args.file is None:
            warn_ignored(self.args, "without --file", "--out", "--answer")
        if self.folder is not None and (self.folder / RECIPE).exists() and recipe not in PREDICTING:
            raise FederatedError(
                f'"{self.folder / RECIPE}" does not describe a table, text or image model; copy the folder again'
            )
        if not is_table and (self.args.coefficients or self.args.map):
            raise FederatedError('--coefficients and --map need a workload that uses the "table" recipe')
        if recipe not in PREDICTING and self.args.threshold is not None:
            raise FederatedError('--threshold needs a workload that uses the "table", "text" or "image" recipe')
        if recipe in PREDICTING:
            unused = ["--max-new-tokens", *(["--base"] if is_table and not self.folder else [])]
            warn_ignored(self.args, f'on a model of the recipe "{recipe}"', *unused)
        if self.args.coefficients:
            for name, predictor in self.predictors().items():
                coefficients = predictor.coefficients()
                if self.args.json:
                    print_json(model=name, meaning=predictor.meaning, coefficients=list(coefficients))
                else:
                    print(f"{name}: {predictor.meaning}", *map(one_line, str(coefficients).splitlines()), sep="\n")
        elif self.args.file is not None:
            ways = {"text": self.classify_texts, "image": self.classify_images}
            self.answer_file(self.predict if is_table else ways.get(recipe or "", self.answer_questions))
        elif is_table:
            raise FederatedError(
                f'"{self.args.workload}" is a table model and cannot answer a question; pass rows with --file'
            )
        elif recipe in PREDICTING:
            for name, classifier in self.classifiers():
                (row,) = classifier.predict([self.args.question], self.args.threshold)
                if row["label"] is None:
                    raise FederatedError("the text is empty" if recipe == "text" else f"{row['path']}: {row['note']}")
                self.print_answer(
                    name, row["label"], probabilities={one: row[f"p({one})"] for one in classifier.class_names}
                )
        else:
            for name, (answer,) in self.answers_to([self.args.question]):
                self.print_answer(name, answer)

    def take_images(self) -> None:
        """Take the question as a path. A folder, a table and any path with --out are answered like a --file."""
        from .._data.image_sheet import is_image

        args = self.args
        if args.question is not None:
            if not (path := Path(args.question)).exists():
                raise FederatedError(f'"{args.workload}" classifies images, but there is no file or folder "{path}"')
            if args.out or not is_image(path):
                args.file = path
        if args.file is not None and args.file.is_dir() and args.out is None:
            args.out = Path(os.path.relpath(f"{os.path.abspath(args.file)}-answers.csv"))

    def print_answer(self, model: str, answer: str, **more: Any) -> None:
        if self.args.json:
            print_json(model=model, answer=answer, **more)
        else:
            print(f"{model}: {answer}" if self.args.compare else answer)

    def answer_file(self, ask: Callable[[], tuple[Sheet, Columns]]) -> None:
        """Write the input table with an added column for each model."""
        out = self.args.out or self.args.file.with_name(f"{self.args.file.stem}-answers.csv")
        refuse_unwritable(out)
        if out.exists() and self.args.file.exists() and out.samefile(self.args.file):
            raise FederatedError(f'--out "{out}" would overwrite the input file; choose another name')
        while True:
            try:
                sheet, answers = ask()
                break
            except Question as question:
                settle(question, self.answers)
        rows = sorted([*sheet.rows, *(row for row, _ in sheet.rejected)], key=lambda row: row.line)
        with out.open("w", newline="", encoding="utf-8-sig") as file:
            lines = csv.writer(file, delimiter=sheet.separator)
            lines.writerow(map(as_text, [*sheet.columns, *answers]))
            for line, row in rows:
                own = [cell_for(sheet, row.get(column)) for column in sheet.columns]
                lines.writerow(map(as_text, [*own, *(cells.get(line, "") for cells in answers.values())]))
        if self.args.json:
            print_json(out=str(out), rows=len(rows), notes=sheet.notes)
            return
        for note in sheet.notes:
            print(one_line(note))
        print(f"the answers are in {out}")

    def read_questions(self) -> tuple[Sheet, str]:
        """Return the file and its column with the questions: at a site, the one that the model was trained on."""
        sheet = with_header(read(self.args.file, TITLES, self.answers))
        own = {key: value for key, value in site_answers(self.folder, sheet).items() if key in TITLES}
        if not self.answers.keys() & set(TITLES):
            sheet.answers = {**own, **self.answers}
        column = question_column(sheet, asks=has_head(self.training))
        sheet.refuse_unused_answers()
        return sheet, column

    def classify_texts(self) -> tuple[Sheet, Columns]:
        return self.classify(self.read_questions()[0])

    def classify_images(self) -> tuple[Sheet, Columns]:
        from .._data.image_sheet import images_to_classify

        sheet = images_to_classify(self.args.file, self.answers)
        sheet.refuse_unused_answers()
        return self.classify(sheet)

    def classify(self, sheet: Sheet) -> tuple[Sheet, Columns]:
        """Return the probabilities of each model, then their labels. Revision 1 of `text` has the labels alone."""
        results = {name: one._predictions(sheet, self.args.threshold) for name, one in self.classifiers()}
        sheet.notes += failures(next(iter(results.values())))
        labels = {name: {line: one.text for line, one in result.items()} for name, result in results.items()}
        return sheet, {**(probability_columns(sheet, results) if has_head(self.training) else {}), **labels}

    def answer_questions(self) -> tuple[Sheet, Columns]:
        sheet, column = self.read_questions()
        questions = [text_of_cell(row.get(column)) for _, row in sheet.rows]
        answers: Columns = {}
        for name, found in self.answers_to(questions):
            answers[name] = {row.line: reason for row, reason in sheet.rejected}
            for done, (row, answer) in enumerate(zip(sheet.rows, found, strict=True), 1):
                answers[name][row.line] = answer
                if sys.stderr.isatty():
                    end = "\n" if done == len(questions) else ""
                    print(f"\r{name}: {done} of {len(questions)}", end=end, file=sys.stderr)
        sheet.notes += [f"No answer for {cause}" for cause in by_cause((row.line, why) for row, why in sheet.rejected)]
        return sheet, answers

    def predictors(self) -> dict[str, Predictor]:
        """Return the requested table models by name."""
        if self.args.compare == BASE:
            raise FederatedError(f'"{self.args.workload}" has no base model, so --compare needs a version number')
        if self.folder is not None:
            return {self.folder.resolve().name: load(self.folder)}
        return {named(version): version._predictor() for version in self.versions()}

    def predict(self) -> tuple[Sheet, Columns]:
        """Predict each row with the recipe "table"."""
        predictors = self.predictors()
        recipe = next(iter(predictors.values()))._schema
        sheet = read(self.args.file, recipe.columns, self.answers)
        sheet.answers = {**site_answers(self.folder, sheet), **self.answers}
        results = {name: one._predictions(sheet, self.args.threshold) for name, one in predictors.items()}
        replace(sheet, answers=self.answers).refuse_unused_answers()
        first = next(iter(results.values()))
        sheet.notes += failures(first)
        if noted := sum(one.value is not None and bool(one.note) for one in first.values()):
            sheet.notes.append(
                f'{noted:,} of {len(first):,} rows have missing or clamped cells; see the column "note".'
            )
        return sheet, prediction_columns(sheet, recipe, results)


def prediction_columns(sheet: Sheet, recipe: Any, results: dict[str, dict[int, Prediction]]) -> Columns:
    """Return the answers of all models, then their probabilities, then the notes if there are any."""
    columns = {
        f"{recipe.target} ({name})": {line: one.text for line, one in result.items()}
        for name, result in results.items()
    }
    columns.update(probability_columns(sheet, results))
    notes = {line: one.note for line, one in next(iter(results.values())).items() if one.value is not None and one.note}
    return {**columns, "note": notes} if notes else columns


def probability_columns(sheet: Sheet, results: dict[str, dict[int, Prediction]]) -> Columns:
    columns: Columns = {}
    for name, result in results.items():
        for line, prediction in result.items():
            for label, probability in prediction.probabilities.items():
                columns.setdefault(f"p({label}) ({name})", {})[line] = cell_for(sheet, round(probability, 4))
    return columns


def failures(predictions: dict[int, Prediction]) -> list[str]:
    causes = by_cause((line, one.note) for line, one in predictions.items() if one.value is None)
    return [f"No answer for {cause}" for cause in causes]


def as_text(cell: str) -> str:
    """Put an apostrophe before what a spreadsheet would run as a formula. Numbers stay as they are."""
    # To a spreadsheet, -USD5 refers to a cell.
    return f"'{cell}" if FORMULA.match(cell) and (not is_number(cell) or currency_of(cell).isalpha()) else cell


def cell_for(sheet: Sheet, value: Any) -> str:
    """Format a cell. Spreadsheets that separate by semicolons expect a decimal comma."""
    text = text_of_cell(value)
    return text.replace(".", ",") if isinstance(value, float) and sheet.separator == ";" else text


def site_answers(folder: Path | None, sheet: Sheet) -> dict[str, str]:
    """Return the replacements and column names that a site gave when it joined, for the model that it keeps."""
    for site in all_sites():
        if folder is not None and site.folder.models.resolve() in folder.resolve().parents:
            answers = site.settings.answers.items()
            return {key: value for key, value in answers if key.startswith(MAP) or value in sheet.columns}
    return {}


def version_of(args: argparse.Namespace) -> Version:
    try:
        server = server_of(args)
    except FederatedError as error:
        if args.dsn or args.url:
            raise
        message = f'"{args.workload}" is not a model folder, and looking it up on the coordinator failed: {error}'
        if joined := sorted({site.settings.workload for site in all_sites()}):
            message = f'there is no model "{args.workload}" here; this machine has joined {", ".join(joined)}'
        raise with_exit_code(message, error.exit_code) from None
    return server.version(args.workload, args.version)


def place_of(args: argparse.Namespace) -> Path | None:
    """Return the model folder that the argument names, or the one that a site on this machine uses."""
    if args.dsn or args.url:
        return None
    place = Path(args.workload)
    if found := installed(place):
        return Path(found["folder"])
    if (place / "config.json").exists() or (place / RECIPE).exists():
        return place
    # A table model that version 0.3.0 installed has neither file.
    if (place / "model.safetensors").exists() and training_of(place):
        return place
    return model_in_use(args.workload)


def refuse_unwritable(out: Path) -> None:
    """Check the output file in advance, because the answers may take hours."""
    if out.suffix.lower() in WORKBOOKS:
        raise FederatedError(f'the answers are written as CSV, but "{out}" has an Excel file extension')
    if not os.access(out if out.exists() else out.parent, os.W_OK):
        raise FederatedError(f'"{out}" cannot be written')


def with_header(sheet: Sheet) -> Sheet:
    """Add a header to a list of questions that begins with the first question."""
    first = sheet.columns[0]
    if len(sheet.columns) > 1 or not first.endswith(("?", "\uff1f", "\u061f")):
        return sheet
    texts = [first, *(row[first] for _, row in sheet.rows)]
    return replace(
        sheet, columns=[TITLES[0]], rows=[Row(line, {TITLES[0]: text}) for line, text in enumerate(texts, 1)]
    )


def named(version: Version) -> str:
    return f"version {version.number}"
