"""Decides which values of an answer stay secret, however many persons share them.

Anything that looks like an identifier is secret, except the codes of a classification, such as diagnoses.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from ....._data.birth_dates import BORN
from ....._data.conversations.helpdesk import field_name
from ....._data.conversations.messages import Message
from ....._data.identifiers import Detector, occurrences, plain
from ....._data.ordinary import YEAR
from ....._data.passwords import NAME as PASSWORD
from ....._data.passwords import is_description
from ....._declaration import LABEL, Declaration
from ....table.column_names import PERSON
from ..masking import ROUND_OR_DECIMAL, identifiers
from ..values import DIGIT
from .matching import places_of
from .scalars import Scalar, scalars_of

# These names only add to what the detector finds by shape and context.
SECRET_FIELD = re.compile(
    rf"(?i)(.* )?({PASSWORD.pattern.removeprefix('(?i)')}|password|pin|secret|token|credential|user ?name|login"
    r"|(api|access|secret|private|license|licence|product|wifi) key|address( line)?|street|e ?mail|(tele)?phone|mobile"
    rf"|fax|iban|ssn|mrn|({PERSON}|card|routing) (id|number|no|nr)|birth ?date|birth ?day|date of birth|dob)(e?s)?"
    r"( (numbers?|no|\d))?"
)
# Under such a key, a long number is an account or the like, whatever else the key says.
REFERENCE_FIELD = re.compile(rf"\b({PERSON}|id|key|serial|number|no|nr|ref|reference|policy|card)s?\b")
CLASSIFICATION_FIELD = re.compile(
    r"\b(icd|diagnos\w*|diag|dx|drg|cpt|hcpcs|atc|snomed|loinc|rxnorm|ops|opcs|procedures?|mcc|naics|nace|hs|tariff"
    r"|sku|product|category|class|error|status)\d*\b"
)
# ICD, ATC and HCPCS codes look like this.
CLASSIFICATION_CODE = re.compile(r"[A-Z]\d\d(?:\.?[\dA-Z]{1,4})?|\d{3}\.\d\d?")
MIN_SECRET_LENGTH, MAX_CODE_LENGTH = 4, 18
# These answer a question about a secret, as in "has_phone".
NON_VALUES = ("", "yes", "no", "true", "false", "unknown", "na")
# By itself, the word "code" does not make a value a credential.
NEUTRAL_CODE = re.compile(r"(?i)((?:pass|access|door|entry|alarm|security|login|unlock|verification|sort)[ _-]?)?code")


def pattern_matches(messages: list[Message], task: Declaration, patterns: Sequence[str]) -> set[str]:
    """Return what a site's patterns match in a row, and in each of its inputs and values by itself."""
    if not patterns:
        return set()
    question, answer = (str(part["content"]) for part in messages[-2:])
    texts = [question, answer, *task.texts_in(question), *(one.text for one in scalars_of(answer, task) or ())]
    return {match[0] for pattern in patterns for text in texts for match in re.finditer(pattern, text) if match[0]}


class RowSecrets:
    """Holds the identifiers of one row, whose last two messages are the input and the answer."""

    def __init__(self, messages: list[Message], task: Declaration, detector: Detector) -> None:
        self.input, self.answer = (str(part["content"]) for part in messages[-2:])
        self.keep = set(map(plain, detector.keep))
        self.own = pattern_matches(messages, task, detector.patterns)
        self.found = identifiers(messages, detector)
        self.named = self.own | (named_identifiers(messages, detector) if self.found else set())
        # A label that follows a question about a password is not that password.
        label = self.answer.strip() if task.kind == LABEL and not DIGIT.search(self.answer) else ""
        self.harmless = set[str]()
        if self.found.get(label) == "CODE" and label not in {*identifiers(messages[:-1], detector), *self.own}:
            self.harmless.add(label)

    def spellings(self, scalar: Scalar) -> set[str]:
        copies = (place[0] for place in places_of(scalar.text, self.input))
        return {scalar.text, self.answer[scalar.place.start : scalar.place.stop], *copies}

    def identifiers_in(self, scalar: Scalar) -> set[str]:
        """Return the identifiers that a value contains, in the answer's spelling or in the input's."""
        if not (candidates := {one for one in (*self.found, *self.named) if plain(one)}):
            return set()
        spellings = set(map(plain, self.spellings(scalar)))
        return {one for one in candidates if any(plain(one) in text for text in spellings)}

    def is_part_of_identifier(self, scalar: Scalar) -> bool:
        """Return whether a value has a longer identifier's digits or whole words, as a card's last four digits do."""
        value = plain(scalar.text)
        longer = [one for one in (*self.found, *self.named) if value in plain(one) and value != plain(one)]
        is_telling = any(DIGIT.search(value) or has_any([scalar.text], one) for one in longer)
        return len(value) >= MIN_SECRET_LENGTH and is_telling

    def is_secret(self, scalar: Scalar) -> bool:
        if scalar.is_literal or plain(scalar.text) in self.keep:
            return False
        if not scalar.is_key and has_secret_key(scalar):
            return True
        identifiers = self.identifiers_in(scalar) - self.harmless
        return self.is_part_of_identifier(scalar) or not all(self.is_free(one, scalar) for one in identifiers)

    def is_free(self, identifier: str, scalar: Scalar) -> bool:
        """Return whether frequency can free something that the detector has taken for an identifier."""
        field = "" if scalar.is_key else field_name(scalar.field)
        if identifier in self.named or len(identifier) > MAX_CODE_LENGTH or REFERENCE_FIELD.search(field):
            return False
        if CLASSIFICATION_CODE.fullmatch(identifier):
            return True
        if CLASSIFICATION_FIELD.search(field) and plain(identifier) == plain(scalar.text):
            return True
        return self.found[identifier] == "NUMBER" and bool(ROUND_OR_DECIMAL.fullmatch(identifier))


def has_secret_key(scalar: Scalar) -> bool:
    """Return whether a key above a value, or the name of the answer's column, calls it a secret."""
    if plain(scalar.text) in NON_VALUES or is_description(scalar.text):
        return False
    names = [field_name(key) for key in scalar.path]
    is_birth = bool(re.search(BORN, names[-1]) and re.search(YEAR, scalar.text)) and "weight" not in names[-1]
    return is_birth or any(map(SECRET_FIELD.fullmatch, names))


def named_identifiers(messages: list[Message], detector: Detector) -> set[str]:
    """Return the identifiers that are more than a number, or that a word other than "code" marks as one."""
    texts = [NEUTRAL_CODE.sub(lambda word: word[0] if word[1] else "term", part["content"]) for part in messages]
    neutral = [{**part, "content": text} for part, text in zip(messages, texts, strict=True)]
    found = {text for text, kind in identifiers(neutral, detector).items() if kind != "NUMBER"}
    # Those have merged a named code with the long number that it also is.
    spans = ((text, span) for text in texts for span in detector.candidates(text, ""))
    return found | {text[start:end] for text, (start, end, kind) in spans if kind != "NUMBER"}


def has_any(strings: Iterable[str], text: str) -> bool:
    return any(occurrences(strings, text))
