"""Loads base models from the Hugging Face Hub or a folder, and verifies that every site has the same files."""

from .base import PLAIN, Base, base_of
from .files import FILES, describe, difference, fetch, terms
from .loading import device, load, load_tokenizer, precision, quiet

__all__ = [
    "FILES", "PLAIN", "Base", "base_of", "describe", "device", "difference", "fetch", "load", "load_tokenizer",
    "precision", "quiet", "terms",
]  # fmt: skip
