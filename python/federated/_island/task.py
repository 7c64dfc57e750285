"""The task that a session gives an Island in each round."""

from __future__ import annotations

import contextlib
import json
import math
import shutil
import warnings
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from safetensors.numpy import load_file

from ..errors import FederatedError, ModelError
from .models.model import Arrays, Model


class Config(dict[str, Any]):
    """A session's config. It notices a trainer that reads proximal_mu in order to add the term itself."""

    was_mu_read = False

    def __getitem__(self, key: str) -> Any:
        self.was_mu_read |= key == "proximal_mu"
        return super().__getitem__(key)

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self else default


class Task:
    """One round of work for an Island, as passed to `train(net, task)` and `evaluate(net, task)`.

    Every key of the session's config and of its `hyperparameters` is also an attribute, such as `task.learning_rate`.

    Attributes:
        data: The Island's `samples`, or the site's data in a simulation.
        config: The session's config.
        round: The number of this round, starting at 1.
        total_rounds: The number of rounds in the session.
        host_id: The name of the Island.
        session: The id of the session.
        workload: The name of the workload.
        trains: False if the task only evaluates the model.
        active: The names of the tensors that this round trains. The others are frozen.
        received: The tensors of the global model, as numpy arrays.
        record_privacy: The DP-SGD that this task requires, or None: a dict with `unit`, `noise_multiplier`,
            `sampling_rate` and `steps`.
        document: The complete task, as the coordinator sent it.
    """

    # Without this attribute, a hyperparameter of the same name would let a session turn off redaction.
    _stays_at_site = False

    def __init__(
        self, files: Mapping[str, str], model: Model, received: Arrays, data: Any, report: Callable[..., None]
    ) -> None:
        self.document: dict[str, Any] = json.loads(Path(files["FED_TASK"]).read_text())
        self._config = Config(self.document["config"])
        self.config: dict[str, Any] = self._config
        self.host_id = files["FED_HOST_ID"]
        self.session = files["FED_SESSION"]
        self.round = int(files["FED_ROUND"])
        self.total_rounds = int(self.document.get("total_rounds", self.round))
        self.workload: str = self.document.get("workload", "")
        self.trains: bool = self.document["kind"] == "train"
        self._evaluates: bool = self.document.get("evaluate", True)
        self.active: list[str] = self.document.get("active") or sorted(received)
        self.record_privacy: dict[str, Any] | None = self.document.get("record_privacy")
        self.received = received
        self.data = data
        self._logged: dict[str, float] = {}
        self._confirmed: dict[str, Any] = {}
        self._holds: dict[str, int | bool] = {}
        self._sums: dict[str, float] | None = None
        self._scores: dict[str, float] | None = None
        # The file in which a built-in recipe keeps the round across a restart of its site.
        self._checkpoint: Path | None = None
        self._state = Path(files["FED_STATE"])
        self._next = Path(files["FED_STATE_NEXT"]) if "FED_STATE_NEXT" in files else None
        self._model = model
        self._report = report
        self._correction: Arrays = load_file(files["FED_CORRECTION"]) if "FED_CORRECTION" in files else {}
        mu = self.document["config"].get("proximal_mu", 0)
        self._has_term = self.trains and (mu > 0 or bool(self._correction))
        self._is_scaffold = bool(self._correction) and self.config.get("server_optimizer") == "scaffold"
        # Whether train() has requested the proximal term or the correction.
        self._heeds_term = False
        if self._has_term:
            # Save the weights before the first step, because train() may call proximal() only later.
            with contextlib.suppress(ModelError):
                model.remember(self._correction)

    def __getattr__(self, name: str) -> Any:
        config = self.__dict__.get("config", {})
        if name in config:
            return config[name]
        if name in config.get("hyperparameters", {}):
            return config["hyperparameters"][name]
        raise AttributeError(f'"{name}" is not a key of the session\'s config or of its hyperparameters')

    def proximal(self, net: object = None) -> Any:
        """Return the term that FedProx, SCAFFOLD and FedDyn add to the loss.

        It is 0 for other algorithms, so a training loop can always add it.

        Args:
            net: The model that was passed to `train()`. Optional.
        """
        self._heeds_term = True
        if not self._has_term:
            return 0.0
        if net is not None and net is not self._model.target:
            raise FederatedError("task.proximal() must be called with the model that was passed to train()")
        return self._model.pull(self.config.get("proximal_mu", 0))

    @property
    def correction(self) -> Arrays:
        """The gradient correction of SCAFFOLD or FedDyn, by tensor name. Empty for other algorithms."""
        self._heeds_term = True
        return self._correction

    def _require_algorithm(self) -> None:
        """Raise if train() did not follow the session's algorithm, so that its update is not sent."""
        if self._has_term and not self._heeds_term and not self._config.was_mu_read:
            raise FederatedError(
                "the session's algorithm needs a proximal term, but train() did not use it."
                " Add task.proximal() to the loss, or start the session with the algorithm fed_avg"
            )
        # SCAFFOLD takes the mean gradient to be -update / (steps * rate).
        if self._is_scaffold and (used := self._model.deviation_from_sgd(self.learning_rate)):
            raise FederatedError(
                f"SCAFFOLD needs plain SGD at the session's learning rate, {self.learning_rate:g}, but this round used"
                f' {used}. Use SGD at that rate (for a Trainer, set optim="sgd" and learning_rate), or start the'
                " session with the algorithm fed_prox"
            )

    def confirm_record_privacy(self) -> None:
        """State that this task was done with the mechanism in `task.record_privacy`.

        Under record-level privacy, nothing is sent without this call. Built-in recipes make it themselves.
        """
        self._confirmed = {"record_privacy": self.document["record_privacy"]}

    def log(self, **metrics: float) -> None:
        """Show training metrics during the round. The last value of each is sent with the update.

        Args:
            **metrics: Numbers or scalar tensors, such as `loss=0.3`.
        """
        metrics = {name: number_of(name, value, "task.log") for name, value in metrics.items()}
        self._logged.update({name: value for name, value in metrics.items() if math.isfinite(value)})
        self._report(self, metrics)

    @property
    def directory(self) -> Path:
        """A folder that persists across a session's rounds. Changes are kept if the update is accepted."""
        if self._next is None:
            return self._state
        if not any(self._next.iterdir()):
            shutil.copytree(self._state, self._next, dirs_exist_ok=True)
        return self._next


