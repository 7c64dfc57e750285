"""Decodes an image file into the RGB picture that a viewer shows."""

from __future__ import annotations

import mimetypes
import stat
import warnings
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageOps

from . import dicom

# Formats are detected by signature, not by name, because DICOM files often have no extension.
SIGNATURES = {"PNG": (b"\x89PNG",), "JPEG": (b"\xff\xd8\xff",), "TIFF": (b"II*\0", b"MM\0*", b"II+\0", b"MM\0+")}
MAX_PIXELS, MAX_BYTES = 64_000_000, 512_000_000
TOO_LARGE = f"it has more than {MAX_PIXELS // 10**6} megapixels; scale it down or cut it into tiles"
# Preprocessing enlarges the shorter side, so a thin strip would become huge. It mistakes up to 3 rows for channels.
MAX_ASPECT_RATIO, MIN_SIDE = 20, 4
# Encoders use a far lower resolution, and preprocessing makes several copies.
MAX_SIDE = 2048
SUBFILE_TYPE, PHOTOMETRIC = 254, 262


class Unusable(Exception):
    """The reason why a file is skipped. The message does not include the file name."""


class Decoded(NamedTuple):
    image: Image.Image
    # DICOM's PatientID, if there is one.
    patient: str = ""


def format_of(path: Path) -> str:
    """Return "PNG", "JPEG", "TIFF" or "DICOM", reading only the first bytes of the file."""
    try:
        info = path.stat()
        if not stat.S_ISREG(info.st_mode):
            raise Unusable("a folder, not an image" if path.is_dir() else "not a regular file")
        with path.open("rb") as file:
            head = file.read(132)
    except (OSError, ValueError) as error:
        raise Unusable(f"it cannot be read ({getattr(error, 'strerror', error)})") from None
    kind = "DICOM" if head[128:] == b"DICM" else next((k for k, v in SIGNATURES.items() if head.startswith(v)), None)
    if not head:
        raise Unusable("it is empty")
    if kind is None and path.suffix.lower() != ".dcm":
        advice = "; convert it to PNG" if is_named_image(path) else ""
        raise Unusable(f"not a PNG, JPEG, TIFF or DICOM image{advice}")
    if info.st_size > MAX_BYTES:
        raise Unusable(f"it is larger than {MAX_BYTES // 10**6} MB; scale it down or cut it into tiles")
    return kind or "DICOM"


def is_named_image(path: Path) -> bool:
    # mimetypes recognizes WebP only from Python 3.13.
    return path.suffix.lower() == ".webp" or (mimetypes.guess_type(path)[0] or "").startswith("image/")


def decode(path: Path) -> Decoded:
    """Decode an image, or raise Unusable. Check the dimensions in the header before decoding any pixels."""
    kind = format_of(path)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            decoded = from_dicom(path) if kind == "DICOM" else from_raster(path, kind)
    except Unusable:
        raise
    except Image.DecompressionBombError:
        raise Unusable(TOO_LARGE) from None
    except dicom.NoDecoder:
        raise Unusable('its DICOM compression needs another decoder; try pip install "pylibjpeg[all]"') from None
    except Exception:
        # Decoders raise nearly every type of exception on damaged input.
        raise Unusable(f"a damaged or unsupported {kind} file") from None
    decoded.image.thumbnail((MAX_SIDE, MAX_SIDE))
    return decoded


def check_shape(width: int, height: int, has_frames: bool) -> None:
    if has_frames:
        raise Unusable("it has several frames; volumes and videos are not supported")
    if width * height > MAX_PIXELS:
        raise Unusable(TOO_LARGE)
    if min(width, height) < max(MIN_SIDE, max(width, height) / MAX_ASPECT_RATIO):
        raise Unusable(f"a side is shorter than {MIN_SIDE} pixels, or than 1/{MAX_ASPECT_RATIO} of the other side")


def from_dicom(path: Path) -> Decoded:
    dataset = dicom.read_header(path)
    if not any(name in dataset for name in ("PixelData", "FloatPixelData", "DoubleFloatPixelData")):
        raise Unusable("a DICOM file without an image")
    check_shape(dataset.Columns, dataset.Rows, int(dataset.get("NumberOfFrames") or 1) > 1)
    return Decoded(as_rgb(dicom.brightness(dataset)), str(dataset.get("PatientID") or "").strip())


def from_raster(path: Path, kind: str) -> Decoded:
    # Given a path, Pillow maps an uncompressed TIFF into memory, and scrambles it if it is rotated.
    with path.open("rb") as stream, Image.open(stream, formats=[kind]) as file:
        check_shape(*file.size, has_frames(file))
        is_inverted = kind == "TIFF" and file.getexif().get(PHOTOMETRIC) == 0
        image = ImageOps.exif_transpose(file)
    if image.mode == "F" or image.mode.startswith("I"):
        # Pillow's own conversion clips these at 255, and does not invert them.
        values = deep_brightness(np.asarray(image))
        return Decoded(as_rgb(1 - values if is_inverted else values))
    if image.has_transparency_data:
        image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image.convert("RGBA"))
    return Decoded(image.convert("RGB"))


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
