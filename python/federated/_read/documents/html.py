"""Reads the visible text of a web page. Nothing that it refers to is loaded."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from typing import Any

import html_text
import lxml.etree
import lxml.html

from ...errors import FederatedError
from ..formats.decoding import INVALID, EncodingError, decode, invalid_line
from ..markup import INLINE
from .formats import ISO_2022, UNREADABLE_ISO_2022

# Windows declares these character sets, but writes their supersets. Browsers expect that too.
SUPERSETS = {
    "iso-8859-1": "cp1252",
    "latin1": "cp1252",
    "shift_jis": "cp932",
    "iso-2022-jp": "iso2022_jp_ext",
    "gb2312": "gb18030",
    "euc-kr": "cp949",
}
PLAIN_ASCII = re.compile(rb"[\t-\r -~]*")
OMITTED = {
    "deleted changes": "//del",
    "comments": "//*[contains(@style, 'mso-element:comment-list')] | //comment",
    "hidden passages": "//body//*[@hidden or contains(translate(@style, ' ', ''), 'display:none')]",
}


def extract(content: bytes, omitted: Counter[str], encoding: str | None) -> str:
    declared = re.search(rb"""<(?:meta[^>]+charset|\?xml[^>]+encoding)=["']?([\w-]+)""", content[:4096], re.IGNORECASE)
    return visible_text(decoded(content, declared[1].decode() if declared else None, encoding), omitted)


def decoded(content: bytes, charset: str | None, answer: str | None) -> str:
    """Decode text by its declared character set, or else as a plain file is decoded."""
    text = declared_text(content, charset)
    if text is None:
        text, encoding = decode(content, None if PLAIN_ASCII.fullmatch(content) else answer)
        if INVALID.search(text):
            raise EncodingError(invalid_line(text, encoding))
    if ISO_2022 in text:
        raise FederatedError(UNREADABLE_ISO_2022)
    return text


def declared_text(content: bytes, charset: str | None) -> str | None:
    """Return the text if it is valid UTF-8 or valid in its character set. Converters often keep a stale declaration."""
    charset = charset and SUPERSETS.get(charset.lower(), charset)
    for encoding in filter(None, (None if content.isascii() else "utf-8-sig", charset)):
        with suppress(LookupError, ValueError):
            return content.decode(encoding)
    return None


def visible_text(page: str, omitted: Counter[str]) -> str:
    return text_of_tree(parse(page), omitted)


def parse(page: str) -> Any:
    # By default, the parser drops all text after a few hundred unclosed tags.
    parser = lxml.html.HTMLParser(encoding="utf-8", huge_tree=True, remove_comments=True, remove_pis=True)
    tree = lxml.html.document_fromstring(f"{page}<p>".encode(errors="replace"), parser)
    if parser.error_log.filter_from_fatals():
        raise ValueError("the page was not parsed to its end")
    return tree


def text_of_tree(tree: Any, omitted: Counter[str]) -> str:
    for name, path in OMITTED.items():
        for element in tree.xpath(path):
            element.drop_tree()
            omitted[name] += 1
    lxml.etree.strip_elements(tree, "title", "script", "style", "template", "noscript", "xml", with_tail=False)
    # html_text would put spaces around inline elements, even within a word. Only an exponent or a footnote needs them.
    for element in tree.iter(lxml.etree.Element):
        is_exponent = element.tag == "sup" and re.fullmatch(r"\W?\d\d?\W?", element.text or "")
        if INLINE.fullmatch(element.tag) and not is_exponent:
            element.tag = "span"
    lxml.etree.strip_tags(tree, "span")
    return str(html_text.etree_to_text(tree))
