"""Recognizes images that are not examples, and images that have lost their signal."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

import numpy as np
from PIL import Image

from ..._util.text import short_list
from ..sheet import WARNING
from ..summary import NAMED_FILES
from .intensity import OUTLIERS, Facts, covering_range

WARNINGS = {
    "flat": "images that are nearly flat",
    "clipped": "images with many values outside the workload's range",
    "window": "DICOM files whose window misses their values, and is ignored",
    "unscaled": "DICOM files that are each scaled by their own range, so that their brightness is not comparable",
    "annotated": "DICOM files with burned-in text, from which the model may learn the label",
}
# A flat image spans fewer of the 256 levels. 12 bits on a scale of 16 bits span 16.
MIN_LEVELS = 20
MAX_MASK_COLOURS, MAX_THUMBNAIL_SIDE = 32, 320
MASK_WORDS = {"mask", "seg", "segmentation", "gt", "groundtruth", "truth", "annotation"}
THUMBNAIL_WORDS = {"thumb", "thumbnail"}
THUMBNAIL_FOLDERS = {"@eadir", "@__thumb", "thumbnails"}


def inspect_pixels(image: Image.Image, facts: Facts) -> None:
    """Add the observations on an RGB image to its facts."""
    shares = np.reshape(image.histogram(), (3, 256)) / (image.width * image.height)
    cumulative = shares.cumsum(1)
    if ((cumulative > OUTLIERS) & (cumulative < 1 - OUTLIERS)).sum(1).max() < MIN_LEVELS:
        facts.warnings += ("flat",)
    # JPEG blurs the edges of a mask.
    is_black_and_white = bool(shares[:, 16:240].sum(1).max() < 0.02)
    # A wrong scale also leaves few colours, but of many different values.
    is_dimmed = "flat" in facts.warnings and facts.values is not None and facts.values[1] > MAX_MASK_COLOURS
    facts.has_few_colours = not is_dimmed and (is_black_and_white or image.getcolors(MAX_MASK_COLOURS) is not None)
    facts.longer_side = max(image.size)


def words_of(name: str) -> set[str]:
    return {word.lower().removesuffix("s") for word in re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+", name)}


def why_no_example(name: str, facts: Facts) -> str:
    """Return why a file of a folder is left out, or "". No other file matters, as record-level privacy requires."""
    folders = [part.casefold() for part in PurePosixPath(name).parts[:-1]]
    # Classes may be called "with_mask" or "thumbs_up".
    label = name.partition("/")[0] if folders and folders[0] != "masks" else ""
    words, advice = words_of(name) - words_of(label), "; to use it, list it in a table of paths"
    if THUMBNAIL_FOLDERS.intersection(folders) or (words & THUMBNAIL_WORDS and facts.longer_side <= MAX_THUMBNAIL_SIDE):
        return f"a thumbnail{advice}"
    return f"a segmentation mask{advice}" if words & MASK_WORDS and facts.has_few_colours else ""


def image_warnings(images: Sequence[tuple[str, Facts]]) -> Iterator[str]:
    """Yield a warning for each problem of these named images, and the range that would solve it."""
    for key, text in WARNINGS.items():
        if names := [name for name, facts in images if key in facts.warnings]:
            yield f"{WARNING}{text}: {short_list(names, limit=NAMED_FILES)}."
    doubtful = {facts.option for _, facts in images if {"flat", "clipped", "unscaled"}.intersection(facts.warnings)}
    for option in sorted(doubtful - {""}):
        low, high = covering_range([facts.values for _, facts in images if facts.option == option and facts.values])
        yield f"Your images of more than 8 bits suit a workload created with --option {option}={low:.10g},{high:.10g}."
