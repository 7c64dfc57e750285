"""Trains a recipe for a few steps, to measure how long a round takes here and what would leave this machine."""

from __future__ import annotations

import math
import resource
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from ..._bases.loading import device_name
from ..._bases.memory import recording_peak, resident_memory
from ..._bases.widening import storage_type
from ..._compute.memory import has_checkpointing, transformer_of
from ..._island.models import Model
from ..._island.models.adapters import module_model
from ..._island.task import BaseTask
from ..._island.task_state import TaskState
from ..._read.split import ExampleArray
from ..._util.notes import briefly
from ..._util.progress import progress
from ..._util.text import duration
from ...recipes import Examples
from ...recipes.loop import micro_batches
from ...recipes.memory import build
from ...recipes.protocol import ExactFit, RecipeProtocol, scaled_config
from ..gate import Gate, can_score
from ..settings import Settings
from .forms import detail
from .phases import memory_notes
from .timing import MAX_GPU_BATCHES, time_gpu_pass, timed, typical_batch

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

# The coordinator's defaults, for keys that neither the recipe nor the workload sets.
DEFAULTS: dict[str, Any] = {"local_epochs": 1, "learning_rate": 0.01, "batch_size": 32, "round_timeout": 3600}
# The steps that are timed if one alone is too short to measure.
QUICK_STEPS = 40
# The held-out examples that are timed: with a base model, and without one. The metrics have a fixed cost too.
EVALUATED, QUICKLY_EVALUATED = 4, 2000


@dataclass
class DryRunTask(BaseTask):
    """The part of a `Task` that a recipe needs."""

    data: Examples
    config: dict[str, Any]
    round: int = 0
    total_rounds: int = 0
    logged: dict[str, float] = field(default_factory=dict)
    progress_label: str = "timing a step"

    def __post_init__(self) -> None:
        self._state = TaskState(stays_at_site=True, progress_label=self.progress_label)

    def __getattr__(self, name: str) -> Any:
        try:
            return self.__dict__["config"][name]
        except KeyError:
            raise AttributeError(name) from None

    def log(self, **metrics: Any) -> None:
        self.logged.update(metrics)

    def proximal(self, net: Any = None) -> float:
        return 0.0


@dataclass
class DryRun:
    """The seconds and the peak memory of a round, and the tensors and metrics that would be sent."""

    seconds: float
    memory: int
    tensors: dict[str, tuple[int, ...]]
    metrics: list[str]
    # The extra time of a process's first round, which loads the model and may compute embeddings.
    first_seconds: float = 0.0
    # They name the device, and warn of a round that would take too long.
    notes: list[str] = field(default_factory=list)
    # The seconds of a session's round if it trains only a correction. The site's own training still takes `seconds`.
    correction_seconds: float | None = None
    # The seconds in which two versions answer one held-out row of a declared task.
    seconds_a_test_row: float = 0.0

    @property
    def size(self) -> int:
        """The size of an update in bytes, as float32."""
        return 4 * sum(map(math.prod, self.tensors.values()))


