"""Warns of signs that the rules for helpdesks have misread a file for another task. It changes no reading."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ..._util.text import short_list
from ..example import Example
from ..parsing.lists import parsed
from ..sheet import Sheet
from .layout import SAMPLE_ROWS
from .messages import is_empty, text_of

# Four words, or as much text in a script without spaces.
FREE_TEXT = re.compile(r"([^\W\d]\S*\s+\W*){3}\w|[\u0e00-\u109f\u3001-\u9fff]{8}")
# Any helpdesk has a few rows with such a sign.
NOTABLE_SHARE = 0.1
# Every warning about a guessed task ends with this.
ADVICE = "A workload that declares its task (--like FILE --target COLUMN) needs no guesses."


def misreading_warnings(sheet: Sheet, talks: Mapping[int, Example], held_out: Collection[int]) -> list[str]:
    problems = [*lost_indentation(sheet, sheet.found.values())]
    # A message log has a conversation in its rows, whatever its other columns hold.
    if "role" not in sheet.found:
        problems += [*unused_texts(sheet), *lost_texts(talks.values()), *repeated_inputs(talks, held_out)]
    return [f"{problem} {ADVICE}" for problem in problems]


def has_free_text(sheet: Sheet, column: str) -> bool:
    """Return whether most of a column's values are sentences or JSON, and they are not all the same."""
    texts = {text_of(row[column]) for _, row in sheet.head(SAMPLE_ROWS) if not is_empty(row.get(column))}
    count = sum(bool(FREE_TEXT.search(text[:200])) or isinstance(parsed(text), (dict, list)) for text in texts)
    return len(texts) >= min(2, sheet.row_count) and 2 * count > len(texts)


def quoted(names: Collection[str]) -> str:
    return short_list([f'"{name}"' for name in names])


def unused_texts(sheet: Sheet) -> Iterator[str]:
    if names := [name for name in sheet.columns if name not in sheet.found.values() and has_free_text(sheet, name)]:
        yield f"the model does not see the texts in {quoted(names)}, which may be its input or its answer."


def lost_indentation(sheet: Sheet, columns: Collection[str]) -> Iterator[str]:
    if names := sorted(sheet.unindented.intersection(columns)):
        yield f"texts in {quoted(names)} lose the indentation of their first line."


def text_by(role: str, messages: Sequence[Any]) -> str:
    return "\n".join(text_of(part.get("content")) for part in messages if part["role"] == role)


def phrases(text: str, length: int) -> set[tuple[str, ...]]:
    words = re.findall(r"\w+", text.casefold())
    return {tuple(words[at : at + length]) for at in range(len(words) - length + 1)}


def stripped_phrases(role: str, talk: Example, length: int) -> set[tuple[str, ...]]:
    before, after = text_by(role, talk.raw), text_by(role, talk)
    return set() if before == after else phrases(re.sub(r"<[^<>]*>", " ", before), length) - phrases(after, length)


def is_parallel(talk: Example) -> bool:
    """Return whether both sides had about as many lines, as a translated or rewritten mail has, but a reply seldom."""
    asked, answered = (len(re.findall(r"\S.*", text_by(role, talk.raw))) for role in ("user", "assistant"))
    return min(asked, answered) > 1 and abs(asked - answered) <= 1


def lost_texts(talks: Collection[Example]) -> Iterator[str]:
    pairs = [talk for talk in talks if [part["role"] for part in talk.raw].count("assistant") == 1]
    repeated = one_sided = 0
    for talk in pairs:
        answer = text_by("assistant", talk)
        # A reply may greet the customer with the two words of a signature, which is no sign of another task.
        length = 1 if isinstance(parsed(answer), (dict, list)) else min(3, max(1, len(answer.split())))
        repeated += bool(stripped_phrases("user", talk, length) & phrases(answer, length))
        if is_parallel(talk):
            one_sided += bool(stripped_phrases("user", talk, 1)) != bool(stripped_phrases("assistant", talk, 1))
    remedy = "To keep it, add --answer strip=no."
    if repeated:
        yield f"{repeated:,} answers repeat text that was stripped from their input, so it must be invented. {remedy}"
    elif one_sided > NOTABLE_SHARE * len(talks):
        yield f"text was stripped from only one side of {one_sided:,} pairs, which breaks a translation. {remedy}"


def repeated_inputs(talks: Mapping[int, Example], held_out: Collection[int]) -> Iterator[str]:
    inputs = {line: (text_by("system", talk), text) for line, talk in talks.items() if (text := text_by("user", talk))}
    trained = {text for line, text in inputs.items() if line not in held_out}
    if (count := sum(inputs.get(line) in trained for line in held_out)) > NOTABLE_SHARE * len(held_out):
        yield (
            f"{count:,} of {len(held_out):,} held-out rows have an input that is also trained on, so their figures"
            " may be too good."
        )
