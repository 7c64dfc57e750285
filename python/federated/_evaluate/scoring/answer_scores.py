"""Scores generated answers against expected ones, for fed ask, a site's comparison and the benchmarks.

`kind` and `schema` are those of the declared task. With a schema, answers are compared as an application reads them.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from statistics import fmean
from typing import Any

import numpy as np

from ..._read.conversations.messages import Prompt
from ..._read.conversations.prompts import ToolCalls
from ..._util.statistics import Array
from ..._workload.declaration import JSON, LABEL, TEXT
from ..._workload.schema import parsed_schema
from .json_values import Embedded, FieldPair, Positional, field_pairs, is_structure, parse, rewritten
from .measures import Measure, defined, mean_score, share
from .texts import chrf, composed, f1, is_same_text, rouge_l, word_f1

# An answer or None, and all references for its input. A row that cannot be read has neither.
type Case = tuple[str | None, Sequence[str]]


def scored_answer(text: str | None, calls: Sequence[Mapping[str, Any]], references: Iterable[str]) -> str | None:
    """Return the part of an answer that is scored. A call earns nothing if a text is expected, and vice versa."""
    if text is None:
        return None
    if not any(isinstance(one, ToolCalls) == bool(calls) for one in references):
        return ""
    return ToolCalls.of(calls) if calls else text


def expected_value(text: str, kind: str | None, schema: str = "") -> Any:
    """Return an expected answer as a JSON value, or None if it is compared as text."""
    if kind == LABEL:
        return None
    if kind == JSON and schema:
        return parse(text, schema)
    value = parse(text) or parse(rewritten(text))
    # As text, the code 250.10 is not 250.1.
    return None if kind == TEXT and not is_structure(value) else value


def given_value(text: str, kind: str | None, schema: str = "") -> Any:
    """Return an answer as a JSON value, or None. Unless JSON is declared, a file may have taught Python's notation."""
    return parse(text, schema) if kind == JSON else expected_value(text, kind)


def holds_structure(text: str, kind: str | None = None, schema: str = "") -> bool:
    return is_structure(expected_value(text, kind, schema))


def is_exact(answer: str | None, expected: str, kind: str | None = None, schema: str = "") -> bool:
    if answer is None:
        return False
    if schema and answer == expected:
        return True
    if (wanted := expected_value(expected, kind, schema)) is not None:
        return bool(given_value(answer, kind, schema) == wanted)
    return is_same_text(answer, expected) or (bool(schema) and is_same_value(answer, expected, schema))


def is_same_value(answer: str, expected: str, schema: str) -> bool:
    """Compare two answers that are single values, such as numbers or timestamps."""
    with suppress(ValueError):
        given, wanted = (parsed_schema(schema).meaning(text.strip()) for text in (answer, expected))
        return type(given) is type(wanted) and bool(given == wanted)
    return False


def exact_matches(cases: Sequence[Case], kind: str | None = None, schema: str = "") -> Array:
    return np.array([any(is_exact(answer, one, kind, schema) for one in references) for answer, references in cases])


def references_of(prompts: Mapping[int, Prompt], kind: str | None = None) -> dict[int, list[str]]:
    """Return the expected answers to each distinct prompt, by the first line that has one. Labels count by row."""
    first_lines: dict[str, int] = {}
    references: dict[int, list[str]] = {}
    for line, (messages, expected) in prompts.items():
        if expected:
            first = line if kind == LABEL else first_lines.setdefault(json.dumps(messages, default=str), line)
            references.setdefault(first, []).append(expected)
    return references


def majority(labels: Sequence[str]) -> tuple[str, float]:
    """Return the most common label, and the accuracy of always predicting it."""
    ((label, count),) = Counter(" ".join(composed(one).split()) for one in labels).most_common(1)
    return label, count / len(labels)


def counts_of(pairs: Sequence[FieldPair]) -> tuple[int, int, int]:
    """Count the right, the given and the expected fields."""
    given, wanted = sum(one.given is not None for one in pairs), sum(one.wanted is not None for one in pairs)
    return sum(one.is_right for one in pairs), given, wanted


def closest_fields(answer: str, references: Sequence[str], kind: str | None, schema: str = "") -> list[FieldPair]:
    """Pair the fields of an answer with those of its closest reference."""
    given = given_value(answer, kind, schema)
    candidates = [field_pairs(given, expected_value(one, kind, schema)) for one in references]
    return max(candidates, key=lambda pairs: (f1(*counts_of(pairs)), -counts_of(pairs)[2]), default=[])


def field_counts(
    answer: str, references: Sequence[str], kind: str | None = None, schema: str = ""
) -> tuple[int, int, int]:
    return counts_of(closest_fields(answer, references, kind, schema))


