"""A Hugging Face Trainer once more, with everything that its user has given it, for another site."""

from __future__ import annotations

import copy
import inspect
import sys
import warnings
from collections.abc import Iterable
from typing import Any

# Not changed by training, and often large.
COMMON = ("accelerator", "processing_class", "data_collator", "train_dataset", "eval_dataset")


def copied(trainer: Any, shared: Iterable[Any], data: Any) -> Any:
    """Its model, optimizer, callbacks and all else are copies that belong together; its data are another site's."""
    common = (*shared, *(getattr(trainer, name, None) for name in COMMON), *sys.modules.values())
    twin, handler = copy.copy(trainer), copy.copy(trainer.callback_handler)
    memo = {id(part): part for part in common} | {id(trainer): twin, id(trainer.callback_handler): handler}
    handler.callbacks = [copy_or_share(callback, memo, type(callback).__name__) for callback in handler.callbacks]
    for part in (twin, handler):
        for name, value in vars(part).items():
            if value is not handler and name != "callbacks":
                setattr(part, name, copy_or_share(value, memo, f"the Trainer's {name}"))
    twin.callback_handler = handler
    if data is not None:
        twin.train_dataset = prepared(trainer, data)
    return twin


def copy_or_share(thing: Any, memo: dict[int, Any], name: str) -> Any:
    """Some things are there once, such as an open file or a connection."""
    before = dict(memo)
    try:
        return copy.deepcopy(thing, memo)
    except Exception as error:
        # It has copies that were begun and are still empty.
        memo.clear()
        memo.update(before)
        warnings.warn(f"{name} cannot be copied, so all sites share it: {error}", stacklevel=2)
        return thing


def prepared(trainer: Any, data: Any) -> Any:
    """As the constructor of TRL's Trainers changes what it is given: texts become tokens."""
    prepare = getattr(trainer, "_prepare_dataset", None)
    if prepare is None or getattr(trainer, "_is_vision_dataset", False):
        return data
    given = {"dataset": data, "args": trainer.args, "dataset_name": "train"}
    for name in inspect.signature(prepare).parameters.keys() - given.keys():
        places = ((trainer, name), (trainer, f"_{name}"), (trainer.args, name))
        given[name] = next(
            (getattr(owner, attribute) for owner, attribute in places if hasattr(owner, attribute)), None
        )
    return prepare(**given)
