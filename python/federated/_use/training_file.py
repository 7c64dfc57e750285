"""Stores in a model's folder how the model was trained, so that it is asked in the same way wherever it goes."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._workload.declaration import Declaration
from .._workload.schema.stored import indented
from .._workload.training import TrainingSpec
from ..errors import FederatedError

# The file in a saved model's folder that holds the workload's `training`, which specifies how rows are encoded.
RECIPE = "recipe.json"
# Beside a simulation's chat model without a declaration, this file names its columns, in the form of answers.
COLUMNS = "columns.json"
# A copy of the task's schema, for other programs. This package reads the one in RECIPE.
SCHEMA = "schema.json"


def training_of(folder: Path) -> dict[str, Any]:
    """Return a saved model's training settings, or {} if it has none. They may lie beside the folder."""
    path, beside = folder / RECIPE, folder.parent / "newest.json"
    try:
        if path.exists():
            return dict(json.loads(path.read_text()))
        return json.loads(beside.read_text()).get("training") or {} if beside.exists() else {}
    except ValueError as error:
        raise FederatedError(f'"{path if path.exists() else beside}" is not valid JSON: {error}') from None


def write_training(folder: Path, training: Mapping[str, Any] | None) -> None:
    """Store the training settings with a model that has a predictor or a declared task."""
    spec = TrainingSpec.parse(training)
    if spec.descriptor.has_predictor or spec.declaration:
        (folder / RECIPE).write_text(json.dumps(training, indent=2) + "\n")
    if spec.declaration and spec.declaration.schema:
        (folder / SCHEMA).write_text(indented(spec.declaration.schema), "utf-8")


def declaration_of(folder: Path) -> Declaration | None:
    """Return the task in a model's own folder. The files beside the folder may describe another model."""
    return TrainingSpec.parse(training_of(folder)).declaration if (folder / RECIPE).exists() else None
