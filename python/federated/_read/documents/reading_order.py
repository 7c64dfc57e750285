"""Puts the right-to-left text of a PDF page into reading order, by the positions of its letters.

PDFium reverses a word or not, depending on how the file has drawn it. Chromium's Arabic comes out mostly reversed.
"""

from __future__ import annotations

import math
import re
from typing import Any

from pypdfium2 import raw

# The letters and vowel marks of Hebrew, Arabic, Syriac and Thaana. Digits run from left to right in all of them.
RIGHT_TO_LEFT = (
    "[\u0591-\u05f2\u0610-\u061a\u0620-\u065f\u066e-\u06d3\u06d5-\u06ef\u06fa-\u06ff\u0710-\u07b1"
    "\ufb1d-\ufd3d\ufd50-\ufdfb\ufe70-\ufefc]"
)
# Each match is a run of words with one direction, within one line.
RUN = re.compile(
    f"(?P<leftward>{RIGHT_TO_LEFT}+(?: {RIGHT_TO_LEFT}+)*)|[A-Za-z\u00c0-\u024f]+(?: [A-Za-z\u00c0-\u024f]+)+"
)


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
