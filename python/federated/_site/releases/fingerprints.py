"""Reduces examples and their persons to 64-bit hashes, which do not depend on a file's format or order."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ..._read.cells import Array
from ..._read.conversations.origins import raw_texts
from ..._read.example import Example
from ..._read.hashes import mixed
from ..._read.split import ExampleArray

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol

# `row` combines the other fields. This type and the hashes in it are a stored format.
ROW = np.dtype([("row", "<u8"), ("content", "<u8"), ("person", "<u8"), ("is_held_out", "?")])


class Traces(NamedTuple):
    """Holds the hashes by which examples are recognised in another file, each with the index of its example."""

    hashes: Array
    examples: Array


def plain(value: Any) -> Any:
    if isinstance(value, Example):
        return value.original.messages
    # The text of a large array or tensor omits most of its values.
    return value.tolist() if hasattr(value, "tolist") else str(value)


def hashes_of(values: Iterable[Any]) -> Array:
    encode = json.JSONEncoder(default=plain, skipkeys=True).encode
    return np.frombuffer(b"".join(hashlib.sha256(encode(value).encode()).digest()[:8] for value in values), "<u8")


def content_hashes(examples: Sequence[Any]) -> Array:
    return examples.content_hashes() if isinstance(examples, ExampleArray) else hashes_of(examples)


def group_hashes(examples: Sequence[Any], groups: Sequence[Any]) -> Array:
    """Return the hash of each example's group. Without groups, equal examples form one."""
    if len(groups) != len(examples):
        return content_hashes(examples)
    return np.array(groups, np.uint64) if isinstance(examples, ExampleArray) else hashes_of(groups)


def person_hashes(examples: Sequence[Any], groups: Sequence[Any]) -> Array:
    """Return the hash of each example's person. One person can have several groups, such as conversations."""
    hashes = group_hashes(examples, groups)
    if isinstance(examples, ExampleArray):
        return hashes
    persons = [one.person if isinstance(one, Example) else "" for one in examples]
    return np.where([bool(person) for person in persons], hashes_of(persons), hashes)


def rows_of(examples: Sequence[Any], groups: Sequence[Any], is_held_out: bool) -> Array:
    rows = np.empty(len(examples), ROW)
    rows["content"], rows["person"] = content_hashes(examples), person_hashes(examples, groups)
    rows["row"] = mixed(rows["content"] ^ mixed(rows["person"] + np.uint64(is_held_out)))
    rows["is_held_out"] = is_held_out
    return rows


def traces_of(recipe: RecipeProtocol, examples: Sequence[Any], groups: Sequence[Any]) -> Traces:
    indexes = np.arange(len(examples))
    if isinstance(examples, ExampleArray):
        # Equal rows of two persons are two observations. Only a salt keeps a row's group the same in another file.
        return Traces(group_hashes(examples, groups) if recipe.split_salt else content_hashes(examples), indexes)
    own = [list(marks) for marks in marks_of(recipe, examples)]
    hashes = [group_hashes(examples, groups), hashes_of(mark for marks in own for mark in marks)]
    return Traces(np.concatenate(hashes), np.concatenate([indexes, indexes.repeat(list(map(len, own)))]))


def marks_of(recipe: RecipeProtocol, examples: Sequence[Any]) -> Iterator[Iterator[Any]]:
    """Yield for each example its split key, its content and its person."""
    originals = [one.original if isinstance(one, Example) else one for one in examples]
    # A user's recipe may have changed its examples after the split, so that they no longer have keys.
    keys = recipe.split_keys(originals) if recipe.is_built_in else originals
    return map(own_marks, originals, keys, strict=True)


def own_marks(example: Any, key: Any) -> Iterator[Any]:
    yield [key]
    if not isinstance(example, Example):
        return
    # A conversation's key can be an ID, which a copy of the row may lack. Cleaning depends on the file's other rows.
    for texts in filter(None, map(raw_texts, (example.messages, example.raw))):
        # A declared task's input counts with any answer, as it does in the split.
        yield [text.split() for text in (texts[:-1] if example.cells else texts)]
    if example.person:
        yield example.person
