"""Finds the columns that show which conversations are those of one customer."""

from __future__ import annotations

import json
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace

from ...._read import Question, Sheet
from ...._read.conversations.id_columns import answered_column, column_named
from ...._read.conversations.origins import MIN_IDS
from ...._read.conversations.units import COUNTED, NONE, PERSON, PERSON_SPLIT, persons_in
from ...._read.example import Example
from ...._read.findings import Findings
from ...._read.person_columns import CATEGORY_ROWS, IdColumn, names_persons
from ...._read.sheet import GROUP
from ...._read.split import RowSources
from ...._util.text import shell_words, short_list
from ...context import SiteContext
from ...persons import person_key


def with_customers(
    sources: RowSources, context: SiteContext, sheet: Sheet, columns: Mapping[str, IdColumn], unused: list[IdColumn]
) -> tuple[RowSources, Findings]:
    """Add the persons behind the rows to their conversations."""
    findings = Findings()
    others = [one for one in unused if one.name != sources.conversation_key]
    if context.redacts:
        sources, findings = with_counted_columns(sources, sheet, columns, others, context.layout)
    customers = [one.name for one in others if one.names_customers and one.repeats]
    sizes = rows_per_person(sheet, columns, others)
    return replace(sources, customer_columns=customers, rows_per_person=sizes), findings


def listed_columns(sheet: Sheet, columns: Mapping[str, IdColumn]) -> list[IdColumn]:
    """Return the columns of an answer that lists several, or else none."""
    names = [] if sheet.answers[PERSON] in columns else persons_in(sheet.answers[PERSON])
    found = [column for name in names if (column := column_named(sheet, columns, name))]
    return found if len(found) == len(names) > 1 else []


def named_columns(sheet: Sheet, columns: Mapping[str, IdColumn]) -> list[IdColumn]:
    if sheet.answers.get(PERSON, NONE) == NONE:
        return []
    return listed_columns(sheet, columns) or [answered_column(sheet, columns, PERSON)]


def with_persons(
    examples: Mapping[int, Example],
    group: str | None,
    context: SiteContext,
    sheet: Sheet,
    columns: Mapping[str, IdColumn],
) -> tuple[dict[int, Example], Findings]:
    """Give each example its person. Without a group column, a person who was named at joining is also its key."""
    split = None if group is not None else split_column(sheet, columns, context.layout)
    column = columns.get(group) if group is not None else split or next(iter(answered_columns(sheet, columns)), None)
    found = dict(examples)
    for line, cell in column.cells.items() if column else ():
        if person := person_key(cell):
            found[line] = replace(found[line], person=person, key=[PERSON, person] if split else found[line].key)
    findings = Findings()
    if split:
        findings.layout[PERSON_SPLIT] = split.name
        findings.use(split.name)
    return found, findings


def split_column(sheet: Sheet, columns: Mapping[str, IdColumn], stored: Mapping[str, str] | None) -> IdColumn | None:
    """Return the column of the customers that are held out whole."""
    if stored is None:
        return next(iter(named_columns(sheet, columns)), None)
    return column_named(sheet, columns, stored[PERSON_SPLIT]) if PERSON_SPLIT in stored else None


def answered_columns(sheet: Sheet, columns: Mapping[str, IdColumn]) -> list[IdColumn]:
    """Return those of the site's columns of persons that the file has."""
    if sheet.answers.get(PERSON, NONE) == NONE:
        return []
    found = (*listed_columns(sheet, columns), column_named(sheet, columns, sheet.answers[PERSON]))
    return [column for column in found if column]


def with_counted_columns(
    sources: RowSources,
    sheet: Sheet,
    columns: Mapping[str, IdColumn],
    unused: Sequence[IdColumn],
    stored: Mapping[str, str] | None,
) -> tuple[RowSources, Findings]:
    """Add each row's value in the columns of which a frequent phrase needs several values."""
    named = [one for one in (*named_columns(sheet, columns), columns.get(sheet.found.get(GROUP, ""))) if one]
    earlier = json.loads((stored or {}).get(COUNTED, "[]"))
    if named or PERSON in sheet.answers:
        inferred = [one for one in unused if one.names_tickets and one.repeats_like_ids]
    else:
        # Later rows can add a column, but must not take one away.
        inferred = [one for one in unused if one.repeats_like_ids or one.name in earlier]
    if sheet.answers.get("conversation") == NONE:
        inferred = [one for one in inferred if not one.names_tickets]
    findings = Findings() if named or PERSON in sheet.answers else findings_on(inferred, unused)
    findings.use(*(one.name for one in (*named, *inferred)))
    counted = [values_of(one, one in named or one.is_filled or one.names_customers) for one in (*named, *inferred)]
    persons = [one for one in inferred if not one.names_tickets]
    # A restart with any option stores the columns too, so that alone does not show that the owner has seen them.
    certain = [one for one in persons if one.names_customers and (stored is None or one.name in earlier)]
    guessed = [one.name for one in persons if one not in certain]
    names = [one.name for one in persons]
    return replace(sources, counted=counted, inferred_persons=names, guessed_persons=guessed), findings


def rows_per_person(sheet: Sheet, columns: Mapping[str, IdColumn], unused: Sequence[IdColumn]) -> dict[str, int]:
    """Return the most rows of one value in the column that the site has named, or else in each likely one."""
    if PERSON in sheet.answers:
        likely = answered_columns(sheet, columns)
    else:
        likely = [one for one in unused if one.repeats_like_ids and not one.names_tickets]
    return {one.name: max(one.counts.values()) for one in likely if one.repeats}


def values_of(column: IdColumn, joins_missing: bool) -> dict[int, Hashable]:
    """Return each row's person. Rows that lack one may all be the same person's, unlike those without an order."""
    return {line: person_key(cell) or ("" if joins_missing else line) for line, cell in column.cells.items()}


def findings_on(counted: Sequence[IdColumn], unused: Sequence[IdColumn]) -> Findings:
    """Name the counted columns, and ask about those that could be either customers or a category."""
    findings = Findings()
    if names := [one.name for one in counted]:
        findings.layout[COUNTED] = json.dumps(names)
        findings.notes.append(
            f"For redaction, rows with the same {short_list(names, ' or ')} count as one person."
            f" To choose the column, add --answer {PERSON}=COLUMN or {PERSON}={NONE}."
        )
    has_customers = any(one.names_customers for one in counted)
    problems = {}
    for column in unused:
        if column.name in names:
            if not (column.names_customers or column.names_tickets or column.has_groups_below(CATEGORY_ROWS)):
                problems[column.name] = "If it is a category instead, its usual answers are not learned."
        elif not has_customers and column.repeats and (column.names_customers or len(column.counts) >= MIN_IDS):
            problems[column.name] = "It is not counted, so a phrase of one customer's tickets can be learned."
    question = Question(PERSON, "Which column identifies a customer?", dict.fromkeys([*names, *problems, NONE]))
    for name, problem in problems.items():
        yes, no = (shell_words("--answer", f"{PERSON}={one}") for one in (name, NONE))
        # With so few customers, counting them would hide nearly every answer, and not counting them would leak.
        stops = name not in names and names_persons(name)
        text = f'"{name}" may identify customers. {problem} Add {yes}, another column, or {no}.'
        findings.doubt(question, text, stops)
    return findings
