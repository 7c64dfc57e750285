"""Describes a request for predictions, its limits, and the error that refuses it."""

from __future__ import annotations

import json
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from .._compute.generation.drafts import Sampling
from .._use.predictors.base import Prediction
from .._util.text import print_wrapped
from ..errors import FederatedError

MAX_BODY_BYTES, MAX_IMAGE_BODY_BYTES = 4 * 2**20, 32 * 2**20
MAX_ROWS = 1000
# The limit on a prompt and on an answer, unless the task's max_length is greater.
MAX_TOKENS = 8192
# The requests that are being received, wait or run.
MAX_REQUESTS = 64
BODY_SECONDS = 30
# A request gets about so many characters read between two steps of the model, and at least one row.
TURN_CHARACTERS = 2**16


class HttpError(FederatedError):
    """Refuses a request. `param` names the parameter at fault."""

    def __init__(self, status: int, message: str, param: str | None = None) -> None:
        super().__init__(message)
        self.status, self.param = status, param


class Decoding(NamedTuple):
    """Holds what a chat completion can ask of the generation, besides a limit."""

    sampling: Sampling | None = None
    stops: Sequence[str] = ()
    # The alternatives to list for each token, or None if no token is listed.
    top_logprobs: int | None = None


@dataclass(eq=False)
class Query:
    """Holds a request's rows, with the arguments of `predict()` as `options`."""

    rows: list[Any]
    options: Mapping[str, Any]
    # Whether each row is a list of messages, which is given to the chat template as it is.
    has_messages: bool = False
    decoding: Decoding = field(default_factory=Decoding)
    # Gets the beginning of an answer while it is generated.
    on_text: Callable[[str], None] | None = None
    is_cancelled: bool = False
    warnings: list[str] = field(default_factory=list)


@dataclass(eq=False)
class Slot:
    """Holds one row of a query: what the model reads, and then its prediction."""

    query: Query
    input: Any = None
    prediction: Prediction | None = None
    prompt_tokens: int = 0
    answer_tokens: int = 0
    # The answer's tokens with their log-probabilities, as OpenAI's clients read them.
    logprobs: list[dict[str, Any]] | None = None

    @property
    def result(self) -> Prediction:
        assert self.prediction, "the slot has been answered"
        return self.prediction


def invalid(param: str, value: Any, allowed: str) -> HttpError:
    return HttpError(422, f"{param} is {json.dumps(value):.80}, but must be {allowed}", param)


def internal_error(error: Exception) -> HttpError:
    """Log where an unexpected error happened. Its message may quote an input, so that is left out."""
    frame = traceback.extract_tb(error.__traceback__)[-1]
    cause = f"{type(error).__name__} in {Path(frame.filename).name}, line {frame.lineno}"
    print_wrapped(f"fed: a request has failed: {cause}", file=sys.stderr, flush=True)
    return HttpError(500, f"the request has failed: {cause}")


def http_error(error: Exception) -> HttpError:
    if isinstance(error, HttpError):
        return error
    return HttpError(422, str(error)) if isinstance(error, FederatedError) else internal_error(error)
