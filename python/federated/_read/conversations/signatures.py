"""Recognizes the signature of a mail by its closing and by the lines that follow it."""

from __future__ import annotations

import re
from functools import cache
from itertools import pairwise, takewhile
from typing import Any

LANGUAGES = ["en", "de", "es", "fr", "it", "nl", "pl", "sv"]
# The library's patterns take quadratic time on long lines.
LONGEST_LINE = 200
SEARCHED_LINES, SIGNATURE_WORDS = 20, 12
# A name, a job title and a company.
NAME_LINES = 3
# The library lacks these closings.
CLOSING = re.compile(r"(?i)(?:(?:many )?thanks|thank you|cheers|best|all the best|(?:yours )?sincerely),")
CONTACT = re.compile(r"\w@\w|https?://|www\.|\+\d|\d{3}[ )/-]+\d{3}")
PHONE = re.compile(r"\d(?:[ ./()-]{0,2}\d){8}")
LIST_ITEM = re.compile(r"(?:[-*•]+|\d\d?[.)])\s|P\.? ?P?S\b")
# A full stop after a short capitalized word, as in "Inc.", ends no sentence.
ABBREVIATION = re.compile(r"\b[A-Z][\w.]{0,3}\.$")
LEGAL_FOOTER = re.compile(
    r"(?i)confidenti|confidencial|vertr(?:au|ouwe)li|intended (?:recipient|only|solely)|disclaimer"
)


@cache
def mail_patterns() -> Any:
    """Return the library's patterns. Its own parser would also remove indentation and cut at "Thanks, that helps"."""
    from mailparser_reply.parser import EmailMessage

    return EmailMessage("", list(LANGUAGES), keep_hyphen_lists=True)


def filled(lines: list[str]) -> list[str]:
    return [line.strip() for line in lines if line.strip()]


def is_complete(lines: list[str]) -> bool:
    """Return whether a message can end after these lines: they are more than a salutation, and announce nothing."""
    body = filled(lines)
    return bool(body) and not body[-1].endswith(":") and not (len(body) == 1 and body[0].endswith(","))


def is_prose(line: str) -> bool:
    is_sentence = line.endswith((*".?!:。",)) and not ABBREVIATION.search(line[-8:])
    return is_sentence or bool(LIST_ITEM.match(line)) or len(re.findall(r"\w\S*", line)) > SIGNATURE_WORDS


def is_name(line: str) -> bool:
    words = line.split()
    return not re.search(r"[\d:=]", line) and sum(word[0].islower() for word in words) <= max(1, len(words) // 2)


def is_closing(line: str) -> bool:
    if not 0 < len(line) <= LONGEST_LINE or len(line.split()) > 4 or re.search(r", [a-z]|[?\d]", line):
        return False
    return bool(CLOSING.fullmatch(line) or mail_patterns().SIGNATURE_REGEX.search(f"x\n{line}\n"))


def without_footer(lines: list[str]) -> list[str]:
    return list(takewhile(lambda line: not LEGAL_FOOTER.search(line), lines))


def is_signature(body: list[str], closing: str, block: list[str], is_last: bool) -> bool:
    """Judge the short lines that follow a closing. Names and contact details count in favor, and others against."""
    names = [line for line in block if is_name(line) and not CONTACT.search(line)][:NAME_LINES]
    unexplained = [line for line in block if line not in names and not CONTACT.search(line)]
    is_signed = bool(block) and block[0] in names
    if any(map(str.isalpha, closing)):
        return (is_last or is_signed) and len("".join(unexplained)) < len("".join(body))
    # Two dashes also set off a booking's details, or begin a comment in SQL.
    is_minor = len(block) <= 1 or len("".join(block)) < len("".join(body))
    is_explained = not unexplained or (is_signed and any(map(CONTACT.search, block)))
    return is_last and is_minor and is_explained and not body[-1].startswith("--")


def without_signature(lines: list[str]) -> list[str]:
    """Remove a closing such as "Kind regards", its signature and a legal footer. A postscript stays."""
    for index in range(max(1, len(lines) - SEARCHED_LINES), len(lines)):
        closing = lines[index].strip()
        if is_closing(closing) and is_complete(lines[:index]):
            rest = lines[index + 1 :]
            block = list(takewhile(lambda line: not is_prose(line.strip()), rest))
            postscript = without_footer(rest[len(block) :]) if filled(block) else rest[len(block) :]
            if is_signature(filled(lines[:index]), closing, filled(block), is_last=not postscript):
                return lines[:index] + postscript
    return lines


def is_contact(line: str) -> bool:
    return bool(CONTACT.search(line) or (PHONE.search(line) and not is_prose(line.strip())))


def is_signed_closing(closing: str, following: str) -> bool:
    """Return whether a line is a closing with a name, either after its comma or at the start of the next line."""
    names = closing.partition(",")[2].strip(), re.split(r"[|,]", following)[0].strip()
    if not any(name[:1].isalpha() and is_name(name) and not is_prose(name) for name in names):
        return False
    # The library knows only some languages. In others, a closing is a few words and a comma above a name.
    has_form = closing.endswith(",") and len(closing.split()) <= 4 and not is_contact(names[1])
    return (has_form and not closing[0].islower() and not following.strip()[0].islower()) or is_closing(closing)


def without_signature_and_contacts(lines: list[str]) -> list[str]:
    """Remove a signature, and all contact lines after a closing and a name, whatever stands between them."""
    kept = without_signature(lines)
    if not any(map(is_contact, kept)):
        return kept
    for index, following in pairwise(index for index, line in enumerate(lines) if line.strip()):
        if is_signed_closing(lines[index].strip(), lines[following]) and is_complete(lines[:index]):
            return kept[:index] + [line for line in kept[index:] if not is_contact(line)]
    return kept
