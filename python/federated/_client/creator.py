"""Publishes models and starts sessions on a coordinator."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, SupportsIndex

from safetensors import safe_open

from .._island.models import Model, adapt
from .._use.origins import add_metadata
from .._util.values import checked_config, whole
from ..errors import FederatedError
from .connections.coordinator import Coordinator, Database
from .judge import Judge
from .session import Session
from .stored_versions import StoredVersion, named_version

# Linux allows 128 KiB for an argument.
MAX_EXPRESSION = 120_000


class Judging(NamedTuple):
    """Holds the arguments of `Server.start()` that evaluate a session's models and stop it early."""

    held_out: Callable[[Any], Any] | None = None
    model: Any = None
    patience: SupportsIndex | None = None


class Creator:
    """Holds a connection with the models that it has published, into which `held_out` loads a session's weights."""

    def __init__(self, coordinator: Coordinator) -> None:
        self.coordinator = coordinator
        self.models: dict[str, Model] = {}

    def publish(self, workload: str, model: Any, metadata: Mapping[str, str] | None = None) -> StoredVersion:
        """Upload a model as the workload's current version, and create the workload if it does not exist."""
        if not isinstance(workload, str):
            raise FederatedError(f"the workload argument must be a name (a string), but got {workload!r:.80}")
        adapted = self.models[workload] = adapt(model)
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "model.safetensors")
            trained = adapted.save(path)
            if metadata:
                add_metadata(path, metadata)
            options = [] if trained is None else ["--trainable", expression(trained, path)]
            self.coordinator.fed("model", "import", workload, str(path), "--create", *options)
        return named_version(self.coordinator, workload)

    def start(
        self, workload: str, rounds: SupportsIndex, config: Mapping[str, Any], judging: Judging, name: str | None = None
    ) -> Session:
        """Start a session. Without `held_out`, the coordinator stops it early by the Islands' evaluation."""
        rounds, config = whole(rounds, "rounds"), dict(config)
        patience = None if judging.patience is None else whole(judging.patience, "patience")
        judge = self.judge(workload, judging)
        if judge is not None:
            config.setdefault("keep_versions", "all")
        elif patience is not None:
            config["patience"] = patience
        session_id = self.coordinator.call(
            "start_session",
            name=name or workload,
            base_workload_id=self.coordinator.workload_id(workload),
            total_rounds=rounds,
            config=checked_config(config),
        )
        return Session(self.coordinator, str(session_id), judge)

    def session(self, session_id: str, judging: Judging) -> Session:
        session = Session(self.coordinator, str(session_id))
        if judging.held_out is not None and (judge := self.judge(session.document["workload"], judging)):
            session.resume_judging(judge)
        return session

    def sessions(self) -> list[dict[str, Any]]:
        """List the sessions that the creator may see, newest first."""
        found = self.coordinator.rows("session_list" if isinstance(self.coordinator, Database) else "sessions")
        return sorted(found, key=lambda row: str(row["created_at"]), reverse=True)

    def judge(self, workload: str, judging: Judging) -> Judge | None:
        held_out, model, patience = judging
        if held_out is None:
            return None
        judged = self.models.get(workload) if model is None else adapt(model)
        if judged is None:
            raise FederatedError(
                "held_out needs a model to load the weights into:"
                " pass model=, or call publish() on this connection first"
            )
        return Judge(held_out, judged.for_site(None), None if patience is None else whole(patience, "patience"))


def expression(trained: list[str], path: Path) -> str:
    """Return a regular expression for exactly these tensors of a file. Thousands of names exceed a command line."""
    exact = f"^({'|'.join(map(re.escape, trained))})$"
    if len(exact) < MAX_EXPRESSION:
        return exact
    with safe_open(path, "np") as file:
        others = {pattern_of(name) for name in set(file.keys()) - set(trained)}
    parts = dict.fromkeys(re.escape(name) if pattern_of(name) in others else pattern_of(name) for name in trained)
    return f"^({'|'.join(parts)})$"


def pattern_of(name: str) -> str:
    """Return the pattern of all layers and experts whose names differ from this one only in their numbers."""
    return re.sub(r"\d+", "[0-9]+", re.escape(name))
