"""The export formats of a trained model: an adapter for its base, a merged model, or a model for Ollama."""

from __future__ import annotations

import copy
import json
import re
import shutil
import warnings
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from safetensors import safe_open

from ..._bases import Base, fetch, load, load_tokenizer, quiet
from ..._bases.chat_template import stop_ids, takes_system
from ..._bases.contents import weights_of
from ..._bases.loading import from_files, load_image_processor
from ..._bases.workload_template import with_default_system, workload_template
from ..._read.memory import available_memory
from ..._util.progress import progress, tracked
from ..._util.text import size_text, warn
from ..._workload.declaration import exported_settings
from ...errors import FederatedError
from ..adapters import ADAPTER as ADAPTER
from ..adapters import is_chat_adapter, is_plain_lora, open_adapter, trusted_config
from ..training_file import RECIPE, write_training
from ..unmerged import UNMERGED, open_unmerged
from .adapter_files import recipe_adapter_config
from .classifiers import open_classifier, write_classifier, write_classifier_adapter
from .correction import CORRECTION_FILE, NO_ADAPTER, merge_correction, separate_correction
from .layout import add_multimodal_names, add_unloaded_tensors, merged_config
from .ollama import warn_about_family, write_modelfile

CONFIG = "config.json"
# Beside a simulation's chat model, this file describes the base that it was trained from.
BASE_FILE = "base.json"
# The base's files that an export includes: the tokenizer, the processors, the generation settings and the license.
COMPANIONS = (
    "tokenizer*", "special_tokens_map.json", "added_tokens.json", "vocab.*", "merges.txt", "*.model",
    "tekken.json", "*processor_config.json", "chat_template.*", "generation_config.json", "LICENSE*", "NOTICE*",
)  # fmt: skip
MEMORY_ADVICE = (
    "A site that is training, tuning or comparing holds another copy, so wait until it is idle (see fed status),"
    " stop other programs, or use a larger machine"
)
# The transformers class for each task type of an adapter.
CLASSES = {
    "CAUSAL_LM": "AutoModelForCausalLM",
    "SEQ_2_SEQ_LM": "AutoModelForSeq2SeqLM",
    "SEQ_CLS": "AutoModelForSequenceClassification",
    "TOKEN_CLS": "AutoModelForTokenClassification",
    "QUESTION_ANS": "AutoModelForQuestionAnswering",
    "FEATURE_EXTRACTION": "AutoModel",
}


def unpack(folder: Path, training: Mapping[str, Any] | None = None) -> None:
    """Convert a folder with a workload's model.safetensors, in place, to one that PEFT or transformers can load."""
    model = folder / "model.safetensors"
    with safe_open(model, "np") as file:
        metadata = file.metadata() or {}
    if "adapter_config" in metadata:
        model.rename(folder / "adapter_model.safetensors")
        separate_correction(folder / "adapter_model.safetensors")
        (folder / ADAPTER).write_text(metadata["adapter_config"])
    elif "transformers_config" in metadata:
        (folder / CONFIG).write_text(metadata["transformers_config"])
    elif config := recipe_adapter_config(model, training) or json.loads(metadata.get("imported_adapter_config", "{}")):
        # A copy, because a site recognises an imported adapter by its model.safetensors, and installs that file.
        separate_correction(Path(shutil.copy(model, folder / "adapter_model.safetensors")))
        (folder / ADAPTER).write_text(json.dumps(config, indent=2))


def write_adapter(source: Path, folder: Path, base: Base) -> None:
    """Export a folder from unpack() as an adapter, for PEFT and other programs that load one with its base."""
    if base.has_head:
        return write_classifier_adapter(source, folder, base)
    if not (source / ADAPTER).exists():
        raise FederatedError('the workload is a full model, not an adapter; export it in the format "merged"')
    if (source / CORRECTION_FILE).exists():
        raise FederatedError(NO_ADAPTER)
    config = json.loads((source / ADAPTER).read_text())
    config.update(base_model_name_or_path=base.place, revision=base.revision)
    folder.mkdir(parents=True, exist_ok=True)
    weights = Path(shutil.copy(source / "adapter_model.safetensors", folder))
    if base.spec.descriptor.generates_text and not config.get("target_parameters"):
        add_multimodal_names(base.folder, weights, config)
    (folder / ADAPTER).write_text(json.dumps(config, indent=2))
    copy_companions(base, folder)


def write_local_adapter(source: Path, folder: Path, base: Base) -> None:
    """Write an adapter that names this machine's copy of its base, so that it loads without a network."""
    write_adapter(source, folder, base)
    config = json.loads((folder / ADAPTER).read_text())
    config.update(base_model_name_or_path=str(base.folder.resolve()), revision=None)
    (folder / ADAPTER).write_text(json.dumps(config, indent=2))
    (folder / RECIPE).write_text(json.dumps(base.training, indent=2) + "\n")


