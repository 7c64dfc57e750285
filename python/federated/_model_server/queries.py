"""Describes a request for predictions, its limits, and the error that refuses it."""

from __future__ import annotations

import json
import sys
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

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


class HttpError(FederatedError):
    """Refuses a request. `param` names the parameter at fault."""

    def __init__(self, status: int, message: str, param: str | None = None) -> None:
        super().__init__(message)
        self.status, self.param = status, param


@dataclass(eq=False)
class Query:
    """Holds a request's rows, with the arguments of `predict()` as `options`."""

    rows: list[Any]
    options: Mapping[str, Any]
    # Whether each row is a list of messages, which is given to the chat template as it is.
    has_messages: bool = False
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
