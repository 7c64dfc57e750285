"""Loads a base model onto the local device, in a precision that suits the device."""

from __future__ import annotations

import json
import math
import os
import re
from collections.abc import Callable
from contextlib import suppress
from importlib.util import find_spec
from logging import ERROR, getLogger
from pathlib import Path
from typing import Any

from safetensors import SafetensorError, safe_open

from .._util.cgroups import total_memory
from .._util.progress import progress
from .._util.text import one_line, pip_command, warn
from ..errors import FederatedError
from .contents import INDEX, PREPROCESSING, WEIGHTS, defect_of, matches, settings_defect, weights_of
from .hub_kernels import import_bitsandbytes, refuse_hub_experts, without_hub_kernels
from .nvidia import gpu_problem, warn_once

# Attention implementations that need only PyTorch. A base's config could otherwise name a kernel on the Hub.
BUILT_IN_ATTENTION = (None, "eager", "sdpa")
DEVICES = ("auto", "cpu", "cuda", "mps")
# From this many weights on, the memory that 16 bits save is worth the time of widening them in each pass.
LARGE_BASE = 10**9
# Whether the GPU has proved too small. Child processes and services find that out for themselves.
_has_left_gpu = False


def choose_device(choice: str | None, is_default: bool = False) -> None:
    """Apply the option --device to this process and its children. A default does not replace an earlier choice."""
    if choice and not (is_default and os.environ.get("FEDERATED_DEVICE")):
        os.environ["FEDERATED_DEVICE"] = choice


def device_choice() -> str:
    return os.environ.get("FEDERATED_DEVICE") or "auto"


def may_leave_gpu(kind: str) -> bool:
    """Return whether a device is a GPU that the user has not asked for."""
    return kind != "cpu" and device_choice() == "auto"


def leave_gpu(kind: str) -> None:
    """Make the CPU the automatic choice for the rest of this process, and say so."""
    global _has_left_gpu
    _has_left_gpu = True
    warn(
        f"using the CPU, because the model does not fit in the free memory of {device_name(kind)}."
        " --device cpu hides this warning"
    )


def available_devices() -> list[str]:
    """Return the devices that PyTorch can use, fastest first."""
    import torch

    return ["cuda"] * torch.cuda.is_available() + ["mps"] * torch.backends.mps.is_available() + ["cpu"]


def device(prefers_cpu: bool = False) -> str:
    """Return the device that the user has chosen, or else the fastest one, and prepare PyTorch for it."""
    if (kind := chosen_device(prefers_cpu)) == "cuda":
        import torch

        # cuDNN's attention makes a plan for each new shape, which takes longer than a step. Our shapes keep changing.
        torch.backends.cuda.enable_cudnn_sdp(False)
    return kind


def chosen_device(prefers_cpu: bool) -> str:
    choice, prefers_cpu = device_choice(), prefers_cpu or _has_left_gpu
    if (choice == "cuda" or (choice == "auto" and not prefers_cpu)) and (problem := gpu_problem()):
        if choice == "cuda":
            raise FederatedError(f'the device "cuda" cannot be used, because {problem.reason}. {problem.remedy}')
        warn_once(problem)
        return "cpu"
    if choice == "auto":
        return "cpu" if prefers_cpu else available_devices()[0]
    if choice not in (available := available_devices()):
        raise FederatedError(
            f'the device "{choice}" is not available to PyTorch here;'
            f" set --device or FEDERATED_DEVICE to one of: auto, {', '.join(available)}"
        )
    return choice


def device_name(kind: str | None = None) -> str:
    import torch

    return {"cpu": "the CPU", "mps": "the Apple GPU"}.get(kind or device()) or f"the GPU {torch.cuda.get_device_name()}"


def device_memory(kind: str | None = None) -> int:
    """Return the device's memory in bytes, within the limits of a container, a service or a job."""
    import torch

    if (kind := kind or device()) == "mps":
        return int(torch.mps.recommended_max_memory())
    if kind == "cuda":
        return int(torch.cuda.get_device_properties(0).total_memory)
    return total_memory()


