"""Keeps a joined site from reading its rows in another encoding unnoticed. Their text decides which are held out."""

from __future__ import annotations

from .._read.formats import decoding
from .._read.sheet import GROUP
from .._util.text import one_line
from ..errors import FederatedError
from . import new_rows
from .data import MemberData, SiteData
from .settings import Settings


def count_unfamiliar(data: MemberData) -> int:
    """Count the rows that a member is not known to have read in this form before."""
    reading, sheet = data.reading, data.reading.sheet
    if sheet.digest:
        # The fingerprint of a document covers only its path.
        digests = [line.get("sha256") for line in data.member.journal.events() if line.get("event") == "data"]
        return 0 if digests[-1:] == [reading.digest] else sheet.row_count
    count = new_rows.count_new(data.member.folder, reading)
    if sheet.losses and (group := sheet.found.get(GROUP)):
        # The fingerprint of a table's row covers only the model's columns, but its group decides its side.
        count = max(count, sum(not str(cell).isascii() for cell in sheet.cells(group).values))
    return count


def refuse_undecodable(data: SiteData) -> None:
    """Stop a site that may have relied on a guessed encoding, even if so few rows fail that the reader goes on."""
    site = data.site
    if not site.settings.is_encoding_unchecked or "encoding" in site.settings.answers:
        return
    for member in data.members.values():
        count = sum(reason == decoding.UNDECODABLE for _, reason in member.reading.sheet.rejected)
        if count:
            raise FederatedError(
                f'"{site.settings.file}" is not valid UTF-8 in {count:,} of its rows, and fed does not guess encodings.'
                f" Name it, such as cp1252 or utf-8, with fed join --resume {site.name} --answer encoding=NAME"
            )


def encoding_change(data: SiteData, saved: Settings) -> str | None:
    """Describe the effect of a new or unchecked answer about the encoding, unless it gives the known rows."""
    encoding = data.site.settings.answers.get("encoding")
    is_unchecked = saved.is_encoding_unchecked and encoding is not None
    if encoding == saved.answers.get("encoding") and not is_unchecked:
        return None
    count = sum(map(count_unfamiliar, data.members.values()))
    if not count:
        return None
    change = (
        f"with the encoding {encoding or 'UTF-8'}, {count:,} of its rows may differ from those that it has read so far,"
        " so they can move between the training and held-out sets"
    )
    return one_line(change)
