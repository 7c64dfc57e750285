"""Wraps models that are dicts of named arrays."""

from __future__ import annotations

import copy
import json
import sys
from collections.abc import Collection, Iterable, Mapping, MutableMapping
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save_file

from ..._util.values import is_a
from ...errors import ModelError
from .files import load_arrays
from .model import Arrays, Model, require


class ArrayModel(Model):
    """A dict of numpy arrays. An empty dict accepts any tensors."""

    def __init__(self, arrays: MutableMapping[str, Any]) -> None:
        for name, value in arrays.items():
            if not isinstance(name, str) or not has_numbers(value):
                raise ModelError(
                    f"a model given as a dict must map names to numeric arrays, but got {name!r}: {type(value)}"
                )
        self.target = arrays
        self.takes_all = not arrays

    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        if not self.takes_all:
            require(values, {name: np.shape(value) for name, value in self.target.items()})
        for name, value in values.items():
            current = self.target.get(name)
            if is_a(current, "torch", "Tensor"):
                # Copy in place, because the tensors of a state_dict() share memory with the module.
                current.detach().copy_(sys.modules["torch"].from_numpy(value))
            else:
                self.target[name] = value.copy() if current is None else value.astype(np.asarray(current).dtype)

    def read(self, names: Iterable[str]) -> Arrays:
        return {name: array_of(self.target[name]) for name in names if name in self.target}

    def for_site(self, data: Any) -> Model:
        return ArrayModel(copy.deepcopy(self.target))

    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        self.load({name: value for name, value in load_arrays(path).items() if name not in received})

    def save(self, path: Path) -> list[str] | None:
        arrays = {name: np.asarray(array_of(value), order="C") for name, value in self.target.items()}
        save_file(arrays, path, metadata={"order": json.dumps(list(arrays))})
        return None


def has_numbers(value: Any) -> bool:
    """Return whether the value is a numeric array or can be converted to one."""
    try:
        return is_a(value, "torch", "Tensor") or np.asarray(value).dtype.kind not in "OSUMm"
    except ValueError:
        # The rows have different lengths.
        return False


def array_of(value: Any) -> NDArray[Any]:
    """Convert a value to a numpy array, even a PyTorch tensor that requires gradients or has a dtype numpy lacks."""
    if is_a(value, "torch", "Tensor"):
        value = value.detach().cpu()
        narrow = value.is_floating_point() and str(value.dtype) not in (
            "torch.float16",
            "torch.float32",
            "torch.float64",
        )
        value = value.float() if narrow else value
    return np.asarray(value)
