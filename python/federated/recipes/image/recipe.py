"""The recipe `image`."""

from __future__ import annotations

import hashlib
import json
import math
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Any, ClassVar

import torch
from PIL import Image
from torch import Tensor
from transformers import AutoModelForImageClassification

from ..._bases.loading import load, load_image_processor
from ..._read import Sheet
from ..._read.cache import Cache
from ..._read.copies import NO_FILE, restrict_copy
from ..._read.images.intensity import RANGE_OPTIONS, Scale, parse_range
from ..._read.images.pixels import Unusable
from ..._read.images.sheet import COLUMNS, PATIENT_COLUMNS, ImageSheet, Picture, list_images, scan
from ..._read.sheet import GROUP, WARNING, FileLine
from ..._read.split import Examples
from ..._read.summary import NAMED_FILES
from ..._util.text import one_line, print_wrapped
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ..classifier import Classifier, Network
from ..classifier.centring import CentredHead
from ..classifier.head import LOGIT_SCALE, Head
from .contact_sheet import as_seen, contact_sheet
from .encoder import check_encoder, embedding_norm, is_last_layer
from .labels import add_dicom_patients, check_layout, duplicate_notes, label_notes, with_merged_patients

FEW_HELD_OUT = 10
# Embeddings of similar images vary in few directions, so even a few images say much about their covariance.
MAX_SHRINKAGE = 0.5


