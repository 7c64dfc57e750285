"""Implements the recipe `text` without a base: logistic regression on the hashed n-grams of whole texts."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, ClassVar

import numpy as np
import torch
from torch import Tensor, nn

from ..._read.split import Examples
from ..._util.statistics import Array
from ...errors import FederatedError
from ..classifier.base import Example
from ..classifier.head import BIAS_INPUT
from ..clipping import ROWS_AT_ONCE
from ..loop import batches
from ..warm_start import WarmStartTask, warm_start
from .ngrams import BUCKETS, hashed_ngrams, words_of
from .rare_words import Vocabulary
from .texts import TextRecipe

# Plain gradient descent on vectors of length 1 needs large steps. This makes the usual learning rates give them.
LOGIT_SCALE = 200
# The intercept's share of the learning rate. A faster one would absorb the differences between the sites' texts.
INTERCEPT_RATE = 0.05
# Centring on all of a site's mean would hide the words that set the site apart, and the labels that go with them.
CENTRED_SHARE = 0.5
PRIVATE_RATE = 0.001
PUBLIC_EPOCHS = 20
ENCODER_OPTIONS = ("rank", "max_length", "pooling", "load_in_4bit")


class NgramNetwork(nn.Module):
    """Maps vectors to logits."""

    def __init__(self, labels: int, scale: float, is_private: bool) -> None:
        super().__init__()
        self.scale, self.bias_input = scale, BIAS_INPUT if is_private else 1.0
        self.linear = nn.Linear(BUCKETS, labels)
        for parameter in self.parameters():
            nn.init.zeros_(parameter)
        # The stored format has this tensor. No site writes to it, because two exact means reveal a removed text.
        self.register_buffer("centre", None if is_private else torch.zeros(BUCKETS))

    def forward(self, vectors: Tensor) -> Tensor:
        logits: Tensor = self.scale * self.bias_input * self.linear(vectors / self.bias_input)
        return logits


class CentredSGD:
    """Takes the steps that SGD would take on centred vectors.

    Long texts share most of their words. Without centring, these words would learn a site's label frequencies.
    """

    def __init__(self, net: NgramNetwork, centre: Tensor, learning_rate: float) -> None:
        self.net, self.centre, self.param_groups = net, centre, [{"lr": learning_rate}]

    def state_dict(self) -> dict[str, Tensor]:
        return {"centre": self.centre}

    def load_state_dict(self, saved: dict[str, Tensor]) -> None:
        self.centre = saved["centre"].to(self.centre)

    def zero_grad(self) -> None:
        self.net.zero_grad()

    def step(self) -> None:
        weight, bias, rate = self.net.linear.weight, self.net.linear.bias, self.param_groups[0]["lr"]
        assert weight.grad is not None and bias.grad is not None
        with torch.no_grad():
            errors = bias.grad / self.net.bias_input
            centred = weight.grad.addr_(errors, self.centre, alpha=-1)
            weight.sub_(centred, alpha=rate)
            bias.sub_(INTERCEPT_RATE * errors - centred @ self.centre, alpha=rate / self.net.bias_input)


class NgramClassifier(TextRecipe):
    """Reads texts of any length, and needs no download and no vocabulary."""

    recipe_revision = 3
    needs_base = False
    options: ClassVar[Mapping[str, Any]] = {"labels": None, "multi_label": False, "positive": "", "group": ""}
    config: ClassVar[Mapping[str, Any]] = {"local_epochs": 3, "learning_rate": 1e-3, "batch_size": 32}
    # The vectors' length already bounds the gradient.
    max_grad_norm = math.inf
    anneals = True

    def __init__(self, training: Mapping[str, Any]) -> None:
        if unused := [name for name in ENCODER_OPTIONS if name in training.get("options", {})]:
            raise FederatedError(f'option "{unused[0]}" needs a base model; without one, "text" reads whole texts')
        super().__init__(training)
        rate = round(PRIVATE_RATE / self.gain, 6)
        vars(self)["private_training"] = {"learning_rate": rate, "clip_norm": LOGIT_SCALE / 2}
        self.vectors: dict[str, tuple[Array, Array]] = {}
        self.own_centre = torch.zeros(BUCKETS)

    @property
    def is_rowwise(self) -> bool:
        return True

    @property
    def gain(self) -> float:
        """Make a step move each label's log odds equally far, whatever the number of labels."""
        labels = len(self.class_names)
        return math.sqrt(labels if self.is_multi_label else 1 - 1 / labels)

    def build(self) -> nn.Module:
        return NgramNetwork(len(self.class_names), LOGIT_SCALE * self.gain, bool(self.spec.privacy)).to(self.device)

    def learn_public(self, net: Any, examples: Examples) -> None:
        size = self.config["batch_size"]
        # In a batch that is not full, each example would otherwise take a larger step.
        rate = self.config["learning_rate"] * min(1, len(examples) / size)
        warm_start(self, net, WarmStartTask(examples, PUBLIC_EPOCHS, size, rate))

    def retain(self, texts: Collection[str]) -> None:
        self.vectors = {text: vector for text, vector in self.vectors.items() if text in texts}

    def notes(self, examples: Examples) -> Iterator[str]:
        yield "The model reads the whole of each text, as counts of words and word pairs."

    def _redacted(self, text: str, vocabulary: Vocabulary) -> tuple[Array, Array]:
        # No text could express this, because a rare pair is left out while both of its words stay.
        return hashed_ngrams(text, vocabulary)

    def _shown(self, text: str, vocabulary: Vocabulary) -> str:
        return " ".join(word for word in words_of(text) if word in vocabulary)

    def vector(self, text: str | tuple[Array, Array]) -> tuple[Array, Array]:
        """Return the vector of a text. A redacted text already is one."""
        if isinstance(text, tuple):
            return text
        if text not in self.vectors:
            self.vectors[text] = hashed_ngrams(text)
        return self.vectors[text]

    def logits(self, net: Any, examples: Sequence[Example]) -> Tensor:
        return sparse_logits(net, [self.vector(text) for text, _ in examples])

    def prepare(self, net: Any, examples: Sequence[Example]) -> None:
        total = np.zeros(BUCKETS)
        for text, _ in examples:
            np.add.at(total, *self.vector(text))
        self.own_centre = torch.from_numpy(total / len(examples)).float().to(self.device)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> Any:
        return CentredSGD(net, CENTRED_SHARE * self.own_centre, learning_rate)


def sparse_logits(net: NgramNetwork, vectors: Sequence[tuple[Array, Array]]) -> Tensor:
    logits = [net.linear.bias.new_zeros(0, net.linear.out_features)]
    # Clipping relies on a single call of the layer for up to so many rows.
    for part in batches(vectors, ROWS_AT_ONCE):
        dense = np.zeros((len(part), BUCKETS), np.float32)
        for row, (indexes, values) in zip(dense, part, strict=True):
            row[indexes] = values
        logits.append(net(torch.from_numpy(dense).to(net.linear.weight.device)))
    return torch.cat(logits)
