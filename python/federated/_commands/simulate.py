"""fed simulate: shows on one machine whether federation would pay on a user's own data."""

from __future__ import annotations

import argparse
import itertools
import json
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

from .._client.versions import Version
from .._data.identifiers import Detector
from .._data.mapping import as_answers, parse_maps
from .._data.sheet import Sheet
from .._data.summary import by_cause
from .._study import partition, reading
from .._study.consortium import Consortium
from .._text import say, shell_words
from .._training import Input, descriptor_named
from ..errors import FederatedError
from ..recipes import recipe_class, recipe_of
from . import ask, drafting, join, workload
from .config import add_config, read_config
from .connection import settle
from .options import Parser, given_options

WORKLOAD = "study"
# A regression stops by itself when it has converged.
ROUNDS, CHAT_ROUNDS, REGRESSION_ROUNDS = 10, 3, 25
MASK_LISTS = ("--mask-pattern", "--keep")
CELL_BOUNDS = ("--min-class-rows", "--min-rows-per-term")


def parser() -> Parser:
    purpose = "Trains with simulated sites on this machine, and compares that with each site alone and all data pooled."
    cli = Parser("simulate", purpose, ["DATA... [OPTION]..."])
    add = cli.add_argument
    add("data", metavar="DATA", type=Path, nargs="+", help="a file or folder for each site, unless --by or --sites")
    add("--by", metavar="COLUMN", help="make a site of each value of this column")
    add("--sites", metavar="N", type=join.epochs, help="divide the rows at random among N sites")
    add("--out", metavar="DIR", type=Path, help="new folder for the model and the report (default: simulation)")
    add("--rounds", metavar="N", type=join.epochs, help=f"number of rounds (default: {ROUNDS}; chat: {CHAT_ROUNDS})")
    add("--compare", choices=("yes", "no"), metavar="yes|no", help="with no, train on all rows and compare nothing")
    add_config(cli, "session config")
    for name in CELL_BOUNDS:
        add(name, metavar="N", type=join.row_count, help="regression: the sites' bound, as for fed join (default: 3)")
    join.add_mask_lists(add)
    add("--recipe", default="table", help="table (the default), regression, text, image, chat, or MODULE:CLASS")
    workload.add_recipe_options(cli)
    drafting.add_options(cli)
    cli.set_defaults(name=WORKLOAD, draft=None, yes=False)
    return cli


def command(arguments: list[str]) -> int:
    args = parse(parser(), arguments)
    config = read_config(args.config)
    with ExitStack() as stack:
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:
                stack.callback(signal.signal, number, signal.signal(number, signal.default_int_handler))
        out = claim_folder(args.out, stack)
        sites = read_sites(args)
        simulate(args, sites, config, out, Consortium(stack, WORKLOAD))
    if args.descriptor.is_exact:
        say("")
        ask.command([str(out.absolute()), "--coefficients"])
    say(*next_steps(args, config, out, list(sites)))
    return 0


def parse(cli: Parser, arguments: list[str]) -> argparse.Namespace:
    args: argparse.Namespace = cli.parse_args(arguments)
    args.descriptor = recipe = descriptor_named(args.recipe, args.recipe_revision)
    if args.by and args.sites:
        cli.error("--by cannot be used with --sites")
    if args.sites and not 2 <= args.sites <= partition.MAX_SITES:
        cli.error(f"--sites must be between 2 and {partition.MAX_SITES}, but is {args.sites}")
    if len(args.data) == 1 and not (args.by or args.sites):
        cli.error("one file or folder is one site; add --by COLUMN or --sites N, or give one for each site")
    if len({path.resolve() for path in args.data}) < len(args.data):
        cli.error("a file or folder is given twice")
    if (bounds := given_options(args, *CELL_BOUNDS)) and not recipe.is_exact:
        cli.error(f"{bounds[0]} needs --recipe regression")
    if args.compare == "yes" and recipe.is_exact:
        cli.error("--compare yes does not apply to a regression, whose result equals that of the pooled data")
    if recipe.can_mask and not any(option.startswith(("mask=", "redact=")) for option in args.option):
        args.option.append("mask=true")
    args.options = workload.checked_options(cli, args)
    masks = recipe.can_mask and (args.options.get("mask") or args.options.get("redact"))
    if given_options(args, *MASK_LISTS) and not masks:
        cli.error("--redact-pattern and --keep need --recipe chat, with --option redact=true")
    if recipe.is_tabular and "target" not in args.options:
        cli.error("name the column to predict with --target COLUMN, or choose --recipe text, image or chat")
    if recipe.generates_text:
        args.answer += [f"{key}={text}" for key, text in as_answers(parse_maps(args.map)).items()]
        args.map = []
    args.drafts = recipe.has_predictor and not args.options.keys() & {"columns", "labels"}
    # Here --answer and --columns describe the data, with or without a draft.
    own: dict[str, Any] = {"like": args.like or args.drafts or None, "answer": []}
    own |= {"columns": None} if recipe.is_tabular else {}
    if problem := drafting.unused_option(changed(args, **own), args.options):
        cli.error(problem)
    args.rounds = args.rounds or (
        REGRESSION_ROUNDS if recipe.is_exact else CHAT_ROUNDS if recipe.generates_text else ROUNDS
    )
    return args


