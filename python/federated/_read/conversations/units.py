"""Defines how a layout records what identifies a conversation, which record-level privacy then protects as one unit."""

from __future__ import annotations

import csv
import io
from collections.abc import Mapping, Sequence

from .decisions import DECIDED

# The answer that names no column.
NONE = "none"
# Its value is a column, OPENING, or NONE if each row is a conversation. An unsettled layout lacks this key.
UNIT = "unit"
# Rows with the same first question and answer are one conversation.
OPENING = "opening"
# The answer that names the customers' column. Unlike --group, it moves no row of a site that has joined.
PERSON = "person"
# Has that column if the site named it when it joined, and therefore holds out whole customers.
PERSON_SPLIT = "split-person"
# Lists the columns by which redaction counts without that answer.
COUNTED = "counted"
# Whether the site's --group joins rows that the stored unit takes for whole conversations.
GROUP_JOINS = f"{DECIDED}group-joins"

EACH_ROW = "If each row is a whole conversation, add --answer conversation=none."
NO_UNIT_NOTE = f"No column identifies a conversation, so any epsilon is for one row. {EACH_ROW}"


def person_answer(columns: Sequence[str]) -> str:
    """Return the answer that names these columns as persons. Several are written as a line of CSV."""
    if len(columns) < 2:
        return columns[0] if columns else NONE
    csv.writer(line := io.StringIO()).writerow(columns)
    return line.getvalue().removesuffix("\r\n")


def persons_in(answer: str) -> list[str]:
    """Return the names in an answer that lists several columns."""
    return next(csv.reader(io.StringIO(answer, newline="")), [])


def fit_key(unit: str) -> str:
    """Return the key of the decision on whether a member's rows agreed with a unit when they were first read."""
    return f"{DECIDED}fits:{unit}"


def stored_unit(layout: Mapping[str, str]) -> str | None:
    """Return what identifies a conversation, or None if that is unsettled. A message log needs a column of IDs."""
    if "role" in layout:
        return None if (column := layout.get("conversation")) == NONE else column
    unit = layout.get(UNIT)
    if unit == NONE and layout.get(GROUP_JOINS) == "yes":
        return None
    return unit if unit and layout.get(fit_key(unit)) != "no" else None
