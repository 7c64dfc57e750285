"""Finds a site's own names where its data mark them, as the author of an answer."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..._read import Row, Sheet
from ..._read.column_names import is_author_field
from ..._read.conversations.messages import HELPDESK_ROLES, ROLES, Message, is_empty, role_of, text_of
from ..._read.findings import Findings
from .phrases import UNSPACED, WORD

# A longer cell is a text.
MAX_NAME_LENGTH = 60
LETTER = rf"(?![{UNSPACED}])[^\W_]"


def names_in(cell: Any) -> Iterator[str]:
    """Yield the name in a cell, in an object such as Intercom's author, or before the @ of an address."""
    if isinstance(cell, dict):
        cell = cell.get("name") or cell.get("email")
    name = "" if is_empty(cell) else text_of(cell).partition("<")[0].partition("@")[0].strip()
    if len(name) <= MAX_NAME_LENGTH and re.search(r"[^\W\d_]{2}", name) and not is_role(name):
        yield name


def is_role(name: str) -> bool:
    return role_of(name) in (*ROLES, *HELPDESK_ROLES)


def agent_rows(sheet: Sheet, role: str) -> list[Row]:
    """Return the rows of a message log that an agent wrote. The column `role` says who spoke."""
    # A declared task is never a message log, and does without the helpdesk's rules.
    from ..._read.conversations.helpdesk import with_roles

    views = with_roles(replace(sheet, answers={**sheet.answers, "role": role})).rows
    return [row for row, (_, view) in zip(sheet.rows, views, strict=True) if role_of(view.get(role)) == "assistant"]


def author_names(sheet: Sheet, talks: Iterable[Sequence[Message]]) -> tuple[dict[str, set[str]], Findings]:
    """Return the agents' names by the column or field that has them. The answer "author" names another column."""
    chosen = sheet.answers.get("author")
    findings = Findings({} if chosen is None else {"author": ""})
    if chosen == "none":
        return {}, findings
    role = sheet.found.get("role")
    texts = {sheet.found.get(key) for key in ("prompt", "completion", "text")}
    columns = [
        name for name in sheet.columns if name not in texts and (name == role or is_author_field(name, bool(role)))
    ]
    columns += [sheet.answered("author")] if chosen else []
    found: dict[str, set[str]] = {}

    def add(values: Mapping[str, Any], fields: Iterable[str]) -> None:
        for field in fields:
            for name in names_in(values.get(field)):
                found.setdefault(field, set()).add(name)

    for _, row in agent_rows(sheet, role) if role else sheet.rows:
        add(row, columns)
    findings.use(*found)
    for part in (part for talk in talks for part in talk if part["role"] == "assistant"):
        add(part, (field for field in part if is_author_field(str(field), True)))
    return found, findings


def name_pattern(names: Collection[str], is_ordinary: Callable[[str], bool]) -> re.Pattern[str] | None:
    """Match the names and their parts. One that is also a word, such as Will, must stand where only a name would."""
    parts = {part for name in names for part in re.findall(rf"{WORD}|[{UNSPACED}]+", name.replace("_", " "))}
    forms = []
    for part in sorted(parts, key=lambda part: (-len(part), part)):
        if len(part) < 2 or part.isdigit() or is_role(part):
            continue
        title = re.escape(part.title())
        forms.append(
            rf"(?<=[\w,] ){title}|{title}(?! [a-z])" if is_ordinary(part.lower()) else f"(?i:{re.escape(part)})"
        )
    one = rf"(?:(?<!{LETTER})|(?<=\\[nrt]))(?:{'|'.join(forms)})(?!{LETTER})"
    return re.compile(rf"{one}(?:[ -]{one})*") if forms else None
