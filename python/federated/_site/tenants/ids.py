"""Matches a tenant's ID as a person writes it with the text that a typed column gives."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Iterable
from decimal import MAX_PREC, Context, Decimal

from ..._read.tenant_ids import UUID, bytes_of, id_key, text_of_bytes, true_id
from ..._util.text import one_line
from ...errors import FederatedError

# An exponent needs its sign or a decimal point, because "12e3" is more likely a hexadecimal ID.
NUMBER = re.compile(r"[+-]?(\d+|\d{1,3}(,\d{3})+)(\.\d*(e[+-]?\d{1,3})?|e[+-]\d{1,3})?", re.ASCII)
MOMENT = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d.*)")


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


def spellings(tenant: str) -> list[str]:
    """Return a tenant's name, and the other ways to write its value that canonical_id() does not cover."""
    found = [tenant, true_id(tenant), id_key(tenant)]
    if raw := bytes_of(tenant):
        found += [raw.hex(), f"0x{raw.hex()}", f"\\x{raw.hex()}", text_of_bytes(raw) or tenant]
    elif moment := MOMENT.fullmatch(tenant):
        day, time = moment.groups()
        found += [f"{day} {time}", f"{day}T{time}", day if time == "00:00:00" else tenant]
    elif len(tenant) > 15 and tenant.isdecimal() and f"{float(tenant):.0f}" == tenant:
        # The name of a large float has all digits of its binary value, whereas programs show the shortest form.
        found.append(repr(float(tenant)))
    return list(dict.fromkeys(found))


def is_similar(given: str, others: Iterable[str]) -> bool:
    """Return whether `given` may stand for a tenant that has these spellings."""
    return not set(map(canonical_id, spellings(given))).isdisjoint(map(canonical_id, others))


def matching_ids(given: str, similar: Collection[str]) -> list[str]:
    """Return those of the similar tenants that `given` stands for, or `given` itself if there are none.

    There are several if the data have stored one ID in several types.
    """
    found = [tenant for tenant in similar if id_key(tenant) == id_key(given)] or list(similar)
    if len(set(map(id_key, found))) > 1:
        names = ", ".join(f'"{name}"' for name in sorted(set(map(true_id, found))))
        raise FederatedError(one_line(f'"{given}" matches several tenants: {names}. Give one of them exactly'))
    return sorted(set(found)) or [given]
