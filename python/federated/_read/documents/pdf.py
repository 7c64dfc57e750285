"""Reads the text layer of a PDF file with PDFium. Forms are never initialized, so no script can run.

PDFium reverses a right-to-left word or not, depending on how the file has drawn it. Chromium's Arabic comes out mostly
reversed. Such text is therefore put into reading order by the positions of its letters.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from contextlib import closing
from itertools import accumulate
from typing import Any

import pypdfium2 as pdfium
from pypdfium2 import raw

from ...errors import FederatedError
from .formats import DAMAGED, ENCRYPTED, SCAN, SCANNED_PAGES

MAX_PAGES = 5000
# The margins take this share of a page's width and height on each side. Courts and scanners put their stamps there.
MARGIN = 0.1
# Within its margins, a scanned page may have a watermark or a label of this length as text.
LABEL_LENGTH = 60
# A picture that covers less of a page is a logo, and text that covers less is a stamp.
LOGO_SHARE, STAMP_SHARE = 0.1, 0.025
# PDFium replaces most hyphens at the end of a line, and the line break, by one of these two characters.
BROKEN_WORD = re.compile(r"\b([^\W\d]+)(?:[\ufffe\x02]\s*|[-\u2010]\r?\n)(?=([^\W\d]+))")
UNMAPPED = re.compile(r"[\x00-\x08\x0e-\x1f\ue000-\uf8ff\ufffd]")

# The letters and vowel marks of Hebrew, Arabic, Syriac and Thaana. Digits run from left to right in all of them.
RIGHT_TO_LEFT = (
    "[\u0591-\u05f2\u0610-\u061a\u0620-\u065f\u066e-\u06d3\u06d5-\u06ef\u06fa-\u06ff\u0710-\u07b1"
    "\ufb1d-\ufd3d\ufd50-\ufdfb\ufe70-\ufefc]"
)
# Each match is a run of words with one direction, within one line.
RUN = re.compile(
    f"(?P<leftward>{RIGHT_TO_LEFT}+(?: {RIGHT_TO_LEFT}+)*)|[A-Za-z\u00c0-\u024f]+(?: [A-Za-z\u00c0-\u024f]+)+"
)


def extract(content: bytes, omitted: Counter[str], encoding: str | None) -> str:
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
        layer = page.get_textpage()
        if is_scan(page, layer):
            omitted[SCANNED_PAGES] += 1
            return ""
        return text_in_reading_order(layer)


def is_scan(page: Any, layer: Any) -> bool:
    """Return whether pictures hold the page's content, and its text is at most a stamp."""
    left, bottom, right, top = page.get_bbox()
    width, height = right - left, top - bottom
    across, up = MARGIN * width, MARGIN * height
    body = layer.get_text_bounded(left + across, bottom + up, right - across, top - up).strip()
    boxes = map(layer.get_rect, range(layer.count_rects()))
    text_areas = accumulate((x1 - x0) * (y1 - y0) for x0, y0, x1, y1 in boxes)
    if not layer.count_chars():
        least_share = 0.0
    elif len(body) < LABEL_LENGTH:
        least_share = LOGO_SHARE
    elif all(area < STAMP_SHARE * width * height for area in text_areas):
        least_share = 0.5
    else:
        return False
    covered = sum(map(picture_area, page.get_objects([raw.FPDF_PAGEOBJ_IMAGE])))
    # OCR adds invisible text, however little the page has.
    modes = map(raw.FPDFTextObj_GetTextRenderMode, page.get_objects([raw.FPDF_PAGEOBJ_TEXT]))
    return covered > least_share * width * height and raw.FPDF_TEXTRENDERMODE_INVISIBLE not in modes


def picture_area(item: Any) -> float:
    """Return the area on the page. A picture is a unit square, which it and each form around it transform."""
    area = 1.0
    while item is not None:
        matrix, item = item.get_matrix(), item.container
        area *= abs(matrix.a * matrix.d - matrix.b * matrix.c)
    return area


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


def text_in_reading_order(layer: Any) -> str:
    text: str = layer.get_text_range()
    if not re.search(RIGHT_TO_LEFT, text):
        return text
    # Unlike the text above, this one has the indexes by which PDFium knows the positions.
    text = "".join(chr(raw.FPDFText_GetUnicode(layer, index)) for index in range(layer.count_chars()))
    text = RUN.sub(lambda run: ordered(layer, run), text)
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def ordered(layer: Any, run: re.Match[str]) -> str:
    """Reverse each word of a run, and the order of its words, if their positions show that they run backward."""
    angle, sign = raw.FPDFText_GetCharAngle(layer, run.start()), -1 if run["leftward"] else 1

    def is_backward(first: int, last: int) -> bool:
        before, after = layer.get_charbox(first), layer.get_charbox(last)
        right, up = (after[axis] + after[axis + 2] - before[axis] - before[axis + 2] for axis in (0, 1))
        return bool(sign * (right * math.cos(angle) - up * math.sin(angle)) < 0)

    words, starts = [], []
    for word in re.finditer("[^ ]+", run[0]):
        starts.append(start := run.start() + word.start())
        # A vowel mark has no place of its own on the line.
        letters = [index for index, letter in enumerate(word[0], start) if letter.isalpha()]
        is_reversed = run["leftward"] and letters and is_backward(letters[0], letters[-1])
        words.append(word[0][::-1] if is_reversed else word[0])
    return " ".join(reversed(words) if is_backward(starts[0], starts[-1]) else words)
