"""Turns conversations into tokens and labels."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from ..._bases import PLAIN, load_tokenizer
from ..._bases.layers import load_config
from ..._bases.loss_mask import IGNORED, Encoder, Tokens, Unlearnable, stretches
from ..._bases.workload_template import workload_template
from ..._read.example import Example, Message
from ...errors import FederatedError
from .model import ChatModel


class TooLong(Unlearnable):
    """A conversation has more tokens than the workload or its base allows."""

    def __init__(self, length: int, limit: str, is_partial: bool = False) -> None:
        super().__init__(f"{length} tokens{' or more' if is_partial else ''}, but {limit}")
        self.length, self.limit = length, limit


class ChatEncoding:
    """Needs a tokenizer, but no weights. Revision 1 and custom recipes use the base's chat template as it is."""

    def __init__(self, model: ChatModel) -> None:
        self.model, self.spec = model, model.spec
        # A user's recipe may write the prompts itself.
        self.custom_render: Callable[[list[Message], bool], list[int]] | None = None
        # The key is a digest of the conversation, because a user's recipe may change its examples.
        self.cache: dict[bytes, list[Tokens]] = {}

    @cached_property
    def tokenizer(self) -> Any:
        """Load the tokenizer only when it is needed, because the base may have to be downloaded for it."""
        found = load_tokenizer(self.model.placement.folder)
        found.chat_template = self.template_for(found)
        return found

    def template_for(self, tokenizer: Any) -> Any:
        """Return the chat template with which the workload trains."""
        if not self.spec.descriptor.adapts_chat_template:
            return tokenizer.chat_template or PLAIN
        keeps_reasoning, adapter = self.keeps_reasoning, self.model.adapter
        try:
            return workload_template(tokenizer, keeps_reasoning, adapter)
        except Exception:
            # The encoder reports why the template fails.
            return tokenizer.chat_template

    @property
    def keeps_reasoning(self) -> bool:
        """Return whether the model learns its reasoning. Only an adapted template can switch that off."""
        return bool(self.model.given["reasoning"]) if self.spec.descriptor.adapts_chat_template else True

    @cached_property
    def encoder(self) -> Encoder:
        """Refuse a base whose chat template would put the loss anywhere but on the answers."""
        tokenizer = self.tokenizer
        try:
            # A workload without the option has not asked its sites for reasoning that its template would drop.
            encoder = Encoder(tokenizer, self.keeps_reasoning, self.spec.descriptor.adapts_chat_template)
            encoder.verify()
        except Exception as error:
            raise FederatedError(
                f'the chat template of "{self.spec.base["name"]}" cannot be used for training: {error}.'
                " Choose another base model, or a copy of this one with a different chat_template.jinja"
            ) from None
        return encoder

    @property
    def max_length(self) -> int:
        return int(self.model.given["max_length"])

    @cached_property
    def context_length(self) -> float:
        with suppress(FederatedError, AttributeError):
            return int(load_config(self.model.placement.folder).get_text_config().max_position_embeddings)
        return float("inf")

    def length_problem(self, messages: Sequence[Message]) -> Unlearnable | None:
        """Explain why the base cannot learn a conversation. An answer is never truncated."""
        try:
            length = max(len(one.ids) for one in self.cached(list(messages)))
        except Unlearnable as error:
            return error
        limit = self.max_length
        if self.context_length < min(length, limit):
            return TooLong(length, f"the base model's context length is {self.context_length}")
        return TooLong(length, f"the workload's option max_length is {limit}") if length > limit else None

    def sequences(self, example: Example) -> list[Tokens]:
        """Return the tokens and labels of an example, which its protection may have fixed."""
        return list(example.tokens) if example.tokens else self.cached(example.messages)

    def cached(self, messages: list[Message]) -> list[Tokens]:
        key = hashlib.sha256(repr(messages).encode()).digest()
        if key not in self.cache:
            self.cache[key] = self.encode(messages)
        return self.cache[key]

    def encode(self, messages: list[Message]) -> list[Tokens]:
        return self.encoder.sequences(messages, lambda context: self.render(context, True))

    def render(self, messages: list[Message], asks: bool) -> list[int]:
        """Return the tokens of these messages. With `asks`, they end with the opening of an answer."""
        return (self.custom_render or self.templated)(messages, asks)

    def templated(self, messages: list[Message], asks: bool) -> list[int]:
        return self.encoder.ids(self.encoder.text(messages, asks))

    def shown_lines(self, example: Example) -> Iterator[str]:
        sequences = self.sequences(example)
        for number, tokens in enumerate(sequences, 1):
            if len(sequences) > 1:
                yield f"(sequence {number} of {len(sequences)})"
            parts = [(is_learned, self.tokenizer.decode(ids)) for is_learned, ids in stretches(tokens)]
            yield from "".join(f"⟦{text}⟧" if is_learned else text for is_learned, text in parts).split("\n")
        yield "(The loss covers only the text between ⟦ and ⟧.)"

    def padded_length(self, example: Example) -> int:
        """Count the tokens of an example, with the padding of its sequences."""
        sequences = self.sequences(example)
        return max(1, len(sequences) * max(len(one.ids) for one in sequences))

    def scored_tokens(self, example: Example) -> int:
        """Count the tokens that get a loss."""
        return sum(len(labels) - 1 - labels[1:].count(IGNORED) for _, labels in self.sequences(example))

    def answer_lengths(self, example: Example) -> list[int]:
        """Count the scored tokens of each answer. A declared task has one, in which a placeholder leaves a gap."""
        targets = [Tokens(ids[1:], labels[1:]) for ids, labels in self.sequences(example)]
        lengths = [len(ids) for tokens in targets for is_learned, ids in stretches(tokens) if is_learned]
        return [sum(lengths)] if self.spec.declaration else lengths
