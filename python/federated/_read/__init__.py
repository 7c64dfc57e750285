"""Reads tables and conversations as spreadsheets, databases and other programs export them."""

from .reader import read
from .sheet import Question, Row, Sheet

__all__ = ["Question", "Row", "Sheet", "read"]
