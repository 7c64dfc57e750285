"""fed simulate: shows on one machine whether federation would pay on a user's own data."""

from __future__ import annotations

import argparse
import importlib
import itertools
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._bases.loading import DEVICES, choose_device, device
from .._bases.memory import free_memory
from .._bases.shared import sharing_bases
from .._client.creation import define_workload, publish_workload
from .._client.session import Session
from .._client.stored_versions import StoredVersion
from .._local.fed_simulate import checks, notation, partition, reading
from .._local.fed_simulate.consortium import Consortium, say_round
from .._local.fed_simulate.forks import can_fork
from .._local.fed_simulate.notes import Notes
from .._local.fed_simulate.saving import ResultFolder
from .._local.fed_simulate.timeline import SAVING, SESSION, Timeline
from .._read.conversations.misreading import ADVICE, lost_indentation
from .._read.copies import restrict_copy
from .._read.parsing.mapping import as_answers, parse_maps
from .._read.sheet import GROUP, NO_GROUP, PERCENT, VALUES, WARNING, Question, Sheet, plain_name
from .._read.summary import by_cause
from .._site.consent import fields
from .._site.settings import Settings
from .._util.notes import NoteCode, coded
from .._util.text import first_sentence, say, shell_words
from .._workload.declaration import JSON, LABEL, TEXT, Declaration, input_names
from .._workload.schema.stored import indented, stored_text
from .._workload.training import Input, descriptor_named
from ..errors import FederatedError
from ..recipes import recipe_class, recipe_in
from ..recipes.context import SiteContext
from ..recipes.drafts import Drafted
from ..recipes.hooks import has_example_losses
from . import ask, drafting, join, public_examples, run, workload
from .config import add_config, read_config
from .connection import settle
from .drafting import changed, file_answers
from .options import Parser, given_options
from .simulate_steps import CELL_BOUNDS, MASK_LISTS, ROUNDS, SCHEMA, WORKLOAD, next_steps, site_options

if TYPE_CHECKING:
    from .._local.fed_simulate.language import LanguageStudy
    from .._local.fed_simulate.result import StudyResult
    from .._local.fed_simulate.study import Study

DRAFT = "columns.json"
# A regression stops by itself when it has converged.
REGRESSION_ROUNDS = 25
# Either key of a config turns noise on, and names a share of the privacy budget.
NOISE_KEYS = {"epsilon_budget", "dp_sigma"}
NO_TARGET = "name the column to predict with --target COLUMN, or choose --recipe text, image or chat"
# From this share of the rows on, copies get a warning beside the verdict.
MANY_COPIES = 0.02


def parser() -> Parser:
    purpose = "Trains with simulated sites on this machine, and compares that with each site alone and all data pooled."
    cli = Parser("simulate", purpose, ["DATA... [OPTION]..."])
    add = cli.add_argument
    add("data", metavar="DATA", type=Path, nargs="+", help="a file or folder for each site, unless --by or --sites")
    add("--by", metavar="COLUMN", help="make a site of each value of this column")
    add("--sites", metavar="N", type=join.epochs, help="divide the rows at random among N sites")
    add("--out", metavar="DIR", type=Path, help="new folder for the model and the report (default: simulation)")
    add("--rounds", metavar="N", type=join.epochs, help=f"number of rounds (default: {ROUNDS})")
    add("--compare", choices=("yes", "no"), metavar="yes|no", help="with no, train on all rows and compare nothing")
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto (the default), cpu, cuda or mps; mps is untested")
    add_config(cli, "session config")
    for name in CELL_BOUNDS:
        add(name, metavar="N", type=join.row_count, help="regression: the sites' bound, as for fed join (default: 3)")
    add("--redact", choices=("yes", "no"), metavar="yes|no", help="chat, text: whether sites redact (default: yes)")
    join.add_mask_lists(add)
    workload.add_recipe_options(cli)
    drafting.add_options(cli)
    cli.set_defaults(name=WORKLOAD, draft=None, yes=False, notes=Notes(), public=None, drafted_answer=None)
    cli.set_defaults(field_answers={}, site_answers={}, drafted_schema=None)
    return cli