class ImageClassifier(Classifier):
    """A head on the embeddings of an image encoder."""

    columns = COLUMNS
    recipe_revision = 2
    options: ClassVar[Mapping[str, Any]] = {
        "labels": None,
        "rank": 0,
        "positive": "",
        "group": "",
        "scale": 0.0,
        "multi_label": False,
        **dict.fromkeys(RANGE_OPTIONS, ()),
    }
    # The noisy estimate of the embeddings' spread is too high rather than too low, which makes gradients smaller.
    private_training: ClassVar[Mapping[str, float]] = {**Classifier.private_training, "clip_norm": LOGIT_SCALE / 2}
    _needs_centre = True

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        ranges = {name: list(parse_range(name, options[name]) or ()) for name in RANGE_OPTIONS if name in options}
        return super().stored_options(options) | ranges

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        if type(scale := self.given["scale"]) not in (int, float) or not 0 <= scale < math.inf:
            raise FederatedError(f'option "scale" is {scale!r:.80}, but must be a positive number')
        self.pixel_scale = pixel_scale(self.spec)

    def resolved_options(self) -> dict[str, Any]:
        return {"scale": self.scale}

    @cached_property
    def scale(self) -> float:
        """Divides the embeddings."""
        return float(self.given["scale"] or embedding_norm(self.load_classifier(True), self.preprocessor))

    @cached_property
    def preprocessor(self) -> Any:
        return load_image_processor(self.folder)

    def load_classifier(self, for_export: bool) -> Any:
        config = self.labelled_config()
        if hasattr(config, "drop_path_rate"):
            config.drop_path_rate = 0.0
        kind = AutoModelForImageClassification
        options: dict[str, Any] = {"config": config, "ignore_mismatched_sizes": True, "may_lack": is_last_layer}
        classifier = load(kind, self.folder, **options) if for_export else self.load_base(kind, True, **options)
        check_encoder(classifier, self.given["rank"])
        return classifier

    def network(self, for_export: bool) -> Network:
        usual = partial(Head, max_shrinkage=MAX_SHRINKAGE, statistics=self.statistics)
        head = CentredHead if self.spec.privacy else usual
        return Network(self.load_classifier(for_export), 0.0, self.scale, ["classifier"], head, self.given["rank"])

    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        sheet = list_images(path, answers)
        check_layout(sheet, path, self.class_names)
        add_dicom_patients(sheet, scan(sheet, Cache(self.cache_file, "files"), self.pixel_scale))
        if len(sheet.pictures) > 1 and len(set(sheet.pictures.values())) == 1 and self.pixel_scale:
            raise FederatedError(" ".join(["all images look the same to the model.", *map(one_line, sheet.notes)]))
        return sheet

    def examples(self, sheet: Sheet) -> Examples:
        assert isinstance(sheet, ImageSheet)
        found, left_out = self.labelled(sheet, sheet.pictures)
        labels = {line: label for line, (_, label) in found.items()}
        notes = [] if self.is_multi_label else list(label_notes(sheet, labels, self.class_names))
        notes += duplicate_notes(found.values())
        if self.privacy and not self.protects_persons:
            # Each copy would add to the image's epsilon. One with another label or patient must not replace it.
            column = self.group_column(sheet)
            keys = {line: (found[line], column and row.get(column)) for line, row in sheet.rows if line in found}
            first = {key: line for line, key in reversed(keys.items())}
            left_out |= {line: "a duplicate" for line, key in keys.items() if first[key] != line}
            found = {line: example for line, example in found.items() if line not in left_out}
        # Under record-level privacy no example may change sides because of another one.
        if not self.privacy and (column := self.group_column(sheet)):
            sheet = with_merged_patients(sheet, column)
        # The salt is hashed with each key, and the stored splits of images have "" in place of None.
        self.split_salt = self.split_salt or ""
        examples = self.hold_out(sheet, found, left_out)
        self.restore_embeddings(picture for picture, _ in found.values())
        notes += self.advice(sheet, examples)
        # The creator's labels must not begin a line of their own.
        examples.notes = list(map(one_line, notes))
        return examples

    def advice(self, sheet: Sheet, examples: Examples) -> Iterator[str]:
        if (
            any("subfolder" in row for _, row in sheet.rows)
            and GROUP not in sheet.answers
            and not self.protects_persons
        ):
            yield "If the folders inside each class are patients, add --group subfolder."
        sizes = Counter([*examples.groups, *examples.held_out_groups])
        if 2 * (largest := max(sizes.values(), default=0)) > sizes.total():
            yield (
                f"{WARNING}{largest:,} of {sizes.total():,} images have the same patient or pixels, and stay on one"
                " side of the split. If an anonymiser has replaced the IDs, list the true ones in a table of paths"
                + ("." if self.protects_persons else ", or add --group none.")
            )
        if len(examples.held_out) < FEW_HELD_OUT:
            yield f"Held-out images: only {len(examples.held_out)}, so this site's metrics will say little."
        yield "Images, file names and metadata are not sent. With --dry-run, a contact sheet shows what the model sees."

    def group_column(self, sheet: Sheet) -> str | None:
        column = super().group_column(sheet)
        return column if column or GROUP in sheet.answers else sheet.find(GROUP, *PATIENT_COLUMNS)

    @cached_property
    def encoder_digest(self) -> str:
        return hashlib.sha256(json.dumps([self.training["base"], self.scale], sort_keys=True).encode()).hexdigest()[:16]

    def cache_key(self, picture: Picture) -> str:
        return f"{self.encoder_digest} {picture.digest}"

    def restore_embeddings(self, pictures: Iterable[Picture]) -> None:
        """Those of other images leave the memory and the disk."""
        by_key, cache = {self.cache_key(picture): picture for picture in pictures}, Cache(self.cache_file, "embeddings")
        cache.retain(by_key)
        self.embeddings = {one: self.embeddings[one] for one in by_key.values() if one in self.embeddings}
        saved = cache.load()
        # The consent screen has computed some before the site had a cache.
        self.save_embeddings(
            {one: vector for one, vector in self.embeddings.items() if self.cache_key(one) not in saved}
        )
        for key, vector in saved.items():
            if key in by_key and by_key[key] not in self.embeddings:
                self.embeddings[by_key[key]] = torch.frombuffer(bytearray(vector), dtype=torch.float32).to(self.device)

    def save_embeddings(self, embeddings: Mapping[Any, Tensor]) -> None:
        vectors = {self.cache_key(picture): vector.cpu().numpy().tobytes() for picture, vector in embeddings.items()}
        Cache(self.cache_file, "embeddings").add(vectors)

    def encode(self, inputs: Sequence[Picture]) -> Mapping[str, Tensor]:
        return {"pixel_values": pixel_values(self.preprocessor, inputs).to(self.device)}

    def input_length(self, given: Picture) -> int:
        """The patches of a usual vision transformer."""
        return 256

    def show(self, example: Any) -> str:
        width, height = as_seen(self.preprocessor, opened(example[0])).size
        return f"{example[0].name}, as {width} x {height} pixels  →  {self.label(example)}"

    def preview(self, examples: Examples, name: str) -> Iterator[str]:
        if len(files := [line for line in examples.left_out if isinstance(line, FileLine)]) > NAMED_FILES:
            yield "All files that are left out:"
            yield from (f"    {line.name}: {examples.left_out[line]}" for line in files)
        by_label: dict[str, list[Picture]] = {}
        for example in sorted([*examples.trained, *examples.held_out], key=lambda example: example[1]):
            for label in self.label_names(example) or ["none"]:
                by_label.setdefault(label, []).append(example[0])
        sheet = contact_sheet(by_label, lambda picture: as_seen(self.preprocessor, opened(picture)))
        path = Path(f"{name}-contact-sheet.png").absolute()
        try:
            restrict_copy(path, [NO_FILE])
            sheet.save(path, "PNG")
        except OSError as error:
            yield f"The contact sheet {path} cannot be written ({error.strerror}); run this in another folder."
        else:
            yield f"The contact sheet {path} shows images as the model will see them. It is not sent."


def pixel_scale(spec: TrainingSpec) -> Scale | None:
    """Return the scale that all images of a workload share, or None if each image is scaled by itself."""
    if spec.descriptor.scales_each_image:
        return None
    return Scale(*(parse_range(name, spec.options.get(name, ())) for name in RANGE_OPTIONS))


def pixel_values(processor: Any, pictures: Sequence[Picture]) -> Tensor:
    """Only one image at a time has its full size."""
    return torch.cat([processor(opened(picture), return_tensors="pt")["pixel_values"] for picture in pictures])


def opened(picture: Picture) -> Image.Image:
    try:
        return picture.open()
    except Unusable as problem:
        # The error of a task is sent to the coordinator, so it must not name the file.
        print_wrapped(one_line(f"fed: {picture.name}: {problem}"), file=sys.stderr, flush=True)
        raise FederatedError("an image was changed or removed after the data were read") from None
