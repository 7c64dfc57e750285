"""The recipe `text`: classifies texts."""

from .linear import NgramClassifier
from .recipe import TextClassifier

__all__ = ["NgramClassifier", "TextClassifier"]
