"""Decodes an image file into the RGB picture that a viewer shows.

Without a `scale`, files are read as in revision 1 of the recipe `image`, whose workloads keep their images and pixels.
"""

from __future__ import annotations

import mimetypes
import re
import stat
import sys
import warnings
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageOps

from ..._util.text import pip_command
from . import dicom
from .checks import inspect_pixels
from .intensity import Facts, Scale, raster_brightness

# Formats are detected by signature, not by name, because DICOM files often have no extension.
SIGNATURES = {"DICOM": rb".{128}DICM", "PNG": rb"\x89PNG", "JPEG": rb"\xff\xd8\xff", "TIFF": rb"II[*+]\0|MM\0[*+]"}
SINCE_REVISION_2 = {"BMP": rb"BM.{13}\0\0\0", "WEBP": rb"RIFF.{4}WEBP"}
MAX_PIXELS, MAX_BYTES = 64_000_000, 512_000_000
TOO_LARGE = f"it has more than {MAX_PIXELS // 10**6} megapixels; scale it down or cut it into tiles"
# Preprocessing enlarges the shorter side, so a thin strip would become huge. It mistakes up to 3 rows for channels.
MAX_ASPECT_RATIO, MIN_SIDE = 20, 4
# Encoders use a far lower resolution, and preprocessing makes several copies.
MAX_SIDE = 2048
SUBFILE_TYPE, PHOTOMETRIC = 254, 262
DEEP_COLOUR = re.compile("RGB[AX]?;16[BLN]")
UNSUPPORTED_TIFF = "; 64-bit floats, floating-point colour and two channels cannot be read"


class Unusable(Exception):
    """The reason why a file is skipped. The message does not include the file name."""


class Decoded(NamedTuple):
    image: Image.Image
    facts: Facts
    # DICOM's PatientID, if there is one.
    patient: str = ""


def format_of(path: Path, scale: Scale | None) -> str:
    """Return the name of the format, reading only the first bytes of the file."""
    try:
        info = path.stat()
        if not stat.S_ISREG(info.st_mode):
            raise Unusable("a folder, not an image" if path.is_dir() else "not a regular file")
        with path.open("rb") as file:
            head = file.read(132)
    except (OSError, ValueError) as error:
        raise Unusable(f"it cannot be read ({getattr(error, 'strerror', error)})") from None
    signatures = SIGNATURES | SINCE_REVISION_2 if scale else SIGNATURES
    kind = next((name for name, pattern in signatures.items() if re.match(pattern, head, re.DOTALL)), None)
    if not head:
        raise Unusable("it is empty")
    if kind is None and path.suffix.lower() != ".dcm" and not (scale and dicom.starts_like_dicom(head)):
        advice = "; convert it to PNG" if is_named_image(path) else ""
        raise Unusable(f"not a PNG, JPEG, TIFF{', BMP, WebP' if scale else ''} or DICOM image{advice}")
    if info.st_size > MAX_BYTES:
        raise Unusable(f"it is larger than {MAX_BYTES // 10**6} MB; scale it down or cut it into tiles")
    return kind or "DICOM"


def is_named_image(path: Path) -> bool:
    return (mimetypes.guess_file_type(path)[0] or "").startswith("image/")


def decode(path: Path, scale: Scale | None = None) -> Decoded:
    """Decode an image, or raise Unusable. Check the dimensions in the header before decoding any pixels."""
    kind = format_of(path, scale)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            decoded = from_dicom(path, scale) if kind == "DICOM" else from_raster(path, kind, scale)
    except Unusable:
        raise
    except Image.DecompressionBombError:
        raise Unusable(TOO_LARGE) from None
    except dicom.NoDecoder:
        raise Unusable(f"its DICOM compression needs another decoder; try {pip_command('pylibjpeg[all]')}") from None
    except Exception:
        # Decoders raise nearly every type of exception on damaged input.
        raise Unusable(f"a damaged or unsupported {kind} file{UNSUPPORTED_TIFF * (kind == 'TIFF')}") from None
    if scale:
        inspect_pixels(decoded.image, decoded.facts)
    decoded.image.thumbnail((MAX_SIDE, MAX_SIDE))
    return decoded


