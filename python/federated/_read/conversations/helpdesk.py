"""Understands how helpdesks mark roles, internal notes and ratings."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from ..._util.text import shell_words
from .. import Question, Row, Sheet
from ..column_names import field_name
from ..parsing.lists import parsed
from ..sheet import FILTER, MAP, plain_name
from .decisions import DECIDED
from .messages import HELPDESK_ROLES, ROLE_FIELDS, ROLES, is_empty, role_of, text_of

YES, NO = {"true", "t", "yes", "y", "1", "wahr", "ja"}, {"false", "f", "no", "n", "0", "falsch", "nein"}
ROLE_COLUMNS = (*ROLE_FIELDS, "direction", "message type", "author type", "author role", "sender type", "user type")
# The roles for yes and for no in a column of this name.
ROLE_FLAGS = {
    **dict.fromkeys(("inbound", "incoming", "is inbound", "is customer", "from customer"), ("user", "assistant")),
    **dict.fromkeys(("outbound", "outgoing", "is agent", "is staff", "from agent"), ("assistant", "user")),
}
NOTES = {"note", "internal", "private", "internal note", "private note", "note and reopen", "whisper", "activity"}
# The values that mark an internal note in a field of this name.
NOTE_MARKS = {
    **dict.fromkeys(("public", "is public", "ispublic", "comment public", "visible to customer"), NO | NOTES),
    **dict.fromkeys(("private", "is private", "isprivate", "internal", "is internal", "isinternal"), YES | NOTES),
    **dict.fromkeys(("is note", "internal note", "private note"), YES),
    **dict.fromkeys(("part type", "type", "comment type", "kind", "visibility", *ROLE_COLUMNS), NOTES),
}
GOOD = YES - {"1"} | {"good", "great", "excellent", "positive", "up", "thumbs up", "👍", "like", "satisfied", "helpful"}
BAD = NO - {"0"} | {"bad", "poor", "terrible", "negative", "down", "thumbs down", "👎", "dislike", "neutral"}
BAD |= {"dissatisfied", "unsatisfied", "not satisfied", "unhelpful", "not helpful"}
UNRATED = {"", "offered", "unoffered", "unrated", "not rated", "none"}
RATINGS = ["rating", "stars", "csat", "satisfaction", "thumbs", "thumb", "feedback", "helpful", "vote"]
RATINGS += tuple(
    f"{what} {end}" for what in ("satisfaction", "csat", "conversation", "star") for end in ("rating", "score")
)
# A column of these names may as well hold a class or a sentiment.
VAGUE = ("label", "kto tag", "score")
MAX_SCALE = 11
# A stored scale lists its good values, or says that all are learned, or that the column had no ratings yet.
ALL_GOOD, NO_RATINGS = "*", "?"


def with_roles(sheet: Sheet) -> Sheet:
    """Return a view of the sheet with the site's --map applied, also to the fields of lists of messages."""
    maps = {tuple(map(plain_name, key.split(":", 2)[1:])): key for key in sheet.answers if key.startswith(MAP)}
    texts = {sheet.answers.get(key) for key in ("prompt", "completion", "text", "input")}

    def translated(values: Mapping[str, Any], column: str = "") -> dict[str, Any]:
        found = dict(values)
        for field, cell in values.items():
            name = field_name(field)
            is_role = name in ROLE_COLUMNS or field == sheet.answers.get("role")
            # Intercom describes an author by an object.
            author = cell.get("type", cell.get("role")) if is_role and isinstance(cell, dict) else None
            value = plain_name(text_of(author or cell)[:100])
            keys = {
                old: key
                for (of, old), key in maps.items()
                if of == plain_name(str(field)) or (is_role and of == "role")
            }
            sheet.found.update(dict.fromkeys(keys.values(), column or field))
            if not column and isinstance(parts := parsed(cell), list) and any(isinstance(one, dict) for one in parts):
                if (own := [translated(one, field) if isinstance(one, dict) else one for one in parts]) != parts:
                    found[field] = own
            elif value in keys:
                found["role" if column else field] = sheet.answers[keys[value]]
            elif not (is_data(values) if column else field in texts):
                needs_role = is_role and (author or (column and name not in ROLE_FIELDS)) and role_of(value) in ROLES
                if role := role_of(value) if needs_role else helpdesk_role(name, value, is_role):
                    found["role" if column else field] = role
        return found

    return replace(sheet, rows=[Row(line, translated(row)) for line, row in sheet.rows])


