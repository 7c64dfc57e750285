"""Turns questions and files into a chat model's prompts, in the way in which its training data were read."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from ..._read import Row, Sheet
from ..._read.conversations.messages import Prompt
from ..._read.conversations.prompts import NO_QUESTION, prompts_of
from ..._read.documents.formats import DOCUMENT_SUFFIXES, PLAIN_SUFFIXES
from ..._read.file_sheet import FileSheet
from ..._read.folders import is_parquet_folder
from ..._read.parsing.lists import parsed
from ..._read.questions import TITLES, with_header
from ..._read.sheet import INTERNAL, MAP, ONLY_NOTES
from ..._read.text_files import CONTENT, texts_to_classify
from ..._workload.declaration import Declaration
from ..._workload.declared import answer_key, declared_prompts, find_columns, input_texts, read_declared, written
from ..._workload.schema import parsed_schema
from ..._workload.schema.copies import checked_copies
from ..._workload.schema.rows import violating_rows
from ...errors import FederatedError

MAX_NEW_TOKENS = 200


def with_system(question: Any, system: str | None) -> Any:
    """Replace the system messages of a text or a conversation. An empty text removes them, and None keeps them."""
    if system is None:
        return question
    messages = [{"role": "user", "content": question}] if isinstance(question, str) else question
    result: list[dict[str, Any]] = [{"role": "system", "content": system}] if system else []
    result += [part for part in messages if part["role"] not in ("system", "developer")]
    result[0] = {**result[0], "tools": messages[0].get("tools")}
    return result


@dataclass(frozen=True)
class PromptReader:
    task: Declaration | None = None
    # The answers with which a site or a simulation read its training data.
    saved: Mapping[str, str] = field(default_factory=dict)

    @property
    def max_new_tokens(self) -> int:
        return self.task.max_length if self.task else MAX_NEW_TOKENS

    def read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        is_document = path.suffix.lower() in set(DOCUMENT_SUFFIXES) - set(PLAIN_SUFFIXES)
        if self.task and not is_document and (not path.is_dir() or is_parquet_folder(path)):
            return read_declared(path, self.task.columns, answers)
        sheet = texts_to_classify(path, TITLES, answers)
        return sheet if isinstance(sheet, FileSheet) else with_header(sheet)

    def question(self, text: str) -> Any:
        """Return the prompt for one text. For a task with several inputs, it must be a JSON object with all."""
        if self.task is None:
            return text
        try:
            prompts, reasons = declared_prompts(self.sheet_of(text, self.task), self.task, needs_target=False)
        except FederatedError:
            form = json.dumps(dict.fromkeys(self.task.inputs, "TEXT"), ensure_ascii=False)
            raise FederatedError(
                f"the model takes the inputs {', '.join(self.task.inputs)}; give a file with them, or valid JSON in"
                f" the form {form}"
            ) from None
        if reasons:
            raise FederatedError(reasons[1])
        return prompts[1].messages

    def sheet_of(self, text: str, task: Declaration) -> Sheet:
        row = parsed(text)
        if len(task.inputs) == 1 and not self.names_only_input(row):
            row = {task.inputs[0]: text}
        return Sheet(list(row), [Row(1, row)]) if isinstance(row, dict) else Sheet([], [])

    def question_inputs(self, text: str) -> dict[str, str]:
        """Return the texts from which the answer to one question can copy. Only a schema needs them."""
        return self.inputs(self.sheet_of(text, self.task))[1] if self.task and self.task.schema else {}

    def inputs(self, sheet: Sheet) -> dict[int, dict[str, str]]:
        """Return the texts from which each line's answer can copy. Only a schema needs them."""
        if not (self.task and self.task.schema):
            return {}
        if isinstance(sheet, FileSheet):
            return {line: self.question_inputs(row[CONTENT]) for line, row in sheet.rows}
        view = replace(sheet, answers={**self.answers_for(sheet), **sheet.answers})
        columns, _ = find_columns(view, self.task, needs_target=False)
        return {line: input_texts(row, columns, self.task) for line, row in view.rows}

    def with_checked_answers(self, sheet: Sheet, prompts: dict[int, Prompt]) -> dict[int, Prompt]:
        """Spell the expected values as checked ones are, so that the check cannot make a right answer wrong."""
        answers = {line: prompt.expected for line, prompt in prompts.items() if prompt.expected}
        if not (self.task and self.task.schema and answers):
            return prompts
        schema, inputs = parsed_schema(self.task.schema), self.inputs(sheet)
        for violation in violating_rows(answers, schema)[1]:
            sheet.warn(f"expected answers violate the schema, so no valid answer can match them: {violation}.")
        spelled = {line: checked_copies(answer, inputs[line], schema).text for line, answer in answers.items()}
        return {line: prompt._replace(expected=spelled.get(line)) for line, prompt in prompts.items()}

    def names_only_input(self, row: Any) -> bool:
        """Tell a row such as {"text": "hello"} from an input that is itself JSON."""
        if self.task is None or not isinstance(row, dict) or tuple(row) != self.task.inputs:
            return False
        return not self.task.json_inputs or isinstance(row[self.task.inputs[0]], (dict, list))

    def prompts(self, sheet: Sheet) -> tuple[dict[int, Prompt], dict[int, str]]:
        """Return each line's prompt with its expected answer, and the reason for each line that has no prompt."""
        rejected = {row.line: reason for row, reason in sheet.rejected}
        if isinstance(sheet, FileSheet):
            return {line: Prompt(self.question(row[CONTENT]), None) for line, row in sheet.rows}, rejected
        view = replace(sheet, answers={**self.answers_for(sheet), **sheet.answers})
        if self.task:
            prompts, reasons = declared_prompts(view, self.task, needs_target=False)
            prompts = self.with_checked_answers(view, prompts)
        else:
            # Columns that have been found once are not guessed again, so each reading needs its own record of them.
            view = replace(view, found=dict(sheet.found), layout=dict(sheet.layout))
            prompts, reasons = prompts_of(view)
        view.refuse_unused_answers(sheet.answers)
        return prompts, rejected | reasons

    def unasked_examples(self, sheet: Sheet, reasons: Mapping[int, str]) -> dict[int, str]:
        """Return the expected answer of each example that has no prompt, or "" if that cannot be read either."""
        examples = {line: "" for line, reason in reasons.items() if reason not in (NO_QUESTION, ONLY_NOTES)}
        if self.task and (column := sheet.found.get(answer_key(self.task.target))):
            for line, row in sheet.rows:
                if examples.pop(line, None) is not None and (
                    text := written(row.get(column, ""), self.task.target, self.task)
                ):
                    examples[line] = text
        return examples

    def answers_for(self, sheet: Sheet) -> dict[str, str]:
        """Return those of the saved answers that fit this file."""
        if self.task:
            own = {key: self.saved[key] for key in map(answer_key, self.task.columns) if key in self.saved}
            return {key: name for key, name in own.items() if sheet.matches(name) or sheet.matches(name.split(".")[0])}
        if sheet.answers.keys() & set(TITLES):
            return {}
        return {
            key: value
            for key, value in self.saved.items()
            if value in (*sheet.columns, "none") or key.startswith((MAP, INTERNAL, "strip"))
        }
