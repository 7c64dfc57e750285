"""Revision 1 of the recipe `text`, which the workloads of version 0.3.0 keep."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Any

import torch

from ..._bases import load, load_tokenizer
from ..._data import Sheet
from ..._data.classes import classes
from ..._models.task import Task
from ..classifier.labels import row_labels
from ..loop import micro_batches
from ..metrics import positive_class
from ..recipe import Examples, Recipe
from .texts import COLUMNS, conflict_warning, length_note, texts_of


class Text(Recipe):
    """LoRA and a classifier on an encoder."""

    columns = COLUMNS
    options = {"labels": None, "rank": 16, "longest": 256, "group": ""}
    config = {"local_epochs": 2, "learning_rate": 1e-3, "batch_size": 16}

    def __init__(self, training: Any) -> None:
        super().__init__(training)
        self.labels = classes("labels", self.given["labels"])
        self.positive = positive_class("", self.given["labels"], "")

    @cached_property
    def tokenizer(self) -> Any:
        return load_tokenizer(self.folder)

    def build(self) -> torch.nn.Module:
        from peft import LoraConfig, get_peft_model
        from transformers import AutoModelForSequenceClassification

        assert self.tokenizer, "a base without one fails here, before there are sites"
        labels = dict(enumerate(self.given["labels"]))
        net = load(AutoModelForSequenceClassification, self.folder, id2label=labels, ignore_mismatched_sizes=True)
        rank = self.given["rank"]
        adapter = LoraConfig(r=rank, lora_alpha=2 * rank, target_modules="all-linear", task_type="SEQ_CLS")
        adapted: torch.nn.Module = get_peft_model(net, adapter)
        return adapted.to(self.device)

    def examples(self, sheet: Sheet) -> Examples:
        texts, empty = texts_of(sheet)
        labels, left_out = row_labels(sheet, self.labels, self.given["labels"])
        found = {line: (text, labels[line]) for line, text in texts.items() if line in labels}
        sheet.warn(conflict_warning(found))
        examples = self.hold_out(sheet, found, left_out | empty)
        examples.note = self.length_note([text for text, _ in found.values()])
        return examples

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        """A text stays on one side, even if it occurs with several labels."""
        return (text for text, _ in examples)

    def length_note(self, texts: list[str]) -> str:
        return length_note(self.tokenizer, texts, self.given["longest"])

    def show(self, example: Any) -> str:
        return f"{example[0]}  →  {self.label(example)}"

    def label(self, example: Any) -> str:
        return str(self.given["labels"][example[1]])

    def scores(self, net: Any, texts: list[str]) -> torch.Tensor:
        given = self.tokenizer(
            texts, truncation=True, max_length=self.given["longest"], padding=True, return_tensors="pt"
        )
        with self.autocast():
            found: torch.Tensor = net(**given.to(self.device)).logits.float()
        return found

    def example_length(self, example: Any) -> int:
        return max(1, len(self.tokenizer(example[0], truncation=True, max_length=self.given["longest"])["input_ids"]))

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        return torch.nn.functional.cross_entropy(*self.logits_and_labels(net, examples), reduction="none")

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor]:
        texts, labels = zip(*examples, strict=True)
        return self.scores(net, list(texts)), torch.tensor(labels, device=self.device)

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        parts = list(micro_batches(self, task.data.held_out))
        scores = torch.cat([self.scores(net, [text for text, _ in part]).cpu() for part in parts])
        truth = torch.tensor([label for part in parts for _, label in part])
        loss = torch.nn.functional.cross_entropy(scores, truth)
        return {"loss": float(loss), "accuracy": float((scores.argmax(1) == truth).float().mean())}
