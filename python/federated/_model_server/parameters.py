"""Turns the body of a request into a query, and refuses by name each parameter that cannot be honoured."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .._use.predictors.base import ALLOWANCES
from .._use.predictors.chat import KEYWORD, ChatPredictor
from .._workload.declaration import Declaration
from .models import ServedModel
from .queries import MAX_ROWS, HttpError, Query, invalid


class Accepted(NamedTuple):
    """Describes the values that a parameter may have."""

    text: str
    test: Callable[[Any], bool]


def only(value: Any, text: str) -> Accepted:
    return Accepted(text, lambda given: given == value)


BOOLEAN = Accepted("true or false", lambda value: isinstance(value, bool))
FRACTION = Accepted("a number between 0 and 1", lambda value: type(value) in (int, float) and 0 <= value <= 1)
ANYTHING = Accepted("", lambda value: True)
PREDICT = {
    "rows": Accepted("a list of rows or texts", lambda value: isinstance(value, list)),
    "threshold": FRACTION,
    "answers": Accepted(
        "an object of texts", lambda value: isinstance(value, dict) and all(type(one) is str for one in value.values())
    ),
    "allow": Accepted(
        f"a list of {' and '.join(ALLOWANCES)}",
        lambda value: isinstance(value, list) and all(one in ALLOWANCES for one in value),
    ),
    "probability": BOOLEAN,
    "positions": BOOLEAN,
}
GREEDY = "because the model answers without sampling, as it was tested"
CHAT = {
    "messages": Accepted("a list of one or more messages", lambda value: isinstance(value, list) and bool(value)),
    "stream": BOOLEAN,
    "stream_options": Accepted(
        'an object with "include_usage"',
        lambda value: isinstance(value, dict) and all(not one or key == "include_usage" for key, one in value.items()),
    ),
    "temperature": only(0, f"0, {GREEDY}"),
    "n": only(1, f"1, {GREEDY}"),
    "frequency_penalty": only(0, "0"),
    "presence_penalty": only(0, "0"),
    "logit_bias": only({}, "empty"),
    "logprobs": only(False, 'false; each choice has the "probability" of its whole answer'),
    "response_format": only({"type": "text"}, '{"type": "text"}; an answer has the format that the model has learned'),
    "modalities": only(["text"], '["text"]'),
    "stop": only([], "empty, because the model ends its answers itself"),
    "store": only(False, "false, because nothing is stored"),
    "tools": only([], "empty"),
    "functions": only([], "empty"),
    "tool_choice": Accepted('"none" or "auto"', lambda value: value in ("none", "auto")),
    "top_logprobs": only(0, "0"),
    "reasoning_effort": only("none", '"none"'),
    "service_tier": only("auto", '"auto"'),
    # These do not change a greedy answer.
    "top_p": FRACTION,
    "parallel_tool_calls": BOOLEAN,
    **dict.fromkeys(("model", "seed", "user", "safety_identifier", "prompt_cache_key", "metadata"), ANYTHING),
}
LIMITS = ("max_completion_tokens", "max_tokens")
ROLES = ("system", "developer", "user", "assistant")


def token_limit(most: int) -> Accepted:
    return Accepted(f"an integer between 1 and {most}", lambda value: type(value) is int and 1 <= value <= most)


def checked_body(body: Mapping[str, Any], accepted: Mapping[str, Accepted], *required: str) -> dict[str, Any]:
    """Return the parameters that are not null, which clients send for those that they do not use."""
    given = {name: value for name, value in body.items() if value is not None}
    for name, value in given.items():
        if name not in accepted:
            raise HttpError(422, f'the parameter "{name:.80}" is not supported; use {", ".join(accepted)}', name)
        if not accepted[name].test(value):
            raise invalid(name, value, accepted[name].text)
    for name in required:
        if name not in given:
            raise HttpError(422, f'the parameter "{name}" is missing', name)
    return given


def predict_query(body: Mapping[str, Any], model: ServedModel) -> Query:
    backend = model.backend
    known = {**PREDICT, KEYWORD: token_limit(backend.max_tokens)}
    options = checked_body(body, {name: known[name] for name in ("rows", *backend.options)}, "rows")
    if len(rows := options.pop("rows")) > MAX_ROWS:
        raise HttpError(413, f"the request has {len(rows):,} rows, but the limit is {MAX_ROWS:,}", "rows")
    backend.check(options)
    return Query(rows, options)


def require_name(name: Any, model: ServedModel) -> None:
    if name != model.name:
        raise HttpError(404, f'there is no model "{name!s:.80}"; this server has "{model.name}"', "model")


def chat_query(body: Mapping[str, Any], model: ServedModel) -> Query:
    predictor = model.backend.predictor
    if not (isinstance(predictor, ChatPredictor) and predictor._answerer.chats):
        raise HttpError(422, f'"{model.name}" is not a chat model; use POST /v1/predict', "model")
    limits = dict.fromkeys(LIMITS, token_limit(model.backend.max_tokens))
    given = checked_body(body, CHAT | limits, "model", "messages")
    require_name(given["model"], model)
    messages = [plain_message(message, f"messages[{at}]") for at, message in enumerate(given["messages"])]
    if messages[-1]["role"] != "user":
        raise invalid(f"messages[{len(messages) - 1}].role", messages[-1]["role"], '"user" in the last message')
    options = {KEYWORD: min((given[name] for name in LIMITS if name in given), default=None)}
    if task := predictor._reader.task:
        return Query([task_input(messages, task)], options)
    return Query([messages], options, has_messages=True)


def plain_message(message: Any, param: str) -> dict[str, str]:
    if not isinstance(message, dict):
        raise invalid(param, message, 'an object with "role" and "content"')
    if (role := message.get("role")) not in ROLES:
        raise invalid(f"{param}.role", role, f"one of {', '.join(ROLES)}")
    for name, value in message.items():
        if value and name not in ("role", "content"):
            raise HttpError(422, f"{param}.{name:.80} is not supported", f"{param}.{name}")
    content = message.get("content")
    if isinstance(content, list) and all(isinstance(part, dict) and type(part.get("text")) is str for part in content):
        content = "".join(part["text"] for part in content)
    if not isinstance(content, str):
        raise invalid(f"{param}.content", content, "a text, or a list of text parts")
    return {"role": "system" if role == "developer" else role, "content": content}


def task_input(messages: list[dict[str, str]], task: Declaration) -> str | dict[str, str]:
    """Return the text or row for a declared task, whose model is asked only as it was trained."""
    *earlier, question = messages
    if earlier not in ([], [{"role": "system", "content": task.system}]):
        raise HttpError(
            422,
            "the model was trained on single questions with its own system message; send only the user's message",
            "messages",
        )
    return named_inputs(question["content"], task) or question["content"]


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
