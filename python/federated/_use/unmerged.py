"""Keeps a trained adapter apart from its 4-bit base. Merging would take four times the memory of that base."""

from __future__ import annotations

import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._island.models import adapt
from .._workload.training import TrainingSpec, descriptor_of
from ..errors import FederatedError

UNMERGED, TEMPLATE = "unmerged.json", "chat_template.jinja"


def can_stay_unmerged(training: Mapping[str, Any]) -> bool:
    spec = TrainingSpec.parse(training)
    return spec.descriptor.can_stay_unmerged and bool(spec.options.get("load_in_4bit"))


def write_unmerged(model: Path, folder: Path, training: Mapping[str, Any]) -> None:
    """Store a version's file with the workload's definition, which names the base and its digests."""
    folder.mkdir(parents=True)
    shutil.copy(model, folder / "model.safetensors")
    (folder / UNMERGED).write_text(json.dumps(training, indent=2))


def unmerged_recipe(folder: Path) -> Any:
    from ..recipes import recipe_of

    try:
        training = dict(json.loads((folder / UNMERGED).read_text()))
    except TypeError, ValueError:
        training = {}
    # A folder must not make this process import a custom recipe.
    if not can_stay_unmerged(training):
        raise FederatedError(f'"{folder / UNMERGED}" does not describe a 4-bit chat or text model; copy it again')
    return recipe_of(training)


def unmerged_tokenizer(folder: Path) -> Any:
    """Return a chat model's tokenizer, with the template that has the site's system message if there is one."""
    tokenizer = unmerged_recipe(folder).tokenizer
    if (folder / TEMPLATE).exists():
        tokenizer.chat_template = (folder / TEMPLATE).read_text("utf-8")
    return tokenizer


def open_unmerged(folder: Path, base: Path | None = None) -> tuple[Any, Any]:
    """Return the model as it was trained, and its tokenizer. `base` is the folder of another copy of its base."""
    from ..recipes.memory import build

    recipe = unmerged_recipe(folder)
    recipe.folder = base or recipe.folder
    net = build(recipe)
    adapt(net).restore(folder / "model.safetensors")
    if not descriptor_of(recipe.training).has_head:
        return net, recipe.tokenizer if base else unmerged_tokenizer(folder)
    classifier, last = net.encoder.get_base_model() if net.has_adapter else net.encoder, net.last_layer()
    # The head stays in float32, because its whitening amplifies rounding.
    last.register_forward_pre_hook(lambda _, inputs: inputs[0].float())
    classifier.set_submodule(net.last_name, last)
    return classifier, recipe.tokenizer
