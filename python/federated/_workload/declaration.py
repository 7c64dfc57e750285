"""Defines the task that a chat workload declares, and builds its prompts for training and for every later use."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..errors import FederatedError

OPTIONS = ("inputs", "target", "system", "schema")
DEFAULT_MAX_LENGTH = 512
# The kinds of answer.
JSON, LABEL, TEXT = "json", "label", "text"
KIND_NAMES = {JSON: "JSON", LABEL: "labels", TEXT: "text"}
# The generation settings of transformers that act on a token because it has occurred before.
PENALTIES = ("repetition_penalty", "no_repeat_ngram_size", "encoder_repetition_penalty", "encoder_no_repeat_ngram_size")
# The generation settings that only sampling uses, and the one that turns it on.
SAMPLING = (
    "do_sample", "temperature", "top_k", "top_p", "min_p", "top_h", "typical_p", "epsilon_cutoff", "eta_cutoff",
)  # fmt: skip


@dataclass(frozen=True)
class Declaration:
    """Names the input columns in order, the answer column, and the system message, which may be empty."""

    inputs: tuple[str, ...]
    target: str
    system: str = ""
    max_length: int = DEFAULT_MAX_LENGTH
    # The kind of answer. Without one, each cell is read as its file's format spells it.
    kind: str | None = None
    # The frequent top-level keys of a JSON answer, in the order in which they are written.
    keys: tuple[str, ...] = ()
    # The inputs whose cells are objects or lists. The text of any other input stays as it is written.
    json_inputs: tuple[str, ...] = ()
    # False if a sample has shown that no answer repeats itself. Only then is a generated one stopped in a loop.
    may_repeat: bool = True
    # The text of the answers' JSON Schema, or "". It decides the order of keys instead of `keys`.
    schema: str = ""

    @classmethod
    def parse(cls, options: Mapping[str, Any], answer: Mapping[str, Any] | None = None) -> Declaration | None:
        """Return the declaration in a workload's options and its record of the answer, or None if it has none."""
        if not (given := [name for name in OPTIONS if name in options]):
            return None
        if "inputs" not in options or "target" not in options:
            raise FederatedError(
                f'the option "{given[0]}" needs a declared task: draft one with --like FILE --target COLUMN, or give'
                ' both of the options "inputs" and "target"'
            )
        inputs, target, system = input_names(options["inputs"]), options["target"], options.get("system", "")
        if not isinstance(target, str) or not target.strip() or target in inputs:
            raise FederatedError(f'option "target" is {target!r:.80}, but must name a column that is not an input')
        if not isinstance(system, str):
            raise FederatedError(f'option "system" is {system!r:.80}, but must be a text')
        if not isinstance(schema := options.get("schema", ""), str):
            raise FederatedError('option "schema" must be stored as a text, which keeps the order of its keys')
        answer, max_length = answer or {}, options.get("max_length", DEFAULT_MAX_LENGTH)
        if (kind := answer.get("kind")) not in (None, *KIND_NAMES):
            raise FederatedError(f"the kind of answer is {kind!r:.80}, which this version does not know; update fed")
        keys, json_inputs = (tuple(answer.get(name, ())) for name in ("keys", "json_inputs"))
        may_repeat = answer.get("may_repeat") is not False
        return cls(inputs, target, system, max_length, kind, keys, json_inputs, may_repeat, schema)

    @property
    def answer(self) -> dict[str, Any]:
        """The part "answer" of a workload's `training`."""
        inputs = {"json_inputs": list(self.json_inputs)} if self.json_inputs else {}
        repetition = {} if self.may_repeat else {"may_repeat": False}
        return {"kind": self.kind, "keys": list(self.keys), **inputs, **repetition}

    @property
    def columns(self) -> tuple[str, ...]:
        return (*self.inputs, self.target)

    def prompt(self, texts: Sequence[str]) -> list[dict[str, Any]]:
        """Return the messages that ask for an answer. Several inputs each follow their name."""
        named = (f"{name}:\n{text}" for name, text in zip(self.inputs, texts, strict=True))
        question = {"role": "user", "content": texts[0] if len(self.inputs) == 1 else "\n\n".join(named)}
        return [{"role": "system", "content": self.system}, question] if self.system else [question]

    def exchange(self, cells: Sequence[str]) -> list[dict[str, Any]]:
        """Return the messages of a row whose last cell is the answer."""
        return [*self.prompt(cells[:-1]), {"role": "assistant", "content": cells[-1]}]

    @property
    def form(self) -> str:
        """The user's message, with a placeholder for each input."""
        return str(self.prompt([f"{{{name}}}" for name in self.inputs])[-1]["content"])


def ignored_settings(task: Declaration | None) -> tuple[str, ...]:
    """Name the base's generation settings that do not apply. JSON and labels copy values and repeat keys."""
    return PENALTIES if task and task.kind in (JSON, LABEL) else ()


def exported_settings(settings: Mapping[str, Any], task: Declaration | None) -> dict[str, Any]:
    """Return the base's generation settings for an export. A declared task generates greedily, as it was tested."""
    if task is None:
        return dict(settings)
    dropped = (*SAMPLING, *ignored_settings(task))
    kept = {name: value for name, value in settings.items() if name not in dropped}
    # vLLM ignores "do_sample", and transformers refuses to save "top_k" without it. Sampled beams would be random.
    return kept | ({"do_sample": False} if (kept.get("num_beams") or 1) > 1 else {"do_sample": True, "top_k": 1})


def input_names(given: Any) -> tuple[str, ...]:
    """Parse the option "inputs", which is a list or a text with commas."""
    names = [name.strip() for name in given.split(",")] if isinstance(given, str) else given
    are_names = isinstance(names, (list, tuple)) and all(isinstance(name, str) and name.strip() for name in names)
    if not are_names or not names or len(set(names)) < len(names):
        raise FederatedError(f'option "inputs" is {given!r:.80}, but must list one or more different column names')
    return tuple(names)
