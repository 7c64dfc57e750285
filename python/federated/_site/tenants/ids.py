"""Matches a tenant's ID as a person writes it with the text that a typed column gives."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection
from decimal import MAX_PREC, Context, Decimal

from ..._text import one_line
from ...errors import FederatedError

UUID = re.compile(r"\{?[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\}?")
# An exponent needs its sign or a decimal point, because "12e3" is more likely a hexadecimal ID.
NUMBER = re.compile(r"[+-]?(\d+|\d{1,3}(,\d{3})+)(\.\d*(e[+-]?\d{1,3})?|e[+-]\d{1,3})?", re.ASCII)


def canonical_id(tenant: str) -> str:
    """Return the same text for IDs that differ only in case, padding or number format.

    Opt-outs are stored under a hash of this text, so its rules must not change.
    """
    text = unicodedata.normalize("NFKC", tenant).casefold().strip()
    if UUID.fullmatch(text):
        text = re.sub("[-{}]", "", text)
    if NUMBER.fullmatch(text):
        return f"{Decimal(text.replace(',', '')).normalize(Context(prec=MAX_PREC)):f}"
    return text


def matching_id(given: str, known: Collection[str]) -> str:
    """Return the known ID that `given` stands for, or `given` itself if there is none."""
    if given in known:
        return given
    similar = sorted(tenant for tenant in known if canonical_id(tenant) == canonical_id(given))
    if len(similar) > 1:
        names = ", ".join(f'"{tenant}"' for tenant in similar)
        raise FederatedError(one_line(f'"{given}" matches several tenants: {names}. Give one of them exactly'))
    return similar[0] if similar else given