def is_data(values: Mapping[str, Any]) -> bool:
    """Return whether an object in a list is no message, or already has a role."""
    return not values.keys() & {"content", "text", "body", "message"} or role_of(values.get("role")) in ROLES


def helpdesk_role(name: str, value: str, is_role: bool) -> str | None:
    if name in ROLE_FLAGS and value in YES | NO:
        return ROLE_FLAGS[name][value in NO]
    return HELPDESK_ROLES.get(value) if is_role else None


def ask_for_roles(sheet: Sheet, column: str) -> None:
    """Ask who an unknown speaker is. Many different ones are names, for which --map takes a list."""
    speakers = {text_of(row[column]) for _, row in sheet.rows if not is_empty(row.get(column))}
    roles = set(map(role_of, speakers))
    known = {*ROLES, *NOTES} - ({"system"} if roles == {"user", "system"} else set())
    unknown = sorted(one for one in speakers if role_of(one) not in known)
    for speaker in unknown if len(unknown) <= MAX_SCALE else ():
        text = f'Who is "{speaker:.40}" in the column "{column}"?'
        question = Question(f"{MAP}{column}:{speaker}", text, ["user", "assistant", "note"])
        if not roles >= {"user", "assistant"}:
            raise question
        option = shell_words("--map", f"{column}:{speaker:.40}=assistant")
        sheet.doubt(question, f'the role "{speaker:.40}" is unknown. Add {option} or =user.')


def note_fields(sheet: Sheet, values: Mapping[str, Any]) -> list[str]:
    """Return the fields with known names that mark a row or a message as internal."""
    found = []
    for field, cell in values.items() if sheet.answers.get("internal") != "none" else ():
        marks = NOTE_MARKS.get(field_name(field))
        if marks and plain_name(text_of(cell).removesuffix(".0")) in marks:
            found.append(field)
    sheet.found.update({f"{FILTER}{field}": field for field in found[:1]})
    return found


def rating_of(cell: Any) -> str:
    """Return a rating without its decoration, such as "4" for four stars in any spelling."""
    text = "" if is_empty(cell) else text_of(cell.get("score", cell.get("rating")) if isinstance(cell, dict) else cell)
    if stars := len(re.findall("[★⭐]", text)):
        return str(stars)
    if match := re.fullmatch(r"(?i)\s*\+?(-?\d+)(?:[.,]0+)?(?: ?stars?| ?/ ?5| (?:out )?of 5)?\s*|([👍👎]).*", text):
        return match[1] or match[2]
    return (
        re.sub(r"^very | with comment$", "", plain_name(text)).replace("thumbsup", "up").replace("thumbsdown", "down")
    )


def good_ratings(values: set[str], is_vague: bool) -> set[str] | None:
    """Return the values that mark a good answer, or None if the scale is unknown."""
    if values <= GOOD | BAD and not (is_vague and values & {"positive", "negative", "neutral", "yes", "no"}):
        return GOOD
    if is_vague:
        return GOOD | {"1"} if values & {"true", "false"} else None
    if values <= {"1", "0", "-1", "true", "false"}:
        return {"1", "true"}
    return {"4", "5"} if values <= set("012345") and values & {"4", "5"} else None