def command(arguments: list[str]) -> int:
    args = parse(parser(), arguments)
    config = read_config(args.config)
    if args.epsilon and not config.keys() & NOISE_KEYS:
        # The simulated workload has no other session.
        config["epsilon_budget"] = args.epsilon
    say(*args.choices)
    if args.device:
        use_device(args.device)
    with ExitStack() as stack:
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:
                stack.callback(signal.signal, number, signal.signal(number, signal.default_int_handler))
        out = claim_folder(args.out, [*args.data, *filter(None, [args.like])], stack)
        sites = read_sites(args)
        with out.named_on_failure():
            is_compared = simulate(args, sites, config, out, Consortium(stack, WORKLOAD))
            if args.descriptor.is_exact:
                say("")
                ask.command([str(out.path.absolute()), "--coefficients"])
                say("", *no_verdict_lines(args))
    say(*([] if is_compared else map(first_sentence, args.notes.warnings)))
    say(*next_steps(args, config, out.path, list(sites)))
    return 0


def use_device(choice: str) -> None:
    """Choose the device of this process and of the sites, or refuse one that the machine lacks."""
    if choice == "cpu":
        # Once PyTorch has seen a GPU, the sites cannot be forks that share one copy of the base.
        os.environ["CUDA_VISIBLE_DEVICES"] = ""
    choose_device(choice)
    device()


def parse(cli: Parser, arguments: list[str]) -> argparse.Namespace:
    args: argparse.Namespace = cli.parse_args(arguments)
    if args.by and args.sites:
        cli.error("--by cannot be used with --sites")
    if args.sites and not 2 <= args.sites <= partition.MAX_SITES:
        cli.error(f"--sites must be between 2 and {partition.MAX_SITES}, but is {args.sites}")
    if len(args.data) == 1 and not (args.by or args.sites):
        cli.error("one file or folder is one site; add --by COLUMN or --sites N, or give one for each site")
    if len({path.resolve() for path in args.data}) < len(args.data):
        cli.error("a file or folder is given twice")
    choose_recipe(cli, args)
    args.descriptor = recipe = descriptor_named(args.recipe)
    if (bounds := given_options(args, *CELL_BOUNDS)) and not recipe.is_exact:
        cli.error(f"{bounds[0]} needs --recipe regression")
    if args.compare == "yes" and recipe.is_exact:
        cli.error("--compare yes does not apply to a regression, whose result equals that of the pooled data")
    args.declares = recipe.generates_text and "target" in workload.recipe_options(args)
    args.options = workload.checked_options(cli, args)
    check_redaction(cli, args)
    if recipe.is_tabular and "target" not in args.options:
        cli.error(NO_TARGET)
    if recipe.generates_text and not args.declares:
        args.answer += [f"{key}={text}" for key, text in as_answers(parse_maps(args.map)).items()]
        args.map = []
    if args.declares:
        set_aside_field_answers(args)
    args.drafts = args.declares or (recipe.has_predictor and not args.options.keys() & {"columns", "labels"})
    set_aside_site_answers(args)
    if recipe.is_tabular and not recipe.is_exact and args.drafts and args.base:
        cli.error('--base cannot be used with the recipe "table", which has no base model')
    # Here --answer and --columns describe the data, with or without a draft.
    own: dict[str, Any] = {"like": args.like or args.drafts or None, "answer": []}
    own |= {"columns": None} if recipe.is_tabular else {}
    if problem := drafting.unused_option(changed(args, **own), args.options):
        cli.error(problem)
    args.rounds = args.rounds or (REGRESSION_ROUNDS if recipe.is_exact else ROUNDS)
    return args


def check_redaction(cli: Parser, args: argparse.Namespace) -> None:
    if args.redact and not args.descriptor.can_redact:
        cli.error(f'--redact needs the recipe "chat" or "text", but the recipe is "{args.recipe}"')
    if (given := given_options(args, *MASK_LISTS)) and not args.descriptor.generates_text:
        name = given[0].replace("--mask-", "--redact-")
        cli.error(f'{name} needs the recipe "chat", but the recipe is "{args.recipe}"')
    if args.redact == "no" and args.options.get("redact"):
        cli.error("--redact no cannot be used with --option redact=true, which requires redaction")


def choose_recipe(cli: Parser, args: argparse.Namespace) -> None:
    options, sample = workload.recipe_options(args), args.like or args.data[0]
    if args.recipe is None and args.base is None and "target" not in options and not sample.is_dir():
        cli.error(NO_TARGET)
    ignored = args.ignore
    # The column that names the sites is no input.
    args.ignore = [*ignored, *filter(None, [args.by])]
    drafting.choose_recipe(args, options, sample)
    args.ignore = ignored if args.ignore else []


