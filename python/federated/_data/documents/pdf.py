"""Reads the text layer of a PDF file with PDFium. Forms are never initialized, so no script can run."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import closing
from typing import Any

import pypdfium2 as pdfium
from pypdfium2 import raw

from ...errors import FederatedError
from .formats import DAMAGED, ENCRYPTED, SCAN, SCANNED_PAGES

MAX_PAGES = 5000
# A scanned page may have a stamp or a page number of this length as text.
STAMP_LENGTH = 60
# PDFium replaces most hyphens at the end of a line, and the line break, by one of these two characters.
BROKEN_WORD = re.compile(r"\b([^\W\d]+)(?:[\ufffe\x02]\s*|[-\u2010]\r?\n)(?=([^\W\d]+))")
UNMAPPED = re.compile(r"[\x00-\x08\x0e-\x1f\ue000-\uf8ff\ufffd]")


def extract(content: bytes, omitted: Counter[str]) -> str:
    # PDFium would return the pages that are left of a truncated file.
    if b"%%EOF" not in content.rstrip(b"\0 \r\n")[-4096:]:
        raise FederatedError(DAMAGED)
    try:
        document = pdfium.PdfDocument(content)
    except pdfium.PdfiumError as error:
        is_locked = error.err_code in (raw.FPDF_ERR_PASSWORD, raw.FPDF_ERR_SECURITY)
        raise FederatedError(ENCRYPTED if is_locked else DAMAGED) from None
    with closing(document):
        if len(document) > MAX_PAGES:
            raise FederatedError(f"longer than {MAX_PAGES:,} pages; split it")
        omitted["attachments"] += document.count_attachments()
        text = dehyphenated("\n".join(page_text(page, omitted) for page in document))
    if not text.strip():
        raise FederatedError(SCAN)
    if 5 * len(UNMAPPED.findall(text)) > len(text):
        raise FederatedError("its fonts do not map to characters; export it again, or redo its text layer with OCR")
    return text


def page_text(page: Any, omitted: Counter[str]) -> str:
    kinds = {raw.FPDF_ANNOT_WIDGET: "form fields", raw.FPDF_ANNOT_FILEATTACHMENT: "attachments"}
    with closing(page):
        for index in range(raw.FPDFPage_GetAnnotCount(page)):
            annotation = raw.FPDFPage_GetAnnot(page, index)
            if (kind := raw.FPDFAnnot_GetSubtype(annotation)) not in (raw.FPDF_ANNOT_LINK, raw.FPDF_ANNOT_POPUP):
                omitted[kinds.get(kind, "comments")] += 1
            raw.FPDFPage_CloseAnnot(annotation)
        text: str = page.get_textpage().get_text_range()
        if len(text.strip()) < STAMP_LENGTH and any(page.get_objects([raw.FPDF_PAGEOBJ_IMAGE])):
            omitted[SCANNED_PAGES] += 1
            return ""
    return text


def dehyphenated(text: str) -> str:
    """Join the words that a line break divides. The rest of the document shows which hyphens belong to a compound."""
    unbroken = re.sub(BROKEN_WORD.pattern + r"\2", " ", text).lower()
    words, compounds = set(re.findall(r"\w+", unbroken)), set(re.findall(r"\b(\w+)-(?=(\w+))", unbroken))

    def repaired(match: re.Match[str]) -> str:
        first, second = match[1].lower(), match[2].lower()
        is_compound = (
            (first, second) in compounds or match[2].istitle() or (len(first) > 2 and {first, second} <= words)
        )
        return match[1] + "-" * (is_compound and first + second not in words)

    return re.sub("[\ufffe\x02]", "-", BROKEN_WORD.sub(repaired, text))
