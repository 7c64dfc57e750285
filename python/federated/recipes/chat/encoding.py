"""Turns conversations into tokens and labels."""

from __future__ import annotations

import hashlib
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from ..._bases import load_tokenizer
from ..._bases.layers import (
    load_config,
)
from ..._bases.loss_mask import IGNORED, Encoder, Tokens, Unlearnable, stretches
from ..._read.example import Example, Message
from ...errors import FederatedError
from ..trainer import Recipe


class TooLong(Unlearnable):
    """A conversation has more tokens than the workload or its base allows."""

    def __init__(self, length: int, limit: str, is_partial: bool = False) -> None:
        super().__init__(f"{length} tokens{' or more' if is_partial else ''}, but {limit}")
        self.length, self.limit = length, limit


class ChatEncoding(Recipe):
    """Holds the part of the chat recipe that needs a tokenizer, but no model."""

    @cached_property
    def tokenizer(self) -> Any:
        """Load the tokenizer only when it is needed, because the base may have to be downloaded for it."""
        found = load_tokenizer(self.folder)
        found.chat_template = self.template_for(found)
        return found

    @abstractmethod
    def template_for(self, tokenizer: Any) -> Any:
        """Return the chat template with which the workload trains."""

    @property
    def _keeps_reasoning(self) -> bool:
        """Return whether the model learns its reasoning. Only an adapted template can switch that off."""
        return bool(self.given["reasoning"]) if self._spec.descriptor.adapts_chat_template else True

    @cached_property
    def encoder(self) -> Encoder:
        """Refuse a base whose chat template would put the loss anywhere but on the answers."""
        tokenizer = self.tokenizer
        try:
            # A workload without the option has not asked its sites for reasoning that its template would drop.
            encoder = Encoder(tokenizer, self._keeps_reasoning, self._spec.descriptor.adapts_chat_template)
            encoder.verify()
        except Exception as error:
            raise FederatedError(
                f'the chat template of "{self.training["base"]["name"]}" cannot be used for training: {error}.'
                " Choose another base model, or a copy of this one with a different chat_template.jinja"
            ) from None
        return encoder

    def _trial_examples(self) -> Sequence[Any]:
        question = {"role": "user", "content": "Is it here?"}
        talks = [[question, {"role": "assistant", "content": text}] for text in ("Yes.", "No, not yet.")]
        return [talk for talk in talks if self.example_length(talk) <= self.context_length]

    def length_problem(self, messages: Sequence[Message]) -> Unlearnable | None:
        """Explain why the base cannot learn a conversation. An answer is never truncated."""
        try:
            length = max(len(one.ids) for one in self.sequences(messages))
        except Unlearnable as error:
            return error
        limit = self._max_length
        if self.context_length < min(length, limit):
            return TooLong(length, f"the base model's context length is {self.context_length}")
        return TooLong(length, f"the workload's option max_length is {limit}") if length > limit else None

    @property
    def _max_length(self) -> int:
        """Return the limit of tokens. A subclass may declare its default under the alias, beside the inherited name."""
        return int(self._spec.options.get("max_length") or self.given.get("longest") or self.given["max_length"])

    @cached_property
    def context_length(self) -> float:
        with suppress(FederatedError, AttributeError):
            return int(load_config(self.folder).get_text_config().max_position_embeddings)
        return float("inf")

    @cached_property
    def encoded(self) -> dict[bytes, list[Tokens]]:
        """Cache the sequences by a digest of the conversation, since a subclass may change its examples."""
        return {}

    def sequences(self, messages: Sequence[Message]) -> list[Tokens]:
        """Return the tokens and labels of a conversation. It is tokenised once."""
        if isinstance(messages, Example) and messages.tokens:
            return list(messages.tokens)
        messages = list(messages)
        key = hashlib.sha256(repr(messages).encode()).digest()
        if key not in self.encoded:
            self.encoded[key] = self.encode(messages)
        return self.encoded[key]

    def encode(self, messages: list[Message]) -> list[Tokens]:
        return self.encoder.sequences(messages, lambda context: self.render(context, True))

    def render(self, messages: list[Message], asks: bool) -> list[int]:
        return self.encoder.ids(self.encoder.text(messages, asks))

    def shown_lines(self, example: Any) -> Iterator[str]:
        sequences = self.sequences(example)
        for number, tokens in enumerate(sequences, 1):
            if len(sequences) > 1:
                yield f"(sequence {number} of {len(sequences)})"
            parts = [(is_learned, self.tokenizer.decode(ids)) for is_learned, ids in stretches(tokens)]
            yield from "".join(f"⟦{text}⟧" if is_learned else text for is_learned, text in parts).split("\n")
        yield "(The loss covers only the text between ⟦ and ⟧.)"

    def example_length(self, example: Any) -> int:
        """Count the tokens of an example, with the padding of its sequences."""
        sequences = self.sequences(example)
        return max(1, len(sequences) * max(len(one.ids) for one in sequences))

    def example_weight(self, example: Any) -> float:
        """Count the tokens that are learned, so that each token counts the same."""
        return sum(len(labels) - 1 - labels[1:].count(IGNORED) for _, labels in self.sequences(example))
