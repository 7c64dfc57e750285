"""The recipe `image`: classifies images."""

from .recipe import ImageClassifier

__all__ = ["ImageClassifier"]
