"""Base classes for the predictors of all recipes."""

from __future__ import annotations

import math
import warnings
from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._bases.fallback import on_device, with_cpu_fallback
from ..._read import Row, Sheet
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

if TYPE_CHECKING:
    from ...recipes.classifier.labels import LabelSchema
    from ...recipes.table.schema import Schema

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
    is_multi_label = False
    # Describes the target, and a table's columns.
    schema: Schema | LabelSchema
    net: Any

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.training = training
        self.spec = TrainingSpec.parse(training)
        self.spec.check_revision()

    @cached_property
    def recipe(self) -> Any:
        """The trainer, with which a site reads its held-out rows. Predictions do without it."""
        return recipe_of(self.training)

    @property
    @abstractmethod
    def input_names(self) -> Sequence[str]:
        """The names of the columns that can hold an input."""

    @property
    @abstractmethod
    def target_description(self) -> str:
        """The values that the target can have, for an error message."""

    @abstractmethod
    def read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        """Read the file or folder that is passed to `predict()`."""

    @abstractmethod
    def predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        """Return the predictions by line, in file order, including lines that cannot be read."""

    @abstractmethod
    def report(self, examples: Sequence[Any]) -> dict[str, Any]:
        """Return the metrics on the recipe's examples, and a classifier's confusion matrix."""

    def predict(
        self,
        rows: Any,
        threshold: float | None = None,
        answers: Mapping[str, str] | None = None,
        allow: Collection[str] = (),
    ) -> Any:
        """Do the work of `RowPredictor.predict()`, whose caller gets the warnings."""
        sheet = self.read_rows(rows, answers or {}, allow)
        predictions = self.predictions(sheet, threshold) if sheet.rows else {}
        columns: dict[str, list[Any]] = {}
        if (paths := self.paths(sheet)) is not None:
            columns["path"] = [paths[line] for line in predictions]
        for note in sheet.notes:
            warnings.warn(note, stacklevel=3)
        return result_for(rows, columns | self.result_columns(predictions.values()))

    def read_rows(self, rows: Any, answers: Mapping[str, str], allow: Collection[str] = ()) -> Sheet:
        """Read the rows of a call of `predict()`."""
        allow = [allow] if isinstance(allow, str) else allow
        if not set(allow) <= set(ALLOWANCES):
            raise FederatedError(f"allow is {allow!r:.80}, but may contain only {' and '.join(ALLOWANCES)}")
        if isinstance(rows, (str, Path)):
            sheet = self.read(Path(rows), answers)
        else:
            sheet = sheet_of_records(self.records(rows, answers), answers)
        # An application batches its rows as it likes, so the values of one row must not fail the others.
        sheet.allowed = [*allow, WRONG_UNITS]
        return sheet

    def result_columns(self, predictions: Collection[Prediction]) -> dict[str, list[Any]]:
        columns = {self.target: [one.value for one in predictions]}
        for name in self.class_names:
            columns[f"p({name})"] = [one.probabilities.get(name) for one in predictions]
        columns["model_note" if self.target == "note" else "note"] = [one.note for one in predictions]
        return columns

    def read_file(self, path: Path, options: PredictOptions) -> Sheet:
        sheet = self.read(path, options.answers)
        sheet.allowed = options.allow
        return sheet

    def predict_file(self, sheet: Sheet, options: PredictOptions, name: str) -> dict[int, Prediction]:
        """Answer a file that this or another version has read. A slow model shows its progress under `name`."""
        return self.predictions(sheet, options.threshold)

    def paths(self, sheet: Sheet) -> dict[int, Any] | None:
        """Return the path with which each line's result begins, or None if the rows are no files."""
        return None

    def records(self, rows: Any, answers: Mapping[str, str]) -> list[Any]:
        if not is_a(rows, "pandas", "DataFrame"):
            return list(rows)
        for name in set(rows.columns[rows.columns.duplicated()]):
            is_used = plain_name(str(name)) in map(plain_name, self.input_names)
            if is_used and rows[name].nunique(axis=1, dropna=False).max() > 1:
                raise FederatedError(f'several columns are named "{name}"; keep only the one that is meant')
        return list(with_short_floats(rows).to_dict("records"))

    def check_threshold(self, threshold: float | None) -> None:
        if threshold is not None and self.schema.positive is None and not self.is_multi_label:
            raise FederatedError(f"a threshold needs a target with two classes, but {self.target_description}")
        if threshold is not None and (isinstance(threshold, str) or not 0 <= threshold <= 1):
            raise FederatedError(f"the threshold must be a number between 0 and 1, but is {threshold!r}")

    def classify(self, probabilities: list[float], threshold: float | None, values: Sequence[Any]) -> Prediction:
        index, positive = probabilities.index(max(probabilities)), self.schema.positive
        if threshold is not None and positive is not None:
            index = positive if probabilities[positive] >= threshold else 1 - positive
        return Prediction(
            values[index], self.class_names[index], dict(zip(self.class_names, probabilities, strict=True))
        )