def set_aside_site_answers(args: argparse.Namespace) -> None:
    """Keep the answers that only a site's recipe understands from the readers and the draft."""
    own = [answer for answer in args.answer if answer.startswith((VALUES, PERCENT))]
    args.site_answers = dict(answer.partition("=")[::2] for answer in own)
    args.answer = [answer for answer in args.answer if answer not in own]
    if args.descriptor.trainer and args.options.get("group") == "":
        args.site_answers[GROUP] = NO_GROUP
    # A table's draft stores the replacements itself, and labels that are drafted from the sites' rows need none.
    if args.descriptor.has_predictor and (not args.drafts or (args.like and args.descriptor.is_classifier)):
        args.site_answers |= as_answers(parse_maps(args.map))
        args.map = []


def set_aside_field_answers(args: argparse.Namespace) -> None:
    """Keep the answers about fields from the readers, and from the commands for real sites, which answer themselves."""
    inputs = input_names(args.options["inputs"]) if "inputs" in args.options else ()
    task = Declaration(inputs, args.options["target"])
    own = [answer for answer in args.answer if fields.is_about_field(answer.partition("=")[0], task)]
    args.field_answers = dict(answer.partition("=")[::2] for answer in own)
    args.answer = [answer for answer in args.answer if answer not in own]


def claim_folder(given: Path | None, sources: list[Path], stack: ExitStack) -> ResultFolder:
    """Create the folder before any work is done. It is removed again if it stays empty."""

    def remove_if_empty() -> None:
        with suppress(OSError):
            out.rmdir()

    numbered = (Path(f"simulation-{number}" if number > 1 else "simulation") for number in itertools.count(1))
    out = given or next(path for path in numbered if not os.path.lexists(path))
    folder = ResultFolder(out)
    if out.exists():
        folder.refuse_used()
    else:
        stack.callback(remove_if_empty)
    # The report, the draft and the model all have values from the rows.
    restrict_copy(out, sources, is_folder=True)
    out.mkdir(parents=True, exist_ok=True)
    folder.check_writable()
    return folder


def read_sites(args: argparse.Namespace) -> partition.Sites:
    kind, options = args.descriptor.input, args.options
    wanted = [str(options["target"])] if kind is Input.ROWS else recipe_class(args.recipe).columns
    names = [name.strip() for name in args.columns.split(",")] if args.columns else []
    if args.declares:
        readers = [partial(reading.read_task_rows, path, options) for path in args.data]
    else:
        readers = [partial(reading.read_rows, path, kind, wanted, names) for path in args.data]
    sheets = [drafting.answering(file_answers(args, path), read) for path, read in zip(args.data, readers, strict=True)]
    for path, sheet in zip(args.data, sheets, strict=True):
        causes = by_cause((row.line, reason) for row, reason in sheet.rejected)
        say(*(f"{path}: {note}" for note in [*sheet.notes, *(f"left out: {cause}" for cause in causes[:5])]))
    if kind is Input.ROWS and len(sheets) > 1:
        notation.unify_notation(sheets)
    used = [*wanted, *input_names(options["inputs"])] if "inputs" in options and args.declares else wanted
    used = [column for name in (*used, options.get("target", "")) for column in sheets[0].matches(name)]
    if "group" not in options and args.descriptor.trainer and (person := reading.person_column(sheets, used)):
        sheets = [reading.with_person_column(sheet, person, used) for sheet in sheets]
        use_as_group(args, person)
    sites = partition.by_column(partition.pooled(sheets), args.by) if args.by else partition.by_file(args.data, sheets)
    if args.declares:
        keep_inputs_together(args, sites)
    elif kind is Input.CONVERSATIONS:
        # The sites' own files are written from these rows, and no longer show it.
        args.notes.say(f"{WARNING}{one} {ADVICE}" for sheet in sheets for one in lost_indentation(sheet, sheet.columns))
        sites = {name: whole_conversations(args, sheet) for name, sheet in sites.items()}
        for key, reason in next((sheet.refusals for sheet in sites.values()), {}).items():
            if all(key in sheet.refusals for sheet in sites.values()):
                raise FederatedError(reason)
    if kind is Input.ROWS:
        check_outcomes(args, sites)
        check_rows(args, list(sites.values()), sheets)
    if args.sites:
        sites = partition.at_random(partition.pooled(list(sites.values())), args.sites, options.get("group"))
    return partition.usable_sites(sites)


