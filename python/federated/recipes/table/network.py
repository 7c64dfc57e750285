"""The model of the recipe `table`, and how it is optimised. Any change of its tensors needs a new recipe revision."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from typing import Any

import torch
from torch import nn

from . import calibration
from .columns import Column
from .formula import BINS, GROWTH, HIDDEN_SCALE, LINEAR_SCALE
from .optimizer import FunctionalAdamW

# Divided by a site's rows, these are its weight decay: few rows give an almost linear model, many a flexible one.
LINEAR_DECAY, HIDDEN_DECAY = 10, 300


class Calibration(nn.Module):
    """Corrects the logits of two classes."""

    running_mean: torch.Tensor

    def __init__(self) -> None:
        super().__init__()
        # Secure aggregation does not clamp a tensor with this name.
        self.register_buffer("running_mean", torch.zeros(calibration.SIZE + 1))

    def forward(self, logits: torch.Tensor) -> torch.Tensor:
        slope, intercept = calibration.slope_and_intercept(tuple(self.running_mean.tolist()))
        return slope * logits + logits.new_tensor([0, intercept])

    def cells(self, logits: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
        """Return the one-hot cell of each row in the histogram."""
        bins = (logits[:, 1] - logits[:, 0]).nan_to_num().round().clamp(-calibration.REACH, calibration.REACH)
        return nn.functional.one_hot(2 * (bins.long() + calibration.REACH) + labels, calibration.SIZE).float()

    def store(self, counts: torch.Tensor) -> None:
        self.running_mean.copy_(torch.cat([counts.float(), torch.ones(1)]))


class TabularNetwork(nn.Module):
    """A linear model, plus one hidden layer over a piecewise-linear encoding of the numbers.

    The encoding is from Gorishniy et al., "On Embeddings for Numerical Features in Tabular Deep Learning" (2022). Here
    the bins follow from the declared ranges, so no site has to share statistics.
    """

    means: torch.Tensor
    spreads: torch.Tensor
    starts: torch.Tensor
    numbers: torch.Tensor
    bin_starts: torch.Tensor
    bin_widths: torch.Tensor

    def __init__(self, inputs: Sequence[Column], target: Column, hidden: int) -> None:
        super().__init__()
        *starts, width = accumulate((column.width for column in inputs), initial=0)
        numbers = [start for start, column in zip(starts, inputs, strict=True) if not column.classes]
        even = torch.linspace(0, 1, BINS + 1)
        edges = 2 * torch.stack([even, (GROWTH * even).expm1() / torch.tensor(GROWTH).expm1()]) - 1
        constants = {
            # Numbers get the standard deviation 0.5, like a class with two even values.
            "means": torch.tensor([column.mean for column in inputs for _ in range(column.width)]),
            "spreads": torch.tensor([2 * column.sd for column in inputs for _ in range(column.width)]),
            "starts": torch.tensor(starts),
            "numbers": torch.tensor(numbers, dtype=torch.long),
            "bin_starts": edges[:, :-1].flatten(),
            "bin_widths": edges.diff().flatten(),
        }
        for name, tensor in constants.items():
            self.register_buffer(name, tensor, persistent=False)
        self.is_classifier = target.classes is not None
        features = width + len(inputs)
        self.linear = nn.Linear(features, target.width)
        self.hidden = nn.Linear(features + 2 * BINS * len(numbers), hidden) if hidden else None
        self.output = nn.Linear(hidden, target.width, bias=False) if hidden else None
        self.calibration: Calibration | None = None
        for parameter in [*self.linear.parameters(), *(self.output.parameters() if self.output else ())]:
            nn.init.zeros_(parameter)

    def forward(self, rows: torch.Tensor) -> torch.Tensor:
        """Logits, or the scaled prediction. A missing cell, which is NaN, counts as the mean and sets a flag."""
        standardised = ((rows - self.means) / self.spreads).nan_to_num()
        features = torch.cat([standardised, rows[:, self.starts].isnan().to(rows.dtype)], 1)
        result: torch.Tensor = LINEAR_SCALE * self.linear(features)
        if self.hidden is not None and self.output is not None:
            filled = ((rows[:, self.numbers, None] - self.bin_starts) / self.bin_widths).clamp(0, 1)
            bins = (filled - 0.5).nan_to_num().flatten(1) / 2
            result = result + HIDDEN_SCALE * self.output(self.hidden(torch.cat([features, bins], 1)).relu())
        if self.calibration is not None:
            result = self.calibration(result)
        # A scaled target lies within -1 to 1, which is narrow beside logits.
        return result if self.is_classifier else result / 2

    def make_optimizer(self, learning_rate: float, rows: int) -> FunctionalAdamW:
        """AdamW with a large epsilon, which makes it behave like SGD where gradients are small.

        Plain Adam scales each site's steps by that site's own gradients. The mean of such steps does not lead to the
        pooled optimum when the sites differ, as hospitals do.
        """
        groups: list[dict[str, Any]] = [
            {"params": [self.linear.weight], "eps": 1, "weight_decay": LINEAR_DECAY / rows},
            {"params": [self.linear.bias], "eps": 1, "weight_decay": 0},
        ]
        if self.hidden is not None and self.output is not None:
            groups += [
                {"params": [self.hidden.weight, self.output.weight], "weight_decay": HIDDEN_DECAY / rows},
                {"params": [self.hidden.bias], "weight_decay": 0},
            ]
        for group in groups:
            # A step must not take more than the whole weight.
            group["weight_decay"] = min(group["weight_decay"], 0.5 / max(learning_rate, 1e-12))
        return FunctionalAdamW(groups, learning_rate, eps=0.01 if self.is_classifier else 1e-8)


def plain_network(inputs: Sequence[Column], target: Column, hidden: int) -> nn.Module:
    """Return the network of revision 1, which has no input that marks a cell as missing."""
    width = sum(column.width for column in inputs)
    layers = [nn.Linear(width, hidden), nn.ReLU()] if hidden else []
    return nn.Sequential(*layers, nn.Linear(hidden or width, target.width))
