"""Recognizes the earlier messages that a reply quotes."""

from __future__ import annotations

import re
from itertools import groupby

from .signatures import LONGEST_LINE, filled, is_complete, mail_patterns

# These noncharacters begin the lines of a <blockquote>, and those that a mail program has marked as a quote.
BLOCKQUOTE, CITED = "\ufdd0", "\ufdd1"
MARKS = BLOCKQUOTE + CITED
# The library's patterns take quadratic time on many empty lines.
SEARCHED_LINES = 1000
TIME_OR_ADDRESS = re.compile(r"\d[:.]\d\d|\w@\w")
DIVIDER = re.compile(r"[-_=]{2}.{0,80}[-_=]{2}")
YEAR = re.compile(r"(?<!\d)20\d\d(?!\d)")


class History:
    """Holds the phrases of a conversation's earlier messages, so that a lookup does not slow down with their number."""

    def __init__(self) -> None:
        self.phrases: set[tuple[str, ...]] = set()

    def add(self, lines: list[str]) -> None:
        self.phrases.update(trigrams(lines), *(trigrams([line]) for line in lines))

    def has(self, lines: list[str]) -> bool:
        return self.phrases.issuperset(trigrams(lines))


def trigrams(lines: list[str]) -> list[tuple[str, ...]]:
    """Return each three consecutive words, or all words of a shorter text. A quote may wrap its lines differently."""
    words = [word for line in lines for word in line.lstrip(f"> {MARKS}").split()]
    return [tuple(words[start : start + 3]) for start in range(max(1, len(words) - 2))]


def is_quoted(line: str) -> bool:
    return line.lstrip().startswith((">", *MARKS))


def header_lines(lines: list[str], history: History) -> range | None:
    """Find the first header of a reply, such as "On Monday, Bo wrote:"."""
    searched = [line.strip().lstrip(MARKS)[:LONGEST_LINE] for line in lines[:SEARCHED_LINES]]
    text = "\n".join(searched)
    for match in mail_patterns().HEADER_REGEX.finditer(text):
        header = match[0].strip()
        first = text.count("\n", 0, match.end() - len(match[0].lstrip()))
        end = first + header.count("\n") + 1
        following = filled(lines[end : end + 5])[:1]
        if following and is_quoted(following[0]):
            return range(with_divider(lines, first), end)
        # An itinerary also has lines that begin with From, To and Date, and an instruction may name To and Subject.
        is_dated = header.endswith(":") and (TIME_OR_ADDRESS.search(header) or (following and history.has(following)))
        has_sender = re.search(r"(?i)@|subject", header) and not re.match(r"(?i)(?:to|subject):", header)
        # An unmarked quote has no visible end, so it is only removed below a message that is complete without it.
        if (is_dated or has_sender or "-----" in header) and (is_quoted(lines[first]) or is_complete(lines[:first])):
            return range(with_divider(lines, first), end)
    return None


def with_divider(lines: list[str], first: int) -> int:
    """Return where a header begins, including a line above it such as "--- Forwarded message ---"."""
    above = next((index for index in reversed(range(first)) if lines[index].strip()), first)
    is_divider = DIVIDER.fullmatch(lines[above].strip().lstrip(MARKS))
    return above if is_divider and is_quoted(lines[above]) == is_quoted(lines[first]) else first


def without_reply(lines: list[str], header: range) -> list[str]:
    """Remove a header and its quote. If the quote's lines are marked, an answer below or between them stays."""
    rest = lines[header.stop :]
    start = next((index for index, line in enumerate(rest) if line.strip()), 0)
    if not any(map(is_quoted, [lines[header.start], *rest[start : start + 1]])):
        return lines[: header.start]
    end = next((index for index in range(start, len(rest)) if not is_quoted(rest[index])), len(rest))
    return lines[: header.start] + [line for line in rest[end:] if not line.lstrip().startswith(">")]


def without_quotes(lines: list[str], history: History) -> list[str]:
    """Remove what follows a reply's header, what a mail program has marked, and marked lines that were said before."""
    header = header_lines(lines, history) if len(lines) > 1 else None
    kept: list[str] = []
    for is_marked, group in groupby(without_reply(lines, header) if header else lines, is_quoted):
        block, lead = list(group), "".join(filled(kept[-3:])[-1:])
        is_announced = lead.endswith((":", "\uff1a"))
        if is_marked and is_announced and YEAR.search(lead) and TIME_OR_ADDRESS.search(lead):
            # This is a header in a language that the library lacks.
            while kept.pop().strip() != lead:
                pass
        elif not is_marked or (is_announced and len(block) == 1):
            # The line after "Run this again:" is part of the answer, even if it was said before.
            kept += block
        elif not (block[0].startswith(CITED) or history.has(block)):
            kept += block
    return kept
