"""Inspects a base model from its config alone, and chooses the layers that an adapter trains."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Sequence
from copy import deepcopy
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import torch

from .._util.text import one_line
from ..errors import FederatedError
from .hub_kernels import import_bitsandbytes, without_hub_kernels
from .loading import from_files

# PEFT's name for every linear layer, which on some bases includes towers, routers and routed experts.
ALL_LINEAR = "all-linear"


def load_config(folder: Path) -> Any:
    from transformers import AutoConfig

    return from_files(AutoConfig, folder)


def language_model_class(folder: Path) -> Any:
    """Return the auto class that generates text with a base. Some multimodal checkpoints have no text-only class."""
    import transformers

    config = load_config(folder)
    is_causal = type(config) in transformers.MODEL_FOR_CAUSAL_LM_MAPPING
    is_multimodal = type(config) in transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING and not config.is_encoder_decoder
    if not is_causal and not is_multimodal:
        raise FederatedError(
            f'the model in {folder} is of the type "{config.model_type}", which transformers'
            f" {transformers.__version__} cannot load as a causal language model; choose a decoder-only base model"
        )
    return transformers.AutoModelForCausalLM if is_causal else transformers.AutoModelForImageTextToText


def skeleton(kind: Any, folder: Path) -> Any:
    """Build a model whose tensors have shapes but no memory."""
    config = load_config(folder)
    try:
        with torch.device("meta"), without_hub_kernels():
            return kind.from_config(config, trust_remote_code=False)
    except Exception as error:
        reason = one_line(str(error).strip().partition("\n")[0])
        raise FederatedError(f"the model in {folder} cannot be loaded by {kind.__name__}: {reason}") from error


def linear_layers(module: torch.nn.Module) -> list[str]:
    """List the linear layers in the order of their definition. GPT-2 calls them Conv1D."""
    return [
        name
        for name, part in module.named_modules()
        if isinstance(part, torch.nn.Linear) or type(part).__name__ == "Conv1D"
    ]


def is_in_tower(net: Any, name: str) -> bool:
    """Return whether a module processes images or audio: the innermost model around it is not the language model."""
    from transformers import PreTrainedModel

    while not isinstance(owner := net.get_submodule(name), PreTrainedModel):
        name = name.rpartition(".")[0]
    return type(owner.config) is not type(net.config.get_text_config())


def is_routed(net: Any, name: str) -> bool:
    """Return whether a module is a router or a routed expert. A shared expert sees every token, and is neither."""
    parts = name.split(".")
    return any(
        part in ("experts", "router")
        or (part == "gate" and hasattr(net.get_submodule(".".join(parts[:at])), "experts"))
        for at, part in enumerate(parts)
    )


def adapter_shapes(net: Any, targets: str | Sequence[str], rank: int = 1) -> dict[str, torch.Size]:
    """Return the tensors of LoRA on a skeleton, or nothing if PEFT refuses a target."""
    from peft import LoraConfig, inject_adapter_in_model

    import_bitsandbytes()
    config = LoraConfig(r=rank, target_modules=targets if isinstance(targets, str) else list(targets))
    try:
        with warnings.catch_warnings(), torch.device("meta"):
            warnings.simplefilter("ignore")
            adapted = inject_adapter_in_model(config, deepcopy(net))
    except ValueError:
        return {}
    return {name: tensor.shape for name, tensor in adapted.named_parameters() if ".lora_" in name}


def patterns_of(layers: Iterable[str]) -> list[str]:
    """Shorten a list of layers by writing * for the number of each block."""
    return list(dict.fromkeys(re.sub(r"(?<=\.)\d+(?=\.)", "*", name, count=1) for name in layers))


def matching(layers: Iterable[str], patterns: Sequence[str]) -> list[str]:
    """Return the layers whose names equal a pattern or end with one."""
    return [name for name in layers if any(fnmatchcase(f".{name}", f"*.{pattern}") for pattern in patterns)]


def default_targets(net: Any, candidates: Sequence[str]) -> list[str]:
    """Return those of a skeleton's linear layers that every token of a text passes, and that PEFT can adapt."""
    layers = [name for name in candidates if not is_in_tower(net, name) and not is_routed(net, name)]
    samples = {patterns_of([name])[0]: name for name in layers}
    if adapter_shapes(net, list(samples.values())):
        return layers
    # PEFT refuses the layers that Mamba's fused kernels bypass.
    return matching(layers, [pattern for pattern, name in samples.items() if adapter_shapes(net, [name])])
