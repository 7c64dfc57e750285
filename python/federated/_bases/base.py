"""The base of a trained model, as its export needs it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from .files import fetch, is_of_hub

# The chat template of a base that was never taught to talk.
PLAIN = (
    "{% for message in messages %}{{ message.role }}: {{ message.content }}\n{% endfor %}"
    "{% if add_generation_prompt %}assistant: {% endif %}"
)


def has_head(training: Mapping[str, Any]) -> bool:
    """Whether the workload's file has the head of a classifier recipe, which only that recipe can open."""
    recipe = training.get("recipe")
    return bool(recipe == "image" or (recipe == "text" and training.get("recipe_revision", 1) > 1))


@dataclass(frozen=True)
class Base:
    """What a trained model was made from."""

    name: str
    revision: str | None = None
    files: Mapping[str, str] = field(default_factory=dict)
    # Of a model that sorts texts.
    labels: Sequence[str] = ()
    # For one that was taught to talk, and has none of its own.
    template: str | None = None
    # Of the workload, if a recipe has trained it.
    training: Mapping[str, Any] = field(default_factory=dict)

    @property
    def has_head(self) -> bool:
        return has_head(self.training)

    @cached_property
    def folder(self) -> Path:
        known = {"name": self.name, "revision": self.revision, "files": self.files}
        return fetch({name: value for name, value in known.items() if value})

    @property
    def place(self) -> str:
        """By which libraries find it again: only the Hub's models have a name."""
        return self.name if self.revision or is_of_hub(self.folder) else str(self.folder.resolve())


def base_of(given: str | None, training: Mapping[str, Any] | None, adapter: Path) -> Base | None:
    """As its user says, otherwise the workload, otherwise an adapter's own config."""
    known = (training or {}).get("base") or {}
    labels = (training or {}).get("options", {}).get("labels", ())
    template = PLAIN if (training or {}).get("recipe") == "chat" else None
    if given is not None:
        name, _, revision = (given, "", "") if Path(given).is_dir() else given.partition("@")
        return Base(name, revision or None, known.get("files", {}), labels, template, training or {})
    if known:
        return Base(known["name"], known.get("revision"), known.get("files", {}), labels, template, training or {})
    if adapter.exists():
        config = json.loads(adapter.read_text())
        if config.get("base_model_name_or_path"):
            return Base(config["base_model_name_or_path"], config.get("revision"))
    return None
