"""Declares what this package uses of a causal language model of transformers, which PEFT may have wrapped."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import torch
from torch import nn


class LanguageModel(nn.Module):
    """Serves only as a type. PEFT forwards most of these members at run time, so no class of its own lists them."""

    # The settings differ from one family of models to the next.
    config: Any
    generation_config: Any
    device: torch.device
    dtype: torch.dtype
    get_input_embeddings: Callable[[], nn.Embedding]
    get_output_embeddings: Callable[[], nn.Linear]
    get_decoder: Callable[[], nn.Module]
    generate: Callable[..., Any]

    supports_gradient_checkpointing: bool
    is_activation_checkpointing: bool
    activation_checkpointing_enable: Callable[[dict[str, bool]], None]
    activation_checkpointing_disable: Callable[[], None]

    # Only a model with an adapter has these.
    disable_adapter: Callable[[], AbstractContextManager[None]]
    get_base_model: Callable[[], LanguageModel]
