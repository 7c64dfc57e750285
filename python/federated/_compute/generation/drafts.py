"""Holds an answer while it is generated, and decides when it is finished."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..._read.loops import is_loop


@dataclass(frozen=True)
class Ending:
    """Describes how a model ends an answer: with one of some tokens, or with the text that begins the next turn."""

    tokenizer: Any
    tokens: Sequence[int]
    text: str = ""

    def decode(self, ids: list[int]) -> str:
        return str(self.tokenizer.decode(ids, skip_special_tokens=True))

    def is_reached(self, ids: list[int]) -> bool:
        return ids[-1] in self.tokens or (bool(self.text) and self.text in self.decode(ids))

    def text_before(self, text: str) -> str:
        return text.partition(self.text)[0] if self.text else text

    def settled(self, text: str) -> str:
        """Remove the end that later tokens can change: white space, part of a character, or part of the stop text."""
        begun = next((count for count in range(len(self.text), 0, -1) if text.endswith(self.text[:count])), 0)
        return text[: len(text) - begun].rstrip("\ufffd").rstrip()


@dataclass
class AnswerDraft:
    """Holds a prompt and the tokens that the model has generated for it so far."""

    key: int
    prompt: list[int]
    max_new_tokens: int
    ending: Ending
    stops_loops: bool = False
    # A server follows and cancels an answer through functions, because these also reach the copies of a draft.
    on_token: Callable[[AnswerDraft], None] | None = None
    is_cancelled: Callable[[], bool] = lambda: False
    tokens: list[int] = field(default_factory=list, init=False)
    log_probability: float = field(default=0.0, init=False)
    has_ended: bool = field(default=False, init=False)
    has_looped: bool = field(default=False, init=False)

    @property
    def ids(self) -> list[int]:
        return self.prompt + self.tokens

    @property
    def length(self) -> int:
        return len(self.prompt) + len(self.tokens)

    @property
    def is_finished(self) -> bool:
        return self.has_ended or self.has_looped or len(self.tokens) >= self.max_new_tokens or self.is_cancelled()

    def append(self, token: int, log_probability: float) -> None:
        """Add the next token. A finished draft ignores it, because it is the padding of a batch."""
        if self.is_finished:
            return
        self.tokens.append(token)
        self.log_probability += log_probability
        self.has_ended = self.ending.is_reached(self.tokens)
        self.has_looped = self.stops_loops and not self.has_ended and is_loop(self.tokens, self.ending.decode)
        if self.on_token:
            self.on_token(self)