class ClassifierPredictor(BasePredictor):
    """Predicts labels with a PyTorch model."""

    target = "label"
    schema: LabelSchema

    def __init__(self, training: Mapping[str, Any], net: Any) -> None:
        from ...recipes.classifier.labels import LabelSchema

        super().__init__(training)
        self.schema = LabelSchema(self.spec.options)
        self.net = on_device(net.eval())
        names = net.config.id2label if hasattr(net, "config") else self.schema.class_names
        self.class_names = [str(names[index]) for index in range(len(names))]
        self.is_multi_label = self.schema.is_multi_label
        # Labels that are numbers stay numbers.
        labels = {str(label): label for label in self.schema.values}
        self.labels = [labels.get(name, name) for name in self.class_names]

    @property
    def input_names(self) -> Sequence[str]:
        return TITLES

    @property
    def target_description(self) -> str:
        return f"the labels are {', '.join(self.class_names):.200}"

    @abstractmethod
    def logits(self, inputs: Sequence[Any]) -> Any:
        """Return a row of logits for each input, on the CPU."""

    def logits_within_memory(self, inputs: Sequence[Any]) -> Any:
        kind = next(self.net.parameters()).device.type
        return with_cpu_fallback(kind, lambda: self.logits(inputs), self.net.cpu)

    def classify(self, probabilities: list[float], threshold: float | None, values: Sequence[Any]) -> Prediction:
        if not self.is_multi_label:
            return super().classify(probabilities, threshold, values)
        # A label that no site has annotated stays at exactly 0.5, and must not be predicted.
        least = math.nextafter(0.5, 1) if threshold is None else threshold
        chosen = [value for value, probability in zip(values, probabilities, strict=True) if probability >= least]
        return Prediction(chosen, label_list(chosen), dict(zip(self.class_names, probabilities, strict=True)))

    def classify_all(
        self, inputs: Mapping[int, Any], problems: Mapping[int, str], threshold: float | None
    ) -> dict[int, Prediction]:
        """Classify the inputs. `inputs`, `problems` and the result are keyed by line."""
        self.check_threshold(threshold)
        result = {line: Prediction(None, problem, note=problem) for line, problem in problems.items()}
        logits = self.logits_within_memory(list(inputs.values())).double()
        probabilities = logits.sigmoid() if self.is_multi_label else logits.softmax(1)
        for line, row in zip(inputs, probabilities.tolist(), strict=True):
            result[line] = self.classify(row, threshold, self.labels)
        return dict(sorted(result.items()))

    def report(self, examples: Sequence[Any]) -> dict[str, Any]:
        from ...recipes.classifier.base import report_of

        logits = self.logits_within_memory([value for value, _ in examples])
        return report_of(logits, examples, self.class_names, self.schema.positive)
