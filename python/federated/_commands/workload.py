"""fed workload create: a workload that sites train with a recipe."""

from __future__ import annotations

import argparse
import json
import shlex
import sys
from contextlib import redirect_stdout, suppress
from pathlib import Path
from typing import Any

from ..errors import FederatedError
from . import drafting
from .connection import add_server, print_json, server_of, text_of
from .options import Parser, warn, warn_ignored


def parser() -> Parser:
    found = Parser("workload create", "Creates a workload and its first model version. Sites then need only data.")
    add = found.add_argument
    add("name", metavar="NAME")
    add("--recipe", required=True, help="chat, text, image, table, or MODULE:CLASS")
    add("--base", metavar="MODEL", help="base model: a name on the Hugging Face Hub, or a folder")
    add("--revision", help="revision of the base model (default: the newest)")
    add("--option", action="append", default=[], metavar="KEY=VALUE", help="option of the recipe: text, JSON or @FILE")
    add("--config", action="append", default=[], metavar="KEY=VALUE", help="default for a config key of its sessions")
    add(
        "--group",
        metavar="COLUMN",
        help="column that identifies the patient or customer, so that their rows are not split up",
    )
    add("--epsilon", type=epsilon, metavar="E", help="total differential privacy budget for each row or group")
    drafting.add_options(found)
    add_server(found)
    return found


def epsilon(text: str) -> float:
    with suppress(ValueError):
        if 0.1 <= float(text) <= 100:
            return float(text)
    raise argparse.ArgumentTypeError(f'must be a number between 0.1 and 100, but is "{text}"')


def command(arguments: list[str]) -> int:
    asked = parser()
    options = asked.parse_args(arguments)
    own = recipe_options(options)
    options.privacy = own.pop("privacy", None)
    if options.privacy is not None and not (options.epsilon and isinstance(options.privacy, dict)):
        asked.error('--option privacy needs --epsilon and a JSON object, such as {"delta": 1e-7}')
    if problem := drafting.unused_option(options, own):
        asked.error(problem)
    if options.recipe == "table":
        warn_ignored(options, 'with the recipe "table", which has no base model', "--base", "--revision")
        options.base = None
    elif options.base is None or Path(options.base).is_dir():
        warn_ignored(options, "unless --base names a model on the Hugging Face Hub", "--revision")
    # With --json, standard output has only the result.
    with redirect_stdout(sys.stderr if options.json else sys.stdout):
        result = drafting.write_draft(options, own) if options.draft else create(options, own)
    if options.json and result:
        print_json(**result)
    return 0


def recipe_options(options: argparse.Namespace) -> dict[str, Any]:
    own = pairs("--option", options.option)
    for name in ("target", "group"):
        if (value := getattr(options, name)) is not None and own.setdefault(name, value) != value:
            raise FederatedError(f'--{name} "{value}" conflicts with --option {name}="{own[name]}"')
    for name in ("workload", "recipe", "base", "revision", "config", "epsilon"):
        if name in own:
            raise FederatedError(
                f'"{name}" is not a recipe option and cannot be set with --option; see fed workload create --help'
            )
    return own


def create(options: argparse.Namespace, own: dict[str, Any]) -> dict[str, Any] | None:
    config = pairs("--config", options.config)
    # Before anybody edits a draft.
    server = server_of(options)
    if options.like:
        draft = drafting.with_labels if options.recipe == "image" else drafting.with_columns
        if (accepted := draft(options, own)) is None:
            print("No workload was created.")
            return None
        own = accepted
    version = server.create(
        options.name,
        options.recipe,
        base=options.base,
        revision=options.revision,
        config=config,
        epsilon=options.epsilon,
        privacy=options.privacy,
        **own,
    )
    number = server._workload(options.name)
    print(
        f'Workload "{options.name}" (ID {number}) now has version {version.number}.'
        f" To invite a site: fed workload invite {shlex.quote(options.name)} SITE"
    )
    return {"workload_id": number, "workload": options.name, "version": version.number}


def pairs(option: str, arguments: list[str]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for key, value in map(pair, arguments):
        if found.get(key, value) != value:
            warn(f"{option} {key} is given more than once; the last value is used")
        found[key] = value
    return found


def pair(given: str) -> tuple[str, Any]:
    """KEY=VALUE, where the value is JSON, a file with JSON, names with commas, or text."""
    key, equals, value = given.partition("=")
    if not equals:
        raise FederatedError(f'"{given}" must be KEY=VALUE')
    if value.startswith("@"):
        try:
            return key, json.loads(text_of(key, value[1:]))
        except ValueError as error:
            raise FederatedError(f'{key} "{value[1:]}" is not valid JSON: {error}') from None
    try:
        return key, json.loads(value)
    except ValueError:
        return key, value.split(",") if "," in value else value