def changed(args: argparse.Namespace, **changes: Any) -> argparse.Namespace:
    return argparse.Namespace(**vars(args) | changes)


def claim_folder(given: Path | None, stack: ExitStack) -> Path:
    """Create the folder before any work is done. It is removed again if it stays empty."""

    def remove_if_empty() -> None:
        with suppress(OSError):
            out.rmdir()

    numbered = (Path(f"simulation-{number}" if number > 1 else "simulation") for number in itertools.count(1))
    out = given or next(path for path in numbered if not os.path.lexists(path))
    if not out.exists():
        out.mkdir(parents=True)
        stack.callback(remove_if_empty)
    refuse_used(out)
    return out


def refuse_used(out: Path) -> None:
    if not out.is_dir() or any(out.iterdir()):
        raise FederatedError(f'--out "{out}" already exists and is not an empty folder; choose a new one')


def read_sites(args: argparse.Namespace) -> partition.Sites:
    kind, options = args.descriptor.input, args.options
    wanted = [str(options["target"])] if kind is Input.ROWS else recipe_class(args.recipe).columns
    names = [name.strip() for name in args.columns.split(",")] if args.columns else []
    sheets = [drafting.answering(args, partial(reading.read_rows, path, kind, wanted, names)) for path in args.data]
    for path, sheet in zip(args.data, sheets, strict=True):
        causes = by_cause((row.line, reason) for row, reason in sheet.rejected)
        say(*(f"{path}: {note}" for note in [*sheet.notes, *(f"left out: {cause}" for cause in causes[:5])]))
    if "group" not in options and args.descriptor.trainer and (person := reading.repeated_person(sheets)):
        say(f'"{person}" repeats, so it is used as --group. To prevent that, add --group "".')
        args.group = options["group"] = person
    sites = partition.by_column(partition.pooled(sheets), args.by) if args.by else partition.by_file(args.data, sheets)
    if kind is Input.CONVERSATIONS:
        sites = {name: whole_conversations(args, sheet) for name, sheet in sites.items()}
        for key, reason in next((sheet.refusals for sheet in sites.values()), {}).items():
            if all(key in sheet.refusals for sheet in sites.values()):
                raise FederatedError(reason)
    if args.sites:
        sites = partition.at_random(partition.pooled(list(sites.values())), args.sites, options.get("group"))
    return partition.usable_sites(sites)


def whole_conversations(args: argparse.Namespace, sheet: Sheet) -> Sheet:
    def convert(answers: dict[str, str]) -> Sheet:
        sheet.answers = {**sheet.answers, **answers}
        return reading.with_whole_conversations(sheet, args.options.get("group"))

    return drafting.answering(changed(args, answer=[]), convert)


def create_workload(args: argparse.Namespace, sites: partition.Sites, consortium: Consortium) -> Version:
    """Draft from --like, or else from the rows that the sites train on."""
    options, sample = args.options, args
    if args.drafts and not args.like:
        file, answers = partition.write_part(partition.pooled(list(sites.values())), consortium.folder, "sample")
        sample = changed(sample, like=file, columns=None, answer=[f"{key}={text}" for key, text in answers.items()])
    if args.drafts:
        options, notes = drafting.unreviewed(sample, options)
        say(*notes)
    return workload.create_version(consortium.server, args, options, {})


