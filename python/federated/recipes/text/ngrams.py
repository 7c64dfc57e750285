"""Hashes a text's words and word pairs into a vector (Weinberger et al. 2009).

A vector depends on its own text alone. Saved models depend on every detail here, so a change needs a new revision.
"""

from __future__ import annotations

import re
import unicodedata
import zlib
from collections import Counter
from collections.abc import Container
from itertools import pairwise
from typing import Any

import numpy as np

from ..._util.statistics import Array

BUCKETS = 2**14
# Thai, Lao, Burmese, Khmer, Japanese, Chinese and emoji have no spaces between words, so each character is a token.
UNSPACED = "\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u2600-\u27bf\u3040-\u9fff\U0001f000-\U0003ffff"
# \W would also split words at the vowel signs of Indic scripts, and varies with Python's version of Unicode.
SEPARATORS = r"\x00-/:-@\[-`{-\xbf\u060c\u061b\u061f\u0964\u0965\u2000-\u25ff\u3000-\u303f\ud800-\udfff\ufe0f"
TOKEN = re.compile(f"[{UNSPACED}]|[^{SEPARATORS}{UNSPACED}]+")
# Frequent words are short, so length stands in for the inverse document frequency, which would need shared statistics.
FULL_WEIGHT_BYTES = 8


def normalized(text: str) -> str:
    return unicodedata.normalize("NFKC", re.sub("\xad\n?", "", text))


def words_of(text: str) -> list[str]:
    return TOKEN.findall(normalized(text).casefold())


def hashed_ngrams(text: str, vocabulary: Container[Any] | None = None) -> tuple[Array, Array]:
    """Return the indexes and values of a sparse vector of length 1, which is empty for a text without words.

    With a `vocabulary`, the vector has only the words and the pairs of words that it contains.
    """
    words = words_of(text)
    pairs = list(pairwise(words))
    if vocabulary is not None:
        words, pairs = [word for word in words if word in vocabulary], [pair for pair in pairs if pair in vocabulary]
    vector = np.zeros(BUCKETS)
    for order, ngrams in enumerate((words, map(" ".join, pairs)), 1):
        counts = Counter(map(str.encode, ngrams))
        hashes, lengths = (np.fromiter(map(function, counts), np.int64) for function in (zlib.crc32, len))
        weights = (1 + np.log(list(counts.values()))) * np.minimum(1, lengths / (order * FULL_WEIGHT_BYTES)) / order
        # With random signs, collisions cancel on average.
        np.add.at(vector, hashes % BUCKETS, weights * (1 - 2 * (hashes >> 31)))
    indexes = np.flatnonzero(vector)
    return indexes.astype(np.int16), (vector[indexes] / np.linalg.norm(vector[indexes])).astype(np.float32)
