"""A site's examples, and their split into a training set and a held-out tenth."""

from __future__ import annotations

import hashlib
import json
import zlib
from abc import abstractmethod
from array import array
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from ..errors import FederatedError
from .cells import Array
from .example import Example
from .summary import by_cause

# Of the 256 values of a digest's first byte.
HELD_OUT = 26
MIN_EXAMPLES = 10
_IS_TEST_SET = ContextVar("is_test_set", default=False)


@dataclass(frozen=True, kw_only=True)
class RowSources:
    """Holds the conversation and the person behind each of a chat model's rows, by line."""

    # What identifies a conversation, as a layout stores it. With None, record-level privacy protects only rows.
    conversation_key: str | None = None
    # The key that the site would store with its next consent.
    offered_key: str | None = None
    # Empty unless a conversation can have several examples. A row that lacks its ID has an empty value.
    conversations: Mapping[int, Hashable] = field(default_factory=dict)
    # The values of each further column by which redaction counts.
    counted: Sequence[Mapping[int, Hashable]] = ()
    # The cells of each column of a declared task whose name says that it has IDs.
    ids: Sequence[Mapping[int, str]] = ()
    # The columns in `counted` that were taken for persons without an answer, and those of these that are in doubt.
    inferred_persons: Sequence[str] = ()
    guessed_persons: Sequence[str] = ()
    customer_columns: Sequence[str] = ()
    # The most rows of one value, for each repeating column or field that may identify people.
    rows_per_person: Mapping[str, int] = field(default_factory=dict)

    def of(self, lines: Sequence[int]) -> list[list[Hashable]]:
        """Return a list for each kind of source, with the sources of these rows."""
        own = [[self.conversations.get(line) or line for line in lines]] if self.conversations else []
        return own + [[column[line] for line in lines] for column in self.counted]


@dataclass
class Examples:
    """A site's data, ready for training. `left_out` has the reason by line, `notes` what people should know."""

    trained: Sequence[Any]
    held_out: Sequence[Any]
    left_out: Mapping[int, str]
    notes: Sequence[str] = ()
    # The group, such as a patient, of each training and each held-out example. Empty if each is its own group.
    groups: Sequence[Any] = ()
    held_out_groups: Sequence[Any] = ()
    # Whether the split is fit for differential privacy: see split().
    is_independent: bool = False
    sources: RowSources = field(default_factory=RowSources, kw_only=True, compare=False, repr=False)
    # The line of each training and each held-out example. Empty if the recipe has made its own split.
    lines: Sequence[int] = field(default=(), kw_only=True, compare=False, repr=False)
    held_out_lines: Sequence[int] = field(default=(), kw_only=True, compare=False, repr=False)
    # The number of further examples that a site does not use yet.
    waiting: int = field(default=0, kw_only=True, repr=False)

    def __len__(self) -> int:
        return len(self.trained)

    @property
    def total(self) -> int:
        """The number of examples in the file, used or not."""
        return len(self.trained) + len(self.held_out) + len(self.left_out) + self.waiting

    @property
    def note(self) -> str:
        """The notes as one text."""
        return "\n".join(self.notes)


class ExampleArray(Sequence[Any]):
    """Examples of equal length and weight, stored without a Python object for each."""

    @abstractmethod
    def take(self, indexes: Array) -> ExampleArray: ...

    @abstractmethod
    def followed_by(self, others: Any) -> ExampleArray: ...

    @abstractmethod
    def content_hashes(self) -> Array:
        """Return 64 bits for each example, which are equal for equal ones."""


def take(examples: Sequence[Any], indexes: Array) -> Sequence[Any]:
    if isinstance(examples, ExampleArray):
        return examples.take(indexes)
    if isinstance(examples, array):
        return array(examples.typecode, np.asarray(examples)[indexes].tobytes())
    return [examples[index] for index in indexes.tolist()]


def serialized(value: Any) -> bytes:
    """Return the bytes by which a key or an example is hashed. They are a stored format."""
    return json.dumps(value, default=lambda part: part.messages if isinstance(part, Example) else str(part)).encode()


def split(
    examples: Iterable[Any],
    left_out: Mapping[int, str],
    keys: Iterable[Any] | None = None,
    is_independent: bool = False,
    lines: Sequence[int] = (),
) -> Examples:
    """Holds out about a tenth by a hash, so that an example stays on its side when the file grows.

    Examples with equal `keys` stay together. Without keys the examples themselves are hashed.
    With `is_independent`, as differential privacy needs it, no example changes sides because of another one.
    """
    examples = list(examples)
    require_enough(len(examples), left_out)
    digests = [hashlib.sha256(serialized(key)).digest() for key in keys or examples]
    order = sorted(range(len(examples)), key=digests.__getitem__)
    ordered, groups = [examples[index] for index in order], sorted(digests)
    held = held_out_count(groups, bytes([HELD_OUT]), keys is not None, is_independent)
    data = Examples(ordered[held:], ordered[:held], left_out, (), groups[held:], groups[:held], is_independent)
    return rebalanced(with_lines(data, lines and [lines[index] for index in order]))


