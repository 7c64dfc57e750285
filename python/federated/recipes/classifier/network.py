"""A classifier of transformers whose last layer is replaced by a head."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor, nn

from ..._bases.layers import linear_layers, matching

# PEFT puts an adapter's name into the names of its tensors, and leaves it out of files.
IN_MODULE, IN_FILE = re.compile(r"(\.lora_[AB])\.default(\.weight)$"), re.compile(r"(\.lora_[AB])(\.weight)$")


class Network(nn.Module):
    """An embedding is the input of the classifier's last layer, less `offset`, divided by `scale`.

    Training and export thus run the same code of transformers. Only the head and LoRA are in the state dict: all else
    comes from the base's files, or is in `added_modules`, which are set the same way everywhere. `head` is the head's
    class, and `rank` that of LoRA, or 0. LoRA adapts the layers that match `targets`.
    """

    def __init__(
        self,
        classifier: Any,
        offset: float,
        scale: float,
        added_modules: list[str],
        head: Any,
        rank: int,
        targets: Sequence[str] = ("*",),
    ) -> None:
        super().__init__()
        self.last_name = linear_layers(classifier)[-1]
        self.added_modules = added_modules
        added = tuple(f"{name}." for name in added_modules)
        self.base_layers = [
            name for name in matching(linear_layers(classifier), targets) if not f"{name}.".startswith(added)
        ]
        self.is_transposed = any(
            not isinstance(classifier.get_submodule(name), nn.Linear) for name in self.base_layers[:1]
        )
        last = classifier.get_submodule(self.last_name)
        classifier.set_submodule(self.last_name, nn.Identity())
        # Whitening would amplify the noise of dropout.
        for part in classifier.modules():
            if isinstance(part, nn.Dropout):
                part.p = 0.0
        self.encoder = classifier.requires_grad_(False)
        self.head = head(last.out_features, last.in_features, last.bias is not None)
        # Rounds send only trained tensors, so a site downloads a public start once in each session.
        self._needs_frozen_tensors = hasattr(self.head, "public")
        self.offset, self.scale = offset, scale
        self.has_adapter = rank > 0
        if self.has_adapter:
            from peft import get_peft_model

            self.encoder = get_peft_model(self.encoder, self.lora_config(rank))
        self.register_state_dict_post_hook(keep_trained)  # type: ignore[no-untyped-call]
        self.register_load_state_dict_pre_hook(name_adapter)  # type: ignore[no-untyped-call]

    def lora_config(self, rank: int, **options: Any) -> Any:
        from peft import LoraConfig

        return LoraConfig(
            r=rank, lora_alpha=2 * rank, target_modules=self.base_layers, fan_in_fan_out=self.is_transposed, **options
        )

    def train(self, mode: bool = True) -> Network:
        super().train(mode)
        self.encoder.train(mode and self.has_adapter)
        return self

    def embed(self, **inputs: Tensor) -> Tensor:
        embeddings: Tensor = (self.encoder(**inputs).logits.float() - self.offset) / self.scale
        return embeddings

    def forward(self, **inputs: Tensor) -> Tensor:
        logits: Tensor = self.head(self.embed(**inputs))
        return logits

    def last_layer(self) -> nn.Linear:
        """The head as the layer that it has replaced."""
        weight, bias = self.head.as_linear()
        layer = nn.Linear(weight.shape[1], len(weight), self.head.has_bias, weight.device)
        with torch.no_grad():
            layer.weight.copy_(weight / self.scale)
            if self.head.has_bias:
                layer.bias.copy_(bias - self.offset * layer.weight.sum(1))
        return layer

    def as_classifier(self, with_adapter: bool = True) -> Any:
        """The classifier of transformers, with head and LoRA in its own weights. This network is used up."""
        classifier = self.encoder
        if self.has_adapter:
            classifier = classifier.merge_and_unload() if with_adapter else classifier.unload()
        classifier.set_submodule(self.last_name, self.last_layer().to(classifier.dtype))
        return classifier.requires_grad_(True).eval()


def keep_trained(_: nn.Module, state: dict[str, Tensor], prefix: str, *__: Any) -> None:
    for name in [name for name in state if name.startswith(f"{prefix}encoder.")]:
        tensor = state.pop(name)
        if IN_MODULE.search(name):
            state[IN_MODULE.sub(r"\1\2", name)] = tensor


def name_adapter(_: nn.Module, state: dict[str, Tensor], *__: Any) -> None:
    for name in [name for name in state if IN_FILE.search(name)]:
        state[IN_FILE.sub(r"\1.default\2", name)] = state.pop(name)
