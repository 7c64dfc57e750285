"""Decides which values of an answer stay secret, however many persons share them.

Anything that looks like an identifier is secret, except the codes of a classification, such as diagnoses.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence

from ....._data.birth_dates import BORN
from ....._data.conversations.helpdesk import field_name
from ....._data.conversations.messages import Message
from ....._data.identifiers import Detector, occurrences, plain
from ....._data.passwords import NAME as PASSWORD
from ....._data.passwords import is_description
from ....._declaration import LABEL, Declaration
from ..masking import ROUND_OR_DECIMAL, identifiers
from ..values import DIGIT
from .matching import places_of
from .scalars import Scalar

# These names only add to what the detector finds by shape and context.
SECRET_FIELD = re.compile(
    rf"(?i)(.* )?({PASSWORD.pattern.removeprefix('(?i)')}|secret|token|credentials?|user ?name|login"
    r"|(api|access|secret|private|license|licence|wifi) key|address( line)?|street|e ?mail|(tele)?phone|mobile|fax"
    r"|iban|ssn|mrn|(account|acct|card|routing) (number|no|nr)|(birth ?date|birth ?day|date of birth|dob))"
    r"( (number|no|\d))?"
)
CLASSIFICATION_FIELD = re.compile(
    r"\b(icd|diagnos\w*|diag|dx|drg|cpt|hcpcs|atc|snomed|loinc|rxnorm|ops|opcs|procedures?|mcc|naics|nace|hs|tariff"
    r"|sku|product|category|class|error|status)\d*\b"
)
# ICD, ATC and HCPCS codes look like this.
CLASSIFICATION_CODE = re.compile(r"[A-Z]\d\d(?:\.?[\dA-Z]{1,4})?|\d{3}\.\d\d?")
MAX_CODE_LENGTH = 18
# By itself, the word "code" does not make a value a credential.
NEUTRAL_CODE = re.compile(r"(?i)((?:pass|access|door|entry|alarm|security|login|unlock|verification|sort)[ _-]?)?code")


def pattern_matches(patterns: Iterable[str], texts: Collection[str]) -> set[str]:
    return {match[0] for pattern in patterns for text in texts for match in re.finditer(pattern, text) if match[0]}


class RowSecrets:
    """Holds the identifiers of one row, whose last two messages are the input and the answer."""

    def __init__(self, messages: list[Message], scalars: Sequence[Scalar], task: Declaration, detector: Detector):
        self.input, self.answer = (str(part["content"]) for part in messages[-2:])
        self.keep = set(map(plain, detector.keep))
        self.own = pattern_matches(detector.patterns, [self.input, self.answer, *(one.text for one in scalars)])
        self.found = identifiers(messages, detector)
        self.named = set(self.own)
        if self.found:
            neutral = [{**part, "content": without_code(str(part["content"]))} for part in messages]
            self.named |= {text for text, kind in identifiers(neutral, detector).items() if kind != "NUMBER"}
        # A label that follows a question about a password is not that password.
        label = self.answer.strip() if task.kind == LABEL and not DIGIT.search(self.answer) else ""
        self.harmless = set[str]()
        if self.found.get(label) == "CODE" and label not in {*identifiers(messages[:-1], detector), *self.own}:
            self.harmless.add(label)

    def identifiers_in(self, scalar: Scalar) -> set[str]:
        """Return the identifiers that overlap a value, in the answer's spelling or in the input's."""
        if not (candidates := {*self.found, *self.named}):
            return set()
        copies = (place[0] for place in places_of(scalar.text, self.input))
        spellings = {scalar.text, self.answer[scalar.place.start : scalar.place.stop], *copies}
        return {one for one in candidates if any(overlap(plain(one), plain(text)) for text in spellings)}

    def is_secret(self, scalar: Scalar) -> bool:
        if scalar.is_literal or plain(scalar.text) in self.keep:
            return False
        field = "" if scalar.is_key else field_name(scalar.field)
        if SECRET_FIELD.fullmatch(field) and not is_description(scalar.text):
            return True
        if re.search(BORN, field) and DIGIT.search(scalar.text) and "weight" not in field:
            return True
        return not all(self.is_free(one, field) for one in self.identifiers_in(scalar) - self.harmless)

    def is_free(self, identifier: str, field: str) -> bool:
        """Return whether frequency can free something that the detector has taken for an identifier."""
        if identifier in self.named or len(identifier) > MAX_CODE_LENGTH:
            return False
        if CLASSIFICATION_FIELD.search(field) or CLASSIFICATION_CODE.fullmatch(identifier):
            return True
        return self.found[identifier] == "NUMBER" and bool(ROUND_OR_DECIMAL.fullmatch(identifier))


def without_code(text: str) -> str:
    return NEUTRAL_CODE.sub(lambda match: match[0] if match[1] else "term", text)


def overlap(identifier: str, value: str) -> bool:
    """Return whether a value contains an identifier, or is more than a few of its characters."""
    return bool(identifier) and (identifier in value or (len(value) > 3 and value in identifier))


def has_any(strings: Iterable[str], text: str) -> bool:
    return any(occurrences(strings, text))
