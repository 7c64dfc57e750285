"""Finds by its name the column that identifies persons with several rows, for a draft and for a site's split."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

import numpy as np

from .._read import Sheet
from .._read.column_names import hints_of
from .._read.conversations.helpdesk import field_name
from .._read.parsing.numbers import is_missing
from .table.people import MANY_VALUES

# This many rows show a repeated identifier even in a shuffled table of millions.
INSPECTED_ROWS = 100_000
# A column with fewer values cannot be split into a training set and a held-out set that mean anything.
MIN_PERSONS = 5

# These are the persons whom a row is about. Staff, such as a doctor or an agent, serve many of them.
PERSON = "patient|customer|client|person|participant|member|employee|student|applicant|borrower|kunde|cliente"
# These words mean a person only before a key: "subject" alone may be that of an e-mail.
PERSON_BEFORE_KEY = "pat|cust|subject|subj|usubj|user|respondent|requester|visitor|caller|policyholder|patienten|kunden"
KEY = "id|uuid|guid|identifier|number|nummer|num|nbr|no|nr|key|name|e ?mail"
ID_NAME = re.compile(rf"(.* )?(({PERSON}|{PERSON_BEFORE_KEY})( s)? ?({KEY})|mrn|ssn|medical record number)")
# Under these names, a few values are more likely categories, such as "new" and "returning".
BARE_NAME = re.compile(rf"({PERSON})( code)?|e ?mail( address)?")


@dataclass(frozen=True)
class RepeatingColumn:
    """Describes a column whose values repeat, and whose name suggests that they are persons."""

    name: str
    persons: int
    rows: int
    most_rows: int
    # False if the name could also mean something else, as "id" and "doctor" do.
    is_certain: bool


def names_persons(column: str) -> bool:
    """Return whether a column's name says that it identifies the persons whom the rows are about."""
    name = field_name(column)
    return bool(ID_NAME.fullmatch(name) or BARE_NAME.fullmatch(name))


def may_name_persons(column: str) -> bool:
    hints = hints_of(column)
    return names_persons(column) or ("person id" in hints and "category" not in hints)


def repeating_columns(sheet: Sheet, names: Iterable[str]) -> list[RepeatingColumn]:
    """Return those of the named columns that repeat as persons do, the likeliest first."""
    found = []
    for name in names:
        cells = sheet.cells(name).factors(np.arange(sheet.row_count) < INSPECTED_ROWS)
        counts = [count for value, count in cells.counted() if not is_missing(value)]
        least = MIN_PERSONS if ID_NAME.fullmatch(field_name(name)) else MANY_VALUES + 1
        if least <= len(counts) < sum(counts):
            found.append(RepeatingColumn(name, len(counts), sum(counts), max(counts), names_persons(name)))
    # Namesakes make a column of names repeat more than one of IDs, and empty cells make any column group less.
    return sorted(found, key=lambda column: (not column.is_certain, -column.rows, -column.persons))


def person_column(sheet: Sheet, unused: Iterable[str]) -> str | None:
    """Return the repeating column among the unused ones whose name says that it identifies persons, or None."""
    found = repeating_columns(sheet, filter(names_persons, unused))
    return found[0].name if found else None


def drafted_group_note(column: str) -> str:
    return (
        f'Rows with the same "{column}" count as one person, and are never split between training and evaluation.'
        " If the column does not identify persons, add --group none."
    )