def use_as_group(args: argparse.Namespace, column: str) -> None:
    say(f'"{column}" repeats, so it is used as --group. To prevent that, add --group none.')
    args.group = args.options["group"] = column


def by_value(replacements: dict[str, str]) -> Iterator[tuple[str, list[str]]]:
    """Yield each new value with the old ones that it replaces."""
    for value in sorted(set(replacements.values())):
        yield value, [old for old, new in replacements.items() if new == value]


def check_outcomes(args: argparse.Namespace, sites: partition.Sites) -> None:
    """Merge the spellings of yes and no, and warn if the sites may record the outcome differently in other ways."""
    target, maps = str(args.options["target"]), parse_maps(args.map)
    known = {
        old: new for name, own in maps.items() if plain_name(name) == plain_name(target) for old, new in own.items()
    }
    outcomes = checks.outcomes_of(sites, target, known)
    if not (spellings := checks.truth_spellings(outcomes)):
        args.notes.say(checks.outcome_warnings(outcomes, target))
    elif args.drafts:
        column = next((name for name in maps if plain_name(name) == plain_name(target)), target)
        # A replacement is not replaced again.
        replaced = {old: spellings[new] for old, new in known.items() if new in spellings}
        args.map = [*args.map, *(f"{column}:{','.join(old)}={new}" for new, old in by_value(spellings | replaced))]
        merged = ", and ".join(f"{'/'.join(old)} as {new}" for new, old in by_value(spellings))
        say(f'The sites spell "{target}" differently, so this reads {merged}. To change that, add --map.')


def check_rows(args: argparse.Namespace, sheets: list[Sheet], files: list[Sheet]) -> None:
    """Keep copied rows and the rows of one person together, or warn that they may be on both sides of the split."""
    whole = partition.pooled(sheets)
    by, target = (whole.matches(str(name or "")) for name in (args.by, args.options["target"]))
    ignored = [column for name in args.ignore for column in whole.matches(name)]
    copies = checks.mark_copies(sheets, [name for name in whole.columns if name not in (*by, *ignored)], files)
    person = None if "group" in args.options else checks.repeated_identifier(sheets, by, [*target, ""][0])
    if person and person.is_certain:
        use_as_group(args, person.name)
    elif person:
        problem = f'"{person.name}" repeats like an identifier, so the figures may be too good'
        warning = f"{WARNING}{problem}. If it identifies people, add --group {shell_words(person.name)}"
        args.notes.say([coded(NoteCode.SUGGESTED_GROUP, warning, person.name)])
    if copies:
        problem = f"{copies:,} of {len(whole.rows):,} rows are copies of others, which can distort the figures"
        is_together = args.compare != "no" and not args.descriptor.is_exact and not args.options.get("group")
        remedy = "They stay on one side of the test split, but it is better to" if is_together else "It is best to"
        level = WARNING if copies >= MANY_COPIES * len(whole.rows) else ""
        args.notes.say([f"{level}{problem}. {remedy} remove them from the files."])


def keep_inputs_together(args: argparse.Namespace, sites: partition.Sites) -> None:
    """Settle the inputs of a declared task, so that no input is both trained and tested on."""
    from ..recipes.chat.draft import with_columns

    sample = partition.pooled(list(sites.values()))
    if args.like:
        sample = drafting.answering(
            file_answers(args, args.like), partial(reading.read_task_rows, args.like, args.options)
        )
    # The sites' rows no longer have the column of --by.
    args.ignore = [name for name in args.ignore if plain_name(name) != plain_name(args.by or "")]
    args.options = with_columns(sample, args.options, [*args.ignore, *sample.matches(args.by or "")])
    task = Declaration(tuple(args.options["inputs"]), args.options["target"], kind=TEXT)
    for sheet in sites.values():
        drafting.answering({}, partial(reading.identify_by_input, sheet, task))


def whole_conversations(args: argparse.Namespace, sheet: Sheet) -> Sheet:
    def convert(answers: dict[str, str]) -> Sheet:
        sheet.answers = {**sheet.answers, **answers}
        return reading.with_whole_conversations(sheet, args.options.get("group"))

    return drafting.answering({}, convert)


