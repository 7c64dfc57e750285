"""Maps pixel values of more than 8 bits to brightness, with a scale that the workload fixes."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import mode
from typing import Any, NamedTuple

import numpy as np

from ...errors import FederatedError
from ..cells import Array

# The values that become black and white.
type Range = tuple[float, float]
RANGE_OPTIONS = ("pixel_range", "dicom_range")
# The share of pixels at each end that does not count towards an image's range, such as hot pixels.
OUTLIERS = 0.001
MAX_CLIPPED = 0.05


class Scale(NamedTuple):
    """A workload's ranges for PNG and TIFF files and for DICOM files. Without a range, the file's header decides."""

    pixel_range: Range | None = None
    dicom_range: Range | None = None


@dataclass
class Facts:
    """Observations about an image, from which warnings and a workload's ranges are derived."""

    # One of RANGE_OPTIONS, if it applies to the image.
    option: str = ""
    values: Range | None = None
    window: Range | None = None
    has_hounsfield_units: bool = False
    # Keys of image_checks.WARNINGS.
    warnings: tuple[str, ...] = ()
    has_few_colours: bool = False
    longer_side: int = 0


def parse_range(option: str, given: Any) -> Range | None:
    if given in ([], ()):
        return None
    try:
        low, high = map(float, given if isinstance(given, (list, tuple)) else ())
    except TypeError, ValueError:
        low = high = 0
    if not -math.inf < low < high < math.inf:
        raise FederatedError(f'option "{option}" is {given!r:.80}, but must be two increasing numbers, such as 0,4095')
    return low, high


def robust_range(values: Array) -> Range:
    """Return the lowest and highest finite value, ignoring outliers."""
    finite = values[np.isfinite(values)]
    low, high = np.quantile(finite, [OUTLIERS, 1 - OUTLIERS], method="nearest") if finite.size else (0, 0)
    return float(low), float(high)


def rescale(values: Array, bounds: Range) -> Array:
    low, high = bounds
    return (values.astype(np.float32) - low) / (high - low or 1)


def raster_brightness(pixels: Array, scale: Scale) -> tuple[Array, Facts]:
    low, high = scale.pixel_range or (0, 1 if pixels.dtype.kind == "f" else 65535)
    is_clipped = bool(((pixels < low) | (pixels > high)).mean() > MAX_CLIPPED)
    return rescale(pixels, (low, high)), Facts("pixel_range", robust_range(pixels), warnings=("clipped",) * is_clipped)


def covering_range(ranges: Sequence[Range]) -> list[float]:
    """Return a round range that covers all of these, preferably that of a camera's bit depth."""
    low, high = min(one[0] for one in ranges), max(one[1] for one in ranges)
    is_integer = all(bound.is_integer() for one in ranges for bound in one)
    for white in (1, *(2**bits - 1 for bits in (8, 10, 12, 14, 16) if is_integer)):
        # Values with a large offset would use only a few levels of their bit depth.
        if 0 <= low <= high <= white <= 8 * (high - low):
            return [0, white]
    digits = -math.floor(math.log10(high - low or 1))
    step = 10**-digits
    return [round(step * math.floor(low / step), digits), round(step * (math.floor(high / step) + 1), digits)]


def draft_ranges(images: Sequence[Facts]) -> dict[str, list[float]]:
    """Return the options that suit these images."""
    rasters, scans = ([one for one in images if one.option == option] for option in RANGE_OPTIONS)
    options = {"pixel_range": covering_range([one.values for one in rasters if one.values])} if rasters else {}
    windows = [one.window for one in scans if one.window]
    # Outside CT the units differ between scanners, so that a file's own window is the better guide.
    if windows and all(one.has_hounsfield_units for one in scans):
        options["dicom_range"] = list(mode(sorted(map(tuple, windows))))
    elif scans and not windows:
        options["dicom_range"] = covering_range([one.values for one in scans if one.values])
    return options
