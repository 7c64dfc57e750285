"""Finds the words and word pairs that fewer than five persons say, which a classifier's training leaves out.

Counting ignores letter case and uses no list of names, because a list misses the names that it does not know.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from functools import cached_property
from itertools import pairwise

from ..._protect.free_text.copies import snapshot_ids
from ..._protect.free_text.phrases import frequent
from .ngrams import TOKEN, normalized, words_of


class Vocabulary:
    """Holds the words and pairs that five persons have, in five texts that are no copies of each other."""

    def __init__(self, texts: Sequence[str], persons: Sequence[Hashable]) -> None:
        self.texts = texts
        keys, plain = [], []
        for words in map(words_of, texts):
            # Unlike the model's buckets, hashes of 64 bits do not let a rare word collide with a frequent one.
            keys.append(array("q", {*map(hash, words), *map(hash, pairwise(words))}))
            plain.append([" ".join((*words, ""))])
        self.frequent = frequent(keys, [persons, snapshot_ids(plain)])

    def __contains__(self, ngram: object) -> bool:
        return hash(ngram) in self.frequent

    @cached_property
    def rare_share(self) -> float:
        """The share of the texts' words that are rare."""
        counts = Counter(word in self for text in self.texts for word in words_of(text))
        return counts[False] / max(1, counts.total())

    @cached_property
    def common_words(self) -> set[str]:
        """The frequent words that the site mostly writes in lower case."""
        balance = Counter[str]()
        for word, count in Counter(word for text in self.texts for word in TOKEN.findall(normalized(text))).items():
            balance[word.casefold()] += count if is_lower_case(word) else -count
        return {word for word, excess in balance.items() if excess > 0 and word in self}

    def kept(self, words: Sequence[str]) -> Iterator[bool]:
        """Yield whether an encoder may read each word.

        Dropping every rare pair would leave it no sentence. But "John Smith" can be rare although both of its words
        are frequent, so a rare pair loses its second word if both could be parts of a name or a number.
        """
        previous = None
        for word in words:
            key = word.casefold()
            is_common = is_lower_case(word) and key in self.common_words
            yield key in self and (is_common or previous is None or (previous, key) in self)
            previous = None if is_common else key

    def redacted(self, text: str) -> str:
        """Return the text as an encoder is trained on it."""
        text = normalized(text)
        kept = self.kept(TOKEN.findall(text))
        rest = TOKEN.sub(lambda word: word[0] if next(kept) else "", text)
        # A tokenizer without special tokens would give an empty text no token at all.
        return " ".join(rest.split()) or "."


def is_lower_case(word: str) -> bool:
    return word.islower() and word.isalpha()