def with_sample(args: argparse.Namespace, sites: partition.Sites, folder: Path) -> argparse.Namespace:
    """Return the arguments of a draft. Without --like, it reads the rows of these sites."""
    if args.like:
        return args
    file, answers = partition.write_part(partition.pooled(list(sites.values())), folder, "sample")
    return changed(args, like=file, columns=None, answer=[f"{key}={text}" for key, text in answers.items()])


def draft_schema(args: argparse.Namespace, sites: partition.Sites, folder: Path) -> None:
    """Draft a schema for the real workload. The simulation does not use it, so the test rows may add their values."""
    # Epsilon would not protect the values that a schema lists.
    if "schema" in args.options or args.drafted_answer["kind"] == TEXT or (args.epsilon and not args.like):
        return
    sample = with_sample(args, sites, folder)
    offer = drafting.with_drafter(sample, lambda drafter: drafter.schema(args.options, [JSON, LABEL]))
    args.drafted_schema = offer.schema if offer and offer.fits_sample else None


def create_workload(args: argparse.Namespace, sites: partition.Sites, consortium: Consortium) -> StoredVersion:
    """Draft from --like, or else from the rows that the sites train on."""
    drafted = Drafted(args.options, [])
    if args.drafts:
        drafted = drafting.unreviewed(with_sample(args, sites, consortium.folder), args.options)
        notes, args.drafted_answer = drafted.notes, drafted.answer
        args.notes.say(notes if args.like else partition.with_source_lines(notes, partition.pooled([*sites.values()])))
        if not args.like:
            # The draft has seen all sites, so it lacks only keys that are rare among them.
            args.notes.ignored.add(NoteCode.UNKNOWN_KEYS)
        if notes and args.descriptor.is_tabular:
            say(f"To change the draft, edit {DRAFT} in the result's folder, and run again with --option columns=@FILE.")
    draft = workload.draft_of(args, drafted, {})
    # Nothing leaves this machine, so the public examples need no confirmation.
    new = define_workload(consortium.creator.coordinator, args.name, draft, partial(public_examples.described, args))
    args.public = new.public_examples
    return publish_workload(consortium.creator, new)


def redacts(args: argparse.Namespace, config: dict[str, Any]) -> bool:
    """Return whether the sites begin with redaction. As at a real site, noise for each record replaces it."""
    if args.redact or args.options.get("redact"):
        return bool(args.redact != "no")
    has_record_noise = args.epsilon or (config.get("dp_mode") == "record" and config.keys() & NOISE_KEYS)
    return args.descriptor.can_redact and not has_record_noise


def confirm_redaction(args: argparse.Namespace, study: Study) -> None:
    """Let the user decide if redaction would ruin a site's free text. One answer applies to all sites."""
    from .._protect.free_text.cost import CHOICES

    if args.redact or args.options.get("redact") or not (loss := study.costly_redaction()):
        return
    if not sys.stdin.isatty():
        raise FederatedError(f"{loss}. {' '.join(CHOICES)} Choose with --redact yes or --redact no")
    say(f"{WARNING}{loss}.", *(f"  {line}" for line in CHOICES))
    answers: dict[str, str] = {}
    settle(Question("redact", "Redact the sites' rows?", ["yes", "no"]), answers)
    args.redact = answers["redact"]
    if args.redact == "no":
        study.stop_redacting()


def freed_fields(args: argparse.Namespace, sites: partition.Sites, settings: Settings) -> list[str]:
    """Settle the proposed fields once, because one user has the rows of all sites."""
    if args.field_answers and not settings.redacts:
        raise FederatedError(f'--answer "{min(args.field_answers)}" needs redaction: add --redact yes')
    settings = fields.with_answers(settings, args.field_answers)
    if sys.stdin.isatty():
        settings = fields.ask_owner(settings, sites.values(), settle)
    for path in fields.unanswered(settings):
        say(f"The sites protect {path}. If it has no personal details, add {fields.freeing_option(path)}")
    if settings.freed_fields:
        say(f"The sites learn the copied values of these fields as they are: {', '.join(settings.freed_fields)}.")
    return settings.freed_fields


