"""Finds the column that identifies persons with several rows. Its verdicts decide splits, which sites store.

Three callers ask three questions. A draft and a site group rows unasked, so they go by the name: `person_column`.
Redaction must overlook no customer, so it also takes any column whose values have the form of IDs: `IdColumn`.
A simulation has the rows of all sites, so it can test whether other columns confirm a guess: `column_by_traits`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice, pairwise

import numpy as np

from .cells import Array
from .column_names import SUBJECT, field_name, hints_of, is_author_field
from .conversations.order import is_timestamp
from .conversations.origins import MIN_IDS
from .id_patterns import IDENTIFIER, MAX_USUAL_LENGTH, MEASUREMENT, MIN_THREADS, is_thread_name
from .parsing.numbers import is_missing
from .sheet import Sheet

# These words mean a person only before a key: "subject" alone may be that of an e-mail.
BEFORE_KEY = "pat|cust|subject|subj|usubj|user|respondent|requester|visitor|caller|policyholder|patienten|kunden"
KEY = "id|number|no|nr|key|name|e ?mail"
ID_NAME = re.compile(
    rf"(.* )?(({SUBJECT}|{BEFORE_KEY})( s)? ?({KEY}|uuid|guid|identifier|nummer|num|nbr)|mrn|ssn|medical record number)"
)
# Under these names, a few values are more likely categories, such as "new" and "returning".
BARE_NAME = re.compile(rf"({SUBJECT})( code)?|e ?mail( address)?")
CUSTOMER_NAME = re.compile(
    rf"(.* )?(customer|client|requester|reporter|contact|patient|person|user|member|visitor|caller|account) ?({KEY})?"
)
# Unlike an assignee, the author of a ticket may be its customer.
EITHER_SIDE = ("author", "sender", "speaker", "from")

ADDRESS = re.compile(r".*\w@\w.*|\+?[\d ()/-]{7,}")
FRACTION = re.compile(r"-?\d+[.,]\d{1,4}")
DECIMAL = re.compile(r"[+-]?\d+([.,]\d+)?")

# This many rows show a repeated identifier even in a shuffled table of millions.
INSPECTED_ROWS = 100_000
# A column with fewer values cannot be split into a training set and a held-out set that mean anything.
MIN_PERSONS = 5
# With more values than this, a column may well list people rather than categories.
MANY_VALUES = 10
# A category usually has at most this many values, with at least this many rows each.
MAX_CATEGORIES, CATEGORY_ROWS = 200, 5
SAMPLE_VALUES, MAX_ID_LENGTH = 100, 200
NEARLY_ALL = 0.9
# The test of traits needs this many values, and this many rows that repeat one. It compares at most so many pairs.
MIN_VALUES, MIN_REPEATS, MAX_PAIRS = 20, 10, 5000
# With more rows for each value, a column of codes may well be a category.
MAX_ROWS_EACH = 15


@dataclass(frozen=True)
class RepeatingColumn:
    """Describes a column whose values repeat, and that seems to identify persons."""

    name: str
    persons: int
    rows: int
    most_rows: int
    # False if the column could also mean something else, as "id" and "doctor" do.
    is_certain: bool

    @classmethod
    def from_counts(cls, name: str, counts: Collection[int], is_certain: bool) -> RepeatingColumn:
        return cls(name, len(counts), sum(counts), max(counts), is_certain)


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
            found.append(RepeatingColumn.from_counts(name, counts, names_persons(name)))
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


def column_by_traits(
    table: Mapping[str, Sequence[str]], sites: Sequence[int], candidates: Iterable[str]
) -> RepeatingColumn | None:
    """Return the likeliest identifier among the candidates, whatever its name. `sites` has the site of each row."""
    ranks = {name: ranks_of(texts) for name, texts in table.items()}
    found = filter(None, (judge_by_traits(name, table[name], sites, ranks) for name in candidates))
    return max(found, key=lambda column: (column.is_certain, column.persons, column.name), default=None)


def judge_by_traits(
    name: str, cells: Sequence[str], sites: Sequence[int], table: Mapping[str, tuple[Array, bool]]
) -> RepeatingColumn | None:
    known = [(site, text) for site, text in zip(sites, cells, strict=True) if text]
    counts, texts, ranks = Counter(known), set(cells) - {""}, table[name][0]
    has_fractions = any(DECIMAL.fullmatch(text) and not text.lstrip("+-").isdecimal() for text in texts)
    if len(counts) < MIN_VALUES or len(texts) > len(known) - MIN_REPEATS or has_fractions:
        return None
    # Each site may number its people from 1, or else one person may have a single row at each of several sites.
    is_local = len(counts) <= len(known) - MIN_REPEATS
    persons = np.where(ranks < 0, -1, (np.array(sites) if is_local else 0) * len(texts) + ranks)
    if len(np.unique(persons)) < MIN_VALUES:
        return None
    traits = count_traits(persons, [column for other, column in table.items() if other != name])
    # Numbers that all sites take from one series have gaps at each site.
    pooled = [(0, text) for _, text in known]
    is_shaped = repeats_unlike_measurements(pooled) or (is_local and repeats_unlike_measurements(known))
    if (is_shaped and (traits or is_local)) or traits >= 2:
        # A name can cast enough doubt to leave the choice to the user, but never silences the warning.
        is_named_otherwise = hints_of(name) & {"code", "category", "quantity", "count"}
        return RepeatingColumn.from_counts(name, counts.values(), is_shaped and traits > 0 and not is_named_otherwise)
    return None


def ranks_of(texts: Sequence[str]) -> tuple[Array, bool]:
    """Return each cell's place among the distinct values, or -1 if it is missing, and whether these are numbers."""
    distinct = set(texts) - {""}
    is_numeric = all(map(DECIMAL.fullmatch, distinct))
    ordered = sorted(distinct, key=lambda text: float(text.replace(",", "."))) if is_numeric else sorted(distinct)
    places = {text: place for place, text in enumerate(ordered)}
    return np.array([places.get(text, -1) for text in texts]), is_numeric


