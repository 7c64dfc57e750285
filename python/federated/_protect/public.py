"""Recognises the answers that a workload has published. Only a whole answer counts, never one of its words."""

from __future__ import annotations

from collections.abc import Iterable

from .._read.conversations.messages import REASONING_FIELDS, Message
from .._read.example import Example


class PublicAnswers:
    def __init__(self, texts: Iterable[str] = ()) -> None:
        self.answers = {tuple(text.split()) for text in texts}

    def indexes(self, talk: Example) -> set[int]:
        """Return the indexes of the messages that equalled a public answer before redaction, apart from spacing."""
        if not self.answers:
            return set()
        return {index for index, part in enumerate(talk.original.messages) if self.has(part)}

    def has(self, part: Message) -> bool:
        if part["role"] != "assistant" or any(part.get(name) for name in ("tool_calls", *REASONING_FIELDS)):
            return False
        return tuple((part.get("content") or "").split()) in self.answers


NO_PUBLIC_ANSWERS = PublicAnswers()
