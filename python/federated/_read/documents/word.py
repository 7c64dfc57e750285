"""Reads a DOCX file as if all tracked changes were accepted.

python-docx opens the package. Its own text of a paragraph lacks insertions, content controls and text boxes.
"""

from __future__ import annotations

import io
import zipfile
from collections import Counter
from collections.abc import Iterator
from typing import Any

from docx.oxml import parse_xml
from docx.package import Package

from ...errors import FederatedError
from ..formats.archives import ZIP
from . import html, mail
from .formats import SCAN

MAX_UNPACKED_BYTES = 200_000_000
CHARACTERS = {"p": "\n", "br": "\n", "cr": "\n", "tab": "\t", "ptab": "\t", "noBreakHyphen": "-"}
OMITTED = {"del": "deleted changes", "moveFrom": "deleted changes", "object": "attachments"}
# Properties have no text, and a fallback repeats that of its alternative.
SKIPPED = ("pPr", "rPr", "trPr", "Fallback")


def extract(content: bytes, omitted: Counter[str], encoding: str | None) -> str:
    if sum(member.file_size for member in zipfile.ZipFile(io.BytesIO(content)).infolist()) > MAX_UNPACKED_BYTES:
        raise FederatedError(f"larger than {MAX_UNPACKED_BYTES // 10**6} MB when unpacked; split it")
    (main,) = related(Package.open(io.BytesIO(content)), "officeDocument")
    omitted["comments"] += sum(len(parse_xml(part.blob)) for part in related(main, "comments"))
    margins = related(main, "header", "footer")
    omitted["headers and footers"] += sum(parse_xml(part.blob).find(".//{*}t") is not None for part in margins)
    parts = [main, *related(main, "footnotes", "endnotes")]
    text = "".join(piece for part in parts for piece in pieces(parse_xml(part.blob), part, omitted, encoding))
    if not text.strip() and related(main, "image"):
        raise FederatedError(SCAN)
    return text


def related(part: Any, *kinds: str) -> list[Any]:
    links = (link for link in part.rels.values() if not link.is_external)
    return [link.target_part for link in links if link.reltype.rpartition("/")[2] in kinds]


def imported_text(chunk: Any, part: Any, omitted: Counter[str], encoding: str | None) -> str:
    """Read an altChunk. Programs that generate documents embed their text this way, and Word converts it on opening."""
    link = part.rels[next(value for name, value in chunk.items() if name.endswith("}id"))]
    content, kind = (b"", "") if link.is_external else (link.target_part.blob, link.target_part.content_type)
    if content.startswith(ZIP):
        return extract(content, omitted, encoding)
    if "html" in kind:
        return html.extract(content, omitted, encoding)
    if kind in ("message/rfc822", "multipart/related"):
        return mail.extract(content, omitted, encoding)
    if kind == "text/plain":
        return html.decoded(content, None, encoding)
    raise FederatedError("its text is embedded in a format that cannot be read; open it in Word and save it again")


def pieces(element: Any, part: Any, omitted: Counter[str], encoding: str | None) -> Iterator[str]:
    # The strict and the transitional format differ only in their namespaces.
    name = str(element.tag).rpartition("}")[2]
    hidden = element.find("{*}rPr/{*}vanish") if name == "r" else None
    if name in OMITTED:
        omitted[OMITTED[name]] += 1
    elif hidden is not None and {"0", "false", "off"}.isdisjoint(hidden.values()):
        omitted["hidden passages"] += 1
    elif name == "altChunk":
        yield f"{imported_text(element, part, omitted, encoding)}\n"
    elif name == "t":
        yield element.text or ""
    elif name not in SKIPPED:
        yield "\n" * (name == "txbxContent")
        for child in element:
            yield from pieces(child, part, omitted, encoding)
        yield CHARACTERS.get(name, "")