def repeats_unlike_measurements(cells: Sequence[tuple[int, str]]) -> bool:
    """Return whether values, each with its site, are codes or numbers that repeat as no measurement does."""
    counts = Counter(cells)
    sizes, texts = np.array([*counts.values()]), {text for _, text in counts}
    if sizes.mean() > MAX_ROWS_EACH or sizes.max() > max(MAX_ROWS_EACH, len(cells) / 10):
        return False
    if not all(map(str.isdecimal, texts)):
        return not all(map(DECIMAL.fullmatch, texts)) and all(re.fullmatch(r"\S*\d\S*", text) for text in texts)
    numbers = Counter((site, int(text)) for site, text in cells)
    # A measurement is the next number about as often as the same one, unless it is rounded.
    neighbours = sum(rows * numbers[site, value + 1] for (site, value), rows in numbers.items())
    values = sorted(map(int, texts))
    common_step = np.gcd.reduce(np.diff(np.array(values, object)))
    is_rounded = common_step > 1 or 2 * sum(value % 5 == 0 for value in values) > len(texts)
    is_scattered = 5 * neighbours < sizes @ (sizes - 1) and not is_rounded
    # Serial numbers leave no gaps, or repeat more evenly than chance would.
    gaps = sum((site, value + 1) not in numbers for site, value in numbers) - len({site for site, _ in numbers})
    is_gapless = 4 * (gaps + 2) < len(numbers) * np.exp(-sizes.mean())
    is_even = sizes.mean() >= 2 and sizes.var() < sizes.mean() / 10
    return bool(is_scattered or is_gapless or is_even)


def count_traits(persons: Array, others: Sequence[tuple[Array, bool]]) -> int:
    """Count the columns that are far more alike within one value of `persons` than between neighbouring values.

    The comparison with neighbours leaves out what merely goes with a measurement, as an age group does with age.
    """
    shuffled = np.random.default_rng(0).permutation(np.flatnonzero(persons >= 0))
    order = shuffled[np.argsort(persons[shuffled], kind="stable")]
    is_same = np.diff(persons[order]) == 0
    same, neighbours = (np.flatnonzero(side)[:MAX_PAIRS] for side in (is_same, ~is_same))
    pairs = [(order[places], order[places + 1]) for places in (same, neighbours)]
    pairs.append((shuffled[:-1][:MAX_PAIRS], shuffled[1:][:MAX_PAIRS]))
    traits = 0
    for ranks, is_numeric in others:
        within, between, chance = (
            np.abs(ranks[one] - ranks[other]) if is_numeric else ranks[one] != ranks[other] for one, other in pairs
        )
        error = np.sqrt(chance.var() * (1 / len(within) + 1 / len(between)))
        is_alike = within.mean() < between.mean() / 2 and between.mean() - within.mean() > 4 * error
        traits += bool(is_alike and between.mean() > chance.mean() / 2)
    return traits
