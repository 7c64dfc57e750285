"""A site's file as a recipe's examples, with an account of every row and column."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._read import Row, Sheet
from .._read.folders import table_parts
from .._read.memory import memory_errors_explained
from .._read.parsing.numbers import is_missing
from .._read.sheet import GROUP, stored_table
from .._read.summary import by_cause
from .._util.notes import briefly
from .._util.text import one_line, short_list
from ..recipes.protocol import ExactFit, TableRecipe

if TYPE_CHECKING:
    from ..recipes import Examples
    from ..recipes.protocol import RecipeProtocol

# The variables that decide which rows a query returns. Passwords are not among them.
CONNECTION = ("PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER", "PGOPTIONS", "PGSERVICE", "PGSERVICEFILE")
# On the coarsest file systems, two writes within so many seconds can get the same time.
TIMESTAMP_RESOLUTION = 2
MAX_MISSING_COLUMNS = 100
ALL_COLUMNS_USED = "Columns not used: none."


def is_query(file: str | Path) -> bool:
    return Path(file).suffix.lower() == ".sql"


def query_connection(file: str | Path) -> dict[str, str]:
    """Return where and as whom this process would run a query. Any other file has no connection."""
    return {name: os.environ[name] for name in CONNECTION if os.environ.get(name)} if is_query(file) else {}


def load(recipe: RecipeProtocol, file: Path, answers: Mapping[str, str]) -> tuple[Sheet, Examples]:
    sheet = recipe.read_data(file, answers)
    with memory_errors_explained(file):
        return sheet, examples_of(recipe, sheet)


def stamp_of(file: Path) -> tuple[int, ...] | None:
    """Return a value that changes with the file, or None for a query or while a change could go unnoticed."""
    with contextlib.suppress(OSError):
        stat = file.stat()
        if file.is_file() and not is_query(file) and time.time() - stat.st_ctime > TIMESTAMP_RESOLUTION:
            return stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns
    return None


def examples_of(recipe: RecipeProtocol, sheet: Sheet) -> Examples:
    examples = recipe.examples(sheet)
    if column := sheet.found.get(GROUP):
        sheet.warn(placeholder_warning(sheet, column))
    # A custom recipe may never look at the rows that the reader has rejected.
    return replace(examples, left_out={**{row.line: why for row, why in sheet.rejected}, **examples.left_out})


def placeholder_warning(sheet: Sheet, column: str) -> str | None:
    groups = sheet.cells(column).factors()
    value, count = max(groups.counted(), key=lambda group: group[1], default=(None, 0))
    if is_missing(value) or 3 * count < sheet.row_count or len(groups.values) < 10:
        return None
    return (
        f'{count:,} of {sheet.row_count:,} rows have "{value!s:.40}" in {column}, so they count as one person.'
        " If that is a placeholder, empty these cells."
    )


@dataclass
class Reading:
    """A site's data as they were at one moment."""

    file: Path
    sheet: Sheet
    examples: Examples
    # The digest of the rows, if they are only a part of the file.
    sha256: str = ""
    # The site's test file. Its held-out side is evaluated, and the other side has the rows that this file also has.
    test: Reading | None = None
    # The lines that say which rows wait, and the reading that still has these rows.
    waiting: Sequence[str] = ()
    whole: Reading | None = None

    @cached_property
    def evaluated(self) -> Examples:
        """The examples, with the test rows among the held-out ones. Nothing may divide them anew for training."""
        from .._read.split import ExampleArray

        if self.test is None:
            return self.examples
        own, test = self.examples.held_out, self.test.examples.held_out
        held_out = own.followed_by(test) if isinstance(own, ExampleArray) else [*own, *test]
        groups = [*self.examples.held_out_groups, *self.test.examples.held_out_groups]
        return replace(self.examples, held_out=held_out, held_out_groups=groups)

    @property
    def evaluated_digest(self) -> str:
        return self.digest + (self.test.digest if self.test else "")

    @property
    def counts(self) -> dict[str, int]:
        return {"examples": self.examples.total, "left_out": len(self.examples.left_out)}

    @property
    def holds_out_rows(self) -> bool:
        """Return whether the recipe evaluates on held-out rows, even if all of them wait at present."""
        return len((self.whole or self).examples.held_out) > 0

    @property
    def columns(self) -> list[str]:
        """The columns that the recipe uses."""
        used = set(self.sheet.found.values())
        return [column for column in self.sheet.columns if column in used]

    @cached_property
    def missing(self) -> dict[str, float]:
        """The share of missing cells in each column that is used."""
        return {name: float(self.sheet.cells(name).formats().map(is_missing, bool).mean()) for name in self.columns}

    def missing_cells(self, recipe: RecipeProtocol) -> Counter[str]:
        """Count the missing cells of the whole file, because an exact fit has left out its incomplete rows."""
        shares = {name: self.missing.get(self.sheet.found.get(name, ""), 0) for name in recipe.columns}
        return Counter({name: round(share * self.sheet.row_count) for name, share in shares.items()})

    def labels(self, recipe: RecipeProtocol) -> dict[str, int]:
        labels = recipe.count_labels(self.examples.trained) + recipe.count_labels(self.examples.held_out)
        return dict(sorted(labels.items()))

    @cached_property
    def digest(self) -> str:
        """The SHA-256 of the file, or of the sorted rows of a query."""
        if known := self.sha256 or self.sheet.digest:
            return known
        if not is_query(self.file):
            return file_digest(self.file)
        table = stored_table(self.sheet)
        return digest_of(table.rows() if table else self.sheet.rows)


