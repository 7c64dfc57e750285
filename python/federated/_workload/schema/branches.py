"""Compiles a translated schema into indexed branches, so that the cost of a value does not grow with its choices.

A *subschema* describes one position in an answer. A *branch* is one shape that a value can have there, with references,
unions and intersections resolved. Both are built when they are first needed, because a recursive schema is endless.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property
from itertools import product
from typing import Any

from ...errors import FederatedError
from .dialects import MAY_BE_DECIMAL, PERSONAL, VERBATIM, Mark, Node, Translation, invalid
from .formats import FORMATS

MAX_BRANCHES, MAX_CHAINED_REFERENCES = 2_000, 32
# Intersections of recursive unions can have exponentially many branches, which must not hang a site.
MAX_TOTAL_BRANCHES = 200_000
TYPE_OF = {type(None): "null", bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}
ALL_TYPES = frozenset({*TYPE_OF.values(), "number"})
BOUNDS = (
    *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength"),
    *("minItems", "maxItems", "uniqueItems", "minProperties", "maxProperties"),
)
NO_DEFAULT = object()

Step = str | int
type Nodes = tuple[Node, ...]


def type_of(value: Any) -> str:
    if isinstance(value, float):
        return "integer" if value.is_integer() else "number"
    return "object" if isinstance(value, dict) else TYPE_OF[type(value)]


def identity(value: Any) -> Hashable:
    """Return a key that equal JSON values share. 1 equals 1.0, but not true."""
    if isinstance(value, dict):
        return frozenset((key, identity(part)) for key, part in value.items())
    if isinstance(value, list):
        return tuple(map(identity, value))
    key: Hashable = (bool, value) if isinstance(value, bool) else value
    return key


def distinct(nodes: Iterable[Node]) -> Nodes:
    return tuple({id(node): node for node in nodes}.values())


def stated_types(node: Node) -> list[str]:
    return [node["type"]] if isinstance(node["type"], str) else list(node["type"])


class Branch:
    """Holds one shape of a value. A value has that shape if it satisfies all of the `parts`."""

    def __init__(self, parts: Nodes, compiler: Compiler) -> None:
        self.parts, self.compiler, self.number = parts, compiler, compiler.branch_count
        self.allowed_types = ALL_TYPES
        for names in (stated_types(part) for part in parts if "type" in part):
            self.allowed_types &= {*names, "integer"} if "number" in names else set(names)
        # The values of "enum" and "const" by their identity, or None if the branch lists none.
        self.listed = self._listed_values()
        # The position of each named key.
        keys = dict.fromkeys(key for part in parts for key in part.get("properties", ()))
        self.properties: dict[str, int] = {key: position for position, key in enumerate(keys)}
        self.required = dict.fromkeys(key for part in parts for key in part.get("required", ())).keys()
        self.tuple_length = max((len(part.get("prefixItems", ())) for part in parts), default=0)
        self.bounds = [(keyword, part[keyword]) for part in parts for keyword in part if keyword in BOUNDS]
        self.formats = [name for name in self.values_of("format") if name in FORMATS]
        self.may_be_decimal = bool(self.values_of(MAY_BE_DECIMAL))
        self.verbatim: list[Mark] = self.values_of(VERBATIM)
        self.personal: list[Mark] = self.values_of(PERSONAL)
        self._children: dict[Step, Subschema] = {}

    def values_of(self, keyword: str) -> list[Any]:
        return [part[keyword] for part in self.parts if keyword in part]

    def _listed_values(self) -> dict[Hashable, Any] | None:
        lists = [*([value] for value in self.values_of("const")), *self.values_of("enum")]
        if not lists:
            return None
        shared = set.intersection(*(set(map(identity, values)) for values in lists))
        typed = {identity(value): value for value in lists[0] if type_of(value) in self.allowed_types}
        return {key: value for key, value in typed.items() if key in shared}

    @cached_property
    def types(self) -> frozenset[str]:
        """The types that the branch states or implies. The set is empty if it takes any."""
        if self.listed:
            return frozenset(map(type_of, self.listed.values()))
        if self.values_of("type"):
            return self.allowed_types - {"integer"} if "number" in self.allowed_types else self.allowed_types
        if self.properties:
            return frozenset({"object"})
        return frozenset({"array"} if self.tuple_length or self.values_of("items") else ())

    def takes_unlisted(self, *types: str) -> bool:
        return not self.listed and (not self.types or not self.types.isdisjoint(types))

    def lists(self, value: Any) -> bool:
        return self.listed is not None and identity(value) in self.listed

    def names(self, key: str) -> bool:
        """Return whether the schema spells out this key of an object."""
        return key in self.properties or key in self.required or bool(self.keys and self.keys.lists(key))

    def is_unknown(self, key: str) -> bool:
        """Return whether an object of named fields says nothing about this key."""
        return bool(self.properties) and key not in self.properties and not self._has_typed_entries

    @cached_property
    def _has_typed_entries(self) -> bool:
        return any(branch.parts for branch in self.other_fields.branches)

    @cached_property
    def keys(self) -> Subschema | None:
        """The subschema of an object's keys."""
        nodes = self.values_of("propertyNames")
        return self.compiler.subschema(nodes) if nodes else None

    @cached_property
    def defaults(self) -> dict[str, Any]:
        """The value that an application reads for each absent field, unless that is null."""
        optional = {key: self.child(key).default for key in self.properties if key not in self.required}
        return {key: value for key, value in optional.items() if value is not None and value is not NO_DEFAULT}

    def defaults_to_null(self, key: str) -> bool:
        return key in self.properties and key not in self.required and self.child(key).default is None

    def child(self, step: Step) -> Subschema:
        """Return the subschema of an object's field or a list's item."""
        if isinstance(step, int):
            step = min(step, self.tuple_length)
        elif step not in self.properties:
            return self.other_fields
        if step not in self._children:
            nodes = self._field_nodes(step) if isinstance(step, str) else self._item_nodes(step)
            self._children[step] = self.compiler.subschema(nodes)
        return self._children[step]

    @cached_property
    def other_fields(self) -> Subschema:
        """The subschema of the fields that are no property."""
        return self.compiler.subschema(
            self.values_of("additionalProperties") or self.values_of("unevaluatedProperties")
        )

    def _field_nodes(self, key: str) -> list[Node]:
        nodes = (part.get("properties", {}).get(key, part.get("additionalProperties")) for part in self.parts)
        return [node for node in nodes if node is not None]

    def _item_nodes(self, index: int) -> list[Node]:
        nodes = []
        for part in self.parts:
            if index < len(first := part.get("prefixItems", ())):
                nodes.append(first[index])
            elif "items" in part:
                nodes.append(part["items"])
        # A mark on a list applies to its items.
        return [*nodes, *map(self.compiler.marked_node, self.verbatim)]

    def named_parts(self) -> Iterator[tuple[Step, Subschema]]:
        """Yield the fields and items that have a path. The keys of a map have none, because the rows choose them."""
        yield from ((key, self.child(key)) for key in self.properties)
        if "array" in self.types:
            yield from ((0, self.child(index)) for index in range(self.tuple_length))
            if not self.tuple_length or any(self.values_of("items")):
                yield 0, self.child(self.tuple_length)


