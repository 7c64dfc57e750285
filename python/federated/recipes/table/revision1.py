"""Revision 1 of the recipe `table`, for the workloads and saved models of version 0.3.0."""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar

import torch
from torch import nn

from ..._data import Sheet
from ..recipe import Examples
from .recipe import Example, Tabular
from .schema import SchemaRevision1


class Numbers(Tabular, SchemaRevision1):
    """A plain network over the scaled columns. It has no input that marks a cell as missing."""

    recipe_revision = 1
    options: ClassVar[Mapping[str, Any]] = {**Tabular.options, "hidden": 32}
    config: ClassVar[Mapping[str, Any]] = {"local_epochs": 5, "learning_rate": 0.01, "batch_size": 32}
    max_grad_norm = 1.0
    anneals = False

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        return dict(options)

    def build(self) -> nn.Module:
        width, hidden = sum(column.width for column in self.input_columns), self.given["hidden"]
        layers = [nn.Linear(width, hidden), nn.ReLU()] if hidden else []
        return nn.Sequential(*layers, nn.Linear(hidden or width, self.target_column.width)).to(self.device)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        """The weight decay that suits a few dozen rows ruins a model of thousands, so it falls with their number."""
        return torch.optim.AdamW(net.parameters(), learning_rate, weight_decay=min(0.5, 30 / examples))

    def examples(self, sheet: Sheet) -> Examples:
        """Missing cells get the median of the site's training rows, or with privacy the middle of the range."""
        examples = super().examples(sheet)
        columns = zip(*(inputs for inputs, _ in examples.trained), strict=True)
        known = ([] if self.privacy else [value for value in column if not math.isnan(value)] for column in columns)
        medians = [statistics.median(values or [0.0]) for values in known]
        for inputs, _ in (*examples.trained, *examples.held_out):
            inputs[:] = [median if math.isnan(value) else value for value, median in zip(inputs, medians, strict=True)]
        return examples

    def example_losses(self, net: Any, examples: Sequence[Example]) -> torch.Tensor:
        if type(self).loss is not Numbers.loss:
            # A subclass written for version 0.3.0 has replaced the mean loss.
            return self.loss(net, examples)[0].expand(len(examples))
        return super().example_losses(net, examples)

    def loss(self, net: Any, examples: Sequence[Example]) -> tuple[torch.Tensor, torch.Tensor, torch.Tensor]:
        """The mean loss, the outputs and the targets, for recipes of version 0.3.0 that extend this class."""
        inputs, truth = (torch.tensor(part, device=self.device) for part in zip(*examples, strict=True))
        outputs = net(inputs)
        return self.losses_of(outputs, truth).mean(), outputs, truth
