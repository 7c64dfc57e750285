"""Finds the keys and values in the text of an answer, so that the rest of its spelling stays as it is."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Mapping
from typing import NamedTuple

from ....._data.lists import parsed
from ....._declaration import LABEL, TEXT, Declaration

# A workload that records no kind of answer can have Python's notation.
TOKEN = re.compile(
    r"""(?P<scalar>"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[-+.\w]+)(?P<colon>\s*:)?"""
    r"|(?P<opening>[{\[(])|(?P<closing>[}\])])|[\s,]+",
    re.DOTALL,
)
LITERALS = ("true", "false", "null", "True", "False", "None")
PLACEHOLDER = re.compile(r"\[[A-Z]+\]")


class Scalar(NamedTuple):
    """Holds a key, a string, a number or a label. Its place in the answer excludes its quotes."""

    text: str
    place: range
    quote: str
    # The nearest key, or else the name of the answer's column.
    field: str
    is_key: bool = False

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
        return [Scalar(answer.strip(), range(len(answer)), "", task.target)]
    if task.kind == TEXT or not isinstance(parsed(answer), (dict, list)):
        return None
    tokens = list(TOKEN.finditer(answer))
    if sum(len(token[0]) for token in tokens) < len(answer):
        return None
    found, fields = [], [task.target]
    for token in tokens:
        if token["opening"]:
            fields.append(fields[-1])
        elif token["closing"]:
            fields.pop()
        elif spelled := token["scalar"]:
            text, quote = (unquoted(spelled), spelled[0]) if spelled[0] in "\"'" else (spelled, "")
            if token["colon"]:
                fields[-1] = text
            place = range(token.start() + len(quote), token.end("scalar") - len(quote))
            found.append(Scalar(text, place, quote, fields[-1], bool(token["colon"])))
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
    """Return the place of a redacted scalar, with the quotes that a placeholder has added to a number."""
    margin = len(after.quote) - len(before.quote)
    return range(after.place.start - margin, after.place.stop + margin)
