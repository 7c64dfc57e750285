"""Removes the markup that a reader does not see within a word, and remembers where each character came from."""

from __future__ import annotations

import html
import re
from typing import NamedTuple

# The elements of HTML that do not interrupt a line. Word and Outlook add their own, with a prefix such as st1.
INLINE = re.compile(
    "a|abbr|acronym|b|bdi|bdo|big|blink|cite|code|data|del|dfn|em|font|i|img|ins|kbd|label|mark|nobr|q|s|samp|small"
    r"|span|strike|strong|sub|sup|time|tt|u|var|wbr|(?:o|st\d):\w+"
)
INVISIBLE = "[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]"
MARKUP = re.compile(
    rf"(?i)<\\?/?(?:{INLINE.pattern})(?:\s[^<>]*)?/?>|<!--[^<>]*-->|{INVISIBLE}|\\u(?:00ad|200[b-f]|2060|feff)"
    # Markdown's emphasis, code and escapes. Four asterisks stand for hidden digits.
    r"|(?<!\*)\*{1,3}(?!\*)|(?<!_)__(?!_)|`|~~|\\(?=[-.@+()#])"
    r"|(?P<entity>&(?:#\d{1,7}|#x[\da-f]{1,6}|[a-z]{2,12});)"
)


class Visible(NamedTuple):
    """Holds a text without markup, and the span that each of its characters has in the source."""

    text: str
    starts: list[int]
    ends: list[int]


def shown_as(match: re.Match[str]) -> str:
    if not match["entity"]:
        return ""
    return re.sub(INVISIBLE, "", html.unescape(match[0])).replace("\u00a0", " ")


def without_markup(source: str) -> str:
    return MARKUP.sub(shown_as, source)


def visible(source: str) -> Visible:
    starts: list[int] = []
    ends: list[int] = []
    done = 0
    for match in MARKUP.finditer(source):
        shown = shown_as(match)
        starts += [*range(done, match.start()), *(match.start() for _ in shown)]
        ends += [*range(done + 1, match.start() + 1), *(match.end() for _ in shown)]
        done = match.end()
    starts += range(done, len(source))
    ends += range(done + 1, len(source) + 1)
    return Visible(without_markup(source), starts, ends)
