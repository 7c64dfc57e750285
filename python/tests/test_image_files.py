"""Image files as people have them, and the pictures that they become."""

import os
import struct
import zlib
from pathlib import Path

import numpy as np
import pydicom
import pytest
from PIL import Image
from pydicom.pixels.processing import apply_modality_lut, apply_windowing

from federated._read.cache import Cache
from federated._read.images.pixels import Unusable, decode
from federated._read.images.sheet import list_images, scan
from federated._read.summary import by_cause

# Not get_testdata_file(), which downloads what the package lacks.
SAMPLES = Path(pydicom.__file__).parent / "data/test_files"
RAMP = np.arange(256, dtype=np.uint8).reshape(8, 32)
DEEP = RAMP.astype(np.uint16) * 257


def shown(path):
    image = decode(path).image
    assert image.mode == "RGB"
    return np.asarray(image).astype(int)


def saved(path, pixels, **options):
    (pixels if isinstance(pixels, Image.Image) else Image.fromarray(pixels)).save(path, **options)
    return path


def edited(path, sample="CT_small.dcm", **attributes):
    dataset = pydicom.dcmread(SAMPLES / sample)
    dataset.update(attributes)
    dataset.save_as(path)
    return path


def item(**attributes):
    dataset = pydicom.Dataset()
    dataset.update(attributes)
    return [dataset]


@pytest.mark.parametrize(
    ("name", "pixels", "options"),
    [
        ("grey.png", RAMP, {}),
        ("16-bit.png", DEEP, {}),
        ("12-bit.png", DEEP >> 4, {}),
        ("big-endian.tif", DEEP.astype(">u2"), {}),
        ("white-is-zero.tif", 65535 - DEEP, {"tiffinfo": {262: 0}}),
        ("float.tif", RAMP.astype(np.float32) / 255, {}),
        ("signed.tif", RAMP.astype(np.int32) * 9 - 1000, {}),
        ("palette.png", Image.fromarray(255 - RAMP).convert("P"), {}),
        ("black-ink.png", np.dstack([0 * RAMP] * 3 + [255 - RAMP]), {}),
        ("cmyk.tif", Image.fromarray(RAMP).convert("CMYK"), {}),
        ("misnamed.jpg", RAMP, {"format": "PNG"}),
    ],
)
def test_every_mode_shows_the_same_ramp(name, pixels, options, tmp_path):
    if name == "palette.png":
        pixels.putpalette(np.repeat(255 - RAMP, 3).tolist())
    assert abs(shown(saved(tmp_path / name, pixels, **options)) - RAMP[..., None]).max() <= 1


def test_a_transparent_palette_entry_is_white(tmp_path):
    assert shown(saved(tmp_path / "a.png", Image.fromarray(RAMP).convert("P"), transparency=0))[0, 0].min() == 255


@pytest.mark.parametrize("name", ["a.jpg", "a.png", "a.tif"])
def test_exif_rotation(name, tmp_path):
    exif = Image.Exif()
    exif[274] = 6
    path = saved(tmp_path / name, np.rot90(RAMP), exif=exif, **({"quality": 100} if name == "a.jpg" else {}))
    assert abs(shown(path)[..., 0] - RAMP).max() <= 3


def test_dicom_is_rescaled_windowed_and_inverted(tmp_path):
    units = pydicom.dcmread(SAMPLES / "CT_small.dcm").pixel_array - 1024.0
    assert abs(shown(SAMPLES / "CT_small.dcm")[..., 0] - 255 * (units - units.min()) / np.ptp(units)).max() <= 1
    expected, window = np.interp(units, [-160, 239], [0, 255]), {"WindowCenter": [40, 0], "WindowWidth": [400, 9]}
    table = item(LUTDescriptor=[400, 0, 8], LUTData=np.linspace(0, 255, 400).round().astype("<u2").tobytes())
    groups = item(FrameVOILUTSequence=item(**window))
    inverted = {"PhotometricInterpretation": "MONOCHROME1", **window}
    for attributes, wanted in [
        (window, expected),
        ({"SharedFunctionalGroupsSequence": groups}, expected),
        ({"VOILUTSequence": table, "RescaleIntercept": -864}, expected),
        (inverted, 255 - expected),
        ({**inverted, "PresentationLUTShape": "INVERSE"}, 255 - expected),
    ]:
        assert abs(shown(edited(tmp_path / "IM0001", **attributes))[..., 0] - wanted).max() <= 1, attributes


