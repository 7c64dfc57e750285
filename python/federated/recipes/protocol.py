"""Lists everything that a site, a simulation or a creator may ask of a recipe.

Users subclass `Recipe` and choose their own names, so the members that they should not override or shadow begin with
an underscore, as those of a named tuple do. Other packages may use these, and no other member with an underscore.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from ..errors import FederatedError

if TYPE_CHECKING:
    import torch

    from .._island.task import Task
    from .._read import Sheet
    from .._read.split import Examples
    from .._workload.training import TrainingSpec
    from .clipping import Descent
    from .context import SiteContext
    from .loop import Replay
    from .sums import Predictions


class Statistic(NamedTuple):
    """A sum of vectors of `size` numbers, which a round releases with noise in place of training."""

    size: int
    # A row for each example, made from that example alone. A unit's mean row is clipped to norm 1.
    contributions: Callable[[Sequence[Any]], torch.Tensor]
    # Puts the noisy sum into the model.
    store: Callable[[torch.Tensor], None]
    # Its name at the gate, unless the consent screen counts it among the weights.
    content: str | None = None


class RecipeProtocol(ABC):
    """Declares a recipe's methods in the order of a row's way. `Recipe` implements all but three of them."""

    training: Mapping[str, Any]
    _site_context: SiteContext

    @property
    @abstractmethod
    def _spec(self) -> TrainingSpec:
        """The parsed `training`."""

    @property
    def is_built_in(self) -> bool:
        """Return False for a user's class, whose loss, columns and state the product does not know. See custom.py."""
        return not self._spec.is_custom

    # Creating a workload

    def resolved_options(self) -> dict[str, Any]:
        """Return options that depend on the creator's copy of the base. A workload stores them, so all sites agree."""
        return {}

    def _resolved_adapter(self) -> dict[str, Any] | None:
        """Return the part "adapter" of a new workload's `training`, if the recipe puts LoRA on a language model."""
        return None

    def _creation_notes(self) -> Iterable[str]:
        """Return the lines that tell a workload's creator what it asks of a site. No model is loaded for them."""
        return ()

    def _trial_examples(self) -> Sequence[Any]:
        """Return made-up examples on which a base is tried before its workload is created."""
        return ()

    def metric_bounds(self) -> dict[str, float]:
        """Return each metric's largest absolute value, for secure aggregation. The coordinator has standard ones."""
        return {}

    # Reading a site's rows

    @abstractmethod
    def _bind_context(self, context: SiteContext) -> None:
        """Apply a site's decisions. They are no argument of the constructor, which custom recipes override."""

    @abstractmethod
    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        """Read the rows of a site's data. `answers` are the answers to earlier questions."""

    @abstractmethod
    def examples(self, sheet: Sheet) -> Examples:
        """Turn the rows into the examples that the model is trained on."""

    @abstractmethod
    def hold_out(self, sheet: Sheet, examples: Mapping[int, Any], left_out: Mapping[int, str]) -> Examples:
        """Split the examples, which are given by line. The rows of one group, such as a patient, stay on one side."""

    def _restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        """Repeat for a part of the sheet's examples whatever `examples` has counted or checked across rows."""
        return examples

    # Asking for consent

    @abstractmethod
    def show(self, example: Any) -> str:
        """Return an example as the model will see it."""

    def preview(self, examples: Examples, name: str) -> Iterable[str]:
        """Return more lines for the dry run. Files that it writes to the current folder begin with `name`."""
        return ()

    def _disclosures(self, examples: Examples) -> Iterable[str]:
        """Return the consent screen's lines on the descriptor's contents. It shows them only if these are sent."""
        return ()

    def _before_and_after(self, example: Any) -> tuple[Sequence[str], Sequence[str]]:
        """Return the texts of an example as the file has them, and as one training step does."""
        return (), ()

    # Whether an example has any number of the classes instead of one.
    _is_multi_label = False

    def label(self, example: Any) -> str | None:
        """Return an example's class, if it has one. A simulation's report counts the examples of each class."""
        return None

    def _count_labels(self, examples: Sequence[Any]) -> Counter[str]:
        return Counter(filter(None, map(self.label, examples)))

    # Training

    # The learning rate that suits tuning at one site, if it is not the default in `config`.
    _tuning_rate: ClassVar[float | None] = None

    @abstractmethod
    def build(self) -> torch.nn.Module:
        """Build the model that is trained."""

    def _build_model(self) -> torch.nn.Module:
        """Call `build()`. The product calls this method, which users do not override."""
        return self.build()

    @abstractmethod
    def prepare(self, net: Any, examples: Sequence[Any]) -> None:
        """Do before a round what need not be repeated in later ones, such as fitting a transformer into memory."""

    @abstractmethod
    def train(self, net: Any, task: Task) -> None:
        """Train the model in place for one round."""

    @abstractmethod
    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        """Return a new optimizer for one round on this many examples."""

    def _prepare_steps(self, net: Any, task: Task) -> None:  # noqa: B027 - only redaction needs it
        """Do once for each of a round's examples what `_redrawn` needs a model for."""

    def _redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        """Return the examples that one step trains on. Under record-level privacy, none depends on another."""
        return examples

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        """Return the loss of each example. Only a recipe with its own `train` and `evaluate` can omit it."""
        raise FederatedError(f'recipe "{self.training["recipe"]}" does not define example_losses()')

    def example_length(self, example: Any) -> int:
        """Return its size in tokens, at least 1. Examples of similar length share a micro-batch."""
        return 1

    def example_weight(self, example: Any) -> float:
        """Return the weight of its loss."""
        return 1.0

    def _try_packing(self, net: Any) -> None:  # noqa: B027 - most recipes do not pack
        """Find out whether this model's examples can be packed. The sizes of micro-batches depend on it."""

    def _packed_lengths(self, examples: Iterable[Any]) -> Iterator[int]:
        """Yield the tokens that each example adds to one packed sequence. Stop at an example that must be padded."""
        return iter(())

    def _has_graphs(self, net: Any) -> bool:
        """Return whether the device replays this model's micro-batches as CUDA graphs."""
        return False

    def _begin_replays(self, net: Any, is_isolated: bool = False) -> Replay | None:
        """Return the function that replays the micro-batches of one round, if there are graphs."""
        return None

    def _logit_bytes(self, net: Any) -> int:
        """Return the memory of the logits for each unit of `example_weight`."""
        return 0

    # Training with record-level privacy

    @abstractmethod
    def _with_privacy(self) -> Any:
        """Return the recipe for a session that chooses record-level privacy. It trains the same model."""

    @abstractmethod
    def _descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        """Return what a round of DP-SGD trains, and how. Nothing in it may depend on the data."""

    @property
    def is_rowwise(self) -> bool:
        """Return whether only linear layers are trained, with one row for each example. This speeds up DP-SGD."""
        return False

    def private_statistic(self, net: Any, task: Task) -> Statistic | None:
        """Under record-level privacy: what this round measures, or None if it trains. The data must not decide."""
        return None

    # Evaluating

    @abstractmethod
    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        """Return the metrics of the model on the held-out examples."""

    @abstractmethod
    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        """Return what a site reports: the metrics of `evaluate`, the held-out loss and the number of examples."""

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor] | None:
        """Return logits and labels for calibration, if the loss is a cross-entropy: `example_weight` rows each."""
        return None

    def _predictions(self, net: Any, examples: Sequence[Any]) -> Predictions:
        """Return the model's result on each example, in their order."""
        raise NotImplementedError

    @property
    def _has_predictions(self) -> bool:
        return type(self)._predictions is not RecipeProtocol._predictions

    @property
    @abstractmethod
    def _has_sums(self) -> bool:
        """Return whether the site sends sums of the predictions, from which the coordinator derives pooled metrics."""


class ExactFit(ABC):
    """Holds out no rows, and is evaluated on those that it has fitted."""

    @abstractmethod
    def _fold_refusal(self, examples: Examples, folds: int) -> str | None:
        """Explain why the updates of any of so many folds would expose single rows, or return None."""


class TableRecipe(ABC):
    """Trains a network on a table's columns, whose cells may be missing."""

    @abstractmethod
    def _count_missing(self, examples: Sequence[Any]) -> Counter[str]:
        """Count the missing cells of each input."""

    @abstractmethod
    def _frozen_under_noise(self, net: Any) -> Iterable[Any]:
        """Return the parameters that DP-SGD leaves alone, because their noise would cost more than they gain."""

    @abstractmethod
    def _scaled_config(self, config: Mapping[str, Any], examples: int, given: Collection[str] = ()) -> dict[str, Any]:
        """Return the config for a site with this many examples. The `given` keys are those that a session has set."""


def scaled_config(recipe: object, config: Mapping[str, Any], examples: int) -> dict[str, Any]:
    return recipe._scaled_config(config, examples) if isinstance(recipe, TableRecipe) else dict(config)
