"""Lists everything that a site, a simulation or a creator may ask of a recipe, besides the hooks of `hooks.py`.

Other packages know a recipe by these types, so mypy refuses any other member. Code that serves only some built-in
recipes names their class instead, such as `ChatTrainer` with its parts.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Self

from .hooks import RecipeHooks, has_example_losses

if TYPE_CHECKING:
    import torch

    from .._island.task import Task
    from .._read import Sheet
    from .._read.split import Examples
    from .._workload.training import TrainingSpec
    from .clipping import Descent
    from .computation import Computation
    from .context import SiteContext
    from .placement import Placement
    from .sums import Predictions


class RecipeProtocol(RecipeHooks):
    """Declares the members in the order of a row's way. `RecipeTrainer` implements those that are abstract."""

    # The parsed `training`.
    spec: TrainingSpec
    # The terms of record-level privacy, or None. A session can turn it on, so only `spec` may shape the model.
    privacy: Mapping[str, Any] | None
    site_context: SiteContext
    placement: Placement
    computation: Computation

    @property
    def is_built_in(self) -> bool:
        """Return False for a user's class, whose loss, columns and state the product does not know. See custom.py."""
        return not self.spec.is_custom

    @property
    def defining_class(self) -> type[RecipeHooks]:
        """The class that defines the hooks. For an adapter, it is the user's."""
        return type(self)

    @abstractmethod
    def copied(self) -> Self:
        """Return a copy with its own caches. Call `copy_of()`, which also binds it to its context."""

    # Creating a workload

    def resolved_options(self) -> dict[str, Any]:
        """Return options that depend on the creator's copy of the base. A workload stores them, so all sites agree."""
        return {}

    def resolved_adapter(self) -> dict[str, Any] | None:
        """Return the part "adapter" of a new workload's `training`, if the recipe puts LoRA on a language model."""
        return None

    def creation_notes(self) -> Iterable[str]:
        """Return the lines that tell a workload's creator what it asks of a site. No model is loaded for them."""
        return ()

    def trial_examples(self) -> Sequence[Any]:
        """Return made-up examples on which a base is tried before its workload is created."""
        return ()

    def answer_texts(self, example: Any) -> list[str]:
        """Return the answers or labels of an example, which a workload with public examples publishes."""
        return []

    # Reading a site's rows

    @abstractmethod
    def bind_context(self, context: SiteContext) -> None:
        """Apply a site's decisions. They are no argument of the constructor, which custom recipes override."""

    @property
    def split_salt(self) -> str | None:
        """This makes each site hold out other examples. It is None if the site has stored no salt."""
        return self.site_context.split_salt

    @split_salt.setter
    def split_salt(self, salt: str | None) -> None:
        self.site_context = replace(self.site_context, split_salt=salt)

    @property
    def cache_file(self) -> Path | None:
        """This file keeps what the recipe has computed from the data. Its folder exists once the site has joined."""
        return self.site_context.cache_file

    @cache_file.setter
    def cache_file(self, file: Path | None) -> None:
        self.site_context = replace(self.site_context, cache_file=file)

    @property
    @abstractmethod
    def reads_own_files(self) -> bool:
        """Return whether `read_data` does more than read rows, so that it cannot take those of one tenant."""

    @property
    def model_columns(self) -> Sequence[str]:
        """The inputs and the target of a model for tables, by their names in the workload."""
        return ()

    @abstractmethod
    def group_column(self, sheet: Sheet) -> str | None:
        """Return the column whose rows stay on one side: the site's choice, or else the workload's option `group`."""

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        """Return a key for each example. Equal keys stay on one side of the split, so by default duplicates do."""
        return examples

    def restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        """Repeat for a part of the sheet's examples whatever `examples` has counted or checked across rows."""
        return examples

    # Asking for consent

    def disclosures(self, examples: Examples) -> Iterable[str]:
        """Return the consent screen's lines on the descriptor's contents. It shows them only if these are sent."""
        return ()

    def before_and_after(self, example: Any) -> tuple[Sequence[str], Sequence[str]]:
        """Return the texts of an example as the file has them, and as one training step does."""
        return (), ()

    # A classifier has the names of its classes, and says whether an example has any number of them instead of one.
    class_names: list[str]
    is_multi_label = False
    # A binary classifier's metrics are those of the class with this index.
    positive: int | None = None

    def label(self, example: Any) -> str | None:
        """Return an example's class, if it has one. A simulation's report counts the examples of each class."""
        return None

    def count_labels(self, examples: Sequence[Any]) -> Counter[str]:
        return Counter(filter(None, map(self.label, examples)))

    # Training

    # The learning rate that suits tuning at one site, if it is not the default in `config`.
    tuning_rate: ClassVar[float | None] = None

    @property
    def device(self) -> str:
        return self.placement.device

    @device.setter
    def device(self, kind: str) -> None:
        self.placement.device = kind

    @property
    def folder(self) -> Path:
        """The files of the base."""
        return self.placement.folder

    @folder.setter
    def folder(self, path: Path) -> None:
        self.placement.folder = path

    @property
    @abstractmethod
    def micro_batch_tokens(self) -> int:
        """The most tokens of a micro-batch, padding included."""

    @abstractmethod
    def autocast(self) -> torch.autocast:
        """Return a context that computes in bfloat16 if the device is fast with it."""

    @property
    def has_example_losses(self) -> bool:
        return has_example_losses(self.defining_class)

    @abstractmethod
    def make_room(self, net: Any) -> bool:
        """Reduce what a single example needs on the device, and return whether that was possible."""

    @abstractmethod
    def prepare(self, net: Any, examples: Sequence[Any]) -> None:
        """Do before a round what need not be repeated in later ones, such as fitting a transformer into memory."""

    def prepare_steps(self, net: Any, task: Task) -> None:
        """Do once for each of a round's examples what `redrawn` needs a model for."""

    def redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        """Return the examples that one step trains on. Under record-level privacy, none depends on another."""
        return examples

    # Training with record-level privacy

    # DP-SGD uses this learning rate for Adam, and clips each unit's gradient to this norm.
    private_training: ClassVar[Mapping[str, float]] = {"learning_rate": 0.002, "clip_norm": 1.0}
    # These options have other defaults in a workload with record-level privacy.
    private_options: ClassVar[Mapping[str, Any]] = {}

    @property
    def protects_persons(self) -> bool:
        return bool(self.privacy and self.privacy["unit"] == "person")

    @abstractmethod
    def with_privacy(self) -> Self:
        """Return the recipe for a session that chooses record-level privacy. It trains the same model."""

    @abstractmethod
    def descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        """Return what a round of DP-SGD trains, and how. Nothing in it may depend on the data."""

    @property
    def is_rowwise(self) -> bool:
        """Return whether only linear layers are trained, with one row for each example. This speeds up DP-SGD."""
        return False

    # Evaluating

    @abstractmethod
    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        """Return what a site reports: the metrics of `evaluate`, the held-out loss and the number of examples."""

    def loss_cap(self, examples: Sequence[Any]) -> Callable[[torch.Tensor], torch.Tensor] | None:
        """Return the function that caps the tokens' losses which redaction may never teach, as a session does."""
        return None

    def predictions(self, net: Any, examples: Sequence[Any]) -> Predictions:
        """Return the model's result on each example, in their order."""
        raise NotImplementedError

    @property
    def has_predictions(self) -> bool:
        return type(self).predictions is not RecipeProtocol.predictions

    @property
    def has_sums(self) -> bool:
        """Return whether the site sends sums of the predictions, from which the coordinator derives pooled metrics."""
        return self.has_predictions and not self.privacy


