"""Recognizes a document's format, by its content where that is possible."""

from __future__ import annotations

import codecs
import re

from ...errors import FederatedError
from ..formats.archives import ARCHIVE_FORMATS, OLE, TABLE_FORMATS, TYPED_FORMATS, ZIP, detected_format

PLAIN_SUFFIXES = (".txt", ".text", ".md")
MARKUP_SUFFIXES = {".htm": "html", ".html": "html", ".xhtml": "html", ".eml": "mail", ".mht": "mail", ".mhtml": "mail"}
CONVERT = "save it as PDF, DOCX or plain text"
SCAN = "a scan or picture without text; add a text layer with OCR, for example with ocrmypdf --redo-ocr"
SCANNED_PAGES = "scanned pages (run OCR to read them)"
ENCRYPTED = "encrypted; save a copy without the protection"
DAMAGED = "damaged or incomplete; copy it again, or open it and save it anew"
# ISO-2022 begins Japanese, Chinese or Korean text with this escape sequence. Its bytes are valid in most encodings.
ISO_2022 = "\x1b$"
UNREADABLE_ISO_2022 = "in an ISO-2022 encoding that cannot be read; save it as UTF-8"
# The reason why a file with such a suffix is refused if its content is in no format that can be read.
REFUSALS = {
    **dict.fromkeys((".pdf", ".docx", ".docm"), DAMAGED),
    **dict.fromkeys((".doc", ".odt", ".rtf", ".wpd", ".pages", ".ppt", ".pptx", ".epub"), f"not supported; {CONVERT}"),
    **dict.fromkeys((".msg", ".pst", ".mbox"), "a mail program's own format; save each message as .eml"),
    **dict.fromkeys((".tif", ".tiff", ".jpg", ".jpeg", ".png", ".heic"), SCAN),
}
DOCUMENT_SUFFIXES = (*PLAIN_SUFFIXES, *MARKUP_SUFFIXES, *REFUSALS)
HTML = re.compile(rb"(\xef\xbb\xbf)?\s*(<\?xml.*?>\s*)?<(!doctype html|html)", re.IGNORECASE)
ENCODED_MAIL = re.compile(
    rb"(([\w-]+:|[ \t]|From ).*\n)*content-(transfer-encoding: *(base64|quoted)|type: *multipart/)", re.IGNORECASE
)
PICTURE = re.compile(rb"II\*\0|MM\0\*|\xff\xd8\xff|\x89PNG|GIF8[79]a")


def format_of(content: bytes, suffix: str) -> str | None:
    """Return the name of the format's module, or None for plain text. Refuse any other format."""
    head = content[: 2**16]
    if head.startswith(b"%PDF") or (suffix == ".pdf" and b"%PDF-" in head[:1024]):
        return "pdf"
    if head.startswith(ZIP) and re.search(rb"word/document\d*\.xml", content):
        return "word"
    if head.startswith(OLE) and codecs.encode("EncryptedPackage", "utf-16-le") in content:
        raise FederatedError(ENCRYPTED)
    if PICTURE.match(head):
        raise FederatedError(SCAN)
    if head.startswith((OLE, ZIP, b"{\\rtf")) or detected_format(head, ARCHIVE_FORMATS | TABLE_FORMATS | TYPED_FORMATS):
        raise FederatedError(REFUSALS.get(suffix, f"not supported; {CONVERT}"))
    # A web page with another suffix is more likely the error message of a failed download.
    if HTML.match(head) and suffix in ("", ".doc"):
        return "html"
    if suffix in REFUSALS:
        raise FederatedError(REFUSALS[suffix])
    return "mail" if ENCODED_MAIL.match(head) else MARKUP_SUFFIXES.get(suffix)
