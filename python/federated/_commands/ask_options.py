"""Parses and checks the arguments of fed ask."""

from __future__ import annotations

import argparse
from pathlib import Path

from .._bases.loading import DEVICES
from .._use.predictors.base import ALLOWANCES
from .._use.predictors.prompts import MAX_NEW_TOKENS
from .._use.predictors.schema_checks import require_positions
from .._use.scorecards.scorecard import BASE
from .._use.training_file import RECIPE
from .._util.text import warn
from ..errors import FederatedError
from .answer_files import STREAM, format_named_by, refuse_other_format
from .ask_models import Models
from .connection import add_answers, add_maps, parser
from .options import Parser, given_options, warn_ignored


def ask_parser() -> Parser:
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
    add("workload", metavar="WORKLOAD", help="a workload, a model's folder or a downloaded file")
    add("question", metavar="QUESTION", nargs="?")
    add("--file", type=Path, help="file with the questions, texts, rows or paths of images; - is standard input")
    add(
        "--out",
        type=Path,
        metavar="FILE",
        help="with --file or a folder: .csv, .jsonl, .xlsx or .parquet file (default: FILE-answers.csv)",
    )
    add(
        "--format",
        choices=("csv", "jsonl"),
        metavar="csv|jsonl",
        help="write columns whose names are the same for all versions (default with --file - or --out -: csv)",
    )
    add("--version", type=int, metavar="N", help="model version to ask (default: the current one)")
    add(
        "--compare",
        nargs="?",
        const=BASE,
        metavar="N",
        help="also ask the base model, or version N; at a site, the base, joint and tuned models",
    )
    add("--record", action="store_true", help="store the scores of --file with the versions on the coordinator")
    add("--positions", action="store_true", help="also give the place of each verbatim value in the input")
    add("--system", metavar="TEXT", help="system message of a chat model; it replaces those in the file")
    add("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    add(
        "--max-new-tokens",
        type=int,
        metavar="N",
        help=f"maximum length of an answer, in tokens (default {MAX_NEW_TOKENS}), or a declared task's max_length",
    )
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto, cpu, cuda or mps (default: as for fed join)")
    add("--tenant", metavar="ID", help="use the model that is tuned on this tenant's data")
    add("--fallback", action="store_true", help="use the joint model for a tenant that the site has not seen")
    add_answers(cli)
    add_prediction_options(cli)
    return cli


def add_prediction_options(cli: Parser) -> None:
    table = cli.add_argument_group("For the recipes table, text and image")
    table.add_argument(
        "--threshold",
        type=float,
        metavar="P",
        help="probability at or above which the positive class is predicted (default 0.5)",
    )
    table.add_argument(
        "--coefficients", action="store_true", help="print the coefficients of a linear model; --out saves them"
    )
    table.add_argument(
        "--allow",
        action="append",
        choices=ALLOWANCES,
        metavar="FAULT",
        help="predict despite absent-columns or wrong-units; repeatable",
    )
    add_maps(table, "replace values in the file, such as smoker:WAHR=yes")


def parse_arguments(arguments: list[str]) -> argparse.Namespace:
    cli = ask_parser()
    args: argparse.Namespace = cli.parse_args(arguments)
    if (args.question is not None) + (args.file is not None) + args.coefficients != 1:
        cli.error("exactly one of QUESTION, --file and --coefficients is required")
    if args.coefficients and args.out and args.compare:
        cli.error("--out holds the coefficients of one version, so it cannot be used with --compare")
    if args.coefficients and (unused := given_options(args, "--threshold", "--map", "--answer")):
        cli.error(f"{unused[0]} needs --file, and cannot be used with --coefficients")
    remote = given_options(args, "--dsn", "--url", "--compare", "--version")
    if args.compare == BASE:  # A site has the base itself.
        remote.remove("--compare")
    if args.tenant is not None and remote:
        cli.error(f"--tenant cannot be used with {remote[0]}, because a tuned model exists only at its site")
    if args.fallback and args.tenant is None:
        cli.error("--fallback needs --tenant")
    if args.record and args.file is None:
        cli.error("--record needs --file with the expected answers")
    if args.record and (changes := given_options(args, "--tenant", "--system", "--threshold")):
        cli.error(f"--record describes a version as it was trained, so it cannot be used with {changes[0]}")
    args.format = args.format or format_named_by(args.out)
    if args.file == STREAM and args.out and not args.json:
        refuse_other_format(args.out, args.format)
    if STREAM in (args.file, args.out):
        args.out, args.format = args.out or STREAM, args.format or ("jsonl" if args.json else "csv")
    if args.format and args.compare:
        cli.error(
            "--compare names its columns by version, so it cannot be used with --format, --file -, --out - or a .jsonl"
            " file"
        )
    return args


def check_options(args: argparse.Namespace, models: Models, has_file: bool) -> None:
    """Refuse the options that do not fit the model's recipe, and warn about those without an effect."""
    spec, folder = models.spec, models.folder
    recipe, is_table = spec.descriptor, spec.descriptor.is_tabular
    if args.positions:
        require_positions(spec.declaration, "--positions")
    if not has_file:
        unused = [] if args.coefficients else ["--out", "--format"]
        # A question may name a document, which needs an encoding.
        if not all(answer.startswith("encoding=") for answer in args.answer):
            unused.append("--answer")
        warn_ignored(args, "without --file", *unused, "--allow")
    elif not is_table:
        warn_ignored(args, "on a model that does not read columns", "--allow")
    if folder is not None and (folder / RECIPE).exists() and not (recipe.has_predictor or spec.declaration):
        raise FederatedError(
            f'"{folder / RECIPE}" does not describe a table, text or image model; copy the folder again'
        )
    if not is_table and (args.coefficients or (args.map and (recipe.has_predictor or not has_file))):
        raise FederatedError('--coefficients and --map need a workload that uses the "table" recipe')
    if not recipe.has_predictor:
        if args.threshold is not None:
            raise FederatedError('--threshold needs a workload that uses the "table", "text" or "image" recipe')
        if args.system is not None and spec.declaration and spec.declaration.system:
            warn("--system replaces the declared system message, so the model is not asked as it was trained")
        return
    if args.system is not None:
        raise FederatedError("--system needs a chat model")
    reason = f'on a model of the recipe "{spec.recipe}"'
    warn_ignored(args, reason, "--max-new-tokens")
    if is_table:
        warn_ignored(args, reason, "--device")
    if "base" not in models.training and not folder:
        warn_ignored(args, reason, "--base")
    if is_table and args.question is not None:
        raise FederatedError(f'"{args.workload}" is a table model and cannot answer a question; pass rows with --file')