@pytest.mark.parametrize("function", ["LINEAR", "LINEAR_EXACT", "SIGMOID"])
def test_windows_agree_with_pydicom(function, tmp_path):
    dataset = pydicom.dcmread(path := edited(tmp_path / "a.dcm", "MR_small.dcm", VOILUTFunction=function))
    expected = (apply_windowing(apply_modality_lut(dataset.pixel_array, dataset), dataset) + 2**15) / 257
    assert abs(shown(path)[..., 0] - expected).max() <= 1


def test_the_encoding_of_dicom_does_not_matter():
    for kind in ("RLE", "bigendian", "implicit", "jp2klossless", "padded"):
        assert (shown(SAMPLES / f"MR_small_{kind}.dcm") == shown(SAMPLES / "MR_small.dcm")).all(), kind
    for kind in ("rgb_rle_16bit", "rgb_rle_32bit", "rgb_jpeg_dcmtk", "ybr_full_422_uncompressed"):
        assert abs(shown(SAMPLES / f"SC_{kind}.dcm") - shown(SAMPLES / "SC_rgb_rle.dcm")).mean() < 4, kind
    palette = shown(SAMPLES / "examples_palette.dcm")
    assert palette.max() > 250 and (palette[..., 0] != palette[..., 2]).any()


def test_every_sample_of_pydicom_is_decoded_or_explained():
    sheet = list_images(SAMPLES, {})
    scan(sheet, Cache(None, "files"))
    reasons = {row.line.name: reason for row, reason in sheet.rejected}
    assert len(sheet.pictures) > 40
    assert "several frames" in reasons["rtdose.dcm"] and "without an image" in reasons["rtplan.dcm"]
    assert "damaged" in reasons["MR_truncated.dcm"] and "not a PNG" in reasons["README.txt"]


@pytest.mark.parametrize("side", [9_000, 100_000])
def test_an_oversized_image_is_refused_by_its_header(side, tmp_path):
    """These files have too few pixels, so decoding them would give another reason."""
    data = bytearray(saved(tmp_path / "a.png", RAMP).read_bytes())
    data[16:24] = struct.pack(">II", side, side)
    data[29:33] = struct.pack(">I", zlib.crc32(data[12:29]))
    (tmp_path / "a.png").write_bytes(data)
    for path in (tmp_path / "a.png", edited(tmp_path / "a.dcm", Rows=min(side, 65535), Columns=9000)):
        with pytest.raises(Unusable, match="more than 64 megapixels"):
            decode(path)


def test_other_files_are_left_out_by_name(tmp_path):
    (folder := tmp_path / "cats").mkdir()
    good = saved(folder / "good.png", DEEP)
    (folder / os.fsdecode(b"caf\xe9.png")).write_bytes(good.read_bytes())
    (folder / "cut.png").write_bytes(good.read_bytes()[:60])
    saved(folder / "stack.tif", RAMP, save_all=True, append_images=[Image.fromarray(RAMP)])
    saved(folder / "strip.png", np.zeros((5, 200), np.uint8))
    saved(folder / "old.bmp", RAMP)
    for name in ("a.txt", "b.txt", ".DS_Store", "empty.png"):
        (folder / name).write_text("" if name == "empty.png" else "text")
    (folder / "loop").symlink_to(tmp_path)
    (folder / "link.png").symlink_to("nowhere")
    os.mkfifo(folder / "pipe.png")
    sheet = list_images(tmp_path, {})
    scan(sheet, Cache(None, "files"))
    assert [row["path"] for _, row in sheet.rows] == ["cats/caf\ufffd.png", "cats/good.png"]
    assert by_cause((row.line, reason) for row, reason in sheet.rejected) == [
        "cats/a.txt: not a PNG, JPEG, TIFF or DICOM image. Likewise cats/b.txt",
        "cats/.DS_Store: hidden",
        "cats/cut.png: a damaged or unsupported PNG file",
        "cats/empty.png: it is empty",
        "cats/link.png: it cannot be read (No such file or directory)",
        "cats/loop: an unreadable folder, or a link to a folder that contains it",
        "cats/old.bmp: not a PNG, JPEG, TIFF or DICOM image; convert it to PNG",
        "cats/pipe.png: not a regular file",
        "cats/stack.tif: it has several frames; volumes and videos are not supported",
        "cats/strip.png: a side is shorter than 4 pixels, or than 1/20 of the other side",
    ]


def test_a_damaged_cache_is_replaced(tmp_path):
    (tmp_path / "cache").write_text("not a database" * 100)
    cache = Cache(tmp_path / "cache", "files")
    assert cache.load() == {}
    cache.add({"kept": b"one", "dropped": b"secret"})
    cache.retain({"kept"})
    assert cache.load() == {"kept": b"one"} and b"secret" not in (tmp_path / "cache").read_bytes()
