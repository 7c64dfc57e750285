"""Checks a JSON Schema of any common dialect, and translates it into one that is safe for a site to apply.

The result is a graph of dicts in the dialect 2020-12. It has no reference, so nothing can be fetched, and no regular
expression. A recursive schema has cycles.
"""

from __future__ import annotations

import difflib
import json
import unicodedata
from itertools import pairwise
from typing import Any, NamedTuple
from urllib.parse import unquote

from jsonschema import Draft7Validator
from jsonschema.exceptions import best_match

from ..._util.json import depth_of
from ...errors import FederatedError
from .formats import DECIMAL, FORMATS

MAX_BYTES, MAX_DEPTH = 64_000, 32
# These keywords have no subschema, and mean the same in all dialects.
ASSERTIONS = (
    *("type", "enum", "const", "format", "required", "minProperties", "maxProperties", "minLength", "maxLength"),
    *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minItems", "maxItems"),
    "uniqueItems",
)
# To ignore one would admit rows that the creator has meant to exclude.
UNSUPPORTED = (
    *("if", "contains", "dependencies", "dependentRequired", "dependentSchemas", "unevaluatedItems"),
    *("$dynamicRef", "$recursiveRef"),
)
PERSONAL = "x-personal"
VERBATIM = "verbatim"
# Pydantic writes a Decimal as a number or a string, exactly as it writes float | str. That string gets this key.
MAY_BE_DECIMAL = "may be decimal"
# Some versions and settings of Pydantic add a pattern to a Decimal. It begins with one of these.
DECIMAL_PATTERNS = (
    r"^(?!^[-+.]*$)[+-]?0*",
    r"^[+-]?(?:(?:[0-9]+\.?[0-9]*|",
    r"^[+-]?(?:0*[0-9]{",
    r"^-?(?:(?:0|[1-9][0-9]",
)
KEYWORDS = (
    *(*ASSERTIONS, PERSONAL, "properties", "additionalProperties", "propertyNames", "patternProperties", "items"),
    *("prefixItems", "additionalItems", "allOf", "anyOf", "oneOf", "$ref", "nullable", "unevaluatedProperties"),
)
TYPES = "object, array, string, integer, number, boolean and null"
METASCHEMA = Draft7Validator(Draft7Validator.META_SCHEMA)

type Node = dict[str, Any]


class Mark(NamedTuple):
    """Holds one use of "x-personal" or of "format": "verbatim"."""

    keyword: str
    place: str
    value: bool = True


def invalid(place: str, problem: str) -> FederatedError:
    return FederatedError(f'the schema cannot be used: at "{place}", {problem}')


def document_of(text: str) -> Any:
    """Parse a schema within the limits. Its accents are composed, as those of the answers are."""
    if (size := len(text.encode())) > MAX_BYTES:
        raise FederatedError(f"the schema has {size:,} bytes, but the limit is {MAX_BYTES:,}; remove its descriptions")
    try:
        document = json.loads(unicodedata.normalize("NFC", text))
    except (ValueError, RecursionError) as error:
        raise FederatedError(f"the schema is not valid JSON: {error}") from None
    if (depth := depth_of(document)) > MAX_DEPTH:
        raise FederatedError(f"the schema has {depth} levels of objects and lists, but the limit is {MAX_DEPTH}")
    return document


