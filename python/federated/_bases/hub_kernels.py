"""Keeps libraries from downloading and running kernels from the Hugging Face Hub. No digest covers that code."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module
from importlib.util import find_spec
from threading import RLock
from typing import Any, NoReturn, cast

from .._util.text import one_line, warn

# The variable of transformers, and the values that it takes for true. Its default is true, but ours is false.
VARIABLE, TRUE_VALUES = "USE_HUB_KERNELS", ("1", "true", "y", "yes", "on")
# Some models, and bitsandbytes, call these functions whatever the variable says.
LOADERS = {"transformers.integrations.hub_kernels": "get_kernel_hub", "kernels": "get_kernel"}
# The implementations of experts that need only PyTorch. Others fetch their kernel in the first forward pass.
BUILT_IN_EXPERTS = (None, "auto", "eager", "batched_mm", "grouped_mm")
LOCK = RLock()


def allows_hub_kernels() -> bool:
    return os.environ.get(VARIABLE, "").lower() in TRUE_VALUES


def refuse_kernel(name: str, *_: Any, **__: Any) -> NoReturn:
    # After this exception, the libraries use their own implementation if they have one.
    raise FileNotFoundError(f'it needs the kernel "{name}" from the Hugging Face Hub; set {VARIABLE}=1 to allow that')


@contextmanager
def without_hub_kernels() -> Iterator[None]:
    """Build models that never use the Hub's kernels, unless the machine's owner has asked for them.

    Everything is restored afterwards. A program's own models may use kernels, and would fail with the variable off.
    """
    with LOCK, ExitStack() as restore:
        if not allows_hub_kernels():
            replace_loaders(restore)
            if VARIABLE in os.environ:
                restore.callback(os.environ.update, {VARIABLE: os.environ[VARIABLE]})
            else:
                restore.callback(os.environ.pop, VARIABLE, None)
            os.environ[VARIABLE] = "0"
        yield


def replace_loaders(restore: ExitStack) -> None:
    # A custom recipe may not need transformers, whose import takes seconds.
    if "transformers" not in sys.modules or find_spec("kernels") is None:
        return
    # A module that is imported after a replacement would keep it permanently.
    for module, name in [(import_module(path), name) for path, name in LOADERS.items()]:
        if hasattr(module, name):
            restore.callback(setattr, module, name, getattr(module, name))
            setattr(module, name, refuse_kernel)


def import_bitsandbytes() -> None:
    """Import it before PEFT does, because on some CPUs its import fetches a kernel."""
    if "bitsandbytes" in sys.modules or find_spec("bitsandbytes") is None:
        return
    try:
        with without_hub_kernels():
            import_module("bitsandbytes")
    except Exception as error:
        # Python now reports it as missing. Otherwise PEFT would fail on it, even for a model that is not quantized.
        sys.modules["bitsandbytes"] = cast(Any, None)
        reason = one_line(f"{type(error).__name__}: {error!s:.200}")
        warn(f"load_in_4bit is not available, because the package bitsandbytes cannot be imported: {reason}")


def refuse_hub_experts(config: dict[str, Any]) -> None:
    """Raise if a model's config, or that of one of its parts, selects experts that need a kernel from the Hub."""
    for key, value in config.items():
        if "experts_implementation" in key and value not in BUILT_IN_EXPERTS and not allows_hub_kernels():
            raise ValueError(f'its config.json has "{key}": {value!r:.80}; remove that key, or set {VARIABLE}=1')
        if isinstance(value, dict):
            refuse_hub_experts(value)
