"""Decides which values of an answer stay secret, however many persons share them.

Anything that looks like an identifier is secret, except the codes of a classification, such as diagnoses.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from ..._read.column_names import PERSON, field_name, hints_of
from ..._read.conversations.messages import Message
from ..._read.example import Example
from ..._workload.declaration import LABEL, Declaration
from ..detectors.birth_dates import BORN
from ..detectors.identifiers import Detector, occurrences, plain
from ..detectors.ordinary import YEAR
from ..detectors.passwords import NAME as PASSWORD
from ..detectors.passwords import is_description
from ..detectors.site_patterns import pattern_places
from ..masking import ROUND_OR_DECIMAL, identifiers
from ..values import DIGIT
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


def pattern_matches(example: Example, task: Declaration, patterns: Sequence[str]) -> set[str]:
    """Return what a site's patterns match in a row, and in each of its inputs and values by itself."""
    if not patterns:
        return set()
    question, answer = (str(part["content"]) for part in example[-2:])
    inputs = (example.cells[name] for name in task.inputs)
    texts = [question, answer, *inputs, *(one.text for one in scalars_of(answer, task) or ())]
    return {text[start:end] for text in texts for start, end in pattern_places(patterns, text)}


class RowSecrets:
    """Holds the identifiers of one row. `question` has each of its inputs after its name."""

    def __init__(self, messages: Example, question: str, task: Declaration, detector: Detector) -> None:
        self.keep = set(map(plain, detector.keep))
        self.own = pattern_matches(messages, task, detector.patterns)
        self.found = identifiers(messages, detector)
        with_names = [*messages[:-2], {**messages[-2], "content": question}, messages[-1]]
        self.named = self.own | (named_identifiers(with_names, detector) if self.found else set())
        self.candidates = {one: plain(one) for one in (*self.found, *self.named) if plain(one)}
        # A label that follows a question about a password is not that password.
        answer = messages[-1]["content"]
        label = answer.strip() if task.kind == LABEL and not DIGIT.search(answer) else ""
        self.harmless = set[str]()
        if self.found.get(label) == "CODE" and label not in {*identifiers(messages[:-1], detector), *self.own}:
            self.harmless.add(label)

    def identifiers_in(self, spellings: Iterable[str]) -> set[str]:
        """Return the identifiers that a value contains, in the answer's spelling or in the input's."""
        texts = set(map(plain, spellings)) if self.candidates else set()
        return {one for one, key in self.candidates.items() if any(key in text for text in texts)}

    def is_part_of_identifier(self, scalar: Scalar, ignored: Collection[str] = ()) -> bool:
        """Return whether a value has a longer identifier's digits or whole words, as a card's last four digits do."""
        value = plain(scalar.text)
        longer = (one for one, key in self.candidates.items() if value in key and value != key and one not in ignored)
        is_telling = (DIGIT.search(value) or has_any([scalar.text], one) for one in longer)
        return len(value) >= MIN_SECRET_LENGTH and any(is_telling)

    def is_secret(self, scalar: Scalar, identifiers: set[str]) -> bool:
        if scalar.is_literal or plain(scalar.text) in self.keep:
            return False
        if has_secret_key(scalar) or self.is_part_of_identifier(scalar):
            return True
        return not all(self.is_free(one, scalar) for one in identifiers - self.harmless)

    def is_marked(self, scalar: Scalar, identifiers: set[str]) -> bool:
        """Return whether a secret is one for more than being a long number, which an income is too."""
        noun = field_name(scalar.field).rpartition(" ")[2]
        if has_secret_key(scalar) or REFERENCE_FIELD.search(noun) or "code" in hints_of(scalar.field):
            return True
        is_named = any(one in self.named or self.found[one] != "NUMBER" for one in identifiers)
        return is_named or self.is_part_of_identifier(scalar, identifiers)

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
    if scalar.is_key or plain(scalar.text) in NON_VALUES or is_description(scalar.text):
        return False
    name = field_name(scalar.field)
    is_birth = bool(re.search(YEAR, scalar.text) and re.search(BORN, name)) and "weight" not in name
    return is_birth or any(map(is_secret_key, scalar.keys))


@lru_cache(maxsize=1024)
def is_secret_key(key: str) -> bool:
    return bool(SECRET_FIELD.fullmatch(field_name(key)))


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
