"""Messages as other programs write them, in the form that chat templates expect."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..example import Message as Message
from ..formats.decoding import HALF_PAIR, has_half_pair
from ..parsing.lists import parsed
from ..sheet import BAD_ANSWER, plain_name, text_of_cell

# Names of columns, the most likely first.
CONVERSATIONS = ("messages", "conversations", "conversation", "dialogue", "dialog", "chat", "turns", "contents")
QUESTIONS = ("question", "instruction", "query", "input", "customer", "user", "human")
ANSWERS = ("answer", "response", "reply", "output", "chosen", "assistant", "agent", "bot", "gpt")
# "text" is a document that is learned as it is.
ROLES = ("user", "assistant", "system", "developer", "tool", "text")
SYNONYMS = {
    **dict.fromkeys(("human", "customer", "client", "patient", "visitor", "prompter", "end user"), "user"),
    **dict.fromkeys(("question", "instruction", "input", "query"), "user"),
    **dict.fromkeys(("gpt", "chatgpt", "model", "ai", "bot", "chatbot", "agent", "support", "doctor"), "assistant"),
    **dict.fromkeys(("answer", "response", "reply", "output", "function call", "tool call"), "assistant"),
    **dict.fromkeys(("function", "observation", "ipython", "tool response", "function response"), "tool"),
}
# These words mean a role only in a column that is known to have roles.
HELPDESK_ROLES = {
    **dict.fromkeys(("incoming", "inbound", "in", "contact", "lead", "requester"), "user"),
    **dict.fromkeys(("outgoing", "outbound", "out", "admin", "staff", "operator", "teammate", "team"), "assistant"),
}
ROLE_FIELDS = ("role", "from", "speaker", "author", "sender")
CONTENT_FIELDS = ("content", "value", "text", "parts", "message", "utterance", "body")
# Templates read an answer's reasoning from one of these fields.
REASONING_FIELDS = ("reasoning_content", "reasoning", "thinking")
INLINE_REASONING = re.compile(r"\s*<think>(.*?)</think>\s*(.*)", re.DOTALL)
# The fields that can have the text of one part of a message.
TEXT_FIELDS = ("text", "content", "value")
# With 0 or false, an answer is context for later ones and is not learned.
WEIGHT_FIELDS = ("weight", "loss", "train", "training")
# A message can have these fields without saying anything about its ticket or its customer.
MESSAGE_FIELDS = {
    *ROLE_FIELDS,
    *CONTENT_FIELDS,
    *WEIGHT_FIELDS,
    *REASONING_FIELDS,
    "tool_calls",
    "function_call",
    "tools",
}
WEIGHTS = {"1": True, "true": True, "0": False, "false": False, "1.0": True, "0.0": False}
# How databases and spreadsheets export an empty cell. "None", "Na" and "-" can be real answers.
NULLS = {"NULL", "null", "NaN", "nan", "NaT", "NA", "N/A", "n/a", "<NA>", "\\N"}
NULLS |= {"#N/A", "#NULL!", "#DIV/0!", "#NAME?", "#NUM!", "#REF!", "#VALUE!"}
OTHER_PARTS = re.compile(
    "(input_)?(image|audio|video|file|document|inline)(_?url|_?data)?|(tool|function)_?(use|call|result|response)"
    "|thinking|refusal",
    re.IGNORECASE,
)


class Prompt(NamedTuple):
    messages: list[Message]
    expected: str | None


def text_of(cell: Any) -> str:
    """Objects, lists and booleans stay JSON."""
    return (
        json.dumps(cell, ensure_ascii=False, default=str)
        if isinstance(cell, (dict, list, bool))
        else text_of_cell(cell)
    )


def is_empty(cell: Any) -> bool:
    if isinstance(cell, (dict, list)):
        return not cell
    text = text_of_cell(cell).strip()
    return not text or text in NULLS


def id_text(cell: object) -> str:
    """Return a cell as a text. pandas writes 17 as 17.0 in a column that has empty cells."""
    return "" if is_empty(cell) else text_of(cell).strip().removesuffix(".0")


def first_field(given: Mapping[str, Any], names: tuple[str, ...]) -> str | None:
    fields = {name.lower(): name for name, value in given.items() if value is not None}
    return next((fields[name] for name in names if name in fields), None)


def role_of(cell: Any) -> str:
    name = plain_name(text_of_cell(cell))
    return SYNONYMS.get(name, name)


def is_message(value: Any) -> bool:
    """An answer in JSON may also have a field "role"."""
    if not isinstance(value, dict) or not first_field(value, (*CONTENT_FIELDS, "tool_calls", "function_call")):
        return False
    return role_of(value.get(first_field(value, ROLE_FIELDS))) in ROLES


def has_messages(cell: Any) -> bool:
    value = parsed(cell)
    return is_message(value) or (isinstance(value, list) and any(map(is_message, value)))


def spoken(cell: Any, role: str) -> list[Any]:
    """The messages in a cell. With a `role`, any other cell is the text of one message."""
    if role and not has_messages(cell):
        return [{"role": role, "content": text_of(cell)}]
    value = parsed(cell)
    return [
        message(part) if isinstance(part, dict) else part for part in (value if isinstance(value, list) else [value])
    ]


def message(given: dict[str, Any]) -> Message:
    """With `role`, `content` and `tool_calls` as chat templates know them. Other fields are passed on."""
    speaker = given.get(first_field(given, ROLE_FIELDS) or "")
    content: Any = given.get(first_field(given, CONTENT_FIELDS) or "")
    if "parts" in given and isinstance(content, list):
        content = [{"text": part} if isinstance(part, str) else part for part in content]
        # Gemini marks the parts that are reasoning, and signs others.
        thoughts = [part for part in content if isinstance(part, dict) and part.get("thought")]
        content = [
            {"text": part["text"]} if isinstance(part, dict) and isinstance(part.get("text"), str) else part
            for part in content
            if part not in thoughts
        ]
        if thoughts:
            given = {"reasoning_content": "".join(text_of(part.get("text")) for part in thoughts), **given}
    found = {**given, "role": role_of(speaker), "content": content_of(content)}
    calls = given.get("tool_calls") or given.get("function_call")
    if plain_name(text_of_cell(speaker)) in ("function call", "tool call"):
        calls, found["content"] = content, ""
    found.pop("tool_calls", None)
    if not is_empty(calls := parsed(calls)):
        found["tool_calls"] = [tool_call(call) for call in (calls if isinstance(calls, list) else [calls])]
    return found


def content_of(content: Any) -> Any:
    """The text. Parts that are not all text stay a list, which problem() reports."""
    parts = content if isinstance(content, list) else []
    if not any(map(part_type, parts)):
        return text_of(content)
    if any(part_type(part) != "text" for part in parts):
        return parts
    return "".join(text_of(part.get(first_field(part, TEXT_FIELDS) or "")) for part in parts)


def part_type(part: Any) -> str | None:
    """Return the type of a part of a message, as OpenAI, Anthropic and Google write it, or None for other JSON."""
    if not isinstance(part, dict):
        return None
    fields = [name for name, value in part.items() if value is not None]
    kind = str(part.get("type") or next(iter(fields), ""))
    if kind in ("text", "input_text", "output_text"):
        if "type" not in fields and len(fields) > 1:
            return None
        # A part whose text has an unknown key, or is an object, must not pass for an empty one.
        text = part.get(first_field(part, TEXT_FIELDS) or "")
        is_readable = fields == ["type"] if text is None else not isinstance(text, (dict, list))
        return "text" if is_readable else "unreadable text"
    return kind if OTHER_PARTS.fullmatch(kind) else None


def tool_call(call: Any) -> Any:
    """OpenAI's form, also for a bare function. None if it names no function."""
    function = call.get("function", call) if isinstance(call, dict) else None
    if not isinstance(function, dict) or not isinstance(function.get("name"), str):
        return None
    arguments = parsed(function.get("arguments") or function.get("parameters") or {})
    own = {"id": call["id"]} if call.get("id") else {}
    return {**own, "type": "function", "function": {"name": function["name"], "arguments": arguments}}


