"""Finds by its values what makes a table's figures meaningless: mixed spellings of outcomes, copies and persons."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import combinations

import numpy as np

from ..._read.parsing.classes import TRUTH, loose_name
from ..._read.parsing.mapping import ValueMap
from ..._read.parsing.numbers import is_missing, is_number, number
from ..._read.person_columns import RepeatingColumn, column_by_traits
from ..._read.sheet import WARNING, Sheet, text_of_cell
from ..._util.statistics import Array
from ..._util.text import shell_words, short_list
from ...recipes.table.sample import is_date
from .reading import IDENTITY

# A numeric outcome with more values is a measurement.
MAX_CODES = 10
# A site lacks a class if the share of that class at another site would give it this many rows.
MIN_EXPECTED_ROWS = 8
# Equal rows are copies if a table of independent columns would have such a set of rows less often than this.
COINCIDENCE = 0.01
# A row that chance would produce more often than this is a common pattern, however often it occurs.
COMMON_ROW = 0.1
FRACTION = re.compile(r"[+-]?\d*[.,]\d*[1-9]\d*")

# The rows of each outcome, by site.
type Outcomes = Mapping[str, Counter[str]]


def texts_of(sheet: Sheet, column: str) -> list[str]:
    """Return a column's cells as text, where a missing one is empty. Each sheet may spell the name differently."""
    name = column if column in sheet.columns else [*sheet.matches(column), column][0]
    texts = [text_of_cell(row.get(name)).strip() for _, row in sheet.rows]
    missing = set(filter(is_missing, set(texts)))
    return ["" if text in missing else text for text in texts]


def outcomes_of(sites: Mapping[str, Sheet], target: str, replacements: Mapping[str, str]) -> Outcomes:
    mapping, outcomes = ValueMap(replacements), {name: Counter[str]() for name in sites}
    for name, sheet in sites.items():
        for text, rows in Counter(texts_of(sheet, target)).items():
            if text and not is_missing(value := mapping(text)):
                outcomes[name][text_of_cell(value)] += rows
    return outcomes


def truth_spellings(outcomes: Outcomes) -> dict[str, str]:
    """Return the replacements that leave yes and no, if the sites have these two outcomes in several spellings."""
    by_site = [set(map(loose_name, counts)) for counts in outcomes.values()]
    names = set[str]().union(*by_site)
    if len(names) <= 2 or not names <= TRUTH.keys():
        return {}
    # A site that has both "1" and "y" may mean different things by them.
    if any(len({TRUTH[name] for name in own}) < len(own) for own in by_site):
        return {}
    texts = sorted(set[str]().union(*outcomes.values()) - {"yes", "no"})
    return {text: "yes" if TRUTH[loose_name(text)] else "no" for text in texts}


def lacking(own: Counter[str], other: Counter[str]) -> list[str]:
    """Return the other site's classes that this site lacks, although they are too common there for chance."""
    known, least = set(map(loose_name, own)), min(MIN_EXPECTED_ROWS / max(1, own.total()), 0.25) * other.total()
    return sorted(name for name, rows in other.items() if rows >= least and loose_name(name) not in known)


def outcome_warnings(outcomes: Outcomes, target: str) -> Iterator[str]:
    """Warn if two sites each have classes that the other lacks, or measurements that do not overlap."""
    values = set[str]().union(*outcomes.values())
    if len(values) > MAX_CODES and sum(map(is_number, values)) > 0.9 * len(values):
        yield from unit_warnings(outcomes, target)
        return
    for (first, own), (second, other) in combinations(outcomes.items(), 2):
        if (only_first := lacking(other, own)) and (only_second := lacking(own, other)):
            example = shell_words("--map", f"{target}:{only_second[0]}={only_first[0]}")
            yield (
                f'{WARNING}the sites may spell "{target}" differently: {first} has {short_list(only_first, limit=5)},'
                f" and {second} has {short_list(only_second, limit=5)} instead. If these mean the same, merge them"
                f" with options such as {example}"
            )
            return


