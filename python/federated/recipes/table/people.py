"""Recognizes values that identify people. As classes they would be shown to every invited site."""

from __future__ import annotations

import re
from collections.abc import Collection

from ..._read.person_columns import MANY_VALUES

IDENTIFIERS = {
    "e-mail addresses": re.compile(r"[^\s@]+@[^\s@]+\.[^\W\d]{2,}"),
    "IBANs": re.compile(r"\b[A-Z]{2}\d\d(?=(?: ?[A-Z]){0,6}(?: ?\d){6})(?: ?[A-Z\d]){11,30}\b", re.IGNORECASE),
    "phone, card or social security numbers": re.compile(
        r"^(\+\d(?:[ ()/-]*\d){9,}|\(?\d{3}\)?[ .-]\d{2,3}[.-]\d{4}|\d{4}([ -]\d{4}){3}|\d{15,19})$"
    ),
}
# A title, or an initial with its full stop before or after a surname.
TITLE_OR_INITIAL = re.compile(
    r"^(Dr|Prof|Mrs?|Ms|Miss|Herr|Frau|Mme)\.? \w|^([A-Z]\. ?)+[A-Z][a-z]|\w\w,? ([A-Z]\. ?)+$"
)
# Common ones of several languages, except those that are also ordinary words.
FIRST_NAME = re.compile(
    r"\b(ahmed|alex|alexander|ali|alice|ana|andrea|andreas|andrew|ann|anna|anne|anthony|antonio|barbara|ben|betty|bob"
    r"|brian|carlos|carmen|carol|charles|chris|christopher|claudia|daniel|david|elena|elizabeth|emily|emma|eric|eva"
    r"|fatima|francesco|george|giovanni|giuseppe|hannah|hans|helen|ivan|james|jane|jean|jennifer|jessica|john|jose"
    r"|joseph|juan|julia|karen|kevin|klaus|laura|linda|lisa|lucas|luis|marco|margaret|maria|marie|martin|mary|matthew"
    r"|michael|michelle|mike|mohamed|mohammed|muhammad|nancy|olga|olivia|patricia|paul|pedro|peter|pierre|priya|rahul"
    r"|richard|robert|sandra|sara|sarah|sofia|sophie|stefan|stephen|steven|susan|thomas|tom|ursula|wei|william"
    r"|wolfgang)\b"
)
# A serial number with a prefix, such as C10234 or P-0042.
PSEUDONYM = re.compile(r"[A-Za-z]{1,8}[-_ ]?\d{4,}")


def identifier_kind(values: Collection[str], share: float = 0) -> str | None:
    """Return the kind of personal identifier that more than this share of a column's distinct values contain."""
    for kind, pattern in IDENTIFIERS.items():
        if sum(len(value) < 200 and bool(pattern.search(value)) for value in values) > share * len(values):
            return kind
    return None


def are_people(values: Collection[str], has_person_name: bool) -> bool:
    """Return whether a column's distinct values look like people. `has_person_name` is the hint of its name."""
    # A few lowercase words or short codes are categories, such as "new" and "returning" for a customer.
    may_be_surnames = len(values) > 2 and not all(value.islower() or re.search(r"\d", value) for value in values)
    if has_person_name and (len(values) > MANY_VALUES or may_be_surnames):
        return True
    if 4 * sum(map(is_personal_name, values)) > len(values):
        return True
    plausible = sum(is_capitalized_phrase(value) or bool(PSEUDONYM.fullmatch(value)) for value in values)
    return (has_person_name or len(values) > MANY_VALUES) and plausible >= 0.8 * len(values)


def is_personal_name(value: str) -> bool:
    words = re.findall(r"[^\W\d_]+", value.casefold())
    return len(words) <= 5 and bool(FIRST_NAME.search(" ".join(words)) or TITLE_OR_INITIAL.search(value))


def is_capitalized_phrase(value: str) -> bool:
    """Return whether the value is written like "Okafor, Chidi" or "CHIDI OKAFOR". DICOM separates with a caret."""
    words = re.split(r"[\s,^]+", value)
    return 2 <= len(words) <= 4 and words[0][:1].isupper() and words[-1][:1].isupper()
