"""Defines the labels, loss and metrics of all text and image classifiers. An example is an input and its labels."""

from __future__ import annotations

import math
from abc import abstractmethod
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import torch
from torch import Tensor

from ..._island.task import Task
from ..._read import Sheet
from ..._read.parsing.classes import plain_class
from ..._read.parsing.lists import label_list
from ..metrics import YES, classification_report, multi_label_report
from ..sums import MAX_CURVES, Predictions
from ..targets import label_losses
from ..trainer import RecipeTrainer
from .label_sets import annotation_notes, label_sets
from .labels import LabelSchema, row_labels

# The second item is the index of the label, or a LabelSet.
type Example = tuple[Any, Any]


class BaseClassifier(RecipeTrainer):
    """Predicts one label, or with the option `multi_label` any number of them."""

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        schema = LabelSchema(self.given)
        self.labels, self.class_names, self.positive = schema.lookup, schema.class_names, schema.positive
        self.is_multi_label = schema.is_multi_label
        if self.is_multi_label:
            # The loss is a mean over the labels, so an untrained model's gradients are smaller by this factor.
            clip_norm = self.private_training["clip_norm"] / (2 * math.sqrt(len(self.class_names)))
            vars(self)["private_training"] = {**self.private_training, "clip_norm": round(clip_norm, 2)}

    @property
    def has_sums(self) -> bool:
        # Only the curves say in how many rows a label is annotated.
        return super().has_sums and not (self.is_multi_label and len(self.class_names) > MAX_CURVES)

    @abstractmethod
    def logits(self, net: Any, examples: Sequence[Example]) -> Tensor:
        """Return a row for each example."""

    def labelled(self, sheet: Sheet, inputs: Mapping[int, Any]) -> tuple[dict[int, Example], dict[int, str]]:
        """Pair the inputs with their labels. Return the examples by line, and the reason for each unlabelled line."""
        labels: Mapping[int, Any]
        if self.is_multi_label:
            group = self.group_column(sheet) or ""
            keys = {line: (inputs[line], plain_class(row.get(group))) for line, row in sheet.rows if line in inputs}
            labels, left_out = label_sets(sheet, self.class_names, None if self.privacy else keys)
            sheet.notes += annotation_notes((labels[line] for line in labels if line in inputs), self.class_names)
        else:
            labels, left_out = row_labels(sheet, self.labels, self.class_names)
        return {line: (inputs[line], label) for line, label in labels.items() if line in inputs}, left_out

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        """Keep an input on one side, even if it occurs with several labels."""
        return (given for given, _ in examples)

    def label_names(self, example: Example) -> list[str]:
        if not self.is_multi_label:
            return [self.class_names[example[1]]]
        return [name for name, mark in zip(self.class_names, example[1], strict=True) if mark == YES]

    def label(self, example: Example) -> str:
        return label_list(self.label_names(example))

    def count_labels(self, examples: Sequence[Example]) -> Counter[str]:
        return Counter(name for example in examples for name in self.label_names(example))

    def truth(self, examples: Sequence[Example]) -> Tensor:
        return torch.tensor([label for _, label in examples], device=self.device)

    def logits_and_labels(self, net: Any, examples: Sequence[Example]) -> tuple[Tensor, Tensor]:
        return self.logits(net, examples), self.truth(examples)

    def example_losses(self, net: Any, examples: Sequence[Example]) -> Tensor:
        return label_losses(*self.logits_and_labels(net, examples))

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        metrics: dict[str, float] = self.report(net, task.data.held_out)["metrics"]
        return metrics

    def report(self, net: Any, examples: Sequence[Example]) -> dict[str, Any]:
        """Return the metrics on these examples, with the confusion matrix or the metrics of each label."""
        with torch.no_grad():
            return report_of(self.logits(net, examples), examples, self.class_names, self.positive)

    def predictions(self, net: Any, examples: Sequence[Example]) -> Predictions:
        return predictions_of(self.logits(net, examples), examples, self.positive)


def predictions_of(logits: Tensor, examples: Sequence[Example], positive: int | None) -> Predictions:
    logits, truth = logits.detach().cpu().double(), torch.tensor([label for _, label in examples])
    probabilities = logits.softmax(1) if truth.ndim == 1 else logits.sigmoid()
    return Predictions(label_losses(logits, truth).numpy(), probabilities.numpy(), truth.numpy(), positive)


def report_of(logits: Tensor, examples: Sequence[Example], names: list[str], positive: int | None) -> dict[str, Any]:
    losses, probabilities, truth, *_ = predictions_of(logits, examples, positive)
    if truth.ndim == 2:
        return multi_label_report(float(losses.mean()), probabilities, truth, names)
    return classification_report(float(losses.mean()), probabilities, truth, names, positive)
