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
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._read import Question
from .._read.copies import restrict_copy
from .._read.parsing.mapping import parse_maps
from .._util.notes import brief_lines, with_text
from .._util.terminal import terminal_size
from .._util.text import command_line, one_line, print_wrapped, prompt, say, shell_words, shortened
from .._workload.declaration import JSON, LABEL
from .._workload.schema import schema_summary
from .._workload.schema.stored import indented, stored_text
from .._workload.training import descriptor_named
from ..errors import FederatedError
from ..recipes.drafts import UNPROTECTED, Drafted, Drafter, DraftSample, refuse_guessed_event
from .connection import add_answers, add_maps, connection_options, settle
from .options import given_options
from .public_examples import privacy_advice

if TYPE_CHECKING:
    from ..recipes.chat.schema_draft import SchemaOffer
    from ..recipes.table.draft import Draft

VISIBLE = (
    "Invited sites will see this description, including its ranges, means and class names, but not the sample file."
)
SCHEMA_QUESTION = "Create the workload? [y]es, [e]dit the schema, [w]ithout the schema, [n]o: "
MAX_EXAMPLE_LINE = 160
NO_YES = "--yes cannot be used with --draft, which creates no workload"


def add_options(create: argparse.ArgumentParser) -> argparse._ArgumentGroup:
    table = create.add_argument_group("Drafting from a sample")
    table.add_argument(
        "--like",
        type=Path,
        metavar="FILE",
        help="sample from which to infer the recipe, and its columns, labels or task",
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
    # `asked` has the user's answers by file, and `choices` the lines on what was inferred.
    create.set_defaults(asked={}, choices=[])
    return table


def unused_option(args: argparse.Namespace, options: Mapping[str, Any]) -> str | None:
    """Return an error message for an option that would have no effect, or None."""
    if args.like is None:
        unused = given_options(args, "--columns", "--map", "--missing", "--ignore", "--answer", "--draft", "--yes")
        if args.public_examples:
            unused = [name for name in unused if name not in ("--answer", "--yes")]
        return f"{unused[0]} needs a sample file: add --like FILE" if unused else None
    if descriptor_named(args.recipe).is_classifier:
        if unused := given_options(args, "--columns", "--map", "--missing", "--ignore", "--draft"):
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


def sample_of(args: argparse.Namespace) -> DraftSample:
    names = [name.strip() for name in args.columns.split(",")] if args.columns else []
    missing: dict[str, list[str]] = {}
    for argument in args.missing:
        column, _, codes = argument.rpartition("=")
        if not column or not codes:
            raise FederatedError(f'--missing is "{argument}", but must be COLUMN=CODES, such as chol=0 or age=-1,999')
        missing.setdefault(column, []).extend(code.strip() for code in codes.split(","))
    return DraftSample(args.like, file_answers(args, args.like), args.ignore, names, parse_maps(args.map), missing)


def file_answers(args: argparse.Namespace, path: Path) -> dict[str, str]:
    """Return the answers of --answer, and those that the user has typed for this file."""
    return {**dict(answer.partition("=")[::2] for answer in args.answer), **args.asked.get(path, {})}


def on_sample[T](args: argparse.Namespace, read: Callable[[DraftSample], T]) -> T:
    """Read the sample, and ask about each ambiguity. `args.asked` keeps the answers, so that none is asked twice."""
    while True:
        try:
            return read(sample_of(args))
        except Question as question:
            settle(question, args.asked.setdefault(args.like, {}))


def with_drafter[T](args: argparse.Namespace, step: Callable[[Drafter], T]) -> T:
    has_epsilon = args.epsilon is not None
    return on_sample(args, lambda sample: step(Drafter(args.recipe, sample, args.base, args.revision, has_epsilon)))


def choose_recipe(args: argparse.Namespace, options: Mapping[str, Any], data: Path | None) -> None:
    """Complete `args` with the recipe and the base that the user has left out, and say which they are."""
    from ..recipes.inference import infer_recipe

    args.is_inferred = args.recipe is None
    if args.is_inferred:
        infer = partial(infer_recipe, options=options, base=args.base, revision=args.revision)
        choice = on_sample(changed(args, like=data), infer) if data else infer(None)
        args.recipe = choice.recipe
        args.choices.append(one_line(choice.note))
        args.answer = [*(f"{key}={column}" for key, column in choice.answers.items()), *args.answer]
        # A classifier reads only the column that was chosen.
        args.ignore = [] if choice.answers else args.ignore
    recipe = descriptor_named(args.recipe)
    if recipe.is_classifier and args.target is not None and data:
        args.answer, args.target = [f"label={args.target}", *args.answer], None
    args.has_default_base = args.base is None and recipe.default_base is not None
    if args.has_default_base:
        args.base = recipe.default_base
        args.choices.append(f"Base model: {args.base}. To choose another, add --base MODEL.")


def changed(args: argparse.Namespace, **changes: Any) -> argparse.Namespace:
    return argparse.Namespace(**vars(args) | changes)


def draft_columns(args: argparse.Namespace, options: Mapping[str, Any]) -> Draft:
    """Draft a table's columns. At a terminal, a regression asks which value is the event if nothing shows it."""
    result = with_drafter(args, lambda drafter: drafter.columns(options))
    if result.doubt and sys.stdin.isatty() and not args.yes:
        chosen: dict[str, str] = {}
        settle(result.doubt, chosen)
        return draft_columns(args, {**options, **chosen})
    if not args.draft:
        refuse_guessed_event(result)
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
    drafter, sample = with_drafter(args, lambda drafter: (drafter, drafter.labels(options)))
    counts = ", ".join(f"{label} ({count:,})" for label, count in sample.counts.items())
    print_wrapped(one_line(f"Labels in {args.like}: {counts}."))
    if sample.is_multi_label:
        print_wrapped("An example can have several of these labels (--option multi_label=true).")
    for note in filter(None, sample.notes):
        print_wrapped(one_line(note))
    ranges = {name: bounds for name, bounds in sample.ranges.items() if name not in options}
    for name, (low, high) in ranges.items():
        print_wrapped(
            f"Drafted --option {name}={low:.10g},{high:.10g}: these values become black and white at all sites."
        )
    print_wrapped(
        f"Invited sites will see the labels{' and ranges' if ranges else ''}, but nothing else of the sample."
    )
    completed, notes = drafter.label_options(sample, options)
    if args.epsilon is not None:
        print_wrapped(UNPROTECTED, *notes)
    # Ask for confirmation, because the subfolders may be named after patients.
    return completed if is_confirmed(args) else None


def shown_notes(notes: Sequence[str]) -> list[str]:
    """Indent a draft's notes. A terminal gets their brief form, so that the draft fits above its question."""
    shown = brief_lines(notes) if terminal_size(sys.stdout) else notes
    return [with_text(note, f"  {note}") for note in shown]


def shown_example(lines: Sequence[str]) -> list[str]:
    if not terminal_size(sys.stdout):
        return ["The model will see:", *(f"    {line}" for line in lines)]
    *texts, legend = lines
    return [
        f"The model will see this. {legend.strip('()')}",
        "    " + " ".join(shortened(text, MAX_EXAMPLE_LINE) for text in texts),
    ]


def drafted_task(args: argparse.Namespace, options: Mapping[str, Any]) -> Drafted:
    """Draft and print the task. The result has the notes on its costs, so that they are not printed again."""
    draft = with_drafter(args, lambda drafter: drafter.task(options))
    say(f"Task, drafted from {args.like}:", *shown_notes([*draft.notes, *draft.costs]))
    say(*shown_example(draft.example.split("\n")))
    stored = "the kind of answer with its keys" if draft.answer["keys"] else "the kind of answer"
    if "may_repeat" in draft.answer:
        stored += ", and that no answer repeats itself"
    if "schema" in options:
        say("Invited sites will see the column names, the system message, max_length, and the schema with its values.")
    else:
        say(f"Invited sites will see the column names, the system message, max_length and {stored}, but no value.")
    say(*privacy_advice(args, draft.answer["kind"]))
    return Drafted(draft.options, draft.costs, draft.answer)


def with_task(args: argparse.Namespace, options: Mapping[str, Any]) -> Drafted | None:
    """Return the drafted task of a chat workload, or None if the user declines."""
    # A schema that nobody has read could publish values, or reject a site's rows.
    is_offered = sys.stdin.isatty() and not args.yes and "schema" not in options
    if is_offered and (offer := with_drafter(args, lambda drafter: drafter.schema(options, [JSON]))):
        return with_reviewed_schema(args, options, offer)
    completed = drafted_task(args, options)
    return completed if is_confirmed(args) else None


def with_reviewed_schema(args: argparse.Namespace, options: Mapping[str, Any], offer: SchemaOffer) -> Drafted | None:
    """Let the user accept, edit or drop the drafted schema. Return None if the user declines."""
    text, completed = compact_schema(offer.schema), None
    try:
        completed = drafted_task(args, {**options, "schema": offer.schema})
    except FederatedError as error:
        # A schema that rejects every row can still be edited.
        print_wrapped(f"fed: {error}", file=sys.stderr)
    say(f"Schema, drafted from {args.like}:", *shown_notes([*schema_lines(offer.schema), *offer.notes]))
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "schema.json")
        path.write_text(text, "utf-8")
        while (answer := prompt(SCHEMA_QUESTION).strip().lower()[:1]) != "n":
            try:
                if answer == "y":
                    return completed or drafted_task(args, {**options, "schema": offer.schema})
                if answer == "w":
                    return drafted_task(args, options)
                if answer == "e":
                    edit(path)
                    completed = drafted_task(args, {**options, "schema": edited_json(path, "schema is")})
            except FederatedError as error:
                print_wrapped(f"fed: {error}", "Nothing has changed.", file=sys.stderr)
    return None


