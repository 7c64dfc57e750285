"""Checks the answers of a file against the task's schema. Only local warnings have their paths and values."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from ..field_paths import Steps, is_frequent_key, path_of
from ..verbatim import SearchedText
from .descriptions import copied_values, possible_decimals, unknown_keys

if TYPE_CHECKING:
    from .schema import AnswerSchema

# The reason for leaving out a row. It can be part of an error that a site shares, so it names nothing.
VIOLATION = "the answer violates the schema"
MAX_KINDS = 12


class RowProblems:
    """Collects the rows that have each kind of problem, with the detail that each row has."""

    def __init__(self) -> None:
        self.kinds = defaultdict[str, dict[int, str]](dict)

    def add(self, kind: str, line: int, detail: str) -> None:
        self.kinds[kind].setdefault(line, detail)

    def describe(self) -> Iterator[str]:
        """Yield a line for each kind, the most frequent first. Its example is a row with the commonest detail."""
        kinds = sorted(self.kinds.items(), key=lambda pair: -len(pair[1]))
        for kind, details in kinds[:MAX_KINDS]:
            ((detail, _),) = Counter(details.values()).most_common(1)
            line = min(line for line in details if details[line] == detail)
            rows = f"{len(details):,} rows, such as line {line}" if len(details) > 1 else f"line {line}"
            yield f"{kind} in {rows}" + (f" ({detail})" if detail else "")
        if len(kinds) > MAX_KINDS:
            yield f"there are {len(kinds) - MAX_KINDS:,} rarer kinds of this problem"


def violating_rows(answers: Mapping[int, str], schema: AnswerSchema) -> tuple[set[int], list[str]]:
    """Return the lines whose answers violate the schema, and a description of each kind of violation."""
    problems, lines = RowProblems(), set()
    for line, answer in answers.items():
        for path, problem, detail in schema.row_violations(answer):
            problems.add(f"{path or 'the answer'} {problem}", line, detail)
            lines.add(line)
    return lines, list(problems.describe())


def absent_copies(copies: Sequence[tuple[Steps, str]], inputs: Iterable[str]) -> list[str]:
    """Return the paths of the values that no input contains."""
    texts = [SearchedText(text) for text in inputs] if copies else []
    return [path_of(steps) for steps, value in copies if not any(any(text.all_places(value)) for text in texts)]


def doubtful_rows(
    answers: Mapping[int, str], inputs: Mapping[int, Mapping[str, str]], schema: AnswerSchema
) -> Iterator[str]:
    """Warn of valid answers that teach something else than the schema's author expects."""
    unknown, absent, words = RowProblems(), RowProblems(), RowProblems()
    with_quoted_numbers = set[str]()
    for line, answer in answers.items():
        description = schema.described(schema.value_of(answer))
        for path, hint in unknown_keys(description):
            unknown.add(f"the schema lacks the key {path}, which is", line, hint)
        for path, is_number in possible_decimals(description):
            kind = f"{path or 'the answer'} is no number"
            if is_number:
                with_quoted_numbers.add(kind)
            else:
                words.add(kind, line, "")
        for path in absent_copies(list(copied_values(description)), inputs[line].values()):
            absent.add(f"{path or 'the answer'} must be copied from the input, but is not there", line, "")
    for kind, hints in list(unknown.kinds.items()):
        # A rare key matters too if it stands for another one, which the model would learn to leave empty.
        if not is_frequent_key(len(hints), len(answers)) and not any(hints.values()):
            del unknown.kinds[kind]
    for text in unknown.describe():
        yield f"{text}. If it stands for a key of the schema, rename it, or that key is learned as empty."
    for text in absent.describe():
        yield f"{text}. Such a row is learned, and teaches the model to invent values."
    # A field that is meant for numbers and words has no need to quote a number.
    for kind in words.kinds.keys() - with_quoted_numbers:
        del words.kinds[kind]
    for text in words.describe():
        yield f'{text}. If it is a Decimal, correct those rows. With "format": "decimal", the schema would refuse them.'
