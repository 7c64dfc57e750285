"""A trained classifier of the recipe `text` or `image` as a model of transformers, or as an adapter of PEFT."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

from .._bases import Base
from .._models import adapt
from ..errors import FederatedError


def open_network(source: Path, base: Base, trained: bool = True) -> tuple[Any, Any]:
    """The recipe, and its network with the weights of a workload's file in the folder `source`."""
    from ..recipes import recipe_of

    recipe: Any = recipe_of(base.training)
    recipe.folder = base.folder
    net = recipe.network(for_export=True)
    if trained:
        adapt(net).restore(source / "model.safetensors")
    return recipe, net


def open_classifier(source: Path, base: Base, trained: bool = True) -> tuple[Any, Any]:
    """The model and its tokenizer or image processor."""
    recipe, net = open_network(source, base, trained)
    return net.as_classifier(), recipe.preprocessor


def write_classifier(source: Path, folder: Path, base: Base) -> None:
    net, preprocessor = open_classifier(source, base)
    net.save_pretrained(folder)
    write_companions(preprocessor, folder, base)


def write_companions(preprocessor: Any, folder: Path, base: Base) -> None:
    """Not the base's own tokenizer files, which know neither the padding nor the length that were trained."""
    preprocessor.save_pretrained(folder)
    for path in (*base.folder.glob("LICENSE*"), *base.folder.glob("NOTICE*")):
        shutil.copy(path, folder)


def write_classifier_adapter(source: Path, folder: Path, base: Base) -> None:
    """LoRA, which is zero for a frozen encoder, and every layer that differs from the base's."""
    from peft import get_peft_model

    recipe, net = open_network(source, base)
    own, is_text = net.encoder.config, base.training["recipe"] == "text"
    if not net.base_layers:
        raise FederatedError(f'a {own.model_type} model has no layers for an adapter; export it in the format "merged"')
    count = recipe.base_config.num_hidden_layers if is_text else 0
    adds_layer = is_text and own.num_hidden_layers > count
    # PEFT can add a layer to BERT alone, and cannot change a config.
    if (adds_layer and own.model_type != "bert") or hasattr(own, "classifier_pooling"):
        raise FederatedError(
            f'an adapter cannot change the pooling of a {own.model_type} model; export it in the format "merged"'
        )
    factors = {name.removeprefix("encoder."): value for name, value in net.state_dict().items() if ".lora_" in name}
    classifier = net.as_classifier(with_adapter=False)
    # PEFT has no task type for image classification.
    task = "SEQ_CLS" if is_text else None
    config = net.lora_config(recipe.given["rank"] or 1, modules_to_save=net.added_modules, task_type=task)
    adapter = get_peft_model(classifier, config)
    adapter.load_state_dict({name.replace(".weight", ".default.weight"): one for name, one in factors.items()}, False)
    config = adapter.peft_config["default"]
    config.layer_replication = [(0, count), (count - 1, count)] if adds_layer else None
    config.base_model_name_or_path, config.revision = base.place, base.revision
    adapter.save_pretrained(folder, save_embedding_layers=False)
    write_companions(recipe.preprocessor, folder, base)