def can_stay_adapter(source: Path) -> bool:
    """Tell whether a folder from unpack() has nothing but an adapter that `open_adapter()` can load."""
    is_adapter = (source / ADAPTER).exists() and not (source / CORRECTION_FILE).exists()
    return is_adapter and is_plain_lora(trusted_config(source))


def write_merged(source: Path, folder: Path, base: Base) -> None:
    """Export a self-contained model in the dtype of its base."""
    base_folder = base.folder
    folder.mkdir(parents=True, exist_ok=True)
    if base.has_head:
        return write_classifier(source, folder, base)
    if (source / ADAPTER).exists():
        net = merge(source, base)
        with progress("writing the model"):
            net.save_pretrained(folder)
        if net.can_generate():
            add_unloaded_tensors(base_folder, folder, net.state_dict().keys())
    else:
        for name in (CONFIG, "model.safetensors"):
            shutil.copy(source / name, folder)
    copy_companions(base, folder)
    put_template_inside(folder)
    config = merged_config(base_folder, json.loads((folder / CONFIG).read_text()))
    (folder / CONFIG).write_text(json.dumps(config, indent=2))


def write_ollama(source: Path, folder: Path, base: Base) -> None:
    """Export the merged model with a Modelfile for Ollama."""
    if base.has_head:
        raise FederatedError('Ollama cannot run a classifier; export it in the format "merged"')
    write_merged(source, folder, base)
    write_training(folder, base.training)
    write_modelfile(folder)
    warn_about_family(folder)


FORMS: dict[str, Callable[[Path, Path, Base], None]] = {
    "peft": write_adapter,
    "merged": write_merged,
    "ollama": write_ollama,
}


def open_model(source: Path, base: Base, trained: bool = True) -> tuple[Any, Any]:
    """Return the model that write_merged() would write, or only the base if not `trained`, and its tokenizer."""
    import transformers

    if base.has_head:
        return open_classifier(source, base, trained)
    base_folder = base.folder
    tokenizer = load_tokenizer(base_folder)
    tokenizer.chat_template = template_of(base, tokenizer)
    if (source / ADAPTER).exists():
        net = merge(source, base) if trained else load_base(source, base)
        if task := base.spec.declaration:
            settings = exported_settings(net.generation_config.to_diff_dict(), task)
            net.generation_config = transformers.GenerationConfig(**settings)
        return net, tokenizer
    (kind, *_) = json.loads((source / CONFIG).read_text())["architectures"]
    return from_files(getattr(transformers, kind), source if trained else base_folder, dtype="auto"), tokenizer


def open_folder(folder: Path) -> tuple[Any, Any]:
    """Load the model and preprocessor from a folder with a merged model, or with an adapter that names its base."""
    import transformers

    quiet()
    if (folder / UNMERGED).exists():
        return open_unmerged(folder)
    if is_chat_adapter(folder):
        return open_adapter(folder)
    if not (folder / CONFIG).exists():
        raise FederatedError(f'"{folder}" does not contain a full model; export one with fed model export --as merged')
    (kind, *_) = json.loads((folder / CONFIG).read_text())["architectures"]
    warn_if_too_large(folder)
    load_preprocessor = load_image_processor if kind.endswith("ImageClassification") else load_tokenizer
    return from_files(getattr(transformers, kind), folder, dtype="auto"), load_preprocessor(folder)


def warn_if_too_large(folder: Path) -> None:
    """Warn before a model is loaded, because the system ends a process that lacks memory without a message."""
    if (size := sum(path.stat().st_size for path in weights_of(folder))) > (free := available_memory()):
        warn(f"the model needs {size_text(size)} of memory, but only {size_text(free)} is free. {MEMORY_ADVICE}")


def open_base_of(folder: Path) -> tuple[Any, Any]:
    """Load the base that a folder's BASE_FILE describes, with the tokenizer and chat template of the folder's model."""
    from ..._bases.layers import language_model_class

    try:
        base = fetch(json.loads((folder / BASE_FILE).read_text()))
    except ValueError, KeyError, TypeError:
        raise FederatedError(f'"{folder / BASE_FILE}" does not describe a base model; copy the folder again') from None
    return load(language_model_class(base), base, dtype="auto"), load_tokenizer(folder)


def load_base(adapter: Path, base: Base) -> Any:
    """Load an adapter's base model, with the number of classes and tokens that the adapter was trained for."""
    import transformers

    from ..._bases.layers import language_model_class

    quiet()
    config = json.loads((adapter / ADAPTER).read_text())
    (kind, *_) = json.loads((base.folder / CONFIG).read_text()).get("architectures") or ["AutoModel"]
    shapes = shapes_of(adapter / "adapter_model.safetensors")
    heads = [shape[0] for name, shape in shapes.items() if re.search(r"\.(score|classifier|out_proj)\.weight$", name)]
    classes: dict[str, Any] = {}
    if config.get("task_type") in ("SEQ_CLS", "TOKEN_CLS") and heads:
        classes["id2label"] = dict(enumerate(base.labels or (f"LABEL_{number}" for number in range(heads[-1]))))
        classes["ignore_mismatched_sizes"] = True
    task = config.get("task_type")
    auto = language_model_class(base.folder) if task == "CAUSAL_LM" else getattr(transformers, CLASSES.get(task, kind))
    warn_if_too_large(base.folder)
    net = load(auto, base.folder, dtype="auto", **classes)
    vocab_sizes = [shape[0] for name, shape in shapes.items() if name.endswith(("embed_tokens.weight", "wte.weight"))]
    if vocab_sizes and vocab_sizes[0] != net.get_input_embeddings().weight.shape[0]:
        net.resize_token_embeddings(vocab_sizes[0])
    return net


