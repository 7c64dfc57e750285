"""Compares the form in which a client wants its answer with what the model writes. No grammar constrains a model."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .._util.text import short_list
from .._workload.declaration import JSON, KIND_NAMES, Declaration
from .._workload.schema import parsed_schema
from ..errors import FederatedError
from .queries import HttpError

if TYPE_CHECKING:
    from .._workload.schema.schema import AnswerSchema

ANY_JSON = {"type": ["object", "array"]}


@dataclass(frozen=True)
class JsonFormat:
    """Describes the JSON that the parameter `param` asks for."""

    param: str
    schema: AnswerSchema
    # False if the client's schema has keywords that this package does not know, so that any JSON passes.
    is_checked: bool

    @classmethod
    def of(cls, param: str, schema: Any) -> JsonFormat:
        try:
            return cls(param, parsed_schema(json.dumps(schema or ANY_JSON)), True)
        except FederatedError:
            return cls(param, parsed_schema(json.dumps(ANY_JSON)), False)

    def require_fit(self, task: Declaration) -> None:
        """Refuse a format that the answers of a declared task would contradict."""
        from .._workload.schema.conflicts import ConflictFinder

        if task.kind not in (None, JSON):
            problem = f"they are {KIND_NAMES[task.kind]}, not JSON"
        else:
            problem = ConflictFinder().conflict(own_schema(task).root, self.schema.root) or ""
        if problem:
            raise HttpError(400, f"the model's answers would contradict {self.param}: {problem}", self.param)

    def violation(self, answer: str) -> str | None:
        violations = list(map(str, self.schema.violations(answer)))
        return f"against {self.param}: {short_list(violations, limit=5)}" if violations else None


def own_schema(task: Declaration) -> AnswerSchema:
    """Return a task's schema. Without one, only the keys that it has recorded are known."""
    known = {"type": "object", "properties": {key: {} for key in task.keys}} if task.keys else ANY_JSON
    return parsed_schema(task.schema or json.dumps(known))
