"""Scores generated answers against expected ones."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from statistics import fmean
from typing import Any


def fields_of(text: str) -> dict[str, Any] | None:
    """Return the values of a JSON object by their paths, or None for any other text. A code fence is allowed."""

    def flat(value: Any, path: tuple[str, ...]) -> Iterator[tuple[str, Any]]:
        if isinstance(value, dict) and value:
            yield from (field for name, part in value.items() for field in flat(part, (*path, name)))
        else:
            # In Python, true equals 1.
            yield ".".join(path), (isinstance(value, bool), value)

    try:
        found = json.loads(re.sub(r"^```(?:json)?|```$", "", text.strip()))
    except (ValueError, RecursionError):
        return None
    return dict(flat(found, ())) if isinstance(found, dict) else None


def word_f1(answer: str, expected: str) -> float:
    given, wanted = (Counter(re.findall(r"\w+", text.casefold())) for text in (answer, expected))
    return 2 * (given & wanted).total() / max(1, given.total() + wanted.total())


def answer_scores(pairs: Sequence[tuple[str, str]]) -> dict[str, Any]:
    """Score pairs of an answer and the expected one. White space and the order of JSON fields do not count."""
    exact, right, wanted = 0, Counter[str](), Counter[str]()
    for answer, expected in pairs:
        given, fields = fields_of(answer) or {}, fields_of(expected) or {}
        exact += given == fields if fields else answer.split() == expected.split()
        wanted.update(fields.keys())
        right.update(name for name, value in fields.items() if given.get(name) == value)
    by_field = {name: {"right": right[name], "expected": count} for name, count in wanted.items()}
    overlap = fmean(word_f1(*pair) for pair in pairs)
    return {"expected": len(pairs), "exact_matches": exact, "word_f1": overlap, "fields": by_field}


def scores_line(model: str, scores: Mapping[str, Any]) -> str:
    fields = ", ".join(f"{name} {one['right']:,} of {one['expected']:,}" for name, one in scores["fields"].items())
    rest = f"right by field: {fields}" if fields else f"word overlap (F1) {scores['word_f1']:.2f}"
    return f"{model}: {scores['exact_matches']:,} of {scores['expected']:,} answers match exactly; {rest}."
