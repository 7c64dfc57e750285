"""Defines the interface of all protections, and the simplest one, which only replaces identifiers."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from .._read.example import Example
from .._workload.declaration import Declaration
from .detectors.identifiers import Detector
from .fields.secrets import has_any, pattern_matches
from .masking import masked, masking_notes
from .public import PublicAnswers


class ExampleProtection(ABC):
    """Decides what a model sees and learns of an example. Each example gets its protection once, when it is read."""

    # The FieldRule with the counts of the site's values, if there is one. The rules' modules build on this one.
    field_rule: Any = None

    @property
    def text_rule(self) -> Any:
        """The Redaction with the counts of the site's words. Without it each row stands alone, as DP-SGD requires."""
        return None

    def stored(self, example: Example) -> Example:
        """Return the fixed view of a masked example, on which all versions are evaluated."""
        return example

    def evaluated(self, example: Example) -> Example:
        """Return a stored example in which the words that training may never teach are limited."""
        return example

    @abstractmethod
    def draw(self, example: Example, random: Random, hidden: Collection[str]) -> Example:
        """Return a view for a training step. `hidden` has the strings that a model has begun to memorise."""

    def draws(self, example: Example, random: Random, hidden: Collection[str]) -> list[Example]:
        """Return all views that one training step takes of an example."""
        return [self.draw(example, random, hidden)]

    @abstractmethod
    def notes(self, trained: Sequence[Example], held_out: Sequence[Example]) -> Iterator[str]:
        """Yield the consent screen's lines on the stored examples that have this protection."""


@dataclass
class Masking(ExampleProtection):
    """Replaces the identifiers of free text. The other protections build on it."""

    detector: Detector
    public: PublicAnswers
    task: Declaration | None = None

    def draw(self, example: Example, random: Random, hidden: Collection[str]) -> Example:
        own = pattern_matches(example.original, self.task, self.detector.patterns) if self.task else set()
        return masked(example.original, self.detector, random, {*hidden, *own}, self.public)

    def notes(self, trained: Sequence[Example], held_out: Sequence[Example]) -> Iterator[str]:
        originals = (one.original for one in (*trained, *held_out))
        return masking_notes(originals, self.detector, masks=True, redacts=self.detector.is_sparing)


def sparing_codes(detector: Detector, example: Example, hidden: Collection[str] = ()) -> Detector:
    """Return a detector that spares the frequent codes of a stored example, unless a model has memorised them."""
    codes = [code for code in example.freed_codes if not has_any(hidden, code)]
    return replace(detector, keep=(*detector.keep, *codes)) if codes else detector
