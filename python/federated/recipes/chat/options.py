"""Lists and checks the options of the recipe `chat`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..._workload.declaration import DEFAULT_MAX_LENGTH
from ..._workload.declaration import OPTIONS as DECLARATION_OPTIONS
from ..._workload.schema import check_kind
from ..._workload.training import TrainingSpec
from ...errors import FederatedError

OPTIONS: Mapping[str, Any] = {
    "rank": 8,
    "max_length": DEFAULT_MAX_LENGTH,
    "reasoning": False,
    "load_in_4bit": False,
    "group": "",
    "mask": False,
    "redact": False,
    "target_modules": "",
    "inputs": (),
    "target": "",
    "system": "",
    "schema": "",
}
# Only the built-in recipe applies these options, from revision 2 on.
SAFEGUARD_OPTIONS = ("mask", "redact")
BUILT_IN_OPTIONS = (*SAFEGUARD_OPTIONS, *DECLARATION_OPTIONS, "reasoning", "target_modules")


def check_options(spec: TrainingSpec, defaults: Mapping[str, Any], given: Mapping[str, Any]) -> None:
    if not spec.descriptor.adapts_chat_template:
        refuse_built_in_options(spec, defaults, given)
        return
    if task := spec.declaration:
        check_kind(task)
    for name in (*SAFEGUARD_OPTIONS, "reasoning"):
        if not isinstance(given[name], bool):
            raise FederatedError(f'option "{name}" is {given[name]!r:.80}, but must be true or false')


def refuse_built_in_options(spec: TrainingSpec, defaults: Mapping[str, Any], given: Mapping[str, Any]) -> None:
    """Refuse an inherited option that would have no effect."""
    if not defaults.keys() >= OPTIONS.keys():
        return
    # A subclass that adds options may give these names a meaning of its own, but it must not seem to redact.
    for name in BUILT_IN_OPTIONS if defaults is OPTIONS else SAFEGUARD_OPTIONS:
        if given[name] != defaults[name]:
            recipe = "a custom recipe" if spec.is_custom else "revision 1 of the recipe"
            raise FederatedError(
                f'option "{name}" is {given[name]!r:.80}, but {recipe} cannot apply it;'
                ' leave it out, or create a new workload with the recipe "chat"'
            )
