"""Judges by their values which unused columns could identify the ticket or the customer of a conversation."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice, pairwise
from typing import Any

from ..example import Example
from ..sheet import FILTER, GROUP, MAP, Sheet
from .formats import MESSAGE_FIELDS
from .helpdesk import field_name, is_author_field
from .messages import id_text
from .order import is_timestamp
from .origins import MIN_IDS
from .thread_ids import IDENTIFIER, MAX_USUAL_LENGTH, MEASUREMENT, MIN_THREADS, is_thread_name

CUSTOMER_NAME = re.compile(
    r"(.* )?(customer|client|requester|reporter|contact|patient|person|user|member|visitor|caller|account)"
    r" ?(id|number|no|nr|key|name|e ?mail)?"
)
# Unlike an assignee, the author of a ticket may be its customer.
EITHER_SIDE = ("author", "sender", "speaker", "from")
ADDRESS = re.compile(r".*\w@\w.*|\+?[\d ()/-]{7,}")
FRACTION = re.compile(r"-?\d+[.,]\d{1,4}")
# A category usually has at most this many values, with at least this many rows each.
MAX_CATEGORIES, CATEGORY_ROWS = 200, 5
SAMPLE_VALUES, MAX_ID_LENGTH = 100, 200
NEARLY_ALL = 0.9


@dataclass(frozen=True)
class IdColumn:
    """Holds a column's text for each conversation, by its first line. A missing value is empty."""

    name: str
    cells: Mapping[int, str]

    @cached_property
    def counts(self) -> Counter[str]:
        return Counter(filter(None, self.cells.values()))

    @cached_property
    def sample(self) -> list[str]:
        return [value[:MAX_ID_LENGTH] for value in islice(self.counts, SAMPLE_VALUES)]

    def has_form(self, pattern: re.Pattern[str]) -> bool:
        return sum(bool(pattern.fullmatch(value)) for value in self.sample) >= NEARLY_ALL * len(self.sample)

    def has_groups_below(self, size: int) -> bool:
        """Return whether a third of the rows lie in smaller groups. The rare values of a category have fewer."""
        rows = sum(count for count in self.counts.values() if count < size)
        return len(self.counts) >= MIN_IDS and 3 * rows >= self.counts.total()

    @property
    def repeats(self) -> bool:
        return len(self.counts) < self.counts.total()

    @property
    def is_filled(self) -> bool:
        return self.counts.total() >= NEARLY_ALL * len(self.cells)

    @property
    def may_identify(self) -> bool:
        """Return False for constants, times, amounts and agents."""
        is_agent = is_author_field(self.name, False) and not field_name(self.name).startswith(EITHER_SIDE)
        has_amounts = 2 * sum(bool(FRACTION.fullmatch(value)) for value in self.sample) > len(self.sample)
        return len(self.counts) > 1 and not (is_agent or has_amounts or all(map(is_timestamp, self.sample)))

    @property
    def names_tickets(self) -> bool:
        """Return whether name and values agree. A column "issue" may have topics, and "parent" links single rows."""
        name = field_name(self.name)
        has_ids = self.has_form(IDENTIFIER) or name.endswith("id") or self.has_groups_below(CATEGORY_ROWS)
        return is_thread_name(name) and "parent" not in name and has_ids and (name != "id" or self.repeats)

    @property
    def is_ticket_id(self) -> bool:
        """Return whether the column identifies conversations beyond doubt."""
        has_ids = self.has_form(IDENTIFIER) or field_name(self.name).endswith("id")
        return self.names_tickets and has_ids and self.is_filled and self.has_groups_below(MAX_USUAL_LENGTH)

    @property
    def names_customers(self) -> bool:
        return bool(CUSTOMER_NAME.fullmatch(field_name(self.name))) or all("@" in value for value in self.sample)

    @property
    def repeats_like_ids(self) -> bool:
        has_codes = self.has_form(ADDRESS) or (self.has_form(IDENTIFIER) and not self.has_form(MEASUREMENT))
        is_no_category = len(self.counts) > MAX_CATEGORIES or self.has_groups_below(CATEGORY_ROWS)
        is_likely = has_codes or is_no_category or self.names_customers or self.names_tickets
        return self.repeats and len(self.counts) >= MIN_THREADS and is_likely

    @property
    def may_join_rows(self) -> bool:
        """Return whether the column could show that several rows belong to one conversation."""
        if self.names_tickets:
            return self.repeats or not self.is_filled
        neighbours = sum(bool(one) and one == other for one, other in pairwise(self.cells.values()))
        has_runs = 3 * neighbours > len(self.cells) and self.has_groups_below(MAX_USUAL_LENGTH)
        return not self.names_customers and (self.repeats_like_ids or has_runs)


def columns_of(sheet: Sheet, talks: Mapping[int, Example]) -> dict[str, IdColumn]:
    """Return all columns, with the fields of objects and of the first question. A log has the customer's cells."""
    rows, found = {line: row for line, row in sheet.rows}, dict[str, dict[int, str]]()
    for line, talk in talks.items():
        own = [{name: rows[at].get(name) for name in sheet.columns} for at in talk.customer_lines or [line]]
        for name, cell in fields_of([*own, question_fields(talk)]):
            cells = found.setdefault(name, {})
            cells[line] = cells.get(line) or id_text(cell)
    # Objects with keys of their own would give a column for each row.
    names = [name for name in found if name in sheet.columns or len(found[name]) > 1]
    return {name: IdColumn(name, {line: found[name].get(line, "") for line in talks}) for name in names}


def fields_of(rows: Sequence[Mapping[str, Any]], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for row in rows:
        for name, cell in row.items():
            if isinstance(cell, dict):
                yield from fields_of([cell], f"{prefix}{name}.")
            yield f"{prefix}{name}", None if isinstance(cell, (dict, list)) else cell


def question_fields(talk: Example) -> dict[str, Any]:
    questions = (part for part in talk.raw if isinstance(part, dict) and part["role"] == "user")
    fields: dict[str, Any] = next(questions, {})
    return {name: cell for name, cell in fields.items() if name in EITHER_SIDE or name not in MESSAGE_FIELDS}


def candidates(sheet: Sheet, columns: Mapping[str, IdColumn]) -> list[IdColumn]:
    """Return the columns that have no other use. That of the speakers may have the customers' IDs."""
    used = {name for key, name in sheet.found.items() if key != "role" and not key.startswith((FILTER, MAP))}
    used |= {name for key in (GROUP, "author") for name in sheet.matches(sheet.answers.get(key, ""))}
    return [one for name, one in columns.items() if name not in used and one.may_identify]


def column_named(sheet: Sheet, columns: Mapping[str, IdColumn], name: str) -> IdColumn | None:
    return next((columns[one] for one in (name, *sheet.matches(name)) if one in columns), None)


def answered_column(sheet: Sheet, columns: Mapping[str, IdColumn], key: str) -> IdColumn:
    return columns.get(sheet.answers[key]) or columns[sheet.answered(key)]
