"""Declares the settings and methods that the author of a recipe may define. The manual lists the same ones."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from ..errors import FederatedError

if TYPE_CHECKING:
    import torch

    from .._island.task import Task
    from .._read import Sheet
    from .._read.split import Examples


class Statistic(NamedTuple):
    """A sum of vectors of `size` numbers, which a round releases with noise in place of training."""

    size: int
    # A row for each example, made from that example alone. A unit's mean row is clipped to norm 1.
    contributions: Callable[[Sequence[Any]], torch.Tensor]
    # Puts the noisy sum into the model.
    store: Callable[[torch.Tensor], None]
    # Its name at the gate, unless the consent screen counts it among the weights.
    content: str | None = None


class RecipeHooks(ABC):
    """Holds all that a user's `Recipe` has in common with the product's own trainers."""

    # The header is recognised by these names of columns.
    columns: Sequence[str] = ()
    # Each option has its default here. One with None has to be given.
    options: ClassVar[Mapping[str, Any]] = {}
    # An integer option must be at least 1, unless it has another minimum here.
    smallest: ClassVar[Mapping[str, int]] = {}
    # A session uses this config unless it has its own.
    config: ClassVar[Mapping[str, Any]] = {}
    needs_base: ClassVar[bool] = True
    # This rises when the tensors or the encoding change. A workload keeps the revision that it began with.
    recipe_revision: ClassVar[int] = 1
    max_grad_norm = 1.0
    # Whether the learning rate falls to zero within each round.
    anneals = False

    training: Mapping[str, Any]
    # The workload's options, with the defaults of those that it does not set.
    given: dict[str, Any]

    @abstractmethod
    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        """Read the rows of a site's data. `answers` are the answers to earlier questions."""

    @abstractmethod
    def examples(self, sheet: Sheet) -> Examples:
        """Turn the rows into the examples that the model is trained on."""

    @abstractmethod
    def hold_out(self, sheet: Sheet, examples: Mapping[int, Any], left_out: Mapping[int, str]) -> Examples:
        """Split the examples, which are given by line. The rows of one group, such as a patient, stay on one side."""

    @abstractmethod
    def show(self, example: Any) -> str:
        """Return an example as the model will see it."""

    def preview(self, examples: Examples, name: str) -> Iterable[str]:
        """Return more lines for the dry run. Files that it writes to the current folder begin with `name`."""
        return ()

    @abstractmethod
    def build(self) -> torch.nn.Module:
        """Build the model that is trained."""

    @abstractmethod
    def train(self, net: Any, task: Task) -> None:
        """Train the model in place for one round."""

    @abstractmethod
    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        """Return a new optimizer for one round on this many examples."""

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        """Return the loss of each example. Only a recipe with its own `train` and `evaluate` can omit it."""
        raise FederatedError(f'recipe "{self.training["recipe"]}" does not define example_losses()')

    def example_length(self, example: Any) -> int:
        """Return its size in tokens, at least 1. Examples of similar length share a micro-batch."""
        return 1

    def example_weight(self, example: Any) -> float:
        """Return the weight of its loss."""
        return 1.0

    def private_statistic(self, net: Any, task: Task) -> Statistic | None:
        """Under record-level privacy: what this round measures, or None if it trains. The data must not decide."""
        return None

    @abstractmethod
    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        """Return the metrics of the model on the held-out examples."""

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor] | None:
        """Return logits and labels for calibration, if the loss is a cross-entropy: `example_weight` rows each."""
        return None

    def metric_bounds(self) -> dict[str, float]:
        """Return each metric's largest absolute value, for secure aggregation. The coordinator has standard ones."""
        return {}


def overrides(kind: type[RecipeHooks], hook: str) -> bool:
    """Return whether a class has this method from its user, and not from this package."""
    return not getattr(kind, hook).__module__.startswith(f"{__package__}.")


def has_example_losses(kind: type[RecipeHooks]) -> bool:
    return kind.example_losses is not RecipeHooks.example_losses
