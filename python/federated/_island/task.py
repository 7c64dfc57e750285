"""What a session asks an Island to do in a round."""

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
from ..models.model import Arrays, Model


class Task:
    """A task: what it is about, the session's config as attributes, and what helps to do it.

    `task.learning_rate` is a key of the session's config, or one of its `hyperparameters`.
    """

    def __init__(
        self, files: Mapping[str, str], model: Model, received: Arrays, data: Any, report: Callable[..., None]
    ) -> None:
        self.document: dict[str, Any] = json.loads(Path(files["FED_TASK"]).read_text())
        self.config: dict[str, Any] = self.document["config"]
        self.host_id = files["FED_HOST_ID"]
        self.session = files["FED_SESSION"]
        self.round = int(files["FED_ROUND"])
        self.total_rounds = int(self.document.get("total_rounds", self.round))
        self.workload: str = self.document.get("workload", "")
        self.trains: bool = self.document["kind"] == "train"
        self.evaluates: bool = self.document.get("evaluate", True)
        self.active: list[str] = self.document.get("active") or sorted(received)
        self.received = received
        self.data = data
        self.logged: dict[str, float] = {}
        self._state = Path(files["FED_STATE"])
        self._next = Path(files["FED_STATE_NEXT"]) if "FED_STATE_NEXT" in files else None
        self._model = model
        self._report = report
        self._correction: Arrays = load_file(files["FED_CORRECTION"]) if "FED_CORRECTION" in files else {}
        self.has_term = self.trains and (self.config.get("proximal_mu", 0) > 0 or bool(self._correction))
        # Whether train() has asked for that term, or for what it is made of.
        self.heeds_term = False
        if self.has_term:
            # Before the first step, whenever the first call comes.
            with contextlib.suppress(ModelError):
                model.remember(self._correction)

    def __getattr__(self, name: str) -> Any:
        config = self.__dict__.get("config", {})
        self.__dict__["heeds_term"] = self.__dict__.get("heeds_term", False) or name == "proximal_mu"
        if name in config:
            return config[name]
        if name in config.get("hyperparameters", {}):
            return config["hyperparameters"][name]
        raise AttributeError(f'neither the session\'s config nor its hyperparameters have "{name}"')

    def proximal(self, net: object = None) -> Any:
        """What FedProx, SCAFFOLD and FedDyn add to the loss. 0 in other sessions, so it can always be added."""
        self.heeds_term = True
        if not self.has_term:
            return 0.0
        if net is not None and net is not self._model.target:
            raise FederatedError("task.proximal() is of the model that the task came with")
        return self._model.pull(self.config.get("proximal_mu", 0))

    @property
    def correction(self) -> Arrays:
        """What the session adds to the gradients of each tensor: SCAFFOLD, FedDyn."""
        self.heeds_term = True
        return self._correction

    def check_term(self) -> None:
        """After the training: without its term the algorithm is another one."""
        if self.has_term and not self.heeds_term:
            warnings.warn(
                "the session's algorithm adds a term to the loss, and train() has not used it: add task.proximal()",
                stacklevel=2,
            )

    def log(self, **metrics: float) -> None:
        """Numbers of the training so far. The last of each go to the server with the update."""
        metrics = {name: number_of(name, value, "task.log") for name, value in metrics.items()}
        self.logged.update({name: value for name, value in metrics.items() if math.isfinite(value)})
        self._report(self, metrics)

    @property
    def directory(self) -> Path:
        """Lasts from round to round of a session. What is written there is kept if the update is accepted."""
        if self._next is None:
            return self._state
        if not any(self._next.iterdir()):
            shutil.copytree(self._state, self._next, dirs_exist_ok=True)
        return self._next


def number(value: Any) -> float:
    """Of a tensor too, also one that has gradients."""
    return float(value.item() if hasattr(value, "item") else value)


def number_of(name: object, value: Any, where: str) -> float:
    """The same of a metric, whose name and place are said if it is none."""
    try:
        return number(value)
    except (TypeError, ValueError, RuntimeError):
        raise FederatedError(
            f'"{name}" from {where}() is not a number but {value!r:.80}.'
            " Metrics are numbers, and the model is trained where it is"
        ) from None


def numbers(metrics: object, function: Callable[..., Any], also_infinite: bool = False) -> dict[str, float]:
    """What a function of the user has measured, as finite numbers by name. One alone is named like the function."""
    where = getattr(function, "__name__", type(function).__name__)
    if metrics is None:
        return {}
    if not isinstance(metrics, Mapping):
        metrics = {where if where.isidentifier() else "score": metrics}
    found: dict[str, float] = {}
    for name, value in metrics.items():
        found[str(name)] = number_of(name, value, where)
    if also_infinite:
        return found
    # Some cannot be worked out on every data, such as an AUC of one class. That is no reason not to train.
    for name in [name for name, value in found.items() if not math.isfinite(value)]:
        warnings.warn(f'"{name}" from {where}() is {found.pop(name)} and is left out', stacklevel=2)
    return found
