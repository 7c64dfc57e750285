"""Wraps modules with a PEFT adapter, added by get_peft_model() or by add_adapter() of transformers."""

from __future__ import annotations

import json
import math
import re
import tempfile
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

import torch
from numpy.typing import NDArray
from safetensors import safe_open

from ..._bases.checksums import digest
from ..._bases.contents import weights_of
from ..._util.values import is_a
from ..._workload.training import CORRECTION
from ...errors import ModelError
from .model import Arrays, Model, some
from .modules import ModuleModel, bare, is_statistic, plain_name

# The prefix that PEFT's files add to the tensor names of the base model.
ROOT = "base_model.model."


def corner(shape: tuple[int, ...]) -> tuple[slice, ...]:
    """Return the slices that select a leading block of this shape."""
    return tuple(slice(length) for length in shape)


def is_wider(name: str, shape: tuple[int, ...], local: tuple[int, ...] | None) -> bool:
    """Return whether a received LoRA factor has a higher rank than the model's: more rows in A, or columns in B."""
    match = re.search(r"lora_(?:embedding_)?([AB])(\.weight)?$", name)
    if match is None or local is None or len(shape) != len(local):
        return False
    axis = "AB".index(match[1])
    return shape[axis] > local[axis] and shape[:axis] + shape[axis + 1 :] == local[:axis] + local[axis + 1 :]


def scale_of(config: Mapping[str, Any]) -> float | None:
    """Return the factor of LoRA's product, or None for another kind of adapter."""
    rank, alpha = config.get("r"), config.get("lora_alpha")
    if not isinstance(rank, int) or rank < 1 or not isinstance(alpha, (int, float)):
        return None
    return alpha / (math.sqrt(rank) if config.get("use_rslora") else rank)


def folder_here(base: str, revision: str | None) -> Path | None:
    """Return the local folder from which a base model was loaded, without contacting the Hub."""
    from huggingface_hub import try_to_load_from_cache
    from huggingface_hub.errors import HFValidationError

    if Path(base, "config.json").exists():
        return Path(base)
    try:
        config = try_to_load_from_cache(base, "config.json", revision=revision)
    except HFValidationError:
        return None
    return Path(config).parent if isinstance(config, (str, Path)) else None


