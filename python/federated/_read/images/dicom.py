"""Renders the pixels of a single-frame DICOM file as a viewer does (DICOM PS3.3, C.11)."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import numpy as np

from ..cells import Array
from .intensity import Facts, Range, rescale, robust_range

HOUNSFIELD_RANGE = (-1024.0, 3071.0)
# A window misses the values if it makes more than this share of them black, or white.
MAX_SATURATED = 0.999


class NoDecoder(Exception):
    """No installed library decodes the file's compression."""


def read_header(path: Path) -> Any:
    """Read a DICOM file, deferring large pixel data until first use."""
    # Most sites have no DICOM files, and the import takes a while.
    import pydicom

    dataset = pydicom.dcmread(path, defer_size="1 MB", force=True)
    if "TransferSyntaxUID" not in dataset.file_meta:
        dataset.file_meta.TransferSyntaxUID = pydicom.uid.ImplicitVRLittleEndian
    return dataset


def starts_like_dicom(head: bytes) -> bool:
    """Return whether a file without a preamble starts with an element of group 2 or 8, and its type or length."""
    return re.match(rb"[\x02\x08]\0.\0([A-Z]{2}|.\0\0\0)", head, re.DOTALL) is not None


def why_no_scan(dataset: Any) -> str:
    """Return why the file is a by-product of an examination, or ""."""
    text = re.sub(r"[\W_]+", " ", f"{dataset.get('ImageType')} {dataset.get('SeriesDescription')}").lower()
    is_tomography = dataset.get("Modality") in ("CT", "MR", "PT")
    if re.search(r"\bdose ?(report|info|record|summary)|patient protocol", text):
        return "a dose report"
    if is_tomography and re.search(r"\b(locali[sz]er|scout|topogram|surview)\b", text):
        return "a localizer"
    return "a screenshot of a scanner" if is_tomography and "screen save" in text else ""


def stored_pixels(dataset: Any) -> Array:
    try:
        # This also converts YBR to RGB.
        return np.asarray(dataset.pixel_array)
    except RuntimeError as error:
        raise NoDecoder from error


def brightness(dataset: Any) -> Array:
    """Return the intensity of each pixel, or of each of its three channels, between 0 and 1."""
    from pydicom.pixels.processing import apply_color_lut, apply_modality_lut

    pixels = stored_pixels(dataset)
    if dataset.PhotometricInterpretation == "PALETTE COLOR":
        colours = apply_color_lut(pixels, dataset)[..., :3]
        # Some 16-bit palettes use only the lower 8 bits.
        return np.asarray(colours / (255 if colours.max() <= 255 else 65535))
    if pixels.ndim == 3:
        return np.asarray(pixels / (2.0**dataset.BitsStored - 1))
    values = apply_modality_lut(pixels, module_of(dataset, "PixelValueTransformationSequence"))
    return presented(windowed(values, module_of(dataset, "FrameVOILUTSequence")), dataset)


def scaled_brightness(dataset: Any, fixed: Range | None) -> tuple[Array, Facts]:
    """Return the intensities by the workload's range, the file's window or its declared range. Padding is black."""
    from pydicom.pixels.processing import apply_modality_lut

    facts = Facts(warnings=("annotated",) * (dataset.get("BurnedInAnnotation") == "YES"))
    if not dataset.PhotometricInterpretation.startswith("MONOCHROME"):
        return brightness(dataset), facts
    pixels, rescaling = stored_pixels(dataset), module_of(dataset, "PixelValueTransformationSequence")
    values, is_content = apply_modality_lut(pixels, rescaling), ~is_padding(pixels, dataset)
    if pixels.itemsize > 1:
        facts.option, facts.values = "dicom_range", robust_range(values[is_content])
        facts.has_hounsfield_units = dataset.get("Modality") == "CT" and "RescaleIntercept" in rescaling
    module, bits = module_of(dataset, "FrameVOILUTSequence"), dataset.get("BitsStored", 32)
    if fixed and facts.option:
        scaled = rescale(values, fixed)
    elif (shown := through_own_window(values, is_content, module, facts)) is not None:
        scaled = shown
    elif facts.has_hounsfield_units:
        scaled = rescale(values, HOUNSFIELD_RANGE)
    elif bits < 16:
        ends = np.array([0, 2**bits - 1]) - dataset.PixelRepresentation * 2 ** (bits - 1)
        scaled = rescale(values, robust_range(apply_modality_lut(ends, rescaling)))
    else:
        # Scanners declare 16 bits however few they use, so the header gives no scale.
        scaled = rescale(values, robust_range(values[is_content]))
        facts.warnings += ("unscaled",)
    return np.where(is_content, presented(scaled, dataset), 0), facts


