"""Loads base models from the Hugging Face Hub or a folder, and verifies that every site has the same files."""

from .base import PLAIN, Base, base_of
from .checksums import digest, digest_of
from .files import (
    COMPARED,
    FILES,
    HEADER,
    cached,
    describe,
    difference,
    digests,
    fetch,
    is_of_hub,
    place,
    terms,
)
from .loading import device, load, load_tokenizer, precision, quiet

__all__ = [
    "COMPARED", "FILES", "HEADER", "PLAIN", "Base", "base_of", "cached", "describe", "device", "difference", "digest",
    "digest_of", "digests", "fetch", "is_of_hub", "load", "load_tokenizer", "place", "precision", "quiet", "terms",
]  # fmt: skip
