"""Defines a correction of a language model's output layer, for the tokens of the public answers.

The correction is linear in the final hidden state, so an export can add it to the rows of that layer.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch
from peft.tuners.lora import LoraLayer
from torch import Tensor, nn

from ..._workload.training import CORRECTION

# The weights are this many times smaller than their effect on a logit. Their updates then have the size of an
# adapter's, for which the ranges of secure aggregation and FedProx's coefficient are meant.
LOGIT_SCALE = 100.0
# Whitening adds this multiple of the mean eigenvalue to each one, because few public states show the small ones badly.
DAMPING = 0.5


class OutputCorrection(nn.Module):
    """Adds `scale * weight @ whitening.T @ state` to the logits of `tokens`. Only `weight` is ever trained."""

    adapter: LoraLayer

    def __init__(self, tokens: int, width: int, adapter: LoraLayer, cap: float | None) -> None:
        super().__init__()
        self.weight = nn.Parameter(torch.zeros(tokens, width))
        # These are no buffers, because a site resets all buffers between the turns of its tenants.
        self.tokens = nn.Parameter(torch.zeros(tokens, dtype=torch.long), requires_grad=False)
        self.whitening = nn.Parameter(torch.zeros(width, width), requires_grad=False)
        self.scale = nn.Parameter(torch.zeros(1), requires_grad=False)
        # As a submodule, the layer's tensors would be saved twice.
        object.__setattr__(self, "adapter", adapter)
        # Some families, such as Gemma 2, pass the result of the output layer through `cap * tanh(logits / cap)`.
        self.cap = cap
        self.recorded: list[Tensor] | None = None

    def forward(self, states: Tensor, logits: Tensor) -> Tensor:
        if self.recorded is not None:
            self.recorded.append(states.flatten(0, -2).float())
        if self.recorded is not None or self.adapter.disable_adapters:
            return logits
        with torch.autocast(states.device.type, enabled=False):
            added = states.float() @ self.whitening @ self.weight.T * self.scale
        return logits.index_add_(-1, self.tokens, added.to(logits.dtype))

    def uncapped(self, logits: Tensor) -> Tensor:
        return self.cap * (logits / self.cap).clamp(-1 + 1e-6, 1 - 1e-6).atanh() if self.cap else logits

    @contextmanager
    def recording(self) -> Iterator[list[Tensor]]:
        """Leave the logits uncorrected, and collect the final states from which they are computed."""
        self.recorded = []
        try:
            yield self.recorded
        finally:
            self.recorded = None

    def fit(self, tokens: Tensor, second_moment: Tensor, slope: float) -> None:
        """Fix everything except the weights. A whitened public state gets a mean squared norm of 1.

        `slope` is the factor by which the model multiplies the result of its output layer, as Granite and Cohere do.
        """
        values, vectors = torch.linalg.eigh(second_moment.double())
        damped = values + DAMPING * values.mean()
        with torch.no_grad():
            self.whitening.copy_(vectors / (damped * (values / damped).sum()).sqrt())
            self.tokens.copy_(tokens)
            self.scale.fill_(LOGIT_SCALE / slope)


def corrected_logits(layer: nn.Module, inputs: tuple[Tensor, ...], logits: Tensor) -> Tensor:
    corrected: Tensor = layer.get_submodule(CORRECTION)(inputs[0], logits)
    return corrected


def add_correction(net: Any, tokens: int) -> None:
    """Give a PEFT model a correction of zero."""
    layer = net.get_output_embeddings()
    adapter = next(part for part in net.modules() if isinstance(part, LoraLayer))
    cap = getattr(net.config.get_text_config(), "final_logit_softcapping", None)
    layer.add_module(CORRECTION, OutputCorrection(tokens, layer.weight.shape[1], adapter, cap).to(layer.weight.device))
    layer.register_forward_hook(corrected_logits)


def correction_of(net: Any) -> OutputCorrection:
    correction: OutputCorrection = net.get_output_embeddings().get_submodule(CORRECTION)
    return correction
