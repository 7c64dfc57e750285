"""Tabulates what the check against the input does to the answers of PHEE. The values are counted without it."""

import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np
from federated._evaluate.scoring.thresholds import share_of_rows

from quality.tasks.data import Row
from quality.tasks.drugs import TERMS
from quality.thresholds import Answers, cell

FOUND, RESPELLED, ABSENT = "in the input", "in it with other case or spacing", "not in the input"
PLACES = (FOUND, RESPELLED, ABSENT)
FIELDS = {"drugs and effects": TERMS, "patients": ("patient",)}
# These answers are long, so hardly any reaches the thresholds of fed ask.
THRESHOLDS = (0, 0.05, 0.1, 0.2, 0.5)


def fields_of(answer: str, names: Sequence[str]) -> dict[str, Any]:
    try:
        whole = json.loads(answer)
    except ValueError:
        return {}
    return {name: whole[name] for name in names if name in whole} if isinstance(whole, dict) else {}


def values_of(answer: str, names: Sequence[str]) -> Counter[tuple[str, str]]:
    lists = {name: part if isinstance(part, list) else [part] for name, part in fields_of(answer, names).items()}
    return Counter((name, value) for name, values in lists.items() for value in values if isinstance(value, str))


def place_of(value: str, sentence: str) -> str:
    if value in sentence:
        return FOUND
    return RESPELLED if "".join(value.lower().split()) in "".join(sentence.lower().split()) else ABSENT


def value_rows(result: Mapping[str, Any], tests: Sequence[Row]) -> Iterator[list[Any]]:
    """Count the right and the wrong values by their place, and fail unless predict() has refused the same answers."""
    counts = {f"{title}, {kind}": Counter[str]() for title in FIELDS for kind in ("right", "wrong")}
    for row, answer, probability in zip(tests, result["unchecked"]["answers"], result["probabilities"], strict=True):
        for title, names in FIELDS.items():
            given, expected = values_of(answer, names), values_of(row["findings"], names)
            for kind, values in (("right", given & expected), ("wrong", given - expected)):
                counts[f"{title}, {kind}"].update(place_of(value, row["sentence"]) for _, value in values.elements())
        places = [place_of(value, row["sentence"]) for _, value in values_of(answer, (*TERMS, "patient"))]
        if (ABSENT in places) != (probability == 0):
            raise SystemExit(f"predict() gives the probability {probability} to {answer} for: {row['sentence']}")
    return ([kind, own.total(), *(own[place] for place in PLACES)] for kind, own in counts.items())


def accepted(answers: Answers, threshold: float) -> list[str]:
    """Return the share of answers above a probability, and the share of those that is exact."""
    is_above = np.array(answers.probabilities) > threshold
    exact = share_of_rows(np.array(answers.is_right)[is_above], answers.groups[is_above])
    return [cell(share_of_rows(is_above, answers.groups)), cell(exact)]


def acceptance_rows(unchecked: Answers, checked: Answers) -> list[list[str]]:
    return [[f"above {one}", *accepted(unchecked, one), *accepted(checked, one)] for one in THRESHOLDS]
