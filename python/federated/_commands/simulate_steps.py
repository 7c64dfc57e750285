"""Writes the commands that fed simulate suggests: for a language model, and for real sites."""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .._util.text import command_line, shell_words
from .._workload.training import Input
from .options import given_options

WORKLOAD, SCHEMA = "study", "schema.json"
MASK_LISTS = ("--mask-pattern", "--keep")
CELL_BOUNDS = ("--min-class-rows", "--min-rows-per-term")
SERVE = command_line("fed", "serve", "trial/", "--listen", "0.0.0.0", comment="and in another terminal:")
# The default of federated_start_session().
ROUNDS = 10


def repeated(args: argparse.Namespace, *names: str) -> list[str]:
    """Return those of the options that the user has given, as arguments for another command."""
    values = {name: getattr(args, name[2:].replace("-", "_")) for name in given_options(args, *names)}
    lists = {name: value if isinstance(value, list) else [value] for name, value in values.items()}
    return [word for name, own in lists.items() for value in own for word in (name, str(value))]


def site_options(args: argparse.Namespace) -> list[str]:
    return repeated(args, *CELL_BOUNDS, *MASK_LISTS, *([] if args.descriptor.trainer else ["--recipe"]))


def next_steps(args: argparse.Namespace, config: dict[str, Any], out: Path, sites: list[str]) -> Iterator[str]:
    # A classifier's target has become an answer, from which no recipe follows.
    is_inferred = args.is_inferred and not args.descriptor.is_classifier
    create = [] if is_inferred else repeated(args, "--recipe")
    create += [] if args.has_default_base else repeated(args, "--base")
    create += repeated(args, "--revision", "--option", "--group", "--epsilon")
    create += repeated(args, "--target", "--time", "--exposure", "--public-examples")
    if args.drafts:
        # Epsilon does not protect what is drafted from a sample.
        create += ["--like", str(args.like or ("PUBLIC_SAMPLE" if args.epsilon else args.data[0]))]
        create += repeated(args, "--columns", "--map", "--missing", "--ignore", "--answer")
        create += ["--ignore", args.by] if args.by and not args.descriptor.is_classifier and not args.like else []
    create += ["--option", f"schema=@{out / SCHEMA}"] if args.drafted_schema else []
    creation = command_line("fed", "workload", "create", WORKLOAD, *create)
    joining = site_options(args) + repeated(args, "--redact")
    joining += repeated(args, "--answer") if args.descriptor.generates_text else []
    questions = {Input.ROWS: "--file NEW.csv", Input.IMAGES: "FOLDER"}
    if args.declares:
        questions[Input.CONVERSATIONS] = "--file NEW.csv"
    start = [] if args.rounds == ROUNDS else ["--rounds", str(args.rounds)]
    start += ["--config", json.dumps(config)] if config else []
    yield ""
    yield f"The model and report.html are in {out} (simulated: no privacy guarantee)."
    if args.descriptor.trainer:
        yield f"""  fed ask {shell_words(f"{out}/")} {questions.get(args.descriptor.input, "'TEXT'")}"""
    if args.declares:
        yield "After you have created the real workload (see below), invite its sites and start training:"
    else:
        yield from ("To do this with real sites:", SERVE, creation)
    yield command_line("fed", "workload", "invite", WORKLOAD, sites[0], comment="for each site, which then runs:")
    yield command_line("fed", "join", "HOST:7432", "FILE", *joining)
    if config.get("secure_aggregation"):
        yield command_line("fed", "keys", sites[0], comment="at each site, when all have joined")
    yield command_line("fed", "session", "start", "--workload", WORKLOAD, *start)
    if args.declares:
        review = f"Review {out / SCHEMA}, whose values every site will see. " if args.drafted_schema else ""
        yield from (f"{review}To create the real workload:", SERVE, creation)
