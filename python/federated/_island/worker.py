"""Does an Island's tasks with the functions of a user."""

from __future__ import annotations

import errno
import hashlib
import inspect
import json
import os
import random
import sys
import tempfile
import traceback
import warnings
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import load_file, save_file

from .._util.progress import erase_bar
from .._util.text import print_wrapped
from .._util.values import count, is_a, is_number, need_function, whole
from ..errors import ModelError
from .conversation import TAKEN_BACK, Cancelled, Conversation
from .models.model import Arrays, Model, some
from .task import Task, numbers
from .task_state import Assignment

type Train = Callable[[Any, Task], Any]
type Evaluate = Callable[..., Any]


def say(text: str) -> None:
    """To whoever watches: a terminal, a log file, the cell of a notebook."""
    erase_bar()
    print_wrapped(text, file=sys.stderr, flush=True)


def takes_task(function: Callable[..., Any]) -> bool:
    """Whether a function wants the task beside the model."""
    try:
        inspect.signature(function).bind(None, None)
    except TypeError, ValueError:
        return False
    return True


def with_count(evaluate: Evaluate | None) -> Evaluate | None:
    """A recipe reports the number of its held-out examples, also when its `evaluate` is passed to an Island."""
    owner: Any = getattr(evaluate, "__self__", None)
    if is_a(owner, "federated.recipes.protocol", "RecipeProtocol") and evaluate == owner.evaluate:
        counting: Evaluate = owner.session_metrics
        return counting
    return evaluate


def is_full_disk(error: Exception) -> bool:
    """Recognize a full disk by its message, because safetensors raises no OSError."""
    return any(os.strerror(number) in str(error) for number in (errno.ENOSPC, errno.EDQUOT))


class Declined(Exception):
    """Declines a task. The argument names one of the fixed reasons in client/trainer/worker.c."""


