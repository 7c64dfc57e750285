"""Drafts the JSON Schema of a task's answers from a sample, for the creator to edit."""

from __future__ import annotations

import unicodedata
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ..._read import Sheet
from ..._read.parsing.classes import plain_class
from ..._read.sheet import WARNING
from ..._read.split import reading_test_set
from ..._read.values import Pairs, decoded, normalised
from ..._util.notes import briefly
from ..._util.text import short_list
from ..._workload.answer_kinds import merged_order
from ..._workload.declaration import JSON, Declaration
from ..._workload.declared import columns_found, input_texts, written
from ..._workload.field_paths import Steps, is_frequent_key, path_of, walk
from ..._workload.verbatim import COPIED_SHARE, SearchedText, is_copied
from .redaction.trial import redacted

if TYPE_CHECKING:
    from .trainer import ChatTrainer

MAX_DEPTH = 12
TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "integer", float: "number"}


class Sampled(NamedTuple):
    """Holds one value of a field, with the person and the inputs of its row."""

    value: Any
    person: Hashable
    inputs: Mapping[str, str]


@dataclass
class SchemaOffer:
    """Holds a schema that was drafted from a sample, and what the creator must know about it."""

    schema: dict[str, Any]
    notes: list[str]
    # False if it rejects rows of its own sample, or lacks keys that many of them have. It then needs editing.
    fits_sample: bool


def drafted_schema(recipe: ChatTrainer, sheet: Sheet, task: Declaration, lines: Sequence[int]) -> SchemaOffer:
    """Return a schema that the answers in these lines follow."""
    draft = SchemaDraft(task, shareable_values(recipe, sheet))
    schema = draft.schema(sampled_answers(sheet, task, lines, recipe.given["group"]))
    return SchemaOffer(schema, list(draft.notes()), fits_sample=not draft.incomplete)


def null_notes(sheet: Sheet, task: Declaration, lines: Sequence[int]) -> Iterator[str]:
    """Name the fields that an application will find missing, because only a schema can keep a null."""
    answers = sampled_answers(sheet, task, lines) if task.kind == JSON and not task.schema else ()
    nulls = (steps for one in answers for steps, part in walk(one.value) if part is None and isinstance(steps[-1], str))
    if paths := list(dict.fromkeys(map(path_of, nulls))):
        yield (
            f"The model learns to omit these fields when they are null: {short_list(paths, limit=10)}. To keep them,"
            " give a schema that requires them with --option schema=@FILE. --draft FILE writes one."
        )


def sampled_answers(sheet: Sheet, task: Declaration, lines: Sequence[int], group: str = "") -> list[Sampled]:
    *inputs, target = columns_found(sheet, task)
    rows, answers = {line: row for line, row in sheet.rows}, []
    for line, row in ((line, rows[line]) for line in lines):
        cell = row.get(target)
        value = with_nulls(decoded(cell)) if task.kind == JSON else written(cell, task.target, task).strip()
        if task.kind != JSON or isinstance(value, (dict, list)):
            person = plain_class(row.get(sheet.matches(group)[0])) if group else line
            answers.append(Sampled(value, person, input_texts(row, inputs, task)))
    return answers


def with_nulls(value: Any, depth: int = 0) -> Any:
    """Convert a value to JSON's types. Unlike normalised(), keep its null fields and the order of its keys."""
    if isinstance(value, (Mapping, Pairs)):
        fields = dict(value).items() if depth < MAX_DEPTH else ()
        return {str(normalised(key)): with_nulls(part, depth + 1) for key, part in fields}
    if isinstance(value, (list, tuple, np.ndarray)):
        return [with_nulls(part, depth + 1) for part in value if depth < MAX_DEPTH]
    return normalised(value)


def shareable_values(recipe: ChatTrainer, sheet: Sheet) -> set[tuple[str, str]]:
    """Return the values that five persons have and that are no secret, each with its path. Redaction decides that."""
    with reading_test_set():
        examples = redacted(recipe, sheet)
    allowed, refused = set[tuple[str, str]](), set[tuple[str, str]]()
    for talk in (talk for talk in (examples.trained if examples else ()) if talk.protection.field_rule):
        for scalar, is_shareable in talk.protection.field_rule.shareable(talk.original).items():
            (allowed if is_shareable else refused).add((path_of(scalar.steps), scalar.text))
    return allowed - refused


