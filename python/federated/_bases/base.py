"""Describes the base of a trained model for export."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from .._workload.training import TrainingSpec, descriptor_of
from ..errors import FederatedError
from .files import fetch, is_of_hub

# The chat template for a base model that has none.
PLAIN = (
    "{% for message in messages %}{{ message.role }}: {{ message.content }}\n{% endfor %}"
    "{% if add_generation_prompt %}assistant: {% endif %}"
)


@dataclass(frozen=True)
class Base:
    """The base model from which a model was fine-tuned."""

    name: str
    revision: str | None = None
    files: Mapping[str, str] = field(default_factory=dict)
    # The labels of a text classifier.
    labels: Sequence[str] = ()
    # The fallback chat template, for a chat workload whose base model has none.
    template: str | None = None
    # The workload's training settings, if a recipe trained it.
    training: Mapping[str, Any] = field(default_factory=dict)
    other_files: Mapping[str, str] | None = None

    @cached_property
    def spec(self) -> TrainingSpec:
        return TrainingSpec.parse(self.training)

    @property
    def has_head(self) -> bool:
        return self.spec.descriptor.has_head

    @cached_property
    def folder(self) -> Path:
        fields = {"name": self.name, "revision": self.revision, "files": self.files, "other_files": self.other_files}
        fields["unstamped"] = self.spec.base.get("unstamped")
        return fetch({name: value for name, value in fields.items() if value is not None})

    @property
    def place(self) -> str:
        """The name that libraries can load the base by: its Hub name, or else its absolute path."""
        return self.name if self.revision or is_of_hub(self.folder) else str(self.folder.resolve())


def base_of(base_name: str | None, training: Mapping[str, Any] | None, adapter: Path) -> Base | None:
    """Return the base that the user names, or else the workload's, or else the one in the adapter's config."""
    if base_name is not None and descriptor_of(training).uses_ngrams:
        raise FederatedError(f'the base "{base_name}" cannot be used, because the workload was trained without a base')
    spec = (training or {}).get("base") or {}
    labels = (training or {}).get("options", {}).get("labels", ())
    template = PLAIN if descriptor_of(training).generates_text else None
    if base_name is not None:
        name, _, revision = (base_name, "", "") if Path(base_name).is_dir() else base_name.partition("@")
        return Base(name, revision or None, spec.get("files", {}), labels, template, training or {})
    if spec:
        files, others = spec.get("files", {}), spec.get("other_files")
        return Base(spec["name"], spec.get("revision"), files, labels, template, training or {}, others)
    if adapter.exists():
        config = json.loads(adapter.read_text())
        if config.get("base_model_name_or_path"):
            return Base(config["base_model_name_or_path"], config.get("revision") or None)
    return None
