"""Exports a trained classifier of the recipe `text` or `image` as a transformers model or a PEFT adapter."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

from ..._bases import Base
from ..._island.models import adapt
from ..._workload.training import Input
from ...errors import FederatedError


def open_network(source: Path, base: Base, trained: bool = True) -> tuple[Any, Any]:
    """Return the recipe and its network, with the weights of the workload's file in the folder `source`."""
    from ...recipes import recipe_of

    recipe: Any = recipe_of(base.training)
    recipe.folder = base.folder
    net = recipe.network(for_export=True)
    if trained:
        adapt(net).restore(source / "model.safetensors")
    return recipe, net


def open_classifier(source: Path, base: Base, trained: bool = True) -> tuple[Any, Any]:
    """Return the model and its tokenizer or image processor."""
    recipe, net = open_network(source, base, trained)
    return net.as_classifier(), recipe.preprocessor


def write_classifier(source: Path, folder: Path, base: Base) -> None:
    net, preprocessor = open_classifier(source, base)
    net.save_pretrained(folder)
    write_companions(preprocessor, folder, base)


def write_companions(preprocessor: Any, folder: Path, base: Base) -> None:
    """Save the preprocessor and licenses. The base's tokenizer files lack the padding and length used in training."""
    preprocessor.save_pretrained(folder)
    for path in (*base.folder.glob("LICENSE*"), *base.folder.glob("NOTICE*")):
        shutil.copy(path, folder)


def write_classifier_adapter(source: Path, folder: Path, base: Base) -> None:
    """Write the LoRA weights, which are zero for a frozen encoder, and every layer that differs from the base's."""
    from peft import get_peft_model

    recipe, net = open_network(source, base)
    cfg, is_text = net.encoder.config, base.spec.descriptor.input is Input.TEXTS
    if not net.base_layers:
        raise FederatedError(f'a {cfg.model_type} model has no layers for an adapter; export it in the format "merged"')
    count = recipe.base_config.num_hidden_layers if is_text else 0
    adds_layer = is_text and cfg.num_hidden_layers > count
    # PEFT can add a layer only to BERT, and cannot change a config.
    if (adds_layer and cfg.model_type != "bert") or hasattr(cfg, "classifier_pooling"):
        raise FederatedError(
            f'an adapter cannot change the pooling of a {cfg.model_type} model; export it in the format "merged"'
        )
    factors = {key.removeprefix("encoder."): value for key, value in net.state_dict().items() if ".lora_" in key}
    classifier = net.as_classifier(with_adapter=False)
    # PEFT has no task type for image classification.
    task = "SEQ_CLS" if is_text else None
    config = net.lora_config(recipe.given["rank"] or 1, modules_to_save=net.added_modules, task_type=task)
    adapter = get_peft_model(classifier, config)
    adapter.load_state_dict({key.replace(".weight", ".default.weight"): value for key, value in factors.items()}, False)
    config = adapter.peft_config["default"]
    config.layer_replication = [(0, count), (count - 1, count)] if adds_layer else None
    config.base_model_name_or_path, config.revision = base.place, base.revision
    adapter.save_pretrained(folder, save_embedding_layers=False)
    write_companions(recipe.preprocessor, folder, base)
