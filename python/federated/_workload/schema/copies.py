"""Checks the values that a schema marks as verbatim against the inputs of their row."""

from __future__ import annotations

import json
import re
import unicodedata
from collections import Counter
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ..declaration import JSON
from ..field_paths import Steps, path_of
from ..verbatim import SearchedText, folded
from .descriptions import copied_values

if TYPE_CHECKING:
    from .schema import AnswerSchema

GAP = re.compile(r"\s+")


class ValuePosition(NamedTuple):
    """Locates a copied value: it is the characters from `start` up to `end` of the named input."""

    path: str
    value: str
    input: str
    start: int
    end: int


class CheckedCopies(NamedTuple):
    # The answer, in which each value that was found has the input's letters.
    text: str
    positions: list[ValuePosition]
    # The path and the text of each value that no input contains.
    absent: list[tuple[str, str]]


def checked_copies(answer: str, inputs: Mapping[str, str], schema: AnswerSchema) -> CheckedCopies:
    """Find an answer's copied values. A near miss is never corrected: it could turn hypertension into hypotension."""
    try:
        whole = schema.value_of(answer)
    except ValueError:
        return CheckedCopies(answer, [], [])
    copies = list(copied_values(schema.described(whole))) if schema.has_copied_values else []
    texts = {name: SearchedText(text) for name, text in inputs.items()} if copies else {}
    positions, absent, repetitions, is_changed = [], [], Counter[tuple[str, str]](), False
    for steps, value in copies:
        path = path_of(steps)
        if not (places := places_of(value, texts)):
            absent.append((path, value))
            continue
        # A field that repeats a value means its next occurrence.
        name, place = places[min(repetitions[path, value], len(places) - 1)]
        repetitions[path, value] += 1
        spelled = respelled(value, inputs[name][place.start : place.stop])
        positions.append(ValuePosition(path, spelled, name, place.start, place.stop))
        if spelled != value:
            whole, is_changed = with_value(whole, steps, spelled), True
    if is_changed:
        answer = json.dumps(whole, ensure_ascii=False) if schema.kind == JSON else whole
    return CheckedCopies(answer, positions, absent)


def places_of(value: str, texts: Mapping[str, SearchedText]) -> list[tuple[str, range]]:
    """Return a value's places in all inputs. If any has its exact spelling, return only those."""
    places = [(name, place) for name, text in texts.items() for place in text.find(value)]
    return [(name, place) for name, place in places if texts[name].text[place.start : place.stop] == value] or places


def respelled(value: str, source: str) -> str:
    """Return the source of a value, except for its line breaks and padding, where the value keeps its own spacing."""
    own_gaps = {len(folded(value[: gap.start()])): gap[0] for gap in GAP.finditer(value)}

    def spacing(gap: re.Match[str]) -> str:
        return " " if gap[0] == " " else own_gaps.get(len(folded(source[: gap.start()])), "")

    return unicodedata.normalize("NFC", GAP.sub(spacing, source))


def with_value(whole: Any, steps: Steps, value: str) -> Any:
    if not steps:
        return value
    whole[steps[0]] = with_value(whole[steps[0]], steps[1:], value)
    return whole