class AdapterModel(ModuleModel):
    """The active adapter and all other trainable tensors. The base model is not sent.

    The adapter may have a lower rank than the workload's. It then holds the leading components of each factor.
    """

    def __init__(self, module: torch.nn.Module) -> None:
        super().__init__(module)
        self.whole: Arrays = {}
        # Whether the base model has been compared with the workload's.
        self.knows_base = False
        # PEFT's last answer, and the state of the module for which it holds.
        self.cached_tensors: dict[str, torch.Tensor] = {}
        self.cached_for: object = None
        self.refuse_computed()

    @property
    def adapter(self) -> str:
        """The name of the active adapter. It is local to this process, and is not stored in files."""
        active = self.module.active_adapters
        names = list(active() if callable(active) else active)
        if len(names) != 1:
            raise ModelError(
                f"the model has {len(names)} active adapters, but exactly one is required; select it with set_adapter()"
            )
        return str(names[0])

    @property
    def root(self) -> str:
        return "" if is_a(self.module, "peft", "PeftModel") else ROOT

    @property
    def base(self) -> Path | None:
        """The folder of the base model, if it was loaded from files."""
        name = self.module.peft_config[self.adapter].base_model_name_or_path
        revision = getattr(getattr(self.module, "config", None), "_commit_hash", None)
        return folder_here(name, revision) if name else None

    def base_weights(self) -> list[str]:
        """Return the digests of the base model's weight files, which should be the same on every Island."""
        return [] if self.base is None else sorted(map(digest, weights_of(self.base)))

    def adapter_tensors(self) -> dict[str, torch.Tensor]:
        """Return the adapter's tensors that PEFT saves, under their names in PEFT's files.

        PEFT needs tenths of a second for this, several times a round. Its tensors share their memory with the module's,
        so they stay valid until one of those is replaced or moved.
        """
        pointers = {tensor.data_ptr() for tensor in (*self.module.parameters(), *self.module.buffers())}
        if self.cached_for != (self.adapter, pointers):
            self.cached_tensors = self.saved_by_peft()
            is_shared = all(tensor.data_ptr() in pointers for tensor in self.cached_tensors.values())
            self.cached_for = (self.adapter, pointers) if is_shared else None
        return dict(self.cached_tensors)

    def saved_by_peft(self) -> dict[str, torch.Tensor]:
        from peft import get_peft_model_state_dict

        # By default, PEFT asks the Hugging Face Hub on every call whether the vocabulary is the base model's.
        tensors = get_peft_model_state_dict(self.module, adapter_name=self.adapter, save_embedding_layers=False)
        if "prompt_embeddings" in tensors:
            encoder = self.module.prompt_encoder[self.adapter]
            if {name for name, _ in encoder.named_parameters()} == {"embedding.weight"}:
                # PEFT returns a copy, which could not be updated in place.
                tensors["prompt_embeddings"] = encoder.embedding.weight.detach()
        return {self.root + plain_name(name): tensor for name, tensor in tensors.items()}

    def refuse_computed(self) -> None:
        """Raise if PEFT saves the adapter in another form than it trains, which cannot be averaged and retrained."""
        config = self.module.peft_config[self.adapter]
        kind = str(getattr(config.peft_type, "value", config.peft_type))
        ptrs = {tensor.data_ptr() for tensor in self.module.state_dict().values() if isinstance(tensor, torch.Tensor)}
        computed = [
            name
            for name, tensor in self.adapter_tensors().items()
            if tensor.is_floating_point() and tensor.numel() and tensor.data_ptr() not in ptrs
        ]
        if kind == "ADALORA" or computed:
            reason = (
                "would choose different ranks on each Island"
                if not computed
                else f"computes {some(computed)} only when it is saved"
            )
            raise ModelError(f"an adapter of type {kind} cannot be trained in a federation: it {reason}")

    def below(self) -> dict[str, torch.Tensor]:
        """Return all tensors except the adapter's."""
        adapter_pointers = {tensor.data_ptr() for tensor in self.adapter_tensors().values()}
        return {
            self.root + plain_name(name): tensor
            for name, tensor in self.module.state_dict().items()
            if isinstance(tensor, torch.Tensor) and tensor.data_ptr() not in adapter_pointers
        }

    def tensors(self) -> dict[str, torch.Tensor]:
        return {**self.below(), **self.adapter_tensors()}

    def own_name(self, name: str) -> str:
        name = plain_name(name)
        if not self.root or name.startswith(self.root):
            return name
        # A stored name of a tensor from add_adapter() may lack the root, and contain the adapter's name.
        return self.root + re.sub(rf"\.{re.escape(self.adapter)}(?=\.|$)", "", name)

    def trained(self) -> set[int]:
        """Return the trainable tensors' data pointers, or the adapter's if it was loaded for inference only."""
        pointers = {p.data_ptr() for p in self.module.parameters() if p.requires_grad}
        return pointers or {tensor.data_ptr() for tensor in self.adapter_tensors().values()}

    def kept(self) -> dict[str, torch.Tensor]:
        trained = self.trained() | self.new_vocabulary()
        extra = {
            name: tensor
            for name, tensor in self.below().items()
            if tensor.data_ptr() in trained or is_statistic(name) or f".{CORRECTION}." in name
        }
        return {**self.adapter_tensors(), **extra}

    def new_vocabulary(self) -> set[int]:
        """Return the embeddings' data pointers if the vocabulary was resized, as by resize_token_embeddings()."""
        config: Any = getattr(self.module, "config", None)
        if self.base is None or not hasattr(config, "vocab_size"):
            return set()
        if type(config).from_pretrained(self.base).vocab_size == config.vocab_size:
            return set()
        layers = [self.module.get_input_embeddings(), self.module.get_output_embeddings()]
        return {p.data_ptr() for layer in layers if layer is not None for p in layer.parameters()}

    def travels(self) -> set[str]:
        trained = self.trained()
        return {
            name
            for name, tensor in self.kept().items()
            if tensor.is_floating_point() and (tensor.data_ptr() in trained or is_statistic(name))
        }

    def lacks(self, names: Iterable[str]) -> bool:
        return not self.knows_base or bool(self.kept().keys() - {self.own_name(name) for name in names})

    def save(self, path: Path) -> list[str] | None:
        self.knows_base = True
        return super().save(path)

    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        with safe_open(path, "np") as file:
            metadata = file.metadata() or {}
        self.require_same_scale(metadata)
        if not self.knows_base:
            self.require_same_base(metadata)
        super().restore(path, received)
        self.knows_base = True

    def require_same_base(self, metadata: Mapping[str, str]) -> None:
        """Raise if the adapter was trained on another base. Updates from two bases cannot be averaged."""
        expected = set(json.loads(metadata.get("base_weights", "[]")))
        if expected and not set(self.base_weights()) <= expected:
            raise ModelError(
                f"the base model in {self.base} has different weights from the one that the workload was created with."
                " Load the workload's base instead. To quantize it, pass a quantization_config to from_pretrained()"
            )

    def require_same_scale(self, metadata: Mapping[str, str]) -> None:
        """Raise if the same tensors have another strength in this model than in the workload's exports."""
        stored = json.loads(metadata.get("adapter_config") or metadata.get("imported_adapter_config") or "{}")
        own, wanted = scale_of(vars(self.module.peft_config[self.adapter])), scale_of(stored)
        if own and wanted and not math.isclose(own, wanted):
            raise ModelError(
                f"this model applies the adapter at {own / wanted:.3g} times its strength. Build it with the"
                f" workload's ratio of lora_alpha to r: r={stored['r']}, lora_alpha={stored['lora_alpha']},"
                f" use_rslora={bool(stored.get('use_rslora'))}"
            )

    def for_site(self, data: Any) -> Model:
        model = super().for_site(data)
        assert isinstance(model, AdapterModel)
        model.knows_base = True
        return model

    def shared(self) -> list[torch.nn.Parameter]:
        kept = {tensor.data_ptr() for tensor in self.kept().values()}
        return [p for p in self.target.parameters() if not p.requires_grad and p.data_ptr() not in kept]

    def take(self, values: Mapping[str, torch.Tensor]) -> None:
        tensors = self.tensors()
        with torch.no_grad():
            for name, value in values.items():
                tensors[name].copy_(value)

    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        values = {self.own_name(name): value for name, value in values.items()}
        shapes = {name: tuple(tensor.shape) for name, tensor in self.tensors().items()}
        self.whole = {name: value for name, value in values.items() if is_wider(name, value.shape, shapes.get(name))}
        self.rank = min((min(shapes[name][:2]) for name in self.whole), default=None)
        super().load({**values, **{name: value[corner(shapes[name])] for name, value in self.whole.items()}})

    def read(self, names: Iterable[str]) -> Arrays:
        arrays = super().read(names)
        for name in arrays:
            if self.own_name(name) in self.whole:
                whole = self.whole[self.own_name(name)].copy()
                whole[corner(arrays[name].shape)] = arrays[name]
                arrays[name] = whole
        return arrays

    def metadata(self) -> dict[str, str]:
        with tempfile.TemporaryDirectory() as folder:
            self.module.peft_config[self.adapter].save_pretrained(folder)
            config = Path(folder, "adapter_config.json").read_text()
        return {"format": "pt", "adapter_config": config, "base_weights": json.dumps(self.base_weights())}


def module_model(module: Any) -> ModuleModel:
    """Wrap a module in an AdapterModel if it has an adapter, and otherwise in a ModuleModel."""
    inner = bare(module)
    has_adapter = is_a(inner, "peft", "PeftModel") or getattr(inner, "_hf_peft_config_loaded", False)
    return AdapterModel(module) if has_adapter else ModuleModel(module)
