"""Strips mails exactly as version 0.6.0 did. Its sites hash the result for their split, so this must never change."""

from __future__ import annotations

import re

from .messages import Message
from .signatures import mail_patterns

MAIL_HTML = re.compile(
    r"(?is)\s*<(?:!doctype|(?:html|body|div|p)\b).*</\w+>|.*(?:\S<br ?/?>|</(?:p|div|blockquote)>\s*$)"
    r"|[^<].*?(?:<a href=.http|&nbsp;)"
)
# A mail has none of these, but a page or a program does.
PAGE = re.compile(
    r"(?i)```|`<|> (?:tag|element)s?\b"
    r"|<(?:script|form|input|button|select|svg|nav|section|header|footer|main|label|h1)\b"
)
ASKS_FOR_MARKUP = re.compile(r"(?i)(?<![./])\b(?:x?html5?|markup|xml|css|jsx|tailwind|bootstrap|snippet)\b")
ASKS_FOR_WRITING = re.compile(
    r"(?im)^(?:(?:please|c\w+ you|help me) )*(?:(?:(?:re)?write|draft|compose|translate|summari[sz]e|proofread)\b"
    r"(?! (?:back|to me|off))|(?:make|create|generate|build|design|give me|i need) an? (?:\w+ ){0,3}"
    r"(?:letter|template|page|box|banner|table|paragraph|heading|button|div)\b)"
)
INVISIBLE = re.compile(r"(?i)<style[^<>]*>(?:\s*<!--)?[^<]*|<[^<>]*>")
# The library lacks these closings.
CLOSING = re.compile(r"(?i)(?:(?:many )?thanks|thank you|cheers|best|all the best|(?:yours )?sincerely),")
# The elements in which mail programs put earlier messages and signatures.
PARTS = {
    "quoted replies": "//blockquote | //*[contains(@class, 'gmail_quote') or contains(@class, 'yahoo_quoted')]",
    "signatures": "//*[contains(@class, 'signature') or @id = 'Signature']",
}
# The library's patterns take quadratic time on long lines, and on many empty ones.
LONGEST_LINE, SEARCHED_LINES = 200, 1000
SIGNATURE_LINES, SIGNATURE_WORDS = 10, 12


def without_html(text: str) -> str:
    import html_text

    tree = html_text.parse_html(text)
    for path in PARTS.values():
        for element in tree.xpath(path):
            if element.getparent() is not None:
                element.drop_tree()
    for link in tree.xpath("//a[starts-with(@href, 'http')]"):
        if (label := link.text_content().strip()) and label not in link.get("href"):
            link.tail = f" ({link.get('href')}){link.tail or ''}"
    return str(html_text.extract_text(tree))


def without_quote(lines: list[str], earlier: str) -> list[str]:
    """Remove what follows a reply's header. If the quote is marked with >, an answer below or within it stays."""
    text = "\n".join(line.strip()[:LONGEST_LINE] for line in lines[:SEARCHED_LINES])
    for match in mail_patterns().HEADER_REGEX.finditer(text):
        # An itinerary also has lines that begin with From, To and Date, and an instruction may name To and Subject.
        is_dated = re.search(r"\d{4}|\d[:/.]\d|@", match[0]) and match[0].endswith(":")
        has_sender = re.search(r"(?i)@|subject", match[0]) and not re.match(r"(?i)\s*(?:to|subject):", match[0])
        if is_dated or has_sender or "-----" in match[0] or text[match.end() :].lstrip().startswith(">"):
            first = text.count("\n", 0, match.end() - len(match[0].lstrip()))
            rest = lines[text.count("\n", 0, match.end()) + 1 :]
            if "".join(rest).lstrip().startswith(">"):
                return lines[:first] + [line for line in rest if not line.lstrip().startswith(">")]
            return lines[:first]
    return [line for line in lines if not (line.startswith(">") and line.strip("> ") in earlier)]


def without_signature(lines: list[str]) -> list[str]:
    """Remove a closing such as "Kind regards" or "-- ", unless sentences follow it."""
    for index in range(max(1, len(lines) - 2 * SIGNATURE_LINES), len(lines)):
        closing, rest = lines[index].strip(), [line.split() for line in lines[index + 1 :] if line.strip()]
        is_short = (
            0 < len(closing) <= LONGEST_LINE and len(closing.split()) <= 4 and not re.search(r", [a-z]|\?", closing)
        )
        if is_short and (CLOSING.fullmatch(closing) or mail_patterns().SIGNATURE_REGEX.search(f"x\n{closing}\n")):
            goes_on = any(
                len(words) > SIGNATURE_WORDS or (len(words) > 3 and words[-1][-1] in ".?") for words in rest[:1]
            )
            is_sql_comment = any(line.startswith("--") for line in (lines[index - 1], *lines[index + 1 : index + 2]))
            if not (is_sql_comment if closing == "--" else goes_on):
                return lines[:index]
    return lines


def stripped(messages: list[Message]) -> list[Message]:
    """Return the conversation as its writers typed it."""
    asked = " ".join(INVISIBLE.sub("", str(one["content"])) for one in messages if one["role"] in ("user", "system"))
    if ASKS_FOR_MARKUP.search(asked) or ASKS_FOR_WRITING.search(asked):
        return messages
    found, earlier = [], ""
    for part in messages:
        text = part["content"]
        is_mail = part["role"] in ("user", "assistant") and isinstance(text, str)
        if is_mail and not PAGE.search(text) and not re.match(r'\s*\[?\s*\{\s*"', text):
            is_html = MAIL_HTML.match(text)
            lines = (without_html(text) if is_html else text).splitlines()
            unquoted = without_quote(lines, earlier) if len(lines) > 1 else lines
            unsigned = without_signature(unquoted)
            earlier += "\n".join(lines)
            text = "\n".join(unsigned).strip() if is_html or unsigned != lines else text
        found.append({**part, "content": text})
    return found