def file_digest(file: Path, prefix: bytes = b"") -> str:
    digest = hashlib.sha256(prefix)
    for path in table_parts(file) if file.is_dir() else [file]:
        with path.open("rb") as stream:
            while part := stream.read(2**20):
                digest.update(part)
    return digest.hexdigest()


def digest_of(rows: Iterable[Row]) -> str:
    digest, encode = hashlib.sha256(), json.JSONEncoder(default=str).encode
    for index, line in enumerate(sorted(encode(row.values) for row in rows)):
        digest.update(f"\n{line}".encode() if index else line.encode())
    return digest.hexdigest()


def summary_of(readings: Iterable[Reading], recipe: RecipeProtocol, seconds: float) -> dict[str, Any]:
    """Return what the coordinator is told about the data. `seconds` is the time of a round."""
    from ..recipes.sums import slot_count

    counts, labels, missing = Counter[str](), Counter[str](), Counter[str]()
    for reading in readings:
        counts.update(reading.counts)
        labels.update(reading.labels(recipe))
        if recipe.has_sums and isinstance(recipe, TableRecipe):
            for examples in (reading.examples.trained, reading.examples.held_out):
                missing.update(recipe.count_missing(examples))
        if isinstance(recipe, ExactFit):
            missing += reading.missing_cells(recipe)
    summary: dict[str, Any] = {**counts, "seconds_a_round": round(seconds)}
    summary |= {"labels": dict(sorted(labels.items()))} if labels else {}
    summary |= {"sum_slots": slot_count(len(recipe.class_names), recipe.is_multi_label)} if recipe.has_sums else {}
    is_known = recipe.spec.descriptor.counts_missing_cells and (recipe.has_sums or isinstance(recipe, ExactFit))
    # The coordinator limits the size of a summary.
    return summary | ({"missing": dict(missing.most_common(MAX_MISSING_COLUMNS))} if is_known else {})


def startup_of(seconds: float) -> int:
    """Round a first round's extra time to whole minutes. Less than a minute matters to no deadline."""
    return 60 * round(seconds / 60) if seconds >= 60 else 0


def account(sheet: Sheet, examples: Examples) -> Iterator[str]:
    """Yield the lines that tell a site what became of its file."""
    files = sheet.row_count + len(sheet.rejected)
    what = f"files: {files:,} in all" if sheet.digest else f"file: {examples.total:,} examples"
    lines = [f"Your {what}, {len(examples.left_out):,} left out."]
    causes = by_cause(examples.left_out.items())
    lines += [f"    {cause}" for cause in causes[:20]]
    if len(causes) > 20:
        lines.append(f"    and {len(causes) - 20:,} other causes")
    lines += [*sheet.notes, *examples.notes]
    found = set(sheet.found.values())
    # A custom recipe may take its columns without asking the sheet for them.
    if used := [column for column in sheet.columns if column in found]:
        unused = [column for column in sheet.columns if column not in found]
        lines.append(briefly(f"Columns used: {', '.join(used)}."))
        lines.append(f"Columns not used: {short_list(unused)}." if unused else ALL_COLUMNS_USED)
    return map(one_line, lines)
