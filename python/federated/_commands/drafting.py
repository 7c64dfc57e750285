"""fed workload create --like FILE: drafts a table's columns, a classifier's labels or a chat task from a sample."""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from .._data import Question
from .._data.copies import restrict_copy
from .._data.mapping import parse_maps
from .._data.schema import schema_summary
from .._data.schema.stored import indented, stored_text
from .._text import one_line, print_wrapped, prompt, say, shell_words
from .._training import Input, descriptor_named
from ..errors import FederatedError
from .connection import add_answers, add_maps, connection_options, settle
from .options import given_options
from .public_examples import privacy_advice

if TYPE_CHECKING:
    from ..recipes.chat.draft import TaskDraft
    from ..recipes.classifier.sample import LabelDraft
    from ..recipes.table.draft import Draft

T = TypeVar("T")
VISIBLE = (
    "Invited sites will see this description, including its ranges, means and class names, but not the sample file."
)
NO_YES = "--yes cannot be used with --draft, which creates no workload"
UNPROTECTED = (
    "Warning: epsilon does not protect the sample, and everybody who gets the model can read what was drafted from it."
    " Use public or made-up data."
)


def add_options(create: argparse.ArgumentParser) -> argparse._ArgumentGroup:
    table = create.add_argument_group("Drafting from a sample")
    table.add_argument(
        "--like",
        type=Path,
        metavar="FILE",
        help="sample from which to infer a table's columns, a classifier's labels or a chat model's task",
    )
    table.add_argument("--target", metavar="COLUMN", help="the column to predict")
    table.add_argument("--time", metavar="COLUMN", help="for Cox regression: the time until the event or censoring")
    table.add_argument("--exposure", metavar="COLUMN", help="for Poisson regression: the time at risk")
    table.add_argument("--columns", metavar="A,B,…", help="column names, if the sample file has no header")
    add_maps(table, "replace values at every site, such as num:1,2,3,4=yes")
    table.add_argument(
        "--missing",
        action="append",
        default=[],
        metavar="COLUMN=CODES",
        help="codes that mean a missing value, such as chol=0",
    )
    table.add_argument(
        "--ignore", action="append", default=[], metavar="COLUMN", help="column that the model must not use"
    )
    add_answers(table)
    return table


def unused_option(args: argparse.Namespace, options: Mapping[str, Any]) -> str | None:
    """Return an error message for an option that would have no effect, or None."""
    if args.like is None:
        unused = given_options(args, "--columns", "--map", "--missing", "--ignore", "--answer", "--draft", "--yes")
        if args.public_examples:
            unused = [name for name in unused if name not in ("--answer", "--yes")]
        return f"{unused[0]} needs a sample file: add --like FILE" if unused else None
    if descriptor_named(args.recipe).is_classifier:
        if unused := given_options(args, "--target", "--columns", "--map", "--missing", "--ignore", "--draft"):
            return f'{unused[0]} works only with the recipe "table"'
        return (
            "--like cannot be used with --option labels, because both define the labels"
            if "labels" in options
            else None
        )
    if descriptor_named(args.recipe).generates_text:
        if unused := given_options(args, "--columns", "--map", "--missing"):
            return f'{unused[0]} works only with the recipe "table"'
        if args.draft and "schema" in options:
            return "--draft cannot be used with --option schema, because it writes a new schema"
        if args.draft and args.yes:
            return NO_YES
        return None if "target" in options else "--like needs the column with the answers: add --target COLUMN"
    if not descriptor_named(args.recipe).is_tabular:
        return f'--like works only with the built-in recipes, not with "{args.recipe}"'
    if "columns" in options:
        return "--like cannot be used with --option columns, because both define the columns"
    if "target" not in options:
        return "--like needs the column to predict: add --target COLUMN"
    if unused := given_options(args, "--base", "--revision"):
        return f'{unused[0]} cannot be used with --like: the recipe "{args.recipe}" has no base model'
    if args.draft and args.yes:
        return NO_YES
    return None


