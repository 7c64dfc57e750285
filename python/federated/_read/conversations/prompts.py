"""Reads a file of questions as training reads it, with the expected answers set apart."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Any

from ..._util.notes import NoteCode, coded, has_code
from .. import Question, Row, Sheet
from ..questions import TITLES, question_column
from ..sheet import plain_name
from ..values import json_text
from .formats import SPEAKERS, conversations, has_row_for_each_message, message_columns, role_column, with_speakers
from .messages import ANSWERS, QUESTIONS, Message, Prompt, is_empty, split_reasoning, text_of
from .misreading import ADVICE, has_free_text

# This column stands in where a file has no expected answers.
NO_ANSWER = "\0answer"
NO_QUESTION = "no question"
# Such a column often has what a model should write.
OUTPUT_NAME = re.compile(r"\b(note|report|summary|abstract|translation|target|ref|reference|section text)s?$")


class ToolCalls(str):
    """Holds the tool calls of an answer as a JSON list, so that they are scored like any other JSON."""

    @classmethod
    def of(cls, calls: Iterable[Mapping[str, Any]]) -> ToolCalls:
        """Write each call's name and arguments. The calls of one answer run in parallel, so they are sorted."""
        texts = (json_text({"name": one["name"], "arguments": one["arguments"]}, ("name",)) for one in calls)
        return cls(f"[{', '.join(sorted(texts))}]")


def as_pairs(sheet: Sheet) -> Sheet:
    """Return a view that names the columns of questions and answers, for files that training could not read."""
    # Beside other columns, "agent" and "customer" may hold names.
    is_dialogue = {*map(plain_name, sheet.columns)} - {"id"} <= {*SPEAKERS}
    names = (name for name in ANSWERS if name != "agent" or is_dialogue)
    answer = sheet.find("completion", "expected", "expected answer", *names)
    others = replace(sheet, columns=[name for name in sheet.columns if name != answer] or sheet.columns)
    is_titled = any(name in sheet.answers for name in TITLES) or others.named("prompt", TITLES[:2])
    question = (
        not is_titled and others.named("prompt", QUESTIONS if is_dialogue else QUESTIONS[:4])
    ) or question_column(others)
    if len(sheet.columns) > 1 and not sheet.answers.keys() & set(TITLES):
        announce_guess(others, question, has_answers=answer is not None)
    answers = {key: value for key, value in sheet.answers.items() if key not in TITLES}
    answers |= {"prompt": question, "completion": answer if answer and answer != question else NO_ANSWER}
    rows = [Row(line, {**row, NO_ANSWER: ""}) for line, row in sheet.rows]
    return replace(sheet, columns=[*sheet.columns, NO_ANSWER], rows=rows, answers=answers, found={})


def announce_guess(sheet: Sheet, column: str, has_answers: bool) -> None:
    """Say which column has the questions, or ask if it may have the answers to an earlier one."""
    # Files have their inputs first: "note" is the answer in dialogue,note, but the question in note,summary.
    earlier = takewhile(lambda name: name != column, sheet.columns)
    rivals = [name for name in earlier if has_free_text(sheet, name)]
    if rivals and not has_answers and OUTPUT_NAME.search(plain_name(column)):
        text = f'"{column}" may have the answers. {ADVICE} Which column has the questions?'
        raise Question("prompt", text, [*rivals, column])
    if not any(has_code(note, NoteCode.TEXT_COLUMN, column) for note in sheet.notes):
        text = f'The questions are read from the column "{column}". --answer prompt=COLUMN changes that.'
        sheet.notes.append(coded(NoteCode.TEXT_COLUMN, text, column))


def prompts_of(sheet: Sheet) -> tuple[dict[int, Prompt], dict[int, str]]:
    """Return the prompts by line, and the reason for each line that has none."""
    view = replace(sheet, answers={**sheet.answers, "label": "none"})
    has_lists = "messages" in sheet.answers or (not sheet.answers.keys() & set(TITLES) and message_columns(sheet))
    roles = with_speakers(view, may_infer=True)
    has_threads = has_row_for_each_message(roles) and ("role" in roles.answers or role_column(roles))
    if not has_lists and not has_threads:
        view = as_pairs(replace(view, answers={"internal": "none", **view.answers}))
    talks, reasons = conversations(view, needs_replies=False)
    sheet.found.update(view.found)
    found = {line: prompt for line, talk in talks.items() if (prompt := prompt_of(talk))}
    return found, reasons | {line: NO_QUESTION for line in talks if line not in found}


def prompt_of(talk: Sequence[Any]) -> Prompt | None:
    if not all(isinstance(part, dict) for part in talk):
        return None
    end = max((index + 1 for index, part in enumerate(talk) if part["role"] in ("user", "tool")), default=0)
    answers = [one for one in talk[end:] if one["role"] == "assistant"]
    return Prompt(list(talk[:end]), expected_of(answers)) if end else None


def expected_of(answers: Sequence[Message]) -> str | None:
    """Return the tool calls of the answers, or else their final text. A text beside calls only announces them."""
    if calls := [call["function"] for one in answers for call in one.get("tool_calls") or () if call]:
        return ToolCalls.of(calls)
    texts = (split_reasoning({"content": text_of(one["content"])})[1] for one in answers)
    return "\n".join(text for text in texts if not is_empty(text)) or None
