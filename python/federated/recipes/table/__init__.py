"""The recipe `table`: predicts a class or a number from the other columns of a table."""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["ColumnarTabular", "Numbers", "Table", "Tabular"]

if TYPE_CHECKING:
    from .recipe import Table, Tabular
    from .revision1 import Numbers
    from .revision3 import ColumnarTabular
else:
    # These modules import PyTorch, which predictions do without.
    _MODULES = {"ColumnarTabular": ".revision3", "Numbers": ".revision1", "Table": ".recipe", "Tabular": ".recipe"}

    def __getattr__(name):
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name], __name__), name)
