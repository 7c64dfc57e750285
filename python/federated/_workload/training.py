"""Parses a workload's `training`, and describes each revision of each built-in recipe without loading PyTorch.

Code outside recipes/ asks a descriptor instead of comparing names or revisions. Traits are never stored in `training`,
because a change there asks every site for new consent.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any

from ..errors import FederatedError
from .declaration import Declaration
from .migrate import migrated_options

# What the updates of a regression can also hold if it is adjusted for site.
ADJUSTED_CONTENTS = ("adjusted_sums", "residual_sums")
# The tensor for them. The prefix is torch.compile()'s, but belongs to the name in stored weights and must stay.
ADJUSTED_TENSOR = "_orig_mod._orig_mod.running_mean"
# Record-level sessions train this submodule of a chat model's output layer, if the workload has public examples.
CORRECTION = "federated_correction"
# With this among the terms of record-level privacy, such a workload has no correction, and sessions train its adapter.
TRAINS, ADAPTER = "trains", "adapter"


class Input(Enum):
    """Names what a model is given."""

    ROWS = auto()
    TEXTS = auto()
    IMAGES = auto()
    CONVERSATIONS = auto()


@dataclass(frozen=True, kw_only=True)
class Descriptor:
    """Holds the traits of one revision. The defaults are those of a custom recipe, or of a workload without one."""

    # The classes that train and that encode a table's rows, as MODULE:CLASS relative to recipes/.
    trainer: str = ""
    schema: str = ""
    input: Input | None = None
    # The trainer refuses this revision, whose network or split it lacks. The models still load, predict and export.
    is_closed: bool = False
    # The trainer's options that this revision does not have.
    absent_options: tuple[str, ...] = ()
    # The extra of the Python package that a site installs.
    extra: str = "recipes"
    # The consent screen's words for a model without a base, and for the unit of record-level privacy.
    model: str = "a small network"
    record: str = "row"
    # What updates hold besides weights, without and with record-level privacy. See client/round/disclosures.c.
    contents: tuple[str, ...] = ()
    private_contents: tuple[str, ...] = ()
    has_no_base: bool = False
    # The base of a new workload whose creator names none.
    default_base: str | None = None
    # The model file has a classifier's head, which only the recipe can load.
    has_head: bool = False
    # The model is fitted from sums over all rows, so bounds on small cells apply.
    is_exact: bool = False
    can_stay_unmerged: bool = False
    adapts_chat_template: bool = False
    # A question that names a file stands for the file's text.
    reads_documents: bool = False
    counts_missing_cells: bool = False
    # Each image is scaled by its own brightness, instead of all alike.
    scales_each_image: bool = False
    # The head's start is derived from its statistics whenever a model is loaded, so a revision keeps its formula.
    has_uncalibrated_start: bool = False
    takes_public_examples: bool = False
    takes_declaration: bool = False
    # The variant that a workload without a base gets.
    without_base: Descriptor | None = None
    # The trainer of a workload whose public examples have fixed the tokens of a correction.
    correcting_trainer: str = ""
    # The trainer of a workload with public examples whose record-level sessions train the adapter instead.
    private_adapter_trainer: str = ""

    @property
    def is_tabular(self) -> bool:
        return self.input is Input.ROWS

    @property
    def is_classifier(self) -> bool:
        return self.input in (Input.TEXTS, Input.IMAGES)

    @property
    def has_predictor(self) -> bool:
        return self.is_tabular or self.is_classifier

    @property
    def generates_text(self) -> bool:
        return self.input is Input.CONVERSATIONS

    @property
    def classifies_texts(self) -> bool:
        return self.input is Input.TEXTS

    @property
    def can_redact(self) -> bool:
        return self.generates_text or self.classifies_texts

    @property
    def uses_ngrams(self) -> bool:
        return self.input is Input.TEXTS and self.has_no_base


CHAT_1 = Descriptor(
    trainer=".chat.trainer:ChatTrainer", input=Input.CONVERSATIONS, record="conversation", can_stay_unmerged=True
)
CHAT_2 = replace(
    CHAT_1,
    default_base="ibm-granite/granite-4.0-350m",
    correcting_trainer=".chat.corrected:CorrectedChat",
    private_adapter_trainer=".chat.private_adapter:PrivateAdapterChat",
    adapts_chat_template=True,
    takes_public_examples=True,
    takes_declaration=True,
)

IMAGE_2 = Descriptor(
    trainer=".image:ImageClassifier",
    input=Input.IMAGES,
    has_head=True,
    contents=("class_means",),
)
IMAGE_1 = replace(
    IMAGE_2,
    absent_options=("multi_label", "pixel_range", "dicom_range"),
    scales_each_image=True,
    has_uncalibrated_start=True,
)

REGRESSION_1 = Descriptor(
    trainer=".regression.recipe:Regression",
    schema=".regression.design:Design",
    input=Input.ROWS,
    extra="table",
    model="a regression on all complete rows",
    contents=("hessian",),
    has_no_base=True,
    is_exact=True,
    counts_missing_cells=True,
)

TABLE_3 = Descriptor(
    trainer=".table.recipe:Tabular",
    schema=".table.schema:TableSchema",
    input=Input.ROWS,
    extra="table",
    private_contents=("calibration",),
    has_no_base=True,
    counts_missing_cells=True,
)
TABLE_2 = replace(TABLE_3, schema=".table.schema:Schema", is_closed=True, private_contents=())
TABLE_1 = replace(TABLE_2, schema=".table.schema:SchemaRevision1", counts_missing_cells=False)

TEXT_3 = Descriptor(
    trainer=".text:TextClassifier",
    input=Input.TEXTS,
    model="a linear model",
    contents=("class_means",),
    has_head=True,
    can_stay_unmerged=True,
    reads_documents=True,
    takes_public_examples=True,
)
TEXT_2 = replace(
    TEXT_3,
    absent_options=("multi_label", "target_modules"),
    has_uncalibrated_start=True,
    reads_documents=False,
    takes_public_examples=False,
)
TEXT_1 = replace(
    TEXT_3, is_closed=True, contents=(), has_head=False, reads_documents=False, takes_public_examples=False
)
NGRAMS_3 = replace(TEXT_3, trainer=".text:NgramClassifier", has_no_base=True, contents=())

# The revisions of each recipe, oldest first.
DESCRIPTORS = {
    "chat": (CHAT_1, CHAT_2),
    "image": (IMAGE_1, IMAGE_2),
    "regression": (REGRESSION_1,),
    "table": (TABLE_1, TABLE_2, TABLE_3),
    "text": (TEXT_1, TEXT_2, replace(TEXT_3, without_base=NGRAMS_3)),
}
RECIPE_CONTENTS = {
    name
    for known in DESCRIPTORS.values()
    for revision in known
    for one in (revision, revision.without_base or revision)
    for name in (*one.contents, *one.private_contents, *ADJUSTED_CONTENTS)
}


def descriptor_named(recipe: str, revision: int | None = None) -> Descriptor:
    """Return the descriptor of a revision. An unknown revision gets the newest, and is refused when it is loaded."""
    known = DESCRIPTORS.get(recipe, (Descriptor(),))
    return known[revision - 1] if revision and 1 <= revision <= len(known) else known[-1]


@dataclass(frozen=True)
class TrainingSpec:
    """Holds a workload's `training`. Public attributes and stored files keep it as JSON."""

    # Empty if the Islands bring their own trainer.
    recipe: str
    revision: int
    options: Mapping[str, Any]
    config: Mapping[str, Any]
    base: Mapping[str, Any]
    privacy: Mapping[str, Any]
    # The layers and the end token that suit the base, as resolved at creation. A workload may have none.
    adapter: Mapping[str, Any] | None = None
    # Whether a regression is also fitted with an intercept for each site.
    is_adjusted: bool = False
    # The file name, count and digest of the examples on which the first version was trained.
    public_examples: Mapping[str, Any] | None = None
    # The kind of a declared answer and the order of its keys.
    answer: Mapping[str, Any] | None = None

    @classmethod
    def parse(cls, training: Mapping[str, Any] | None) -> TrainingSpec:
        given = training or {}
        parts: dict[str, Any] = {key: given.get(key) or {} for key in ("options", "config", "base", "privacy")}
        if given.get("recipe") in DESCRIPTORS:
            parts["options"] = migrated_options(parts["options"])
        parts |= {"adapter": given.get("adapter"), "is_adjusted": bool(given.get("adjusted"))}
        parts |= {key: given.get(key) for key in ("public_examples", "answer")}
        return cls(given.get("recipe") or "", given.get("recipe_revision", 1), **parts)

    @property
    def is_custom(self) -> bool:
        return ":" in self.recipe

    @property
    def descriptor(self) -> Descriptor:
        found = descriptor_named(self.recipe, self.revision)
        return found if self.base else found.without_base or found

    def check_revision(self) -> None:
        """Raise if a saved model has a revision of a built-in recipe that this package does not know."""
        newest = len(DESCRIPTORS.get(self.recipe, ()))
        if 0 < newest < self.revision:
            raise FederatedError(
                f'the model needs revision {self.revision} of the recipe "{self.recipe}", but revision {newest} is'
                " installed: update fed"
            )

    @property
    def closed_reason(self) -> str | None:
        """Return why the workload cannot be trained and how to go on, or None if it can be trained."""
        if not self.descriptor.is_closed:
            return None
        return (
            f'revision {self.revision} of the recipe "{self.recipe}" can no longer be trained, so this workload is'
            ' closed: to go on, create a new workload with "fed workload create" and invite the sites to it'
        )

    @property
    def declaration(self) -> Declaration | None:
        return Declaration.parse(self.options, self.answer) if self.descriptor.takes_declaration else None

    @property
    def correction_tokens(self) -> int:
        """Count the tokens whose logits record-level sessions correct. With 0, they train what other sessions do."""
        return (self.public_examples or {}).get("tokens", 0) if self.descriptor.correcting_trainer else 0

    @property
    def has_private_adapter(self) -> bool:
        return bool(self.descriptor.private_adapter_trainer) and self.privacy.get(TRAINS) == ADAPTER

    @property
    def trainer(self) -> str:
        if self.has_private_adapter:
            return self.descriptor.private_adapter_trainer
        return self.descriptor.correcting_trainer if self.correction_tokens else self.descriptor.trainer

    @property
    def leaves_privacy_to_sessions(self) -> bool:
        """Return whether a session can choose record-level privacy. A custom recipe may mix its rows in any way."""
        return not (self.privacy or self.is_custom or self.descriptor.is_exact)

    @property
    def privacy_unit(self) -> str:
        """Return the unit of record-level privacy, whether the workload or a session turns it on."""
        return str(self.privacy.get("unit") or ("person" if self.options.get("group") else "row"))

    @property
    def contents(self) -> tuple[str, ...]:
        """Return what an update can hold besides weights."""
        usual = self.descriptor.private_contents if self.privacy else self.descriptor.contents
        return usual + ADJUSTED_CONTENTS * self.is_adjusted


def descriptor_of(training: Mapping[str, Any] | None) -> Descriptor:
    return TrainingSpec.parse(training).descriptor