class Subschema:
    """Holds the branches of one position, and finds those that a value can have without trying the others."""

    def __init__(self, nodes: Nodes, branches: list[Branch], default: Any) -> None:
        self.nodes, self.branches, self.default = nodes, branches, default
        # The values that any branch lists, by their identity.
        self.listed: dict[Hashable, Any] = {}
        self._by_value, self._by_type = defaultdict[Hashable, list[Branch]](list), defaultdict[str, list[Branch]](list)
        for branch in branches:
            self.listed |= branch.listed or {}
            for key in branch.listed or ():
                self._by_value[key].append(branch)
            for name in () if branch.listed else branch.allowed_types:
                self._by_type[name].append(branch)

    def lists(self, value: Any) -> bool:
        return bool(self.listed) and identity(value) in self.listed

    def unlisted_branches(self, type_name: str) -> list[Branch]:
        """Return the branches that take values of this type without listing them."""
        return self._by_type.get(type_name, [])

    def candidates(self, value: Any) -> list[Branch]:
        """Return the branches that list a value or take its type. For an object, they also take its tag."""
        found = self.unlisted_branches(type_of(value))
        if isinstance(value, dict) and self.tag is not None and value.get(self.tag) is not None:
            tagged, untagged = self._by_tag
            found = [*tagged.get(identity(value[self.tag]), ()), *untagged]
        return [*self._by_value[identity(value)], *found] if self.lists(value) else found

    @cached_property
    def tag(self) -> str | None:
        """The key whose listed values tell most of the objects apart, as a discriminator does."""
        objects = self.unlisted_branches("object")
        if len(objects) < 2:
            return None
        choices = defaultdict[str, set[frozenset[Hashable]]](set)
        for branch in objects:
            for key in (key for key in branch.properties if branch.child(key).lists_all_values):
                choices[key].add(frozenset(branch.child(key).listed))
        counts = Counter({key: len(sets) for key, sets in choices.items() if len(sets) > 1})
        return counts.most_common(1)[0][0] if counts else None

    @property
    def lists_all_values(self) -> bool:
        return not self._by_type

    @cached_property
    def _by_tag(self) -> tuple[dict[Hashable, list[Branch]], list[Branch]]:
        tagged, untagged = defaultdict[Hashable, list[Branch]](list), []
        for branch in self.unlisted_branches("object"):
            if not (tags := branch.child(self.tag or "")).lists_all_values:
                untagged.append(branch)
                continue
            for key in tags.listed:
                tagged[key].append(branch)
        return tagged, untagged

    @cached_property
    def listed_texts(self) -> list[tuple[str, Any]]:
        """The listed values with their texts, in alphabetical order."""
        return sorted(((str(value).casefold(), value) for value in self.listed.values()), key=lambda pair: pair[0])

    @cached_property
    def tags(self) -> Subschema:
        """The subschema that lists the tags of all objects."""
        objects = self.unlisted_branches("object")
        return Subschema((), [one for branch in objects for one in branch.child(self.tag or "").branches], NO_DEFAULT)


