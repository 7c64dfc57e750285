"""Applies a task's schema to its answers: writes them in its order, validates them and finds their copied values."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice, product
from typing import Any, NamedTuple

from ..._declaration import JSON, LABEL
from ..field_paths import Steps, nearest_key, path_of
from ..values import cell_text, decoded, normalised
from .dialects import MAX_DEPTH, PERSONAL, VERBATIM, Node, Translation, depth_of, invalid
from .validation import MISSING, STEP_COUNTER, Validator, Violation, violations_of

MAX_BRANCHES, MAX_CHAINED_REFERENCES = 2_000, 32
# A model that repeats an opening bracket must not exhaust the stack.
MAX_ANSWER_DEPTH = 32
# Shared definitions can multiply the paths of a small schema.
MAX_PATHS = 5_000
STRUCTURES = {"object", "array"}
ANYTHING: Node = {}


class MarkedNode(NamedTuple):
    """Holds a node with the values of "x-personal" on the way to it, and the IDs of the nodes around it."""

    node: Node
    marks: frozenset[bool] = frozenset()
    outer: frozenset[int] = frozenset()


class AnswerSchema:
    """Holds a checked schema. A *branch* is one shape that a value can have, with references and unions resolved."""

    def __init__(self, text: str) -> None:
        translation = Translation(text)
        self.root, self.has_patterns = translation.root, translation.has_patterns
        self.misspellings = translation.misspellings
        self.has_copied_values = any(node.get("format") == VERBATIM for node in translation.nodes.values())
        # Each entry keeps its node alive, whose ID is its key.
        self._branches: dict[int, tuple[Node, list[Node]]] = {}
        for place, node in translation.nodes.items():
            self.branches(node, place)
        roots = self.branches(self.root)
        if not roots or not all(map(types_of, roots)):
            raise invalid("#", 'the answer needs a type, such as "type": "object", or an "enum" of labels')
        # The kind of answer, or None if the schema fits both labels and text.
        self.kind: str | None = None
        if any(types_of(branch) & STRUCTURES for branch in roots):
            self.kind = JSON
        elif all(map(listed_values, roots)):
            self.kind = LABEL
        self._labels = {cell_text(value): value for branch in roots for value in listed_values(branch)}
        self.has_proposals = any(node.get(PERSONAL) is False for node in translation.nodes.values())
        # The paths of the values that "x-personal": false proposes to learn as they are, in the schema's order.
        self.non_personal_paths = self._proposed_paths() if self.has_proposals else ()

    def _proposed_paths(self) -> tuple[str, ...]:
        paths = list(islice(self._judged_paths([MarkedNode(self.root)], ()), MAX_PATHS + 1))
        if len(paths) > MAX_PATHS:
            raise invalid("#", f'"{PERSONAL}" cannot be used with more than {MAX_PATHS:,} fields')
        return tuple(path for path, is_proposed in paths if path and is_proposed)

    def _judged_paths(self, nodes: Sequence[MarkedNode], steps: Steps) -> Iterator[tuple[str, bool]]:
        """Yield each path, and whether every shape that has a value there is marked false and nowhere true."""
        verdicts, inner = list[bool](), defaultdict[str | int, dict[Any, MarkedNode]](dict)
        for node, outer_marks, outer in nodes:
            for branch in self.branches(node):
                marks = outer_marks | {branch[PERSONAL]} if PERSONAL in branch else outer_marks
                if takes_unlisted_values(branch):
                    verdicts.append(marks == {False})
                for step, part in named_parts(branch):
                    inner[step].setdefault((id(part), marks), MarkedNode(part, marks, outer | {id(node)}))
        yield path_of(steps), bool(verdicts) and all(verdicts)
        # A recursive schema has endless paths, so only its outermost level can be proposed.
        is_repeated = any(id(one.node) in one.outer for parts in inner.values() for one in parts.values())
        if not is_repeated and len(steps) < MAX_DEPTH:
            for step, parts in inner.items():
                yield from self._judged_paths(list(parts.values()), (*steps, step))

    def branches(self, node: Node, place: str = "#", depth: int = 0) -> list[Node]:
        if id(node) not in self._branches:
            if depth > 2 * MAX_CHAINED_REFERENCES:
                raise invalid(place, f"references lead in a circle, or through over {MAX_CHAINED_REFERENCES} others")
            factors = [self.branches(part, place, depth + 1) for part in node.get("allOf", ())]
            if "anyOf" in node:
                factors.append([one for part in node["anyOf"] for one in self.branches(part, place, depth + 1)])
            found = [] if "not" in node else [{key: node[key] for key in node if key not in ("allOf", "anyOf")}]
            for factor in factors:
                if len(found) * len(factor) > MAX_BRANCHES:
                    raise invalid(place, f"unions allow more than {MAX_BRANCHES:,} shapes of one value")
                found = [merged(*pair) for pair in product(found, factor)]
            self._branches[id(node)] = node, found
        return self._branches[id(node)][1]

    def written(self, cell: Any) -> str:
        """Write an answer as the model learns it, or return "" for a missing one."""
        text = cell_text(cell, self.kind == JSON)
        if self.kind != JSON:
            return text.strip() if text.strip() in self._labels else text
        STEP_COUNTER.steps = 0
        with suppress(ValueError):
            return json.dumps(self._shaped(self.value_of(text), self.root), ensure_ascii=False)
        return text

    def value_of(self, answer: str) -> Any:
        """Return the value that an answer spells. Raise ValueError if it must be JSON, and is not."""
        if self.kind == JSON:
            return strict_json(answer)
        if (label := answer.strip()) in self._labels:
            return self._labels[label]
        if not any("string" in types_of(branch) for branch in self.branches(self.root)):
            with suppress(ValueError):
                return strict_json({"True": "true", "False": "false"}.get(label, label))
        return answer

    def violations(self, answer: str) -> list[Violation]:
        STEP_COUNTER.steps = 0
        try:
            value = self.value_of(answer)
        except ValueError as error:
            return [Violation("", str(error))]
        # Such a text is what a file's broken cell becomes.
        if self.kind == JSON and isinstance(value, str) and value.lstrip().startswith(("{", "[")):
            return [Violation("", "is not valid JSON")]
        return violations_of(value, self.root)

    def row_violations(self, answer: str) -> list[Violation]:
        """Check an answer from written(), which has dropped any null that the schema does not allow."""
        found = self.violations(answer)
        return [one._replace(problem=f"{MISSING} or null") if one.problem == MISSING else one for one in found]

    def copied_values(self, value: Any) -> Iterator[tuple[Steps, str]]:
        """Yield the strings of an answer's value that must come from the input."""
        for steps, part, branch in self.described(value):
            if isinstance(part, str) and part.strip() and branch.get("format") == VERBATIM:
                yield steps, part

    def published(self, value: Any) -> Iterator[str]:
        """Yield the keys of an answer's value that the schema names, and the strings that it lists in their place."""
        for _, part, branch in self.described(value):
            if isinstance(part, dict):
                yield from part.keys() & branch.get("properties", ())
            elif isinstance(part, str) and part in listed_values(branch):
                yield part

    def unknown_keys(self, value: Any) -> Iterator[tuple[str, str]]:
        """Yield the path of each key that an object of named fields does not name, and a hint on the nearest one."""
        for steps, part, branch in self.described(value):
            if isinstance(part, dict) and (known := branch.get("properties")):
                filled = [key for key in part if part[key] is not None]
                for key in (key for key in part if key not in known and not branch.get("additionalProperties")):
                    yield path_of((*steps, key)), nearest_key(key, known, filled)

    def described(self, value: Any) -> list[tuple[Steps, Any, Node]]:
        """Return an answer's value and everything inside it, each with the branch that describes it."""
        STEP_COUNTER.steps = 0
        return list(self._described(value, self.root, ()))

    def _described(self, value: Any, node: Node, steps: Steps) -> Iterator[tuple[Steps, Any, Node]]:
        yield steps, value, (branch := self._branch_for(value, node))
        if isinstance(value, (dict, list)):
            for step, part in value.items() if isinstance(value, dict) else enumerate(value):
                yield from self._described(part, child(branch, step), (*steps, step))

    def _branch_for(self, value: Any, node: Node) -> Node:
        """Return the branch of a value's type that it violates least."""
        fitting = [branch for branch in self.branches(node) if takes_type(branch, value)]
        if len(fitting) > 1:
            return min(fitting, key=lambda branch: len(violations_of(self._shaped_as(value, branch), branch)))
        return fitting[0] if fitting else ANYTHING

    def _shaped(self, value: Any, node: Node) -> Any:
        # Logs of function calls hold their arguments in a string.
        is_packed = isinstance(value, str) and not any(takes_type(one, value) for one in self.branches(node))
        if is_packed and isinstance(unpacked := decoded(value), (dict, list)) and depth_of(unpacked) < MAX_ANSWER_DEPTH:
            value = normalised(unpacked)
        return self._shaped_as(value, self._branch_for(value, node)) if isinstance(value, (dict, list)) else value

    def _shaped_as(self, value: Any, branch: Node) -> Any:
        """Order an object's keys, and give it null in exactly those empty fields that are required and nullable."""
        STEP_COUNTER.count()
        if isinstance(value, list):
            return [self._shaped(part, child(branch, index)) for index, part in enumerate(value)]
        if not isinstance(value, dict):
            return value
        fields, properties, required = {}, branch.get("properties", {}), branch.get("required", ())
        for key in dict.fromkeys([*properties, *sorted(value)]):
            if value.get(key) is not None:
                fields[key] = self._shaped(value[key], child(branch, key))
            # A required key that is no property may be a typo, which must not be added to every answer.
            elif key in required and key in properties and self.is_nullable(properties[key]):
                fields[key] = None
        return fields

    def is_nullable(self, node: Node) -> bool:
        return any(takes_type(branch, None) for branch in self.branches(node))


