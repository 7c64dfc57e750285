"""Images keep their brightness, and by-products of imaging are not examples."""

import struct
import zlib

import numpy as np
import pydicom
import pytest
from PIL import Image
from test_image import LABELS, base, recipe_on, scans, trained  # noqa: F401
from test_image_files import RAMP, SAMPLES, edited, item, saved
from test_text import exported

import federated
from federated import FederatedError
from federated._read.cache import Cache
from federated._read.images.intensity import Scale, covering_range
from federated._read.images.pixels import decode
from federated._read.images.sheet import list_images, scan
from federated._site import dataset
from federated._use.training_file import write_training
from federated.recipes import new_training, recipe_of
from federated.recipes.image.labels import read_sample

NOISE = np.random.default_rng(0).random((40, 16, 16))
STORED = pydicom.dcmread(SAMPLES / "CT_small.dcm").pixel_array


def shown(path, **ranges):
    return np.asarray(decode(path, Scale(**ranges)).image).astype(int)


def scanned(path, **ranges):
    sheet = list_images(path, {})
    scan(sheet, Cache(None, "files"), Scale(**ranges))
    return {row.line.name: reason for row, reason in sheet.rejected}, " ".join(sheet.notes)


def place(folder, name):
    (folder / name).parent.mkdir(parents=True, exist_ok=True)
    return folder / name


@pytest.fixture
def camera(tmp_path):
    """Write 12-bit images whose two classes differ only in brightness, by a factor of 4."""
    for number, values in enumerate(NOISE):
        pixels = ((0.5 + values / 2) * (1000, 4000)[number % 2]).astype(np.uint16)
        saved(place(tmp_path, f"camera/{LABELS[number % 2]}/{number}.png"), pixels)
    return tmp_path / "camera"


def test_the_drafted_range_reaches_training_and_the_saved_model(base, camera, tmp_path):  # noqa: F811
    ranges = read_sample(camera, {}, {}).ranges
    assert ranges == {"pixel_range": [0, 4095]}
    recipe = recipe_on(base, **ranges)
    sheet, data = dataset.load(recipe, camera, {})
    assert not sheet.notes
    write_training(folder := exported(recipe, trained(recipe, data), tmp_path, "merged"), recipe.training)
    rows = federated.load(folder).predict(camera)
    assert [row["label"] for row in rows] == [row["path"].partition("/")[0] for row in rows]


def test_revision_1_keeps_its_pixels_and_files_even_with_a_shared_cache(base, camera, tmp_path):  # noqa: F811
    def brightest(recipe):
        recipe.cache_file = tmp_path / "cache"
        sheet = dataset.load(recipe, camera, {})[0]
        return np.max(sheet.pictures[1].open()), len(sheet.pictures)

    saved(camera / "green/a.bmp", RAMP)
    assert brightest(recipe_of({**recipe_on(base).training, "recipe_revision": 1})) == (249, 40)
    assert brightest(recipe_on(base, pixel_range=["0", "4095"])) == (62, 41)
    assert brightest(recipe_on(base)) == (4, 41)
    with pytest.raises(FederatedError, match=r"all images look the same.*pixel_range=0,4095"):
        (camera / "green/a.bmp").unlink()
        brightest(recipe_on(base, pixel_range=[0, 255]))


def test_a_wrong_range_is_pointed_out(camera):
    notes = scanned(camera)[1]
    assert "nearly flat: blue/0.png" in notes and "and 30 more" in notes and "pixel_range=0,4095" in notes
    assert "outside the workload's range: green/1.png" in scanned(camera, pixel_range=(0, 3000))[1]


@pytest.mark.parametrize("given", [12, "12", [1], [2, 1], [0, "inf"], ["a", "b"], None])
def test_invalid_ranges_are_refused(given):
    with pytest.raises(FederatedError, match="must be two increasing numbers"):
        new_training("image", labels=LABELS, pixel_range=given)


def test_drafted_ranges_ignore_hot_pixels_and_offsets(camera):
    pixels = np.full((64, 64), 900, np.uint16)
    pixels[0, 0] = 65535
    saved(camera / "blue/hot.png", pixels)
    assert read_sample(camera, {}, {}).ranges == {"pixel_range": [0, 4095]}
    assert covering_range([(31744.0, 34100.0)]) == [31000, 35000]
    assert covering_range([(0.1, 0.9)]) == [0, 1] and covering_range([(-0.25, 0.21)]) == [-0.3, 0.3]


@pytest.mark.parametrize("kind", ["png", "tiff", "deflated tiff"])
def test_colour_keeps_its_low_bits(kind, tmp_path):
    pixels = (1023 * NOISE[:3].T).astype(">u2")
    if kind == "png":
        rows = zlib.compress(b"".join(b"\0" + row.tobytes() for row in pixels))
        chunks = [b"IHDR" + struct.pack(">IIBBxxx", 16, 16, 16, 2), b"IDAT" + rows, b"IEND"]
        framed = (struct.pack(f">I{len(one)}sI", len(one) - 4, one, zlib.crc32(one)) for one in chunks)
        content = b"\x89PNG\r\n\x1a\n" + b"".join(framed)
    else:
        body, compression = (pixels.tobytes(), 1) if kind == "tiff" else (zlib.compress(pixels.tobytes()), 8)
        tags = {256: 16, 257: 16, 258: 16, 259: compression, 262: 2, 273: 122, 277: 3, 278: 16, 279: len(body)}
        entries = b"".join(struct.pack(">HHIHxx", tag, 3, 1, value) for tag, value in tags.items())
        content = b"MM\0*" + struct.pack(">IH", 8, len(tags)) + entries + bytes(4) + body
    (tmp_path / "a").write_bytes(content)
    assert abs(shown(tmp_path / "a", pixel_range=(0, 1023)) - pixels / 1023 * 255).max() <= 0.51


