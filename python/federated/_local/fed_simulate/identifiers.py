"""Finds by its values a column that identifies people who have several rows, whatever its name."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ..._read.column_names import hints_of
from ..._read.sheet import Sheet
from ..._util.statistics import Array
from ...recipes.table.sample import is_date
from .checks import codes_of, texts_of
from .reading import IDENTITY

# A column needs this many values, and this many rows that repeat one.
MIN_VALUES, MIN_REPEATS = 20, 10
# With more rows for each value, a column of codes may well be a category.
MAX_ROWS_EACH = 15
# A trait is tested on at most this many pairs of rows.
MAX_PAIRS = 5000
DECIMAL = re.compile(r"[+-]?\d+([.,]\d+)?")


class Identifier(NamedTuple):
    """Names a column that seems to identify people. Of several, the one that sorts last is the likeliest."""

    # Whether its values look like identifiers, other columns confirm that, and its name suggests nothing else.
    is_certain: bool
    values: int
    column: str


def ranks_of(texts: Sequence[str]) -> tuple[Array, bool]:
    """Return each cell's place among the distinct values, or -1 if it is missing, and whether these are numbers."""
    distinct = set(texts) - {""}
    is_numeric = all(map(DECIMAL.fullmatch, distinct))
    ordered = sorted(distinct, key=lambda text: float(text.replace(",", "."))) if is_numeric else sorted(distinct)
    places = {text: place for place, text in enumerate(ordered)}
    return np.array([places.get(text, -1) for text in texts]), is_numeric


def looks_like_identifier(cells: Sequence[tuple[int, str]]) -> bool:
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
    is_rounded = np.gcd.reduce(np.diff(np.array(values, object))) > 1 or 2 * sum(v % 5 == 0 for v in values) > len(
        texts
    )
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


def identifier_of(
    name: str, cells: Sequence[tuple[int, str]], table: Mapping[str, tuple[Array, bool]]
) -> Identifier | None:
    """Judge a column by its cells, each with the number of its site, and by the ranks of all columns."""
    known = [cell for cell in cells if cell[1]]
    texts, ranks = {text for _, text in known}, table[name][0]
    has_fractions = any(DECIMAL.fullmatch(text) and not text.lstrip("+-").isdecimal() for text in texts)
    if len(set(known)) < MIN_VALUES or len(texts) > len(known) - MIN_REPEATS or has_fractions:
        return None
    if is_date(known[0][1]):
        return None
    # Each site may number its people from 1, or else one person may have a single row at each of several sites.
    is_local = len(set(known)) <= len(known) - MIN_REPEATS
    sites = np.array([site for site, _ in cells]) if is_local else 0
    persons = np.where(ranks < 0, -1, sites * len(texts) + ranks)
    if len(np.unique(persons)) < MIN_VALUES:
        return None
    traits = count_traits(persons, [column for other, column in table.items() if other != name])
    # Numbers that all sites take from one series have gaps at each site.
    is_shaped = looks_like_identifier([(0, text) for _, text in known]) or (is_local and looks_like_identifier(known))
    if (is_shaped and (traits or is_local)) or traits >= 2:
        # A name can cast enough doubt to leave the choice to the user, but never silences the warning.
        is_named_otherwise = hints_of(name) & {"code", "category", "quantity", "count"}
        return Identifier(is_shaped and traits > 0 and not is_named_otherwise, len(set(known)), name)
    return None


def repeated_identifier(sheets: Sequence[Sheet], ignored: Collection[str], target: str) -> Identifier | None:
    """Return the likeliest identifier among the columns of all sites. Copies of a row count once."""
    identities = [row.get(IDENTITY) or id(row) for sheet in sheets for _, row in sheet.rows]
    rows = np.unique(codes_of(identities), return_index=True)[1].tolist()
    sites = [site for site, sheet in enumerate(sheets) for _ in sheet.rows]
    names = [name for name in sheets[0].columns if name not in ignored and all(one.matches(name) for one in sheets)]
    texts = {name: [text for sheet in sheets for text in texts_of(sheet, name)] for name in names}
    table = {name: ranks_of([own[row] for row in rows]) for name, own in texts.items()}
    found = (
        identifier_of(name, [(sites[row], texts[name][row]) for row in rows], table) for name in names if name != target
    )
    return max(filter(None, found), default=None)