def bad_answers(sheet: Sheet, decisions: Mapping[str, str] | None = None) -> Callable[[Mapping[str, Any]], bool | None]:
    """Return a function that says whether a row's rating is bad, or None if it has none."""
    chosen = sheet.answers.get("label")
    sheet.found.update({key: "" for key in ("label", "good") if key in sheet.answers})
    names = [
        column for name in (*RATINGS, *VAGUE) for column in sheet.matches(name) if column not in sheet.found.values()
    ]
    scales: dict[str, set[str]] = {}
    for column in [] if chosen == "none" else [sheet.answered("label")] if chosen else names:
        is_vague = not chosen and plain_name(column) in VAGUE
        if (good := decided_scale(sheet, column, is_vague, decisions or {})) is not None:
            scales[column], sheet.found[f"{FILTER}{column}"] = good, column

    def is_bad(row: Mapping[str, Any]) -> bool | None:
        found = [one not in good for name, good in scales.items() if (one := rating_of(row.get(name))) not in UNRATED]
        return any(found) if found else None

    return is_bad


def decided_scale(sheet: Sheet, column: str, is_vague: bool, decisions: Mapping[str, str]) -> set[str] | None:
    """Return the good values. The stored ones bind under record-level privacy, and else if the scale is unclear now."""
    given = sheet.answers.get("good", "")
    if given == "all":
        return None
    key = f"{DECIDED}{'label' if is_vague else 'rating'}:{column}:{given}"
    stored = decisions.get(key, NO_RATINGS)
    if all(rating_of(row.get(column)) in UNRATED for _, row in sheet.rows):
        sheet.layout[key] = stored
        return None
    trial = replace(sheet, notes=[], doubts=[])
    good = inferred = scale_of(trial, column, is_vague)
    is_binding = key in sheet.answers or (bool(trial.doubts) and key in sheet.standing)
    if is_binding and stored == NO_RATINGS:
        good = set(map(rating_of, given.split(","))) if given else GOOD | {"4", "5"}
    elif is_binding or (inferred is None and stored != NO_RATINGS):
        good = None if stored == ALL_GOOD else set(stored.split(","))
    sheet.layout[key] = ALL_GOOD if good is None else ",".join(sorted(good))
    if good == inferred:
        sheet.notes += [note for note in trial.notes if note not in sheet.notes]
        sheet.doubts += trial.doubts
    else:
        sheet.warn(
            f'the ratings in "{column}" no longer fit the scale that this site has stored, which still applies.'
            " Name the good values with --answer good=VALUES, or good=all."
        )
    return good


def scale_of(sheet: Sheet, column: str, is_vague: bool) -> set[str] | None:
    values = {rating_of(row.get(column)) for _, row in sheet.rows} - UNRATED
    listed = sorted(values, key=lambda value: value.zfill(4))
    if not values or (given := sheet.answers.get("good")) == "all":
        return None
    if (good := good_ratings(values, is_vague)) is None and is_vague and plain_name(column) != "score":
        if values == {"0", "1"}:
            question = Question("label", f'Does 0 in the column "{column}" mark a bad answer?', [column, "none"])
            if "role" not in sheet.found:
                raise question
            # A joined log's stored scale can still settle this, so reading goes on.
            option = shell_words("--answer", f"label={column}")
            problem = f'if 0 in "{column}" marks a bad answer, add {option}. If not, add --answer label=none.'
            sheet.doubt(question, problem, stops=True)
        return None
    if given and (values & (own := set(map(rating_of, given.split(",")))) or good is None):
        good = own
    if good is not None:
        sheet.notes += [
            f'Answers are not learned if "{column}" is {", ".join(one for one in listed if one not in good):.80}.'
            " To choose, add --answer good=VALUES or good=all."
        ] * bool(values - good - {"false"})
    elif len(values) <= MAX_SCALE or "label" in sheet.answers:
        ends = [part for size in range(1, min(5, len(listed))) for part in (listed[-size:], listed[:size])]
        question = Question("good", f'Which values of "{column}" mark good answers?', [*map(",".join, ends), "all"])
        problem = f'"{column}" may rate the answers ({", ".join(listed):.80}), but its scale is unknown.'
        sheet.doubt(question, f"{problem} Name the good values with --answer good=VALUES, or good=all.", stops=True)
    return good
