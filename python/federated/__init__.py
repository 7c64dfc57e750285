"""Federated learning: train as an Island, simulate a federation, or control sessions from a notebook."""

import importlib as _importlib

from . import _version

__version__ = _version.VERSION

# The public API: each name and the module that defines it. Names are imported on first use, because the command
# fed starts through this package and should not wait for numpy.
_PUBLIC = {
    "simulate": "_local.simulate_api.simulate",
    "Island": "_island.island",
    "Task": "_island.task",
    "connect": "_client.server",
    "Server": "_client.server",
    "Run": "_client.run",
    "Version": "_client.versions",
    "load": "_site.model.loading",
    "ChatPredictor": "_use.predictors.public",
    "Predictor": "_use.predictors.public",
    "FederatedError": "errors",
    "ModelError": "errors",
    "SessionError": "errors",
}
# Not in __all__, so that `from federated import *` works without their optional dependencies.
_MODULES = ("flower", "writers")

# Importing the constant from typing would slow down the start of every fed command.
TYPE_CHECKING = False
if TYPE_CHECKING:
    # For editors and type checkers. A test compares these imports with the lists above.
    from . import flower as flower
    from . import writers as writers
    from ._client.run import Run as Run
    from ._client.server import Server as Server
    from ._client.server import connect as connect
    from ._client.versions import Version as Version
    from ._island.island import Island as Island
    from ._island.task import Task as Task
    from ._local.simulate_api.simulate import simulate as simulate
    from ._site.model.loading import load as load
    from ._use.predictors.public import ChatPredictor as ChatPredictor
    from ._use.predictors.public import Predictor as Predictor
    from .errors import FederatedError as FederatedError
    from .errors import ModelError as ModelError
    from .errors import SessionError as SessionError
else:
    __all__ = sorted(_PUBLIC)

    def __getattr__(name):
        if name in _MODULES:
            return _importlib.import_module(f".{name}", __name__)
        if name in _PUBLIC:
            return getattr(_importlib.import_module(f".{_PUBLIC[name]}", __name__), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__():
        return [*_PUBLIC, *_MODULES, *(name for name in globals() if name.startswith("__"))]
