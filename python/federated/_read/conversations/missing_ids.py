"""Decides what becomes of rows that lack their conversation's ID under record-level privacy.

If they joined the conversation above them, adding one conversation could change any number of others.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..._util.notes import NoteCode, coded
from ...errors import FederatedError
from ..sheet import Sheet
from ..summary import lines_of

KEY = "missing-ids"
CHOICES = CONTINUE, OMIT = "continue", "omit"
REMEDY = f"if it continues the row above, as with merged cells, add --answer {KEY}={CONTINUE}"
REASON = f"its conversation's ID is missing; {REMEDY}"


def continues_above(sheet: Sheet) -> bool:
    """Return whether the site has agreed that such a row belongs to the conversation above it."""
    if (answer := sheet.answers.get(KEY)) is None:
        return False
    if answer not in CHOICES:
        raise FederatedError(f'the answer to {KEY} must be {CONTINUE} or {OMIT}, but is "{answer}"')
    sheet.found[KEY] = ""
    return answer == CONTINUE


def warning(sheet: Sheet, column: str, lines: Sequence[int]) -> str | None:
    """Return the warning for a site that has not chosen, even if only a later session may bring record-level noise."""
    if not lines or KEY in sheet.answers:
        return None
    problem = f'"{column}" is empty in {lines_of(lines)}. Record-level privacy leaves such a row out; {REMEDY}.'
    return coded(NoteCode.PRIVACY_UNIT, problem)
