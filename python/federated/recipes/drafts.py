"""Drafts the options of a built-in recipe from a sample. The commands add the questions and the screens."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._read.sheet import NO_GROUP
from .._util.text import shell_words
from .._workload.training import Input, descriptor_named
from ..errors import FederatedError
from . import describe, new_training, recipe_class, recipe_of

if TYPE_CHECKING:
    from .chat.draft import TaskDraft
    from .chat.schema_draft import SchemaOffer
    from .classifier.sample import LabelDraft
    from .table.draft import Draft

# With epsilon, the name of a rarer label could reveal one example.
MIN_PRIVATE_LABEL_COUNT = 10
UNPROTECTED = (
    "Warning: epsilon does not protect the sample, and everybody who gets the model can read what was drafted from it."
    " Use public or made-up data."
)


@dataclass(frozen=True)
class DraftSample:
    """Holds a sample's path, and what its owner has said about it."""

    path: Path
    # The answers to questions about the file. A command adds those that it asks for.
    answers: dict[str, str] = field(default_factory=dict)
    ignored: Sequence[str] = ()
    # The names of the columns, if the file has no header.
    names: Sequence[str] = ()
    # The replacements and the codes for a missing value, by column.
    maps: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    missing: Mapping[str, Sequence[str]] = field(default_factory=dict)


@dataclass(frozen=True)
class Drafter:
    """Drafts a workload from a sample. Each method raises Question if the sample needs another answer."""

    recipe: str
    sample: DraftSample
    base: str | None = None
    revision: str | None = None
    has_epsilon: bool = False

    def columns(self, options: Mapping[str, Any]) -> Draft:
        from .regression.draft import draft as regression_draft
        from .table.draft import Wishes, draft

        sample, target = self.sample, str(options["target"])
        # Without either, the draft looks for a column of persons.
        group = (str(options["group"]) or NO_GROUP) if "group" in options else ""
        wishes = Wishes(target, sample.names, group, sample.maps, sample.missing, sample.ignored, self.has_epsilon)
        if descriptor_named(self.recipe).is_exact:
            return regression_draft(sample.path, wishes, options, sample.answers)
        result = draft(sample.path, wishes, sample.answers)
        result.options |= {name: value for name, value in options.items() if name not in ("target", "group")}
        return result

    def task(self, options: Mapping[str, Any]) -> TaskDraft:
        # This raises an error that says what to install if a library is missing.
        recipe_class(self.recipe)
        from .chat.draft import draft

        sample = self.sample
        return draft(sample.path, options, sample.ignored, self.described_base(), sample.answers, self.has_epsilon)

    def schema(self, options: Mapping[str, Any], kinds: Sequence[str]) -> SchemaOffer | None:
        """Return a schema for the task's answers, or None if they are of none of these kinds."""
        recipe_class(self.recipe)
        from .chat.draft import offered_schema

        sample = self.sample
        offer = offered_schema(sample.path, options, sample.ignored, self.described_base(), sample.answers, kinds)
        if offer and self.has_epsilon:
            offer.notes.append("Epsilon does not protect the keys and values that a schema lists.")
        return offer

    def described_base(self) -> dict[str, Any]:
        assert self.base is not None, "only a recipe that has a base asks for it"
        return describe(self.base, self.revision)

    def labels(self, options: Mapping[str, Any]) -> LabelDraft:
        recipe_class(self.recipe)
        if descriptor_named(self.recipe).input is Input.TEXTS:
            return self.text_labels(options)
        from .image.labels import read_sample

        return read_sample(self.sample.path, options, self.sample.answers)

    def text_labels(self, options: Mapping[str, Any]) -> LabelDraft:
        """Read the labels, and add a note on how much of the texts the model will read."""
        from .text.texts import length_note, read_sample

        labels, texts = read_sample(self.sample.path, options, self.sample.answers)
        if self.base is None:
            labels.notes.append("Without --base, the model reads whole texts as counts of words and word pairs.")
        else:
            training = new_training("text", **options, labels=list(labels.counts))
            recipe: Any = recipe_of({**training, "base": self.described_base()})
            labels.notes.append(length_note(recipe.tokenizer, texts, recipe.tokenizer.model_max_length))
        return labels

    def label_options(self, labels: LabelDraft, options: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Return a classifier's options with the drafted ones, and a note if some labels are left out."""
        names, notes = list(labels.counts), []
        common = [name for name in names if labels.counts[name] >= MIN_PRIVATE_LABEL_COUNT]
        if self.has_epsilon and 1 < len(common) < len(names):
            names = common
            notes.append(
                f"Labels with fewer than {MIN_PRIVATE_LABEL_COUNT} {self.recipe}s are left out."
                " To keep them, use --option labels instead of --like."
            )
        multi_label = {"multi_label": True} if labels.is_multi_label else {}
        group = {"group": labels.group} if labels.group else {}
        return {**labels.ranges, **group, **options, **multi_label, "labels": names}, notes

    def complete(self, options: Mapping[str, Any]) -> Drafted:
        """Draft whatever the recipe needs, for a caller that shows no screen for review."""
        descriptor = descriptor_named(self.recipe)
        if not descriptor.trainer:
            raise FederatedError(f'a sample works only with the built-in recipes, not with "{self.recipe}"')
        if given := sorted(options.keys() & {"columns", "labels"}):
            raise FederatedError(f'a sample cannot be used with the option "{given[0]}", because both define them')
        if descriptor.is_classifier:
            labels = self.labels(options)
            drafted, notes = self.label_options(labels, options)
            return Drafted(drafted, [*filter(None, labels.notes), *notes])
        if "target" not in options:
            raise FederatedError('a sample needs the option "target", which names the column to predict')
        if descriptor.is_tabular:
            refuse_guessed_event(columns := self.columns(options))
            return Drafted(columns.options, columns.notes)
        task = self.task(options)
        return Drafted(task.options, task.notes, task.answer)


def refuse_guessed_event(draft: Draft) -> None:
    """Stop a regression whose event nobody has chosen. The wrong one would invert every ratio."""
    if draft.doubt:
        choices = " or ".join(map(shell_words, draft.doubt.choices))
        raise FederatedError(f"{draft.doubt.text} The sample does not show it; add --option positive={choices}")


def with_plain_group(options: Mapping[str, Any]) -> dict[str, Any]:
    """Turn the group "none" into an empty one, which no draft replaces."""
    return {**options, "group": ""} if options.get("group") == NO_GROUP else dict(options)


@dataclass(frozen=True)
class Drafted:
    options: dict[str, Any]
    notes: list[str]
    # The part "answer" of a declared task's `training`.
    answer: dict[str, Any] | None = None
