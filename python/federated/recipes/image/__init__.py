"""The recipe `image`: classifies images."""

from .recipe import ImageClassifier, ImageRevision2

__all__ = ["ImageClassifier", "ImageRevision2"]
