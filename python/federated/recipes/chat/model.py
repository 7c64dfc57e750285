"""Describes a chat workload's base and its LoRA adapter, and puts the adapter on the loaded base."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from peft import LoraConfig, get_peft_model
from transformers.pytorch_utils import Conv1D

from ..._bases import load_tokenizer
from ..._bases.end_token import substitute_end
from ..._bases.layers import ALL_LINEAR, adapter_shapes, language_model_class, linear_layers, matching, skeleton
from ..._bases.sizes import size_notes
from ..._compute.fused import fuse_layers
from ..._workload.training import TrainingSpec
from ..lora import resolve_targets
from ..placement import Placement


@dataclass
class ChatModel:
    """Holds no weights, and reads the base's files only when it is asked."""

    spec: TrainingSpec
    given: Mapping[str, Any]
    placement: Placement

    @cached_property
    def skeleton(self) -> Any:
        return skeleton(language_model_class(self.placement.folder), self.placement.folder)

    @cached_property
    def adapter(self) -> Mapping[str, Any] | None:
        # new_training() leaves it empty, because it does not know the base.
        return self.resolved_adapter() if self.spec.adapter == {} else self.spec.adapter

    def resolved_adapter(self) -> dict[str, Any] | None:
        if not self.spec.descriptor.adapts_chat_template:
            return None
        net, folder = self.skeleton, self.placement.folder
        layers = [name for name in linear_layers(net) if net.get_submodule(name) is not net.get_output_embeddings()]
        targets = resolve_targets(net, layers, self.given["target_modules"], ALL_LINEAR)
        end = substitute_end(load_tokenizer(folder), net, folder)
        return {"target_modules": targets, **({"end_token": end} if end else {})}

    def target_layers(self, net: Any) -> str | list[str]:
        patterns = (self.adapter or {}).get("target_modules", [ALL_LINEAR])
        return ALL_LINEAR if patterns == [ALL_LINEAR] else matching(linear_layers(net), patterns)

    def with_adapter(self, net: Any) -> Any:
        """Return the loaded base with a new adapter, on the device."""
        rank, targets, device = self.given["rank"], self.target_layers(net), self.placement.device
        adapter = LoraConfig(r=rank, lora_alpha=2 * rank, target_modules=targets, task_type="CAUSAL_LM")
        # GPT-2 stores its weights transposed. PEFT would correct this setting itself, but with a warning.
        adapter.fan_in_fan_out = any(isinstance(part, Conv1D) for part in net.modules())
        adapted = get_peft_model(net, adapter)
        if targets != ALL_LINEAR:
            # PEFT shortens the list to suffixes such as down_proj, which it would apply to routed experts on loading.
            adapted.active_peft_config.target_modules = targets
        adapted.to(device)
        if not self.spec.is_custom and device != "mps":
            fuse_layers(adapted)
        return adapted

    def creation_notes(self, tokens: int) -> Iterator[str]:
        """Say what training on examples of so many tokens asks of a site."""
        shapes = adapter_shapes(self.skeleton, self.target_layers(self.skeleton), self.given["rank"])
        trained = sum(shape.numel() for shape in shapes.values())
        if self.spec.correction_tokens:
            trained += self.spec.correction_tokens * self.skeleton.get_output_embeddings().weight.shape[1]
        yield from size_notes(self.skeleton, trained, tokens, self.given.get("load_in_4bit", False))
        if end := (self.adapter or {}).get("end_token"):
            yield f'The base model was never trained to write its template\'s end token, so answers end with "{end}".'
