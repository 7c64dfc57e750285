"""Base classes for the predictors of all recipes."""

from __future__ import annotations

import math
import warnings
from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from ..._bases.fallback import on_device, with_cpu_fallback
from ..._read import Row, Sheet, read
from ..._read.parsing.lists import label_list
from ..._read.questions import TITLES
from ..._read.sheet import plain_name
from ..._util.tables import Table
from ..._util.values import is_a
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ...recipes import recipe_of
from ...recipes.table.cells import WRONG_UNITS
from .frames import with_short_floats
from .options import PredictOptions

# The faults of a whole table that a caller can allow.
ALLOWANCES = ("absent-columns", WRONG_UNITS)


@dataclass
class Prediction:
    """The prediction for one row. `value` is a class, a number in the target's unit, or None with a `note` on why."""

    value: Any
    # The value, formatted as in the input file.
    text: str
    probabilities: dict[str, float] = field(default_factory=dict)
    note: str = ""
    # The probability of a generated answer that is JSON or a label.
    probability: float | None = None
    # Whether a generated text repeats itself.
    has_looped: bool = False
    # The number of tokens after which an unfinished answer was stopped.
    cut_after: int | None = None
    # The results of the checks of a task with a schema. A position locates a copied value in the input.
    violates_schema: bool = False
    has_absent_value: bool = False
    positions: list[dict[str, Any]] | None = None
    # The parts of a generated answer besides its text. A call has a `name` and `arguments`.
    reasoning: str = ""
    tool_calls: Sequence[dict[str, Any]] = ()

    def part(self, name: str) -> Any:
        """Return `reasoning` or `tool_calls` as a result has it."""
        return self.reasoning if name == "reasoning" else list(self.tool_calls)


def refused(reason: str) -> Prediction:
    return Prediction(None, reason, note=reason)


def sheet_of_records(records: Sequence[Any], answers: Mapping[str, str]) -> Sheet:
    """Build a sheet from dicts, and reject the records that are something else."""
    sheet = Sheet([], [], answers)
    for line, record in enumerate(records, 1):
        if isinstance(record, Mapping):
            sheet.rows.append(Row(line, {str(name): cell for name, cell in record.items()}))
        else:
            sheet.rejected.append((Row(line, {}), "the row is not a dict"))
    if records and not sheet.rows:
        raise FederatedError("rows must be the path of a file, a pandas DataFrame or a list of dicts")
    sheet.columns = list(dict.fromkeys(name for row in sheet.rows for name in row.values))
    return sheet


def result_for(rows: Any, columns: Mapping[str, Sequence[Any]]) -> Any:
    """Return the columns as a list of dicts, or for a DataFrame as one with its index, even if it has no rows."""
    table = Table(dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True))
    if not is_a(rows, "pandas", "DataFrame"):
        return table
    import pandas

    return pandas.DataFrame(table, columns=list(columns)).set_axis(rows.index)