def dry_run(
    recipe: RecipeProtocol,
    data: Examples,
    net: Any = None,
    examples: int | None = None,
    settings: Settings | None = None,
) -> DryRun:
    """Train `net`, by default a new model. The times are for this number of `examples`, by default that of `data`."""
    config = {**DEFAULTS, **recipe.config, **recipe.training.get("config", {})}
    config = scaled_config(recipe, config, examples or len(data))
    if recipe.privacy:
        config["local_epochs"] = recipe.privacy["sampling_rate"] * recipe.privacy["steps"]
    elif steps := config.pop("local_steps", None):
        config["local_epochs"] = steps * min(1, config["batch_size"] / (examples or len(data)))
    peaks: dict[str, int] = {}
    idle = resident_memory() - (0 if net is None else sum(one.nbytes for one in net.parameters() if one.is_cpu))
    start, growth = time.monotonic(), (examples or len(data)) / len(data)
    with recording_peak(recipe.device, peaks, "loading"):
        model = module_model(build(recipe) if net is None else net)
    loading = time.monotonic() - start
    model.begin_training()
    with recording_peak(recipe.device, peaks, "training"):
        task, first_seconds, seconds = time_round(recipe, model.target, data, config, growth)
    correction_seconds, cache_bytes = None, 0.0
    if recipe.privacy and recipe.spec.correction_tokens:
        timing = time_correction(recipe, model.target, task, examples or len(data))
        first_seconds, correction_seconds, cache_bytes = timing
    with recording_peak(recipe.device, peaks, "evaluating"):
        evaluated = model.measure(recipe.session_metrics, task)
        embedding, evaluating = time_evaluation(recipe, model, data, config)
    first_seconds, seconds = loading + first_seconds + growth * embedding, seconds + growth * evaluating
    tensors = model.tensors()
    sent = {name: tuple(tensors[name].shape) for name in sorted(model.travels())}
    notes = [device_note(model.target, recipe.device)]
    notes += timing_notes(correction_seconds or seconds, first_seconds, config["round_timeout"], settings)
    memory = peak_ram() + int(cache_bytes) if recipe.device == "cpu" else max(peaks.values())
    result = DryRun(seconds, memory, sent, sorted({*task.logged, *evaluated}), first_seconds, notes, correction_seconds)
    if settings and "base" in recipe.training:
        result.notes += memory_notes(recipe, settings, peaks, result.size, idle)
    if settings and can_score(settings) and not recipe.privacy and len(data.held_out):
        from ..conversation_test import site_test

        # Rows that are too few for a score are timed too, because the file may grow without a new consent.
        if (test := site_test(settings, cast("ChatTrainer", recipe), data)).rows:
            result.seconds_a_test_row = model.measure(test.forecast) / len(test.rows)
    return result


def time_round(
    recipe: RecipeProtocol, net: Any, data: Examples, config: dict[str, Any], growth: float
) -> tuple[Any, float, float]:
    """Train a few steps. Return the last task, the extra seconds of a first round, and the seconds of any round.

    The times are for `growth` times as many examples.
    """
    one_epoch = {**config, "local_epochs": 1}
    with progress("trying the base model"):
        first_seconds = timed(recipe.computation.try_packing, net)
    # The longest examples and answers need the most memory. The first step also loads what the later ones need.
    longest = next(micro_batches(recipe, data.trained))[: config["batch_size"]]
    if (
        recipe.computation.logit_bytes(net)
        and (wordiest := max(data.trained, key=recipe.example_weight)) not in longest
    ):
        longest = [*longest, wordiest]
    if recipe.is_built_in:
        first_seconds += timed(recipe.prepare, net, longest)
    # The held-out rows can all be waiting, and the screen must still name the metrics.
    evaluated = (data.held_out if len(data.held_out) or not data.waiting or isinstance(recipe, ExactFit) else longest)[
        :2
    ]
    task: Any = DryRunTask(Examples(longest, evaluated, {}), one_epoch)
    recipe.train(net, task)
    reference = growth * min(1, config["local_epochs"]) * time_preparation(recipe, net, data.trained, one_epoch)
    size = config["batch_size"] * (QUICK_STEPS if isinstance(data.trained, ExampleArray) else 1)
    sample, scale = typical_batch(recipe, data.trained, size)
    if recipe.privacy and not recipe.is_rowwise:
        one_epoch["batch_size"] = 1
    task.data, examples = Examples(sample, evaluated, {}), growth * len(data)
    first_seconds += growth * scale * timed(recipe.prepare, net, sample)
    # A head on frozen embeddings takes the same time for a text of any length.
    scale = examples / len(sample) if recipe.is_rowwise else growth * scale
    if recipe.computation.has_graphs(net):
        found = time_gpu_pass(recipe, partial(train_epoch, recipe, net, one_epoch), data.trained, size)
        first_seconds += found.first
        seconds = found.fixed + growth * found.epoch * config["local_epochs"]
    else:
        seconds = scale * timed(recipe.train, net, task) * config["local_epochs"]
    if not recipe.site_context.masks:
        return task, first_seconds, seconds
    from ..guard import time_check

    base, check = time_check(cast("ChatTrainer", recipe), net, data.trained, examples * min(1, config["local_epochs"]))
    # The base scores each string and each row once. A short round has new ones each time.
    base += reference
    if config["local_epochs"] < 1:
        return task, first_seconds, seconds + base + check
    return task, first_seconds + base, seconds + check