def number(value: Any) -> float:
    """Convert a number or a scalar tensor, even one that requires gradients, to a float."""
    return float(value.item() if hasattr(value, "item") else value)


def number_of(name: object, value: Any, where: str) -> float:
    """Convert a metric to a float, or raise an error that names the metric and the function that returned it."""
    try:
        return number(value)
    except TypeError, ValueError, RuntimeError:
        raise FederatedError(
            f'the metric "{name}" from {where}() must be a number, but got {value!r:.80}.'
            " Return only metrics, and train the model in place"
        ) from None


def numbers(metrics: object, function: Callable[..., Any], also_infinite: bool = False) -> dict[str, float]:
    """Convert a user function's result to finite metrics by name. A single number is named after the function."""
    where = getattr(function, "__name__", type(function).__name__)
    if metrics is None:
        return {}
    if not isinstance(metrics, Mapping):
        metrics = {where if where.isidentifier() else "score": metrics}
    values: dict[str, float] = {}
    for name, value in metrics.items():
        values[str(name)] = number_of(name, value, where)
    if also_infinite:
        return values
    # Some metrics are undefined on some data, such as the AUC of a single class. That must not stop training.
    for name in [name for name, value in values.items() if not math.isfinite(value)]:
        warnings.warn(f'the metric "{name}" from {where}() is {values.pop(name)}, so it is not reported', stacklevel=2)
    return values


def declare_content(task: Task, name: str, smallest_cell: int | None = None) -> None:
    """Tell fed's gate what the update holds besides weights. The tasks of local training send nothing."""
    if isinstance(task, Task):
        task._holds[name] = True if smallest_cell is None else smallest_cell
