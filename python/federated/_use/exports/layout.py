"""Fits the exports of a language model to its base's checkpoint, of which transformers may load only a part."""

from __future__ import annotations

import json
from collections.abc import Collection
from pathlib import Path
from typing import Any

from safetensors import safe_open

from ..._bases.contents import weights_of
from ..._util.files import replacing
from .correction import UNTIED

INDEX = "model.safetensors.index.json"


def tensor_files(folder: Path) -> dict[str, Path]:
    """Return the file that holds each tensor of a model."""
    files = {}
    for path in weights_of(folder):
        with safe_open(path, "np") as file:
            files.update(dict.fromkeys(file.keys(), path))
    return files


def add_unloaded_tensors(base: Path, folder: Path, loaded: Collection[str]) -> None:
    """Copy tensors such as an image tower or multi-token prediction layers, which the config still declares."""
    from safetensors.torch import load_file, save_file

    original, saved = tensor_files(base), tensor_files(folder)
    # Where transformers saves under other names than the base's, a missing name is no missing tensor.
    if not saved.keys() - {"lm_head.weight"} <= original.keys():
        return
    # The scales of a quantized layer lie beside its weight, and no longer apply.
    layers, extra = {name.rpartition(".")[0] for name in saved}, {}
    for name in original.keys() - set(loaded):
        if name.rpartition(".")[0] not in layers:
            with safe_open(original[name], "pt") as file:
                extra[name] = file.get_tensor(name)
    if not extra:
        return
    last = max(saved.values())
    # The loaded tensors map the old file, so it cannot be overwritten in place.
    with replacing(last) as new:
        save_file(load_file(last) | extra, new, {"format": "pt"})
    if (folder / INDEX).exists():
        index = json.loads((folder / INDEX).read_text())
        index["weight_map"].update(dict.fromkeys(sorted(extra), last.name))
        index["metadata"]["total_size"] += sum(tensor.nbytes for tensor in extra.values())
        (folder / INDEX).write_text(json.dumps(index, indent=2))


def merged_config(base_folder: Path, saved: dict[str, Any]) -> dict[str, Any]:
    """Combine the base's config with the one that transformers has saved, which may cover only the language model."""
    from ..._bases.layers import load_config

    base = json.loads((base_folder / "config.json").read_text())
    kept = {key: value for key, value in base.items() if key != "quantization_config"}
    if "text_config" in base and "text_config" not in saved:
        untied = {UNTIED: True, "tie_word_embeddings": False} if saved.get(UNTIED) else {}
        text = base["text_config"] | untied | {"vocab_size": saved["vocab_size"]}
        return with_older_names(kept | untied | {"text_config": text})
    loaded = json.loads(load_config(base_folder).to_json_string())
    return with_own_values(kept, with_older_names(loaded), with_older_names(saved))


def with_own_values(base: dict[str, Any], loaded: dict[str, Any], saved: dict[str, Any]) -> dict[str, Any]:
    """Undo what loading alone has changed. transformers renames values, such as layer types, that converters read."""
    config = base | saved
    for key in base.keys() & loaded.keys() & saved.keys():
        if saved[key] == loaded[key]:
            config[key] = base[key]
        elif key.endswith("_config") and all(isinstance(one[key], dict) for one in (base, loaded, saved)):
            config[key] = with_own_values(base[key], loaded[key], saved[key])
    return config


def with_older_names(config: dict[str, Any]) -> dict[str, Any]:
    """Add the older RoPE keys that other programs read, which transformers 5 replaces with `rope_parameters`."""
    rope = config.get("rope_parameters") or {}
    # Some models have separate parameters for sliding-window and full attention layers.
    sliding = rope.get("sliding_attention") or {}
    rope = rope.get("full_attention") or rope
    legacy = {"rope_theta": rope.get("rope_theta"), "rope_local_base_freq": sliding.get("rope_theta")}
    if rope.get("rope_type", "default") != "default":
        legacy["rope_scaling"] = {name: value for name, value in rope.items() if name != "rope_theta"}
    return {**config, **{name: value for name, value in legacy.items() if value is not None}}


def decoder_prefixes(base: Path) -> list[str]:
    """Return the language model's path in the class that trains it, and in the checkpoint's own class."""
    import transformers

    from ..._bases.layers import language_model_class, load_config, skeleton

    if type(load_config(base)) not in transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING:
        return ["", ""]
    nets = (skeleton(kind, base) for kind in (language_model_class(base), transformers.AutoModelForImageTextToText))
    return [next(f"{name}." for name, part in net.named_modules() if part is net.get_decoder()) for net in nets]


def add_multimodal_names(base: Path, weights: Path, config: dict[str, Any]) -> None:
    """Store an adapter under the names of both classes, because PEFT skips tensors that have the other's names."""
    from safetensors.torch import load_file, save_file

    from ..._island.models.adapters import ROOT

    trained, own = decoder_prefixes(base)
    tensors = {} if trained == own else load_file(weights)
    if not tensors or any(name.startswith(ROOT + own) for name in tensors):
        return
    tensors |= {name.replace(ROOT + trained, ROOT + own, 1): one.clone() for name, one in tensors.items()}
    with replacing(weights) as new, safe_open(weights, "pt") as file:
        save_file(tensors, new, file.metadata())
    layers = {name.removeprefix(ROOT).partition(".lora_")[0] for name in tensors if ".lora_" in name}
    config["target_modules"] = sorted(layers)
