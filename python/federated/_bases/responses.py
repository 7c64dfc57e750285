"""Reads a generated answer back into its text, reasoning and tool calls. This is the inverse of `Encoder`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

from .._read.conversations.messages import Message
from .call_notations import BARE_JSON, NOTATIONS, UNTYPED
from .chat_template import ANSWER, OTHER, QUESTION, last_tag
from .control_tokens import unescaped
from .loss_mask import Encoder, Unlearnable

SAMPLE_CALL: dict[str, Any] = {"name": "find", "arguments": {"item": "bolt", "count": 2}}
SAMPLE_TYPES = {
    "item": {"type": "string", "description": "What"},
    "count": {"type": "integer", "description": "How many"},
}
SAMPLE_TOOL = {"name": "find", "description": "Find", "parameters": {"type": "object", "properties": SAMPLE_TYPES}}
SAMPLE_TOOLS = [{"type": "function", "function": SAMPLE_TOOL}]
# The field of a response template that takes all text outside the calls.
CONTENT = {"content": "text", "content_args": {"strip": False}, "repeats": True, "join": ""}
# The opening of a reasoning block has at most so many tokens.
OPENING_TOKENS = 16


class Response(NamedTuple):
    text: str
    reasoning: str = ""
    # Each has a `name` and `arguments`.
    tool_calls: Sequence[dict[str, Any]] = ()


class ReasoningBlock(NamedTuple):
    """Holds the marks around an answer's reasoning, and the white space that follows them."""

    opening: str
    closing: str
    space: str = ""


class ResponseReader:
    """Learns a template's notation from the way in which it teaches some sample answers."""

    def __init__(self, tokenizer: Any) -> None:
        self.encoder = Encoder(tokenizer, keeps_reasoning=True)
        self.controls = self.encoder.controls
        self.blocks, self.header = self.reasoning_marks()

    def reasoning_marks(self) -> tuple[list[ReasoningBlock], str]:
        """Return the ways to write reasoning, and the marks with which the final answer then begins."""
        blocks, header = [], ""
        # With tools, a prompt can leave more of the answer's opening to the model.
        for has_tools in (False, True):
            plain = self.sample_text({"content": ANSWER}, has_tools).partition(ANSWER)[0]
            reasoned = self.sample_text({"content": ANSWER, "reasoning_content": OTHER}, has_tools)
            opening, found, middle = reasoned.partition(ANSWER)[0].partition(OTHER)
            if plain.strip() and middle != plain and middle.endswith(plain):
                header, middle = plain, middle.removesuffix(plain)
            if found and middle.strip():
                prompt = self.encoder.text([sample_question(has_tools)], True)
                opening = opening.strip() or last_tag(prompt).strip()
                blocks.append(ReasoningBlock(opening, middle.strip(), middle[len(middle.rstrip()) :]))
        return list(dict.fromkeys(blocks)), header

    def sample_text(self, answer: Message, has_tools: bool) -> str:
        """Return what the model would be taught to write, or "" if the template rejects the answer."""
        with suppress(Unlearnable):
            return self.encoder.completion([sample_question(has_tools), {"role": "assistant", "content": "", **answer}])
        return ""

    @cached_property
    def sample_call(self) -> list[int]:
        """The tokens of a tool call, of which the last one ends it. Empty if the template has no calls."""
        call = {"id": "call12345", "type": "function", "function": SAMPLE_CALL}
        text = self.sample_text({"tool_calls": [call]}, True)
        return self.encoder.continuation(text) if SAMPLE_CALL["name"] in text else []

    @property
    def call_ends(self) -> list[int]:
        """The token with which the model ends its tool calls, unless that is ordinary text."""
        return [token for token in self.sample_call[-1:] if token in self.controls.texts]

    @cached_property
    def notation(self) -> dict[str, Any] | None:
        """The first notation that reads the sample call back."""
        # A base may describe a further one itself.
        own = (getattr(self.encoder.tokenizer, "response_template", None) or {}).get("fields", {}).get("tool_calls")
        text = self.controls.decode(self.sample_call[:-1])
        candidates = filter(None, (*NOTATIONS, own))
        return next((one for one in candidates if parse_calls(text, one, SAMPLE_TOOLS)[1] == [SAMPLE_CALL]), None)

    def read(self, prompt: Sequence[int], tokens: Sequence[int], tools: Any = None, has_calls: bool = True) -> Response:
        """Divide an answer without its end token. A call that is malformed or cut off stays in the text."""
        reasoning, text = self.split_reasoning(prompt, self.controls.decode(tokens))
        calls: list[dict[str, Any]] = []
        if has_calls and (notation := self.notation_for(tools)):
            text, calls = parse_calls(text, notation, tools)
        plain = self.controls.plain
        return Response(plain(text.removeprefix(self.header)), plain(reasoning).strip(), unescaped(calls))

    def notation_for(self, tools: Any) -> dict[str, Any] | None:
        return None if self.notation is BARE_JSON and not tools else self.notation

    def split_reasoning(self, prompt: Sequence[int], text: str) -> tuple[str, str]:
        ending = self.controls.decode(prompt[-OPENING_TOKENS:]).rstrip()
        for opening, closing, space in self.blocks:
            if text.lstrip().startswith(opening) or ending.endswith(opening):
                reasoning, _, rest = text.lstrip().removeprefix(opening).partition(closing)
                return reasoning, rest.removeprefix(space)
        return "", text

    def read_unfinished(
        self, prompt: Sequence[int], tokens: Sequence[int], tools: Any = None, has_calls: bool = True
    ) -> Response:
        """Return only the part of the text that later tokens cannot turn into reasoning or a call."""
        text = self.split_reasoning(prompt, self.controls.decode(tokens))[1]
        marks = [self.header, *(block.opening for block in self.blocks)]
        if any(mark.startswith(text.lstrip()) for mark in marks):
            return Response("")
        if has_calls and (notation := self.notation_for(tools)):
            text = before_call(text, notation)
        return Response(self.controls.plain(text.removeprefix(self.header)))


def sample_question(has_tools: bool) -> Message:
    return {"role": "user", "content": QUESTION, "tools": SAMPLE_TOOLS if has_tools else None}


def before_call(text: str, notation: dict[str, Any]) -> str:
    """Return a text up to where a tool call begins, or may be about to."""
    import regex

    opening = notation.get("open_pattern") or regex.escape(str(notation.get("open", "")))
    call = regex.search(opening, text, regex.DOTALL, partial=True)
    return text[: call.start()] if call else text


def parse_calls(text: str, notation: dict[str, Any], tools: Any) -> tuple[str, list[dict[str, Any]]]:
    """Return the text outside the tool calls, and the calls. If one is malformed, return the text whole."""
    from transformers.utils.chat_parsing import parse_response

    fields = {"tool_calls": {**notation, "repeats": True}, "content": CONTENT}
    template = {"start_anchor": QUESTION, "fields": fields}
    with suppress(ValueError, KeyError, TypeError, RecursionError):
        message = parse_response(text, template, prefix="", tools=tools if notation.get("content") == UNTYPED else None)
        groups = (one if isinstance(one, list) else [one] for one in message.get("tool_calls", ()))
        functions = [call["function"] for group in groups for call in group]
        calls = [{"name": one["name"], "arguments": one["arguments"]} for one in functions]
        if calls and all(isinstance(one["name"], str) and isinstance(one["arguments"], dict) for one in calls):
            return message.get("content", ""), calls
    return text, []
