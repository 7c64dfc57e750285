"""Loads a recipe's saved model for prediction without a coordinator."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._training import Input, descriptor_of
from ..errors import FederatedError
from .forms import open_folder
from .predictions import ClassifierPredictor
from .regression_predictor import RegressionPredictor
from .table_predictor import Predictor as Predictor
from .text_predictor import NgramPredictor, TextPredictor

# The file in a saved model's folder that holds the workload's `training`, which specifies how rows are encoded.
RECIPE = "recipe.json"


def load(folder: str | Path) -> Any:
    """Return the predictor of a model's folder."""
    folder = Path(folder)
    training = training_of(folder)
    recipe = descriptor_of(training)
    if not recipe.has_predictor:
        raise FederatedError(f'"{folder}" does not contain a saved "table", "text" or "image" model')
    if recipe.uses_ngrams:
        return NgramPredictor(training, folder / "model.safetensors")
    if not recipe.is_tabular:
        return classifier_of(training, *open_folder(folder))
    predictor = table_predictor(training)
    predictor._restore(folder / "model.safetensors")
    return predictor


def table_predictor(training: Mapping[str, Any]) -> Predictor:
    """Return the predictor of a tabular recipe, without its weights."""
    return (RegressionPredictor if descriptor_of(training).is_exact else Predictor)(training)


def classifier_of(training: Mapping[str, Any], net: Any, preprocessor: Any) -> ClassifierPredictor:
    """Return the predictor of the recipe `text` or `image` for a transformers model."""
    if descriptor_of(training).input is Input.TEXTS:
        return TextPredictor(training, net, preprocessor)
    # Pillow is optional.
    from .image_predictor import ImagePredictor

    return ImagePredictor(training, net, preprocessor)


def training_of(folder: Path) -> dict[str, Any]:
    """Return a saved model's training settings, or {} if it has none. Version 0.3.0 stored them beside the folder."""
    path, legacy_path = folder / RECIPE, folder.parent / "newest.json"
    try:
        if path.exists():
            return dict(json.loads(path.read_text()))
        return json.loads(legacy_path.read_text()).get("training") or {} if legacy_path.exists() else {}
    except ValueError as error:
        raise FederatedError(f'"{path if path.exists() else legacy_path}" is not valid JSON: {error}') from None


def write_training(folder: Path, training: Mapping[str, Any] | None) -> None:
    """Store the training settings with a model that has a predictor, so that its folder is self-contained."""
    if descriptor_of(training).has_predictor:
        (folder / RECIPE).write_text(json.dumps(training, indent=2) + "\n")
