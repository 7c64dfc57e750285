"""Decodes text files, and leaves out the rows that are not valid Unicode.

The encoding is never guessed. Code pages share most of their bytes, so a wrong guess would silently change the text.
"""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import cast

from ..._util.text import one_line
from ...errors import FederatedError
from ..sheet import Row, Sheet, plain_name, stored_table, text_of_cell

# The mark of UTF-32 begins with that of UTF-16, so it comes first.
BYTE_ORDER_MARKS = {
    codecs.BOM_UTF32_LE: "UTF-32",
    codecs.BOM_UTF32_BE: "UTF-32",
    codecs.BOM_UTF16_LE: "UTF-16",
    codecs.BOM_UTF16_BE: "UTF-16",
    codecs.BOM_UTF8: "UTF-8",
}
# A byte that does not decode becomes a lone surrogate, which valid text cannot contain.
INVALID, INVALID_BYTE = re.compile("[\udc80-\udcff]"), "\udcff"
SURROGATE = re.compile("[\ud800-\udfff]")
CONTROL_CHARACTER = re.compile(r"[\x01-\x08\x0e-\x19]")
MAX_UNDECODABLE_SHARE = 0.01

UNDECODABLE = "it has bytes that are not valid in its encoding; correct them, or add --answer encoding=NAME"
HALF_PAIR = "invalid Unicode: half of a surrogate pair, such as an emoji that was cut off"
ADVICE = (
    "Save it as UTF-8, or name its encoding, such as cp1252 or utf-16-le, with --answer encoding=NAME"
    ' (in Python, answers={"encoding": NAME})'
)


class EncodingError(FederatedError):
    """Reports a file that does not decode. The message quotes the file, so it must not be sent to the coordinator."""


def mark_invalid_bytes(error: UnicodeError) -> tuple[str, int]:
    """Act as the handler "surrogateescape", but also for the bytes below 128 that UTF-16 can fail on."""
    error = cast(UnicodeDecodeError, error)
    return INVALID_BYTE * (error.end - error.start), error.end


codecs.register_error("federated.mark", mark_invalid_bytes)


def answered_encoding(answers: Mapping[str, str]) -> str | None:
    """Return the encoding that the user has named, if any. Refuse a name that is not that of a text encoding."""
    if not (name := answers.get("encoding")):
        return None
    try:
        b"\xff".decode(name, "federated.mark")
    except LookupError, ValueError:
        raise FederatedError(f'the encoding must be a name such as utf-8 or cp1252, but got "{name}"') from None
    return name


def marked_encoding(content: bytes) -> str | None:
    """Return the encoding that a byte order mark declares, if there is one."""
    return next((name for mark, name in BYTE_ORDER_MARKS.items() if content.startswith(mark)), None)


def decode(content: bytes, encoding: str | None) -> tuple[str, str]:
    """Return the text with Unix newlines, and the encoding that was used. Bytes that do not decode match INVALID."""
    declared = marked_encoding(content) or encoding
    # The built-in handler is much faster on a large file.
    text = content.decode(declared or "UTF-8", "federated.mark" if declared else "surrogateescape")
    # Exports pad fixed-width columns with NUL. The split hashes the text without them.
    text = text.removeprefix("\ufeff").replace("\0", "" if declared or is_padded(text) else INVALID_BYTE)
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    return text, declared or "UTF-8"


def is_padded(text: str) -> bool:
    """Return whether a text's NULs are padding. UTF-16 can pass for UTF-8, with many NULs or control characters."""
    return "\0" in text and 4 * text.count("\0") <= len(text) and not CONTROL_CHARACTER.search(text)


def overrides_utf8(content: bytes, encoding: str | None) -> bool:
    """Return whether an answer garbles a file that is valid UTF-8, as text in a code page hardly ever is."""
    if not encoding or codecs.lookup(encoding).name.startswith("utf") or marked_encoding(content) or content.isascii():
        return False
    try:
        content.decode()
    except UnicodeDecodeError:
        return False
    return True


def garbling(encoding: str | None) -> str:
    """Say why a file is not read if overrides_utf8() holds for it."""
    return f"valid UTF-8, which {encoding} would garble; use --answer encoding=utf-8"


def invalid_line(text: str, encoding: str) -> str:
    """Describe the first line that has not decoded, quoting the part around its first invalid byte."""
    position = cast(re.Match[str], INVALID.search(text)).start()
    start = max(text.rfind("\n", 0, position) + 1, position - 40)
    excerpt = INVALID.sub("\ufffd", text[start : position + 40].partition("\n")[0])
    number = text.count("\n", 0, position) + 1
    return one_line(f'line {number} is not valid {encoding}: "{excerpt}"')


def require_decoded(text: str, encoding: str, path: Path) -> None:
    """Refuse a file if any part of it has not decoded."""
    if INVALID.search(text):
        raise EncodingError(f'"{path}" cannot be decoded; {invalid_line(text, encoding)}. {ADVICE}') from None


def has_too_many_undecodable(sheet: Sheet, total: int) -> bool:
    return sum(reason == UNDECODABLE for _, reason in sheet.rejected) > MAX_UNDECODABLE_SHARE * total


def without_undecodable(sheet: Sheet, rows: list[Row]) -> list[Row]:
    """Return the rows that have decoded, and add the others to the sheet's rejected rows."""
    lines = {row.line for row in rows if is_undecodable(row)}
    sheet.rejected += [(row, UNDECODABLE) for row in rows if row.line in lines]
    return [row for row in rows if row.line not in lines]


def is_undecodable(row: Row) -> bool:
    return bool(INVALID.search(json.dumps(row.values, ensure_ascii=False)))


def sample_line(sheet: Sheet) -> str:
    """Quote the first cell with a character beyond ASCII, by which a user can check the encoding. It may be empty."""
    table = stored_table(sheet)
    for line, values in table.rows() if table else sheet.rows:
        for cell in values.values():
            if match := re.search("[^\0-\x7f]", text := text_of_cell(cell)):
                place = getattr(line, "name", f"line {line}")
                return one_line(f'{place} has "{text[max(0, match.start() - 20) : match.start() + 40]}"')
    return ""


def remove_half_pairs(sheet: Sheet, wanted: Collection[str]) -> None:
    """Remove lone surrogates. JSON can express one, but no tokenizer or UTF-8 file accepts it.

    A row is rejected if a wanted column has one. In other columns it becomes the replacement character.
    """
    used, rows = set(map(plain_name, wanted)), []
    for row in sheet.rows:
        damaged = {plain_name(item[0]) for item in row.values.items() if has_half_pair(item)}
        if damaged & used:
            sheet.rejected.append((printable(row), HALF_PAIR))
        else:
            rows.append(printable(row) if damaged else row)
    sheet.rows, sheet.columns = rows, [SURROGATE.sub("\ufffd", column) for column in sheet.columns]


def has_half_pair(value: object) -> bool:
    return bool(SURROGATE.search(json.dumps(value, ensure_ascii=False, default=str)))


def printable(row: Row) -> Row:
    """Return the row with a replacement character for each invalid byte or lone surrogate."""
    return Row(row.line, json.loads(SURROGATE.sub("\ufffd", json.dumps(row.values, ensure_ascii=False))))
