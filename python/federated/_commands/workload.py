"""fed workload create: creates a workload that sites train with a recipe."""

from __future__ import annotations

import argparse
import sys
from contextlib import redirect_stdout, suppress
from functools import partial
from pathlib import Path
from typing import Any

from .._bases.loading import DEVICES, choose_device
from .._client.base_transfer.upload import upload_by_default
from .._client.connections.coordinator import Coordinator
from .._client.creation import (
    NewWorkload,
    WorkloadDraft,
    check_workload_name,
    define_workload,
    publish_workload,
    untrained_workload,
)
from .._client.creator import Creator
from .._util.text import print_wrapped, say, shell_words
from .._workload.training import TrainingSpec, descriptor_named
from ..errors import FederatedError
from ..recipes.drafts import Drafted, with_plain_group
from ..recipes.privacy_option import check_privacy_option
from . import drafting, public_examples, purpose
from .config import add_config, pairs, read_config
from .connection import add_server, coordinator_of, print_json
from .options import Parser, warn_ignored
from .upload_base import upload


def parser() -> Parser:
    cli = Parser("workload create", "Creates a workload and its first model version. Sites then need only data.")
    add = cli.add_argument
    add("name", metavar="NAME")
    add_recipe_options(cli)
    purpose.add_options(cli)
    add("--upload-base", action="store_true", help="store any base model on the coordinator, even a folder")
    add("--no-upload-base", action="store_true", help="do not store a public base model of up to 2 GB there")
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto (the default), cpu, cuda or mps, on this machine")
    add_config(cli, "default config of its sessions")
    add = drafting.add_options(cli).add_argument
    add("--draft", type=Path, metavar="FILE", help="write the columns or the schema to a file, and create no workload")
    add("--yes", action="store_true", help="accept the draft or the public examples without being asked")
    add_server(cli)
    return cli


def add_recipe_options(cli: Parser) -> None:
    add = cli.add_argument
    add("--recipe", help="chat, text, image, table, regression, or MODULE:CLASS (default: inferred from the data)")
    default = descriptor_named("chat").default_base
    add("--base", metavar="MODEL", help=f"a name on the Hugging Face Hub, or a folder (default for chat: {default})")
    cli.set_defaults(parsed_options=None)
    add("--revision", help="revision of the base model (default: the newest)")
    add("--option", action="append", default=[], metavar="KEY=VALUE", help="option of the recipe: text, JSON or @FILE")
    add(
        "--group",
        metavar="COLUMN",
        help="column that identifies the patient or customer, so that their rows stay together, or none",
    )
    add("--epsilon", type=epsilon, metavar="E", help="total differential privacy budget for each row or group")
    add(
        "--public-examples",
        type=Path,
        metavar="FILE",
        help="chat and text: train the first version on these examples, which everybody may see",
    )


def epsilon(text: str) -> float:
    with suppress(ValueError):
        if 0.1 <= float(text) <= 100:
            return float(text)
    raise argparse.ArgumentTypeError(f'must be a number between 0.1 and 100, but is "{text}"')


def command(arguments: list[str]) -> int:
    cli = parser()
    args = cli.parse_args(arguments)
    choose_device(args.device)
    if args.upload_base and args.no_upload_base:
        cli.error("--upload-base cannot be used with --no-upload-base")
    check_workload_name(args.name)
    if args.recipe is None and args.like is None and args.base is None and not args.option:
        cli.error("add --like FILE --target COLUMN, or choose a --recipe")
    # With --json, standard output must contain only the result.
    with redirect_stdout(sys.stderr if args.json else sys.stdout):
        drafting.choose_recipe(args, recipe_options(args), args.like)
        recipe_args = usable_options(cli, args)
        say(*args.choices)
        result = drafting.write_draft(args, recipe_args) if args.draft else create(args, recipe_args)
    if args.json and result:
        print_json(**result)
    return 0


def usable_options(cli: Parser, args: argparse.Namespace) -> dict[str, Any]:
    """Return the options of the recipe, and refuse or drop the arguments that it has no use for."""
    recipe_args = checked_options(cli, args)
    if problem := drafting.unused_option(args, recipe_args):
        cli.error(problem)
    if descriptor_named(args.recipe).has_no_base:
        warn_ignored(args, f'with the recipe "{args.recipe}", which has no base model', "--base", "--revision")
        args.base = None
    elif args.base is None or Path(args.base).is_dir():
        warn_ignored(args, "unless --base names a model on the Hugging Face Hub", "--revision")
    if args.base is None:
        warn_ignored(args, "without a base model", "--upload-base", "--no-upload-base")
        args.upload_base = False
    return recipe_args