def is_padding(pixels: Array, dataset: Any) -> Array:
    limits = [dataset.get(name) for name in ("PixelPaddingValue", "PixelPaddingRangeLimit")]
    # Some files store the padding value of signed pixels as an unsigned number.
    ends = np.array([limit for limit in limits if isinstance(limit, int)]).astype(pixels.dtype)
    return np.asarray((ends.min() <= pixels) & (pixels <= ends.max())) if ends.size else np.zeros(pixels.shape, bool)


def through_own_window(values: Array, is_content: Array, module: Any, facts: Facts) -> Array | None:
    """Apply the file's lookup table or window, and record it. Return None if it has none that shows the content."""
    centre, width = (first_number(module.get(name)) for name in ("WindowCenter", "WindowWidth"))
    if tables := module.get("VOILUTSequence"):
        _, first, _ = tables[0].LUTDescriptor
        entries = entries_of(tables[0])
        # Tables often declare more bits than they use.
        scaled = looked_up(values, tables[0], max(8, int(entries.max()).bit_length()))
        window = (float(first), float(first + len(entries)))
    elif centre is not None and width is not None and width > 0:
        scaled, window = windowed(values, module), (centre - width / 2, centre + width / 2)
    else:
        return None
    content = values[is_content]
    if max((content <= window[0]).mean(), (content >= window[1]).mean()) > MAX_SATURATED:
        facts.warnings += ("window",)
        return None
    facts.window = window
    return scaled


def presented(scaled: Array, dataset: Any) -> Array:
    # A file that has both attributes is inverted only once.
    is_inverted = dataset.PhotometricInterpretation == "MONOCHROME1" or dataset.get("PresentationLUTShape") == "INVERSE"
    return 1 - scaled if is_inverted else scaled


def module_of(dataset: Any, sequence: str) -> Any:
    """Return the functional group with an enhanced CT or MR file's rescaling or window, or else the dataset."""
    for name in ("PerFrameFunctionalGroupsSequence", "SharedFunctionalGroupsSequence"):
        if dataset.get(name) and (items := dataset[name][0].get(sequence)):
            return items[0]
    return dataset


def windowed(values: Array, module: Any) -> Array:
    """Scale values to [0, 1] with the file's lookup table, or else its first window, or else their own range."""
    if tables := module.get("VOILUTSequence"):
        return looked_up(values, tables[0])
    centre, width = (first_number(module.get(name)) for name in ("WindowCenter", "WindowWidth"))
    if centre is None or width is None or width <= 0:
        return stretched(values)
    values, function = values.astype(np.float32), module.get("VOILUTFunction")
    if function == "SIGMOID":
        return np.asarray((1 + np.tanh(2 * (values - centre) / width)) / 2)
    if function != "LINEAR_EXACT" and width > 1:
        centre, width = centre - 0.5, width - 1
    return np.asarray(((values - centre) / width + 0.5).clip(0, 1))


def looked_up(values: Array, table: Any, bits: int = 0) -> Array:
    """Apply a VOI lookup table. pydicom's apply_voi() overflows on an 8-bit table with more than 256 entries."""
    (_, first, declared), entries = table.LUTDescriptor, entries_of(table)
    return np.asarray(np.interp(values, first + np.arange(len(entries)), entries) / (2 ** (bits or declared) - 1))


def entries_of(table: Any) -> Array:
    if not isinstance(entries := table.LUTData, bytes):
        return np.asarray(entries)
    word = ">u2" if table.original_encoding[1] is False else "<u2"
    return np.frombuffer(entries, "u1" if len(entries) == table.LUTDescriptor[0] else word)


def first_number(value: Any) -> float | None:
    return None if value in (None, "") else float(np.ravel(value)[0])


def stretched(values: Array) -> Array:
    low, high = float(np.nanmin(values)), float(np.nanmax(values))
    return (values.astype(np.float32) - low) / (high - low or 1)
