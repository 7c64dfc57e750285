"""Finds the names that stand alone in a declared task's inputs, where no sentence shows that a capital marks them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ..._read.column_names import hints_of
from ..._read.conversations.units import PERSON
from ..._read.example import Example
from ..._read.parsing.lists import parsed
from ..._read.sheet import plain_name
from ..._util.text import shell_words
from ..._workload.declaration import Declaration
from ..._workload.field_paths import walk
from .names import WORDS
from .phrases import MIN_SOURCES
from .surrogates import words_of

# A text of at most so many words is a value, unless it ends as a sentence does.
MAX_VALUE_WORDS = 4
SENTENCE_END = re.compile(r" [a-z]+[.?!]$")


def is_value(text: str) -> bool:
    return len(text.split()) <= MAX_VALUE_WORDS and not SENTENCE_END.search(text.strip())


def is_name_column(column: str) -> bool:
    """Return whether a column is called as those with persons' names are. This is only a hint."""
    return "identifier" in hints_of(column) and bool(re.search(r"name|\bnom", plain_name(column)))


def possible_names(task: Declaration, example: Example) -> set[str]:
    """Return the capitalised words of the values in a row's inputs, and all their words in a column of names."""
    found = set[str]()
    for column in task.inputs:
        values = (text for _, text in walk(parsed(example.cells[column])) if isinstance(text, str) and is_value(text))
        words = {word for text in values for word in WORDS.findall(text) if len(word) > 1}
        found |= words if is_name_column(column) else {word for word in words if word != word.lower()}
    return found


def name_warnings(task: Declaration, talks: Sequence[Example]) -> Iterator[str]:
    """Warn of each column of names that has cells which these redacted rows still contain."""
    for column in filter(is_name_column, task.inputs):
        names = [set(WORDS.findall(talk.cells[column])) for talk in talks]
        kept = sum(bool(name) and name <= words_of(talk[-2:-1]) for name, talk in zip(names, talks, strict=True))
        if kept:
            yield (
                f'the input "{column}" may have names of persons, and the model reads it unchanged in'
                f" {max(0.01, kept / len(talks)):.0%} of the rows. Redaction spares a name that {MIN_SOURCES} rows or"
                " persons have. If equal names mean the same person, add"
                f" {shell_words('--answer', f'{PERSON}={column}')}. Otherwise ask for a workload without this input."
            )
