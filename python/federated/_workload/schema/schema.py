"""Applies a task's schema to its answers: writes, reads and validates them, and finds their copied values."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any

from ..._read.values import cell_text, decoded, normalised
from ..._util.json import depth_of
from ..declaration import JSON, LABEL
from . import marks
from .branches import Branch, Compiler
from .descriptions import Description
from .dialects import PERSONAL, VERBATIM, Mark, Translation, invalid
from .reading import AnswerReader
from .validation import MISSING, Validator, Violation, is_within_bounds
from .writing import MAX_ANSWER_DEPTH, AnswerWriter

STRUCTURES = {"object", "array"}
NULL = "null"


class AnswerSchema:
    """Holds a checked schema."""

    def __init__(self, text: str) -> None:
        self.translation = Translation(text)
        self.root = Compiler(self.translation).subschema([self.translation.root])
        roots = self.root.branches
        if not roots or not all(branch.types for branch in roots):
            raise invalid("#", 'the answer needs a type, such as "type": "object", or an "enum" of labels')
        # The kind of answer, or None if the schema fits both labels and text.
        self.kind: str | None = None
        if any(branch.types & STRUCTURES for branch in roots):
            self.kind = JSON
        elif self.root.listed and all(branch.listed or branch.types == {NULL} for branch in roots):
            self.kind = LABEL
        self._labels = {cell_text(value): value for value in self.root.listed.values() if value is not None}
        self._takes_strings = any("string" in branch.types for branch in roots)
        # Whether null is an answer. Outside JSON, its text must not also be a valid string.
        is_distinct = self.kind == JSON or not Validator().accepting(NULL, self.root)
        self.takes_null = is_distinct and any(NULL in branch.types for branch in roots)
        has_proposals = any(not mark.value for mark in self._marks(PERSONAL))
        self._proposals = marks.proposals(self.root) if has_proposals else {}
        # The paths of the values that "x-personal": false proposes to learn as they are, in the schema's order.
        self.non_personal_paths = tuple(self._proposals)

    def _marks(self, keyword: str) -> list[Mark]:
        return [mark for mark in self.translation.marks if mark.keyword == keyword]

    @cached_property
    def _effective_verbatim(self) -> set[Mark]:
        return marks.effective_verbatim(self.root) if self._marks(VERBATIM) else set()

    @cached_property
    def value_paths(self) -> list[str]:
        """The paths at which the schema names single values, the shallow ones first."""
        return marks.value_paths(self.root)

    @property
    def has_copied_values(self) -> bool:
        return bool(self._effective_verbatim)

    @property
    def ineffective_marks(self) -> list[Mark]:
        """The marks that change nothing. "x-personal": true always holds, because it is the default."""
        effective = self._effective_verbatim.union(*self._proposals.values())
        claims = [*self._marks(VERBATIM), *(mark for mark in self._marks(PERSONAL) if not mark.value)]
        return [mark for mark in claims if mark not in effective]

    @property
    def needs_unnamed_nulls(self) -> bool:
        """Return whether an answer can need a null outside a property: as a whole, or as a required entry of a map."""
        branches = (branch for subschema in marks.reachable(self.root) for branch in subschema.branches)
        maps = (branch for branch in branches if branch.required - branch.properties.keys())
        return self.takes_null or any(branch.other_fields.candidates(None) for branch in maps)

    def written(self, cell: Any) -> str:
        """Write an answer as the model learns it, or return "" for a missing one."""
        given = decoded(cell) if self.kind == JSON else cell
        if depth_of(given, MAX_ANSWER_DEPTH) > MAX_ANSWER_DEPTH:
            return cell_text(cell, self.kind == JSON)
        if (value := normalised(given, keeps_nulls=True)) is None:
            return NULL if self.takes_null else ""
        if self.kind != JSON:
            text = cell_text(cell)
            return text.strip() if text.strip() in self._labels else text
        if not isinstance(value, (dict, list)):
            if not (text := cell_text(cell, is_json=True)):
                return ""
            value = value if Validator().accepting(value, self.root) else json.loads(text)
        return json.dumps(AnswerWriter().write(value, self.root), ensure_ascii=False)

    def value_of(self, answer: str) -> Any:
        """Return the value that an answer spells. Raise ValueError if it must be JSON, and is not."""
        if self.kind == JSON:
            return strict_json(answer)
        if (label := answer.strip()) in self._labels:
            return self._labels[label]
        if not self._takes_strings or (label == NULL and self.takes_null):
            with suppress(ValueError):
                return strict_json({"True": "true", "False": "false"}.get(label, label))
        return answer

    def meaning(self, answer: str) -> Any:
        """Return a value that equals that of another answer if an application reads the same from both.

        Raise ValueError if the answer must be JSON, and is not.
        """
        return AnswerReader().read(self.value_of(answer), [self.root])

    def violations(self, answer: str) -> list[Violation]:
        try:
            value = self.value_of(answer)
        except ValueError as error:
            return [Violation("", str(error))]
        # Such a text is what a file's broken cell becomes.
        if self.kind == JSON and isinstance(value, str) and value.lstrip().startswith(("{", "[")):
            return [Violation("", "is not valid JSON")]
        return Validator().violations(value, self.root)

    def row_violations(self, answer: str) -> list[Violation]:
        """Check an answer from written(), which has dropped any null that the schema does not allow."""
        found = self.violations(answer)
        return [one._replace(problem=f"{MISSING} or null") if one.problem == MISSING else one for one in found]

    def described(self, value: Any) -> Description:
        """Describe an answer's value and everything inside it. An invalid part has the branch that fits it best."""
        return list(Validator().described(value, [self.root]))

    def published(self, value: Any) -> Iterator[str]:
        """Yield the keys of an answer's value that the schema names, and the strings that it lists in their place."""
        for _, part, branches in self.described(value):
            if isinstance(part, dict):
                yield from (key for key in part if any(key in branch.properties for branch in branches))
            elif isinstance(part, str) and any(branch.lists(part) for branch in branches):
                yield part

    @staticmethod
    def is_within_bounds(value: Any, branches: list[Branch]) -> bool:
        """Return whether a value can replace one that has these branches."""
        return not branches or any(is_within_bounds(value, branch) for branch in branches)


def strict_json(text: str) -> Any:
    """Parse JSON as an application would. Raise ValueError with the words that follow "the answer"."""
    try:
        value = json.loads(text)
        # Python also reads NaN, and takes 1e999 for infinity.
        json.dumps(value, allow_nan=False)
    except ValueError, RecursionError:
        raise ValueError("is not valid JSON") from None
    if depth_of(value) > MAX_ANSWER_DEPTH:
        raise ValueError(f"has more than {MAX_ANSWER_DEPTH} levels")
    return value