class BasePredictor(ABC):
    """Predicts a target for rows. `target` names the prediction, and `class_names` is empty for a regression."""

    target: str
    class_names: list[str]
    _is_multi_label = False
    # Describes the target, and a table's columns.
    _schema: Any

    def __init__(self, training: Mapping[str, Any]) -> None:
        self._training = training
        self._spec = TrainingSpec.parse(training)
        self._spec.check_revision()

    @cached_property
    def _recipe(self) -> Any:
        """The trainer, with which a site reads its held-out rows. Predictions do without it."""
        return recipe_of(self._training)

    @abstractmethod
    def _predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        """Return the predictions by line, in file order, including lines that cannot be read."""

    @abstractmethod
    def _report(self, examples: Sequence[Any]) -> dict[str, Any]:
        """Return the metrics on the recipe's examples, and a classifier's confusion matrix."""

    def predict(
        self,
        rows: Any,
        threshold: float | None = None,
        answers: Mapping[str, str] | None = None,
        allow: Collection[str] = (),
    ) -> Any:
        """Predict the target for each row.

        Args:
            rows: The path of a data file, a list of dicts or a pandas DataFrame. A text model also accepts a list of
                strings or a folder. An image model also accepts a folder, an image file or a list of paths. For files,
                each row of the result has the `path`.
            threshold: With two classes, predict the positive one if its probability is at least this value. A
                multi-label model predicts a list of all labels that reach it, by default those above 0.5.
            answers: Answers to questions about the file's format, as for `fed ask --answer`.
            allow: Faults of a table that give a warning instead of an error. With "absent-columns", such a column
                counts as missing. "wrong-units" has no effect here, because each row's values are judged alone.

        Returns:
            A row for each input row, with the prediction, the probability `p(CLASS)` of each class and a `note`. For
            a DataFrame the result is a DataFrame with the same index, whose columns never depend on the rows.
            Otherwise it is a list of dicts.
        """
        sheet = self._sheet(rows, answers or {}, allow)
        predictions = self._predictions(sheet, threshold) if sheet.rows else {}
        columns: dict[str, list[Any]] = {}
        if (paths := self._paths(sheet)) is not None:
            columns["path"] = [paths[line] for line in predictions]
        for note in sheet.notes:
            warnings.warn(note, stacklevel=2)
        return result_for(rows, columns | self._columns(predictions.values()))

    def _sheet(self, rows: Any, answers: Mapping[str, str], allow: Collection[str] = ()) -> Sheet:
        """Read the rows of a call of `predict()`."""
        allow = [allow] if isinstance(allow, str) else allow
        if not set(allow) <= set(ALLOWANCES):
            raise FederatedError(f"allow is {allow!r:.80}, but may contain only {' and '.join(ALLOWANCES)}")
        if isinstance(rows, (str, Path)):
            sheet = self._read(Path(rows), answers)
        else:
            sheet = sheet_of_records(self._records(rows, answers), answers)
        # An application batches its rows as it likes, so the values of one row must not fail the others.
        sheet.allowed = [*allow, WRONG_UNITS]
        return sheet

    def _columns(self, predictions: Collection[Prediction]) -> dict[str, list[Any]]:
        columns = {self.target: [one.value for one in predictions]}
        for name in self.class_names:
            columns[f"p({name})"] = [one.probabilities.get(name) for one in predictions]
        columns["model_note" if self.target == "note" else "note"] = [one.note for one in predictions]
        return columns

    def _read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return read(path, self._schema.columns, answers)

    def _read_file(self, path: Path, options: PredictOptions) -> Sheet:
        sheet = self._read(path, options.answers)
        sheet.allowed = options.allow
        return sheet

    def _predict_file(self, sheet: Sheet, options: PredictOptions, name: str) -> dict[int, Prediction]:
        """Answer a file that this or another version has read. A slow model shows its progress under `name`."""
        return self._predictions(sheet, options.threshold)

    def _paths(self, sheet: Sheet) -> dict[int, Any] | None:
        """Return the path with which each line's result begins, or None if the rows are no files."""
        return None

    def _records(self, rows: Any, answers: Mapping[str, str]) -> list[Any]:
        if not is_a(rows, "pandas", "DataFrame"):
            return list(rows)
        for name in set(rows.columns[rows.columns.duplicated()]):
            is_used = plain_name(str(name)) in map(plain_name, getattr(self._schema, "inputs", TITLES))
            if is_used and rows[name].nunique(axis=1, dropna=False).max() > 1:
                raise FederatedError(f'several columns are named "{name}"; keep only the one that is meant')
        return list(with_short_floats(rows).to_dict("records"))

    def _check_threshold(self, threshold: float | None, description: str) -> None:
        """Raise if the threshold is invalid. `description` describes the target for the error message."""
        if threshold is not None and self._schema.positive is None and not self._is_multi_label:
            raise FederatedError(f"a threshold needs a target with two classes, but {description}")
        if threshold is not None and (isinstance(threshold, str) or not 0 <= threshold <= 1):
            raise FederatedError(f"the threshold must be a number between 0 and 1, but is {threshold!r}")

    def _classify(self, probabilities: list[float], threshold: float | None, values: Sequence[Any]) -> Prediction:
        index, positive = probabilities.index(max(probabilities)), self._schema.positive
        if threshold is not None:
            index = positive if probabilities[positive] >= threshold else 1 - positive
        return Prediction(
            values[index], self.class_names[index], dict(zip(self.class_names, probabilities, strict=True))
        )


class ClassifierPredictor(BasePredictor):
    """Predicts labels with a PyTorch model."""

    target = "label"

    def __init__(self, training: Mapping[str, Any], net: Any) -> None:
        from ...recipes.classifier.labels import LabelSchema

        super().__init__(training)
        self._schema = LabelSchema(self._spec.options)
        self.net = on_device(net.eval())
        names = net.config.id2label if hasattr(net, "config") else self._schema.class_names
        self.class_names = [str(names[index]) for index in range(len(names))]
        self._is_multi_label = self._schema.is_multi_label
        # Labels that are numbers stay numbers.
        labels = {str(label): label for label in self._schema.values}
        self._labels = [labels.get(name, name) for name in self.class_names]

    @abstractmethod
    def _logits(self, inputs: Sequence[Any]) -> Any:
        """Return a row of logits for each input, on the CPU."""

    def _logits_within_memory(self, inputs: Sequence[Any]) -> Any:
        kind = next(self.net.parameters()).device.type
        return with_cpu_fallback(kind, lambda: self._logits(inputs), self.net.cpu)

    def _classify(self, probabilities: list[float], threshold: float | None, values: Sequence[Any]) -> Prediction:
        if not self._is_multi_label:
            return super()._classify(probabilities, threshold, values)
        # A label that no site has annotated stays at exactly 0.5, and must not be predicted.
        least = math.nextafter(0.5, 1) if threshold is None else threshold
        chosen = [value for value, probability in zip(values, probabilities, strict=True) if probability >= least]
        return Prediction(chosen, label_list(chosen), dict(zip(self.class_names, probabilities, strict=True)))

    def _check_label_threshold(self, threshold: float | None) -> None:
        self._check_threshold(threshold, f"the labels are {', '.join(self.class_names):.200}")

    def _classify_all(
        self, inputs: Mapping[int, Any], problems: Mapping[int, str], threshold: float | None
    ) -> dict[int, Prediction]:
        """Classify the inputs. `inputs`, `problems` and the result are keyed by line."""
        self._check_label_threshold(threshold)
        result = {line: Prediction(None, problem, note=problem) for line, problem in problems.items()}
        logits = self._logits_within_memory(list(inputs.values())).double()
        probabilities = logits.sigmoid() if self._is_multi_label else logits.softmax(1)
        for line, row in zip(inputs, probabilities.tolist(), strict=True):
            result[line] = self._classify(row, threshold, self._labels)
        return dict(sorted(result.items()))

    def _report(self, examples: Sequence[Any]) -> dict[str, Any]:
        from ...recipes.classifier.base import report_of

        logits = self._logits_within_memory([value for value, _ in examples])
        return report_of(logits, examples, self.class_names, self._schema.positive)
