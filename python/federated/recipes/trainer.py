"""Implements the options, the split and the training loop that all recipes share."""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Self

import torch

from .._bases import device, precision
from .._bases.loading import device_memory, load_for_training
from .._bases.shared import shared
from .._compute.memory import transformer_of
from .._compute.precision import autocast
from .._island.task import Task
from .._read import Question, Sheet, read
from .._read.parsing.numbers import is_missing
from .._read.sheet import GROUP, NO_GROUP
from .._read.split import Examples, split
from .._util.progress import progress
from .._workload.migrate import migrated_options
from .._workload.training import TrainingSpec
from ..errors import FederatedError
from .clipping import Descent, clipped_sum, trainable
from .computation import Computation
from .context import SiteContext
from .loop import mean_loss, train_round
from .memory import fit, make_room
from .persons import person_key
from .placement import Placement
from .protocol import RecipeProtocol, copy_of


class RecipeTrainer(RecipeProtocol):
    """Implements the protocol, except `build`, `examples`, `show` and `example_losses`."""

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        """Return the options of a new workload as the coordinator stores them."""
        return dict(options)

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.training, self.spec = training, TrainingSpec.parse(training)
        if reason := self.spec.closed_reason:
            raise FederatedError(reason)
        if absent := self.spec.descriptor.absent_options:
            vars(self)["options"] = {name: value for name, value in self.options.items() if name not in absent}
        given = migrated_options(self.spec.options, self.options)
        unknown = sorted(set(given) - set(self.options))
        lacking = sorted(name for name, value in self.options.items() if value is None and name not in given)
        if unknown or lacking:
            problem = f'has no option "{unknown[0]}"' if unknown else f'needs the option "{lacking[0]}"'
            raise FederatedError(
                f'recipe "{training["recipe"]}" {problem}; valid options: {", ".join(self.options) or "none"}'
            )
        for name, value in given.items():
            least = self.smallest.get(name, 1)
            if type(self.options[name]) is int and (type(value) is not int or value < least):
                raise FederatedError(f'option "{name}" is {value!r:.80}, but must be an integer of at least {least}')
            if name in ("load_in_4bit", "calibrate") and type(value) is not bool:
                raise FederatedError(f'option "{name}" is {value!r:.80}, but must be true or false')
            if name == "group" and self.options[name] == "" and not isinstance(value, str):
                raise FederatedError(f'option "group" is {value!r:.80}, but must be the name of a column')
        if self.needs_base and "base" not in training:
            raise FederatedError(f'recipe "{training["recipe"]}" needs a base model')
        self.given = {**self.options, **given}
        self.privacy = training.get("privacy")
        self.class_names = []
        # A GPU would wait for the host at each step of a small model.
        self.placement = Placement(training, device(prefers_cpu=self.is_built_in and "base" not in training))
        self.make_parts()
        self.bind_context(SiteContext())

    def make_parts(self) -> None:
        self.computation = Computation()

    def copied(self) -> Self:
        own = with_own_containers(self)
        own.computation = copy.copy(self.computation)
        return own

    def bind_context(self, context: SiteContext) -> None:
        self.site_context = context.with_requirements(self.spec)

    def with_privacy(self) -> Self:
        return copy_of(self, {"unit": self.spec.privacy_unit})

    @property
    def memory(self) -> int:
        """The bytes that the device has."""
        return device_memory()

    def build_model(self) -> torch.nn.Module:
        """Call `build()`. The product calls this method, which users do not override."""
        return self.build()

    def load_base(self, kind: Any, prefers_float32: bool = False, **options: Any) -> Any:
        """Load the base as a class of transformers, in the precision that suits the device, to put adapters on it."""
        in_4bit = self.given.get("load_in_4bit", False)
        prefers_float32 = prefers_float32 and not in_4bit
        dtype = precision(self.folder, prefers_float32)
        own = partial(self.load_weights, kind, prefers_float32, load_in_4bit=in_4bit, **options)
        # Quantized weights carry a state that a shared parameter would lose.
        return own() if in_4bit else shared((kind, self.folder, dtype, repr(options.get("config"))), own)

    def load_weights(self, kind: Any, prefers_float32: bool, **options: Any) -> Any:
        return load_for_training(kind, self.folder, prefers_float32, **options)

    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return self.read_rows(path, answers)

    @property
    def reads_own_files(self) -> bool:
        return type(self).read_data is not RecipeTrainer.read_data

    def read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        """Read a table. A recipe that overrides only this method still accepts the plain rows of a tenant."""
        return read(path, self.columns, answers)

    @property
    def micro_batch_tokens(self) -> int:
        # Only a GPU gains from many at once.
        share = self.site_context.micro_batch_share
        return int(share * min(512 if self.device == "cpu" else 4096, self.computation.budget.tokens))

    def prepare(self, net: Any, examples: Sequence[Any]) -> None:
        if transformer_of(net) is not None:
            with progress("fitting the model into memory"):
                self.computation.try_packing(net)
                fit(self, net, examples)

    def make_room(self, net: Any) -> bool:
        return make_room(self, net)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        return torch.optim.AdamW(
            (parameter for parameter in net.parameters() if parameter.requires_grad), learning_rate
        )

    def make_private_optimizer(self, net: Any, learning_rate: float) -> torch.optim.Optimizer:
        """Return a new optimizer for one round of DP-SGD. It must not depend on the data."""
        return torch.optim.Adam((parameter for parameter in net.parameters() if parameter.requires_grad), learning_rate)

    def descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        clip_norm, replay = mechanism["clip_norm"], self.computation.begin_replays(net, is_isolated=True)
        summed = partial(clipped_sum, self, net, clip_norm=clip_norm, is_rowwise=self.is_rowwise, replay=replay)
        return Descent(trainable(net), self.make_private_optimizer(net, mechanism["learning_rate"]), summed)

    def train(self, net: Any, task: Task) -> None:
        self.prepare(net, task.data.trained)
        task.log(loss=train_round(self, net, task))

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        return {"loss": mean_loss(self, net, task.data.held_out)}

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        metrics = self.evaluate(net, task)
        if not self.has_example_losses:
            # With its own training and evaluation, only the recipe knows which examples it uses.
            return metrics
        loss = {} if "loss" in metrics else RecipeTrainer.evaluate(self, net, task)
        return {**loss, "num_examples": len(task.data.held_out), **metrics}

    def hold_out(self, sheet: Sheet, examples: Mapping[int, Any], left_out: Mapping[int, str]) -> Examples:
        left_out = dict(sorted({**{row.line: reason for row, reason in sheet.rejected}, **left_out}.items()))
        column = self.group_column(sheet)
        if column is not None and self.protects_persons:
            # Such rows could belong to anybody.
            unknown = {line for line, row in sheet.rows if line in examples and is_missing(row.get(column))}
            left_out = dict(sorted({**left_out, **dict.fromkeys(unknown, f"{column} is missing")}.items()))
            examples = {line: example for line, example in examples.items() if line not in unknown}
        # Without a salt, the stored split of a first revision hashes the examples themselves, and has no keys.
        if column is None and self.split_salt is None and self.recipe_revision == 1 and not self.spec.privacy:
            return split(examples.values(), left_out, is_independent=self.privacy is not None, lines=list(examples))
        keys = dict(zip(examples, self.split_keys(examples.values()), strict=True))
        if column is not None:
            groups = {line: row.get(column) for line, row in sheet.rows if line in keys}
            if self.privacy:
                # Repetitions are numbered, and a row of a group must not renumber the equal rows that have none.
                alone = [line for line, cell in groups.items() if is_missing(cell)]
                keys.update(zip(alone, self.split_keys(examples[line] for line in alone), strict=True))
            keys.update({line: person_key(cell) for line, cell in groups.items() if not is_missing(cell)})
            people = len({keys[line] for line, cell in groups.items() if not is_missing(cell)})
            sheet.notes.append(group_note(self, column, people, sum(map(is_missing, groups.values()))))
        salted = [(self.split_salt, key) for key in keys.values()]
        return split(examples.values(), left_out, salted, is_independent=self.privacy is not None, lines=list(examples))

    def group_column(self, sheet: Sheet) -> str | None:
        name = self.given.get("group")
        if self.protects_persons:
            return sheet.need(GROUP, f"each person's ID ({name}), which the privacy guarantee needs", name or GROUP)
        if sheet.answers.get(GROUP) == NO_GROUP:
            sheet.found[GROUP] = ""
            return None
        if GROUP in sheet.answers:
            return sheet.find(GROUP)
        if name and sheet.find(GROUP, name) is None:
            question = sheet.which_column(GROUP, f"the group ({name})")
            text = f'{question.text} Choose "{NO_GROUP}" if no person has several rows.'
            raise Question(GROUP, text, [*question.choices, NO_GROUP])
        return sheet.found[GROUP] if name else None

    def autocast(self) -> torch.autocast:
        return autocast(self.device)


def with_own_containers[T](original: T) -> T:
    """Return a copy with its own dicts, lists and sets. It shares all other objects, such as a tokenizer."""
    own = copy.copy(original)
    vars(own).update(
        {name: copy.copy(value) for name, value in vars(own).items() if isinstance(value, (dict, list, set))}
    )
    return own


def group_note(recipe: RecipeTrainer, column: str, groups: int, ungrouped_rows: int) -> str:
    ungrouped = f" Rows without a group, each treated as its own group: {ungrouped_rows:,}."
    return f"Groups by {column}: {groups:,}.{'' if recipe.protects_persons else ungrouped}"
