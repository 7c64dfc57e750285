"""Writes an answer in the format of OpenAI's chat completions, whole or as server-sent events."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from typing import Any

from .guard import error_document, json_text
from .models import ServedModel
from .queries import HttpError, Slot


def server_event(document: Any) -> str:
    return f"data: {json_text(document)}\n\n"


def usage_of(slot: Slot) -> dict[str, int]:
    prompt, answer = slot.prompt_tokens, slot.answer_tokens
    return {"prompt_tokens": prompt, "completion_tokens": answer, "total_tokens": prompt + answer}


def ending_of(slot: Slot) -> dict[str, Any]:
    """Return the fields of a finished choice."""
    reason = "length" if slot.result.cut_after else "tool_calls" if slot.result.tool_calls else "stop"
    return {"finish_reason": reason, "probability": slot.result.probability, "note": slot.result.note}


def further_parts(slot: Slot) -> dict[str, Any]:
    """Return the fields of a message besides its text. Only a stream needs the index of a call."""
    calls = [
        {
            "index": index,
            "id": f"call_{secrets.token_hex(12)}",
            "type": "function",
            "function": {"name": call["name"], "arguments": json_text(call["arguments"])},
        }
        for index, call in enumerate(slot.result.tool_calls)
    ]
    parts = {"reasoning_content": slot.result.reasoning, "tool_calls": calls}
    return {name: value for name, value in parts.items() if value}


class CompletionWriter:
    def __init__(self, model: ServedModel, streams_usage: bool) -> None:
        self.head = {"id": f"chatcmpl-{secrets.token_hex(12)}", "created": int(time.time()), **model.identity}
        self.streams_usage = streams_usage
        # The text that the client has got, or None before the first chunk.
        self.sent: str | None = None

    def whole(self, slot: Slot) -> dict[str, Any]:
        message = {"role": "assistant", "content": slot.result.text, "refusal": None, **further_parts(slot)}
        choice = {"index": 0, "message": message, "logprobs": None, **ending_of(slot)}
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
        yield from self.progress(slot.result.text)
        if self.sent != slot.result.text:
            # A batch that has run out of memory starts again, and may then round differently.
            yield server_event(error_document(HttpError(500, "the answer changed while it was streamed; ask again")))
            return
        if parts := further_parts(slot):
            yield self.delta(parts)
        yield self.delta({}, **ending_of(slot))
        if self.streams_usage:
            yield self.chunk([], usage_of(slot))
        yield "data: [DONE]\n\n"
