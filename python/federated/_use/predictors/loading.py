"""Loads a recipe's saved model for prediction without a coordinator."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._workload.training import Input, descriptor_of
from ...errors import FederatedError
from ..exports.formats import open_folder
from ..training_file import training_of
from .base import BasePredictor, ClassifierPredictor
from .chat import GenerativePredictor, has_language_model
from .regression import RegressionPredictor
from .table import TablePredictor
from .text import NgramPredictor, TextPredictor

type AnyPredictor = BasePredictor | GenerativePredictor


def load(folder: str | Path) -> AnyPredictor:
    """Return the predictor of a model's folder."""
    folder = Path(folder)
    training = training_of(folder)
    recipe = descriptor_of(training)
    if not recipe.has_predictor:
        if has_language_model(folder):
            return GenerativePredictor(training, *open_folder(folder))
        raise FederatedError(
            f'"{folder}" does not contain a saved "table", "text" or "image" model, nor a merged "chat" model'
        )
    if recipe.uses_ngrams:
        return NgramPredictor(training, folder / "model.safetensors")
    if not recipe.is_tabular:
        return classifier_of(training, *open_folder(folder))
    predictor = table_predictor(training)
    predictor.restore(folder / "model.safetensors")
    return predictor


def table_predictor(training: Mapping[str, Any]) -> TablePredictor:
    """Return the predictor of a tabular recipe, without its weights."""
    return (RegressionPredictor if descriptor_of(training).is_exact else TablePredictor)(training)


def classifier_of(training: Mapping[str, Any], net: Any, preprocessor: Any) -> ClassifierPredictor:
    """Return the predictor of the recipe `text` or `image` for a transformers model."""
    if descriptor_of(training).input is Input.TEXTS:
        return TextPredictor(training, net, preprocessor)
    # Pillow is optional.
    from .image import ImagePredictor

    return ImagePredictor(training, net, preprocessor)
