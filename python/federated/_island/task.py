"""The task that a session gives an Island in each round, and the adapter through which recipes read any task."""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ..errors import FederatedError
from .models.model import Arrays
from .task_state import Assignment, TaskState


class BaseTask:
    """The base of `Task`, and of the tasks that a site sets itself. `state_of()` returns the state of each."""

    _state: TaskState


class Task(BaseTask):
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

    _state: Assignment

    def __init__(self, assignment: Assignment, data: Any, report: Callable[[Task, Mapping[str, float]], None]) -> None:
        self._state, self._report = assignment, report
        self.document = assignment.document
        self.config: dict[str, Any] = assignment.config
        self.host_id = assignment.files["FED_HOST_ID"]
        self.session = assignment.files["FED_SESSION"]
        self.round = int(assignment.files["FED_ROUND"])
        self.total_rounds = int(self.document.get("total_rounds", self.round))
        self.workload: str = self.document.get("workload", "")
        self.trains = assignment.trains
        self.active: list[str] = self.document.get("active") or sorted(assignment.received)
        self.record_privacy: dict[str, Any] | None = self.document.get("record_privacy")
        self.received = assignment.received
        self.data = data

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
        return self._state.proximal(net, self.config)

    @property
    def correction(self) -> Arrays:
        """The gradient correction of SCAFFOLD or FedDyn, by tensor name. Empty for other algorithms."""
        self._state.heeds_term = True
        return self._state.correction

    def confirm_record_privacy(self) -> None:
        """State that this task was done with the mechanism in `task.record_privacy`.

        Under record-level privacy, nothing is sent without this call. Built-in recipes make it themselves.
        """
        self._state.confirmed = {"record_privacy": self.document["record_privacy"]}

    def log(self, **metrics: float) -> None:
        """Show training metrics during the round. The last value of each is sent with the update.

        Args:
            **metrics: Numbers or scalar tensors, such as `loss=0.3`.
        """
        metrics = {name: number_of(name, value, "task.log") for name, value in metrics.items()}
        self._state.logged.update({name: value for name, value in metrics.items() if math.isfinite(value)})
        self._report(self, metrics)

    @property
    def directory(self) -> Path:
        """A folder that persists across a session's rounds. Changes are kept if the update is accepted."""
        return self._state.directory()


@dataclass(frozen=True)
class TaskView:
    """Holds the attributes that not every task has. A recipe also gets local tasks, and a program's own objects."""

    config: Mapping[str, Any]
    document: Mapping[str, Any]
    host_id: str
    seed: int | None
    total_rounds: float
    received: Collection[str]
    active: Collection[str]
    is_validation: bool


def view_of(task: object) -> TaskView:
    """Read any task as it is now. A trainer may replace its `config`, so a view is not kept."""
    return TaskView(
        config=getattr(task, "config", {}),
        document=getattr(task, "document", {}),
        host_id=getattr(task, "host_id", ""),
        seed=getattr(task, "seed", None),
        total_rounds=getattr(task, "total_rounds", math.inf),
        received=getattr(task, "received", ()),
        active=getattr(task, "active", ()),
        is_validation=bool(getattr(task, "validation", None)),
    )


def state_of(task: object) -> TaskState:
    """Return the state behind a task. A program's own object gets the defaults, and keeps no change."""
    return task._state if isinstance(task, BaseTask) else TaskState()  # noqa: SLF001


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
    state_of(task).holds[name] = True if smallest_cell is None else smallest_cell