def schema_lines(schema: Mapping[str, Any]) -> list[str]:
    """Describe a drafted schema with every value that it would publish. Fields that are alike share a line."""
    if not schema.get("properties"):
        return [json.dumps(schema, ensure_ascii=False)]
    alike = defaultdict[str, list[str]](list)
    for name, field in schema["properties"].items():
        suffix = " (required)" if name in schema.get("required", ()) else ""
        alike[field_text(field) + suffix].append(name)
    return [f"{', '.join(names)}: {text}" for text, names in alike.items()]


def field_text(field: Mapping[str, Any]) -> str:
    match field:
        case {"enum": values}:
            return ", ".join(json.dumps(value, ensure_ascii=False) for value in values)
        case {"type": "string", "format": "verbatim"}:
            return "string, copied from the input"
        case {"type": str(kind), **others} if not others:
            return kind
    return json.dumps(field, ensure_ascii=False)


def compact_schema(schema: Mapping[str, Any]) -> str:
    """Format a schema as JSON with a line for each top-level field, which is easy to read and edit."""

    def entry(key: str, value: Any) -> str:
        return f"{json.dumps(key, ensure_ascii=False)}: {json.dumps(value, ensure_ascii=False)}"

    lines = []
    for keyword, value in schema.items():
        if keyword == "properties" and value:
            fields = ",\n".join(f"    {entry(key, field)}" for key, field in value.items())
            lines.append(f'  "properties": {{\n{fields}\n  }}')
        else:
            lines.append(f"  {entry(keyword, value)}")
    return "{\n" + ",\n".join(lines) + "\n}\n"


