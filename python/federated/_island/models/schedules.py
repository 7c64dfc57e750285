"""Stretches a Trainer's learning rate schedule over a session, although each call of train() starts over."""

from __future__ import annotations

import copy
import inspect
import math
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import torch
from transformers import SchedulerType

from ..task import Task, state_of
from .model import overridden
from .rates import DEFAULT_RATE, scheduled_rate

# The keys of a parameter group that PyTorch's schedulers change.
SCHEDULED_KEYS = ("lr", "momentum", "betas")
# A model learns next to nothing below this share of the peak rate.
NEGLIGIBLE_SHARE = 1e-3


@contextmanager
def continued_schedule(trainer: Any, task: Task) -> Iterator[None]:
    """Start the Trainer's scheduler at this round's first step of the session, unless it is sized for one round."""
    create_own = trainer.create_scheduler

    def create_scheduler(num_training_steps: int, *arguments: Any, **options: Any) -> Any:
        total = num_training_steps * task.total_rounds

        def plan(length: int, steps: int) -> list[float]:
            return planned_rates(trainer, create_own, length, steps)

        if trainer.lr_scheduler is None and not spans_session(plan, num_training_steps, total):
            create_own(num_training_steps, *arguments, **options)
            return trainer.lr_scheduler
        if trainer.lr_scheduler is None and (warmup := trainer.args.get_warmup_steps(total)) >= total:
            warnings.warn(
                f"the Trainer's warm-up of {warmup} steps does not end within the session's {total} steps;"
                " lower warmup_steps",
                stacklevel=2,
            )
        create_own(total, *arguments, **options)
        # A comparison's baseline trains for extra rounds. They start the schedule again, as the tuning rounds do.
        advance(trainer.lr_scheduler, (task.round - 1) % task.total_rounds * num_training_steps)
        return trainer.lr_scheduler

    with (
        overridden(trainer.args, **session_arguments(trainer, task)),
        overridden(trainer, create_scheduler=create_scheduler),
        rewinding(trainer),
    ):
        yield


def spans_session(plan: Callable[[int, int], list[float]], round_steps: int, total: int) -> bool:
    """Return whether a schedule suits the whole session. `plan(length, steps)` creates it and lists its first rates."""
    rates = plan(total, total)
    if not any(rates[total - round_steps :]):
        return False
    if rates != plan(2 * total, total):
        return True
    # This schedule ignores the session's length. A restart would cut off a warm-up or a decay that is still under way.
    first_round = rates[: round_steps + 1]
    if first_round == sorted(first_round):
        return True
    peak = max(first_round)
    if max(rates[total // 2 :]) < NEGLIGIBLE_SHARE * peak:
        return False
    # Look beyond the session, because a short one may end before the next drop of a stepwise decay.
    lowest_later = min((plan(total, 2 * total) or rates)[round_steps:], default=peak)
    lowest_so_far = min(first_round[first_round.index(peak) :])
    return lowest_later < lowest_so_far and not math.isclose(lowest_later, lowest_so_far)


def planned_rates(trainer: Any, create: Callable[..., Any], length: int, steps: int) -> list[float]:
    """Return the rates of a new scheduler on a dummy optimizer, or none if it cannot take so many steps."""
    groups = [{**group, "params": [torch.zeros(1)]} for group in trainer.optimizer.param_groups]
    optimizer, rates = torch.optim.AdamW(copy.deepcopy(groups)), []
    options = {"optimizer": optimizer} if "optimizer" in inspect.signature(create).parameters else {}
    with overridden(trainer, optimizer=optimizer, lr_scheduler=None), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        try:
            create(length, **options)
            for _ in range(steps):
                rates.append(max(float(group["lr"]) for group in optimizer.param_groups))
                trainer.lr_scheduler.step()
        except ArithmeticError, LookupError, TypeError, ValueError:
            # OneCycleLR refuses to step beyond its end, and ReduceLROnPlateau needs a metric.
            return []
    return rates


def session_arguments(trainer: Any, task: Task) -> dict[str, Any]:
    """Return the TrainingArguments that the session replaces, so that no rate warms up or decays twice."""
    if trainer.optimizer is not None or trainer.optimizer_cls_and_kwargs is not None:
        return {}
    default = scheduled_rate(DEFAULT_RATE, task.config, task.round, task.total_rounds)
    is_default = math.isclose(task.learning_rate, default)
    # Scale instead of replacing, so that the Trainer's own rate also follows the session's schedule.
    scale = trainer.args.learning_rate / DEFAULT_RATE if is_default else 1
    arguments = {"learning_rate": task.learning_rate * scale}
    if task.config.get("warmup_rounds"):
        arguments["warmup_steps"] = 0
    if "learning_rate_schedule" in task.config and trainer.args.lr_scheduler_type != SchedulerType.CONSTANT:
        arguments.update(lr_scheduler_type=SchedulerType.CONSTANT_WITH_WARMUP, lr_scheduler_kwargs={})
    state = state_of(task)
    if state.has_term and state.is_scaffold and trainer.args.optim == "sgd":
        # The coordinator and fed both assume one rate for all steps when they derive gradients from the update.
        arguments.update(lr_scheduler_type=SchedulerType.CONSTANT, lr_scheduler_kwargs={}, warmup_steps=0)
    return arguments


def follows_steps(scheduler: Any) -> bool:
    """Return whether the rate depends on the step, and not on a metric as with ReduceLROnPlateau."""
    return "metrics" not in inspect.signature(scheduler.step).parameters


def advance(scheduler: Any, steps: int) -> None:
    if follows_steps(scheduler):
        with warnings.catch_warnings():
            # PyTorch expects an optimizer step before the scheduler's first.
            warnings.filterwarnings("ignore", message=r".*`optimizer\.step\(\)`")
            for _ in range(steps):
                scheduler.step()


@contextmanager
def rewinding(trainer: Any) -> Iterator[None]:
    """Afterwards, drop an optimizer and a scheduler that the Trainer has created, and rewind the user's own."""
    optimizer, scheduler = trainer.optimizer, trainer.lr_scheduler
    with overridden(trainer, optimizer=optimizer, lr_scheduler=None if optimizer is None else scheduler):
        if optimizer is None or (scheduler is not None and not follows_steps(scheduler)):
            yield
            return
        groups = [{key: group[key] for key in SCHEDULED_KEYS if key in group} for group in optimizer.param_groups]
        groups, state = copy.deepcopy((groups, None if scheduler is None else scheduler.state_dict()))
        try:
            yield
        finally:
            if scheduler is not None:
                scheduler.load_state_dict(state)
            for group, saved in zip(optimizer.param_groups, groups, strict=False):
                group.update(saved)
