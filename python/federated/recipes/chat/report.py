"""Tells a site which parts of its conversations the model sees, and which it does not."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from ..._bases.control_tokens import unescaped
from ..._bases.loss_mask import Encoder, Unlearnable
from ..._read import Sheet
from ..._read.column_names import is_author_field
from ..._read.conversations.messages import (
    CONTENT_FIELDS,
    ROLE_FIELDS,
    WEIGHT_FIELDS,
    Message,
    first_field,
    has_messages,
    has_system,
    learned,
    split_reasoning,
)
from ..._read.example import Report
from ..._read.findings import Findings
from ..._read.parsing.lists import parsed
from ..._read.sheet import WARNING

# How many conversations with a field are rendered to find out whether the chat template reads it.
SAMPLE = 20


def notes_on(
    sheet: Sheet, talks: list[list[Message]], encoder: Encoder, remarks: Counter[str], reads_authors: bool = False
) -> Report:
    """Describe the conversations. The column of tools does not count as used if the chat template ignores it."""
    for messages in talks:
        remarks.update(set(remarks_on(messages, encoder)))
    notes, findings = [f"{remark}: {count:,}." for remark, count in remarks.items()], Findings()
    if "tools" in sheet.found and not is_rendered("tools", talks, encoder):
        findings.found["tools"] = ""
    if fields := message_fields(replace(sheet, found=sheet.found | findings.found), talks, encoder):
        if reads_authors:
            fields |= {name: True for name in fields if is_author_field(str(name), True)}
        notes.append(f"Message fields used: {', '.join(name for name in fields if fields[name])}.")
        unused = ", ".join(name for name in fields if not fields[name])
        notes.append(f"Message fields not used: {unused or 'none'}.")
    return Report({}, notes, findings)


def system_notes(talks: Collection[Sequence[Message]]) -> Iterator[str]:
    """Say where a site's system message is not used."""
    if count := sum(map(has_system, talks)):
        yield (
            f"{WARNING}{count:,} of {len(talks):,} conversations keep their own system message instead of that of"
            " --system. If it comes from a column, --answer system=none ignores it."
        )


def remarks_on(messages: list[Message], encoder: Encoder) -> Iterator[str]:
    answers = learned(messages)
    if not answers:
        return
    if answers[-1] < len(messages) - 1:
        yield "Conversations with unused messages after the last answer"
    if any(part["role"] == "assistant" and index not in answers for index, part in enumerate(messages[: answers[-1]])):
        yield "Conversations in which a greeting or an earlier answer is used only as context"
    if not encoder.takes_system and any(part["role"] in ("system", "developer") for part in messages):
        yield (
            "Conversations whose system message is prepended to the question, because the base model has no system role"
        )
    for index in answers:
        reasoning = split_reasoning(messages[index])[0]
        if reasoning and not encoder.keeps_reasoning:
            yield 'Conversations whose reasoning is ignored, because the workload\'s "reasoning" option is off'
        elif reasoning and reasoning not in unescaped(encoder.completion(messages[: index + 1])):
            yield "Conversations whose reasoning is ignored, because the base model's chat template drops it"


def message_fields(sheet: Sheet, talks: list[list[Message]], encoder: Encoder) -> dict[str, bool]:
    """Whether each field of the file's messages is used. Empty if the file has no lists of messages."""
    columns = {column for key, column in sheet.found.items() if key != "system"}
    parts = [
        part
        for _, row in sheet.rows
        for name in columns
        if has_messages(cell := row.get(name))
        for part in listed(cell)
    ]
    read = {first_field(part, names) for part in parts for names in (ROLE_FIELDS, CONTENT_FIELDS, WEIGHT_FIELDS)}
    read |= {"tool_calls", "function_call"}
    names = dict.fromkeys(name for part in parts for name in part)
    return {name: name in read or is_rendered(name, talks, encoder) for name in names}


def listed(cell: Any) -> list[Message]:
    value = parsed(cell)
    return [part for part in (value if isinstance(value, list) else [value]) if isinstance(part, dict)]


def is_rendered(field: str, talks: list[list[Message]], encoder: Encoder) -> bool:
    """Whether the model sees something else without this field."""
    for messages in islice((talk for talk in talks if any(part.get(field) for part in talk) and learned(talk)), SAMPLE):
        bare = [{name: value for name, value in part.items() if name != field} for part in messages]
        try:
            if encoder.sequences(bare, encoder.prompt) != encoder.sequences(messages, encoder.prompt):
                return True
        except Unlearnable:
            return True
    return False
