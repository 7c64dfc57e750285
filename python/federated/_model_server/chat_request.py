"""Decides how a chat completion is answered. A parameter is refused only if the reply would contradict it."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .._compute.generation.drafts import Sampling
from .._read.conversations.formats import with_plain_tools
from .._read.formats.decoding import HALF_PAIR, has_half_pair
from .._use.predictors.base import Prediction
from .._use.predictors.chat import KEYWORD, GenerativePredictor
from .._workload.declaration import JSON, Declaration
from .answer_formats import JsonFormat
from .chat_parameters import CHAT, LIMITS, UNAPPLIED
from .messages import conversation, foreign_system_messages, task_input
from .models import ServedModel
from .parameters import checked_body, require_name
from .queries import Decoding, HttpError, Query, invalid


@dataclass
class ChatRequest:
    """Holds the query for the model, and what the client expects of the reply."""

    given: Mapping[str, Any]
    task: Declaration | None
    query: Query
    # The parameters and messages that have no effect on the answer.
    ignored: list[str] = field(default_factory=list)
    format: JsonFormat | None = None
    # The tools that the model may call, and whether it must.
    tools: list[dict[str, Any]] = field(default_factory=list)
    needs_call: bool = False

    @property
    def is_checked_whole(self) -> bool:
        """Tell whether a stream must wait for the end of the answer, which may be refused or become a call."""
        return self.needs_call or (self.format is not None and not self.has_json_task)

    @property
    def has_json_task(self) -> bool:
        return self.task is not None and self.task.kind == JSON

    def calls_of(self, result: Prediction) -> list[tuple[str, Any]]:
        """Return the name and the arguments of each call. A declared task's answer is the arguments of its tool."""
        if self.task and self.needs_call:
            return [(self.tools[0]["function"]["name"], result.text)]
        calls = [(call["name"], call["arguments"]) for call in result.tool_calls]
        return calls if self.given.get("parallel_tool_calls", True) else calls[:1]

    def note_on(self, result: Prediction) -> str:
        """Return an answer's note. Refuse the request if the model has not learned what it asks for."""
        if result.cut_after:
            return result.note
        called = {name for name, _ in self.calls_of(result)}
        if self.needs_call and not (called and called <= {tool["function"]["name"] for tool in self.tools}):
            raise HttpError(400, "the model has not called the required tool, and cannot be forced to", "tool_choice")
        if not self.format or result.tool_calls or not (violation := self.format.violation(result.text)):
            return result.note
        if not self.has_json_task:
            problem = f"the model cannot be forced into a format, and its answer is {violation}"
            raise HttpError(400, problem, self.format.param)
        return "; ".join(filter(None, (result.note, violation)))


def chat_request(body: Mapping[str, Any], model: ServedModel) -> ChatRequest:
    predictor, backend = model.backend.predictor, model.backend
    if not (isinstance(predictor, GenerativePredictor) and predictor.answerer.chats):
        raise HttpError(400, f'"{model.name}" is not a chat model; use POST /v1/predict', "model")
    given = checked_body(body, CHAT, "model", "messages")
    require_name(given["model"], model)
    if problem := backend.size_problem([given["messages"], given.get("tools")]):
        raise HttpError(400, problem, "messages")
    if has_half_pair(given):
        raise HttpError(400, HALF_PAIR)
    task, limits = predictor.reader.task, [given[name] for name in LIMITS if name in given]
    # A declared task has a limit of its own.
    options = {KEYWORD: min([*limits, backend.max_tokens]) if limits or not task else None}
    samples = task is None and not predictor.answerer.engine.padded.is_search
    request = ChatRequest(given, task, Query([], options, decoding=decoding_of(given, samples)))
    request.ignored += [name for name, default in UNAPPLIED.items() if given.get(name, default) != default]
    if given.get("temperature") and not samples:
        request.ignored.append("temperature")
    request.tools, request.needs_call = offered_tools(given)
    request.format = format_of(given.get("response_format", {}))
    if task:
        ask_task(request, task)
    else:
        ask_in_conversation(request, predictor)
    if request.format and not request.format.is_checked:
        request.ignored.append(request.format.param)
    return request


def decoding_of(given: Mapping[str, Any], samples: bool) -> Decoding:
    stop, sampling = given.get("stop", []), None
    if samples and given.get("temperature"):
        sampling = Sampling(given["temperature"], given.get("top_p", 1), given.get("seed", secrets.randbits(63)))
    stops = [text for text in ([stop] if isinstance(stop, str) else stop) if text]
    return Decoding(sampling, stops, given.get("top_logprobs", 0) if given.get("logprobs") else None)


def offered_tools(given: Mapping[str, Any]) -> tuple[list[dict[str, Any]], bool]:
    """Return the tools that the model may call, and whether it must call one."""
    tools, choice = given.get("tools", []), given.get("tool_choice", "auto")
    if choice in ("none", "auto"):
        return (tools if choice == "auto" else []), False
    if choice != "required":
        tools = [tool for tool in tools if tool["function"]["name"] == choice["function"]["name"]]
    if not tools:
        raise invalid("tool_choice", choice, 'one of the "tools"')
    return tools, True


def format_of(wanted: Mapping[str, Any]) -> JsonFormat | None:
    if wanted.get("type") not in ("json_object", "json_schema"):
        return None
    return JsonFormat.of("response_format", wanted["type"] == "json_schema" and wanted["json_schema"].get("schema"))


def ask_task(request: ChatRequest, task: Declaration) -> None:
    """Ask a declared task as it was trained. It sees no tools, but its JSON can be the arguments of a forced one."""
    messages = conversation(request.given["messages"])
    request.query.rows = [task_input(messages, task)]
    request.ignored += foreign_system_messages(messages, task)
    if request.needs_call:
        if len(request.tools) > 1:
            raise HttpError(400, "the model cannot choose among tools; name one in tool_choice", "tool_choice")
        request.format = JsonFormat.of("tools", request.tools[0]["function"].get("parameters"))
    elif request.tools:
        request.ignored.append("tools")
    if request.format:
        request.format.require_fit(task)


def ask_in_conversation(request: ChatRequest, predictor: GenerativePredictor) -> None:
    messages = conversation(request.given["messages"])
    if request.tools and predictor.answerer.reader.notation is None:
        if request.needs_call:
            raise HttpError(400, "the model's chat template has no tool calls that this server can read", "tools")
        request.ignored.append("tools")
    elif request.tools:
        messages[0]["tools"] = request.tools
    request.query.rows, request.query.has_messages = [list(map(with_plain_tools, messages))], True
