"""Finds the keys and values in the text of an answer, so that the rest of its spelling stays as it is."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Mapping
from typing import NamedTuple

from ....._data.field_paths import Steps
from ....._data.lists import parsed
from ....._declaration import LABEL, TEXT, Declaration

# A workload that records no kind of answer can have Python's notation.
TOKEN = re.compile(
    r"""(?P<scalar>"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[-+.\w]+|(?<!^)(?:\[\]|\{\}))(?P<colon>\s*:)?"""
    r"|(?P<opening>[{\[(])|(?P<closing>[}\])])|[\s,]+",
    re.DOTALL,
)
# An empty list is a value too: it can say that there is no finding.
LITERALS = ("true", "false", "null", "True", "False", "None", "NaN", "Infinity", "-Infinity", "[]", "{}")
PLACEHOLDER = re.compile(r"\[[A-Z]+\]")


class Scalar(NamedTuple):
    """Holds a key, a string, a number or a label. Its place in the answer excludes its quotes."""

    text: str
    place: range
    quote: str
    # The name of the answer's column, and the keys that lead here. An item of a list repeats the last of them.
    path: tuple[str, ...]
    is_key: bool = False
    is_item: bool = False
    # The steps by which reports name a value. Every item of a list has the index 0.
    steps: Steps = ()

    @property
    def field(self) -> str:
        return self.path[-1]

    @property
    def is_literal(self) -> bool:
        return not self.quote and self.text in LITERALS

    @property
    def folded(self) -> str:
        """Return what the spellings of a value have in common, apart from case and spacing."""
        return " ".join(self.text.casefold().split())


def scalars_of(answer: str, task: Declaration) -> list[Scalar] | None:
    """Return the keys and values of an answer in their order, or None if it is free text."""
    if task.kind == LABEL:
        return [Scalar(answer.strip(), range(len(answer)), "", (task.target,))]
    if task.kind == TEXT or not isinstance(parsed(answer), (dict, list)):
        return None
    tokens = list(TOKEN.finditer(answer))
    if sum(len(token[0]) for token in tokens) < len(answer):
        return None
    found: list[Scalar] = []
    fields, is_after_opening = [task.target], False
    steps: list[str | int] = []
    for token in tokens:
        if token["opening"]:
            fields.append(fields[-1])
            steps.append(0)
            is_after_opening = True
        elif token["closing"]:
            fields.pop()
            steps.pop()
        elif spelled := token["scalar"]:
            text, quote = (unquoted(spelled), spelled[0]) if spelled[0] in "\"'" else (spelled, "")
            if token["colon"]:
                fields[-1] = steps[-1] = text
            place = range(token.start() + len(quote), token.end("scalar") - len(quote))
            is_item = not token["colon"] and not (found and found[-1].is_key and not is_after_opening)
            found.append(Scalar(text, place, quote, tuple(fields), bool(token["colon"]), is_item, tuple(steps)))
            is_after_opening = False
    return found


def unquoted(spelled: str) -> str:
    try:
        return str(json.loads(spelled, strict=False))
    except ValueError:
        return str(ast.literal_eval(spelled))


def with_scalars(answer: str, new: Mapping[Scalar, str]) -> str:
    """Return the answer with other texts for some of its scalars."""
    for scalar in sorted(new, key=lambda one: -one.place.start):
        spelled = json.dumps(new[scalar], ensure_ascii=False)[1:-1] if scalar.quote else new[scalar]
        if scalar.quote == "'":
            spelled = spelled.replace("'", "\\'")
        answer = answer[: scalar.place.start] + spelled + answer[scalar.place.stop :]
    return answer


def new_placeholders(before: Scalar, after: Scalar) -> set[str]:
    return set(PLACEHOLDER.findall(after.text)) - set(PLACEHOLDER.findall(before.text))


def place_without_loss(before: Scalar, after: Scalar) -> range:
    """Return the place of a redacted scalar, with the quotes that would teach something about its value."""
    if after.quote != before.quote or not after.text:
        return range(after.place.start - len(after.quote), after.place.stop + len(after.quote))
    # The opening quote of an item says that the list is not empty.
    return range(after.place.start - (len(after.quote) if after.is_item else 0), after.place.stop)
