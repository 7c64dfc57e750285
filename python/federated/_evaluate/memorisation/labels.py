"""Finds the labels in a declared task's answers. A model is meant to know them, however rare they are at a site."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property

from ..._protect.free_text.phrases import MIN_SOURCES
from ..._protect.public import PublicAnswers
from ..._read.example import Example
from ..._workload.declaration import JSON, LABEL, Declaration
from ..._workload.field_paths import path_of, walk
from ..._workload.schema import parsed_schema

MAX_UNIQUE_SHARE = 0.1


def answer_of(talk: Example) -> str:
    return str(talk.original.messages[-1]["content"])


def spans_of(values: Iterable[str], text: str) -> Iterator[tuple[int, int]]:
    """Find values as a whole answer or as a whole JSON string, and never as a part of another value."""
    for value in values:
        pattern = rf"\A\s*{re.escape(value)}\s*\Z|{re.escape(json.dumps(value, ensure_ascii=False))}"
        yield from (match.span() for match in re.finditer(pattern, text))


def keys_and_strings(answer: str) -> Iterator[str]:
    with suppress(ValueError):
        for steps, part in walk(json.loads(answer)):
            yield from (text for text in (*steps[-1:], part) if isinstance(text, str))


def are_labels(counts: Counter[str]) -> bool:
    """Return whether most of a field's values are frequent and few are unique, which is not so for names."""
    frequent = sum(count for count in counts.values() if count >= MIN_SOURCES)
    unique = sum(count == 1 for count in counts.values())
    return 2 * frequent > counts.total() and unique <= MAX_UNIQUE_SHARE * counts.total()


class Labels:
    """Knows the fields of labels in one site's training examples. Conversations and free text have none."""

    def __init__(
        self,
        task: Declaration | None,
        examples: Sequence[Example],
        public: PublicAnswers,
        freed_fields: Collection[str],
    ) -> None:
        self.kind, self.examples, self.freed_fields = task and task.kind, examples, freed_fields
        self.schema = parsed_schema(task.schema) if task and task.schema else None
        self.published = set(task.keys if task else ())
        for words in public.answers if self.kind == JSON else ():
            self.published.update(keys_and_strings(" ".join(words)))

    def public(self, talk: Example) -> set[str]:
        """Return those of an answer's keys and values that the workload has published, or the site has freed."""
        found = self.published.intersection(keys_and_strings(answer_of(talk))) if self.published else set()
        if self.freed_fields:
            found.update(value for path, value in self.strings(talk) if path in self.freed_fields)
        with suppress(ValueError):
            found.update(self.schema.published(self.schema.value_of(answer_of(talk))) if self.schema else ())
        return found

    def strings(self, talk: Example) -> list[tuple[str, str]]:
        """Return the path and the text of each string in an answer."""
        if self.kind == LABEL:
            return [("", answer_of(talk).strip())]
        with suppress(ValueError):
            parts = walk(json.loads(answer_of(talk))) if self.kind == JSON else ()
            return [(path_of(steps), part) for steps, part in parts if isinstance(part, str)]
        return []

    @cached_property
    def paths(self) -> set[str]:
        """The fields that hold labels."""
        counts = defaultdict[str, Counter[str]](Counter)
        for talk in self.examples:
            for path, value in set(self.strings(talk)):
                counts[path][value] += 1
        # A site may once have freed a proposed field, and so have taught its rare values.
        proposed = self.schema.non_personal_paths if self.schema else ()
        return {path for path, own in counts.items() if self.kind == LABEL or are_labels(own)} - set(proposed)

    def of(self, talk: Example) -> set[str]:
        return {value for path, value in self.strings(talk) if path in self.paths}