def magnitude(text: str) -> float:
    try:
        return abs(number(text, "," if "." not in text else ".") or 0)
    except ValueError:
        return math.nan


def unit_warnings(outcomes: Outcomes, target: str) -> Iterator[str]:
    spans = {}
    for name, counts in outcomes.items():
        values = np.repeat([*map(magnitude, counts)], [*counts.values()])
        if np.isfinite(values).any():
            spans[name] = np.nanquantile(values, [0.25, 0.5, 0.75])
    ordered = sorted(spans, key=lambda name: float(spans[name][1]))
    for low, high in zip(ordered[:1], ordered[-1:], strict=True):
        if 0 < 2 * spans[low][1] < spans[high][1] and 1.5 * spans[low][2] < spans[high][0]:
            yield (
                f'{WARNING}the sites may measure "{target}" in different units: its median is {spans[low][1]:,.6g} at'
                f" {low}, but {spans[high][1]:,.6g} at {high}. If so, convert it in the files."
            )


def codes_of(texts: Sequence[object]) -> Array:
    numbers: dict[object, int] = {}
    return np.array([numbers.setdefault(text, len(numbers)) for text in texts])


def repeated_identifier(sheets: Sequence[Sheet], ignored: Collection[str], target: str) -> RepeatingColumn | None:
    """Return the likeliest identifier of persons among the columns of all sites. Copies of a row count once."""
    identities = [row.get(IDENTITY) or id(row) for sheet in sheets for _, row in sheet.rows]
    rows = np.unique(codes_of(identities), return_index=True)[1].tolist()
    sites = [site for site, sheet in enumerate(sheets) for _ in sheet.rows]
    names = [name for name in sheets[0].columns if name not in ignored and all(one.matches(name) for one in sheets)]
    texts = {name: [text for sheet in sheets for text in texts_of(sheet, name)] for name in names}
    table = {name: [own[row] for row in rows] for name, own in texts.items()}
    candidates = [name for name in names if name != target and not is_date(next(filter(None, table[name]), ""))]
    return column_by_traits(table, [sites[row] for row in rows], candidates)


def numbers_rows(files: Sequence[Sheet], column: str) -> bool:
    """Return whether a column is unique within every file that has it, as a row number is.

    Measurements with decimals can be so too, but they are the evidence of a row that was copied to another file.
    """
    by_file = [texts_of(file, column) for file in files if file.matches(column)]
    is_unique = all(len(set(texts)) == len(texts) for texts in by_file)
    return is_unique and not any(FRACTION.fullmatch(text) for texts in by_file for text in texts)


def mark_copies(sheets: Sequence[Sheet], names: Sequence[str], files: Sequence[Sheet]) -> int:
    """Give copies of a row one identity, and return how many rows repeat an earlier one.

    Equal rows are usually different people. They are copies only if they are too detailed for a coincidence.
    `files` has the same rows as the user divided them.
    """
    # A copy may have got its own row number, which counts the rows of one file or of all.
    names = [name for name in names if not numbers_rows(files, name)]
    columns = [codes_of([text for sheet in sheets for text in texts_of(sheet, name)]) for name in names]
    columns = [codes for codes in columns if codes.max(initial=0) + 1 < len(codes)]
    if not columns:
        return 0
    rows = codes_of([row.tobytes() for row in np.stack(columns, 1)])
    firsts, sizes = np.unique(rows, return_index=True)[1], np.bincount(rows)
    # This is the logarithm of how many rows like each one chance would produce.
    expected = math.log(len(rows)) + sum(np.log(np.bincount(codes)[codes[firsts]] / len(rows)) for codes in columns)
    is_unlikely = math.log(len(rows)) + (sizes - 1) * expected < math.log(COINCIDENCE)
    is_copied = (sizes > 1) & (expected < math.log(COMMON_ROW)) & is_unlikely
    for (_, row), code in zip((row for sheet in sheets for row in sheet.rows), rows, strict=True):
        if is_copied[code]:
            row[IDENTITY] = f"copy {code}"
    return int((sizes[is_copied] - 1).sum())