def has_native_bf16() -> bool:
    """Return whether the device has native bfloat16. Older devices emulate it, which is slower than float32."""
    import torch

    if device() == "cuda":
        return bool(torch.cuda.is_bf16_supported(including_emulation=False))
    with suppress(OSError):
        return re.search(r"\b(avx512_bf16|amx_bf16)\b", Path("/proc/cpuinfo").read_text()) is not None
    return False


def stored_weights(folder: Path) -> dict[str, int]:
    """Return the number of weights of each dtype, such as BF16."""
    counts: dict[str, int] = {}
    for path in weights_of(folder):
        # load() reports a damaged file.
        with suppress(SafetensorError), safe_open(path, "np") as file:
            for tensor in map(file.get_slice, file.keys()):
                counts[tensor.get_dtype()] = counts.get(tensor.get_dtype(), 0) + math.prod(tensor.get_shape())
    return counts


def precision(folder: Path, prefers_float32: bool = False) -> Any:
    """Choose bfloat16 if float32 needs over half the memory, or if the base is stored in it and runs fast with it."""
    import torch

    counts = stored_weights(folder)
    is_large = 4 * sum(counts.values()) > device_memory() / 2
    is_lossless = counts.get("BF16", 0) > sum(counts.values()) / 2
    is_fast = is_lossless and has_native_bf16() and not prefers_float32
    return torch.bfloat16 if is_large or is_fast else torch.float32


def load_for_training(kind: Any, folder: Path, prefers_float32: bool = False, **options: Any) -> Any:
    """Load a frozen base. Memory decides the type in which it is held, and speed the type in which it computes."""
    import torch

    from .widening import compute_in_float32

    dtype, counts = precision(folder, prefers_float32), stored_weights(folder)
    if device() != "cpu" or has_native_bf16():
        return load(kind, folder, dtype=dtype, **options)
    if dtype != torch.float32 or sum(counts.values()) >= LARGE_BASE:
        dtype = {"BF16": torch.bfloat16, "F16": torch.float16}.get(max(counts, key=counts.__getitem__), dtype)
    compute_in_float32(net := load(kind, folder, dtype=dtype, **options))
    return net


def answers_in_float32(weights: int) -> bool:
    """Return whether to widen a 16-bit model of this size to generate text. A site may be training beside it."""
    return not has_native_bf16() and 4 * weights <= device_memory() / 4


def quiet() -> None:
    """Silence the warnings and progress bars of transformers, which users do not need."""
    from transformers import logging

    logging.set_verbosity_error()
    logging.disable_progress_bar()
    # PEFT imports bitsandbytes if it is installed, which warns about an optional kernel in the middle of an answer.
    for library in ("bitsandbytes", "kernels"):
        getLogger(library).setLevel(ERROR)


def refuse_other_weights(folder: Path, config: dict[str, Any]) -> None:
    """Raise if the config or index points transformers to a file outside the model, which no digest would cover."""
    index = folder / INDEX
    referenced = [*json.loads(index.read_text()).get("weight_map", {}).values()] if index.exists() else []
    referenced += [config["transformers_weights"]] if "transformers_weights" in config else []
    for name in map(str, referenced):
        if "/" in name or not matches(name, (INDEX, *WEIGHTS)):
            raise ValueError(f"it refers to the weights file {name!r:.80}, which is not part of the model")


def from_files(kind: Any, folder: Path, **options: Any) -> Any:
    """Call `kind.from_pretrained()` without running the base's code, or fetching a kernel or another model."""
    quiet()
    try:
        config = json.loads((folder / "config.json").read_text())
        for key in ("attn_implementation", "_attn_implementation", "_attn_implementation_internal"):
            if config.get(key) not in BUILT_IN_ATTENTION:
                raise ValueError(f'its config.json has "{key}": {config[key]!r:.80}; remove that key')
        if (folder / "adapter_config.json").exists():
            raise ValueError("it is an adapter; merge it into its base model first")
        refuse_other_weights(folder, config)
        refuse_hub_experts(config)
        with progress("loading the model"), without_hub_kernels():
            return kind.from_pretrained(folder, trust_remote_code=False, **options)
    except (OSError, ValueError, ImportError, SafetensorError) as error:
        reason = (
            "it requires custom code (trust_remote_code), which is never run"
            if "trust_remote_code" in str(error)
            else defect_of(folder) or settings_defect(folder) or str(error)
        )
        raise FederatedError(
            f"the model in {folder} cannot be loaded by {kind.__name__}: {one_line(reason.strip().splitlines()[0])}"
        ) from None