class Translation:
    """Holds the translated nodes of one schema, by their places in it."""

    def __init__(self, text: str) -> None:
        self.document = document_of(text)
        self.nodes: dict[str, Node] = {}
        self.has_patterns = False
        self.unchecked_formats: set[str] = set()
        self.marks: list[Mark] = []
        # Each ignored word that resembles one with an effect, with that one.
        self.misspellings: dict[str, str] = {}
        self._pending: list[tuple[Node, Any, str]] = []
        self.root = self.node(self.document, "#")
        while self._pending:
            node, given, place = self._pending.pop()
            node |= self.translated(given, place)

    def node(self, given: Any, place: str) -> Node:
        """Return the node of a subschema. It is filled later, so that a reference can lead back to it."""
        if place not in self.nodes:
            self.nodes[place] = {}
            self._pending.append((self.nodes[place], given, place))
        return self.nodes[place]

    def translated(self, given: Any, place: str) -> Node:
        if isinstance(given, bool):
            return {} if given else {"not": {}}
        if not isinstance(given, dict):
            raise invalid(place, f"a schema must be an object, but is {json.dumps(given, ensure_ascii=False):.80}")
        # Zod writes "not": {} for a value that must be absent.
        if given.get("not") == {}:
            return {"not": {}}
        if unsupported := [keyword for keyword in (*UNSUPPORTED, "not") if keyword in given]:
            raise invalid(place, f'the keyword "{unsupported[0]}" is not supported; remove it')
        self.misspellings |= misspellings_in(given)
        node = assertions(given, place) | self.object_parts(given, place) | self.list_parts(given, place)
        node |= self.combinations(given, place) | self.marks_in(given, place) | self.string_rules(given)
        default = {"default": given["default"]} if "default" in given else {}
        # OpenAPI marks a nullable value with this keyword.
        if given.get("nullable") is True:
            self.nodes[f"{place} (unless null)"] = node
            return {"anyOf": [node, {"type": "null"}], **default}
        return node | default

    def marks_in(self, given: Node, place: str) -> Node:
        found = [Mark(VERBATIM, place)] if given.get("format") == VERBATIM else []
        if PERSONAL in given:
            if not isinstance(value := given[PERSONAL], bool):
                shown = json.dumps(value, ensure_ascii=False)
                raise invalid(place, f'"{PERSONAL}" must be true or false, but is {shown:.80}')
            found.append(Mark(PERSONAL, place, value))
        self.marks += found
        return {mark.keyword: mark for mark in found}

    def string_rules(self, given: Node) -> Node:
        """Record the patterns and formats that are not checked, and turn the pattern of a Decimal into a format."""
        if str(given.get("pattern")).startswith(DECIMAL_PATTERNS):
            return {"format": DECIMAL}
        self.has_patterns |= "pattern" in given or "patternProperties" in given
        is_about_strings = given.get("type") not in ("number", "integer")
        if is_about_strings and (name := given.get("format")) not in (None, VERBATIM, *FORMATS, *self.misspellings):
            self.unchecked_formats.add(str(name))
        return {}

    def children(self, given: Node, keyword: str, place: str) -> list[Node]:
        if not isinstance(parts := given[keyword], list) or not parts:
            raise invalid(place, f'"{keyword}" must be a list of at least one schema')
        return [self.node(part, f"{place}/{keyword}/{index}") for index, part in enumerate(parts)]

    def child(self, given: Node, keyword: str, place: str) -> Node:
        return self.node(given[keyword], f"{place}/{keyword}")

    def object_parts(self, given: Node, place: str) -> Node:
        node: Node = {}
        if not isinstance(properties := given.get("properties", {}), dict):
            raise invalid(place, '"properties" must be an object')
        for key, part in properties.items():
            step = key.replace("~", "~0").replace("/", "~1")
            node.setdefault("properties", {})[key] = self.node(part, f"{place}/properties/{step}")
        if "patternProperties" in given:
            # Only a pattern could tell which keys are additional.
            given = {**given, "additionalProperties": True}
        keywords = ("additionalProperties", "unevaluatedProperties", "propertyNames")
        return node | {keyword: self.child(given, keyword, place) for keyword in keywords if keyword in given}

    def list_parts(self, given: Node, place: str) -> Node:
        is_draft_7_tuple = isinstance(given.get("items"), list)
        first, further = ("items", "additionalItems") if is_draft_7_tuple else ("prefixItems", "items")
        node: Node = {"prefixItems": self.children(given, first, place)} if first in given else {}
        return node | ({"items": self.child(given, further, place)} if further in given else {})

    def combinations(self, given: Node, place: str) -> Node:
        """Translate references and unions. oneOf becomes anyOf, because its branches may differ only by a pattern."""
        parts = [self.target(given["$ref"], place)] if "$ref" in given else []
        parts += self.children(given, "allOf", place) if "allOf" in given else []
        parts += [{"anyOf": self.children(given, union, place)} for union in ("anyOf", "oneOf") if union in given]
        for index, (first, second) in enumerate(pairwise(given.get("anyOf", ())), 1):
            if isinstance(first, dict) and first.get("type") == "number" and second == {"type": "string"}:
                self.nodes[f"{place}/anyOf/{index}"][MAY_BE_DECIMAL] = True
        return {"allOf": parts} if parts else {}

    def target(self, reference: Any, place: str) -> Node:
        if not isinstance(reference, str) or not (reference == "#" or reference.startswith("#/")):
            raise invalid(
                place,
                f'"$ref" is {json.dumps(reference):.80}, but must lead to a part of the same file, as "#/$defs/Item"'
                " does. No reference is fetched",
            )
        found = self.document
        for step in unquote(reference).split("/")[1:]:
            parts = {str(index): part for index, part in enumerate(found)} if isinstance(found, list) else found
            if not isinstance(parts, dict) or (key := step.replace("~1", "/").replace("~0", "~")) not in parts:
                raise invalid(place, f'"$ref" is {json.dumps(reference):.80}, which the file does not have')
            found = parts[key]
        return self.node(found, unquote(reference))


def misspellings_in(given: Node) -> dict[str, str]:
    """Find the keywords and the format that JSON Schema would ignore, although a known one was probably meant."""
    words: list[tuple[str, tuple[str, ...]]] = [(keyword, KEYWORDS) for keyword in given if keyword not in KEYWORDS]
    words += [(given["format"], (VERBATIM,))] if isinstance(given.get("format"), str) else []
    matches = ((word, difflib.get_close_matches(word, known, 1, cutoff=0.85)) for word, known in words)
    return {word: found[0] for word, found in matches if found and found[0] != word}


def assertions(given: Node, place: str) -> Node:
    node = {keyword: given[keyword] for keyword in ASSERTIONS if keyword in given}
    # Draft 4 and OpenAPI make a bound exclusive with a Boolean.
    for bound, flag in (("minimum", "exclusiveMinimum"), ("maximum", "exclusiveMaximum")):
        if isinstance(node.get(flag), bool) and node.pop(flag) and bound in node:
            node[flag] = node.pop(bound)
    if error := best_match(METASCHEMA.iter_errors(node)):
        keyword = error.absolute_path[0]
        problem = f"{json.dumps(node[keyword]):.80} is not among {TYPES}" if keyword == "type" else error.message
        raise invalid(place, f'"{keyword}" is invalid: {problem:.200}')
    if node.get("enum") == []:
        raise invalid(place, '"enum" must list at least one value')
    return node
