"""What travels of somebody's model, whatever library it is of."""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

from numpy.typing import NDArray

from ..errors import ModelError

Arrays = dict[str, NDArray[Any]]


class Model(ABC):
    """A model between the user's functions, which get `target`, and the files of a task."""

    target: Any

    @abstractmethod
    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        """Takes what the server has sent."""

    @abstractmethod
    def read(self, names: Iterable[str]) -> Arrays:
        """These tensors as they are now; those that are missing are left out."""

    @abstractmethod
    def save(self, path: Path) -> list[str] | None:
        """Writes a safetensors file for a new workload. Names of what is trained; None: all floats."""

    @abstractmethod
    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        """Takes everything from a safetensors file, each tensor in its own type, but not what was received already."""

    @abstractmethod
    def for_site(self, data: Any) -> Model:
        """Another one of the same, for a site of a simulation."""

    def lacks(self, names: Iterable[str]) -> bool:
        """Whether it needs more of the workload's file than what travels."""
        return False

    def measure(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Has a function look at the model that must not change it."""
        return function(self.target, *arguments)

    def begin_training(self) -> None:  # noqa: B027 - most models have no modes
        """Before a function trains it."""

    def rest(self, names: Iterable[str]) -> None:  # noqa: B027 - most models cannot
        """These tensors are not trained in this round, and all others are."""

    def remember(self, corrections: Arrays) -> None:
        """Notes what `pull` is measured from, and what is to be added to the gradients of each tensor."""
        raise ModelError(
            "task.proximal() needs a PyTorch model;"
            " for other models, compute the term from task.received and task.correction"
        )

    def pull(self, mu: float) -> Any:
        """A term for the loss: mu / 2 times the squared distance from what was received, and the corrections."""
        return 0.0

    def counting_steps(self) -> AbstractContextManager[list[int]]:
        """While it is trained: a list that gets an item for each step, where the model can tell."""
        return nullcontext([])

    # What a model brings along that is more than a model.
    train: Callable[[Any, Any], Any] | None = None
    evaluate: Callable[..., Any] | None = None
    samples: int | None = None
    # Of the last task, where only the model knows.
    used: int | None = None
    # Of an adapter that has fewer components than the workload's.
    rank: int | None = None


def require(values: Mapping[str, Any], shapes: Mapping[str, tuple[int, ...]]) -> None:
    """Whether a model has a place for everything that came."""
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
    """The first few, for a message."""
    return ", ".join(names[:5]) + (f" and {len(names) - 5} more" if len(names) > 5 else "")


def is_a(thing: object, module: str, name: str) -> bool:
    """isinstance() for a class of a library that may not be installed."""
    found = getattr(sys.modules.get(module), name, None)
    return found is not None and isinstance(thing, found)