def check_shape(width: int, height: int, has_frames: bool) -> None:
    if has_frames:
        raise Unusable("it has several frames; volumes and videos are not supported")
    if width * height > MAX_PIXELS:
        raise Unusable(TOO_LARGE)
    if min(width, height) < max(MIN_SIDE, max(width, height) / MAX_ASPECT_RATIO):
        raise Unusable(f"a side is shorter than {MIN_SIDE} pixels, or than 1/{MAX_ASPECT_RATIO} of the other side")


def from_dicom(path: Path, scale: Scale | None) -> Decoded:
    dataset = dicom.read_header(path)
    if not any(name in dataset for name in ("PixelData", "FloatPixelData", "DoubleFloatPixelData")):
        raise Unusable("a DICOM file without an image")
    check_shape(dataset.Columns, dataset.Rows, int(dataset.get("NumberOfFrames") or 1) > 1)
    if scale and (reason := dicom.why_no_scan(dataset)):
        raise Unusable(reason)
    values, facts = (
        dicom.scaled_brightness(dataset, scale.dicom_range) if scale else (dicom.brightness(dataset), Facts())
    )
    return Decoded(as_rgb(values), facts, str(dataset.get("PatientID") or "").strip())


def from_raster(path: Path, kind: str, scale: Scale | None) -> Decoded:
    # Given a path, Pillow maps an uncompressed TIFF into memory, and scrambles it if it is rotated.
    with path.open("rb") as stream, Image.open(stream, formats=[kind]) as file:
        check_shape(*file.size, has_frames(file))
        is_deep_colour = any(DEEP_COLOUR.match(arguments_of(tile)[0]) for tile in file.tile)
        is_inverted = kind == "TIFF" and file.getexif().get(PHOTOMETRIC) == 0
        image = ImageOps.exif_transpose(file)
    if image.mode == "F" or image.mode.startswith("I"):
        # Pillow's own conversion clips these at 255, and does not invert them.
        pixels = np.asarray(image)
        values, facts = raster_brightness(pixels, scale) if scale else (deep_brightness(pixels), Facts())
        return Decoded(as_rgb(1 - values if is_inverted else values), facts)
    facts = Facts()
    if scale and is_deep_colour:
        pixels = np.asarray(image).astype(np.uint16) << 8 | low_bytes(path, kind)
        values, facts = raster_brightness(pixels[..., :3], scale)
        image = Image.merge(image.mode, (*as_rgb(values).split(), *image.split()[3:]))
    if image.has_transparency_data:
        image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image.convert("RGBA"))
    return Decoded(image.convert("RGB"), facts)


def arguments_of(tile: Any) -> tuple[Any, ...]:
    """Return the arguments of Pillow's decoder for a tile. The first one describes the layout of a pixel."""
    return tile.args if isinstance(tile.args, tuple) else (tile.args,)


def low_bytes(path: Path, kind: str) -> NDArray[Any]:
    """Return the low bytes of 16-bit colour, which Pillow discards, by decoding with the opposite byte order."""
    opposite = {"B": "L", "L": "B", "N": "B" if sys.byteorder == "little" else "L"}
    with path.open("rb") as stream, Image.open(stream, formats=[kind]) as file:
        for index, tile in enumerate(file.tile):
            layout, *others = arguments_of(tile)
            file.tile[index] = tile._replace(args=(layout[:-1] + opposite[layout[-1]], *others))
        return np.asarray(ImageOps.exif_transpose(file))


def has_frames(file: Any) -> bool:
    """Return whether the file has several frames. The preview that cameras add to a JPEG or TIFF does not count."""
    if file.format == "MPO" or not getattr(file, "is_animated", False):
        return False
    if file.format != "TIFF":
        return True
    file.seek(1)
    is_preview = file.tag_v2.get(SUBFILE_TYPE, 0) & 1
    file.seek(0)
    return not is_preview


def deep_brightness(pixels: NDArray[Any]) -> NDArray[Any]:
    """Scale pixels to [0, 1]. Cameras store 10, 12 or 14 bits in 16, which would look black at full scale."""
    values = pixels.astype(np.float32)
    values[~np.isfinite(values)] = 0
    whites = [1] * (pixels.dtype.kind == "f") + [2**bits - 1 for bits in (8, 10, 12, 14, 16)]
    white = next((white for white in whites if values.max() <= white), None)
    return dicom.stretched(values) if white is None or values.min() < 0 else values / white


def as_rgb(brightness: NDArray[Any]) -> Image.Image:
    return Image.fromarray(np.rint(255 * np.nan_to_num(brightness).clip(0, 1)).astype(np.uint8)).convert("RGB")
