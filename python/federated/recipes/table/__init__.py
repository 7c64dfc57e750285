"""The recipe `table`: predicts a class or a number from the other columns of a table."""

from .recipe import Table, Tabular
from .revision1 import Numbers
from .revision3 import ColumnarTabular

__all__ = ["ColumnarTabular", "Numbers", "Table", "Tabular"]