def with_draft(args: argparse.Namespace, options: Mapping[str, Any]) -> Drafted | None:
    """Return the draft that the user has accepted, or None."""
    recipe = descriptor_named(args.recipe)
    if recipe.generates_text:
        return with_task(args, options)
    accepted = with_labels(args, options) if recipe.is_classifier else with_columns(args, options)
    return None if accepted is None else Drafted(accepted, [])


def unreviewed(args: argparse.Namespace, options: Mapping[str, Any]) -> Drafted:
    """Return a draft that no other site will see."""
    recipe = descriptor_named(args.recipe)
    if recipe.is_tabular:
        return Drafted((draft := draft_columns(args, options)).options, draft.notes)
    # The rows of a rare label would be left out, although nobody else sees its name.
    own = changed(args, epsilon=None) if recipe.is_classifier else args
    return with_drafter(own, lambda drafter: drafter.complete(options))


def is_confirmed(args: argparse.Namespace) -> bool:
    return not sys.stdin.isatty() or args.yes or prompt("Create the workload? [y/N] ").strip().lower()[:1] == "y"


def answering[T](answers: Mapping[str, str], read_sample: Callable[[dict[str, str]], T]) -> T:
    """Read a file, asking the user about each ambiguity until it can be read."""
    answers = dict(answers)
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
    for name in ("device", "purpose", "until"):
        words += [f"--{name}", getattr(args, name)] if getattr(args, name) else []
    words += ["--option", f"privacy={json.dumps(args.privacy)}"] if args.privacy else []
    command = ["fed", "workload", "create", args.name, *words, *connection_options(args)]
    print_wrapped(f"Edit {args.draft}, then run:", command_line(*command, indent=4))
    return {"draft": str(args.draft), "command": shell_words(*command)}


