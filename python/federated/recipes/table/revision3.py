"""Revision 3 of the recipe `table`: the same network, for up to millions of rows and for skewed amounts."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import reduce
from typing import Any, ClassVar

import numpy as np
import torch

from ..._data import Sheet
from ..._data.cells import Array
from ..._models.task import Task
from ..examples import Examples, require_enough
from ..loop import is_exact_mean
from ..recipe import Statistic, group_note
from . import calibration
from .encoded import EncodedColumn, notes_on
from .network import Calibration
from .optimizer import FunctionalAdamW
from .recipe import Example, Tabular
from .rows import OneHot, Rows, group_hashes, mixed, row_hashes, split_rows
from .schema import SchemaRevision3

# A large site takes larger batches, and then fewer epochs, until a round has at most this many steps.
MAX_STEPS, MAX_BATCH_SIZE = 2500, 512
# With fewer parameters, threads gain next to nothing, and on a busy machine they wait for each other in every step.
SMALL_NETWORK = 200_000
# A shorter session needs all its rounds for training.
MIN_CALIBRATED_ROUNDS = 3


class ColumnarTabular(Tabular, SchemaRevision3):
    """Keeps the examples in arrays. Predictions stay within the target's range, which may be logarithmic."""

    recipe_revision = 3
    options: ClassVar[Mapping[str, Any]] = {**Tabular.options, "calibrate": False}
    private_options: ClassVar[Mapping[str, Any]] = {**Tabular.private_options, "calibrate": True}

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        self.one_hot = OneHot([*self.input_columns, self.target_column])

    def build(self) -> torch.nn.Module:
        net = super().build()
        if self._spec.privacy and self.is_built_in and self.given["calibrate"] and len(self.class_names) == 2:
            net.calibration = Calibration().to(self.device)
        return net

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
        examples = split_rows(Rows(matrix, self.one_hot), self.hashes(matrix, groups), left_out, bool(self.privacy))
        examples.note = "\n".join(notes_on(columns, lines, is_used))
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

    def _count_labels(self, examples: Sequence[Any]) -> Counter[str]:
        if not isinstance(examples, Rows) or not self.class_names:
            return super()._count_labels(examples) if self.class_names else Counter()
        counts = np.bincount(examples.matrix[:, -1].astype(int)).tolist()
        return +Counter(dict(zip(self.class_names, counts, strict=False)))

    def tensors_of(self, examples: Sequence[Example]) -> tuple[torch.Tensor, torch.Tensor]:
        if not isinstance(examples, Rows):
            return super().tensors_of(examples)
        inputs, targets = self.one_hot(examples.matrix)
        return torch.from_numpy(inputs).to(self.device), torch.from_numpy(targets).to(self.device)

    def in_own_terms(self, outputs: torch.Tensor) -> Array:
        target = self.target_column
        if self.class_names:
            return super().in_own_terms(outputs)
        predictions: Array = super().in_own_terms(outputs).clip(target.low, target.high)
        return predictions

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> Any:
        return net.make_optimizer(learning_rate, examples, FunctionalAdamW)

    def _scaled_config(self, config: Mapping[str, Any], examples: int, given: Collection[str] = ()) -> dict[str, Any]:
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
        # A coordinator before version 0.5.0 does not say which keys a session has set, and a local task is scaled.
        given = getattr(task, "document", {}).get("given_keys")
        if given is not None:
            task.config = self._scaled_config(task.config, len(task.data.trained), given)
        threads = torch.get_num_threads()
        if sum(parameter.numel() for parameter in net.parameters()) < SMALL_NETWORK:
            torch.set_num_threads(1)
        try:
            super().train(net, task)
        finally:
            torch.set_num_threads(threads)
