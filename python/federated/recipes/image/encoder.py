"""An image classifier of transformers as an encoder."""

from __future__ import annotations

from typing import Any

import numpy as np
import torch
from PIL import Image
from torch import nn

from ..._bases.layers import linear_layers
from ...errors import FederatedError


def is_last_layer(name: str) -> bool:
    return name.startswith("classifier.")


def check_encoder(classifier: Any, rank: int) -> None:
    kind = classifier.config.model_type
    if [name for name in linear_layers(classifier) if is_last_layer(f"{name}.")] != linear_layers(classifier)[-1:]:
        raise FederatedError(f"a {kind} model does not end in one linear classifier; choose another base model")
    if (channels := getattr(classifier.config, "num_channels", 3)) != 3:
        raise FederatedError(f"the base model must take 3 colour channels, but takes {channels}; choose another one")
    has_batch_norm = any(isinstance(part, nn.modules.batchnorm._BatchNorm) for part in classifier.modules())  # noqa: SLF001
    if rank and (has_batch_norm or len(linear_layers(classifier)) < 2):
        raise FederatedError(f'option "rank" must be 0 for a {kind} model, because LoRA is only for transformers')


def probes() -> list[Image.Image]:
    """Coarse and fine noise. These images are the same everywhere, and reveal nothing about anybody's data."""
    random = np.random.RandomState(0)
    noise = (random.randint(0, 256, (side, side, 3), dtype=np.uint8) for side in (4, 16, 64))
    return [Image.fromarray(pixels).resize((224, 224), Image.Resampling.BICUBIC) for pixels in noise]


def embedding_norm(classifier: Any, processor: Any) -> float:
    """The usual norm of the last layer's input. The head expects embeddings whose norm is about 1."""
    norms = []
    last = classifier.get_submodule(linear_layers(classifier)[-1])
    with last.register_forward_pre_hook(lambda _, given: norms.append(given[0].float().norm(dim=1))), torch.no_grad():
        classifier.eval()(**processor(probes(), return_tensors="pt").to(classifier.device, classifier.dtype))
    return float(f"{float(norms[0].max()):.2g}") or 1.0