def merged(first: Node, second: Node) -> Node:
    """Combine two branches that both apply. The result guides the writing of a value, but never validates an answer."""
    both = second | first
    if "properties" in first and "properties" in second:
        both["properties"] = first["properties"] | second["properties"]
        for key in first["properties"].keys() & second["properties"].keys():
            both["properties"][key] = {"allOf": [first["properties"][key], second["properties"][key]]}
    if first.get("items") and second.get("items"):
        both["items"] = {"allOf": [first["items"], second["items"]]}
    if second.get(PERSONAL):
        both[PERSONAL] = True
    if "required" in both:
        both["required"] = [*dict.fromkeys([*first.get("required", ()), *second.get("required", ())])]
    return both


def child(branch: Node, step: str | int) -> Node:
    """Return the schema of an object's field or a list's item."""
    if isinstance(step, str):
        found = branch.get("properties", {}).get(step, branch.get("additionalProperties"))
    else:
        first = branch.get("prefixItems", ())
        found = first[step] if step < len(first) else branch.get("items")
    return found or ANYTHING


def named_parts(branch: Node) -> Iterator[tuple[str | int, Node]]:
    """Yield the fields and items that have a path. The keys of a map have none, because the rows choose them."""
    yield from branch.get("properties", {}).items()
    if "array" in types_of(branch):
        first = branch.get("prefixItems", ())
        yield from ((0, part) for part in first)
        if rest := branch.get("items"):
            yield 0, rest
        elif not first:
            yield 0, ANYTHING


