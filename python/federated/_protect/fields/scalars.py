"""Finds the keys and values in the text of an answer, so that the rest of its spelling stays as it is."""

from __future__ import annotations

import ast
import json
import re
from typing import NamedTuple

from ..._read.parsing.lists import parsed
from ..._workload.declaration import JSON, LABEL, TEXT, Declaration
from ..._workload.field_paths import Steps
from ..detectors.identifiers import plain

# A workload that records no kind of answer can have Python's notation.
TOKEN = re.compile(
    r"""(?P<scalar>"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[-+.\w]+|(?<!^)(?:\[\]|\{\}))(?P<colon>\s*:)?"""
    r"|(?P<opening>[{\[(])|(?P<closing>[}\])])|[\s,]+",
    re.DOTALL,
)
# An empty list is a value too: it can say that there is no finding.
LITERALS = ("true", "false", "null", "True", "False", "None", "NaN", "Infinity", "-Infinity", "[]", "{}")
MIN_DISTINCT_LENGTH = 4


class Scalar(NamedTuple):
    """Holds a key, a string, a number or a label. Its place excludes its quotes."""

    text: str
    place: range
    quote: str
    # The name of the answer's column, and the keys that lead here.
    keys: tuple[str, ...]
    # The keys and indexes that lead here. A key has the same steps as its value.
    steps: Steps = ()
    is_key: bool = False

    @property
    def field(self) -> str:
        return self.keys[-1]

    @property
    def lineage(self) -> list[Steps]:
        """The steps to each list or object around a value, apart from the whole answer, and to the value itself."""
        return [self.steps[:length] for length in range(1, len(self.steps) + 1)]

    @property
    def is_distinct(self) -> bool:
        """Return whether a value is too long to equal another one by chance."""
        return len(plain(self.text)) >= MIN_DISTINCT_LENGTH and not self.is_literal

    @property
    def is_literal(self) -> bool:
        return not self.quote and self.text in LITERALS

    @property
    def folded(self) -> str:
        """Return what the spellings of a value have in common, apart from case and spacing."""
        return " ".join(self.text.casefold().split())


def has_fields(answer: str, task: Declaration) -> bool:
    """Return whether an answer is redacted by field, and not as free text."""
    # A task with this kind writes valid JSON, which needs no check of its tokens.
    if task.kind == JSON and isinstance(parsed(answer), (dict, list)):
        return True
    return scalars_of(answer, task) is not None


def scalars_of(answer: str, task: Declaration, offset: int = 0) -> list[Scalar] | None:
    """Return the keys and values of an answer that begins at `offset`, or None if it is free text."""
    if task.kind == LABEL or (task.kind == JSON and answer == "null"):
        return [Scalar(answer.strip(), range(offset, offset + len(answer)), "", (task.target,))]
    if task.kind == TEXT or not isinstance(parsed(answer), (dict, list)):
        return None
    tokens = list(TOKEN.finditer(answer))
    if sum(len(token[0]) for token in tokens) < len(answer):
        return None
    found, steps = list[Scalar](), list[str | int]()
    for token in tokens:
        if token["opening"]:
            steps.append(0)
        elif token["closing"]:
            steps.pop()
        elif spelled := token["scalar"]:
            text, quote = (unquoted(spelled), spelled[0]) if spelled[0] in "\"'" else (spelled, "")
            if token["colon"]:
                steps[-1] = text
            place = range(offset + token.start() + len(quote), offset + token.end("scalar") - len(quote))
            keys = (task.target, *(step for step in steps if isinstance(step, str)))
            found.append(Scalar(text, place, quote, keys, tuple(steps), bool(token["colon"])))
        elif "," in token[0] and steps and isinstance(steps[-1], int):
            steps[-1] += 1
    return found


def unquoted(spelled: str) -> str:
    try:
        return str(json.loads(spelled, strict=False))
    except ValueError:
        return str(ast.literal_eval(spelled))


def escaped(text: str, quote: str) -> str:
    """Return a text as it is written between these quotes."""
    spelled = json.dumps(text, ensure_ascii=False)[1:-1] if quote else text
    return spelled.replace("'", "\\'") if quote == "'" else spelled
