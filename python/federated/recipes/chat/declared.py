"""Makes the examples of a declared task. They share the split and redaction, but none of the helpdesk rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..._bases.control_tokens import unescaped
from ..._read import Question, Row, Sheet
from ..._read.column_names import hints_of
from ..._read.conversations.id_columns import candidates, columns_of
from ..._read.conversations.units import NONE, PERSON
from ..._read.example import Example, Report
from ..._read.findings import Findings
from ..._read.formats.decoding import HALF_PAIR, has_half_pair
from ..._read.parsing.lists import parsed
from ..._read.person_columns import MANY_VALUES, IdColumn
from ..._read.split import Examples, RowSources
from ..._util.notes import WARNING, NoteCode, coded, has_code
from ..._util.text import shell_words, warn
from ..._workload.answer_kinds import kind_description, warn_of_spelling
from ..._workload.declaration import Declaration
from ..._workload.declared import answer_key, columns_found, declared_cells, input_texts, key_cell, key_text, unnest
from ..._workload.schema import ignored_marks, parsed_schema
from ..._workload.schema.rows import VIOLATION, doubtful_rows, violating_rows
from ...errors import FederatedError
from ..protocol import RecipeProtocol
from .encoding import TooLong
from .examples import ExampleMaker, Rows
from .loops import loop_warning
from .redaction.redactor import Redactor
from .sources.conversations import ConversationFinder
from .sources.customers import with_customers, with_persons

# An ID or a person's name has at most so many words.
MAX_ID_WORDS = 5


def declared_examples(sheet: Sheet, task: Declaration) -> tuple[dict[int, Example], Report]:
    """Make an example of each usable row, and warn of answers that teach something unexpected."""
    written, report = declared_cells(sheet, task, needs_target=True)
    examples, columns = {}, columns_found(sheet, task)
    for line, row in (row for row in sheet.rows if row.line in written):
        messages = task.exchange(list(written[line].values()))
        if has_half_pair(messages):
            report.left_out[line] = HALF_PAIR
            continue
        # The split's key ignores how a kind writes the cells. The several answers to one input stay on one side.
        texts = [key_text(key_cell(row, column)) for column in columns]
        raw = task.exchange(texts) if any(texts[:-1]) else messages
        examples[line] = Example(line, messages, written[line], key=["input", *raw[-2]["content"].split()], raw=raw)
    for line in check_schema(sheet, task, examples):
        report.left_out[line] = VIOLATION
        del examples[line]
    warn_of_spelling(sheet, task, examples)
    return examples, report


def check_schema(sheet: Sheet, task: Declaration, rows: Rows) -> set[int]:
    """Return the lines whose answers violate the task's schema, and warn of each kind of problem."""
    if not task.schema:
        return set()
    schema, answers = parsed_schema(task.schema), {line: one.cells[task.target] for line, one in rows.items()}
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
    def __init__(self, recipe: RecipeProtocol, redactor: Redactor, task: Declaration) -> None:
        super().__init__(recipe, redactor)
        self.task = task
        self.excess_lengths: list[int] = []
        self.answer_tokens = self.lost_tokens = 0.0

    def from_rows(self, sheet: Sheet) -> Examples:
        try:
            return super().from_rows(sheet)
        except FederatedError as error:
            if not isinstance(error, Question):
                print_violations(sheet)
            if not isinstance(error, Question) and 2 * len(self.excess_lengths) > sheet.row_count:
                raise FederatedError(f"{error}. {self.length_advice()}") from None
            raise

    def read(self, sheet: Sheet) -> tuple[Rows, Report]:
        sheet.found.clear()
        unnest(sheet, [*self.task.columns, *sheet.answers.values(), self.recipe.given["group"]], bool(self.task.kind))
        return declared_examples(sheet, self.task)

    def identify(self, sheet: Sheet, rows: Rows, group: str | None) -> tuple[Rows, RowSources, Findings]:
        """Join rows into conversations only if the site has named their column."""
        findings = Findings({key: "" for key in ("conversation", PERSON) if key in sheet.answers})
        if not rows:
            return rows, RowSources(), findings
        columns, unused = source_columns(sheet, rows, self.task)
        sources = RowSources()
        if answer := sheet.answers.get("conversation"):
            keyed, sources, on_units = ConversationFinder(sheet, rows, columns, unused, self.context).find()
            sources, findings = replace(sources, offered_key=None), findings + on_units
            # The finder's keys for single rows would separate the answers to one input.
            rows = rows if answer == NONE else keyed
        rows, on_persons = with_persons(rows, group, self.context, sheet, columns)
        sources, on_customers = with_customers(sources, self.context, sheet, columns, unused)
        findings += on_persons + on_customers
        if self.context.redacts and not sources.counted and PERSON not in sheet.answers:
            findings += doubts_on_inputs(sheet, columns, self.task)
        return rows, replace(sources, ids=[one.cells for one in id_columns(sheet, columns, self.task)]), findings

    def fitted(self, messages: list[Any]) -> tuple[list[Any], list[str]]:
        reason = self.encoding_problem(messages)
        if not reason or isinstance(reason, TooLong):
            self.answer_tokens += self.recipe.example_weight(messages)
        if isinstance(reason, TooLong):
            self.lost_tokens += self.recipe.example_weight(messages)
            self.excess_lengths.append(reason.length)
        if reason:
            raise reason
        return messages, []

    def describe(self, sheet: Sheet, rows: Rows, remarks: Counter[str]) -> Report:
        return Report(notes=[*kind_description(self.task), *ignored_marks(self.task.schema)])

    def warnings(self, sheet: Sheet, rows: Rows, held_lines: Sequence[int]) -> Iterable[str | None]:
        if self.excess_lengths:
            yield (
                f"rows that are too long are left out: {len(self.excess_lengths):,}, with"
                f" {self.lost_tokens / self.answer_tokens:.1%} of the answers' tokens. {self.length_advice()}"
            )
        yield loop_warning(self.encoding, self.task, rows)
        indented = next((one.messages for one in rows.values() if one[-1]["content"].startswith(("  ", "\t"))), None)
        if indented and indented[-1]["content"].rstrip() not in unescaped(self.encoding.encoder.completion(indented)):
            yield "the base model's chat template removes the indentation of an answer's first line."

    def length_advice(self) -> str:
        longest, context = max(self.excess_lengths), self.encoding.context_length
        advice = f"All would fit a workload with --option max_length={longest}"
        if longest > context:
            return f"{advice}, on a base model with a context of more than {context} tokens."
        return f"{advice}, which its owner can set with fed workload set."


