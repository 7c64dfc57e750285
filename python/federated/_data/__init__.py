"""Data as people save them: tables and conversations from any spreadsheet, database or program."""

from .reader import read
from .sheet import Question, Row, Sheet

__all__ = ["Question", "Row", "Sheet", "read"]
