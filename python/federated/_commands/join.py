"""fed join: takes part in a workload with data from a file, and no program of one's own."""

from __future__ import annotations

import argparse
import contextlib
import getpass
import os
import re
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from .._bases.loading import DEVICES
from .._client.connections.trial import is_trial
from .._client.connections.web import trusting
from .._read.sheet import GROUP
from .._site import lifecycle
from .._site.consent import policy
from .._site.invitation import locate
from .._site.joining.request import Approver, Request
from .._site.runner import AlreadyShown
from .._site.settings import RECORD_NOISE, SHARES
from .._site.site import open_site
from .._site.tenants.lifecycle import take_back
from .._util.text import WARNING_FILTER
from ..errors import FederatedError
from .connection import add_answers, add_maps, answers_of, settle, text_of
from .options import Parser, ask_yes_or_no, given_options, warn_ignored

FORMS = ("ADDRESS FILE [OPTION]...", "--resume ISLAND [FILE] [OPTION]...")
# All other options apply to the whole site.
TENANT_OPTIONS = ("--resume", "--tenant", "--dry-run", "--yes", "--accept-changes")
MODEL_FORMS = ("auto", "merged", "peft")


def make_parser() -> Parser:
    parser = Parser("join", "Takes part in federated learning with data that stay on this machine.", FORMS)
    add = parser.add_argument
    add(
        "coordinator",
        metavar="ADDRESS",
        nargs="?",
        help="the coordinator, such as fed.example.org, or HOST:PORT of fed serve",
    )
    add(
        "file",
        nargs="?",
        type=Path,
        help="CSV, Excel, JSON, JSON Lines, an SQL query (.sql), or a folder of images or texts",
    )
    add("--dry-run", "--rehearse", action="store_true", help="show what would be trained and sent, and exit")
    add("--report", metavar="FILE", type=report_file, help="with --dry-run: write a page on data protection, as HTML")
    add("--yes", action="store_true", help="consent without being asked; this answers no other question")
    add("--accept-changes", action="store_true", help="after joining: consent to any change without being asked")
    add("--background", action="store_true", help="run as a service that restarts after a reboot")
    add("--once", action="store_true", help="do the tasks that are due, install the current version, and exit")
    add_answers(parser)
    add_maps(parser, "replace values in your file, such as ill:WAHR=yes")
    add(
        "--group",
        metavar="COLUMN",
        help="column that identifies the patient or customer, so that their rows are not split up; or none",
    )
    add("--test", metavar="FILE", help="further labelled rows, which are only evaluated, and never trained on")
    add("--compare", choices=("yes", "no"), metavar="yes|no", help="also train alone, to show whether joining paid")
    add("--use", choices=("joint", "tuned"), metavar="joint|tuned", help="use the joint model, or tune it on your data")
    add("--install", choices=MODEL_FORMS, metavar="auto|merged|peft", help="the form of an installed chat model")
    add("--accept-version", metavar="N", type=version, help="install version N even if it is worse on your rows")
    add("--on-version", metavar="COMMAND", help="shell command to run after each installation and rollback")
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto (the default), cpu, cuda or mps; mps is untested")
    add("--share", metavar="LIST", type=shares, help=f"all (the default), none, or some of {','.join(SHARES)}")
    add("--validate-only", action="store_true", default=None, help="only evaluate finished models, and never train")
    add(
        "--no-validate-only", dest="validate_only", action="store_false", default=None, help="take part in training too"
    )
    add("--max-evaluations", metavar="N", type=epochs, help="validate at most N versions a year (default: 100)")
    add("--min-class-rows", metavar="N", type=row_count, help="regression: decline if a class is rarer (default: 3)")
    add("--min-rows-per-term", metavar="N", type=row_count, help="regression: decline with fewer rows (default: 3)")
    add("--adjust", choices=("yes", "no"), metavar="yes|no", help="regression: send the sums that adjust for site")
    add("--code-file", metavar="FILE", type=Path, help="file with the invitation code (default: ask for it)")
    add("--ca-file", metavar="FILE", type=Path, help="CA bundle for a private CA or a proxy that intercepts TLS")
    add("--max-epochs", metavar="N", type=epochs, help="decline sessions that ask for more local epochs per round")
    add(
        "--require",
        metavar="WHAT",
        action="append",
        choices=[*policy.PROTECTIONS, RECORD_NOISE, "none"],
        help="decline sessions that lack noise, record-noise or secure-aggregation; repeatable; none clears the list",
    )
    add(
        "--max-epsilon", metavar="E", type=epsilon, help="the total record-level epsilon of all workloads on these data"
    )
    add("--dataset", metavar="NAME", help="declare that workloads with another NAME use none of these people")
    add("--policy", metavar="FILE", type=Path, help='your own rules as JSON, such as {"min_cohort": 5}')
    add("--recipe", metavar="MODULE:CLASS", help="consent to a recipe that is not built in")
    add("--resume", metavar="ISLAND", help="restart an Island that has joined, optionally with a new FILE or options")
    add("--address", metavar="ADDRESS", help="with --resume: the coordinator's new address")
    add = parser.add_argument_group("For conversations (--redact also for the recipe text)").add_argument
    choice: dict[str, Any] = {"choices": ("yes", "no"), "metavar": "yes|no"}
    add("--redact", **choice, nargs="?", const="yes", help="keep identifiers and rare phrases out (default: yes)")
    add_mask_lists(add)
    add("--redact-tuning", **choice, help="with no, your tuned model also learns rare phrases (default: yes)")
    add("--mask", **choice, help="only replace identifiers, and learn rare phrases; prefer --redact")
    add("--system", metavar="TEXT", type=str.strip, help="your system message for training, fed ask and exports")
    add = parser.add_argument_group("For many tenants").add_argument
    add("--by", metavar="COLUMN", help="make an Island of each value of this column, such as tenant_id")
    add(
        "--tenant-list", metavar="FILE", help="file or query with the tenants that take part (default: all in the data)"
    )
    add("--tenant-role", metavar="ROLE", help="run each tenant's query as this role; {} stands for the tenant's ID")
    add("--tenant-setting", metavar="NAME", help="run each tenant's query with its ID in this setting")
    add("--tenant", metavar="ID", help="with --resume: take back a tenant that has opted out or needs new consent")
    return parser


