"""Tells a site and a creator what redaction leaves of each field. The text may be a log, so it quotes no secret."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from ....._data.field_paths import path_of
from ....._data.identifiers import KINDS
from ....._data.sheet import WARNING
from ....._notes import NoteCode, coded
from ....._text import short_list, shortened
from ..phrases import MIN_SOURCES
from ..rule import LOW_SHARE
from .rule import Draw
from .scalars import Scalar

MAX_FIELDS, MAX_VALUES, MAX_LENGTH, MAX_TENANTS = 40, 200, 60, 10
SHARES = "Share of each field's values that is learned:"
LOST = f"{WARNING}redaction keeps most values of these fields out of the training:"
CODES = "These frequent codes are learned as they are:"
RARE_KEYS = "other fields"
CODE = re.compile(r"(?=\S*\d)\S{3,}")


@dataclass
class FieldShare:
    total: int = 0
    learned: int = 0
    # Whether any value is learned as it is.
    has_real: bool = False

    def __str__(self) -> str:
        return f"{self.learned / self.total:.0%}{' (made up)' if self.learned and not self.has_real else ''}"


def name_of(scalar: Scalar) -> str:
    """Name a value by its path, and a label by its column. An empty list must not pass for the list's items."""
    path = path_of(scalar.steps) or scalar.field
    return f"empty {path}" if scalar.is_literal and scalar.text in ("[]", "{}") else path


def field_shares(rows: Iterable[Sequence[Draw]], is_known: Callable[[Scalar], bool]) -> dict[str, FieldShare]:
    """Count the values of each field that get a loss in some draw. The largest field comes first."""
    shares = defaultdict[str, FieldShare](FieldShare)
    for draws in rows:
        # A rare key may be a person's name, so no path with one is shown.
        unknown = {one.text for one in draws[0].is_learned if one.is_key and not is_known(one)}
        for scalar in (one for one in draws[0].is_learned if not one.is_key):
            share = shares[name_of(scalar) if unknown.isdisjoint(scalar.steps) else RARE_KEYS]
            learning = [draw for draw in draws if draw.is_learned[scalar]]
            share.total += 1
            share.learned += bool(learning)
            share.has_real |= any(scalar in draw.unchanged for draw in learning)
    return dict(sorted(shares.items(), key=lambda item: -item[1].total))


def share_notes(shares: dict[str, FieldShare], remedy: str) -> Iterator[str]:
    """List the learned share of each field, and warn of those that lose most of their values."""
    if parts := [f"{shortened(name, MAX_LENGTH)} {share}" for name, share in shares.items()]:
        yield f"{SHARES} {short_list(parts, limit=MAX_FIELDS)}."
    lost = [name for name, one in shares.items() if one.total >= MIN_SOURCES and one.learned < LOW_SHARE * one.total]
    if names := [shortened(name, MAX_LENGTH) for name in lost]:
        yield f"{LOST} {short_list(names, limit=MAX_FIELDS)}. {remedy}"


def value_notes(values: Iterable[str], freed_codes: Iterable[str]) -> Iterator[str]:
    """List what can reach other sites, so that a site can notice a shared secret that nothing marks."""
    shown = {one[:MAX_LENGTH] for one in values if one.strip()}
    if codes := {*filter(CODE.fullmatch, shown), *freed_codes}:
        yield f"{CODES} {short_list(sorted(codes), limit=MAX_VALUES)}."
    if others := sorted(shown - codes):
        yield (
            f"{'Other' if codes else 'These'} frequent values are learned as they are:"
            f" {short_list(others, limit=MAX_VALUES)}. If one is a secret, add --redact-pattern."
        )


def tenant_notes(notes: Mapping[str, str]) -> Iterator[str]:
    """Repeat the codes and lost fields from the notes of further tenants, because a screen has only one tenant's."""
    for start in (CODES, LOST):
        found = [(name, line) for name, note in notes.items() for line in note.splitlines() if line.startswith(start)]
        for name, line in found[:MAX_TENANTS]:
            yield line.replace(start, f'{start[:-1]}, for tenant "{name:.80}":', 1)
        if len(found) > MAX_TENANTS:
            yield f"The same holds for other codes or fields of {len(found) - MAX_TENANTS:,} more tenants."


def is_about_shares(line: str) -> bool:
    return line.startswith((SHARES, LOST))


def rule_notes(is_label: bool, unit: str) -> Iterator[str]:
    if is_label:
        yield f"A label is learned only if at least {MIN_SOURCES} {unit} have it."
    else:
        yield (
            "A rare value that the input contains is replaced by a made-up one in both, which teaches the model to copy"
            f" it. Other keys and values are learned only if at least {MIN_SOURCES} {unit} have them. If a row has both"
            " kinds, a step may learn only one, so the example can leave out a value that is learned."
        )
    if unit == "rows":
        yield "Rows are counted, because no column is known to identify persons. To name one, add --answer person=NAME."
    yield (
        "Contact details, account numbers, dates of birth, credentials and IDs are never learned as they are, if fed"
        " recognises them."
    )
    yield (
        f"{WARNING}redaction is no guarantee. Any other value that {MIN_SOURCES} {unit} have can reach other sites."
        " In a session with record-level privacy, noise replaces this rule."
    )


def identifier_notes(kinds: Counter[str], keep: Collection[str]) -> Iterator[str]:
    counts = ", ".join(f"{name}: {kinds[kind]:,}" for kind, name in KINDS.items() if kinds[kind])
    text = f"Redacted before training: rare names and identifiers{f' ({counts})' if counts else ''}."
    yield coded(NoteCode.IDENTIFIERS_REPLACED, text)
    if keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(keep)}."
