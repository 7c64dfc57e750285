"""Changes those options of a workload that keep its tensors and what they mean: max_length, system and schema."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from contextlib import nullcontext
from typing import Any

from .._workload.migrate import replaced_names
from .._workload.schema import new_schema
from .._workload.training import Input, TrainingSpec
from ..errors import FederatedError
from .base_transfer.download import download_base, is_missing
from .connections.coordinator import Coordinator

CHANGEABLE_OPTIONS = ("max_length", "system", "schema")


class OptionChange:
    """Checks new options for a workload, which changes only with `apply()`."""

    def __init__(self, coordinator: Coordinator, workload_id: int, options: Mapping[str, Any]) -> None:
        from ..recipes import recipe_of
        from ..recipes.creation import check_limits

        self.coordinator, self.workload_id = coordinator, workload_id
        (workload,) = coordinator.rows("workloads", id=workload_id)
        self.workload_name, training = workload["name"], workload["training"]
        for name in options:
            if reason := why_fixed(TrainingSpec.parse(training), name):
                raise FederatedError(f'option "{name}" of workload "{workload["name"]}" cannot be changed: {reason}')
        if "schema" in options:
            options = {**options, "schema": new_schema(options["schema"])}
        # This refuses another user or an active session before the base is downloaded.
        self.outdated_sites = self.store({})
        present = recipe_of(training)
        self.recipe = recipe_of({**training, "options": {**present.spec.options, **options}})
        self.old_values = {name: present.given[name] for name in options if options[name] != present.given[name]}
        self.new_values = {name: options[name] for name in self.old_values}
        if self.new_values:
            if is_missing(training["base"]):
                download_base(lambda: nullcontext(coordinator), workload["name"], training["base"])
            check_limits(self.recipe)

    def apply(self) -> list[str]:
        """Store the options, and return the sites that must consent again."""
        removed = dict.fromkeys(replaced_names(self.new_values))
        # An empty system message is stored as none.
        return self.store(removed | {name: value or None for name, value in self.new_values.items()})

    def store(self, options: dict[str, Any]) -> list[str]:
        return list(self.coordinator.call("set_options", workload_id=self.workload_id, options=options))


def why_fixed(spec: TrainingSpec, name: str) -> str | None:
    """Explain why a workload's option cannot be changed, or return None if it can."""
    if not spec.recipe:
        return "the workload has no recipe"
    if spec.is_custom:
        return "fed cannot tell whether the models of a custom recipe depend on it. Use federated_set_training()"
    if name not in CHANGEABLE_OPTIONS:
        if similar := difflib.get_close_matches(name, CHANGEABLE_OPTIONS, 1, cutoff=0.8):
            return f'there is no such option. Did you mean "{similar[0]}"?'
        return (
            "only max_length, system and schema can, because the other options determine the model's tensors, their"
            " meaning, or how the sites' rows are protected. Create a new workload"
        )
    if name == "schema" and spec.descriptor.generates_text:
        has_kind = spec.declaration and spec.declaration.kind
        return None if has_kind else "the workload records no kind of answer. Create a new one with --like and --target"
    if name == "system" and spec.descriptor.generates_text and not spec.declaration:
        return "the workload declares no task, so each site has its own system message (fed join --system)"
    has_limit = spec.descriptor.input in (Input.CONVERSATIONS, Input.TEXTS) and spec.base
    if not has_limit or (name in ("system", "schema") and not spec.declaration):
        return f'its recipe "{spec.recipe}" does not use that option'
    return None
