"""The recipe `table`."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

import numpy as np
import torch
from torch import nn

from ..._data import Sheet
from ..._models.task import Task
from ..kinds import TableRecipe
from ..loop import batches
from ..metrics import Array, classification_report, regression_metrics
from ..recipe import Examples, Recipe
from ..sums import Predictions
from .columns import as_list
from .encoded import notes_on
from .formula import LINEAR_SCALE
from .network import TabularNetwork
from .schema import Schema

# The encoded inputs of a row, and its encoded target.
Example = tuple[list[float], list[float]]


class Tabular(Schema, Recipe, TableRecipe):
    """A small network, or with `hidden` 0 a linear model. Ranges scale the columns, so no site tells its own."""

    recipe_revision = 2
    options: ClassVar[Mapping[str, Any]] = {"columns": None, "target": None, "hidden": 64, "positive": "", "group": ""}
    smallest: ClassVar[Mapping[str, int]] = {"hidden": 0}
    config: ClassVar[Mapping[str, Any]] = {"local_epochs": 5, "learning_rate": 0.002, "batch_size": 32}
    needs_base = False
    # The model multiplies its output, and so its gradients.
    max_grad_norm: float = LINEAR_SCALE
    anneals = True
    private_training: ClassVar[Mapping[str, float]] = {"learning_rate": 0.002, "clip_norm": 2 * LINEAR_SCALE}
    # The noise grows with the number of parameters.
    private_options: ClassVar[Mapping[str, Any]] = {"hidden": 0}

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        return {name: as_list(value) if name == "columns" else value for name, value in options.items()}

    def __init__(self, training: Mapping[str, Any]) -> None:
        Recipe.__init__(self, training)
        self._set_columns()

    @property
    def is_rowwise(self) -> bool:
        return self.is_built_in

    def metric_bounds(self) -> dict[str, float]:
        if self.class_names:
            return {}
        return dict.fromkeys(("mae", "error"), min(1e9, self.target_column.high - self.target_column.low))

    def build(self) -> nn.Module:
        return TabularNetwork(self.input_columns, self.target_column, self.given["hidden"]).to(self.device)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        return net.make_optimizer(learning_rate, examples)

    def _frozen_under_noise(self, net: Any) -> Iterable[torch.Tensor]:
        # A workload with an epsilon has a hidden layer only if its creator asked for one.
        if self._spec.privacy or not isinstance(net, TabularNetwork) or net.hidden is None or net.output is None:
            return ()
        return [*net.hidden.parameters(), *net.output.parameters()]

    def examples(self, sheet: Sheet) -> Examples:
        sheet._require_memory_by_cell()
        columns = list(self.read(sheet, with_target=True).by_column.values())
        found, left_out = {}, {}
        for line, *row in zip(sheet.lines.tolist(), *columns, strict=True):
            if reason := self.row_problem(row):
                left_out[line] = reason
            else:
                found[line] = ([value for cell in row[:-1] for value in cell.values], row[-1].values)
        examples = self.hold_out(sheet, found, left_out)
        examples.note = "\n".join(notes_on(columns, sheet.lines, np.isin(sheet.lines, list(found))))
        return examples

    def split_keys(self, examples: Iterable[Any]) -> Iterator[Any]:
        """Equal rows are different people, so each repetition is placed by itself."""
        texts = [repr(example) for example in examples]
        # Without a site, as in a simulation, the data themselves make the splits differ.
        # Differential privacy forbids that.
        salt = "" if self.split_salt or self.privacy else hashlib.sha256("".join(sorted(texts)).encode()).hexdigest()
        seen: Counter[str] = Counter()
        for text in texts:
            seen[text] += 1
            yield salt, text, seen[text]

    def show(self, example: Example) -> str:
        cells, start = [], 0
        for column in self.input_columns:
            cells.append(f"{column.name} {column.decoded(example[0][start : start + column.width])}")
            start += column.width
        return f"{', '.join(cells)}  →  {self.target} {self.target_column.decoded(example[1])}"

    def label(self, example: Example) -> str | None:
        return self.target_column.decoded(example[1]) if self.class_names else None

    @property
    def micro_batch_tokens(self) -> int:
        """Rows, here."""
        return 4096

    def tensors_of(self, examples: Sequence[Example]) -> tuple[torch.Tensor, torch.Tensor]:
        """Return the encoded inputs and targets."""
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

    def outputs(self, net: Any, rows: Sequence[list[float]]) -> torch.Tensor:
        """The model's outputs for any number of encoded rows, without gradients."""
        with torch.no_grad():
            parts = batches(rows, self.micro_batch_tokens)
            return torch.cat([net(torch.tensor(part, device=self.device)).cpu() for part in parts])

    def in_own_terms(self, outputs: torch.Tensor) -> Array:
        """The probability of each class, or the prediction in the target's unit."""
        outputs = outputs.double()
        result: Array = (outputs.softmax(1) if self.class_names else self.target_column.unscaled(outputs[:, 0])).numpy()
        return result

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        metrics: dict[str, float] = self.report(net, task.data.held_out)["metrics"]
        return metrics

    def tensor_batches(self, examples: Sequence[Example]) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        starts = range(0, len(examples), self.micro_batch_tokens)
        return (self.tensors_of(examples[start : start + self.micro_batch_tokens]) for start in starts)

    def _count_missing(self, examples: Sequence[Example]) -> Counter[str]:
        starts = np.cumsum([0, *(column.width for column in self.input_columns[:-1])])
        counts = np.zeros(len(starts), int)
        for inputs, _ in self.tensor_batches(examples):
            counts += np.isnan(inputs.cpu().numpy()[:, starts]).sum(0)
        return +Counter(dict(zip(self.inputs, counts.tolist(), strict=True)))

    def _predictions(self, net: Any, examples: Sequence[Example]) -> Predictions:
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
        found = self._predictions(net, examples)
        loss = float(found.losses.mean())
        if self.class_names:
            return classification_report(loss, found.predicted, found.actual, self.class_names, self.positive)
        metrics = regression_metrics(found.predicted, found.actual)
        # "error" is the name of the MAE in version 0.3.0.
        return {"examples": len(examples), "metrics": {"loss": loss, **metrics, "error": metrics["mae"]}}


# The name up to version 0.4.0.
Table = Tabular