def draft_columns(args: argparse.Namespace, options: Mapping[str, Any]) -> Draft:
    from ..recipes.regression.draft import draft as regression_draft
    from ..recipes.table.draft import Wishes, draft

    names = [name.strip() for name in args.columns.split(",")] if args.columns else []
    missing: dict[str, list[str]] = {}
    for argument in args.missing:
        column, _, codes = argument.rpartition("=")
        if not column or not codes:
            raise FederatedError(f'--missing is "{argument}", but must be COLUMN=CODES, such as chol=0 or age=-1,999')
        missing.setdefault(column, []).extend(code.strip() for code in codes.split(","))
    group = str(options.get("group", ""))
    wishes = Wishes(
        str(options["target"]), names, group, parse_maps(args.map), missing, args.ignore, args.epsilon is not None
    )
    recipe = descriptor_named(args.recipe)
    if recipe.is_exact:
        chosen: dict[str, str] = {}

        def drafted_event(answers: dict[str, str]) -> Draft:
            found = regression_draft(args.like, wishes, {**options, **chosen}, answers)
            if found.doubt and sys.stdin.isatty() and not args.yes:
                settle(found.doubt, chosen)
                return drafted_event(answers)
            return found

        result = answering(args, drafted_event)
    else:
        result = answering(args, partial(draft, args.like, wishes))
        result.options |= {name: value for name, value in options.items() if name not in ("target", "group")}
    return result