class ExactFit(ABC):
    """Holds out no rows, and is evaluated on those that it has fitted."""

    @abstractmethod
    def fold_refusal(self, examples: Examples, folds: int) -> str | None:
        """Explain why the updates of any of so many folds would expose single rows, or return None."""


class TableRecipe(ABC):
    """Trains a network on a table's columns, whose cells may be missing."""

    @abstractmethod
    def count_missing(self, examples: Sequence[Any]) -> Counter[str]:
        """Count the missing cells of each input."""

    @abstractmethod
    def frozen_under_noise(self, net: Any) -> Iterable[Any]:
        """Return the parameters that DP-SGD leaves alone, because their noise would cost more than they gain."""

    @abstractmethod
    def scaled_config(self, config: Mapping[str, Any], examples: int, given: Collection[str] = ()) -> dict[str, Any]:
        """Return the config for a site with this many examples. The `given` keys are those that a session has set."""


def scaled_config(recipe: object, config: Mapping[str, Any], examples: int) -> dict[str, Any]:
    return recipe.scaled_config(config, examples) if isinstance(recipe, TableRecipe) else dict(config)


def copy_of[R: RecipeProtocol](recipe: R, privacy: Mapping[str, Any] | None = None) -> R:
    """Return a copy with its own caches, which shares the loaded objects."""
    own = recipe.copied()
    own.privacy = privacy or own.privacy
    own.bind_context(own.site_context)
    return own