def source_columns(sheet: Sheet, examples: Rows, task: Declaration) -> tuple[dict[str, IdColumn], list[IdColumn]]:
    """Return all columns with the fields of their objects, and those that may identify the source of a row."""
    *inputs, target = (sheet.found[answer_key(name)] for name in task.columns)
    # An object has the same fields, whether the file stores it as such or as text.
    rows = [Row(line, {**row, **{one: parsed(row.get(one)) for one in (*inputs, target)}}) for line, row in sheet.rows]
    columns = columns_of(replace(sheet, rows=rows), examples)
    # The values of an answer's field repeat as IDs do, but counted as persons they could never be frequent.
    found = [one for one in candidates(sheet, columns) if not one.name.startswith(f"{target}.") or is_person_field(one)]
    return columns, found + [columns[name] for name in inputs if may_be_id_input(columns[name])]


def is_person_field(column: IdColumn) -> bool:
    """Return whether a field of the answer identifies the person in nearly all rows, as its name says."""
    hints = hints_of(key := column.name.rpartition(".")[2])
    has_id_name = {"person id", "identifier"} <= hints and key.casefold() != "name"
    return column.is_filled and (column.names_customers or has_id_name)


def names_ids(column: IdColumn) -> bool:
    """Return whether a column's name says that it has IDs."""
    return column.names_customers or column.names_tickets or "identifier" in hints_of(column.name)


def id_columns(sheet: Sheet, columns: Mapping[str, IdColumn], task: Declaration) -> list[IdColumn]:
    """Return the columns besides the answer that have IDs by their name, even if all rows have the same one."""
    target = sheet.found[answer_key(task.target)]
    others = (one for name, one in columns.items() if name != target and not name.startswith(f"{target}."))
    return [one for one in others if names_ids(one) and is_short(one)]


def is_short(column: IdColumn) -> bool:
    return all(len(value.split()) <= MAX_ID_WORDS for value in column.sample)


def may_be_id_input(column: IdColumn) -> bool:
    """Return whether an input is treated as an unused column is. Texts and a few categories identify nobody."""
    return column.may_identify and is_short(column) and (names_ids(column) or len(column.counts) > MANY_VALUES)


def doubts_on_inputs(sheet: Sheet, columns: Mapping[str, IdColumn], task: Declaration) -> Findings:
    """Ask about an input with a few values that look like IDs. Counting a category as persons would ruin the task."""
    findings = Findings()
    for column in (columns[sheet.found[answer_key(name)]] for name in task.inputs):
        if column.may_identify and column.repeats_like_ids and is_short(column) and not may_be_id_input(column):
            yes, no = (shell_words("--answer", f"{PERSON}={one}") for one in (column.name, NONE))
            findings.doubt(
                Question(PERSON, "Which column identifies a person?", [column.name, NONE]),
                f'the input "{column.name}" is taken for a category. If it identifies persons, a value of one person\'s'
                f" rows can be learned. Add {yes}, another column, or {no}.",
            )
    return findings
