"""Holds an answer while it is generated, and decides when it is finished."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..._read.loops import is_loop


class Sampling(NamedTuple):
    temperature: float
    top_p: float
    seed: int


class Choice(NamedTuple):
    """Describes a generated token, and the likeliest ones in its place if the draft asks for them."""

    token: int
    log_probability: float
    alternatives: Sequence[Choice] = ()


@dataclass(frozen=True)
class Ending:
    """Describes how an answer ends: with one of some tokens, or with a text, such as the start of the next turn."""

    tokenizer: Any
    tokens: Sequence[int]
    texts: Sequence[str] = ()

    def decode(self, ids: list[int]) -> str:
        return str(self.tokenizer.decode(ids, skip_special_tokens=True))

    def is_reached(self, ids: list[int]) -> bool:
        if ids[-1] in self.tokens or not self.texts:
            return ids[-1] in self.tokens
        # Each token has at least one byte, and a decoder may drop the space with which the first one begins.
        tail = self.decode(ids[-max(len(text.encode()) for text in self.texts) - 1 :])
        return any(text in tail for text in self.texts)

    def text_before(self, text: str) -> str:
        return min((text.partition(stop)[0] for stop in self.texts), key=len, default=text)

    def settled(self, text: str) -> str:
        """Remove the end that later tokens can change: white space, part of a character, or part of a stop text."""
        text = text.rstrip("\ufffd")
        begun = [count for stop in self.texts for count in range(1, len(stop) + 1) if text.endswith(stop[:count])]
        return text[: len(text) - max(begun, default=0)].rstrip()


@dataclass(eq=False)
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
    # Without this, each token is the likeliest one.
    sampling: Sampling | None = None
    # The number of alternatives that each choice keeps.
    top_count: int = 0
    tokens: list[int] = field(default_factory=list, init=False)
    choices: list[Choice] = field(default_factory=list, init=False)
    has_ended: bool = field(default=False, init=False)
    has_looped: bool = field(default=False, init=False)

    @property
    def ids(self) -> list[int]:
        return self.prompt + self.tokens

    @property
    def length(self) -> int:
        return len(self.prompt) + len(self.tokens)

    @property
    def log_probability(self) -> float:
        return sum(choice.log_probability for choice in self.choices)

    @property
    def is_finished(self) -> bool:
        return self.has_ended or self.has_looped or len(self.tokens) >= self.max_new_tokens or self.is_cancelled()

    def append(self, token: int, log_probability: float, alternatives: Sequence[Choice] = ()) -> None:
        """Add the next token. A finished draft ignores it, because it is the padding of a batch."""
        if self.is_finished:
            return
        self.tokens.append(token)
        self.choices.append(Choice(token, log_probability, alternatives))
        self.has_ended = self.ending.is_reached(self.tokens)
        self.has_looped = self.stops_loops and not self.has_ended and is_loop(self.tokens, self.ending.decode)
        if self.on_token:
            self.on_token(self)
