"""Wrappers that give the models of each library one interface for sending and receiving tensors."""

from .adapt import adapt
from .arrays import ArrayModel
from .model import Arrays, Model

__all__ = ["ArrayModel", "Arrays", "Model", "adapt"]