def add_mask_lists(add: Callable[..., object]) -> None:
    add(
        "--redact-pattern",
        "--mask-pattern",
        dest="mask_pattern",
        metavar="REGEX",
        type=pattern,
        action="append",
        help="also redact what matches; repeatable",
    )
    add("--keep", metavar="TEXT", action="append", help="do not redact this, so that it reaches all sites; repeatable")


def pattern(text: str) -> str:
    try:
        return re.compile(text).pattern
    except re.error as error:
        raise argparse.ArgumentTypeError(f'"{text}" is not a regular expression: {error}') from None


def report_file(text: str) -> Path:
    # The ending also keeps a slip from overwriting the data.
    if (path := Path(text)).suffix.lower() != ".html" or not path.parent.is_dir():
        raise argparse.ArgumentTypeError(f'must end with .html and be in a folder that exists, but is "{text}"')
    return path


def epochs(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 10000:
        raise argparse.ArgumentTypeError(f'must be an integer between 1 and 10000, but is "{text}"')
    return int(text)


def version(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'must be the number of a version, but is "{text}"')
    return int(text)


def row_count(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f'must be an integer of at least 0, but is "{text}"')
    return int(text)


def shares(text: str) -> tuple[str, ...]:
    chosen = {"all": SHARES, "none": ()}.get(text, [word.strip() for word in text.split(",")])
    if not set(chosen) <= set(SHARES):
        raise argparse.ArgumentTypeError(f'must be all, none, or some of {",".join(SHARES)}, but is "{text}"')
    return tuple(what for what in SHARES if what in chosen)


def epsilon(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= 1000:
            return float(text)
    raise argparse.ArgumentTypeError(f'must be a number above 0 and at most 1000, but is "{text}"')


def command(arguments: list[str]) -> int:
    args = parse(make_parser(), arguments)
    if args.file is not None and not args.file.exists():
        # This comes before a code is typed and a model is downloaded.
        is_address = args.resume is not None and ":" in str(args.file)
        advice = ". To give the coordinator's new address, use --address" * is_address
        raise FederatedError(f'there is no file "{args.file}"{advice}')
    if args.test and not os.path.exists(args.test):
        raise FederatedError(f'there is no test file "{args.test}"')
    try:
        with WARNING_FILTER:
            take_part(args)
    except AlreadyShown as error:
        return error.exit_code
    return 0


def take_part(args: argparse.Namespace) -> None:
    if args.resume is None:
        code, url = read_code(args.code_file), locate(args.coordinator)
        lifecycle.join(url, code, request_of(args, url))
    elif args.tenant is None:
        lifecycle.resume(site := open_site(args.resume), request_of(args, site.settings.url))
    else:
        take_back(site := open_site(args.resume), args.tenant, request_of(args, site.settings.url))


def parse(parser: Parser, arguments: list[str]) -> argparse.Namespace:
    args: argparse.Namespace = parser.parse_args(arguments)
    if args.dry_run:
        warn_ignored(args, "in a dry run", "--background", "--once", "--yes", "--accept-changes")
    elif args.report:
        parser.error("--report needs --dry-run")
    if args.once:
        for name in given_options(args, "--background", "--by"):
            parser.error(f"--once cannot be used with {name}")
    if args.resume is not None:
        if args.file is not None or args.code_file is not None:
            parser.error(
                "--resume cannot be used with ADDRESS or --code-file; to use a new invitation, omit --resume."
                " If the coordinator has moved, use --address"
            )
        args.file = None if args.coordinator is None else Path(args.coordinator)
    elif args.coordinator is None or args.file is None:
        parser.error("ADDRESS and FILE are required")
    elif args.address is not None:
        parser.error("--address needs --resume")
    if args.tenant is not None:
        if args.resume is None:
            parser.error("--tenant needs --resume")
        for name in [*given_options(args, *options_of(args)), *["FILE"] * bool(args.file)]:
            if name not in TENANT_OPTIONS:
                parser.error(f"{name} applies to all tenants, and cannot be used with --tenant")
    return args


def options_of(args: argparse.Namespace) -> dict[str, Any]:
    return {
        f"--{name.replace('_', '-')}": value
        for name, value in vars(args).items()
        if name not in ("coordinator", "file")
    }


def request_of(args: argparse.Namespace, url: str) -> Request:
    if is_trial(url):
        warn_ignored(args, "with fed serve, which needs no certificate", "--ca-file")
    ca = text_of("--ca-file", args.ca_file) if args.ca_file and not is_trial(url) else None
    if ca is not None:
        # This refuses a file without certificates.
        trusting(args.ca_file)
    if "none" in (required := set(args.require or ())) and len(required) > 1:
        raise FederatedError("--require none cannot be combined with another --require")
    # Settings take the other options as they were parsed.
    paths = {"FILE": args.file, "--test": args.test, "--policy": args.policy, "--tenant-list": args.tenant_list}
    converted = {
        **{name: os.path.realpath(path) for name, path in paths.items() if path},
        "--require": args.require and tuple(sorted(required - {"none"})),
        "--adjust": args.adjust and args.adjust == "yes",
        "--redact": args.redact and args.redact == "yes",
        "--redact-tuning": args.redact_tuning and args.redact_tuning == "yes",
        "--mask": args.mask and args.mask == "yes",
        "--mask-pattern": args.mask_pattern and tuple(filter(None, args.mask_pattern)),
        "--keep": args.keep and tuple(filter(None, args.keep)),
        "DIRECTORY": args.on_version and os.getcwd(),
        "--compare": args.compare and args.compare == "yes",
    }
    return Request(
        options=options_of(args) | converted,
        answers=answers_of(args) | ({GROUP: args.group} if args.group else {}),
        ca=ca,
        approver=approver_of(args),
        settle=settle,
        confirm=partial(ask_yes_or_no, "Take part?"),
        recipe=args.recipe,
        address=args.address,
        background=args.background,
        once=args.once,
        report=args.report,
    )


def approver_of(args: argparse.Namespace) -> Approver:
    if args.dry_run:
        return Approver.DRY_RUN
    if args.accept_changes:
        return Approver.ACCEPT_CHANGES
    if args.yes:
        return Approver.YES
    return Approver.OWNER if sys.stdin.isatty() else Approver.NOBODY


def read_code(file: Path | None) -> str:
    """Read the invitation code. It is never an argument, which others on this machine could read."""
    if file is not None:
        code = text_of("--code-file", file)
    else:
        code = (
            getpass.getpass("Code from your invitation (not shown): ") if sys.stdin.isatty() else sys.stdin.readline()
        )
    if not code.strip():
        raise FederatedError("an invitation code is required: type it in a terminal, or pass a file with --code-file")
    return code.strip()
