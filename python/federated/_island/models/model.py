"""The interface for exchanging the tensors of a user's model, independent of its library."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from ..._util.text import short_list
from ...errors import ModelError

type Arrays = dict[str, NDArray[Any]]


class Model(ABC):
    """A wrapper that connects a user's model with the files of a task. The user's functions receive `target`."""

    target: Any

    @abstractmethod
    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        """Load the tensors that the coordinator has sent."""

    @abstractmethod
    def read(self, names: Iterable[str]) -> Arrays:
        """Return the current values of these tensors, omitting any that the model lacks."""

    @abstractmethod
    def save(self, path: Path) -> list[str] | None:
        """Write a new workload's safetensors file. Return the trainable tensors' names, or None for all floats."""

    @abstractmethod
    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        """Load all tensors of a safetensors file except those already `received`, each in its own dtype."""

    @abstractmethod
    def for_site(self, data: Any) -> Model:
        """Return a copy of the model for a simulated site."""

    def lacks(self, names: Iterable[str]) -> bool:
        """Return whether the model needs more of the workload's file than these tensors, which are sent each round."""
        return False

    def measure(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Call an evaluation function on the model. The function must not change the model."""
        return function(self.target, *arguments)

    def begin_training(self) -> None:  # noqa: B027 - most models have no modes
        """Switch the model to training mode."""

    def rest(self, names: Iterable[str]) -> None:  # noqa: B027 - most models cannot freeze tensors
        """Freeze these tensors for this round, and unfreeze those of the previous round."""

    def remember(self, corrections: Arrays) -> None:
        """Save the weights that `pull` measures from, and the correction to add to each tensor's gradient."""
        raise ModelError(
            "task.proximal() needs a PyTorch model;"
            " for other models, compute the term from task.received and task.correction"
        )

    def pull(self, mu: float) -> Any:
        """Return the proximal term: mu / 2 times the squared distance from the received weights, plus corrections."""
        return 0.0

    def counting_steps(self) -> AbstractContextManager[list[int]]:
        """Return a context whose list gains an item per optimizer step, if the model can observe its steps."""
        return nullcontext([])

    def deviation_from_sgd(self, rate: float) -> str | None:
        """Describe how the last round's observed steps differed from plain SGD at this rate, if they did."""
        return None

    def why_unchanged(self, received: Arrays, trained: Arrays) -> str | None:
        """Return why the last round changed no weight, or None if it changed one."""
        if all(np.array_equal(value, received[name]) for name, value in trained.items()):
            return "check that the optimizer uses this model's parameters"
        return None

    def buffers(self, names: Iterable[str]) -> set[str]:
        """Return those of these tensors that no optimizer trains, such as running statistics."""
        return set()

    # Set by wrappers of objects that bring their own training loop and data, such as a Trainer.
    train: Callable[[Any, Any], Any] | None = None
    evaluate: Callable[..., Any] | None = None
    samples: int | None = None
    # The number of samples used in the last task, if only the model knows it.
    used: int | None = None
    # The number of samples in one step, if the model ignores the session's batch_size.
    batch_size: int | None = None
    # The number of processes that train the model together.
    processes = 1
    # The rank of an adapter, if it is lower than the workload's.
    rank: int | None = None


def require(values: Mapping[str, Any], shapes: Mapping[str, tuple[int, ...]]) -> None:
    """Raise ModelError unless the model has a tensor of the same name and shape for each received value."""
    unknown = sorted(set(values) - set(shapes))
    if unknown:
        raise ModelError(
            f"the workload has tensors that the model lacks: {some(unknown)}. The model has {some(sorted(shapes))}"
        )
    for name, value in values.items():
        if tuple(value.shape) != tuple(shapes[name]):
            raise ModelError(
                f'tensor "{name}" has the shape {tuple(value.shape)} in the workload, but {tuple(shapes[name])} in the'
                " model"
            )


def some(names: list[str]) -> str:
    """Format the first few names for a message."""
    return short_list(names, limit=5)


@contextmanager
def overridden(target: object, **values: object) -> Iterator[None]:
    """Set attributes or methods of one object, and restore them afterwards."""
    attributes = vars(target)
    saved = {name: attributes[name] for name in values if name in attributes}
    try:
        attributes.update(values)
        yield
    finally:
        for name in values:
            attributes.pop(name, None)
        attributes.update(saved)