def split_reasoning(answer: Message) -> tuple[str, str]:
    """Return an answer's reasoning and its text. The reasoning is a field, or a <think> block that begins the text."""
    parts, content = [str(answer.get(name) or "").strip() for name in REASONING_FIELDS], answer.get("content") or ""
    if inline := INLINE_REASONING.fullmatch(content):
        parts, content = [*parts, inline[1].strip()], inline[2]
    return "\n\n".join(dict.fromkeys(filter(None, parts))), content


def weight_of(part: Message) -> bool | None:
    """None if it is neither 0 nor 1."""
    name = first_field(part, WEIGHT_FIELDS)
    return True if name is None or is_empty(part[name]) else WEIGHTS.get(text_of(part[name]).strip().lower())


def learned(messages: Sequence[Message]) -> list[int]:
    """The positions of the answers that are learned. A greeting before the first question answers nothing."""
    first = next((index for index, part in enumerate(messages) if part["role"] == "user"), 0)
    return [
        index
        for index, part in enumerate(messages)
        if part["role"] == "assistant" and index > first and weight_of(part)
    ]


def has_system(messages: Sequence[Any]) -> bool:
    return any(isinstance(part, dict) and part.get("role") in ("system", "developer") for part in messages[:1])


def with_system(messages: list[Any], system: str | None) -> list[Any]:
    """Put a system message before a conversation that has none. The tools stay with the first message."""
    is_conversation = bool(messages) and isinstance(messages[0], dict) and messages[0].get("role") != "text"
    if not system or not is_conversation or has_system(messages):
        return messages
    first = dict(messages[0])
    tools = {"tools": first.pop("tools")} if "tools" in first else {}
    return [{"role": "system", "content": system, **tools}, first, *messages[1:]]


def problem(messages: list[Any]) -> str | None:
    """Why a conversation cannot be learned."""
    if not all(isinstance(part, dict) and part.get("role") for part in messages):
        return "not a list of messages with role and content"
    if has_half_pair(messages):
        return HALF_PAIR
    if found := next(filter(None, map(message_problem, messages)), None):
        return found
    roles = [part["role"] for part in messages]
    if "text" in roles:
        return None if len(roles) == 1 else 'the role "text" cannot be part of a conversation'
    if learned(messages):
        return None
    if any(part["role"] == "assistant" and not weight_of(part) for part in messages):
        return BAD_ANSWER
    return "no question" if "assistant" in roles and "user" not in roles else "no answer"


def message_problem(part: Message) -> str | None:
    role, content = part["role"], part.get("content")
    if role not in ROLES:
        return f'unknown role "{role:.40}"; the roles are user, assistant, system and tool'
    if isinstance(content, list):
        kind = next((kind for kind in map(part_type, content) if kind != "text"), None)
        return f'a message has a part of type "{kind or "unknown"}", but only text is supported'
    if None in (part.get("tool_calls") or ()):
        return "a tool call has no function name"
    if role == "assistant" and weight_of(part) is None:
        return f'the weight of an answer is "{part[first_field(part, WEIGHT_FIELDS) or ""]!s:.40}", but must be 0 or 1'
    if role in ("user", "assistant", "text") and is_empty(content) and not part.get("tool_calls"):
        what = {"user": "no question", "assistant": "no answer", "text": "no text"}[role]
        return f'{what}, only "{text_of_cell(content).strip()}"' if text_of_cell(content).strip() else what
    return None
