"""Finds the ways in which a site's ordinary use would weaken its split or its privacy without anybody noticing."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..._read.conversations.units import PERSON, PERSON_SPLIT
from ..._read.person_columns import may_name_persons, repeating_columns
from ..._read.sheet import FILTER, GROUP, NO_GROUP, Doubt, Question, Sheet
from ..._util.notes import NoteCode, coded
from ..._util.text import shell_words
from ...errors import FederatedError
from ..budget import ledger
from ..dataset import Reading, is_query
from ..settings import NewerSettings
from ..site import Site, all_sites, readable_sites
from ..status import State

if TYPE_CHECKING:
    from ...recipes import Examples
    from ...recipes.protocol import RecipeProtocol

# A new split costs a joined site all figures of its versions. So few repeated rows hardly bias those figures.
STRAY_SHARE = 0.01


def person_doubt(recipe: RecipeProtocol, sheet: Sheet, examples: Examples, has_epsilon: bool) -> Doubt | None:
    """Return the open question about an unused column that may identify persons with several rows."""
    if recipe.protects_persons:
        return None
    if has_epsilon:
        warn_of_unprotected_persons(sheet, examples)
    is_grouped = bool(sheet.found.get(GROUP)) or PERSON_SPLIT in sheet.layout
    if is_grouped or NO_GROUP in (sheet.answers.get(GROUP), sheet.answers.get(PERSON)):
        return None
    if not (found := repeating_columns(sheet, suspected_columns(sheet, examples, has_epsilon))):
        return None
    column = found[0]
    fact = f'"{column.name}" repeats, up to {column.most_rows:,} times'
    choices = [*(one.name for one in found), NO_GROUP]
    question = Question(GROUP, f"{fact}. Which column identifies a person?", choices)
    option, nobody = shell_words("--group", column.name), f"If it identifies nobody, add --group {NO_GROUP}."
    has_joined = recipe.site_context.layout is not None
    is_stray = has_joined and column.rows - column.persons < STRAY_SHARE * column.rows
    if has_epsilon:
        problem = (
            f"{fact}. If it identifies people, epsilon does not protect them, only single {units_of(examples)}:"
            f" ask the owner for a workload with --group, or accept that with {option}. {nobody}"
        )
        doubt = Doubt(question, problem, stops=not is_stray)
    elif column.is_certain and not is_stray:
        problem = f"{fact}, so all rows of a person would be either trained on or held out. {nobody}"
        return Doubt(question, problem, safe_answer=column.name)
    else:
        advice = f"If it identifies people, add {option}, or the model is evaluated on people it was trained on."
        doubt = Doubt(question, coded(NoteCode.SUGGESTED_GROUP, f"{fact}. {advice} {nobody}", column.name))
    sheet.warn(doubt.problem)
    return doubt


def suspected_columns(sheet: Sheet, examples: Examples, has_epsilon: bool) -> list[str]:
    """Return the unused columns that may identify persons. One that only filters or counts rows is unused."""
    sources = examples.sources
    used = {name for key, name in sheet.found.items() if not key.startswith(FILTER)} | {sources.conversation_key}
    unused = [name for name in sheet.columns if name not in used]
    if "role" in sheet.found:
        # In a message log, every column repeats within a conversation.
        unused = [name for name in unused if name in sources.customer_columns or name in sources.rows_per_person]
    likely = {*sources.customer_columns, *(sources.rows_per_person if has_epsilon else ())}
    return [name for name in unused if name in likely or may_name_persons(name)]


def warn_of_unprotected_persons(sheet: Sheet, examples: Examples) -> None:
    """Warn that epsilon does not cover the persons that the site has named, or that only a field identifies."""
    if group := sheet.found.get(GROUP):
        most_rows = {column.name: column.most_rows for column in repeating_columns(sheet, [group])}
    elif sheet.answers.get(GROUP) == NO_GROUP:
        return
    else:
        suspected = [] if PERSON_SPLIT in sheet.layout else suspected_columns(sheet, examples, has_epsilon=True)
        most_rows = {name: rows for name, rows in examples.sources.rows_per_person.items() if name not in suspected}
    for name, rows in most_rows.items():
        sheet.warn(
            f'"{name}" repeats, up to {rows:,} times. If it identifies people, epsilon does not protect them, only'
            f" single {units_of(examples)}. Ask the owner for a workload with --group."
        )


def units_of(examples: Examples) -> str:
    return "conversations" if examples.sources.conversation_key else "rows"


def has_same_data(site: Site, reading: Reading) -> bool:
    if site.settings.file == str(reading.file) and not is_query(reading.file):
        return True
    return any(line.get("sha256") == reading.digest for line in site.journal.events())


def voided_guarantees(site: Site, reading: Reading) -> Iterator[str]:
    """Warn if one workload of this user has epsilon and another has none."""
    try:
        others = readable_sites(lambda newer: newer.may_have_epsilon != site.settings.is_always_noisy)
    except NewerSettings:
        others = readable_sites()
        yield (
            "Warning: a newer fed has joined another workload from here, and only one of the two has an epsilon."
            " Its guarantee is void for anybody in both."
        )
    # Several Islands of one workload may run here, as in a trial.
    shares_data: dict[tuple[str, str], bool] = defaultdict(bool)
    for other in others:
        if other.name != site.name and other.settings.is_always_noisy != site.settings.is_always_noisy:
            pair = sorted((site.settings, other.settings), key=lambda one: one.is_always_noisy)
            shares_data[pair[0].workload, pair[1].workload] |= has_same_data(other, reading)
    for (plain, private), is_same in shares_data.items():
        overlap = "It uses the same data, so" if is_same else "For anybody in both,"
        yield (
            f'Warning: "{plain}" allows sessions without an epsilon. {overlap} any such session voids the guarantee of'
            f' "{private}".'
        )


def shared_budget(site: Site) -> Iterator[str]:
    """Warn if another Island of this user draws on the same epsilon in the same sessions."""
    own = site.settings
    has_budget = own.has_record_privacy or own.budget.max_epsilon or own.budget.session_epsilon
    epsilon = "the workload's epsilon" if own.has_record_privacy else "one --max-epsilon"
    for other in all_sites(own.workload) if has_budget and not own.tenants else ():
        if other.name == site.name or other.status.state is State.LEFT:
            continue
        datasets = {own.budget.dataset, other.settings.budget.dataset}
        if len(datasets) == 1 or "" in datasets:
            yield (
                f"Warning: {site.name} and {other.name} share {epsilon}, and both decline a session that"
                " it does not cover twice. If no person is in the data of both, stop each and name its data before"
                " they train: fed join --resume ISLAND --dataset NAME"
            )


def refuse_second_name(site: Site, reading: Reading) -> None:
    """Refuse a --dataset that would give the same data a second budget."""
    charged = {entry["dataset"] for entry in ledger.entries() + ledger.entries(ledger.session_path())}
    for other in readable_sites(lambda newer: newer.may_have_epsilon):
        name = other.settings.budget.dataset
        is_in_use = name not in ("", site.settings.budget.dataset) and (other.name != site.name or name in charged)
        if is_in_use and has_same_data(other, reading):
            raise FederatedError(
                f'{other.name} has the same data as the dataset "{name}", and a second name would double their privacy'
                f" budget. Use --dataset {shell_words(name)}, and raise its budget with --max-epsilon if you mean to"
            )