def load_tokenizer(folder: Path) -> Any:
    from transformers import AutoTokenizer

    return from_files(AutoTokenizer, folder)


def load_image_processor(folder: Path) -> Any:
    """Load the image processor. Always use Pillow, because torchvision resizes slightly differently."""
    from transformers import AutoImageProcessor

    if not any((folder / name).exists() for name in PREPROCESSING):
        raise FederatedError(
            f"the model in {folder} has no {PREPROCESSING[0]}, so it does not take images; choose an image encoder,"
            " such as facebook/dinov2-small"
        )
    return from_files(AutoImageProcessor, folder, backend="pil")


def load(
    kind: Any,
    folder: Path,
    *,
    load_in_4bit: bool = False,
    may_lack: Callable[[str], bool] | None = None,
    unquantized: list[str] | None = None,
    **options: Any,
) -> Any:
    """Load a transformers model, in float32 by default.

    Weights that the files lack are initialized with a fixed seed. If `may_lack` is given, a missing weight is an error
    unless `may_lack` returns true for its name.
    """
    import torch

    quiet()
    import_bitsandbytes()
    options.setdefault("dtype", torch.float32)
    if unpacking := dequantizing(folder):
        if load_in_4bit:
            raise FederatedError(
                f"the model in {folder} is stored quantized, so load_in_4bit does not apply; choose its BF16 variant"
            )
        options["quantization_config"] = unpacking
    elif load_in_4bit:
        options.update(quantization_config=four_bits(options["dtype"], unquantized), device_map={"": device()})
    # The error that transformers raises for a wrong shape refers to a log that quiet() suppresses.
    may_resize = options.pop("ignore_mismatched_sizes", False)
    with torch.random.fork_rng([]):
        torch.default_generator.manual_seed(0)
        net, report = from_files(kind, folder, output_loading_info=True, ignore_mismatched_sizes=True, **options)
    if report["mismatched_keys"] and not may_resize:
        name, stored, needed = min(report["mismatched_keys"])
        raise FederatedError(
            f"the weights in {folder} do not match the model's config: {name} has the shape {list(stored)}"
            f" instead of {list(needed)}; use the config.json that was saved with them"
        )
    initialized = [*report["missing_keys"], *(name for name, *_ in report["mismatched_keys"])]
    missing = sorted(name for name in initialized if may_lack and not may_lack(name))
    if missing:
        raise FederatedError(
            f"the model in {folder} lacks {len(missing)} of the weights that {type(net).__name__} needs, such as"
            f" {missing[0]}. They would be initialized randomly; choose a base model that was trained for this task"
        )
    for layer in net.modules():
        # On some CPUs the first evaluation would repack 4-bit weights for a kernel that has no backward pass.
        if hasattr(layer, "support_avx512bf16_for_cpu"):
            layer.support_avx512bf16_for_cpu = False
    return net


def dequantizing(folder: Path) -> Any:
    """Return a config that unpacks weights stored as FP8 or MXFP4, whose kernels cannot train, or else None."""
    from transformers.quantizers import AutoQuantizationConfig

    # from_files() reports a config that cannot be read.
    with suppress(OSError, ValueError, KeyError, ImportError, AttributeError):
        stored = json.loads((folder / "config.json").read_text())["quantization_config"]
        if hasattr(config := AutoQuantizationConfig.from_dict(stored), "dequantize"):
            config.dequantize = True
            return config
    return None


def four_bits(dtype: Any, unquantized: list[str] | None) -> Any:
    """Return QLoRA's config: NF4 with quantized scales. `unquantized` matches modules to skip (default: the last)."""
    from transformers import BitsAndBytesConfig

    if find_spec("bitsandbytes") is None:
        raise FederatedError(
            f"the option load_in_4bit needs the package bitsandbytes. Run: {pip_command('bitsandbytes')}"
        )
    return BitsAndBytesConfig(
        load_in_4bit=True,
        bnb_4bit_quant_type="nf4",
        bnb_4bit_use_double_quant=True,
        bnb_4bit_compute_dtype=dtype,
        llm_int8_skip_modules=unquantized,
    )
