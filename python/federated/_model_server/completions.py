"""Writes an answer in the format of OpenAI's chat completions, whole or as server-sent events."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from typing import Any

from .chat_request import ChatRequest
from .guard import error_document, json_text
from .models import ServedModel
from .queries import HttpError, Slot


def server_event(document: Any) -> str:
    return f"data: {json_text(document)}\n\n"


def usage_of(slot: Slot) -> dict[str, int]:
    prompt, answer = slot.prompt_tokens, slot.answer_tokens
    return {"prompt_tokens": prompt, "completion_tokens": answer, "total_tokens": prompt + answer}


def call_document(name: str, arguments: Any) -> dict[str, Any]:
    function = {"name": name, "arguments": arguments if isinstance(arguments, str) else json_text(arguments)}
    return {"id": f"call_{secrets.token_hex(12)}", "type": "function", "function": function}


class CompletionWriter:
    def __init__(self, model: ServedModel, request: ChatRequest) -> None:
        self.head = {"id": f"chatcmpl-{secrets.token_hex(12)}", "created": int(time.time()), **model.identity}
        self.head["ignored"] = request.ignored
        self.request = request
        self.streams_usage = bool(request.given.get("stream_options", {}).get("include_usage"))
        # The text that the client has got, or None before the first chunk.
        self.sent: str | None = None

    def content(self, slot: Slot) -> str:
        return "" if self.request.task and self.request.needs_call else slot.result.text

    def further_parts(self, slot: Slot) -> dict[str, Any]:
        """Return the fields of a message besides its text. Only a stream needs the index of a call."""
        calls = [{"index": at, **call_document(*call)} for at, call in enumerate(self.request.calls_of(slot.result))]
        parts = {"reasoning_content": slot.result.reasoning, "tool_calls": calls}
        return {name: value for name, value in parts.items() if value}

    def ending(self, slot: Slot) -> dict[str, Any]:
        """Return the fields of a finished choice."""
        result = slot.result
        return {
            "finish_reason": "length"
            if result.cut_after
            else "tool_calls"
            if self.request.calls_of(result)
            else "stop",
            "logprobs": None if slot.logprobs is None else {"content": slot.logprobs, "refusal": None},
            "probability": result.probability,
            "note": self.request.note_on(result),
        }

    def whole(self, slot: Slot) -> dict[str, Any]:
        parts = self.further_parts(slot)
        content = self.content(slot) or (None if "tool_calls" in parts else "")
        message = {"role": "assistant", "content": content, "refusal": None, **parts}
        choice = {"index": 0, "message": message, **self.ending(slot)}
        return {**self.head, "object": "chat.completion", "choices": [choice], "usage": usage_of(slot)}

    def chunk(self, choices: list[dict[str, Any]], usage: dict[str, int] | None = None) -> str:
        more = {"usage": usage} if self.streams_usage else {}
        return server_event({**self.head, "object": "chat.completion.chunk", "choices": choices, **more})

    def delta(self, delta: dict[str, Any], **ending: Any) -> str:
        return self.chunk([{"index": 0, "delta": delta, "logprobs": None, "finish_reason": None, **ending}])

    def progress(self, text: str) -> Iterator[str]:
        """Yield the events for the part of the text that the client lacks."""
        if self.sent is None:
            self.sent = ""
            yield self.delta({"role": "assistant", "content": ""})
        if text.startswith(self.sent) and text != self.sent:
            yield self.delta({"content": text[len(self.sent) :]})
            self.sent = text

    def end(self, slot: Slot) -> Iterator[str]:
        yield from self.progress(self.content(slot))
        if self.sent != self.content(slot):
            # A batch that has run out of memory starts again, and may then round differently.
            yield server_event(error_document(HttpError(500, "the answer changed while it was streamed; ask again")))
            return
        if parts := self.further_parts(slot):
            yield self.delta(parts)
        yield self.delta({}, **self.ending(slot))
        if self.streams_usage:
            yield self.chunk([], usage_of(slot))
        yield "data: [DONE]\n\n"
