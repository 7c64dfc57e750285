"""Tells a site and a creator what redaction leaves of each field. The text may be a log, so it quotes no secret."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from ....._data.identifiers import KINDS
from ....._data.sheet import WARNING
from ....._text import short_list
from ..phrases import MIN_SOURCES
from ..rule import LOW_SHARE
from .rule import Draw
from .scalars import Scalar

MAX_FIELDS = 40
SHARES = "Share of each field's values that is learned, as they are or as made-up ones:"
LOST = f"{WARNING}redaction keeps most values of these fields out of the training:"
RARE_KEYS = "other fields"


def field_shares(rows: Iterable[Sequence[Draw]], is_known: Callable[[Scalar], bool]) -> dict[str, tuple[int, int]]:
    """Count the values of each field that get a loss in some draw, and all of them. The largest field comes first."""
    learned, total = Counter[str](), Counter[str]()
    for draws in rows:
        unknown = {one.text for one in draws[0].is_learned if one.is_key and not is_known(one)}
        for scalar in (one for one in draws[0].is_learned if not one.is_key):
            name = RARE_KEYS if scalar.field in unknown else scalar.field
            total[name] += 1
            learned[name] += any(draw.is_learned[scalar] for draw in draws)
    return {name: (learned[name], count) for name, count in total.most_common()}


def share_notes(shares: dict[str, tuple[int, int]], remedy: str) -> Iterator[str]:
    """List the learned share of each field, and warn of those that lose most of their values."""
    parts = [f"{name:.60} {learned / total:.0%}" for name, (learned, total) in shares.items()]
    if parts:
        yield f"{SHARES} {short_list(parts, limit=MAX_FIELDS)}."
    common = {name: counts for name, counts in shares.items() if counts[1] >= MIN_SOURCES}
    if lost := [name[:60] for name, (learned, total) in common.items() if learned < LOW_SHARE * total]:
        yield f"{LOST} {short_list(lost, limit=MAX_FIELDS)}. {remedy}"


def is_about_shares(line: str) -> bool:
    return line.startswith((SHARES, LOST))


def rule_notes(is_label: bool, unit: str, codes: Collection[str]) -> Iterator[str]:
    if is_label:
        yield f"A label is learned only if at least {MIN_SOURCES} {unit} have it."
    else:
        yield (
            "A rare value that the input contains is replaced by a made-up one in both, which teaches the model to copy"
            f" it. Other keys and values are learned only if at least {MIN_SOURCES} {unit} have them."
        )
    if unit == "rows":
        yield "Rows are counted, because no column is known to identify persons. To name one, add --answer person=NAME."
    if codes:
        yield f"These frequent codes are learned as they are: {short_list(sorted(codes), limit=200)}."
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
    yield f"Redacted before training: rare names and identifiers{f' ({counts})' if counts else ''}."
    if keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(keep)}."
