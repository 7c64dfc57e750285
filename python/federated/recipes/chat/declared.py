"""Makes the examples of a declared task. They share the split and redaction, but none of the helpdesk rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ..._data import Question, Sheet
from ..._data.answer_kinds import kind_description, warn_of_spelling
from ..._data.conversations.formats import Talk
from ..._data.conversations.id_columns import IdColumn
from ..._data.conversations.layout import NONE
from ..._data.conversations.messages import with_system
from ..._data.conversations.units import PERSON
from ..._data.declared import columns_found, declared_prompts, input_texts, key_cell, key_text, unnest
from ..._data.decoding import HALF_PAIR, has_half_pair
from ..._data.schema import ignored_marks, parsed_schema
from ..._data.schema.rows import VIOLATION, doubtful_rows, violating_rows
from ..._declaration import Declaration
from ..._notes import WARNING, NoteCode, coded, has_code
from ..._text import warn
from ...errors import FederatedError
from ..examples import Examples, RowSources
from .encoding import ChatEncoding, TooLong
from .examples import ExampleMaker
from .loops import loop_warning
from .mask import Unlearnable
from .redaction.fields.protection import FieldProtection
from .redaction.redactor import Redactor
from .sources import with_customers
from .sources.conversations import ConversationFinder
from .sources.declared import doubt_inputs, id_columns, source_columns


def declared_talks(sheet: Sheet, task: Declaration) -> tuple[dict[int, Talk], dict[int, str]]:
    """Return each row's messages, and the reason for each row that has none."""
    prompts, left_out = declared_prompts(sheet, task, needs_target=True)
    talks, rows, columns = {}, {line: row for line, row in sheet.rows}, columns_found(sheet, task)
    for line, (prompt, answer) in prompts.items():
        messages = [*prompt, {"role": "assistant", "content": answer}]
        if has_half_pair(messages):
            left_out[line] = HALF_PAIR
            continue
        *inputs, reply = (key_text(key_cell(rows[line], column)) for column in columns)
        raw = [*task.prompt(inputs), {"role": "assistant", "content": reply}] if any(inputs) else messages
        talks[line] = Talk(messages, raw)
        # The split's key ignores how a kind writes the cells. The several answers to one input stay on one side.
        talks[line].origin = ["input", *raw[-2]["content"].split()]
    left_out |= dict.fromkeys(check_schema(sheet, task, talks), VIOLATION)
    talks = {line: talk for line, talk in talks.items() if line not in left_out}
    warn_of_spelling(sheet, task, talks)
    return talks, left_out


def check_schema(sheet: Sheet, task: Declaration, talks: dict[int, Talk]) -> set[int]:
    """Return the lines whose answers violate the task's schema, and warn of each kind of problem."""
    if not task.schema:
        return set()
    schema, answers = parsed_schema(task.schema), {line: talk[-1]["content"] for line, talk in talks.items()}
    lines, violations = violating_rows(answers, schema)
    for violation in violations:
        sheet.warn(coded(NoteCode.SCHEMA_VIOLATION, f"left out by the schema: {violation}."))
    valid, columns = {line: answers[line] for line in answers if line not in lines}, columns_found(sheet, task)[:-1]
    inputs = {line: input_texts(row, columns, task) for line, row in sheet.rows if line in valid}
    for doubt in doubtful_rows(valid, inputs, schema):
        sheet.warn(doubt)
    return lines


def print_violations(sheet: Sheet) -> None:
    """Print why too few rows are left. The error must not say it, because a site's policy can share errors."""
    for note in sheet.warnings:
        if has_code(note, NoteCode.SCHEMA_VIOLATION):
            warn(note.removeprefix(WARNING))