def prepare_study(
    args: argparse.Namespace, sites: partition.Sites, config: dict[str, Any], out: ResultFolder, consortium: Consortium
) -> Study:
    """Create the workload, and read the rows of the sites and of the test as the sites will."""
    # PyTorch takes seconds to load, and --help does without it.
    from .._local.fed_simulate.study import Study

    has_losses = has_example_losses(recipe_class(args.recipe))
    compares = args.compare != "no" and has_losses and not args.descriptor.is_exact
    whole = sites
    sites, tests = partition.set_aside(whole, args.options.get("group")) if compares else (whole, {})
    first = create_workload(args, sites, consortium)
    out.check_room(first)
    if args.declares:
        draft_schema(args, whole, consortium.folder)
    context = site_context(args, sites, first.training, redacts(args, config))
    recipe = recipe_in(context, {key: value for key, value in first.training.items() if key != "privacy"})
    study = Study(WORKLOAD, recipe, consortium.folder, settle, args.notes)
    study.answers, study.has_epsilon = args.site_answers, args.epsilon is not None
    if args.public:
        # A classifier has other layers without noise, and its start is quick to compute again.
        study.load_start = args.public.train if args.descriptor.is_classifier else first.load
    say(f"Starting {len(sites)} sites:")
    for name, sheet in sites.items():
        study.add_site(name, sheet)
    if args.descriptor.generates_text:
        confirm_redaction(args, study)
        say(*study.first_example())
    elif context.drops_rare_words:
        say("  The sites redact rare words, as real ones do. The baselines learn them, as --redact no would.")
    if tests:
        study.add_tests(tests)
    return study


def site_context(
    args: argparse.Namespace, sites: partition.Sites, training: dict[str, Any], is_redacted: bool
) -> SiteContext:
    settings = Settings(url="", workload=WORKLOAD, training=training, redact=is_redacted)
    if given_options(args, *MASK_LISTS) and not settings.masks:
        raise FederatedError("--redact-pattern and --keep need redaction: add --redact yes")
    per_class, per_term = (3 if bound is None else bound for bound in (args.min_class_rows, args.min_rows_per_term))
    return SiteContext(
        masks=settings.masks,
        redacts=settings.redacts,
        drops_rare_words=settings.drops_rare_words,
        freed_fields=frozenset(freed_fields(args, sites, settings)),
        small_cells=(per_class, per_term),
        mask_patterns=args.mask_pattern or (),
        keep=args.keep or (),
        public_answers=args.public.public_answers if args.public else (),
    )


def start_sites(args: argparse.Namespace, study: Study, consortium: Consortium) -> None:
    from .._local.fed_simulate.capacity import fit_together

    recipe, context = study.recipe, study.recipe.site_context
    if args.epsilon or not args.descriptor.is_tabular:
        # Otherwise each site's first optimizer would import it.
        importlib.import_module("torch._dynamo")
    if not fit_together(recipe, [one.examples for one in study.sites.values()], study.shares_base):
        say("The sites take turns, because their models do not fit in the memory together.")
        consortium.takes_turns = True
    if "base" in recipe.training:
        # Creating the workload has left a model on the device.
        free_memory()
    options = [*site_options(args), *(f"--answer={fields.PREFIX}{path}=no" for path in sorted(context.freed_fields))]
    if args.descriptor.can_redact:
        options.append(f"--redact={'yes' if context.redacts or context.drops_rare_words else 'no'}")
    consortium.join(study.join_arguments(options), run)


def simulate(
    args: argparse.Namespace, sites: partition.Sites, config: dict[str, Any], out: ResultFolder, consortium: Consortium
) -> bool:
    """Train, save the model and evaluate it. Return whether it was compared with baselines."""
    # A custom recipe may train the base itself.
    with sharing_bases() if args.descriptor.trainer and can_fork() else nullcontext():
        study = prepare_study(args, sites, config, out, consortium)
        start_sites(args, study, consortium)
        if args.descriptor.generates_text:
            from .._local.fed_simulate.language import LanguageStudy

            language = LanguageStudy(study, consortium.plan(args.rounds, config), args.rounds, consortium.takes_turns)
            timeline = language.state_cost()
    say("Training together:")
    if args.descriptor.generates_text:
        with timeline.shown():
            simulate_language(args, language, timeline, config, out, consortium)
    else:
        consortium.follow(session := consortium.start(args.rounds, config))
        save_result(args, study, session, out)
        compare_losses(args, study, session, config, out.path, consortium.settings_note, Timeline({}))
    return bool(study.tests)