def takes_unlisted_values(branch: Node) -> bool:
    """Return whether a branch takes strings or numbers that the schema does not list."""
    return not listed_values(branch) and any(takes_type(branch, value) for value in ("", 0))


def listed_values(branch: Node) -> list[Any]:
    return [branch["const"]] if "const" in branch else list(branch.get("enum", ()))


def type_of(value: Any) -> str:
    kinds = ("null", "boolean", "integer", "number", "string", "array", "object")
    return next(kind for kind in kinds if Validator.TYPE_CHECKER.is_type(value, kind))


def types_of(branch: Node) -> set[str]:
    """Return the types that a branch states or implies. The set is empty if it takes any."""
    if values := listed_values(branch):
        return set(map(type_of, values))
    if "type" in branch:
        return {branch["type"]} if isinstance(branch["type"], str) else set(branch["type"])
    if "properties" in branch:
        return {"object"}
    return {"array"} if branch.keys() & {"items", "prefixItems"} else set()


def takes_type(branch: Node, value: Any) -> bool:
    types = types_of(branch)
    return not types or any(Validator.TYPE_CHECKER.is_type(value, kind) for kind in types)


def strict_json(text: str) -> Any:
    """Parse JSON as an application would. Raise ValueError with the words that follow "the answer"."""
    try:
        value = json.loads(text)
        # Python also reads NaN, and takes 1e999 for infinity.
        json.dumps(value, allow_nan=False)
    except (ValueError, RecursionError):
        raise ValueError("is not valid JSON") from None
    if depth_of(value) > MAX_ANSWER_DEPTH:
        raise ValueError(f"has more than {MAX_ANSWER_DEPTH} levels")
    return value
