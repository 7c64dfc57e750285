"""The base class of recipes, with the options, the split and the training loop that they share."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, ClassVar

import torch

from .._bases import device, fetch, precision
from .._bases.loading import device_memory, load_for_training
from .._bases.shared import shared
from .._compute.memory import MemoryBudget, transformer_of
from .._compute.precision import autocast
from .._island.task import Task
from .._read import Question, Sheet, read
from .._read.parsing.numbers import is_missing
from .._read.sheet import GROUP, NO_GROUP
from .._read.split import Examples, split
from .._util.progress import progress
from .._workload.training import TrainingSpec
from ..errors import FederatedError
from .clipping import Descent, clipped_sum, trainable
from .context import SiteContext
from .loop import mean_loss, steps, train_round
from .memory import fit, make_room
from .persons import person_key
from .protocol import RecipeProtocol, Statistic

__all__ = ["Examples", "Recipe", "Statistic", "steps"]


def renamed(given: Mapping[str, Any], known: Collection[str]) -> dict[str, Any]:
    """Return the options under the names that a recipe has for them: "longest" and "max_length" are synonyms."""
    if given.keys() >= {"longest", "max_length"} and not {"longest", "max_length"} <= set(known):
        raise FederatedError('the option "longest" is an alias of "max_length"; give only max_length')
    other = {"longest": "max_length", "max_length": "longest"}
    return {other[name] if name not in known and other.get(name) in known else name: given[name] for name in given}


class Recipe(RecipeProtocol):
    """A trainer for data as people have them."""

    # Names of columns by which a header is known.
    columns: Sequence[str] = ()
    # With their defaults; None has to be given.
    options: ClassVar[Mapping[str, Any]] = {}
    # Of whole numbers that may be less than 1.
    smallest: ClassVar[Mapping[str, int]] = {}
    # The config of sessions that say nothing else.
    config: ClassVar[Mapping[str, Any]] = {}
    needs_base: ClassVar[bool] = True
    # Rises when the tensors or the encoding change. Workloads record it, and keep the revision that they began with.
    recipe_revision: ClassVar[int] = 1
    max_grad_norm = 1.0
    # Whether the learning rate falls to zero within each round.
    anneals = False
    # For DP-SGD: Adam's learning rate, and the norm to which each unit's gradient is clipped.
    private_training: ClassVar[Mapping[str, float]] = {"learning_rate": 0.002, "clip_norm": 1.0}
    # Defaults of options that differ in a workload with record-level privacy.
    private_options: ClassVar[Mapping[str, Any]] = {}
    _site_context = SiteContext()
    _memory_budget = MemoryBudget()

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        """The options of a new workload as the coordinator stores them."""
        return renamed(options, cls.options)

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.training = training
        if reason := self._spec.closed_reason:
            raise FederatedError(reason)
        if absent := self._spec.descriptor.absent_options:
            vars(self)["options"] = {name: value for name, value in self.options.items() if name not in absent}
        given = renamed(training.get("options", {}), self.options)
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
        # The terms of record-level privacy, or None. A session can turn it on, so only `_spec` may shape the model.
        self.privacy: Mapping[str, Any] | None = training.get("privacy")
        # A classifier sets the names of its classes.
        self.class_names: list[str] = []
        # A GPU would wait for the host at each step of a small model.
        self.device = device(prefers_cpu=self.is_built_in and "base" not in training)
        self._bind_context(self._site_context)

    @property
    def device(self) -> str:
        """The device of the model. It changes to "cpu" if a GPU that was chosen automatically is too small."""
        return str(self._placement.device)

    @device.setter
    def device(self, kind: str) -> None:
        # The copies of a recipe share this object, as they share the model.
        self._placement: SimpleNamespace = getattr(self, "_placement", SimpleNamespace())
        self._placement.device = kind

    def _bind_context(self, context: SiteContext) -> None:
        self._site_context = context.with_requirements(self._spec)

    @property
    def split_salt(self) -> str | None:
        """Makes each site hold out other examples. None if the site has stored no salt."""
        return self._site_context.split_salt

    @split_salt.setter
    def split_salt(self, salt: str | None) -> None:
        self._site_context = replace(self._site_context, split_salt=salt)

    @property
    def cache_file(self) -> Path | None:
        """Keeps what the recipe has computed from the data. Its folder exists once the site has joined."""
        return self._site_context.cache_file

    @cache_file.setter
    def cache_file(self, file: Path | None) -> None:
        self._site_context = replace(self._site_context, cache_file=file)

    @cached_property
    def _spec(self) -> TrainingSpec:
        return TrainingSpec.parse(self.training)

    def _with_privacy(self) -> Recipe:
        return copy_of(self, {"unit": self._spec.privacy_unit})

    @property
    def protects_persons(self) -> bool:
        return bool(self.privacy and self.privacy["unit"] == "person")

    @property
    def memory(self) -> int:
        """Bytes that the device has."""
        return device_memory()

    @cached_property
    def folder(self) -> Path:
        """The files of the base, the same as everywhere."""
        return fetch(self.training["base"])

    def load_base(self, kind: Any, prefers_float32: bool = False, **options: Any) -> Any:
        """The base as a class of transformers, in the precision that suits the device, for adapters on top of it."""
        in_4bit = self.given.get("load_in_4bit", False)
        prefers_float32 = prefers_float32 and not in_4bit
        dtype = precision(self.folder, prefers_float32)
        own = partial(self._load_weights, kind, prefers_float32, load_in_4bit=in_4bit, **options)
        # Quantized weights carry a state that a shared parameter would lose.
        return own() if in_4bit else shared((kind, self.folder, dtype, repr(options.get("config"))), own)

    def _load_weights(self, kind: Any, prefers_float32: bool, **options: Any) -> Any:
        return load_for_training(kind, self.folder, prefers_float32, **options)

    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return self._read_rows(path, answers)

    def _read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        """Read a table. A recipe that overrides only this method still accepts the plain rows of a tenant."""
        return read(path, self.columns, answers)

    @property
    def micro_batch_tokens(self) -> int:
        """The most tokens of a micro-batch, padding included. Only a GPU gains from many at once."""
        share = self._site_context.micro_batch_share
        return int(share * min(512 if self.device == "cpu" else 4096, self._memory_budget.tokens))

    def prepare(self, net: Any, examples: Sequence[Any]) -> None:
        if transformer_of(net) is not None:
            with progress("fitting the model into memory"):
                self._try_packing(net)
                fit(self, net, examples)

    def _make_room(self, net: Any) -> bool:
        """Reduce what a single example needs on the device, and return whether that was possible."""
        return make_room(self, net)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        return torch.optim.AdamW(
            (parameter for parameter in net.parameters() if parameter.requires_grad), learning_rate
        )

    def make_private_optimizer(self, net: Any, learning_rate: float) -> torch.optim.Optimizer:
        """A new optimizer for one round of DP-SGD. It must not depend on the data."""
        return torch.optim.Adam((parameter for parameter in net.parameters() if parameter.requires_grad), learning_rate)

    def _descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        clip_norm, replay = mechanism["clip_norm"], self._begin_replays(net, is_isolated=True)
        summed = partial(clipped_sum, self, net, clip_norm=clip_norm, is_rowwise=self.is_rowwise, replay=replay)
        return Descent(trainable(net), self.make_private_optimizer(net, mechanism["learning_rate"]), summed)

    def train(self, net: Any, task: Task) -> None:
        self.prepare(net, task.data.trained)
        task.log(loss=train_round(self, net, task))

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        return {"loss": mean_loss(self, net, task.data.held_out)}

    @property
    def _has_sums(self) -> bool:
        return self._has_predictions and not self.privacy

    @property
    def has_example_losses(self) -> bool:
        return type(self).example_losses is not Recipe.example_losses

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        metrics = self.evaluate(net, task)
        if not self.has_example_losses:
            # With its own training and evaluation, only the recipe knows which examples it uses.
            return metrics
        loss = {} if "loss" in metrics else Recipe.evaluate(self, net, task)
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
        if column is None and self.split_salt is None and self.recipe_revision == 1 and not self._spec.privacy:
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

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        """Examples with equal keys stay on one side of the split. By default these are duplicates."""
        return examples

    def group_column(self, sheet: Sheet) -> str | None:
        """The site's choice, or else the workload's option `group`."""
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
        """bf16 where the machine is quick with it."""
        return autocast(self.device)


def copy_of(recipe: Recipe, privacy: Mapping[str, Any] | None = None) -> Recipe:
    """Return a copy with its own caches, which shares the loaded objects, such as the tokenizer."""
    own = copy.copy(recipe)
    vars(own).update(
        {name: copy.copy(value) for name, value in vars(own).items() if isinstance(value, (dict, list, set))}
    )
    own.privacy = privacy or own.privacy
    own._bind_context(own._site_context)
    return own


def group_note(recipe: Recipe, column: str, groups: int, ungrouped_rows: int) -> str:
    ungrouped = f" Rows without a group, each treated as its own group: {ungrouped_rows:,}."
    return f"Groups by {column}: {groups:,}.{'' if recipe.protects_persons else ungrouped}"
