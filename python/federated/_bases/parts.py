"""Finds a part of a conversation that a chat template drops, by replacing each part with a marker."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence

from .._read.conversations.messages import Message, learned, split_reasoning

ROLE_PARTS = {
    "system": "a system message",
    "developer": "a system message",
    "user": "a question",
    "assistant": "the text of an answer",
    "tool": "tool results",
}


class MarkedConversation:
    """Holds the messages up to the last learned answer, and the names of each one's parts by their markers."""

    def __init__(self, messages: Sequence[Message]) -> None:
        self.names: list[dict[str, str]] = []
        self.messages = [self.marked(part) for part in messages[: learned(messages)[-1] + 1]]

    def marker(self, name: str) -> str:
        # A template may escape anything but letters and digits.
        marker = f"part{len(self.names)}x{len(self.names[-1])}marker"
        self.names[-1][marker] = name
        return marker

    def marked(self, part: Message) -> Message:
        self.names.append({})
        found = dict(part)
        if has_text(part):
            name = "the text beside a tool call" if part.get("tool_calls") else ROLE_PARTS[part["role"]]
            found["content"] = self.marker(name)
        if calls := part.get("tool_calls"):
            found["tool_calls"] = [self.marked_call(call, number) for number, call in enumerate(calls)]
        return found

    def marked_call(self, call: Message, number: int) -> Message:
        name = "all but the first tool call of a message" if number else "tool calls"
        return {**call, "function": {"name": self.marker(name), "arguments": {"value": self.marker(name)}}}

    def dropped(self, prompts: str, completions: Mapping[int, str]) -> str | None:
        """Name the first part that is missing: from its own completion if it is learned, or else from all prompts."""
        for index, names in enumerate(self.names):
            for marker, name in names.items():
                if marker not in completions.get(index, prompts):
                    return name
        return None


def has_text(part: Message) -> bool:
    return bool(split_reasoning(part)[1].strip())


def shape_of(messages: Sequence[Message]) -> Hashable:
    """Return what decides whether a template drops a part. Most files have only a few shapes."""
    fields = (tuple(name for name, value in one.items() if value) for one in messages)
    parts = ((one["role"], has_text(one), len(one.get("tool_calls") or ())) for one in messages)
    return *fields, *parts, *learned(messages)
