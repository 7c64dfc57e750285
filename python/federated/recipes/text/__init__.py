"""The recipe `text`: classifies texts."""

from .linear import NgramClassifier
from .recipe import TextClassifier, TextRevision3
from .revision1 import Text

__all__ = ["NgramClassifier", "Text", "TextClassifier", "TextRevision3"]
