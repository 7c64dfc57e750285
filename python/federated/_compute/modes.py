"""Switches a model that is being trained to evaluation for a while, with or without its adapter."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import torch

from .model import LanguageModel


@contextmanager
def evaluating(net: LanguageModel, as_base: bool = False) -> Iterator[None]:
    """Evaluate a model or its base in the middle of a round. PEFT would unfreeze the tensors that rest in it."""
    was_training, flags = net.training, [(one, one.requires_grad) for one in net.parameters()]
    try:
        with torch.no_grad(), net.disable_adapter() if as_base else nullcontext():
            net.eval()
            yield
    finally:
        net.train(was_training)
        for parameter, flag in flags:
            parameter.requires_grad_(flag)