def test_formats_are_recognized_without_their_extensions(tmp_path):
    for kind in ("BMP", "WEBP"):
        assert (shown(saved(tmp_path / "a.jpg", RAMP, format=kind, lossless=True))[..., 0] == RAMP).all()
    content = (SAMPLES / "MR_small.dcm").read_bytes()
    for start in (132, content.index(b"\x08\0\x08\0CS")):
        (tmp_path / "IM1").write_bytes(content[start:])
        assert (shown(tmp_path / "IM1") == shown(SAMPLES / "MR_small.dcm")).all()


def test_the_scale_of_dicom(tmp_path):
    window, missing = {"WindowCenter": 40, "WindowWidth": 400}, {"WindowCenter": -5000, "WindowWidth": 400}
    table = item(LUTDescriptor=[400, 0, 16], LUTData=np.linspace(0, 4095, 400).astype("<u2").tobytes())
    for attributes, fixed, expected in [
        (window, None, (-160, 240)),
        (window, (-1000, 200), (-1000, 200)),
        ({}, None, (-1024, 3071)),
        ({"Modality": "CR", "BitsStored": 14, "PixelRepresentation": 0}, None, (-1024, 15359)),
        ({"VOILUTSequence": table}, None, (0, 399)),
        (missing, None, (-1024, 3071)),
    ]:
        pixels = shown(edited(place(tmp_path, "a/1"), **attributes), dicom_range=fixed)[..., 0]
        assert abs(pixels - np.interp(STORED - 1024, expected, [0, 255])).max() <= 1.5, attributes
    assert "window misses their values, and is ignored: a/1." in scanned(tmp_path)[1]
    edited(place(tmp_path, "b/1"), **window)
    assert read_sample(tmp_path, {}, {}).ranges == {"dicom_range": [-160, 240]}
    edited(tmp_path / "b/1", **window, Modality="MR")
    assert read_sample(tmp_path, {}, {}).ranges == {}


@pytest.mark.parametrize("padding", [-32768, 30000])
def test_padding_is_black_and_takes_no_levels(padding, tmp_path):
    pixels = STORED.copy()
    pixels[:9] = padding
    image = shown(edited(tmp_path / "a", Modality="MR", PixelData=pixels.tobytes(), PixelPaddingValue=padding))
    assert image[:9].max() == 0 and np.ptp(image[9:]) == 255
    assert "scaled by their own range" in scanned(tmp_path)[1]


def test_by_products_are_left_out(tmp_path):
    masks, thumbnails = ["a/1_mask.png", "a/GroundTruth/1.jpg", "masks/1.png"], ["a/@eaDir/1.png", "a/1_thumb.png"]
    for name in [*masks, "a/drawing.png", "no_mask/drawing.png"]:
        saved(place(tmp_path, name), RAMP > 127)
    for name in [*thumbnails, "a/face_mask.png", "thumbs_up/thumb1.png"]:
        saved(place(tmp_path, name), RAMP)
    edited(tmp_path / "a/dose", SeriesDescription="Dose Report")
    edited(tmp_path / "a/scout", ImageType=["ORIGINAL", "PRIMARY", "LOCALIZER"])
    edited(tmp_path / "a/scan", SeriesDescription="Low dose chest", BurnedInAnnotation="YES")
    reasons, notes = scanned(tmp_path)
    assert {name: reason.partition(";")[0] for name, reason in reasons.items()} == {
        **dict.fromkeys(masks, "a segmentation mask"),
        **dict.fromkeys(thumbnails, "a thumbnail"),
        "a/dose": "a dose report",
        "a/scout": "a localizer",
    }
    sample = read_sample(tmp_path, {}, {})
    assert "burned-in text" in notes and list(sample.counts) == ["a", "no_mask", "thumbs_up"]
    assert any(note.startswith("Left out") and "a/1_mask.png" in note for note in sample.notes)
    (tmp_path / "list.csv").write_text("path,label\na/1_mask.png,a\na/Drawing,a\n")
    (reason,) = scanned(tmp_path / "list.csv")[0].values()
    assert 'the file "drawing.png" differs only' in reason


@pytest.mark.parametrize(
    "names", [("Training Data", "Testing Data"), ("train", "hold-out", "extra"), ("fold1", "fold2")]
)
def test_splits_are_not_labels(names, tmp_path):
    for name in (*(f"split/{name}/a" for name in names), "vehicles/train", "vehicles/bus"):
        Image.fromarray(RAMP).save(place(tmp_path, f"{name}/1.png"))
    with pytest.raises(FederatedError, match="which are not classes; give one of them"):
        read_sample(tmp_path / "split", {}, {})
    assert read_sample(tmp_path / "vehicles", {}, {}).counts == {"bus": 1, "train": 1}


def test_a_placeholder_for_most_patients_is_pointed_out(base, tmp_path):  # noqa: F811
    for number in range(12):
        patient = "ANONYMOUS" if number > 1 else f"P{number}"
        edited(place(tmp_path, f"red/{number}"), "MR_small.dcm", PatientID=patient, WindowWidth=900 + number)
    assert "Warning: 10 of 12 images have the same patient" in dataset.load(recipe_on(base), tmp_path, {})[1].note