def simulate(
    args: argparse.Namespace, sites: partition.Sites, config: dict[str, Any], out: Path, consortium: Consortium
) -> None:
    # PyTorch takes seconds to load, and --help does without it.
    from .._study.study import Study, held_out_metrics, save_comparison, save_model
    from ..recipes import Recipe

    has_losses = recipe_class(args.recipe).example_losses is not Recipe.example_losses
    compares = args.compare != "no" and has_losses and not args.descriptor.is_exact
    sites, tests = partition.set_aside(sites, args.options.get("group")) if compares else (sites, [])
    training = create_workload(args, sites, consortium).training
    recipe = recipe_of({key: value for key, value in training.items() if key != "privacy"})
    bounds = [3 if bound is None else bound for bound in (args.min_class_rows, args.min_rows_per_term)]
    recipe._small_cells = bounds[0], bounds[1]
    recipe._detector = Detector(args.mask_pattern or (), args.keep or (), recipe._redacts)
    study = Study(WORKLOAD, recipe, consortium.folder, partial(settle, confirms=True))
    say(f"Starting {len(sites)} sites:")
    for name, sheet in sites.items():
        study.add_site(name, sheet)
    if tests:
        study.add_test(tests)
    consortium.join(study.join_arguments(site_options(args)))
    say("Training together:")
    consortium.follow(run := consortium.start(args.rounds, config))
    refuse_used(out)
    save_model(version := run.best(), out)
    is_noisy = bool(args.epsilon or run.document["config"].get("dp_sigma"))
    if tests:
        say("Training for the comparison:")
        # With epsilon, the session's settings suit only clipped and noisy gradients.
        local = dict(type(recipe).config) if args.epsilon else config
        comparison = study.compare(version, args.rounds, local)
        save_comparison(comparison, out, is_noisy)
        if not is_noisy and version.facts["version_id"] == run.last().facts["version_id"]:
            say(f"The model is from the last round, so --rounds {2 * args.rounds} may give a better one.")
    elif not args.descriptor.is_exact:
        say("", *held_out_metrics(run, version))


def repeated(args: argparse.Namespace, *names: str) -> list[str]:
    """Return those of the options that the user has given, as arguments for another command."""
    values = {name: getattr(args, name[2:].replace("-", "_")) for name in given_options(args, *names)}
    lists = {name: value if isinstance(value, list) else [value] for name, value in values.items()}
    return [word for name, own in lists.items() for value in own for word in (name, str(value))]


def site_options(args: argparse.Namespace) -> list[str]:
    return repeated(args, *CELL_BOUNDS, *MASK_LISTS, *["--recipe"] * (not args.descriptor.trainer))


def next_steps(args: argparse.Namespace, config: dict[str, Any], out: Path, sites: list[str]) -> Iterator[str]:
    create = repeated(args, "--recipe", "--recipe-revision", "--base", "--revision", "--option", "--group", "--epsilon")
    create += repeated(args, "--target", "--time", "--exposure")
    if args.drafts:
        # Epsilon does not protect what is drafted from a sample.
        create += ["--like", str(args.like or ("PUBLIC_SAMPLE" if args.epsilon else args.data[0]))]
        create += repeated(args, "--columns", "--map", "--missing", "--ignore", "--answer")
        create += ["--ignore", args.by] if args.by and args.descriptor.is_tabular and not args.like else []
    joining = site_options(args) + repeated(args, *["--answer"] * args.descriptor.generates_text)
    questions = {Input.ROWS: "--file NEW.csv", Input.IMAGES: "FOLDER"}
    settings = shell_words(json.dumps({"min_participants": len(sites), **config}))
    yield ""
    yield f"The model and report.html are in {out} (simulated: no privacy guarantee)."
    if args.descriptor.trainer:
        yield f"""  fed ask {shell_words(f"{out}/")} {questions.get(args.descriptor.input, "'TEXT'")}"""
    yield "To do this with real sites:"
    yield "  fed serve trial/ --listen 0.0.0.0    # and in another terminal:"
    yield f"  fed workload create {WORKLOAD} {shell_words(*create)}"
    yield f"  fed workload invite {WORKLOAD} {shell_words(sites[0])}    # for each site, which then runs:"
    yield f"  {shell_words('fed', 'join', 'HOST:7432', 'FILE', *joining)}"
    if config.get("secure_aggregation"):
        yield f"  fed keys {shell_words(sites[0])}    # at each site, when all have joined"
    yield f"  fed session start --workload {WORKLOAD} --rounds {args.rounds} --config {settings} --watch"
