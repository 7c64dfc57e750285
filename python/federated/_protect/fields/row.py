"""Reads a declared row once: its cells, its keys and values, their copies in the input, and its secrets."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from functools import cached_property
from random import Random
from typing import TYPE_CHECKING

from ..._read.example import Example
from ..._workload.declaration import LABEL, Declaration
from ..._workload.field_paths import Steps
from ..._workload.schema import parsed_schema
from ..detectors.identifiers import Detector, occurrences, plain
from ..free_text.inputs import MAX_VALUE_WORDS
from ..masking import NATIONAL_DIGITS, masked
from ..values import DIGIT
from .matching import CopyFinder, Magnitude, amounts
from .scalars import Scalar, scalars_of
from .secrets import RowSecrets

if TYPE_CHECKING:
    from ..._workload.schema.branches import Branch

# A phone number has at most so many digits before its national ones.
MAX_PREFIX_DIGITS = 5


class FieldRow:
    """Holds an unredacted row. All places refer to `text`, which has each input after its name, and then the answer."""

    def __init__(self, messages: Example, task: Declaration, detector: Detector) -> None:
        self.messages, self.task, answer = messages, task, messages[-1]["content"]
        # The task's own system message is public. A site's is masked with fixed surrogates.
        self.system = messages[:-2]
        if self.system and not task.system:
            self.system = masked(Example.of(self.system), detector, Random(0)).messages
        self.cells: dict[str, range] = {}
        # No value can match a name in `input`. A short cell follows on the same line, where a capital marks a name.
        self.question = self.input = ""
        for name in task.inputs:
            cell = messages.cells[name]
            gap = "\n\n" if self.cells else ""
            self.question += f"{gap}{name}:\n{cell}"
            self.input += gap + "\0" * len(name) + (": " if is_short(cell) else ":\n") + cell
            self.cells[name] = range(len(self.input) - len(cell), len(self.input))
        self.text = f"{self.question}\n{answer}"
        self.answer = range(len(self.question) + 1, len(self.text))
        self.scalars = scalars_of(answer, task, self.answer.start) or []
        self.values = [one for one in self.scalars if not one.is_key]
        self.secrets = RowSecrets(messages, self.question, task, detector)
        self.find_copies()
        self.identifiers = {one: self.secrets.identifiers_in(self.spellings(one)) for one in self.scalars}
        self.secret = {one for one in self.scalars if self.secrets.is_secret(one, self.identifiers[one])}
        self.marked = {one for one in self.secret if self.secrets.is_marked(one, self.identifiers[one])}
        # The keys and values that the schema names, and the values that it types as numbers.
        self.listed, self.numbers = set[Scalar](), set[Scalar]()
        self.branches: dict[Steps, list[Branch]] = {}
        if task.schema:
            self.apply_schema()

    @cached_property
    def is_month_first(self) -> bool:
        return self.finder.is_month_first({one.text for one in self.contained})

    @cached_property
    def magnitudes(self) -> dict[range, Magnitude]:
        return self.finder.magnitudes(self.is_month_first)

    def at(self, place: range) -> str:
        return self.text[place.start : place.stop]

    def places(self, scalar: Scalar) -> list[range]:
        return [scalar.place, *self.copies[scalar]]

    def spellings(self, scalar: Scalar) -> set[str]:
        return {scalar.text, *map(self.at, self.places(scalar))}

    def find_copies(self) -> None:
        finder = CopyFinder(re.sub(r"\\[nrt]", "  ", self.input) if self.task.json_inputs else self.input)
        found = {text: finder.find(text) for text in {one.text for one in self.scalars}}
        # A row may be cached, and its draws do not need the indexes that this search has built.
        self.finder = CopyFinder(finder.text)
        self.copies: dict[Scalar, list[range]] = {}
        # The kind of each value that is a single identifier, as all its copies are.
        self.kinds: dict[Scalar, str] = {}
        for one in self.scalars:
            same = dict(self.same_identifiers(one.text))
            others = sorted(match.span() for match in occurrences(same, self.input))
            self.copies[one] = list(dict.fromkeys([*found[one.text], *(range(*span) for span in others)]))
            if same and set(map(plain, map(self.at, self.copies[one]))) <= set(map(plain, same)):
                self.kinds[one] = next(iter(same.values()))
        # A label and a number with an exponent have no surrogate.
        copyable = (one for one in self.scalars if self.task.kind != LABEL and (one.quote or amounts(one.text)))
        self.contained = {one for one in copyable if self.copies[one]}
        self.exact = {one for one in self.contained if not one.is_key and any(found[one.text].values())}

    def same_identifiers(self, value: str) -> Iterator[tuple[str, str]]:
        """Yield the identifiers that differ from a value only in their punctuation, or in a phone number's prefix."""
        own = plain(value)
        may_be_phone = own.isdecimal() and 0 <= len(own) - NATIONAL_DIGITS <= MAX_PREFIX_DIGITS
        for text, kind in self.secrets.found.items():
            key = self.secrets.candidates.get(text, "\0")
            if key == own or (may_be_phone and kind == "PHONE" and key.endswith(own[-NATIONAL_DIGITS:])):
                yield text, kind

    def apply_schema(self) -> None:
        schema = parsed_schema(self.task.schema)
        described = schema.described(schema.value_of(self.at(self.answer)))
        self.branches = {steps: branches for steps, _, branches in described}
        listed = {steps for steps, value, branches in described if any(branch.lists(value) for branch in branches)}
        for one in (one for one in self.scalars if one.steps in self.branches):
            # A schema can also list whole objects and lists.
            if any(one.steps[:length] in listed for length in range(len(one.steps) + (not one.is_key))):
                self.listed.add(one)
            elif one.is_key:
                if any(branch.names(one.text) for branch in self.branches[one.steps[:-1]]):
                    self.listed.add(one)
            elif not one.quote and any(branch.types & {"number", "integer"} for branch in self.branches[one.steps]):
                self.numbers.add(one)

    def allows(self, scalar: Scalar, surrogate: str) -> bool:
        """Return whether a surrogate keeps the bounds and the format that the schema gives its value."""
        if scalar.is_key or not (branches := self.branches.get(scalar.steps)):
            return True
        try:
            value = surrogate if scalar.quote else json.loads(surrogate)
        except ValueError:
            # The surrogate is no JSON number, so it cannot keep any bound.
            return not all(branch.bounds for branch in branches)
        return parsed_schema(self.task.schema).is_within_bounds(value, branches)

    def codes_of(self, scalars: Iterable[Scalar]) -> set[str]:
        return {code for one in scalars for code in self.identifiers[one]}


def estimated_bytes(messages: Example) -> int:
    """Estimate the memory of a row with its judgement and its encoded true view."""
    text, answer = "".join(part["content"] for part in messages), str(messages[-1]["content"])
    scalars, digits = answer.count(",") + answer.count(":"), len(DIGIT.findall(text))
    return 10_000 + 25 * len(text.encode(errors="replace")) + 1200 * scalars + 80 * digits


def is_short(cell: str) -> bool:
    return len(cell.split()) <= MAX_VALUE_WORDS
