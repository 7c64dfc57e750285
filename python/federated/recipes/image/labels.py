"""The labels and patients of a site's images."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import copy
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from ..._read import Row
from ..._read.cache import Cache
from ..._read.images.intensity import Scale, draft_ranges
from ..._read.images.sheet import PATIENT_COLUMNS, ImageSheet, Picture, list_images, scan
from ..._read.parsing.classes import plain_class
from ..._read.parsing.numbers import is_missing
from ..._read.sheet import GROUP, MAP, text_of_cell
from ..._read.summary import by_cause
from ..._util.text import shell_words, short_list
from ...errors import FederatedError
from ..classifier.sample import LabelDraft, draft_labels

# Names of folders that divide a data set, and are no classes.
SPLIT = re.compile(
    r"(seg|data|images)?(train(ing)?|test(ing)?|val(id(ation)?)?|dev|eval(uation)?|h[eo]ldout|fold(?=\d)|split(?=\d))"
    r"(data|set|dataset|images|split)?\d*"
)
# Of one kind.
MAX_NOTES = 10
LAYOUT = "Put the images in a subfolder for each class, or give a table with the columns path and label"


def check_layout(sheet: ImageSheet, path: Path, labels: Collection[str] = ()) -> None:
    """Refuse a folder whose subfolders are not classes. The workload's `labels` are classes whatever their names."""
    if not path.is_dir():
        return
    names = {row["label"].casefold() for _, row in sheet.rows if "label" in row}
    if not names:
        raise FederatedError(f'the folder "{path}" has no subfolders with images. {LAYOUT}')
    known = {label.casefold() for label in labels}
    splits = sorted(name for name in names - known if SPLIT.fullmatch(re.sub(r"[\W_]", "", name)))
    is_mapped = any(key.startswith(MAP) for key in sheet.answers)
    # One such name can be a class, such as "train" among vehicles.
    if (len(splits) == len(names) or (len(splits) > 1 and not labels)) and not is_mapped:
        advice = "; give one of them" if "subfolder" in sheet.columns else f". {LAYOUT}"
        raise FederatedError(f'the subfolders of "{path}" are {", ".join(splits)}, which are not classes{advice}')


def read_sample(path: Path, options: Mapping[str, Any], answers: Mapping[str, str]) -> LabelDraft:
    """Draft the labels of a sample, and the range options that suit its images."""
    sheet = list_images(path, answers)
    check_layout(sheet, path)
    # The images of a table need not be at hand.
    sample = draft_labels(sheet, options)
    sheet.refuse_unused_answers()
    scan(sheet, Cache(None, "files"), Scale())
    if path.is_dir():
        sample = draft_labels(sheet, options)
        sample.notes += [f"Left out: {cause}" for cause in by_cause([(row.line, why) for row, why in sheet.rejected])]
    if len(sample.counts) < 2:
        raise FederatedError(f'"{path}" has images of fewer than two classes. {LAYOUT}')
    sample.ranges = draft_ranges(list(sheet.facts.values()))
    return sample


def label_notes(sheet: ImageSheet, labels: Mapping[int, int], names: Sequence[str]) -> Iterator[str]:
    """The images of each label, and what to do about unknown labels. `labels` has the known ones by line."""
    counts = Counter(labels.values())
    yield f"Images by label: {short_list([f'{name} {counts[index]:,}' for index, name in enumerate(names)], limit=40)}."
    cells = (text_of_cell(row.get(sheet.found["label"])).strip() for line, row in sheet.rows if line not in labels)
    for cell, count in Counter(filter(None, cells)).most_common(MAX_NOTES):
        (meant,) = get_close_matches(cell, names, 1) or ["LABEL"]
        option = shell_words("--map", f"label:{cell}={meant}")
        yield f'Images with the unknown label "{cell}": {count:,}. To use them, rename it or add {option}.'


def duplicate_notes(examples: Collection[tuple[Picture, int]]) -> Iterator[str]:
    copies: dict[Picture, list[tuple[str, int]]] = {}
    for picture, label in examples:
        copies.setdefault(picture, []).append((picture.name, label))
    if len(copies) < len(examples):
        yield f"Duplicates of another image: {len(examples) - len(copies):,}."
    conflicts = [files for files in copies.values() if len({label for _, label in files}) > 1]
    for files in conflicts[:MAX_NOTES]:
        yield f"Warning: the same image has different labels: {short_list([name for name, _ in files], limit=5)}."
    if len(conflicts) > MAX_NOTES:
        yield f"Other images with different labels: {len(conflicts) - MAX_NOTES:,}."


def add_dicom_patients(sheet: ImageSheet, patients: Mapping[int, str]) -> None:
    """As the column "patient", unless the site has its own."""
    if not patients or any(sheet.matches(name) for name in PATIENT_COLUMNS):
        return
    if len(set(patients.values())) == 1 and sheet.answers.get(GROUP) != "patient":
        sheet.notes.append("All DICOM files have the same PatientID, so it is not used to tell patients apart.")
        return
    sheet.columns.append("patient")
    for line, row in sheet.rows:
        row["patient"] = patients.get(line)
    sheet.notes.append("Patients are told apart by the PatientID of the DICOM files.")


def with_merged_patients(sheet: ImageSheet, column: str) -> ImageSheet:
    """Return a copy in which patients who share an image have one name, so that duplicates stay on one side.

    The sheet itself stays as it was read, because a session with record-level privacy makes its examples from it.
    """
    parents: dict[Any, Any] = {}

    def root(node: tuple[int, str]) -> tuple[int, str]:
        while parents.setdefault(node, node) != node:
            parents[node] = node = parents[parents[node]]
        return node

    # Patients sort before images, so the root of a group is a patient if it has one.
    for line, row in sheet.rows:
        if not is_missing(row.get(column)):
            patient = (0, plain_class(row[column]).casefold())
            first, second = sorted([root(patient), root((1, sheet.pictures[line].digest))])
            parents[second] = first
    merged = copy(sheet)
    merged.rows = []
    for line, row in sheet.rows:
        is_image_alone, name = root((1, sheet.pictures[line].digest))
        merged.rows.append(Row(line, row if is_image_alone else {**row, column: name}))
    return merged