class Compiler:
    """Builds each subschema and each branch of one schema once. It keeps the nodes alive whose IDs are its keys."""

    def __init__(self, translation: Translation) -> None:
        self.translation, self.branch_count = translation, 0
        self._alternatives: dict[int, list[Nodes]] = {}
        self._defaults: dict[int, Any] = {}
        self._marked_nodes: dict[Mark, Node] = {}
        self._branches: dict[tuple[int, ...], Branch] = {}
        self._subschemas: dict[tuple[int, ...], Subschema] = {}
        for place, node in translation.nodes.items():
            self._alternatives_of(node, place)

    def marked_node(self, mark: Mark) -> Node:
        return self._marked_nodes.setdefault(mark, {VERBATIM: mark})

    def subschema(self, given: Iterable[Node]) -> Subschema:
        """Return the subschema of the values that satisfy all given nodes."""
        nodes = distinct(given)
        if (key := tuple(map(id, nodes))) not in self._subschemas:
            branches = dict.fromkeys(map(self._branch, combined(map(self._alternatives_of, nodes), "#")))
            possible = [branch for branch in branches if branch.allowed_types and branch.listed != {}]
            self._subschemas[key] = Subschema(nodes, possible, self._shared_default(nodes))
        return self._subschemas[key]

    def _branch(self, parts: Nodes) -> Branch:
        if (key := tuple(map(id, parts))) not in self._branches:
            self.branch_count += 1
            if self.branch_count > MAX_TOTAL_BRANCHES:
                raise FederatedError(
                    f"the schema's unions combine to more than {MAX_TOTAL_BRANCHES:,} shapes; simplify them"
                )
            self._branches[key] = Branch(parts, self)
        return self._branches[key]

    def _alternatives_of(self, node: Node, place: str = "#", depth: int = 0) -> list[Nodes]:
        """Resolve a node's unions and intersections. Each alternative has the nodes that apply together."""
        if id(node) not in self._alternatives:
            if depth > 2 * MAX_CHAINED_REFERENCES:
                raise invalid(place, f"references lead in a circle, or through over {MAX_CHAINED_REFERENCES} others")
            # A mere reference adds no part, so all uses of a definition share its branches.
            own: Nodes = (node,) if node.keys() - {"allOf", "anyOf", "default"} else ()
            factors = [[] if "not" in node else [own]]
            factors += [self._alternatives_of(part, place, depth + 1) for part in node.get("allOf", ())]
            if "anyOf" in node:
                factors.append([one for part in node["anyOf"] for one in self._alternatives_of(part, place, depth + 1)])
            self._alternatives[id(node)] = combined(factors, place)
        return self._alternatives[id(node)]

    def _shared_default(self, nodes: Iterable[Node]) -> Any:
        """Return the default on which the nodes agree. A node's own default overrides that of its reference."""
        defaults = {}
        for node in nodes:
            if id(node) not in self._defaults:
                own = node["default"] if "default" in node else self._shared_default(node.get("allOf", ()))
                self._defaults[id(node)] = own
            if (default := self._defaults[id(node)]) is not NO_DEFAULT:
                defaults[identity(default)] = default
        return defaults.popitem()[1] if len(defaults) == 1 else NO_DEFAULT


def combined(factors: Iterable[list[Nodes]], place: str) -> list[Nodes]:
    """Return each way to choose one alternative of every factor."""
    found: list[Nodes] = [()]
    for factor in factors:
        if len(found) * len(factor) > MAX_BRANCHES:
            raise invalid(place, f"unions allow more than {MAX_BRANCHES:,} shapes of one value")
        found = [distinct(first + second) for first, second in product(found, factor)]
    return found