@dataclass
class SchemaDraft:
    """Infers a schema, and collects the paths about which the creator must be told."""

    task: Declaration
    shareable: set[tuple[str, str]]
    enums: list[str] = field(default_factory=list)
    unlisted: list[str] = field(default_factory=list)
    copied: list[str] = field(default_factory=list)
    with_rare_keys: list[str] = field(default_factory=list)
    # For each object whose rare keys are frequent when taken together, how often it has one.
    incomplete: list[str] = field(default_factory=list)

    def schema(self, values: Sequence[Sampled], steps: Steps = ()) -> dict[str, Any]:
        present = [one for one in values if one.value is not None]
        types = list(dict.fromkeys(TYPES[type(one.value)] for one in present))
        if "number" in types and "integer" in types:
            types.remove("integer")
        if not types:
            return {}
        is_nullable = len(present) < len(values)
        names = [*types, "null"] if is_nullable else types
        schema: dict[str, Any] = {"type": names[0] if len(names) == 1 else names}
        if objects := [one for one in present if isinstance(one.value, dict)]:
            schema |= self.properties(objects, steps)
        lists = [one for one in present if isinstance(one.value, list)]
        if items := [one._replace(value=item) for one in lists for item in one.value]:
            schema["items"] = self.schema(items, (*steps, 0))
        return schema | (self.string_rule(present, steps, is_nullable) if types == ["string"] else {})

    def properties(self, objects: Sequence[Sampled], steps: Steps) -> dict[str, Any]:
        """Name only the frequent keys, because a rare one may be a name."""
        fields = defaultdict[str, list[Sampled]](list)
        for one in objects:
            for key, value in one.value.items():
                fields[key].append(one._replace(value=value))
        persons = {key: len({one.person for one in values}) for key, values in fields.items()}
        frequent = {key for key in fields if is_frequent_key(len(fields[key]), len(objects), persons[key])}
        if len(frequent) < len(fields):
            self.with_rare_keys.append(path_of(steps) or "the answer")
        if is_frequent_key(count := sum(not frequent.issuperset(one.value) for one in objects), len(objects)):
            self.incomplete.append(f"{path_of(steps) or 'the answer'} ({count:,} of {len(objects):,} times)")
        keys = merged_order(Counter(tuple(one.value) for one in objects), frequent)
        required = [key for key in keys if len(fields[key]) == len(objects)]
        return {"properties": {key: self.schema(fields[key], (*steps, key)) for key in keys}, "required": required}

    def string_rule(self, strings: Sequence[Sampled], steps: Steps, is_nullable: bool) -> dict[str, Any]:
        values = sorted({one.value for one in strings})
        shareable = {value for value in values if (path_of(steps), value) in self.shareable}
        if len(shareable) == len(values):
            self.enums.append(path_of(steps) or "the answer")
            return {"enum": [*values, None] if is_nullable else values}
        if are_verbatim(strings):
            self.copied.append(path_of(steps) or "the answer")
            return {"format": "verbatim"}
        if not steps or 2 * sum(one.value in shareable for one in strings) > len(strings):
            self.unlisted.append(path_of(steps) or "the answer")
        return {}

    def notes(self) -> Iterator[str]:
        if self.enums:
            yield briefly(
                f"The schema lists the sample's values of {short_list(self.enums)}. Every site will see these values."
                " Add any that the sample lacks, or rows that have one are left out.",
                "A row with a value that is not listed is left out, so add any that the sample lacks.",
            )
        if self.unlisted:
            yield (
                f"The schema lists no values of {short_list(self.unlisted)}, because some are secrets, misspelt, or"
                ' have fewer than five persons. List those that every site may see under "enum".'
            )
        if self.copied:
            yield briefly(f'These are marked "verbatim", and are checked against the input: {short_list(self.copied)}.')
        if self.with_rare_keys:
            yield (
                f"The sample has rare keys in {short_list(self.with_rare_keys)}. The schema omits them, because they"
                " may be personal or misspelt. Add any that belongs to the task."
            )
        if self.incomplete:
            yield f"{WARNING}the schema often lacks a key of {short_list(self.incomplete)}."


def are_verbatim(strings: Sequence[Sampled]) -> bool:
    """Return whether the inputs contain nearly all strings. A field with a case of its own would lose that."""
    pairs = [(one.value, "\0".join(one.inputs.values())) for one in strings if one.value.strip()]
    same_case = sum(letters_of(value) in letters_of(text) for value, text in pairs)
    return same_case >= COPIED_SHARE * len(pairs) and is_copied((value, SearchedText(text)) for value, text in pairs)


def letters_of(text: str) -> str:
    return "".join(unicodedata.normalize("NFC", text).split())
