"""fed model validate: estimates how well a model does on new rows and at new sites."""

from __future__ import annotations

import argparse
import json
import sys
import warnings
from collections.abc import Mapping
from typing import Any

from .._client.stored_versions import named_version
from .._client.validation import Validation
from .._util.tables import Table, table_rows
from .._util.text import one_line, print_wrapped, say, shell_words
from ..errors import FederatedError
from .config import add_config, read_config
from .connection import coordinator_of, parser, print_json
from .options import Parser, ask_yes_or_no, given_options

FORMS = [f"WORKLOAD {way} [OPTION]..." for way in ("--leave-one-site-out", "--folds K", "--at SITE")]


def parse(arguments: list[str]) -> argparse.Namespace:
    cli = parser("model validate", "Estimates how well a model does on new rows and at new sites.", *FORMS)
    add = cli.add_argument
    add("workload", metavar="WORKLOAD")
    add("--leave-one-site-out", action="store_true", help="repeat the training without each site, and evaluate there")
    add("--folds", metavar="K", type=int, help="cross-validate on 2 to 20 folds of every site's rows")
    add("--at", metavar="SITE", action="append", default=[], help="evaluate at this site without training; repeatable")
    add("--version", metavar="N", type=int, help="version to validate (default: the current one)")
    add("--rounds", metavar="N", type=int, help="rounds of each training (default: as planned for the version)")
    add("--start", metavar="N", type=int, help="imported version that has seen no site's rows (default: 1)")
    add_config(cli, "config keys to override, such as islands=A,B")
    add("--again", action="store_true", help="repeat a finished cross-validation, for example on new data")
    add("--dry-run", action="store_true", help="only say how many sessions and credits are needed")
    add("--yes", action="store_true", help="spend credits without being asked")
    args: argparse.Namespace = cli.parse_args(arguments)
    args.config = overrides(cli, args.config)
    if len(given_options(args, "--leave-one-site-out", "--folds", "--at")) != 1:
        cli.error("give exactly one of --leave-one-site-out, --folds and --at")
    for name, low, high in (("folds", 2, 20), ("rounds", 1, 1_000_000), ("start", 1, 999_999_999)):
        if (value := getattr(args, name)) is not None and not low <= value <= high:
            cli.error(f"--{name} must be between {low} and {high:,}, but is {value}")
    if args.at and (unused := given_options(args, "--rounds", "--start", "--again")):
        cli.error(f"{unused[0]} cannot be used with --at, which trains nothing")
    return args


def overrides(cli: Parser, settings: list[str]) -> dict[str, Any]:
    try:
        config = read_config(settings)
    except FederatedError as error:
        cli.error(str(error))
    if not isinstance(islands := config.get("islands", []), list):
        cli.error(f"--config islands must be a list, such as north,south, but is {json.dumps(islands)}")
    return config


def progress(text: str) -> None:
    print_wrapped(one_line(text), file=sys.stderr, flush=True)


def show(estimate: Mapping[str, Any]) -> None:
    header, *rows = estimate["table"]
    say(f"{estimate['title']}: {estimate['summary']}.", estimate["method"])
    # The report has the other columns.
    shown = sorted(header, key=lambda name: name not in ("site", "rows", "AUC", "observed/expected"))[:6]
    notes = [note for note in estimate["notes"] if "skill" in shown or not note.startswith("Skill ")]
    table = Table({name: row[header.index(name)] for name in shown} for row in rows)
    say("", *table_rows(table), "", *notes)


def command(arguments: list[str]) -> int:
    with warnings.catch_warnings():
        # The coordinator's warnings would otherwise be printed with a line of psycopg's source.
        warnings.showwarning = lambda message, *_, **__: progress(f"fed: warning: {message}")
        return validate(parse(arguments))


def announce(validation: Validation) -> tuple[int, float]:
    """Print and return the sessions and credits that are needed."""
    (sessions, credits), number = validation.needs(), validation.version.number
    needed = f"{sessions} {'more ' * (sessions < len(validation.steps))}session{'s' * (sessions != 1)}"
    cost = f" and up to {credits:,.12g} credits" if credits else ""
    status = f"needs {needed}{cost}" if sessions else "is already under way"
    progress(f"Validating version {number} {status}. The current version does not change.")
    if changed := validation.remark("changed"):
        progress(f"The report will not quote this run, because the version's training differs in: {changed}.")
    if departed := validation.remark("departed"):
        progress(f"These sites trained the version and have left, so it is validated without them: {departed}.")
    return sessions, credits


def validate(args: argparse.Namespace) -> int:
    version = named_version(coordinator_of(args), args.workload, args.version)
    validation = Validation(version, args.config, args.again)
    if args.at:
        validation.plan_evaluation(args.at)
    else:
        validation.plan_cross_validation(args.folds, args.rounds, args.start)
    if finished := None if args.again else validation.finished:
        progress(f"{finished['title']} already finished on {finished['at']:.10}. To repeat it, add --again.")
    sessions, credits = (0, 0.0) if finished else announce(validation)
    if args.dry_run:
        if args.json:
            print_json(sessions=sessions, credits=credits)
        return 0
    if credits and not args.yes and not (sys.stdin.isatty() and ask_yes_or_no("Start?")):
        raise FederatedError("nothing was started; add --yes to spend these credits")
    try:
        total = len(validation.steps)
        estimate = finished or validation.run(lambda number, step: progress(f"{number}/{total} {step}"))
    except KeyboardInterrupt:
        how = "without --again" if args.again else "again"
        progress(f"The validation continues on the coordinator. Run the same command {how} to resume.")
        raise
    if args.json:
        print_json(**{key: value for key, value in estimate.items() if key != "plots"})
    else:
        show(estimate)
        say(f"Next: fed model report {shell_words(args.workload)} report.html --version {version.number}")
    return 0
