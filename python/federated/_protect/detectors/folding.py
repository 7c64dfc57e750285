"""Folds the variants of a character into one, so that a pattern need not list them.

Unicode's properties say what a character is. A folded text has the length of its source, so a place holds in both.
"""

from __future__ import annotations

import re
import unicodedata
from functools import cache

# These decompositions differ from their character only in their looks. A superscript or a fraction means more.
VARIANT = re.compile(r"<(?:wide|narrow|small|font|noBreak)> ([\dA-F]+)")
NON_ASCII = re.compile(r"[^\x00-\x7f]")
BETWEEN_DIGITS = re.compile(r"(?<=\d)[^\x00-\x7f](?=\d)")


@cache
def folded_character(character: str) -> str:
    if variant := VARIANT.fullmatch(unicodedata.decomposition(character)):
        character = chr(int(variant[1], 16))
    category, name = unicodedata.category(character), unicodedata.name(character, "")
    if category == "Nd":
        return str(unicodedata.decimal(character))
    if category == "Zs":
        return " "
    if (category == "Pd" and "HYPHEN" in name) or name == "MINUS SIGN":
        return "-"
    return character


def folded_characters(text: str) -> str:
    """Fold each character by itself, so that a part of a text is folded as it is within the whole."""
    return text if text.isascii() else NON_ASCII.sub(lambda match: folded_character(match[0]), text)


def folded(text: str) -> str:
    """Fold each character, and make a hyphen of a dash between digits, which in Japanese can be a modifier letter."""

    def as_hyphen(match: re.Match[str]) -> str:
        return "-" if unicodedata.category(match[0]) in ("Pd", "Lm") else match[0]

    return text if text.isascii() else BETWEEN_DIGITS.sub(as_hyphen, folded_characters(text))


def in_variant_of(model: str, character: str) -> str:
    """Write an ASCII digit or letter in the script and width of another, if that has it."""
    original = folded_character(model)
    if original == model or not original.isascii():
        return character
    variant = chr(ord(model) - ord(original) + ord(character))
    return variant if folded_character(variant) == character else character
