"""Judges the rows that a member's data have gained since its consent. Nothing of this leaves the site.

Old rows would dilute a fault in the new ones, and a query returns its rows in any order. A member therefore keeps a
fingerprint of each row that it has agreed to, or that has passed the check since.
"""

from __future__ import annotations

import base64
import math
import re
import shutil
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

import numpy as np

from .._read.cells import Array
from .._read.hashes import surplus
from .._read.losses import Kind, Loss
from .._read.sheet import ALSO_TRAINED, BAD_ANSWER, MIN_DOUBTED_VALUES, ONLY_NOTES, values_key
from .._read.summary import by_cause
from .._util.text import one_line
from .dataset import Reading
from .folder import Folder, read_json, write_json

# A loss is clearly larger than at consent if it passes all three. The G statistic is that of a one-sided p of 0.0001,
# because every column is tested at every reading.
MIN_ROWS, MIN_RISE, MIN_G = 3, 0.05, 13.8
# If a loss rises by more than this share of the new rows, the column may have changed its unit or its codes.
DOUBTFUL_RISE = 0.2
# Fewer rows stay new even if they pass, so that a fault shows in a file that grows slowly.
ENOUGH_TO_PASS = 200
MAX_LOSSES, MAX_CAUSES = 10, 3

REMEDIES = {
    Kind.LEFT_OUT: "Correct these rows.",
    Kind.UNKNOWN: "Correct these values, or translate them with --map COLUMN:VALUE=KNOWN.",
    Kind.OUTSIDE: "Check the column's unit. For a wider range, ask the creator for a new workload.",
    Kind.MISSING: "Check that your export still fills this column.",
}
# Recipes give the reason for leaving out a row only as text.
REMEDIES_BY_CAUSE = {
    "must be one of|label": "Translate another spelling of a label with --map. A new label needs a new workload.",
    "outside the range": REMEDIES[Kind.OUTSIDE],
}


@dataclass(frozen=True)
class RowFindings:
    """Holds a line for each loss of the new rows. The alerts are those that are clearly larger than at consent."""

    alerts: Sequence[str] = ()
    notes: Sequence[str] = ()

    @property
    def lines(self) -> list[str]:
        return [*self.alerts, *self.notes]


@dataclass(frozen=True)
class KnownRows:
    """Holds the counts at consent, and the fingerprints of the rows that are no longer new."""

    rows: int
    lost: Mapping[str, int]
    fingerprints: str
    # The notes on the rows that passed last. They stand until the data change.
    notes: Sequence[str] = ()


class CheckedRows:
    """Lists the rows of a reading, followed by those that the reader rejected, with what each has lost."""

    def __init__(self, reading: Reading) -> None:
        sheet, self.left_out = reading.sheet, reading.examples.left_out
        if sheet.losses:
            own = sheet.losses.fingerprints
        else:
            columns = [sheet.cells(name).values for name in reading.columns or sheet.columns]
            own = fingerprints_of(zip(*columns, strict=True))
        rejected = [row for row, _ in sheet.rejected]
        self.fingerprints = np.concatenate([own, fingerprints_of(row.values.values() for row in rejected)])
        self.lines = np.concatenate([sheet.lines, np.array([row.line for row in rejected], np.int64)])
        self.is_used = ~np.isin(self.lines, list(self.left_out))
        on_purpose = (BAD_ANSWER, ONLY_NOTES, ALSO_TRAINED)
        faults = {line: why for line, why in self.left_out.items() if why not in on_purpose}
        self.losses = [Loss(Kind.LEFT_OUT, "", self.lines, faults), *(sheet.losses.losses if sheet.losses else ())]
        # A conversation that is left out counts once, however many rows it has.
        self.min_rise = MIN_RISE * min(1, reading.counts["examples"] / max(1, len(self.lines)))

    def affected(self, loss: Loss) -> Array:
        """Return the indexes of the rows with this loss. A row that is left out has no other."""
        indexes = np.flatnonzero(np.isin(loss.codes, list(loss.reasons)))
        return indexes if loss.kind is Kind.LEFT_OUT else indexes[self.is_used[indexes]]

    def causes(self, loss: Loss, indexes: Array) -> list[str]:
        lines = self.lines[indexes].tolist()
        if loss.kind is Kind.LEFT_OUT:
            # These keys also know the names of files.
            chosen = set(lines)
            return by_cause((line, why) for line, why in self.left_out.items() if line in chosen)
        return by_cause(zip(lines, map(loss.reasons.__getitem__, loss.codes[indexes].tolist()), strict=True))

    def packed(self) -> str:
        return base64.b64encode(np.sort(self.fingerprints).astype("<u4").tobytes()).decode()


def fingerprints_of(rows: Iterable[Iterable[Any]]) -> Array:
    return np.array([zlib.crc32("\0".join(map(str, row)).encode(errors="replace")) for row in rows], np.uint32)


def unpacked(fingerprints: str) -> Array:
    return np.frombuffer(base64.b64decode(fingerprints), "<u4")


def count_new(folder: Folder, reading: Reading) -> int:
    """Count the rows that equal none of the known ones."""
    known = unpacked(load(folder, "known").get("fingerprints", ""))
    return int(np.isin(CheckedRows(reading).fingerprints, known, invert=True).sum())


def find_new(fingerprints: Array, known: Array) -> Array:
    """Return a mask of the rows that are not among the sorted `known` ones. Of equal rows, the last ones are new."""
    ordered = np.sort(fingerprints)

    def occurrences(values: Array, among: Array) -> Array:
        return np.searchsorted(among, values, "right") - np.searchsorted(among, values)

    repeats = occurrences(known, known)
    # If most rows have equals and some were deleted, a new row cannot be told from the one that it replaces.
    if 2 * (repeats > 1).sum() <= len(known) or (repeats - occurrences(known, ordered) < 2).all():
        return surplus(fingerprints, known)
    return np.ones(len(fingerprints), bool)


