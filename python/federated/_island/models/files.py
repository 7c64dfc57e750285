"""Reads model files as numpy arrays."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from safetensors import safe_open

from .model import Arrays


def from_bfloat16(data: NDArray[np.uint8]) -> NDArray[np.float32]:
    """Decode bfloat16, which is the upper half of a float32."""
    return np.asarray((data.view("<u2").astype("<u4") << 16).view("<f4"), np.float32)


def from_e5m2(data: NDArray[np.uint8]) -> NDArray[np.float32]:
    """Decode float8 E5M2, which is the upper half of a float16."""
    return np.asarray((data.astype("<u2") << 8).view("<f2"), np.float32)


def from_e4m3(data: NDArray[np.uint8]) -> NDArray[np.float32]:
    """Decode float8 E4M3, which has four exponent bits, three mantissa bits and no infinity."""
    codes = np.arange(128)
    exponent, mantissa = codes >> 3, codes & 7
    values = np.where(exponent > 0, (8 + mantissa) * 2.0 ** (exponent - 10), mantissa * 2.0**-9)
    values[127] = np.nan
    return np.concatenate([values, -values]).astype(np.float32)[data]


# Decoders for the dtypes that numpy lacks. float32 represents all of their values exactly.
NARROW = {"BF16": from_bfloat16, "F8_E5M2": from_e5m2, "F8_E4M3": from_e4m3}


def load_arrays(path: Path) -> Arrays:
    """Return all tensors of a safetensors file by name."""
    with safe_open(path, "np") as file:
        types = {name: file.get_slice(name).get_dtype() for name in file.keys()}  # noqa: SIM118 - not a dict
        arrays: dict[str, Any] = {
            name: None if kind in NARROW else file.get_tensor(name) for name, kind in types.items()
        }
    narrow = [name for name, kind in types.items() if kind in NARROW]
    if narrow:
        data = np.memmap(path, np.uint8, "r")
        begin = 8 + int.from_bytes(data[:8].tobytes(), "little")
        header = json.loads(data[8:begin].tobytes())
        for name in narrow:
            first, last = header[name]["data_offsets"]
            values = NARROW[types[name]](np.array(data[begin + first : begin + last]))
            arrays[name] = values.reshape(header[name]["shape"])
    return arrays
