"""The recipe `table`: predicts a class or a number from the other columns of a table."""

from .recipe import Table, Tabular
from .revision1 import Numbers

__all__ = ["Numbers", "Table", "Tabular"]