class DeclaredExampleMaker(ExampleMaker):
    def __init__(self, recipe: ChatEncoding, redactor: Redactor, task: Declaration) -> None:
        super().__init__(recipe, redactor)
        self.task = task
        self.excess_lengths: list[int] = []
        self.id_columns: list[IdColumn] = []
        self.answer_tokens = self.lost_tokens = 0.0

    def from_conversations(self, sheet: Sheet) -> Examples:
        try:
            return super().from_conversations(sheet)
        except FederatedError as error:
            if not isinstance(error, Question):
                print_violations(sheet)
            if not isinstance(error, Question) and 2 * len(self.excess_lengths) > sheet.row_count:
                raise FederatedError(f"{error}. {self.length_advice()}") from None
            raise

    def read(self, sheet: Sheet) -> tuple[dict[int, Talk], dict[int, str]]:
        sheet.found.clear()
        unnest(sheet, [*self.task.columns, *sheet.answers.values(), self.recipe.given["group"]], bool(self.task.kind))
        return declared_talks(sheet, self.task)

    def sources(self, sheet: Sheet, talks: dict[int, Talk]) -> RowSources:
        """Join rows into conversations only if the site has named their column."""
        self.recipe.group_column(sheet)
        sheet.found.update({key: "" for key in ("conversation", PERSON) if key in sheet.answers})
        if not talks:
            return RowSources()
        columns, ids = source_columns(sheet, talks, self.task)
        self.id_columns = id_columns(sheet, columns, self.task)
        sources = RowSources()
        if answer := sheet.answers.get("conversation"):
            # The finder splits by its unit, which for single rows would separate the answers to one input.
            own = {line: Talk(talk, talk) for line, talk in talks.items()} if answer == NONE else talks
            sources = replace(ConversationFinder(sheet, own, columns, ids, self.context).sources(), offered_key=None)
        sources = with_customers(sources, self.recipe, sheet, talks, columns, ids)
        if self.context.redacts and not sources.counted and PERSON not in sheet.answers:
            doubt_inputs(sheet, columns, self.task)
        return sources

    def protect(self, sheet: Sheet, examples: Examples, lines: list[int], found: dict[int, list[Any]]) -> list[str]:
        prose_notes = super().protect(sheet, examples, lines, found)
        if not self.context.masks:
            return prose_notes
        protection = FieldProtection(self.recipe, self.redactor, self.task, examples)
        with_fields = {line for line, talk in found.items() if protection.has_fields(talk)}
        if not with_fields:
            return prose_notes
        notes = protection.apply(sheet, lines, found, self.id_columns)
        return notes if len(with_fields) == len(found) else list(dict.fromkeys([*prose_notes, *notes]))

    def fitted(self, talk: Sequence[Any]) -> tuple[list[Any], list[str]]:
        messages = with_system(list(talk), self.context.system)
        reason = self.encoding_problem(messages)
        if not reason or isinstance(reason, TooLong):
            self.answer_tokens += self.recipe.example_weight(messages)
        if isinstance(reason, TooLong):
            self.lost_tokens += self.recipe.example_weight(messages)
            self.excess_lengths.append(reason.length)
        if reason:
            raise Unlearnable(str(reason))
        return messages, []

    def notes(self, sheet: Sheet, talks: list[list[Any]], remarks: Counter[str]) -> list[str]:
        return [*kind_description(self.task), *ignored_marks(self.task.schema)]

    def warn(self, sheet: Sheet, talks: dict[int, Talk], held_lines: Sequence[int]) -> None:
        if self.excess_lengths:
            sheet.warn(
                f"rows that are too long are left out: {len(self.excess_lengths):,}, with"
                f" {self.lost_tokens / self.answer_tokens:.1%} of the answers' tokens. {self.length_advice()}"
            )
        sheet.warn(loop_warning(self.recipe, self.task, talks))
        indented = next((talk for talk in talks.values() if talk[-1]["content"].startswith(("  ", "\t"))), None)
        if indented and indented[-1]["content"].rstrip() not in self.recipe.encoder.completion(indented):
            sheet.warn("the base's chat template removes the indentation of an answer's first line.")

    def length_advice(self) -> str:
        longest, context = max(self.excess_lengths), self.recipe.context_length
        advice = f"All would fit a workload with --option max_length={longest}"
        if longest > context:
            return f"{advice}, on a base with a context of more than {context} tokens."
        return f"{advice}, which its owner can set with fed workload set."