def time_preparation(recipe: RecipeProtocol, net: Any, examples: Sequence[Any], config: dict[str, Any]) -> float:
    """Return the seconds in which the base judges the words of these examples for redaction."""
    if not recipe.site_context.redacts or "base" not in recipe.training or recipe.privacy:
        return 0.0
    # On a CPU this is the batch whose step is timed next, and that step must not include this work.
    size = config["batch_size"] * (MAX_GPU_BATCHES if recipe.device == "cuda" else 1)
    sample, scale = typical_batch(recipe, examples, size)
    return scale * timed(recipe.prepare_steps, net, DryRunTask(Examples(sample, [], {}), config))


def train_epoch(recipe: RecipeProtocol, net: Any, config: dict[str, Any], examples: Sequence[Any]) -> None:
    task: Any = DryRunTask(Examples(examples, [], {}), config)
    recipe.train(net, task)


def time_evaluation(
    recipe: RecipeProtocol, model: Model, data: Examples, config: dict[str, Any]
) -> tuple[float, float]:
    """Return the extra seconds of the first evaluation, and those of any. Rounds with record-level noise have none."""
    if recipe.privacy or not recipe.has_example_losses or not len(data.held_out):
        return 0.0, 0.0

    def evaluate(examples: Sequence[Any]) -> None:
        model.measure(recipe.session_metrics, DryRunTask(Examples(data.trained, examples, {}), config))

    if recipe.computation.has_graphs(model.target):
        found = time_gpu_pass(recipe, evaluate, data.held_out, EVALUATED)
        return found.first, found.fixed + found.epoch
    size = QUICKLY_EVALUATED if recipe.is_built_in and "base" not in recipe.training else EVALUATED
    sample, scale = typical_batch(recipe, data.held_out, size, pass_size=len(data.held_out))
    seconds = scale * timed(evaluate, sample)
    # A frozen encoder sees each example once, and its head takes almost no time.
    return (seconds, 0.0) if recipe.is_rowwise and "base" in recipe.training else (0.0, seconds)


def time_correction(recipe: Any, net: Any, task: Any, examples: int) -> tuple[float, float, float]:
    """Return the extra seconds of a first round of the correction, those of any round, and the bytes of its cache."""
    sample, terms = task.data.trained, recipe.privacy
    clipped_sum = recipe.descent(net, task, {**terms, "noise_multiplier": 1}).clipped_sum
    # A redacted row with an identifier is new in each step, so it takes as long the second time.
    first, second = (timed(clipped_sum, [[one] for one in recipe.redrawn(sample)]) for _ in range(2))
    cache_bytes, share = recipe.cache_size(net, sample, examples)
    scale, saved = examples / len(sample), share * max(0, first - second)
    return scale * saved, scale * (first - saved) * terms["sampling_rate"] * terms["steps"], cache_bytes


def peak_ram() -> int:
    # Linux reports KiB, and macOS bytes.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def device_note(net: Any, device: str) -> str:
    base = transformer_of(net)
    if base is None:
        return detail(f"Training runs on {device_name(device)}.")
    precision = (
        "4 bits" if getattr(base, "is_loaded_in_4bit", False) else str(storage_type(base)).removeprefix("torch.")
    )
    checkpointing = " and gradient checkpointing" if has_checkpointing(base) else ""
    return briefly(f"Training runs on {device_name(device)}, with the base model in {precision}{checkpointing}.")


def timing_notes(seconds: float, first_seconds: float, timeout: float, settings: Settings | None) -> Iterator[str]:
    if seconds + first_seconds > timeout:
        # The coordinator can only choose a deadline from the times that it learns.
        auto = "auto_settings or " if settings is None or Gate(settings, is_proposal=True).reports_times else ""
        yield (
            f"Warning: a round takes {duration(seconds + first_seconds)} here, but round_timeout is"
            f" {timeout:,g} seconds, so this site's update would be late. Use a faster machine, or ask the"
            f" workload's owner for {auto}a higher round_timeout, or fewer local_epochs or local_steps."
        )
