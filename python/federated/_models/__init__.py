"""Models of each library, and what travels of them."""

from .adapt import adapt
from .arrays import ArrayModel
from .model import Arrays, Model

__all__ = ["ArrayModel", "Arrays", "Model", "adapt"]
