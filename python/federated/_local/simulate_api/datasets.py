"""Divides a simulated site's data into training and held-out examples, in the type that the user's functions take."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from ..._util.values import are_columns, count, is_a, is_data
from ...errors import FederatedError

HELD_OUT = 0.2
HELD_OUT_KEYS = ("held_out", "test", "validation", "val", "eval")


@dataclass
class Split:
    # What the site trains on in the session.
    data: Any
    trained: Any
    held_out: Any
    # Makes task.data of some examples.
    wrap: Callable[[Any], Any] = lambda examples: examples


def split(data: Any, name: str) -> Split:
    """Data that already have held-out examples stay as they are."""
    if is_a(data, "federated._read.split", "Examples"):
        return Split(data, data.trained, data.held_out, lambda part: replace(data, trained=part, held_out=part))
    keys = [key for key in HELD_OUT_KEYS if key in data] if isinstance(data, Mapping) and "train" in data else []
    if keys:
        return Split(data, data["train"], data[keys[0]], lambda part: {**data, **dict.fromkeys(["train", *keys], part)})
    size = count(data, name)
    if size < 10:
        raise FederatedError(f"compare=True needs at least 10 examples at each site, but {name} has {size}")
    order, held = np.random.default_rng(0).permutation(size).tolist(), round(HELD_OUT * size)
    trained = take(data, sorted(order[held:]))
    return Split(trained, trained, take(data, sorted(order[:held])))


def has_columns(data: Any) -> bool:
    return isinstance(data, tuple) or (isinstance(data, list) and are_columns(data))


def take(data: Any, rows: Sequence[int]) -> Any:
    """These examples of the data."""
    rows, torch = list(rows), sys.modules.get("torch")
    if isinstance(data, Mapping) or has_columns(data):
        parts = dict(data if isinstance(data, Mapping) else enumerate(data))
        if len({count(part) for part in parts.values() if is_data(part)}) > 1:
            raise FederatedError(
                'compare=True cannot split the data, because its parts differ in length; pass {"train": …, "test": …}'
            )
        taken = {key: take(part, rows) if is_data(part) else part for key, part in parts.items()}
        return taken if isinstance(data, Mapping) else getattr(data, "_make", type(data))(taken.values())
    if isinstance(data, list):
        return [data[row] for row in rows]
    if hasattr(data, "iloc"):
        return data.iloc[rows]
    if is_a(data, "datasets", "Dataset"):
        return data.select(rows)
    if hasattr(data, "shape"):
        return data[rows]
    if torch is not None:
        kinds = torch.utils.data
        if type(data) is kinds.TensorDataset:
            return kinds.TensorDataset(*take(data.tensors, rows))
        if isinstance(data, kinds.DataLoader) and type(data.sampler) in (kinds.RandomSampler, kinds.SequentialSampler):
            shuffle = isinstance(data.sampler, kinds.RandomSampler)
            return kinds.DataLoader(take(data.dataset, rows), data.batch_size, shuffle, collate_fn=data.collate_fn)
        if isinstance(data, kinds.Dataset) and not isinstance(data, kinds.IterableDataset):
            return kinds.Subset(data, rows)
    raise FederatedError(
        f"compare=True cannot select individual examples from data of type {type(data).__name__};"
        " pass a list, arrays, a DataFrame or a dataset"
    )
