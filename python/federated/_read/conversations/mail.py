"""Strips HTML, quoted replies and signatures from the messages of one conversation."""

from __future__ import annotations

import re
from collections import Counter
from typing import Any

from .messages import Message
from .quotes import BLOCKQUOTE, CITED, MARKS, History, without_quotes
from .signatures import filled, is_prose, without_footer, without_signature_and_contacts

MAIL_HTML = re.compile(
    r"(?is)\s*<(?:!doctype|(?:html|body|div|p)\b|table[^<>]*(?:presentation|cellpadding)).*</\w+>"
    r"|.*(?:\S<br ?/?>|</(?:p|div|blockquote)>\s*$)|[^<].*?(?:<a href=.http|&nbsp;)"
)
# Only a mail program writes these.
MAIL_PROGRAM = re.compile(r"""(?i)class=["']?(?:gmail_|yahoo_quoted|mso|moz-)|<blockquote[^<>]*type=["']?cite""")
# A page or a program has these, but a mail does not.
PAGE = re.compile(r"(?i)<(?:script|form|input|select|svg|nav)\b")
# Within plain text, these show that tags are the subject. A mail's template has such elements too.
ABOUT_MARKUP = re.compile(r"(?i)```|`<|> (?:tag|element)s?\b|<(?:button|section|header|footer|main|label|h1)\b")
MARKUP = r"(?<![./])\b(?:x?html5?|markup|css|jsx|tailwind|bootstrap|snippet)\b"
ASKS_FOR_MARKUP = re.compile(
    r"(?i)\b(?:(?:re)?write|convert|create|make|generate|build|give|show|fix|format|translate|answer|reply|respond"
    rf"|output|return|use)\b[^.?!\n]{{0,80}}{MARKUP}|\b(?:in|as|using|with) {MARKUP}[^.?!\n]{{0,80}}\?"
    rf"|{MARKUP} (?:code|snippet|for|tags?|elements?)\b|{MARKUP}:"
)
ASKS_FOR_WRITING = re.compile(
    r"(?im)^(?:(?:please|c\w+ you|help me) )*(?:(?:(?:re)?write|draft|compose|translate|summari[sz]e|proofread)\b"
    r"(?! (?:back|to me|off))|(?:make|create|generate|build|design|give me|i need) an? (?:\w+ ){0,3}"
    r"(?:letter|template|(?:web)?page|website|box|banner|table|paragraph|heading|button|div)\b)"
)
INVISIBLE = re.compile(r"(?i)<style[^<>]*>(?:\s*<!--)?[^<]*|<[^<>]*>")
QUOTE_END = "\ufdd2"
MARKED_QUOTE = re.compile(f"([{MARKS}])(?:([^{MARKS}{QUOTE_END}]*){QUOTE_END})?")


def is_cited(element: Any) -> bool:
    return element.get("type") == "cite" or bool(re.search("gmail_(quote|attr)|yahoo_quoted", element.get("class", "")))


def mark_quotes(tree: Any) -> tuple[list[Any], list[Any]]:
    """Enclose the text of each outermost quote in marks. Return the quotes, and the signatures outside of them."""
    quotes, signatures, pending = [], [], list(tree)
    while pending:
        element = pending.pop()
        # Gmail's container also holds the answers that are written between its quotes.
        if element.tag == "blockquote" or (is_cited(element) and element.find("blockquote") is None):
            mark = CITED if is_cited(element) or is_cited(element.getparent()) else BLOCKQUOTE
            start, end = element.makeelement("span"), element.makeelement("span")
            start.text, end.text = mark, QUOTE_END
            element.addprevious(start)
            element.append(end)
            quotes.append(element)
        elif "signature" in element.get("class", "") or element.get("id") == "Signature":
            signatures.append(element)
        else:
            pending += element
    return quotes, signatures


def marked_lines(quote: re.Match[str]) -> str:
    # A hidden quote is gone, and so is its end.
    lines = (quote[2] or "").splitlines()
    return "\n" + "".join(f"{quote[1]}{line}\n" for line in filled(lines))


def without_html(text: str, removed: set[str]) -> str:
    """Return the visible text, in which each line of a quote begins with a mark."""
    from ..documents.html import parse, text_of_tree

    try:
        tree = parse(text.replace("\0", ""))
    except ValueError:
        # The message stays whole, and the search for identifiers sees through its markup.
        return text
    quotes, signatures = mark_quotes(tree)
    own_length = len(tree.text_content().strip()) - sum(len(quote.text_content()) + 1 for quote in quotes)
    for element in signatures:
        # People also type their message into the element of the signature.
        length, lines = len(element.text_content().strip()), without_footer(filled(list(element.itertext())))
        if 2 * length <= own_length or (length < own_length and not any(map(is_prose, lines))):
            element.drop_tree()
            removed.add("signatures")
    for link in tree.xpath("//a[starts-with(@href, 'http')]"):
        if (label := link.text_content().strip()) and label not in link.get("href"):
            link.tail = f" ({link.get('href')}){link.tail or ''}"
    text = text_of_tree(tree, omitted := Counter[str]())
    removed.update(["HTML", *omitted])
    return re.sub(r"\n{3,}", "\n\n", MARKED_QUOTE.sub(marked_lines, text))


def is_wrapped(text: str) -> bool:
    """Return whether HTML encloses the whole message, as it does if a mail program or a web editor has written it."""
    return text.lstrip().startswith("<") and text.rstrip().endswith(">") and bool(MAIL_HTML.match(text))


def stripped_text(text: str, history: History, wants_markup: bool, wants_writing: bool) -> tuple[str, set[str]]:
    """Return a message as its writer typed it, and the kinds of parts that it has lost."""
    removed, is_mailed = set[str](), MAIL_PROGRAM.search(text) and "```" not in text
    is_code = PAGE.search(text) or (not is_wrapped(text) and ABOUT_MARKUP.search(text))
    if re.match(r'\s*\[?\s*\{\s*"', text) or (not is_mailed and is_code):
        return text, removed
    is_html = MAIL_HTML.match(text)
    if is_html and wants_markup and not is_mailed:
        return text, removed
    lines = unsigned = (without_html(text, removed) if is_html else text).splitlines()
    if is_mailed or not wants_writing:
        unquoted = without_quotes(lines, history)
        unsigned = without_signature_and_contacts(unquoted)
        if unquoted != lines:
            removed.add("quoted replies")
        if unsigned != unquoted:
            removed.add("signatures")
    history.add(lines)
    return (re.sub(f"[{MARKS}{QUOTE_END}]", "", "\n".join(unsigned)).strip() if removed else text), removed


def stripped(messages: list[Message], counts: Counter[str]) -> list[Message]:
    """Return the conversation as its writers typed it, and count the messages that have lost each kind of part."""
    found, history = [], History()
    wants_markup = wants_writing = False
    for part in messages:
        text = part["content"]
        if part["role"] in ("user", "system"):
            asked = INVISIBLE.sub("", str(text))
            asks_for_writing = bool(ASKS_FOR_WRITING.search(asked))
            wants_writing |= asks_for_writing
            # If the request itself arrives as HTML, the markup that it asks for is escaped in the answer.
            if not is_wrapped(str(text)) and (asks_for_writing or ASKS_FOR_MARKUP.search(asked)):
                wants_markup = True
        if part["role"] in ("user", "assistant") and isinstance(text, str):
            text, removed = stripped_text(text, history, wants_markup, wants_writing)
            counts.update(removed)
        found.append({**part, "content": text})
    return found