def save_draft(args: argparse.Namespace, text: str) -> None:
    try:
        restrict_copy(args.draft, [args.like])
        args.draft.write_text(text, "utf-8")
    except OSError as error:
        raise FederatedError(f'--draft "{args.draft}" cannot be written: {error.strerror}') from None


def write_schema(args: argparse.Namespace, options: Mapping[str, Any]) -> list[str]:
    """Write the schema of a chat task's answers, and return the arguments that declare the task with it."""
    if (offer := with_drafter(args, lambda drafter: drafter.schema(options, [JSON, LABEL]))) is None:
        target = options["target"]
        raise FederatedError(f'--draft writes a schema of JSON answers or labels, but "{target}" has free text')
    text = stored_text(offer.schema)
    notes = [f"{schema_summary(text)}.", *offer.notes]
    say(f"Schema, drafted from {args.like}:", *(one_line(f"  {note}") for note in notes))
    save_draft(args, indented(text))
    words = [] if args.is_inferred else ["--recipe", args.recipe]
    words += [] if args.has_default_base else ["--base", args.base]
    for name in ("revision", "like", "target", "group", "public_examples"):
        words += [f"--{name.replace('_', '-')}", str(getattr(args, name))] if getattr(args, name) else []
    for name in ("ignore", "answer", "option"):
        # write_draft() repeats the terms of privacy.
        values = (one for one in getattr(args, name) if name != "option" or not one.startswith("privacy="))
        words += [word for value in values for word in (f"--{name}", value)]
    return [*words, "--option", f"schema=@{args.draft}", *given_options(args, "--upload-base", "--no-upload-base")]


def write_columns(args: argparse.Namespace, recipe_options: Mapping[str, Any]) -> list[str]:
    """Write a table's columns, and return the arguments that give the recipe its options."""
    options = drafted(args, recipe_options)
    save_draft(args, as_json(options["columns"]))
    settings = {**options, "columns": f"@{args.draft}"}
    settings |= {name: json.dumps(value) for name, value in settings.items() if isinstance(value, dict)}
    words = [word for name, value in settings.items() for word in ("--option", f"{name}={value}")]
    return ["--recipe", args.recipe, *words]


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

    edited = {**options, "columns": edited_json(path, "columns are")}
    recipe_of(new_training(recipe, **edited))
    return edited


def edited_json(path: Path, subject: str) -> Any:
    try:
        return json.loads(path.read_text("utf-8-sig"))
    except (ValueError, RecursionError) as error:
        raise FederatedError(f"the edited {subject} not valid JSON: {error}") from None