def with_lines(data: Examples, lines: Sequence[int]) -> Examples:
    """Give the examples their lines, which begin with those of the held-out side."""
    return replace(data, lines=lines[len(data.held_out) :], held_out_lines=lines[: len(data.held_out)])


def rebalanced(data: Examples) -> Examples:
    """Train on the largest held-out groups, such as a placeholder ID, until at most half of the rows are held out."""
    if data.is_independent or len(data.held_out) <= len(data) or not data.groups:
        return data
    whole, held = all_held_out(data), Counter(data.held_out_groups)
    while 2 * held.total() > len(whole.held_out):
        del held[held.most_common(1)[0][0]]
    return divided(whole, np.array([group in (held or data.groups[:1]) for group in whole.held_out_groups]))


def divided(whole: Examples, is_held: Array) -> Examples:
    """Split the result of all_held_out() by a mask."""
    groups, sides = whole.held_out_groups or range(len(is_held)), (np.flatnonzero(~is_held), np.flatnonzero(is_held))
    (trained, held_out), (own, others) = ([take(part, rows) for rows in sides] for part in (whole.held_out, groups))
    data = replace(whole, trained=trained, held_out=held_out, groups=own, held_out_groups=others)
    return with_lines(data, whole.held_out_lines and take(whole.held_out_lines, np.concatenate(sides[::-1])))


def subset(data: Examples, is_trained: Array, is_held: Array) -> Examples:
    """Keep the training and the held-out examples that these masks choose. The others count as waiting."""

    def chosen(values: Sequence[Any], mask: Array) -> Sequence[Any]:
        return take(values, np.flatnonzero(mask)) if len(values) == len(mask) else ()

    return replace(
        data,
        trained=chosen(data.trained, is_trained),
        groups=chosen(data.groups, is_trained),
        lines=chosen(data.lines, is_trained),
        held_out=chosen(data.held_out, is_held),
        held_out_groups=chosen(data.held_out_groups, is_held),
        held_out_lines=chosen(data.held_out_lines, is_held),
        waiting=int((~is_trained).sum() + (~is_held).sum()),
    )


def all_held_out(data: Examples) -> Examples:
    """Hold out all examples, for a model that has seen none of them."""
    held = data.held_out
    examples = held.followed_by(data.trained) if isinstance(held, ExampleArray) else [*held, *data.trained]
    both = [*data.held_out_groups, *data.groups], [*data.held_out_lines, *data.lines]
    groups, lines = (values if len(values) == len(examples) else () for values in both)
    return replace(data, held_out=examples, held_out_groups=groups, held_out_lines=lines)


def fold_of(data: Examples, fold: int, folds: int) -> Examples:
    """Hold out one fold of all examples, counted from 1. A group's hash decides, so the coordinator cannot choose."""
    whole = all_held_out(data)
    groups = whole.held_out_groups or range(len(whole.held_out))
    hashes = (one if isinstance(one, int) else zlib.crc32(repr(one).encode()) for one in groups)
    return divided(whole, np.array([one % folds + 1 == fold for one in hashes]))


@contextmanager
def reading_test_set() -> Iterator[None]:
    """Let any recipe read rows that are only tested on, and that are therefore not split and may be very few."""
    token = _IS_TEST_SET.set(True)
    try:
        yield
    finally:
        _IS_TEST_SET.reset(token)


def require_enough(count: int, left_out: Mapping[int, str]) -> None:
    if count < (least := 1 if _IS_TEST_SET.get() else MIN_EXAMPLES):
        reasons = "; ".join(by_cause(left_out.items())[:3])
        raise FederatedError(
            f"found only {count} examples; at least {least} are needed" + (f". Left out: {reasons}" if reasons else "")
        )


def held_out_count(hashes: Sequence[Any], threshold: Any, keeps_groups: bool, is_independent: bool) -> int:
    """Return how many of the sorted hashes are held out: those below the threshold, unless a side would be empty."""
    if _IS_TEST_SET.get():
        return 0
    least, most = hashes[0], hashes[-1]
    held = max(1, bisect_left(hashes, threshold))
    if is_independent and not least < threshold <= most:
        raise FederatedError(
            f"found only {len(set(hashes))} distinct rows or persons, too few for record-level privacy:"
            " it holds out each with a chance of one in ten, and needs some on both sides"
        )
    if not keeps_groups:
        return held
    if least == most:
        raise FederatedError("all rows belong to one group, so none can be held out; choose another group column")
    # Each side gets at least one whole group.
    return min(max(held, bisect_right(hashes, least)), bisect_left(hashes, most))
