"""fed workload create --like FILE: drafts a table's columns, or the labels of images, from a sample."""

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
from typing import Any, TypeVar

from .._data import Question
from .._data.mapping import parse_maps
from .._text import one_line
from ..errors import FederatedError
from .connection import add_answers, add_maps, connection_options, settle
from .options import given_options

T = TypeVar("T")
VISIBLE = (
    "Invited sites will see this description, including its ranges, means and class names, but not the sample file."
)


def add_options(create: argparse.ArgumentParser) -> None:
    table = create.add_argument_group("Drafting from a sample")
    table.add_argument(
        "--like",
        type=Path,
        metavar="FILE",
        help="sample from which to infer a table's columns, or the labels of a folder of images",
    )
    table.add_argument("--target", metavar="COLUMN", help="the column to predict")
    table.add_argument("--columns", metavar="A,B,…", help="column names, if the sample file has no header")
    add_maps(table, "replace values at every site, such as num:1,2,3,4=yes")
    table.add_argument(
        "--missing",
        action="append",
        default=[],
        metavar="COLUMN=CODES",
        help="codes that mean a missing value, such as chol=0",
    )
    add_answers(table)
    table.add_argument(
        "--draft", type=Path, metavar="FILE", help="write the draft to a file instead of creating the workload"
    )
    table.add_argument("--yes", action="store_true", help="accept the draft without being asked")


def unused_option(given: argparse.Namespace, options: Mapping[str, Any]) -> str | None:
    """The message for an option that would have no effect."""
    if given.like is None:
        unused = given_options(given, "--columns", "--map", "--missing", "--answer", "--draft", "--yes")
        return f"{unused[0]} needs a sample file: add --like FILE" if unused else None
    if given.recipe == "image":
        if unused := given_options(given, "--target", "--columns", "--map", "--missing", "--draft"):
            return f'{unused[0]} works only with the recipe "table"'
        return (
            "--like cannot be used with --option labels, because both define the labels"
            if "labels" in options
            else None
        )
    if given.recipe != "table":
        return f'--like works only with the recipes "table" and "image", but the recipe is "{given.recipe}"'
    if "columns" in options:
        return "--like cannot be used with --option columns, because both define the columns"
    if "target" not in options:
        return "--like needs the column to predict: add --target COLUMN"
    if unused := given_options(given, "--base", "--revision"):
        return f'{unused[0]} cannot be used with --like: the recipe "table" has no base model'
    if given.draft and given.yes:
        return "--yes cannot be used with --draft, which creates no workload"
    return None


def drafted(given: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any]:
    """The recipe's options with the drafted columns, which are shown."""
    from ..recipes import new_training, recipe_of
    from ..recipes.table.draft import Wishes, draft

    names = [name.strip() for name in given.columns.split(",")] if given.columns else []
    missing: dict[str, list[str]] = {}
    for argument in given.missing:
        column, _, codes = argument.rpartition("=")
        if not column or not codes:
            raise FederatedError(f'--missing is "{argument}", but must be COLUMN=CODES, such as chol=0 or age=-1,999')
        missing.setdefault(column, []).extend(code.strip() for code in codes.split(","))
    wishes = Wishes(str(options["target"]), names, str(options.get("group", "")), parse_maps(given.map), missing)
    result = answering(given, partial(draft, given.like, wishes))
    print(f"Columns, drafted from {given.like}:\n{as_json(result.options['columns'])}", end="")
    print(*map(one_line, result.notes), VISIBLE, sep="\n")
    chosen = {name: value for name, value in options.items() if name not in ("target", "group")}
    recipe_of(new_training("table", **{**result.options, **chosen}))
    return {**result.options, **chosen}


def with_columns(given: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """The options of the recipe `table`, after any edits. None if the user declines."""
    draft = drafted(given, options)
    return reviewed(draft) if sys.stdin.isatty() and not given.yes else draft


def with_labels(given: argparse.Namespace, options: Mapping[str, Any]) -> dict[str, Any] | None:
    """The options of the recipe `image` with the sample's labels, which are shown. None if the user declines."""
    from ..recipes import recipe_class

    # Says what to install if a library is missing.
    recipe_class("image")
    from ..recipes.image.labels import sample_labels

    counts = answering(given, partial(sample_labels, given.like))
    print(one_line(f"Labels in {given.like}: {', '.join(f'{label} ({count:,})' for label, count in counts.items())}."))
    print("Invited sites will see the labels, but nothing else of the sample.")
    # Subfolders may turn out to be named after patients.
    if sys.stdin.isatty() and not given.yes and input("Create the workload? [y/N] ").strip().lower()[:1] != "y":
        return None
    return {**options, "labels": list(counts)}


def answering(given: argparse.Namespace, read_sample: Callable[[dict[str, str]], T]) -> T:
    """Asks what the sample leaves open, until it can be read."""
    answers = dict(answer.partition("=")[::2] for answer in given.answer)
    while True:
        try:
            return read_sample(answers)
        except Question as question:
            settle(question, answers)


def as_json(columns: Sequence[Any]) -> str:
    """One line for each column, which is easy to read and to edit."""
    return "[\n" + ",\n".join(f"  {json.dumps(about, ensure_ascii=False)}" for about in columns) + "\n]\n"


def write_draft(given: argparse.Namespace, own: Mapping[str, Any]) -> dict[str, str]:
    options = drafted(given, own)
    if given.draft.exists():
        raise FederatedError(
            f'--draft "{given.draft}" already exists and may contain your edits; choose a new file name'
        )
    given.draft.write_text(as_json(options["columns"]), "utf-8")
    settings = {**options, "columns": f"@{given.draft}"}
    words = [word for name, value in settings.items() for word in ("--option", f"{name}={value}")]
    words += [word for setting in given.config for word in ("--config", setting)]
    words += [] if given.epsilon is None else ["--epsilon", f"{given.epsilon:g}"]
    words += ["--option", f"privacy={json.dumps(given.privacy)}"] if given.privacy else []
    command = shlex.join(
        ["fed", "workload", "create", given.name, "--recipe", "table", *words, *connection_options(given)]
    )
    print(f"Edit {given.draft}, then run:\n    {command}")
    return {"draft": str(given.draft), "command": command}


def reviewed(options: dict[str, Any]) -> dict[str, Any] | None:
    """The options after the user's edits; None if the user declines."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "columns.json")
        path.write_text(as_json(options["columns"]), "utf-8")
        while (answer := input("Create the workload? [y]es, [e]dit, [n]o: ").strip().lower()[:1]) != "n":
            try:
                if answer == "e":
                    edit(path)
                if answer in ("e", "y"):
                    options = validated(options, path)
                    if answer == "y":
                        return options
                    print(as_json(options["columns"]), end="")
            except FederatedError as error:
                print(f"fed: {error}", file=sys.stderr)
    return None


def edit(path: Path) -> None:
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or next(filter(shutil.which, ("nano", "vi")), "")
    if not editor or not shutil.which(shlex.split(editor)[0]):
        raise FederatedError("no editor was found: set EDITOR, or write the draft to a file with --draft F.json")
    subprocess.run([*shlex.split(editor), str(path)], check=False)


def validated(options: Mapping[str, Any], path: Path) -> dict[str, Any]:
    from ..recipes import new_training, recipe_of

    try:
        edited = {**options, "columns": json.loads(path.read_text("utf-8-sig"))}
    except ValueError as error:
        raise FederatedError(f"the edited columns are not valid JSON: {error}") from None
    recipe_of(new_training("table", **edited))
    return edited
