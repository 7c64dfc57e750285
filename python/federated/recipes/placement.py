"""Records where a recipe's base is stored, and where its model runs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from .._bases import fetch


@dataclass
class Placement:
    """The copies and parts of a trainer share this object, as they share the model."""

    training: Mapping[str, Any]
    # This changes to "cpu" if a GPU that was chosen automatically is too small.
    device: str

    @cached_property
    def folder(self) -> Path:
        """The files of the base, which are downloaded when they are first needed."""
        return fetch(self.training["base"])
