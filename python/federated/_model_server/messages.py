"""Turns the messages of a chat completion into a conversation, or into the input of a declared task."""

from __future__ import annotations

from typing import Any

from .._read.conversations.messages import Message, tool_call
from .._workload.declaration import Declaration
from .queries import HttpError, invalid

ROLES = ("system", "developer", "user", "assistant", "tool")
# A client sends an answer back with all fields that it got. The chat template gets only these.
TEXT_FIELDS = ("name", "tool_call_id", "reasoning_content")


def conversation(given: list[Any]) -> list[Message]:
    messages = [plain_message(message, f"messages[{at}]") for at, message in enumerate(given)]
    if (role := messages[-1]["role"]) not in ("user", "tool"):
        raise invalid(f"messages[{len(messages) - 1}].role", role, '"user" or "tool" in the last message')
    return messages


def plain_message(given: Any, param: str) -> Message:
    """Return a message in the form that the same one has in training."""
    if not isinstance(given, dict):
        raise invalid(param, given, 'an object with "role" and "content"')
    if (role := given.get("role")) not in ROLES:
        raise invalid(f"{param}.role", role, f"one of {', '.join(ROLES)}")
    for name in ("audio", "function_call"):
        if given.get(name):
            raise HttpError(400, f"{param}.{name} is not supported", f"{param}.{name}")
    message = {name: given[name] for name in TEXT_FIELDS if isinstance(given.get(name), str)}
    message["role"] = "system" if role == "developer" else role
    if calls := given.get("tool_calls"):
        message["tool_calls"] = list(map(tool_call, calls)) if isinstance(calls, list) else [None]
        if None in message["tool_calls"]:
            raise invalid(f"{param}.tool_calls", calls, "a list of calls that each name a function")
    content = given.get("content")
    message["content"] = "" if calls and content is None else text_of(content, f"{param}.content")
    return message


def text_of(content: Any, param: str) -> str:
    if isinstance(content, list) and all(isinstance(part, dict) and type(part.get("text")) is str for part in content):
        return "".join(part["text"] for part in content)
    if not isinstance(content, str):
        raise invalid(param, content, "a text, or a list of text parts")
    return content


def foreign_system_messages(messages: list[Message], task: Declaration) -> list[str]:
    """Name the system messages in whose place a declared task keeps its own."""
    found = (at for at, one in enumerate(messages) if one["role"] == "system" and one["content"] != task.system)
    return [f"messages[{at}]" for at in found]


def task_input(messages: list[Message], task: Declaration) -> str | dict[str, str]:
    """Return the text or row for a declared task, whose model is asked only as it was trained."""
    # A later turn may be a correction, which the model would take for a new input.
    if [one["role"] for one in messages if one["role"] != "system"] != ["user"]:
        raise HttpError(400, "the model was trained on single questions; send only one user's message", "messages")
    question: str = messages[-1]["content"]
    return named_inputs(question, task) or question


def named_inputs(message: str, task: Declaration) -> dict[str, str] | None:
    """Read several inputs from the form of the training's prompts, which other servers of an export need."""
    rest, texts = f"\n\n{message}", []
    for name in task.inputs:
        text, separator, rest = rest.partition(f"\n\n{name}:\n")
        if not separator:
            return None
        texts.append(text)
    if texts[0] or len(task.inputs) == 1:
        return None
    return dict(zip(task.inputs, [*texts[1:], rest], strict=True))
