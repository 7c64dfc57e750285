"""Renders the pixels of a single-frame DICOM file as a viewer does (DICOM PS3.3, C.11)."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]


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


def brightness(dataset: Any) -> Array:
    """Return the intensity of each pixel, or of each of its three channels, between 0 and 1."""
    from pydicom.pixels.processing import apply_color_lut, apply_modality_lut

    try:
        # This also converts YBR to RGB.
        pixels: Array = dataset.pixel_array
    except RuntimeError as error:
        raise NoDecoder from error
    if dataset.PhotometricInterpretation == "PALETTE COLOR":
        colours = apply_color_lut(pixels, dataset)[..., :3]
        # Some 16-bit palettes use only the lower 8 bits.
        return np.asarray(colours / (255 if colours.max() <= 255 else 65535))
    if pixels.ndim == 3:
        return np.asarray(pixels / (2.0**dataset.BitsStored - 1))
    values = apply_modality_lut(pixels, module_of(dataset, "PixelValueTransformationSequence"))
    scaled = windowed(values, module_of(dataset, "FrameVOILUTSequence"))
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


def looked_up(values: Array, table: Any) -> Array:
    """Apply a VOI lookup table. pydicom's apply_voi() overflows on an 8-bit table with more than 256 entries."""
    (count, first, bits), entries = table.LUTDescriptor, table.LUTData
    if isinstance(entries, bytes):
        word = ">u2" if table.original_encoding[1] is False else "<u2"
        entries = np.frombuffer(entries, "u1" if len(entries) == count else word)
    return np.asarray(np.interp(values, first + np.arange(len(entries)), entries) / (2**bits - 1))


def first_number(value: Any) -> float | None:
    return None if value in (None, "") else float(np.ravel(value)[0])


def stretched(values: Array) -> Array:
    low, high = float(np.nanmin(values)), float(np.nanmax(values))
    return (values.astype(np.float32) - low) / (high - low or 1)