def merge(adapter: Path, base: Base) -> Any:
    """Merge the adapter into its base. Add in float32, so that small changes are rounded only once."""
    config = trusted_config(adapter)

    import peft

    net = load_base(adapter, base)
    # A model in bfloat16 keeps some tensors in float32, such as a router's bias and the rotary frequencies.
    usual, dtypes = net.dtype, {name: one.dtype for name, one in (*net.named_parameters(), *net.named_buffers())}
    # Other methods may round their own tensors to the base's type while they are loaded.
    is_layerwise = is_plain_lora(config)
    net = peft.PeftModel.from_pretrained(net if is_layerwise else net.float(), adapter, torch_device="cpu")
    if not hasattr(net, "merge_and_unload"):
        kind = net.peft_config["default"].peft_type
        raise FederatedError(
            f'an adapter of type {kind} cannot be merged into its base model; export it in the format "peft"'
        )
    if is_layerwise:
        merge_each_layer(net)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "(?i).*already.*merged")
        net = net.merge_and_unload()
    merge_correction(adapter, net)
    for name, tensor in (*net.named_parameters(), *net.named_buffers()):
        tensor.data = tensor.data.to(dtypes.get(name, usual))
    return net


def merge_each_layer(net: Any) -> None:
    """Merge the LoRA layers in turn, so that only one of them is in float32 at a time."""
    from peft.tuners.lora import LoraLayer

    layers: list[Any] = [layer for layer in net.modules() if isinstance(layer, LoraLayer)]
    for layer in tracked(layers, "merging the adapter"):
        stored = {one: one.data for one in layer.get_base_layer().parameters()}
        layer.float().merge()
        for parameter, tensor in stored.items():
            parameter.data = tensor.copy_(parameter.data)


def shapes_of(path: Path) -> dict[str, list[int]]:
    with safe_open(path, "np") as file:
        return {name: file.get_slice(name).get_shape() for name in file.keys()}  # noqa: SIM118 - not a dict


def copy_companions(base: Base, folder: Path) -> None:
    for pattern in COMPANIONS:
        for path in base.folder.glob(pattern):
            shutil.copy(path, folder)
    settings = folder / "tokenizer_config.json"
    has_template = settings.exists() and "chat_template" in json.loads(settings.read_text())
    if base.template or has_template or (folder / "chat_template.jinja").exists():
        write_chat_settings(base, folder)


def template_of(base: Base, tokenizer: Any) -> Any:
    """Return the chat template that the model was trained with. A declared system message is its default."""
    if not base.spec.descriptor.adapts_chat_template:
        return tokenizer.chat_template or base.template
    template = workload_template(tokenizer, base.spec.options.get("reasoning", False), base.spec.adapter)
    if not (task := base.spec.declaration) or not task.system:
        return template
    trained = copy.copy(tokenizer)
    trained.chat_template = template
    return with_default_system(trained.get_chat_template(), task.system, takes_system(trained))


def write_chat_settings(base: Base, folder: Path) -> None:
    """Write the chat template used in training, and generation settings that stop where it ends an answer."""
    from jinja2 import TemplateError

    tokenizer = load_tokenizer(base.folder)
    if (template := template_of(base, tokenizer)) != tokenizer.chat_template:
        tokenizer.chat_template = template
        (folder / "chat_template.jinja").write_text(template, "utf-8")
        # A processor would prefer this older file.
        (folder / "chat_template.json").unlink(missing_ok=True)
    path = folder / "generation_config.json"
    settings = exported_settings(json.loads(path.read_text()) if path.exists() else {}, base.spec.declaration)
    eos_ids = settings.get("eos_token_id", json.loads((base.folder / CONFIG).read_text()).get("eos_token_id"))
    # If no recipe has verified the base, its template may fail, for example because it accepts only images.
    with suppress(TemplateError, TypeError):
        path.write_text(json.dumps({**settings, "eos_token_id": stop_ids(tokenizer, eos_ids)}, indent=2))


def put_template_inside(folder: Path) -> None:
    """Copy the chat template into tokenizer_config.json. Ollama reads it only there, or else answers are empty."""
    template, settings = folder / "chat_template.jinja", folder / "tokenizer_config.json"
    if template.exists() and settings.exists():
        config = {**json.loads(settings.read_text("utf-8")), "chat_template": template.read_text("utf-8")}
        settings.write_text(json.dumps(config, indent=2, ensure_ascii=False), "utf-8")
