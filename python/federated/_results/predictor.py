"""Loads a recipe's saved model for prediction without a coordinator, and defines the predictor for `table`."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from safetensors import SafetensorError

from .._data import Sheet
from .._models import adapt
from .._tables import Table
from ..errors import FederatedError
from .forms import open_folder
from .predictions import BasePredictor, ClassifierPredictor, Prediction
from .text_predictor import TextPredictor

# The file in a saved model's folder that holds the workload's `training`, which specifies how rows are encoded.
RECIPE = "recipe.json"
# The recipes that have a predictor.
PREDICTING = ("image", "table", "text")


def load(folder: str | Path) -> Any:
    """Load a saved model of the recipe `table`, `text` or `image`, and return its predictor. Needs no coordinator.

    Every predictor has `predict()`, `target`, `class_names` and `net`. See `Predictor`.

    Args:
        folder: A model that a site has saved, or one that was exported in the format "merged".
    """
    folder = Path(folder)
    training = training_of(folder)
    if training.get("recipe") not in PREDICTING:
        raise FederatedError(f'"{folder}" does not contain a saved "table", "text" or "image" model')
    if training["recipe"] != "table":
        return classifier_of(training, *open_folder(folder))
    predictor = Predictor(training)
    try:
        adapt(predictor.net).restore(folder / "model.safetensors")
    except (OSError, SafetensorError) as error:
        raise FederatedError(
            f'"{folder / "model.safetensors"}" cannot be read: {error}. Copy the folder again'
        ) from None
    return predictor


def classifier_of(training: Mapping[str, Any], net: Any, preprocessor: Any) -> ClassifierPredictor:
    """Return the predictor of the recipe `text` or `image` for a transformers model."""
    if training["recipe"] == "text":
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
    if training and training["recipe"] in PREDICTING:
        (folder / RECIPE).write_text(json.dumps(training, indent=2) + "\n")


class Predictor(BasePredictor):
    """A trained model of the recipe `table`, as returned by `load()`.

    Attributes:
        target: The name of the predicted column.
        class_names: The classes of the target. Empty for a regression.
        net: The PyTorch module.
    """

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        self.net = self._recipe.build().eval()
        self.target, self.class_names = self._recipe.target, self._recipe.class_names

    def _report(self, examples: Sequence[Any]) -> dict[str, Any]:
        report: dict[str, Any] = self._recipe.report(self.net, examples)
        return report

    def _predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        self._check_threshold(threshold, f"{self.target} has {self._recipe.target_column.allowed}")
        cells = self._recipe.read(sheet, with_target=False)
        problems = {row.line: reason for row, reason in sheet.rejected}
        usable = {}
        for line, *inputs in zip(sheet.lines.tolist(), *cells.by_column.values(), strict=True):
            if problem := self._recipe.prediction_problem(inputs):
                problems[line] = problem
            else:
                usable[line] = inputs
        result = {line: Prediction(None, problem, note=problem) for line, problem in problems.items()}
        rows = [[value for cell in inputs for value in cell.values] for inputs in usable.values()]
        outputs = self._recipe.in_own_terms(self._recipe.outputs(self.net, rows)).tolist() if rows else []
        for (line, inputs), output in zip(usable.items(), outputs, strict=True):
            result[line] = self._decide(output, threshold, cells.decimal)
            result[line].note = "; ".join(cell.remark for cell in inputs if cell.remark)
        return dict(sorted(result.items()))

    def _decide(self, output: Any, threshold: float | None, decimal: str) -> Prediction:
        target = self._recipe.target_column
        if self.class_names:
            return self._classify(output, threshold, target.values)
        text = target.decoded([target.scaled(output)], decimal)
        return Prediction(target.shown(output) if target.is_date else output, text)

    @property
    def _reference_class(self) -> int:
        """The class against which a classifier's coefficients are the log odds."""
        return 0 if self._recipe.positive is None else int(1 - self._recipe.positive)

    @property
    def meaning(self) -> str:
        """The quantity that the terms of `coefficients()` add up to, such as the log odds of a class."""
        target, names = self._recipe.target_column, self._recipe.class_names
        if names:
            return f'log odds against {target.name} "{names[self._reference_class]}"'
        logarithm = "the natural logarithm of " if target.is_logarithmic else ""
        return f"{logarithm}{target.name} in {target.unit or 'its own unit'}"

    def coefficients(self) -> Table:
        """List the coefficients of a linear model (option `hidden=0`), in the units of the input columns.

        A classifier's coefficients are log odds against its first class, or against the negative class if there are
        two. Each category of an input is compared with that column's first category. For a missing value, the
        column's "missing" term replaces its other terms.
        """
        recipe = self._recipe
        if recipe.given["hidden"]:
            raise FederatedError("only a linear model has coefficients: create the workload with --option hidden=0")
        terms = dict(self._probes())
        outputs = recipe.outputs(self.net, list(terms.values())).double()
        base = self._reference_class
        effects = outputs - outputs[:, [base]] if recipe.class_names else recipe.target_column.unscaled(outputs)
        if recipe.target_column.is_logarithmic:
            effects = effects.log()
        rows = Table()
        for index, name in enumerate(recipe.class_names or [recipe.target]):
            if recipe.class_names and index == base:
                continue
            intercept, *others = effects[:, index].tolist()
            for (term, per), value in zip(terms, [2 * intercept, *others], strict=True):
                coefficient = (value - intercept) / per
                odds = {"odds ratio": math.exp(min(coefficient, 700))} if recipe.class_names else {}
                rows.append({"predicts": name, "term": term, "coefficient": coefficient, **odds})
        return rows

    def _probes(self) -> Iterable[tuple[tuple[str, float], list[float]]]:
        """Yield each term, its step size, and an encoded row that differs from a reference row by that step."""
        columns = self._recipe.input_columns
        origins = [column.low if column.is_date else 0 for column in columns]
        reference = [c.one_hot(0) if c.classes else [c.scaled(o)] for c, o in zip(columns, origins, strict=True)]
        yield ("intercept", 1), [value for cell in reference for value in cell]
        for position, (column, origin) in enumerate(zip(columns, origins, strict=True)):
            if column.classes:
                names = [f"{column.name} {value} (against {column.values[0]})" for value in column.values]
                changes = {(names[index], 1.0): column.one_hot(index) for index in range(1, column.width)}
            else:
                unit = f"day since {column.shown(origin)}" if column.is_date else column.unit or "unit"
                width = column.high - column.low
                changes = {(f"{column.name}, per {unit}", width): [column.scaled(origin + width)]}
            if self._recipe.is_tolerant:
                changes[f"{column.name} missing", 1.0] = [math.nan] * column.width
            for term, cell in changes.items():
                row = [*reference[:position], cell, *reference[position + 1 :]]
                yield term, [value for part in row for value in part]
