"""Federated fine-tuning: take part with your data, simulate, or steer from a notebook."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

from . import _moved

if TYPE_CHECKING:
    from ._client.run import Run
    from ._client.server import Server, connect
    from ._client.versions import Version
    from ._island.island import Island
    from ._island.task import Task
    from ._simulation.simulate import simulate
    from .errors import FederatedError, ModelError, SessionError
    from .results.predictor import Predictor, load

__all__ = [
    "FederatedError",
    "Island",
    "ModelError",
    "Predictor",
    "Run",
    "Server",
    "SessionError",
    "Task",
    "Version",
    "connect",
    "load",
    "simulate",
]

_moved.install()

_PLACES = {
    "FederatedError": "errors",
    "Island": "_island.island",
    "ModelError": "errors",
    "Predictor": "results.predictor",
    "Run": "_client.run",
    "Server": "_client.server",
    "SessionError": "errors",
    "Task": "_island.task",
    "Version": "_client.versions",
    "connect": "_client.server",
    "load": "results.predictor",
    "simulate": "_simulation.simulate",
}


def __getattr__(name: str) -> Any:
    # The command fed starts through this package, and should not wait for numpy.
    if name in ("flower", "writers") or name in _moved.MOVED:
        return importlib.import_module(f".{name}", __name__)
    if name in _PLACES:
        return getattr(importlib.import_module(f".{_PLACES[name]}", __name__), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
