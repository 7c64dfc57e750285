"""Lists the parameters of OpenAI's chat completions, with the values that a reply would not contradict."""

from __future__ import annotations

from typing import Any

from .parameters import ANYTHING, BOOLEAN, FRACTION, Accepted, integer, only

MAX_STOPS, MAX_STOP_LENGTH, MAX_TOP_LOGPROBS = 16, 256, 20
FORMATS = ("text", "json_object", "json_schema")
LIMITS = ("max_completion_tokens", "max_tokens")
# The server never applies these. A reply names one as ignored, unless it has the specification's default.
UNAPPLIED = {
    "frequency_penalty": 0,
    "presence_penalty": 0,
    "reasoning_effort": "medium",
    "verbosity": "medium",
    "service_tier": "auto",
    "store": False,
    "prediction": None,
}
# These say nothing about the answer.
BOOKKEEPING = (
    "user", "safety_identifier", "metadata", "prompt_cache_key", "prompt_cache_options", "prompt_cache_retention",
)  # fmt: skip


def are_stops(value: Any) -> bool:
    texts = [value] if isinstance(value, str) else value
    if not isinstance(texts, list) or len(texts) > MAX_STOPS:
        return False
    return all(isinstance(text, str) and len(text) <= MAX_STOP_LENGTH for text in texts)


def is_function(value: Any) -> bool:
    """Recognize a tool, or the choice of one."""
    if not isinstance(value, dict) or value.get("type") != "function" or not isinstance(value.get("function"), dict):
        return False
    return isinstance(value["function"].get("name"), str)


def is_format(value: Any) -> bool:
    if not isinstance(value, dict):
        return False
    if value.get("type") == "json_schema":
        return isinstance(value.get("json_schema"), dict)
    return value.get("type") in FORMATS


def absent(reason: str) -> Accepted:
    return Accepted(f"left out, because {reason}", lambda value: not value)


FUNCTION = '{"type": "function", "function": {"name": …}}'
CHAT = {
    "model": ANYTHING,
    "messages": Accepted("a list of one or more messages", lambda value: isinstance(value, list) and bool(value)),
    "stream": BOOLEAN,
    "stream_options": Accepted("an object", lambda value: isinstance(value, dict)),
    **dict.fromkeys(LIMITS, Accepted("an integer of at least 1", lambda value: type(value) is int and value >= 1)),
    "temperature": Accepted("a number between 0 and 2", lambda value: type(value) in (int, float) and 0 <= value <= 2),
    "top_p": FRACTION,
    "seed": Accepted("an integer", lambda value: type(value) is int),
    "stop": Accepted(f"a text, or up to {MAX_STOPS} texts, of at most {MAX_STOP_LENGTH} characters", are_stops),
    "logprobs": BOOLEAN,
    "top_logprobs": integer(0, MAX_TOP_LOGPROBS),
    "response_format": Accepted('an object whose type is "text", "json_object" or "json_schema"', is_format),
    "tools": Accepted(f"a list of {FUNCTION}", lambda value: isinstance(value, list) and all(map(is_function, value))),
    "tool_choice": Accepted(
        f'"none", "auto", "required" or {FUNCTION}',
        lambda value: value in ("none", "auto", "required") or is_function(value),
    ),
    "parallel_tool_calls": BOOLEAN,
    "n": only(1, "1"),
    "modalities": only(["text"], '["text"]'),
    "audio": absent("the model writes only text"),
    "logit_bias": absent("the server does not apply it"),
    "moderation": absent("the server does not moderate"),
    "web_search_options": Accepted("left out, because the model cannot search", lambda value: False),
    "functions": absent('"tools" has replaced it'),
    "function_call": Accepted('"none" or "auto"; use "tool_choice"', lambda value: value in ("none", "auto")),
    **dict.fromkeys((*UNAPPLIED, *BOOKKEEPING), ANYTHING),
}
