"""Scores generated answers against expected ones, for fed ask, a site's comparison and the benchmarks."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from statistics import fmean
from typing import Any

import numpy as np

from .._comparison.scores import Array
from .._data.conversations.prompts import Prompt
from .scoring.json_values import fields_in, is_structure, parse, right_fields
from .scoring.measures import Measure, defined, mean_score, share
from .scoring.texts import chrf, f1, is_same_text, rouge_l, word_f1

# An answer, and all references for its input.
Case = tuple[str, Sequence[str]]


def is_exact(answer: str, expected: str) -> bool:
    wanted = parse(expected)
    return is_same_text(answer, expected) if wanted is None else bool(parse(answer) == wanted)


def references_of(prompts: Mapping[int, Prompt]) -> dict[int, list[str]]:
    """Return the expected answers to each distinct prompt, by the first line that has one."""
    first_lines: dict[str, int] = {}
    references: dict[int, list[str]] = {}
    for line, (messages, expected) in prompts.items():
        if expected:
            first = first_lines.setdefault(json.dumps(messages, default=str), line)
            references.setdefault(first, []).append(expected)
    return references


def field_counts(answer: str, references: Sequence[str]) -> tuple[int, int, int]:
    """Count the right, the given and the expected fields, against the closest reference."""
    given = parse(answer)
    counts = [
        (right_fields(given, wanted).total(), fields_in(given).total(), fields_in(wanted).total())
        for wanted in map(parse, references)
    ]
    return max(counts, key=lambda count: (f1(*count), -count[2]))


def answer_measures(cases: Sequence[Case], groups: Array) -> dict[str, Measure]:
    """Measure each answer against its best reference. Structures are scored by field, and other answers as text."""
    exact = np.array([any(is_exact(answer, one) for one in references) for answer, references in cases])
    is_json = np.array([any(is_structure(parse(one)) for one in references) for _, references in cases])
    measures = defined(exact_match=share(exact, np.ones(len(cases)), groups))
    if is_json.any():
        is_valid = np.array([is_structure(parse(answer)) for answer, _ in cases])
        right, given, wanted = np.array([field_counts(*case) for case in cases]).T
        measures |= defined(
            valid_json=share(is_valid & is_json, is_json, groups),
            field_precision=share(right, given, groups),
            field_recall=share(right, wanted, groups),
        )
    if texts := [cases[at] for at in np.flatnonzero(~is_json).tolist()]:
        for name, score in (("rouge_l", rouge_l), ("chrf", chrf)):
            best = [max(score(answer, one) for one in references) for answer, references in texts]
            measures[name] = mean_score(np.array(best), groups[~is_json])
    return measures


def answer_scores(pairs: Sequence[tuple[str, str]]) -> dict[str, Any]:
    """Count the matches of each answer with the expected one of its own row. Programs rely on these keys."""
    right, wanted, overlaps = Counter[str](), Counter[str](), []
    for answer, expected in pairs:
        # A list within an object is one field here.
        is_list = isinstance(value := parse(expected), list)
        wanted += fields_in(value, is_list)
        right += right_fields(parse(answer), value, is_list)
        # Words alone cannot tell which item of a list has which value.
        overlaps.append(f1(*field_counts(answer, [expected])) if is_list else word_f1(answer, expected))
    return {
        "expected": len(pairs),
        "exact_matches": sum(is_exact(*pair) for pair in pairs),
        "word_f1": fmean(overlaps),
        "fields": {name: {"right": right[name], "expected": count} for name, count in wanted.items()},
    }


def scores_line(model: str, scores: Mapping[str, Any]) -> str:
    fields = ", ".join(f"{name} {one['right']:,} of {one['expected']:,}" for name, one in scores["fields"].items())
    rest = f"right by field: {fields}" if fields else f"word overlap (F1) {scores['word_f1']:.2f}"
    return f"{model}: {scores['exact_matches']:,} of {scores['expected']:,} answers match exactly; {rest}."
