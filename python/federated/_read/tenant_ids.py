"""Recovers a tenant's ID from its name, which is the text of its cell.

Pseudonyms, folders and privacy ledgers are derived from the name, so it must stay as it is. But for some column types
it is not the ID that people know: the name of a binary UUID is Python's notation for its bytes.
"""

from __future__ import annotations

import ast
import re
import uuid

UUID = re.compile(r"\{?[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\}?")
BYTES = re.compile(r"""b(['"])((?!\1|\\)[ -~]|\\[\\'tnr]|\\x[0-9a-f]{2})*\1""")
# MongoDB exports a typed value as an object, such as {"$oid": "..."}.
WRAPPED = re.compile(r"\{'\$\w+': '([^'\\]+)'\}")
NOT_TEXT = re.compile("[\0-\x1f\x7f\ufffd]")
UUID_BYTES = 16


def bytes_of(name: str) -> bytes | None:
    """Return the bytes of a binary ID, or None for any other."""
    if BYTES.fullmatch(name):
        return bytes(ast.literal_eval(name))
    # A binary column whose cells all happen to be valid UTF-8 is read as text.
    encoded = name.encode(errors="replace")
    return encoded if len(encoded) == UUID_BYTES and NOT_TEXT.search(name) else None


def text_of_bytes(raw: bytes) -> str | None:
    text = raw.decode(errors="replace").rstrip("\0 ")
    return None if NOT_TEXT.search(text) else text


def true_id(name: str) -> str:
    """Return the ID as people write it."""
    if (raw := bytes_of(name)) is not None:
        return str(uuid.UUID(bytes=raw)) if len(raw) == UUID_BYTES else text_of_bytes(raw) or f"0x{raw.hex()}"
    if wrapped := WRAPPED.fullmatch(name):
        return wrapped[1]
    return name.strip() or name


def id_key(name: str) -> str:
    """Return the same text for names that store one ID in different types. 7 and 007 may be two IDs, and differ."""
    text = true_id(name)
    return str(uuid.UUID(text)) if UUID.fullmatch(text.lower()) else text


def likely_names(given: str) -> list[str]:
    """Return the names that the common column types give an ID."""
    key = id_key(given)
    return [given, key, str(uuid.UUID(key).bytes)] if UUID.fullmatch(key) else [given]
