"""What people have at hand, as plain values: numbers of numpy and PyTorch, paths, and data to be counted."""

from __future__ import annotations

import inspect
import json
import os
import sys
from collections.abc import Iterable, Mapping, Sized
from numbers import Real
from typing import Any

from ..errors import FederatedError
from .json import MAX_DEPTH, too_deep


def plain(value: Any, depth: int = 0) -> Any:
    """Convert a value to the types that JSON and command lines take."""
    # An option or a config is one level deeper within its request.
    if depth > MAX_DEPTH + 1:
        raise too_deep("an option or a config")
    if isinstance(value, Mapping):
        return {str(name): plain(part, depth + 1) for name, part in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [plain(part, depth + 1) for part in value]
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if hasattr(value, "tolist"):
        # Arrays, tensors and their scalars. A tensor of one element is a number, as PyTorch sees it.
        return value.item() if getattr(value, "numel", int)() == 1 else value.tolist()
    return value


def is_number(value: Any) -> bool:
    return isinstance(value, Real) or getattr(value, "shape", None) == ()


def whole(value: Any, name: str, least: int = 1) -> int:
    """A number that counts something. What else was given is said with the argument's name."""
    found = plain(value)
    if isinstance(found, bool) or not isinstance(found, (int, float)) or found != found // 1 or found < least:
        raise FederatedError(f"{name} must be an integer of at least {least}, but got {value!r:.80}")
    return int(found)


def need_function(function: Any, name: str, *given: tuple[str, ...]) -> None:
    """Refuses what is no function, or takes other arguments than one of the given lists has."""
    calls = " or ".join(f"{name}({', '.join(arguments)})" for arguments in given)
    if not callable(function):
        raise FederatedError(f"{name} must be a function with the signature {calls}, but got {function!r:.80}")
    try:
        signature = inspect.signature(function)
    except TypeError, ValueError:
        # Some of those written in C do not say.
        return
    if not any(fits(signature, arguments) for arguments in given):
        own = getattr(function, "__name__", type(function).__name__)
        raise FederatedError(f"{name} must have the signature {calls}, but got {own}{signature}")


def fits(signature: inspect.Signature, arguments: tuple[str, ...]) -> bool:
    try:
        signature.bind(*arguments)
    except TypeError:
        return False
    return True


def is_data(thing: Any) -> bool:
    """Whether it has many samples rather than being one: an array, a frame, a dataset, a list, or a tuple of such."""
    if isinstance(thing, tuple):
        return bool(thing) and all(map(is_data, thing))
    return isinstance(thing, Sized) and not isinstance(thing, (str, bytes)) and not is_number(thing)


def are_columns(parts: Iterable[Any]) -> bool:
    """Whether a list is of arrays side by side, such as [x, y], rather than of samples that are arrays."""
    shapes: list[tuple[int, ...]] = [tuple(getattr(part, "shape", ())) for part in parts]
    return all(shapes) and len({shape[0] for shape in shapes}) == 1 and len(set(shapes)) > 1


def count(data: Any, name: str = "samples") -> int:
    """How many samples there are. Of several parts, such as (x, y) or {"train": …, "test": …}, those of the first."""
    if isinstance(data, (str, bytes, os.PathLike)):
        raise FederatedError(
            f"{name} must be the data itself, not a path or string, but got {data!r:.80}; load the data first"
        )
    if is_number(data):
        return whole(data, name)
    if isinstance(data, (Mapping, tuple)) or (isinstance(data, list) and are_columns(data)):
        # Beside them may be what is no data, such as a name or a threshold.
        for part in filter(is_data, data.values() if isinstance(data, Mapping) else data):
            return count(part, name)
    # A loader of PyTorch has the length of its batches.
    sampler = getattr(data, "sampler", None) if hasattr(data, "batch_size") else None
    try:
        found = len(sampler if isinstance(sampler, Sized) else data)
    except TypeError:
        raise FederatedError(
            f"{name} has the type {type(data).__name__}, which has no length;"
            " add a __len__ method or convert it to a list"
        ) from None
    if found == 0:
        raise FederatedError(f"{name} is empty")
    return found


def checked_config(config: Mapping[str, Any]) -> dict[str, Any]:
    """A session's config as JSON has it; the server knows what belongs there."""
    found = {}
    for name, value in config.items():
        found[name] = plain(value)
        try:
            json.dumps(found[name], allow_nan=False)
        except TypeError, ValueError:
            raise FederatedError(
                f'config key "{name}" may contain only finite numbers, strings, lists and dicts, but got {value!r:.80}'
            ) from None
    return found


def is_a(value: object, module: str, name: str) -> bool:
    """Call isinstance() for a class of a library that may not be installed."""
    # Transformers imports a class on first access, which takes seconds for Trainer.
    if all(base.__name__ != name for base in type(value).__mro__):
        return False
    cls = getattr(sys.modules.get(module), name, None)
    return cls is not None and isinstance(value, cls)
