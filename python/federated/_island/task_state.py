"""The internal side of a task: the notes of recipes and sites, and the files and the model of a session's round."""

from __future__ import annotations

import contextlib
import json
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from safetensors.numpy import load_file

from ..errors import FederatedError, ModelError
from .models.model import Arrays, Model


@dataclass
class TaskState:
    """Holds the package's own facts about a task. No key of a session's config can change them."""

    # Whether the trained model is never sent, so that it needs no redaction.
    stays_at_site: bool = False
    # The text beside the progress bar, instead of the round's number.
    progress_label: str | None = None
    # The file in which a built-in recipe keeps the round across a restart of its site.
    checkpoint: Path | None = None
    # Whether the algorithm adds a term to the loss, whether that is SCAFFOLD's, and whether train() has requested it.
    has_term: bool = False
    is_scaffold: bool = False
    heeds_term: bool = False
    # These become parts of the result. `holds` tells fed's gate what the update contains besides weights.
    logged: dict[str, float] = field(default_factory=dict)
    holds: dict[str, int | bool] = field(default_factory=dict)
    sums: dict[str, float] | None = None
    scores: dict[str, float] | None = None


class Config(dict[str, Any]):
    """A session's config. It notices a trainer that reads proximal_mu in order to add the term itself."""

    was_mu_read = False

    def __getitem__(self, key: str) -> Any:
        self.was_mu_read |= key == "proximal_mu"
        return super().__getitem__(key)

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self else default


class Assignment(TaskState):
    """Holds a task that fed has delivered. `files` has the variables of the trainer interface."""

    def __init__(self, files: Mapping[str, str], model: Model, received: Arrays) -> None:
        super().__init__()
        self.files, self.model, self.received = files, model, received
        self.document: dict[str, Any] = json.loads(Path(files["FED_TASK"]).read_text())
        self.config = Config(self.document["config"])
        self.trains: bool = self.document["kind"] == "train"
        self.evaluates: bool = self.document.get("evaluate", True)
        self.correction: Arrays = load_file(files["FED_CORRECTION"]) if "FED_CORRECTION" in files else {}
        # The keys of the result that confirm the mechanism of record-level privacy.
        self.confirmed: dict[str, Any] = {}
        mu = self.document["config"].get("proximal_mu", 0)
        self.has_term = self.trains and (mu > 0 or bool(self.correction))
        self.is_scaffold = bool(self.correction) and self.config.get("server_optimizer") == "scaffold"
        if self.has_term:
            # Save the weights before the first step, because train() may call proximal() only later.
            with contextlib.suppress(ModelError):
                model.remember(self.correction)

    def proximal(self, net: object, config: Mapping[str, Any]) -> Any:
        """Return the algorithm's term of the loss. A trainer may have replaced the task's `config`."""
        self.heeds_term = True
        if not self.has_term:
            return 0.0
        if net is not None and net is not self.model.target:
            raise FederatedError("task.proximal() must be called with the model that was passed to train()")
        return self.model.pull(config.get("proximal_mu", 0))

    def require_term(self) -> None:
        """Raise if train() has ignored the algorithm's term, so that its update is not sent."""
        if self.has_term and not self.heeds_term and not self.config.was_mu_read:
            raise FederatedError(
                "the session's algorithm needs a proximal term, but train() did not use it."
                " Add task.proximal() to the loss, or start the session with the algorithm fed_avg"
            )

    def require_sgd(self, learning_rate: float) -> None:
        """Raise unless train() has used plain SGD. SCAFFOLD takes the mean gradient to be -update / (steps * rate)."""
        if used := self.model.deviation_from_sgd(learning_rate):
            raise FederatedError(
                f"SCAFFOLD needs plain SGD at the session's learning rate, {learning_rate:g}, but this round used"
                f' {used}. Use SGD at that rate (for a Trainer, set optim="sgd" and learning_rate), or start the'
                " session with the algorithm fed_prox"
            )

    def directory(self) -> Path:
        """Return the trainer's folder. If fed offers one for the next state, it is filled on first use."""
        current = Path(self.files["FED_STATE"])
        if "FED_STATE_NEXT" not in self.files:
            return current
        following = Path(self.files["FED_STATE_NEXT"])
        if not any(following.iterdir()):
            shutil.copytree(current, following, dirs_exist_ok=True)
        return following

    def attachments(self) -> dict[str, Any]:
        """Return the keys of the result that a recipe or a site has added."""
        parts = {"fed_holds": self.holds, "sums": self.sums, "scores": self.scores}
        return {key: value for key, value in parts.items() if value}
