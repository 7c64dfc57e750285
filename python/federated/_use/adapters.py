"""Opens a PEFT folder without merging it. All adapters of one base that are open in a process share its weights."""

from __future__ import annotations

import copy
import json
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from .._bases import fetch, load, load_tokenizer
from .._bases.fallback import with_cpu_fallback
from .._bases.loading import device, load_for_training
from .._workload.training import descriptor_of
from ..errors import FederatedError
from .training_file import RECIPE, training_of
from .unmerged import TEMPLATE, can_stay_unmerged

ADAPTER, SETTINGS = "adapter_config.json", "generation_config.json"

# The folder of a base, and whether it is loaded in 4 bits.
type BaseKey = tuple[Path, bool]
# The base of each open adapter. It never gets an adapter itself, and is freed with the last one.
BASES = WeakKeyDictionary[Any, tuple[BaseKey, Any]]()


def is_chat_adapter(folder: Path) -> bool:
    """Recognize the adapter of a chat model whose own files describe its base."""
    if not ((folder / ADAPTER).exists() and (folder / RECIPE).exists()):
        return False
    training = training_of(folder)
    return descriptor_of(training).generates_text and "base" in training


def trusted_config(folder: Path) -> dict[str, Any]:
    """Read an adapter's config. The workload's creator wrote it, and sites load it without being asked."""
    config: dict[str, Any] = json.loads((folder / ADAPTER).read_text())
    if config.get("megatron_config") or config.get("peft_type") == "XLORA":
        raise FederatedError(
            "refusing to load the adapter: its config would make PEFT import a module or load other adapters"
        )
    return config


def is_plain_lora(config: Mapping[str, Any]) -> bool:
    """Tell whether an adapter leaves its base alone. Other methods may change it while they are loaded."""
    is_plain = config.get("peft_type") == "LORA" and config.get("init_lora_weights", True) in (True, False, "gaussian")
    return is_plain and not config.get("target_parameters") and config.get("bias", "none") == "none"


def open_adapter(folder: Path) -> tuple[Any, Any]:
    """Return the model and its tokenizer. The base is the one whose digests the workload names."""
    import peft
    from transformers import GenerationConfig

    training = training_of(folder)
    if not is_plain_lora(trusted_config(folder)):
        raise FederatedError(f'"{folder}" is no plain LoRA adapter; export the model with --as merged')
    key = fetch(training["base"]), can_stay_unmerged(training)
    base = next((net for own, net in list(BASES.values()) if own == key), None) or load_base(*key)
    # Each version has layers of its own, so loading one does not disturb the answers of another.
    layers = copy.deepcopy(base, {id(weight): weight for weight in base.parameters()})
    net = peft.PeftModel.from_pretrained(layers, folder, torch_device="cpu").get_base_model()
    BASES[net] = key, base
    if (folder / SETTINGS).exists():
        net.generation_config = GenerationConfig.from_pretrained(folder)
    tokenizer = load_tokenizer(key[0])
    if (folder / TEMPLATE).exists():
        tokenizer.chat_template = (folder / TEMPLATE).read_text("utf-8")
    return net, tokenizer


def load_base(folder: Path, in_4bit: bool) -> Any:
    from .._bases.layers import language_model_class

    loader = partial(load_for_training, load_in_4bit=True) if in_4bit else partial(load, dtype="auto")
    return with_cpu_fallback(device(), lambda: loader(language_model_class(folder), folder))