def drafted(args: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draft and print the columns, and return the recipe's options with them."""
    from ..recipes import new_training, recipe_of

    result = draft_columns(args, options)
    print_wrapped(f"Columns, drafted from {args.like}:")
    print(as_json(result.options["columns"]), end="")
    print_wrapped(*map(one_line, result.notes), VISIBLE)
    if args.epsilon is not None:
        print_wrapped(UNPROTECTED)
    recipe_of(new_training(args.recipe, **result.options))
    return result.options


def with_columns(args: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the options of the recipe `table` after the user's edits, or None if the user declines."""
    draft = drafted(args, options)
    return reviewed(args.recipe, draft) if sys.stdin.isatty() and not args.yes else draft


def with_labels(args: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """Print the sample's labels and return a classifier's options with them, or None if the user declines."""
    from ..recipes import recipe_class

    # This raises an error that says what to install if a library is missing.
    recipe_class(args.recipe)
    recipe = descriptor_named(args.recipe)
    sample = (image_sample if recipe.input is Input.IMAGES else text_sample)(args, options)
    counts = sample.counts
    print_wrapped(
        one_line(f"Labels in {args.like}: {', '.join(f'{label} ({count:,})' for label, count in counts.items())}.")
    )
    if sample.is_multi_label:
        print_wrapped("An example can have several of these labels (--option multi_label=true).")
        options = {**options, "multi_label": True}
    for note in filter(None, sample.notes):
        print_wrapped(one_line(note))
    ranges = {name: bounds for name, bounds in sample.ranges.items() if name not in options}
    for name, (low, high) in ranges.items():
        print_wrapped(
            f"Drafted --option {name}={low:.10g},{high:.10g}: these values become black and white at all sites."
        )
    options = {**options, **ranges}
    print_wrapped(
        f"Invited sites will see the labels{' and ranges' if ranges else ''}, but nothing else of the sample."
    )
    if args.epsilon is not None:
        print_wrapped(UNPROTECTED)
        if 1 < len(common := {label: count for label, count in counts.items() if count >= 10}) < len(counts):
            print_wrapped(
                f"Labels with fewer than 10 {args.recipe}s are left out."
                " To keep them, use --option labels instead of --like."
            )
            return confirmed_labels(args, options, list(common))
    return confirmed_labels(args, options, list(counts))


def draft_task(args: argparse.Namespace, options: Mapping[str, Any]) -> TaskDraft:
    from ..recipes import describe, recipe_class

    # This raises an error that says what to install if a library is missing.
    recipe_class(args.recipe)
    from ..recipes.chat.draft import draft

    if args.base is None:
        raise FederatedError('recipe "chat" needs a base model: add --base MODEL')
    base = describe(args.base, args.revision)
    read = partial(draft, args.like, options, args.ignore, base)
    return answering(args, partial(read, drafts_schema=bool(args.draft), has_epsilon=args.epsilon is not None))


def with_task(args: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """Print the drafted task and return a chat workload's options with it, or None if the user declines."""
    draft = draft_task(args, options)
    say(f"Task, drafted from {args.like}:", *(f"  {note}" for note in [*draft.notes, *draft.costs]))
    say("The model will see:", *(f"    {line}" for line in draft.example.split("\n")))
    stored = "the kind of answer with its keys" if draft.answer["keys"] else "the kind of answer"
    if "may_repeat" in draft.answer:
        stored += ", and that no answer repeats itself"
    if "schema" in options:
        say("Invited sites will see the column names, the system message, max_length, and the schema with its values.")
    else:
        say(f"Invited sites will see the column names, the system message, max_length and {stored}, but no value.")
    say(*privacy_advice(args, draft.answer["kind"]))
    args.shown_notes, args.drafted_answer = draft.costs, draft.answer
    return draft.options if is_confirmed(args) else None


def with_draft(args: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the recipe's options with the draft that the user has accepted, or None."""
    recipe = descriptor_named(args.recipe)
    if recipe.generates_text:
        return with_task(args, options)
    return with_labels(args, options) if recipe.is_classifier else with_columns(args, options)


def unreviewed(args: argparse.Namespace, options: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """Return the recipe's options with a draft that no other site will see, and the notes on it."""
    recipe = descriptor_named(args.recipe)
    if recipe.is_tabular:
        return (draft := draft_columns(args, options)).options, draft.notes
    if recipe.generates_text:
        task = draft_task(args, options)
        args.drafted_answer = task.answer
        return task.options, task.notes
    sample = (image_sample if recipe.input is Input.IMAGES else text_sample)(args, options)
    found = {"labels": list(sample.counts), **sample.ranges}
    return {**found, **({"multi_label": True} if sample.is_multi_label else {}), **options}, [
        *filter(None, sample.notes)
    ]


def image_sample(args: argparse.Namespace, options: Mapping[str, Any]) -> LabelDraft:
    from ..recipes.image.labels import read_sample

    return answering(args, partial(read_sample, args.like, options))


def text_sample(args: argparse.Namespace, options: Mapping[str, Any]) -> LabelDraft:
    """Read the sample, and add a note on how much of its text the model will read."""
    from ..recipes import describe, new_training, recipe_of
    from ..recipes.text.texts import length_note, read_sample

    sample, texts = answering(args, partial(read_sample, args.like, options))
    if args.base is None:
        sample.notes.append("Without --base, the model reads whole texts as counts of words and word pairs.")
    else:
        training = new_training("text", **options, labels=list(sample.counts))
        recipe: Any = recipe_of({**training, "base": describe(args.base, args.revision)})
        sample.notes.append(length_note(recipe.tokenizer, texts, recipe.tokenizer.model_max_length))
    return sample


def confirmed_labels(args: argparse.Namespace, options: Mapping[str, Any], labels: list[str]) -> dict[str, Any] | None:
    # Ask for confirmation, because the subfolders may be named after patients.
    return {**options, "labels": labels} if is_confirmed(args) else None


def is_confirmed(args: argparse.Namespace) -> bool:
    return not sys.stdin.isatty() or args.yes or prompt("Create the workload? [y/N] ").strip().lower()[:1] == "y"


def answering(args: argparse.Namespace, read_sample: Callable[[dict[str, str]], T]) -> T:
    """Read the sample, asking the user about each ambiguity until it can be read."""
    answers = dict(answer.partition("=")[::2] for answer in args.answer)
    while True:
        try:
            return read_sample(answers)
        except Question as question:
            settle(question, answers)


def as_json(columns: Sequence[Any]) -> str:
    """Format the columns as JSON with one line each, which is easy to read and edit."""
    return "[\n" + ",\n".join(f"  {json.dumps(column, ensure_ascii=False)}" for column in columns) + "\n]\n"


def write_draft(args: argparse.Namespace, recipe_options: Mapping[str, Any]) -> dict[str, str]:
    """Write the columns or the schema to a file, and print the command that creates the workload from it."""
    if args.draft.exists():
        raise FederatedError(
            f'--draft "{args.draft}" already exists and may contain your edits; choose a new file name'
        )
    write = write_schema if descriptor_named(args.recipe).generates_text else write_columns
    words = write(args, recipe_options)
    words += [word for setting in args.config for word in ("--config", setting)]
    words += [] if args.epsilon is None else ["--epsilon", f"{args.epsilon:g}"]
    words += ["--device", args.device] if args.device else []
    words += ["--option", f"privacy={json.dumps(args.privacy)}"] if args.privacy else []
    command = shell_words(
        "fed", "workload", "create", args.name, "--recipe", args.recipe, *words, *connection_options(args)
    )
    print_wrapped(f"Edit {args.draft}, then run:\n    {command}")
    return {"draft": str(args.draft), "command": command}


def save_draft(args: argparse.Namespace, text: str) -> None:
    try:
        restrict_copy(args.draft, [args.like])
        args.draft.write_text(text, "utf-8")
    except OSError as error:
        raise FederatedError(f'--draft "{args.draft}" cannot be written: {error.strerror}') from None


def write_schema(args: argparse.Namespace, options: Mapping[str, Any]) -> list[str]:
    """Write the schema of a chat task's answers, and return the arguments that declare the task with it."""
    draft = draft_task(args, options)
    text = stored_text(draft.schema)
    notes = [f"{schema_summary(text)}.", *draft.schema_notes]
    say(f"Schema, drafted from {args.like}:", *(one_line(f"  {note}") for note in notes))
    save_draft(args, indented(text))
    words = []
    for name in ("base", "revision", "like", "target", "group", "public_examples"):
        words += [f"--{name.replace('_', '-')}", str(getattr(args, name))] if getattr(args, name) else []
    for name in ("ignore", "answer", "option"):
        # write_draft() repeats the terms of privacy.
        values = (one for one in getattr(args, name) if name != "option" or not one.startswith("privacy="))
        words += [word for value in values for word in (f"--{name}", value)]
    return [*words, "--option", f"schema=@{args.draft}", *(["--upload-base"] if args.upload_base else [])]


def write_columns(args: argparse.Namespace, recipe_options: Mapping[str, Any]) -> list[str]:
    """Write a table's columns, and return the arguments that give the recipe its options."""
    options = drafted(args, recipe_options)
    save_draft(args, as_json(options["columns"]))
    settings = {**options, "columns": f"@{args.draft}"}
    settings |= {name: json.dumps(value) for name, value in settings.items() if isinstance(value, dict)}
    return [word for name, value in settings.items() for word in ("--option", f"{name}={value}")]


def reviewed(recipe: str, options: dict[str, Any]) -> dict[str, Any] | None:
    """Let the user review and edit the columns. Return the options, or None if the user declines."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "columns.json")
        path.write_text(as_json(options["columns"]), "utf-8")
        while (answer := prompt("Create the workload? [y]es, [e]dit, [n]o: ").strip().lower()[:1]) != "n":
            try:
                if answer == "e":
                    edit(path)
                if answer in ("e", "y"):
                    options = validated(recipe, options, path)
                    if answer == "y":
                        return options
                    print(as_json(options["columns"]), end="")
            except FederatedError as error:
                print_wrapped(f"fed: {error}", file=sys.stderr)
    return None


def edit(path: Path) -> None:
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or next(filter(shutil.which, ("nano", "vi")), "")
    if not editor or not shutil.which(shlex.split(editor)[0]):
        raise FederatedError("no editor was found: set EDITOR, or write the draft to a file with --draft F.json")
    subprocess.run([*shlex.split(editor), str(path)], check=False)


def validated(recipe: str, options: Mapping[str, Any], path: Path) -> dict[str, Any]:
    from ..recipes import new_training, recipe_of

    try:
        edited = {**options, "columns": json.loads(path.read_text("utf-8-sig"))}
    except ValueError as error:
        raise FederatedError(f"the edited columns are not valid JSON: {error}") from None
    recipe_of(new_training(recipe, **edited))
    return edited