def simulate_language(
    args: argparse.Namespace,
    language: LanguageStudy,
    timeline: Timeline,
    config: dict[str, Any],
    out: ResultFolder,
    consortium: Consortium,
) -> None:
    def on_round(number: int, rounds: int) -> None:
        timeline.begin(SESSION, number, rounds)
        if not sys.stderr.isatty():
            say_round(number, rounds)

    consortium.follow(session := consortium.start(args.rounds, config, is_noted=True), on_round)
    timeline.begin(SAVING)
    save_result(args, language.study, session, out)
    if language.questions:
        language.compare_answers(session, session.best(), timeline, out.path)
    else:
        compare_losses(args, language.study, session, config, out.path, consortium.settings_note, timeline)


def save_result(args: argparse.Namespace, study: Study, session: Session, out: ResultFolder) -> None:
    from .._local.fed_simulate.study import save_companions

    out.keep_weights(version := session.best())
    version.save(out.path, format="merged" if "base" in version.training else None)
    out.kept = out.path
    save_companions(version, out.path, with_report=not study.tests)
    if args.drafts and args.descriptor.is_tabular:
        (out.path / DRAFT).write_text(drafting.as_json(version.training["options"]["columns"]), "utf-8")
    if args.drafted_schema:
        (out.path / SCHEMA).write_text(indented(stored_text(args.drafted_schema)), "utf-8")
    if args.descriptor.generates_text and not args.declares:
        study.save_columns(out.path)
    if study.tests:
        say(f"The federated model is ready in {out.path}:")


def compare_losses(
    args: argparse.Namespace,
    study: Study,
    session: Session,
    config: dict[str, Any],
    out: Path,
    note: dict[str, Any],
    timeline: Timeline,
) -> None:
    """Compare with the baselines, or without test rows print the sites' own evaluation."""
    from .._evaluate.baselines import BaselinePlan
    from .._local.fed_simulate.comparing import ModelComparison
    from .._local.fed_simulate.loss_report import loss_page, loss_summary
    from .._local.fed_simulate.result import write_result
    from .._local.fed_simulate.study import held_out_metrics

    version = session.best()
    if study.tests:
        # With epsilon, the session's settings suit only clipped and noisy gradients.
        baseline_config = dict(study.recipe.config) if args.epsilon else {**note.get("chosen", {}), **config}
        comparison = ModelComparison(study.examples, study.tests, timeline=timeline)
        result = study.compare(comparison, version, BaselinePlan(args.rounds, baseline_config), args.rounds)
        notes = list(remedies(args, result, session, version))
        result = replace(result, warnings=study.notes.warnings, facts={"notes": notes})
        say(*loss_summary(result))
        write_result(result, loss_page(result), out)
    elif not args.descriptor.is_exact:
        say("", *held_out_metrics(session, version))


def remedies(args: argparse.Namespace, result: StudyResult, session: Session, version: StoredVersion) -> Iterator[str]:
    """Say what may give a better federated model."""
    from .._evaluate.comparison import POOLED
    from .._local.fed_simulate.loss_report import standing

    config, is_behind = session.document["config"], standing(result, POOLED) < 0
    if args.epsilon or config.get("dp_sigma"):
        yield "Only the federated model was trained with noise."
    elif is_behind:
        yield (
            f"Try --rounds {3 * args.rounds}. On tables whose sites lack whole classes, three times the rounds closed"
            " about half of this gap in loss, which was more than SCAFFOLD or FedProx did."
        )
    elif version.facts["version_id"] == session.last().facts["version_id"]:
        yield f"The model is from the last round, so --rounds {2 * args.rounds} may give a better one."


def no_verdict_lines(args: argparse.Namespace) -> Iterator[str]:
    """Say why a regression has no comparison by site, and how to get one where that is possible."""
    yield "There is no verdict by site: a regression is fitted to all rows, so none is left to test predictions on."
    yield "It equals the same fit to the pooled data, so a site's gain lies in the precision of these estimates."
    if args.time:
        yield "Only --recipe table compares predictions by site, and it cannot use censored times."
    elif not args.exposure:
        yield "To compare predictions by site, run again with --recipe table."