class Worker:
    """Does the tasks that fed brings, with the functions of a user."""

    def __init__(
        self,
        host_id: str,
        model: Model,
        train: Train,
        evaluate: Evaluate | None,
        data: Any,
        name: str = "samples",
    ) -> None:
        need_function(train, "train", ("net", "task"))
        if evaluate is not None:
            need_function(evaluate, "evaluate", ("net",), ("net", "task"))
        self.host_id = host_id
        self.model = model
        self.train = train
        self.evaluate = with_count(evaluate)
        self.data = data
        self.samples = count(data, name) if is_number(data) else model.samples or count(data, name)
        # Identifies the rows of the next task for fed, which otherwise assumes that they never change.
        self.rows_digest: str | None = None
        self.has_worked = False
        # Whether the Island stays if its first task fails on a full disk, so that the task can be offered again.
        self.outlasts_full_disk = False
        self.turn: AbstractContextManager[Any] = nullcontext()
        # Gets the workload's file, of a version or of the current one.
        self.fetch: Callable[[Path, int | None], None] | None = None
        self.completed = ""
        self.prints_metrics = True

    def serve(self, conversation: Conversation) -> None:
        serve_tasks(conversation, lambda _: self)

    def report(self, task: Task, metrics: Mapping[str, float]) -> None:
        if not self.prints_metrics:
            return
        words = " ".join(f"{name}={value:.4g}" for name, value in metrics.items())
        say(f"{self.host_id} round {task.round}/{task.total_rounds}: {words}")

    def is_fatal(self, error: Exception) -> bool:
        """Return whether a task's error ends the Island. One in the first task is likely to recur in every task."""
        if self.outlasts_full_disk and is_full_disk(error):
            return False
        return not self.has_worked or isinstance(error, ModelError)

    def last_words(self, error: Exception) -> None:
        """Before the server hears that the Island fails, and closes the session."""

    def prepare(self, task: Task) -> None:
        """Seed the global random generators, so that no round repeats another's draws, even after a restart."""
        random.seed(self.seed_for(task, random.randbytes(32)))
        seed = self.seed_for(task, np.random.bytes(32))
        np.random.seed(seed if seed < 2**32 else np.frombuffer(seed.to_bytes(32, "little"), np.uint32))
        if torch := sys.modules.get("torch"):
            entropy = f"{torch.initial_seed()} {torch.randint(2**62, (4,), device='cpu').tolist()}"
            torch.manual_seed(self.seed_for(task, entropy.encode()) % 2**63)

    def seed_for(self, task: Task, entropy: bytes) -> int:
        """Derive a generator's seed from its own state. The session's seed would let the coordinator predict noise."""
        return int.from_bytes(hashlib.sha256(entropy + str(task.round).encode()).digest(), "little")

    def do(self, files: Mapping[str, str]) -> None:
        """One task, from the files that it comes with to those that it asks for."""
        if TAKEN_BACK in files:
            raise Cancelled
        received = load_file(files["FED_MODEL"])
        self.complete(files, received)
        self.model.load(received)
        assignment = Assignment(files, self.model, received)
        task = Task(assignment, self.data, self.report)
        if self.model.rank is not None and task.config.get("aggregation") != "product_mean":
            raise ModelError(
                f"the local adapter's rank ({self.model.rank}) is lower than the workload's rank;"
                ' mixed ranks need a session with aggregation="product_mean"'
            )
        self.prepare(task)
        result: dict[str, Any] = {}
        if self.evaluate is not None and assignment.evaluates:
            result["evaluation"] = self.evaluation(self.evaluate, task)
        if task.trains:
            result["training"] = self.training(task, assignment)
            self.write_update(received, files["FED_UPDATE"])
        result |= assignment.attachments()
        if self.model.batch_size:
            result["batch_size"] = self.model.batch_size
        if self.rows_digest:
            result["rows_digest"] = self.rows_digest
        result["num_samples"] = self.model.used or self.samples
        Path(files["FED_RESULT"]).write_text(json.dumps(result | assignment.confirmed))

    def training(self, task: Task, assignment: Assignment) -> dict[str, float]:
        """Train the model in place, and return the round's metrics."""
        self.model.begin_training()
        self.model.rest(set(assignment.received) - set(task.active))
        with self.model.counting_steps() as steps:
            metrics = self.train(self.model.target, task)
        assignment.require_term()
        if assignment.is_scaffold:
            assignment.require_sgd(task.learning_rate)
        # Many training functions return the model itself.
        returned = {} if metrics is self.model.target else numbers(metrics, self.train)
        # FedNova and SCAFFOLD need the number of steps.
        counted = {"local_steps": len(steps)} if steps else {}
        if self.model.rank is not None:
            counted["lora_rank"] = self.model.rank
        return {**counted, **assignment.logged, **returned}

    def evaluation(self, evaluate: Evaluate, task: Task) -> dict[str, float]:
        given = [task] if takes_task(evaluate) else []
        metrics = numbers(self.model.measure(evaluate, *given), evaluate)
        if metrics.get("num_examples") == 0:
            # Metrics of no examples mean nothing.
            return {}
        if "num_examples" in metrics:
            metrics["num_examples"] = whole(metrics["num_examples"], '"num_examples" from evaluate()')
        return metrics

    def complete(self, files: Mapping[str, str], received: Arrays) -> None:
        """Gets what the model needs besides and nobody trains, such as a new vocabulary: once in a session."""
        if self.fetch is None or self.completed == files["FED_SESSION"] or not self.model.lacks(received):
            return
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "model.safetensors")
            self.fetch(path, json.loads(Path(files["FED_TASK"]).read_text()).get("version"))
            self.model.restore(path, received)
        self.completed = files["FED_SESSION"]

    def write_update(self, received: Arrays, path: str) -> None:
        trained = self.model.read(received)
        missing = sorted(set(received) - set(trained))
        if missing:
            raise ModelError(f"the trained model lacks {some(missing)}")
        if reason := self.model.why_unchanged(received, trained):
            warnings.warn(f"train() did not change the model that it was given; {reason}", stacklevel=2)
        for name, value in trained.items():
            if value.shape != received[name].shape:
                raise ModelError(
                    f'the shape of tensor "{name}" changed from {received[name].shape} to {value.shape} during training'
                )
        save_file({name: np.asarray(value, dtype=np.float32, order="C") for name, value in trained.items()}, path)


def serve_tasks(conversation: Conversation, worker_for: Callable[[Mapping[str, str]], Worker]) -> None:
    """Until fed ends. A failed task is declined. If its error is fatal, it raises."""
    try:
        for files in conversation.tasks():
            worker = worker_for(files)
            try:
                with worker.turn:
                    conversation.work.run(partial(worker.do, files))
            except Declined as reason:
                conversation.answer("the site has declined", str(reason))
                continue
            except Cancelled:
                say("the task was cancelled because it timed out, or its round or session has ended")
            except Exception as error:
                ends = worker.is_fatal(error)
                if ends:
                    worker.last_words(error)
                conversation.answer(f"{type(error).__name__}: {error}")
                if ends:
                    conversation.wait_for_decline()
                    raise
                say(f"the task failed and was declined:\n{traceback.format_exc()}")
                continue
            else:
                worker.has_worked = True
            conversation.answer()
    finally:
        conversation.close()
