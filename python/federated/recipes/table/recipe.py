"""The recipe `table`."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from typing import Any, ClassVar

import numpy as np
import torch
from torch import nn

from ..._island.task import Task, view_of
from ..._read import Sheet
from ..._read.hashes import mixed
from ..._read.split import Examples, require_enough
from ..._util.statistics import Array
from ..hooks import Statistic
from ..loop import is_exact_mean
from ..metrics import classification_report, regression_metrics
from ..protocol import TableRecipe
from ..sums import Predictions
from ..trainer import RecipeTrainer, group_note
from . import calibration
from .columns import as_list
from .encoded import EncodedColumn, notes_on
from .formula import LINEAR_SCALE
from .network import TabularNetwork
from .rows import OneHot, Rows, group_hashes, row_hashes, split_rows
from .schema import HIDDEN_UNITS, TableSchema

# A large site takes larger batches, and then fewer epochs, until a round has at most this many steps.
MAX_STEPS, MAX_BATCH_SIZE = 2500, 512
# With fewer parameters, threads gain next to nothing, and on a busy machine they wait for each other in every step.
SMALL_NETWORK = 200_000
# A shorter session needs all its rounds for training.
MIN_CALIBRATED_ROUNDS = 3

# The encoded inputs of a row, and its encoded target.
type Example = tuple[list[float], list[float]]


class Tabular(TableSchema, RecipeTrainer, TableRecipe):
    """A small network, or with `hidden` 0 a linear model. Ranges scale the columns, so no site tells its own."""

    recipe_revision = 3
    options: ClassVar[Mapping[str, Any]] = {
        "columns": None,
        "target": None,
        "hidden": HIDDEN_UNITS,
        "positive": "",
        "group": "",
        "calibrate": False,
    }
    smallest: ClassVar[Mapping[str, int]] = {"hidden": 0}
    config: ClassVar[Mapping[str, Any]] = {"local_epochs": 5, "learning_rate": 0.002, "batch_size": 32}
    needs_base = False
    # The model multiplies its output, and so its gradients.
    max_grad_norm: float = LINEAR_SCALE
    anneals = True
    private_training: ClassVar[Mapping[str, float]] = {"learning_rate": 0.002, "clip_norm": 2 * LINEAR_SCALE}
    # The noise grows with the number of parameters.
    private_options: ClassVar[Mapping[str, Any]] = {"hidden": 0, "calibrate": True}

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        return {name: as_list(value) if name == "columns" else value for name, value in options.items()}

    def __init__(self, training: Mapping[str, Any]) -> None:
        RecipeTrainer.__init__(self, training)
        self._set_columns()
        self.one_hot = OneHot([*self.input_columns, self.target_column])

    @property
    def is_rowwise(self) -> bool:
        return True

    @property
    def model_columns(self) -> Sequence[str]:
        return [*self.inputs, self.target]

    def metric_bounds(self) -> dict[str, float]:
        if self.class_names:
            return {}
        return {"mae": min(1e9, self.target_column.high - self.target_column.low)}

    def build(self) -> nn.Module:
        return super().build().to(self.device)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> Any:
        return net.make_optimizer(learning_rate, examples)

    def private_statistic(self, net: Any, task: Task) -> Statistic | None:
        if (layer := getattr(net, "calibration", None)) is None:
            return None
        # An earlier session's histogram does not fit the weights that this one changes.
        layer.running_mean.zero_()
        if task.round < max(MIN_CALIBRATED_ROUNDS, task.total_rounds) or not is_exact_mean(task):
            return None
        mechanism = task.document["record_privacy"]
        return Statistic(
            calibration.SIZE,
            lambda unit: layer.cells(*self.logits_and_labels(net, unit) or ()),
            lambda counts: layer.store(counts / (mechanism["steps"] * mechanism["sampling_rate"])),
            "calibration",
        )

    def frozen_under_noise(self, net: Any) -> Iterable[torch.Tensor]:
        # A workload with an epsilon has a hidden layer only if its creator asked for one.
        if self.spec.privacy or not isinstance(net, TabularNetwork) or net.hidden is None or net.output is None:
            return ()
        return [*net.hidden.parameters(), *net.output.parameters()]

    def examples(self, sheet: Sheet) -> Examples:
        columns, lines = list(self.read(sheet, with_target=True).by_column.values()), sheet.lines
        problems = self.problems(columns)
        group_column = self.group_column(sheet)
        groups = group_hashes(sheet, group_column, self.split_salt)
        if self.protects_persons:
            # Such rows could belong to anybody.
            problems = {**dict.fromkeys(np.flatnonzero(groups == 0).tolist(), f"{group_column} is missing"), **problems}
        left_out = {row.line: reason for row, reason in sheet.rejected}
        left_out = dict(sorted({**left_out, **{int(lines[row]): why for row, why in problems.items()}}.items()))
        is_used = np.ones(len(lines), bool)
        is_used[list(problems)] = False
        groups = groups[is_used]
        require_enough(len(groups), left_out)
        if group_column is not None:
            count = len(np.unique(groups[groups != 0]))
            sheet.notes.append(group_note(self, group_column, count, int((groups == 0).sum())))
        matrix = np.empty((len(groups), len(columns)), np.float32)
        for position, column in enumerate(columns):
            matrix[:, position] = column.numbers()[is_used]
        rows, hashes = Rows(matrix, self.one_hot), self.hashes(matrix, groups)
        examples = split_rows(rows, lines[is_used], hashes, left_out, bool(self.privacy))
        examples.notes = list(notes_on(columns, lines, is_used))
        return examples

    def problems(self, columns: Sequence[EncodedColumn]) -> dict[int, str]:
        """Return the reason for each row that is left out, by its index."""
        is_unreadable = reduce(np.logical_or, (column.where(lambda cell: not cell.values) for column in columns))
        is_empty = reduce(np.logical_and, (column.where(lambda cell: cell.is_missing) for column in columns[:-1]))
        rows = np.flatnonzero(is_unreadable | is_empty | columns[-1].where(lambda cell: cell.is_missing))
        return {row: self.row_problem([column[row] for column in columns]) or "" for row in rows.tolist()}

    def hashes(self, matrix: Array, groups: Array) -> Array:
        """Return the hash that places each row. The rows of a group play no part in placing the others."""
        is_alone = groups == 0
        if is_alone.any():
            hashes = row_hashes(matrix if is_alone.all() else matrix[is_alone], self.split_salt or "")
            # Without a site, as in a simulation, the data themselves make the splits differ. Privacy forbids that.
            groups[is_alone] = hashes if self.split_salt or self.privacy else mixed(hashes ^ hashes.sum())
        return groups

    def show(self, example: Example) -> str:
        cells, start = [], 0
        for column in self.input_columns:
            cells.append(f"{column.name} {column.decoded(example[0][start : start + column.width])}")
            start += column.width
        return f"{', '.join(cells)}  →  {self.target} {self.target_column.decoded(example[1])}"

    def label(self, example: Example) -> str | None:
        return self.target_column.decoded(example[1]) if self.class_names else None

    def count_labels(self, examples: Sequence[Any]) -> Counter[str]:
        if not isinstance(examples, Rows) or not self.class_names:
            return super().count_labels(examples) if self.class_names else Counter()
        counts = np.bincount(examples.matrix[:, -1].astype(int)).tolist()
        return +Counter(dict(zip(self.class_names, counts, strict=False)))

    @property
    def micro_batch_tokens(self) -> int:
        """Rows, here."""
        return 4096

    def tensors_of(self, examples: Sequence[Example]) -> tuple[torch.Tensor, torch.Tensor]:
        """Return the encoded inputs and targets."""
        if isinstance(examples, Rows):
            inputs, truth = (torch.from_numpy(part).to(self.device) for part in self.one_hot(examples.matrix))
        else:
            inputs, truth = (torch.tensor(part, device=self.device) for part in zip(*examples, strict=True))
        return inputs, truth

    def example_losses(self, net: Any, examples: Sequence[Example]) -> torch.Tensor:
        inputs, truth = self.tensors_of(examples)
        return self.losses_of(net(inputs), truth)

    def logits_and_labels(self, net: Any, examples: Sequence[Example]) -> tuple[torch.Tensor, torch.Tensor] | None:
        inputs, truth = self.tensors_of(examples)
        return (net(inputs), truth.argmax(1)) if self.class_names else None

    def losses_of(self, outputs: torch.Tensor, truth: torch.Tensor) -> torch.Tensor:
        if self.class_names:
            return nn.functional.cross_entropy(outputs, truth, reduction="none")
        return (outputs - truth)[:, 0].square()

    def in_own_terms(self, outputs: torch.Tensor) -> Array:
        """Return the probability of each class, or the prediction in the target's unit and within its range."""
        outputs, target = outputs.double(), self.target_column
        if self.class_names:
            probabilities: Array = outputs.softmax(1).numpy()
            return probabilities
        predictions: Array = target.unscaled(outputs[:, 0]).numpy().clip(target.low, target.high)
        return predictions

    def scaled_config(self, config: Mapping[str, Any], examples: int, given: Collection[str] = ()) -> dict[str, Any]:
        if self.privacy or "local_steps" in config:
            return dict(config)
        epochs, size = config["local_epochs"], config["batch_size"]
        if "batch_size" not in given and size == self.config["batch_size"]:
            while size < MAX_BATCH_SIZE and epochs * math.ceil(examples / size) > MAX_STEPS:
                size *= 2
        if "local_epochs" not in given and epochs == self.config["local_epochs"]:
            epochs = max(1, min(epochs, MAX_STEPS // math.ceil(examples / size)))
        return {**config, "local_epochs": epochs, "batch_size": size}

    def train(self, net: Any, task: Task) -> None:
        # A local task has no document, and its config is already scaled.
        given = view_of(task).document.get("given_keys")
        if given is not None:
            task.config = self.scaled_config(task.config, len(task.data.trained), given)
        threads = torch.get_num_threads()
        if sum(parameter.numel() for parameter in net.parameters()) < SMALL_NETWORK:
            torch.set_num_threads(1)
        try:
            super().train(net, task)
        finally:
            torch.set_num_threads(threads)

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        metrics: dict[str, float] = self.report(net, task.data.held_out)["metrics"]
        return metrics

    def tensor_batches(self, examples: Sequence[Example]) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        starts = range(0, len(examples), self.micro_batch_tokens)
        return (self.tensors_of(examples[start : start + self.micro_batch_tokens]) for start in starts)

    def count_missing(self, examples: Sequence[Example]) -> Counter[str]:
        starts = np.cumsum([0, *(column.width for column in self.input_columns[:-1])])
        counts = np.zeros(len(starts), int)
        for inputs, _ in self.tensor_batches(examples):
            counts += np.isnan(inputs.cpu().numpy()[:, starts]).sum(0)
        return +Counter(dict(zip(self.inputs, counts.tolist(), strict=True)))

    def predictions(self, net: Any, examples: Sequence[Example]) -> Predictions:
        with torch.no_grad():
            results = [(net(inputs).cpu(), truth.cpu()) for inputs, truth in self.tensor_batches(examples)]
        outputs, truth = map(torch.cat, zip(*results, strict=True))
        losses, predicted = self.losses_of(outputs, truth).double().numpy(), self.in_own_terms(outputs)
        if self.class_names:
            return Predictions(losses, predicted, truth.argmax(1).numpy(), self.positive)
        # No metric depends on the origin, and fourth powers of numbers far from it would lose their variance.
        origin, scaled = min(max(0, self.target_column.low), self.target_column.high), truth[:, 0].double().numpy()
        return Predictions(losses, predicted - origin, self.in_own_terms(truth) - origin, scaled=scaled)

    def report(self, net: Any, examples: Sequence[Example]) -> dict[str, Any]:
        """Return the metrics on these examples, and a classifier's confusion matrix."""
        found = self.predictions(net, examples)
        loss = float(found.losses.mean())
        if self.class_names:
            return classification_report(loss, found.predicted, found.actual, self.class_names, self.positive)
        metrics = regression_metrics(found.predicted, found.actual)
        return {"examples": len(examples), "metrics": {"loss": loss, **metrics}}
