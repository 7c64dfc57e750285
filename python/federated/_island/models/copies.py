"""Copies a Hugging Face Trainer, with all of its user's settings, for another simulated site."""

from __future__ import annotations

import copy
import inspect
import sys
import warnings
from collections.abc import Iterable
from typing import Any

# These attributes are shared, because training does not change them and they are often large.
COMMON = ("accelerator", "processing_class", "data_collator", "train_dataset", "eval_dataset")


def copied(trainer: Any, shared: Iterable[Any], data: Any) -> Any:
    """Return a Trainer that trains on `data`, with consistent copies of the model, optimizer, callbacks and so on."""
    common = (*shared, *(getattr(trainer, name, None) for name in COMMON), *sys.modules.values())
    clone, handler = copy.copy(trainer), copy.copy(trainer.callback_handler)
    memo = {id(part): part for part in common} | {id(trainer): clone, id(trainer.callback_handler): handler}
    handler.callbacks = [copy_or_share(callback, memo, type(callback).__name__) for callback in handler.callbacks]
    for part in (clone, handler):
        for name, value in vars(part).items():
            if value is not handler and name != "callbacks":
                setattr(part, name, copy_or_share(value, memo, f"the Trainer's {name}"))
    clone.callback_handler = handler
    if data is not None:
        clone.train_dataset = prepared(trainer, data)
    return clone


def copy_or_share(value: Any, memo: dict[int, Any], name: str) -> Any:
    """Deep-copy an object, or share it with a warning if it cannot be copied, such as an open file or connection."""
    saved_memo = dict(memo)
    try:
        return copy.deepcopy(value, memo)
    except Exception as error:
        # The memo now holds incomplete copies.
        memo.clear()
        memo.update(saved_memo)
        warnings.warn(f"{name} cannot be copied, so all sites share it: {error}", stacklevel=2)
        return value


def prepared(trainer: Any, data: Any) -> Any:
    """Preprocess a dataset as the constructors of TRL's Trainers do, which tokenize texts."""
    prepare = getattr(trainer, "_prepare_dataset", None)
    if prepare is None or getattr(trainer, "_is_vision_dataset", False):
        return data
    kwargs = {"dataset": data, "args": trainer.args, "dataset_name": "train"}
    for name in inspect.signature(prepare).parameters.keys() - kwargs.keys():
        sources = ((trainer, name), (trainer, f"_{name}"), (trainer.args, name))
        kwargs[name] = next(
            (getattr(owner, attribute) for owner, attribute in sources if hasattr(owner, attribute)), None
        )
    return prepare(**kwargs)
