"""Scores the last answers of a site's held-out conversations, each by its kind, for a workload without a task."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._evaluate.scoring.answer_scores import holds_structure, is_exact, scored_answer
from .._evaluate.scoring.field_errors import ExpectedFields
from .._evaluate.scoring.texts import rouge_l
from .._read.conversations.messages import Prompt, learned
from .._read.conversations.prompts import ToolCalls, prompt_of
from .._read.example import Example
from .._use.predictors.chat import GenerativePredictor, answer_all
from .._use.predictors.prompts import MAX_NEW_TOKENS
from .._use.scorecards.answer_scorecard import input_of
from .._util.statistics.means import numbered
from .._workload.answer_kinds import is_short, kind_of
from .._workload.declaration import JSON, LABEL, TEXT
from .score_sums import MAX_ROWS, MIN_PATH_PERSONS, MIN_PERSONS, TOOL_CALL, RowScores
from .settings import Settings
from .task_test import SiteTest, TaskTest, counted_fields, in_turns

if TYPE_CHECKING:
    from ..recipes import Examples
    from ..recipes.chat.trainer import ChatTrainer

# Free text takes the longest to generate, and its score says the least.
MAX_TEXT_ROWS = 50
# Only so many rows of each side are examined. Their order is that of a hash.
MAX_EXAMINED_ROWS = 2000
# Conversations can be long, so a forecast times only this many tokens of each prompt.
TIMED_PROMPT_TOKENS = 64


@dataclass(frozen=True)
class HeldOutAnswer:
    """Holds a conversation without any redaction, with the prompt and the kind of its last answer."""

    example: Example
    prompt: Prompt
    expected: str
    kind: str
    person: Hashable


def last_prompt(example: Example) -> Prompt:
    """Return the prompt of the last answer that training would learn. A document has no expected answer."""
    ends = learned(example)
    return (prompt_of(example[: ends[-1] + 1]) if ends else None) or Prompt([], None)


def answer_kind(expected: str, has_labels: bool) -> str:
    if isinstance(expected, ToolCalls):
        return TOOL_CALL
    if holds_structure(expected):
        return JSON
    return LABEL if has_labels and is_short(expected) else TEXT


def are_labels(answers: Iterable[str | None]) -> bool:
    """Return whether the short answers repeat as labels do. A single answer cannot show that."""
    return kind_of([one for one in answers if one and answer_kind(one, has_labels=True) == LABEL]) == LABEL


def answers_of(examples: Examples) -> list[HeldOutAnswer]:
    """Choose the conversations to answer."""
    held_out = [(one, last_prompt(one), person) for one, person in in_turns(examples)[:MAX_EXAMINED_ROWS]]
    trained = [last_prompt(one.original) for one in examples.trained[:MAX_EXAMINED_ROWS]]
    has_labels = are_labels(prompt.expected for prompt in (*trained, *(prompt for _, prompt, _ in held_out)))
    rows, counts = list[HeldOutAnswer](), Counter[str]()
    for example, prompt, person in held_out:
        if prompt.expected and len(rows) < MAX_ROWS:
            counts[kind := answer_kind(prompt.expected, has_labels)] += 1
            if kind != TEXT or counts[TEXT] <= MAX_TEXT_ROWS:
                rows.append(HeldOutAnswer(example, prompt, prompt.expected, kind, person))
    persons = Counter(kind for kind, _ in {(row.kind, row.person) for row in rows})
    if len({row.person for row in rows}) < MIN_PERSONS:
        # No score is sent, but the site learns how many persons it has, and its rows are timed.
        return rows
    # A rare kind must stay out of the total too, from which the other kinds could be subtracted. Masks would not hide
    # it either, because no other site need have that kind.
    return [row for row in rows if persons[row.kind] >= MIN_PATH_PERSONS]


def row_score(answer: str | None, row: HeldOutAnswer) -> float:
    if row.kind == TEXT:
        return rouge_l(answer or "", row.expected)
    return float(is_exact(answer, row.expected, LABEL if row.kind == LABEL else None))


class ConversationTest(SiteTest):
    """Tests versions on the last answers of conversations."""

    rows: list[HeldOutAnswer]

    def __init__(self, settings: Settings, recipe: ChatTrainer, examples: Examples, folder: Path | None = None) -> None:
        super().__init__(settings, recipe, answers_of(examples), folder)

    @property
    def can_decide(self) -> bool:
        """Return whether most rows have one right answer. Nobody has declared that a free text has only one."""
        return 2 * sum(row.kind == TEXT for row in self.rows) < len(self.rows)

    @cached_property
    def lengths(self) -> list[int]:
        """The tokens of each expected answer, with its reasoning and in the template's notation of calls."""
        return [self.recipe.encoding.answer_lengths(row.example)[-1] for row in self.rows]

    @cached_property
    def limits(self) -> dict[str, int]:
        """The most tokens of an answer of each kind. An untrained model would ramble beyond them."""
        limits: dict[str, int] = {}
        for row, length in zip(self.rows, self.lengths, strict=True):
            limits[row.kind] = max(limits.get(row.kind, 0), length + length // 2 + 4)
        if TEXT in limits and not self.recipe.encoding.keeps_reasoning:
            limits[TEXT] = min(limits[TEXT], MAX_NEW_TOKENS)
        return limits

    def answer(self, net: Any, training: Mapping[str, Any], is_trained: bool) -> RowScores:
        answerer, rows = GenerativePredictor(training, net, self.recipe.tokenizer).answerer, self.rows
        answers: list[str | None] = [None] * len(rows)
        for kind, limit in self.limits.items():
            questions = {index: row.prompt.messages for index, row in enumerate(rows) if row.kind == kind}
            for index, one in answer_all(answerer, questions, limit).completions.items():
                answers[index] = scored_answer(one, one.tool_calls, [rows[index].expected])
        pairs = list(zip(answers, rows, strict=True))
        structured = [(answer, row) for answer, row in pairs if row.kind in (JSON, TOOL_CALL)]
        cases = [(answer, [row.expected]) for answer, row in structured]
        fields = ExpectedFields([input_of(row.prompt) for _, row in structured], [texts for _, texts in cases], None)
        outcomes, expected = fields.errors(cases)["paths"], [(row.person, row.expected) for _, row in structured]
        values, persons = [row_score(*pair) for pair in pairs], numbered([row.person for row in rows]).tolist()
        return RowScores(values, persons, *counted_fields(None, outcomes, expected), [row.kind for row in rows])

    def sizes(self, predictor: GenerativePredictor) -> tuple[Sequence[list[int]], list[float]]:
        """Take one version's answers to be as long as the expected ones, and the other's to reach their limit."""
        encoded = [predictor.answerer.encode(row.prompt.messages) for row in self.rows]
        limits = (self.limits[row.kind] for row in self.rows)
        return encoded, [(min(length, limit) + limit) / 2 for length, limit in zip(self.lengths, limits, strict=True)]

    def timed_part(self, prompt: list[int]) -> list[int]:
        return prompt[-TIMED_PROMPT_TOKENS:]


def site_test(settings: Settings, recipe: ChatTrainer, examples: Examples, folder: Path | None = None) -> SiteTest:
    test = TaskTest if settings.spec.declaration else ConversationTest
    return test(settings, recipe, examples, folder)
