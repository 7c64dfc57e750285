"""Runs the processes of a data-parallel Hugging Face Trainer as one Island.

Rank 0 runs fed, so the policy, the journal and the credential exist once. It broadcasts each task, and all ranks
perform it together.

A rank that leaves a task alone would block the others in a collective operation. A failure therefore ends the process.
torchrun then restarts all ranks, and fed has kept the task for them.
"""

from __future__ import annotations

import math
import shutil
import tempfile
from collections.abc import Callable, Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any, cast

import numpy as np
import torch.distributed
from safetensors.numpy import load_file
from transformers import TrainerCallback

from ..errors import ModelError
from .conversation import TAKEN_BACK, Cancelled, Conversation
from .models.model import Arrays
from .worker import Worker, say

INPUTS = ("FED_MODEL", "FED_TASK", "FED_CORRECTION")
OUTPUTS = ("FED_UPDATE", "FED_RESULT")
# Ranks wait for the next session in a broadcast, which by default times out after half an hour.
IDLE_TIMEOUT = timedelta(days=365)
# The ranks' updates may differ by this fraction of their norm, because unlike devices round differently.
TOLERANCE = 0.01


class RanksDiffer(ModelError):
    """The ranks hold different updates. All of them raise this error together."""


class Ranks:
    """The channel from rank 0 to the other ranks. It is separate from the process group that the Trainer uses."""

    def __init__(self) -> None:
        group = torch.distributed.new_group(backend="gloo", timeout=IDLE_TIMEOUT)
        # Every rank is a member.
        self.group = cast(torch.distributed.ProcessGroup, group)
        self.is_main = torch.distributed.get_rank() == 0

    def broadcast[T](self, produce: Callable[[], T]) -> T:
        """Call `produce` on rank 0, and return its result on every rank."""
        values: list[Any] = [produce() if self.is_main else None]
        torch.distributed.broadcast_object_list(values, src=0, group=self.group)
        value: T = values[0]
        return value

    def gather[T](self, value: T) -> list[T]:
        """Return the values of all ranks, on every rank."""
        values = [value] * torch.distributed.get_world_size()
        torch.distributed.all_gather_object(values, value, group=self.group)
        return values


class StopWhenCancelled(TrainerCallback):
    """A callback that ends a cancelled task after the same step on every rank."""

    def __init__(self, ranks: Ranks, is_cancelled: Callable[[], bool]) -> None:
        self.ranks = ranks
        self.is_cancelled = is_cancelled

    def on_step_end(self, *_: Any, **__: Any) -> None:
        if self.ranks.broadcast(self.is_cancelled):
            raise Cancelled


class DistributedWorker:
    """One rank's part of the Island. Tasks are sent as bytes, because the ranks may run on several machines."""

    def __init__(self, worker: Worker) -> None:
        self.trainer = worker.model.target
        if self.trainer.is_fsdp_enabled or self.trainer.is_deepspeed_enabled:
            raise ModelError("each process needs the whole model: use data parallelism (DDP), not FSDP or DeepSpeed")
        self.ranks = Ranks()
        self.worker = worker
        self.download = worker.fetch
        worker.fetch = self.fetch

    def serve(self, start_fed: Callable[[], Conversation]) -> None:
        """Perform tasks until fed ends."""
        try:
            if self.ranks.is_main:
                self.lead(start_fed())
                self.ranks.broadcast(lambda: None)
            else:
                while self.perform({}, lambda: False):
                    pass
        except RanksDiffer:
            # Wait until rank 0 has declined the task, because torchrun kills it as soon as another rank exits.
            self.ranks.gather(None)
            raise

    def lead(self, conversation: Conversation) -> None:
        conversation.keeps_task = True
        files: Mapping[str, str] = {}

        def is_cancelled() -> bool:
            return TAKEN_BACK in files or conversation.process.poll() is not None

        try:
            for files in conversation.tasks():
                if not is_cancelled():
                    self.perform(files, is_cancelled)
                if is_cancelled():
                    say("the task was cancelled because it timed out, or its round or session has ended")
                conversation.answer()
        except RanksDiffer as error:
            conversation.answer(f"ModelError: {error}")
            conversation.wait_for_decline()
            raise
        finally:
            conversation.close()

    def perform(self, files: Mapping[str, str], is_cancelled: Callable[[], bool]) -> bool:
        """Perform the task that rank 0 has in `files`. Return False if rank 0 has no more tasks."""
        task = self.ranks.broadcast(lambda: with_contents(files))
        if task is None:
            return False
        callback = StopWhenCancelled(self.ranks, is_cancelled)
        self.trainer.add_callback(callback)
        try:
            with tempfile.TemporaryDirectory() as folder:
                local = unpack(task, Path(folder))
                self.worker.do(local)
                if "FED_UPDATE" in local and Path(local["FED_UPDATE"]).exists():
                    self.require_same_update(load_file(local["FED_MODEL"]), load_file(local["FED_UPDATE"]))
                for name in OUTPUTS:
                    if name in files and Path(local[name]).exists() and not is_cancelled():
                        shutil.copyfile(local[name], files[name])
        except Cancelled:
            pass
        finally:
            self.trainer.remove_callback(callback)
        return True

    def require_same_update(self, received: Arrays, trained: Arrays) -> None:
        """Raise RanksDiffer unless every rank holds the update of rank 0."""
        # DistributedDataParallel does not average buffers: it uses those of rank 0.
        buffers = self.worker.model.buffers(trained)
        main = self.ranks.broadcast(lambda: {name: value for name, value in trained.items() if name not in buffers})
        norm = distance(main, received)
        # fed itself refuses an update that is not finite, and names the tensor.
        agrees = self.ranks.gather(not math.isfinite(norm) or distance(main, trained) <= TOLERANCE * norm)
        if not all(agrees):
            raise RanksDiffer(
                f"ranks 0 and {agrees.index(False)} hold different updates, so none was sent. Give every process the"
                " same settings, and let compute_loss() call the model that it is given, which averages the gradients"
            )

    def fetch(self, path: Path, version: int | None) -> None:
        """Download the workload's file on rank 0, and write it on every rank."""

        def download() -> bytes:
            assert self.download is not None
            self.download(path, version)
            return path.read_bytes()

        path.write_bytes(self.ranks.broadcast(download))


def distance(first: Arrays, second: Arrays) -> float:
    """Return the Euclidean distance over the tensors of `first`."""
    return math.hypot(*(float(np.linalg.norm(value - second[name])) for name, value in first.items()))


def with_contents(files: Mapping[str, str]) -> dict[str, str | bytes]:
    """Return a task's variables, with each input file's contents in place of its path."""
    # fed's listener may add a key at any time.
    return {name: Path(value).read_bytes() if name in INPUTS else value for name, value in dict(files).items()}


def unpack(task: Mapping[str, str | bytes], folder: Path) -> dict[str, str]:
    """Write a task's input files to a folder, and return its variables with paths in that folder."""
    local = {}
    for name, value in task.items():
        if isinstance(value, bytes):
            (folder / name).write_bytes(value)
        local[name] = str(folder / name) if name in INPUTS + OUTPUTS else str(value)
    return local
