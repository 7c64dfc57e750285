"""Applies the layout that a site stored when it joined, and finds a message log's speakers and texts by their values.

A layout has the keys and values of the answers that would give the same reading. The user's answers override it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from ..._util.text import shell_words
from .. import Question, Sheet
from ..column_names import field_name
from ..sheet import plain_name
from .decisions import decisions_in, with_decisions, without_decisions
from .helpdesk import ROLE_COLUMNS
from .messages import HELPDESK_ROLES, ROLES, is_empty, role_of, text_of
from .order import is_position
from .units import NONE

COLUMN_KEYS = ("role", "text", "order", "conversation", "reply-to", "message-id")
SAMPLE_ROWS = 1000
PROSE = re.compile(r"[.?!](\s|<|$)|[\u3002\uff1f\uff01\u061f]|(\s+\S+){3}")


@dataclass(frozen=True)
class Layout:
    stored: Mapping[str, str]
    # False once a site has joined. The values of later rows can then raise doubts, but never regroup its rows.
    is_open: bool
    is_private: bool
    decisions: Mapping[str, str] = field(default_factory=dict)

    @property
    def may_regroup(self) -> bool:
        """Under differential privacy, no conversation may depend on the values of the others."""
        return self.is_open and not self.is_private


def with_layout(
    sheet: Sheet, stored: Mapping[str, str] | None, is_private: bool, expects_noise: bool = False
) -> tuple[Sheet, Layout]:
    """Return a view that has the stored columns as answers. The layout of a file with other columns is open again."""
    decisions = decisions_in(stored or {})
    sheet = with_decisions(sheet, decisions, is_private, expects_noise)
    columns = {key: name for key, name in (stored or {}).items() if key in COLUMN_KEYS and name != NONE}
    has_other_format = columns and sheet.answers.keys() & {"messages", "prompt", "completion"}
    if stored is None or has_other_format or not all(map(sheet.matches, columns.values())):
        return sheet, Layout({}, True, is_private, decisions)
    layout = Layout(without_decisions(stored), False, is_private, decisions)
    return replace(sheet, answers={**columns, **sheet.answers}), layout


def doubt(sheet: Sheet, question: Question, problem: str) -> None:
    """Record a doubt that has no safe answer, with the options for the question's first and last choice."""
    yes, no = (shell_words("--answer", f"{question.key}={question.choices[end]}") for end in (0, -1))
    sheet.doubt(question, f"{problem} If so, add {yes}. If not, add {no}.", stops=True)


def helpdesk_role_column(sheet: Sheet) -> str | None:
    """Return a column of any name that has a helpdesk's words for both sides, such as incoming and outgoing."""
    for column in sheet.columns:
        cells = [row.get(column) for _, row in sheet.rows[:SAMPLE_ROWS]]
        if field_name(column) in ROLE_COLUMNS:
            # Events, which have no speaker, may outnumber the messages.
            cells = [cell for cell in cells if not is_empty(cell)]
        words = (plain_name(text_of(cell)[:100]) for cell in cells)
        roles = [HELPDESK_ROLES.get(word) or role_of(word) for word in words]
        if {"user", "assistant"} <= {*roles} and 2 * sum(role in ROLES for role in roles) > len(roles):
            return column
    return None


def has_prose(texts: Sequence[str]) -> bool:
    return 2 * sum(bool(PROSE.search(text)) and not is_position(text) for text in texts) > len(texts)


def prose_columns(sheet: Sheet, role: str) -> list[str]:
    """Return the columns with sentences that differ between customers and agents, which a subject does not."""
    rows, found = [row for _, row in sheet.rows[:SAMPLE_ROWS]], []
    for column in sheet.columns:
        texts = [text_of(row.get(column))[:200] for row in rows]
        asked = {text for text, row in zip(texts, rows, strict=True) if role_of(row.get(role)) == "user"}
        answers = [text for text, row in zip(texts, rows, strict=True) if role_of(row.get(role)) == "assistant"]
        if has_prose(texts) and 2 * sum(text in asked for text in answers) < len(answers):
            found.append(column)
    return found
