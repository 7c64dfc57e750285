"""Quotes values and names. They come from the workload's creator, and the SQL runs in a site's database."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable

from ....errors import FederatedError

# PostgreSQL truncates longer names.
NAME_BYTES = 63


def checked(text: str) -> str:
    if re.search("[\0\ud800-\udfff]", text):
        raise FederatedError(f"{text!a:.80} has a character that PostgreSQL cannot store")
    return text


def literal(text: str) -> str:
    """Quote a string so that it means the same with any `standard_conforming_strings`."""
    quoted = checked(text).replace("'", "''")
    escaped = re.sub("[\x01-\x1f]", lambda match: f"\\x{ord(match[0]):02x}", quoted.replace("\\", "\\\\"))
    return f"'{quoted}'" if escaped == quoted else f"E'{escaped}'"


def truncated(name: str) -> str:
    """Return a name as a table has it."""
    return checked(name).encode()[:NAME_BYTES].decode(errors="ignore")


def identifier(name: str) -> str:
    return '"' + truncated(name).replace('"', '""') + '"'


def dollar_quoted(body: str) -> str:
    tag = "$body"
    while tag in body:
        tag += "_"
    return f"{tag}$\n{body}\n{tag}$"


def number(value: float) -> str:
    return f"'{float(value)!r}'::float8".replace("inf", "Infinity") if not math.isnan(value) else "NULL::float8"


def array(values: Iterable[float], first: int = 1) -> str:
    items = [f"{value:.12g}" for value in values]
    return f"('[{first}:{first + len(items) - 1}]={{{','.join(items)}}}'::float8[])"


def case(branches: Iterable[tuple[str, object]], otherwise: object = "NULL", subject: str = "") -> str:
    whens = [f"WHEN {condition} THEN {result}" for condition, result in branches]
    return " ".join(filter(None, ["CASE", subject, *whens, f"ELSE {otherwise} END"])) if whens else str(otherwise)
