"""Exports the correction that record-level sessions train in a chat model with public examples.

PEFT would silently ignore its tensors, so they are kept apart from the adapter. A merged model has them in its output
layer, which then no longer equals the input embeddings.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from safetensors import safe_open
from safetensors.numpy import load_file, save_file

from ..._util.files import replacing
from ..._workload.training import CORRECTION
from ...errors import FederatedError

CORRECTION_FILE = "correction.safetensors"
# This key of config.json marks a merged model whose base has tied embeddings.
UNTIED = "federated_untied_head"
NO_ADAPTER = (
    "this version has a correction of its output layer from record-level privacy, which a PEFT adapter cannot hold;"
    ' export it in the format "merged" or "ollama"'
)


def correction_in(file: Path) -> dict[str, Any]:
    """Return the tensors of the correction in a version's file, by the last part of their names."""
    with safe_open(file, "np") as tensors:
        names = [name for name in tensors.keys() if f".{CORRECTION}." in name]  # noqa: SIM118 - not a dict
        return {name.rpartition(".")[2]: tensors.get_tensor(name) for name in names}


def is_corrected(file: Path) -> bool:
    return bool((parts := correction_in(file)) and parts["weight"].any())


def separate_correction(adapter: Path) -> None:
    """Remove a correction from an adapter's file. Unless it is zero, store it beside that file as rows to add."""
    if not (parts := correction_in(adapter)):
        return
    if parts["weight"].any():
        rows = parts["scale"] * parts["weight"] @ parts["whitening"].T
        save_file({"tokens": parts["tokens"], "rows": rows}, adapter.with_name(CORRECTION_FILE))
    with safe_open(adapter, "np") as file:
        metadata = file.metadata()
    tensors = {name: tensor for name, tensor in load_file(adapter).items() if f".{CORRECTION}." not in name}
    with replacing(adapter) as new:
        save_file(tensors, new, metadata)


def merge_correction(source: Path, net: Any) -> None:
    """Add the correction of a folder from unpack() to a model's output layer, if there is one."""
    if not (source / CORRECTION_FILE).exists():
        return
    import torch

    correction, layer = load_file(source / CORRECTION_FILE), net.get_output_embeddings()
    if layer.weight is net.get_input_embeddings().weight:
        layer.weight = torch.nn.Parameter(layer.weight.detach().clone())
        net.config.tie_word_embeddings = net.config.get_text_config().tie_word_embeddings = False
        setattr(net.config, UNTIED, True)
    tokens, rows = (torch.from_numpy(correction[name]) for name in ("tokens", "rows"))
    layer.weight.data[tokens] = (layer.weight.data[tokens] + rows).to(layer.weight.dtype)


def require_own_head(folder: Path) -> None:
    """Refuse a merged model whose corrected output layer Ollama may drop.

    The converters to its format assume tied embeddings for the families that have them by default, such as Gemma.
    """
    from ..._bases.layers import load_config

    if not json.loads((folder / "config.json").read_text()).get(UNTIED):
        return
    family = load_config(folder).get_text_config()
    if getattr(type(family)(), "tie_word_embeddings", False):
        raise FederatedError(
            f"Ollama may ignore the corrected output layer of a {family.model_type} model, because that family ties it"
            ' to the embeddings; export it in the format "merged"'
        )
