"""Decodes ISO-2022-JP, whose bytes are all valid ASCII, and therefore pass for any other encoding."""

from __future__ import annotations

import re

from ...errors import FederatedError

# An escape sequence that begins with this selects a character set with several bytes for each character.
MULTIBYTE = "\x1b$"
SEGMENT = re.compile(r"\x1b(\$[@B]|\([BJI])([^\x1b]*)")


def jis_decoded(text: str) -> str:
    """Decode the Japanese in a text that was read as ASCII. Refuse the escape sequences of other character sets."""
    if MULTIBYTE not in text:
        return text
    text = SEGMENT.sub(segment_text, text)
    if MULTIBYTE in text:
        raise FederatedError("in an ISO-2022 encoding that cannot be read; save it as UTF-8")
    return text


def segment_text(segment: re.Match[str]) -> str:
    if segment[1] == "(I":
        return re.sub("[!-_]", lambda kana: chr(ord(kana[0]) - 0x21 + 0xFF61), segment[2])
    return re.sub("[!-~]{2}", character_of, segment[2]) if segment[1].startswith("$") else segment[2]


def character_of(pair: re.Match[str]) -> str:
    """Decode by way of code page 932, which has the characters that Windows adds, such as circled digits."""
    row, cell = (ord(one) - 0x21 for one in pair[0])
    lead, trail = divmod(94 * row + cell, 188)
    shifted = bytes([lead + (0x81 if lead < 0x1F else 0xC1), trail + (0x40 if trail < 0x3F else 0x41)])
    return shifted.decode("cp932", "replace")[0]
