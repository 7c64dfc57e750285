"""Checks that a base has a working tokenizer. For a folder without one, transformers invents an empty one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._workload.training import Input, descriptor_of
from ..errors import FederatedError
from .contents import VOCABULARIES, settings_defect
from .files import fetch
from .loading import load_tokenizer

WORDS = ("the", "and", "day", "house", "water", "today")
ADVICE = "Save the model's tokenizer into that folder with tokenizer.save_pretrained()"


def require_tokenizer(training: Mapping[str, Any]) -> None:
    """Refuse the base of a built-in recipe for text if a setting is damaged, or it cannot tell words apart."""
    if descriptor_of(training).input not in (Input.TEXTS, Input.CONVERSATIONS):
        return
    folder = fetch(training["base"])
    if defect := settings_defect(folder):
        raise FederatedError(f"the base model in {folder} cannot be used: {defect}")
    has_vocabulary = any(any(folder.glob(pattern)) for pattern in VOCABULARIES)
    try:
        if tells_words_apart(load_tokenizer(folder)):
            return
    except Exception:
        # Without its files, each class of tokenizer fails in its own way.
        if has_vocabulary:
            raise
    problem = "a tokenizer that cannot tell ordinary words apart" if has_vocabulary else "no tokenizer"
    raise FederatedError(f"the base model in {folder} has {problem}. {ADVICE}")


def tells_words_apart(tokenizer: Any) -> bool:
    special = set(tokenizer.all_special_ids)
    # A model for another script, or for proteins, need not know any English word.
    own = sorted(word for word, number in tokenizer.get_vocab().items() if word.isalpha() and number not in special)
    added = tokenizer.get_added_vocab()
    words = [*WORDS, *(word for word in own[:100] if word not in added)]
    encoded = {tuple(tokenizer.encode(word, add_special_tokens=False)) for word in words}
    return sum(bool(ids) and special.isdisjoint(ids) for ids in encoded) > 1