def g_statistic(lost: int, rows: int, lost_before: int, rows_before: int) -> float:
    """Return the likelihood-ratio statistic for the difference of two shares."""

    def log_likelihood(part: int, whole: int) -> float:
        return sum(count * math.log(count / whole) for count in (part, whole - part) if count)

    apart = log_likelihood(lost, rows) + log_likelihood(lost_before, rows_before)
    return 2 * (apart - log_likelihood(lost + lost_before, rows + rows_before))


def remedy(kind: Kind, causes: str) -> str:
    specific = [text for cause, text in REMEDIES_BY_CAUSE.items() if kind is Kind.LEFT_OUT and re.search(cause, causes)]
    return " ".join([REMEDIES[kind], *specific])


def compare(rows: CheckedRows, is_new: Array, known: KnownRows) -> RowFindings:
    alerts, notes, total = [], [], int(is_new.sum())
    for loss in rows.losses:
        affected = rows.affected(loss)
        affected = affected[is_new[affected]]
        if not (lost := len(affected)):
            continue
        before = known.lost.get(loss.key, 0)
        share, share_before = lost / total, before / max(1, known.rows)
        causes = "; ".join(rows.causes(loss, affected)[:MAX_CAUSES])
        line = one_line(
            f"New rows, {loss.kind.value}: {lost:,} of {total:,} ({share:.0%}, compared with {share_before:.0%} when"
            f" you agreed): {causes}. {remedy(loss.kind, causes)}"
        )
        is_large = lost >= MIN_ROWS and share - share_before >= rows.min_rise
        if is_large and g_statistic(lost, total, before, known.rows) >= MIN_G:
            alerts.append(f"Warning: {line}")
        elif loss.kind is not Kind.MISSING:
            notes.append(line)
    return RowFindings(shortened(alerts), shortened(notes))


def shortened(lines: list[str]) -> list[str]:
    more = len(lines) - MAX_LOSSES
    return [*lines[:MAX_LOSSES], f"The new rows have {more:,} more such losses."] if more > 0 else lines


def judge(folder: Folder, reading: Reading) -> tuple[RowFindings, KnownRows]:
    """Return the findings and what is known afterwards. Without known rows, this reading becomes the baseline."""
    rows = CheckedRows(reading)
    packed = rows.packed()
    if not (stored := load(folder, "known")):
        lost = {loss.key: len(rows.affected(loss)) for loss in rows.losses}
        return RowFindings(), KnownRows(len(rows.lines), lost, packed)
    known = KnownRows(**stored)
    if packed == known.fingerprints:
        return RowFindings(notes=known.notes), known
    is_new = find_new(rows.fingerprints, unpacked(known.fingerprints))
    findings = compare(rows, is_new, known)
    if is_new.sum() >= ENOUGH_TO_PASS and not findings.alerts:
        known = replace(known, fingerprints=packed, notes=findings.notes)
    return findings, known


def doubt_values(folder: Folder, reading: Reading) -> None:
    """Add a doubt for each column of which many new values do not fit, although the old ones hide that in the whole."""
    sheet = reading.sheet
    if not sheet.losses or not (stored := load(folder, "known")):
        return
    rows, known = CheckedRows(reading), KnownRows(**stored)
    is_new = find_new(rows.fingerprints, unpacked(known.fingerprints))
    total, doubted = int(is_new.sum()), {doubt.key for doubt in sheet.doubts}
    for loss in sheet.losses.losses:
        if loss.kind is Kind.MISSING or total < MIN_DOUBTED_VALUES or values_key(loss.column) in doubted:
            continue
        # A value far outside its range leaves its row out, so this counts the unused rows too.
        affected = np.flatnonzero(np.isin(loss.codes, list(loss.reasons)) & is_new[: len(loss.codes)])
        lost, before = len(affected), known.lost.get(loss.key, 0)
        rise = lost / total - before / max(1, known.rows)
        if rise > DOUBTFUL_RISE and g_statistic(lost, total, before, known.rows) >= MIN_G:
            sign = f"{lost:,} of {total:,} new values of {loss.column} do not fit ({rows.causes(loss, affected)[0]})."
            sheet.doubt_values(loss.column, [one_line(f"{sign} {REMEDIES[loss.kind]}")], total)


def record(folder: Folder, reading: Reading) -> RowFindings:
    """Judge a reading, and keep the findings for fed status."""
    findings, known = judge(folder, reading)
    folder.new_rows.mkdir(exist_ok=True)
    write_json(folder.new_rows / "known.json", asdict(known))
    write_json(folder.new_rows / "findings.json", asdict(findings))
    return findings


def accept(folder: Folder, reading: Reading) -> None:
    """Make a reading the one that new rows are compared with."""
    shutil.rmtree(folder.new_rows, ignore_errors=True)
    record(folder, reading)


def last_findings(folder: Folder) -> RowFindings:
    return RowFindings(**load(folder, "findings"))


def load(folder: Folder, name: str) -> dict[str, Any]:
    try:
        return read_json(folder.new_rows / f"{name}.json")
    except ValueError:
        # A power failure can leave an empty file, which is no reason to stop training.
        return {}


def describe(folder: Folder, site: str) -> list[str]:
    findings = last_findings(folder)
    return [*findings.lines, advice(site)] if findings.alerts else findings.lines


def advice(site: str) -> str:
    return (
        f"To add --map, or to agree to these losses with --accept-changes, stop {site} and run fed join --resume {site}"
        " with that option. Corrected data are read before the next session."
    )