def checked_options(cli: Parser, args: argparse.Namespace) -> dict[str, Any]:
    """Return the options of the recipe, and move those of record-level privacy to `args.privacy`."""
    recipe_args = recipe_options(args)
    if args.public_examples and not descriptor_named(args.recipe).takes_public_examples:
        cli.error(f'--public-examples works only with the recipes "chat" and "text", not with "{args.recipe}"')
    if "public_examples" in recipe_args and descriptor_named(args.recipe).trainer:
        cli.error("public examples cannot be set with --option; use --public-examples FILE")
    if "answers" in recipe_args and descriptor_named(args.recipe).trainer:
        cli.error("answers cannot be set with --option; use --answer KEY=VALUE")
    args.privacy = recipe_args.pop("privacy", None)
    if args.privacy is not None and not (args.epsilon and isinstance(args.privacy, dict)):
        example = '{"trains": "adapter"}' if descriptor_named(args.recipe).generates_text else '{"delta": 1e-7}'
        cli.error(f"--option privacy needs {'' if args.epsilon else '--epsilon and '}a JSON object, such as {example}")
    check_privacy_option(args.recipe, args.privacy or {}, bool(args.public_examples))
    return recipe_args


def recipe_options(args: argparse.Namespace) -> dict[str, Any]:
    # Parsing reads files and warns of repeated keys, so it happens once.
    if args.parsed_options is None:
        args.parsed_options = pairs("--option", args.option)
    values = dict(args.parsed_options)
    if not TrainingSpec.parse({"recipe": args.recipe}).is_custom:
        values = system_as_text(values, args.option)
    for name in ("target", "group", "time", "exposure"):
        if (value := getattr(args, name)) is not None and values.setdefault(name, value) != value:
            raise FederatedError(f'--{name} "{value}" conflicts with --option {name}="{values[name]}"')
    for name in ("workload", "recipe", "base", "revision", "config", "epsilon"):
        if name in values:
            raise FederatedError(
                f'"{name}" is not a recipe option and cannot be set with --option; see fed workload create --help'
            )
    return with_plain_group(values)


def system_as_text(values: dict[str, Any], options: list[str]) -> dict[str, Any]:
    """Keep a system message as it was typed, even if it has commas or looks like JSON."""
    if isinstance(values.get("system", ""), str):
        return values
    return {**values, "system": dict(option.split("=", 1) for option in options)["system"]}


def create(args: argparse.Namespace, recipe_args: dict[str, Any]) -> dict[str, Any] | None:
    config = read_config(args.config)
    # Connect first, so that a connection error does not discard the user's edits to a draft.
    coordinator = coordinator_of(args)
    if (accepted := accepted_workload(coordinator, args, recipe_args, config)) is None:
        print_wrapped("No workload was created.")
        return None
    version = publish_workload(Creator(coordinator), accepted)
    number = coordinator.workload_id(args.name)
    purpose.apply(coordinator, number, args)
    if args.epsilon and not accepted.recipe.training["options"].get("group"):
        print_wrapped(
            "Epsilon protects each example separately. If a person can have several, use a workload with --group."
        )
    print_wrapped(
        f'Workload "{args.name}" (ID {number}) now has version {version.number}.'
        f" To invite a site: fed workload invite {shell_words(args.name)} SITE"
    )
    if args.upload_base:
        upload(coordinator, args.name, is_confirmed=False)
    elif args.base is not None and not args.no_upload_base and not upload_by_default(coordinator, number):
        print_wrapped(
            f"To let sites get the base model from the coordinator: fed workload upload-base {shell_words(args.name)}"
        )
    return {"workload_id": number, "workload": args.name, "version": version.number}


def accepted_workload(
    coordinator: Coordinator, args: argparse.Namespace, options: dict[str, Any], config: dict[str, Any]
) -> NewWorkload | None:
    """Let the user review the draft and the public examples, and return None if either is declined."""
    from ..recipes.creation import creation_notes

    # Refuse a trained workload before the user has reviewed a draft for it.
    untrained_workload(coordinator, args.name)
    if (drafted := drafting.with_draft(args, options) if args.like else Drafted(options, [])) is None:
        return None
    draft, review = draft_of(args, drafted, config), partial(public_examples.confirmed, args)
    try:
        workload = define_workload(coordinator, args.name, draft, review)
    except public_examples.NotConfirmed:
        return None
    # The notes come before the base is loaded, which can take long or exhaust the memory.
    say(*(note for note in creation_notes(workload.recipe) if note not in drafted.notes))
    return workload


def draft_of(args: argparse.Namespace, drafted: Drafted, config: dict[str, Any]) -> WorkloadDraft:
    return WorkloadDraft(
        recipe=args.recipe,
        options=drafted.options,
        base=args.base,
        revision=args.revision,
        config=config,
        epsilon=args.epsilon,
        privacy=args.privacy,
        public_examples=args.public_examples,
        answer=drafted.answer,
    )
