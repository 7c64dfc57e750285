"""Reads a folder of images, or a table of image paths, as a sheet with one row per file."""

from __future__ import annotations

import hashlib
import json
import os
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from PIL import Image

from ..._util.progress import tracked
from ...errors import FederatedError
from ..cache import Cache
from ..file_sheet import FILE_COLUMNS, FileSheet
from ..parsing.classes import LABEL_COLUMNS, plain_class
from ..reader import read
from ..sheet import Row, Sheet
from .checks import image_warnings, why_no_example
from .intensity import Facts, Scale
from .pixels import Unusable, decode, format_of, is_named_image

PATH_COLUMNS = (*FILE_COLUMNS, "image", "image path")
PATIENT_COLUMNS = ("patient", "patient id", "patientid", "subject", "subject id")
COLUMNS = (*PATH_COLUMNS, *LABEL_COLUMNS)


@dataclass(frozen=True)
class Picture:
    """An image that is loaded from disk on demand. Pictures with the same pixels are equal, regardless of file."""

    digest: str
    path: Path = field(compare=False, repr=False)
    name: str = field(compare=False, repr=False)
    scale: Scale | None = field(default=None, compare=False, repr=False)

    def open(self) -> Image.Image:
        """Decode the image. Raise Unusable if the file has changed since it was scanned."""
        image = decode(self.path, self.scale).image
        if pixel_digest(image) != self.digest:
            raise Unusable("it has changed")
        return image


@dataclass
class ImageSheet(FileSheet):
    """A sheet with each row's file in `paths`. scan() fills `pictures`, and rejects rows without a usable image."""

    pictures: dict[int, Picture] = field(default_factory=dict)
    facts: dict[int, Facts] = field(default_factory=dict)


def list_images(path: Path, answers: Mapping[str, str]) -> ImageSheet:
    """List the images of a folder or a table without opening them."""
    if path.is_dir():
        return ImageSheet.of_folder(path, answers, "images")
    if is_image(path):
        raise FederatedError(f'"{path}" is a single image; give a folder of images, or a table of their paths')
    return of_table(read(path, COLUMNS, answers), path.parent)


def images_to_classify(path: Path, answers: Mapping[str, str]) -> ImageSheet:
    """List the images for prediction. A single image is allowed, and subfolder names are not labels."""
    if is_image(path):
        return of_table(Sheet(["path"], [Row(1, {"path": str(path)})], answers), Path())
    sheet = list_images(path, answers)
    return replace(sheet, columns=["path"]) if path.is_dir() else sheet


def is_image(path: Path) -> bool:
    """Return whether the path is an image file, even if its format or size is unsupported."""
    try:
        return bool(format_of(path, Scale()))
    except Unusable:
        return path.is_file() and is_named_image(path)


def of_table(table: Sheet, folder: Path) -> ImageSheet:
    """List the images that a table names, resolving relative paths against `folder`."""
    column = table.need("path", "the paths of the images", *PATH_COLUMNS)
    return ImageSheet.of_table(table, column, folder)


def scan(sheet: ImageSheet, cache: Cache, scale: Scale | None = None) -> dict[int, str]:
    """Decode each uncached file, one at a time. Return a patient pseudonym for each line whose file has an ID."""
    cached, patients = cache.load(), {}
    seen: dict[str, str] = {}
    listings: dict[Path, dict[str, str]] = {}
    for row in tracked(sheet.rows, "reading images"):
        path = sheet.paths[row.line]
        try:
            key = file_digest(path, scale) + (json.dumps(scale) if scale else "")
            seen[key] = cached.get(key) or seen.get(key) or describe(path, scale)
        except Unusable as problem:
            sheet.rejected.append((row, f"{problem}{near_match(path, listings)}"))
            continue
        digest, patient, *observed = seen[key].split(" ", 2)
        name, facts = getattr(row.line, "name", path.name), Facts(**json.loads(observed[0])) if scale else Facts()
        if scale and sheet.is_folder and (reason := why_no_example(name, facts)):
            sheet.rejected.append((row, reason))
            continue
        sheet.pictures[row.line], sheet.facts[row.line] = Picture(digest, path, name, scale), facts
        if patient:
            patients[row.line] = patient
    cache.add({key: value for key, value in seen.items() if key not in cached})
    cache.retain(seen)
    sheet.rows = [row for row in sheet.rows if row.line in sheet.pictures]
    sheet.notes += image_warnings([(sheet.pictures[line].name, facts) for line, facts in sheet.facts.items()])
    content = [[values, sheet.pictures[line].digest, patients.get(line)] for line, values in sheet.rows]
    sheet.digest = hashlib.sha256(json.dumps(content, default=str).encode()).hexdigest()
    return patients


def near_match(path: Path, listings: dict[Path, dict[str, str]]) -> str:
    """Return a hint if a missing file exists under a similar name. `listings` caches the names in each folder."""

    def plain(name: str) -> str:
        return unicodedata.normalize("NFC", name).casefold()

    with suppress(OSError, ValueError):
        if not os.path.lexists(path):
            if path.parent not in listings:
                files = sorted(path.parent.iterdir())
                listings[path.parent] = {plain(name): file.name for file in files for name in (file.stem, file.name)}
            if found := listings[path.parent].get(plain(path.name)):
                return f'; the file "{found}" differs only in its extension, case or Unicode form'
    return ""


def describe(path: Path, scale: Scale | None) -> str:
    image, facts, patient = decode(path, scale)
    # Normalize the ID in the same way as the cells of a group column.
    patient = plain_class(patient).casefold()
    pseudonym = patient and hashlib.sha256(patient.encode(errors="replace")).hexdigest()[:16]
    return f"{pixel_digest(image)} {pseudonym}" + (f" {json.dumps(vars(facts))}" if scale else "")


def pixel_digest(image: Image.Image) -> str:
    return hashlib.sha256(f"{image.size}".encode() + image.tobytes()).hexdigest()


def file_digest(path: Path, scale: Scale | None) -> str:
    """Return the file's SHA-256. Raise Unusable for an unsupported or oversized file without reading all of it."""
    format_of(path, scale)
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