def case_marks(case: Case, kind: str | None, schema: str) -> tuple[int, ...]:
    """Tell whether an answer is exact, should be JSON and is JSON, and count its fields. Each text is parsed once."""
    answer, references = case
    return (
        any(is_exact(answer, one, kind, schema) for one in references),
        any(holds_structure(one, kind, schema) for one in references),
        is_structure(parse(answer or "", schema if kind == JSON else "")),
        *field_counts(answer or "", references, kind, schema),
    )


def answer_measures(
    cases: Sequence[Case], groups: Array, kind: str | None = None, schema: str = ""
) -> dict[str, Measure]:
    """Measure each answer against its best reference. Structures are scored by field, and other answers as text."""
    marks = np.array([case_marks(case, kind, schema) for case in cases], float).reshape(-1, 6).T
    (is_match, is_json, is_valid), (right, given, wanted) = marks[:3] > 0, marks[3:]
    measures = defined(exact_match=share(is_match, np.ones(len(cases)), groups))
    if kind == LABEL:
        # Programs rely on the keys of text, so labels keep them.
        measures = defined(accuracy=measures.get("exact_match")) | measures
    # A missing answer earns as little as an empty one. An unreadable row is taken to expect what most others do.
    pairs = [(answer or "", references) for answer, references in cases]
    is_read = np.array([bool(references) for _, references in cases])
    is_json[~is_read] = 2 * is_json.sum() > is_read.sum()
    if is_json.any():
        wanted[is_json & ~is_read] = wanted[is_json & is_read].mean()
        measures |= defined(
            valid_json=share(is_valid & is_json, is_json, groups),
            field_precision=share(right, given, groups),
            field_recall=share(right, wanted, groups),
        )
    if texts := [pairs[at] for at in np.flatnonzero(~is_json).tolist()]:
        for name, score in (("rouge_l", rouge_l), ("chrf", chrf)):
            best = [max((score(answer, one) for one in references), default=0.0) for answer, references in texts]
            measures[name] = mean_score(np.array(best), groups[~is_json])
    return measures


def as_whole_fields(value: Any, opens_lists: bool) -> Any:
    """Make one field of each part that the key "fields" counts as one: a string, an empty list, or any list."""
    if isinstance(value, Embedded) or (isinstance(value, (list, Positional)) and not (value and opens_lists)):
        return object, value
    if isinstance(value, dict):
        return {name: as_whole_fields(part, opens_lists) for name, part in value.items()}
    return [as_whole_fields(part, opens_lists) for part in value] if isinstance(value, list) else value


def field_names(pairs: Iterable[FieldPair]) -> Counter[str]:
    return Counter(".".join("*" if isinstance(step, int) else step for step in one.steps) for one in pairs)


def answer_scores(pairs: Sequence[tuple[str | None, str]], kind: str | None = None, schema: str = "") -> dict[str, Any]:
    """Count the matches of each answer with the expected one of its own row. Programs rely on these keys."""
    right, wanted, invented, overlaps = Counter[str](), Counter[str](), Counter[str](), []
    matches = 0
    for given, expected in pairs:
        answer, is_match = given or "", is_exact(given, expected, kind, schema)
        matches += is_match
        # A list within an object is one field here.
        is_list = isinstance(value := expected_value(expected, kind, schema), (list, Positional))
        own = as_whole_fields(given_value(answer, kind, schema), is_list)
        fields = field_pairs(own, as_whole_fields(value, is_list))
        expected_names = field_names(one for one in fields if one.wanted)
        wanted += expected_names
        right += field_names(one for one in fields if one.is_right)
        if is_structure(value):
            invented += field_names(one for one in fields if one.given) - expected_names
        if is_match and schema:
            overlaps.append(1.0)
        elif is_list:
            # Words alone cannot tell which item of a list has which value.
            overlaps.append(f1(*counts_of(fields)))
        elif is_structure(value):
            overlaps.append(word_f1(rewritten(answer), rewritten(expected)))
        else:
            overlaps.append(word_f1(answer, expected))
    return {
        "expected": len(pairs),
        "exact_matches": matches,
        "word_f1": fmean(overlaps),
        "fields": {name: {"right": right[name], "expected": count} for name, count in wanted.items()},
        "invented_fields": dict(invented.most_common()),
    }


def scores_line(model: str, scores: Mapping[str, Any]) -> str:
    overlap = "" if scores["fields"] else f"; word overlap (F1) {scores['word_f1']:.2f}"
    return f"{model}: {scores['exact_matches']:,} of {scores['expected']:,} answers match exactly{overlap}."
