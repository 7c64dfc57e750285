"""Recognizes a log with a row for each message whose words for the speakers are unknown."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from ..._util.text import shell_words
from .. import Sheet
from ..id_patterns import IDENTIFIER, MIN_THREADS
from ..sheet import MAP, Question, plain_name
from .layout import SAMPLE_ROWS, has_prose
from .messages import HELPDESK_ROLES, role_of, text_of
from .order import is_timestamp


def speaker_columns(sheet: Sheet) -> list[str]:
    """Return the columns that may say who wrote a row's only text, those with the fewest values first."""
    rows = [row for _, row in sheet.rows[:SAMPLE_ROWS]]
    cells = {name: [text_of(row.get(name))[:200] for row in rows] for name in sheet.columns}
    repeating = {name: values for name, values in cells.items() if 3 * len({*values}) <= 2 * len(values)}
    groupings = [threads for values in repeating.values() if (threads := threads_of(values))]
    if not groupings or sum(has_prose(values) for name, values in cells.items() if name not in repeating) > 1:
        return []
    found = [
        name
        for name, values in repeating.items()
        if any(takes_turns(values, threads) for threads in groupings) and not is_timestamp(values[0])
    ]
    has_texts = any(has_prose(values) for name, values in cells.items() if name not in found)
    return sorted(found, key=lambda name: len({*cells[name]})) if has_texts else []


def threads_of(ids: Sequence[str]) -> list[list[int]]:
    """Return the indexes of the rows that share an ID, or nothing if the values are no IDs."""
    groups: dict[str, list[int]] = {}
    for index, value in enumerate(ids):
        if IDENTIFIER.fullmatch(value):
            groups.setdefault(value, []).append(index)
    threads = [rows for rows in groups.values() if len(rows) > 1]
    return threads if len(threads) >= MIN_THREADS and 2 * sum(map(len, threads)) > len(ids) else []


def takes_turns(values: Sequence[str], threads: Sequence[Sequence[int]]) -> bool:
    """Return whether most threads have a value that recurs but hardly ever opens one, as an agent does."""
    counts = Counter(values)
    for end in (0, -1):
        openers = Counter(values[rows[end]] for rows in threads)
        agents = {value for value, count in counts.items() if count >= max(MIN_THREADS, 10 * openers[value])}
        answered = sum(values[rows[end]] not in agents and any(values[at] in agents for at in rows) for rows in threads)
        if answered >= 0.8 * len(threads):
            return True
    return False


def ask_about_customers(sheet: Sheet, column: str, must_answer: bool) -> None:
    """Ask who is who if a column has two words for the customer, because some helpdesks call their agents users.

    The sheet must have the file's own words, without their translation into roles.
    """
    speakers = {plain_name(text): text for text in sorted({text_of(row.get(column)) for _, row in sheet.rows})}
    words = [word for word in speakers if (HELPDESK_ROLES.get(word) or role_of(word)) == "user"]
    maps = (
        (*map(plain_name, key.split(":", 2)[1:]), role) for key, role in sheet.answers.items() if key.startswith(MAP)
    )
    given = {word: role_of(role) for name, word, role in maps if name in (plain_name(column), "role")}
    words = [word for word in words if given.get(word, "user") == "user"]
    if len(words) < 2:
        return
    fact = " and ".join(f'"{speakers[word]}"' for word in words) + f' in "{column}" are all read as the customer.'
    doubtful = ["user"] if "user" in speakers else words
    for speaker in (speakers[word] for word in doubtful if word not in given):
        text = f'Who is "{speaker}" in the column "{column}"?'
        question = Question(f"{MAP}{column}:{speaker}", text, ["user", "assistant", "note"])
        if must_answer:
            raise question
        option = shell_words("--map", f"{column}:{speaker}=assistant")
        sheet.doubt(question, f'{fact} If "{speaker}" is your agent, add {option}. If not, use =user.')
