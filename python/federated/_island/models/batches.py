"""Lets the rounds of a session continue through a Trainer's data, although each call of train() starts over.

The position follows from the round's number, so a restarted or repeated round needs no stored state.
"""

from __future__ import annotations

import itertools
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import torch
from accelerate import skip_first_batches
from torch.utils.data import DataLoader, IterableDataset
from transformers.trainer_utils import has_length

from ...errors import ModelError
from ..task import Task
from .model import overridden

NO_BATCH = "the Trainer's train_dataset yields no batch: it is empty or exhausted, or dataloader_drop_last drops it all"


class RoundLoader:
    """The part of a DataLoader that belongs to one round. The Trainer iterates over it once for each epoch."""

    def __init__(self, loader: Any, length: int, next_epoch: Callable[[], Iterator[Any]]) -> None:
        self.loader = loader
        self.length = length
        self.next_epoch = next_epoch

    def __len__(self) -> int:
        return self.length

    def __iter__(self) -> Iterator[Any]:
        return self.next_epoch()

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("loader"), name)

    def set_epoch(self, epoch: int) -> None:
        """Ignore the Trainer's count, which starts at 0 in each round."""


@dataclass
class OpenStream:
    """A stream that stays open between rounds, because it can seek only by reading."""

    dataset: Any
    seed: int
    batches: Iterator[Any]
    position: int

    def read(self, start: int, stop: int) -> Iterator[Any]:
        while self.position < stop:
            batch = next(self.batches)
            self.position += 1
            if self.position > start:
                yield batch


class SessionBatches:
    """The batches of a Trainer's own DataLoader, as one sequence for the whole session."""

    def __init__(self, trainer: Any) -> None:
        self.trainer = trainer
        self.stream: OpenStream | None = None

    @contextmanager
    def continued(self, task: Task) -> Iterator[None]:
        """Give the Trainer this round's batches."""
        trainer, args = self.trainer, self.trainer.args
        own_seed = args.seed if args.data_seed is None else args.data_seed
        seed = zlib.crc32(f"{task.config.get('seed', 0)} {own_seed}".encode())
        round_loader = partial(self.round_loader, trainer.get_train_dataloader, task, seed)
        with (
            overridden(trainer, get_train_dataloader=round_loader),
            overridden(trainer.accelerator.dataloader_config, data_seed=seed),
            # Training changes these two.
            overridden(trainer.callback_handler, train_dataloader=None),
            overridden(args, gradient_accumulation_steps=args.gradient_accumulation_steps),
        ):
            try:
                yield
            except BaseException:
                # The exception may have ended the stream's generator.
                self.stream = None
                raise

    def round_loader(self, make_loader: Callable[[], Any], task: Task, seed: int) -> RoundLoader:
        loader, args = make_loader(), self.trainer.args
        if has_length(loader) and len(loader) == 0:
            raise ModelError(NO_BATCH)
        if args.max_steps <= 0:
            epochs = itertools.count((task.round - 1) * task.local_epochs)
            return RoundLoader(loader, len(loader), lambda: one_epoch(loader, seed, next(epochs)))
        if has_length(loader):
            # The policy's limit on local epochs assumes that one step covers the data at most once.
            args.gradient_accumulation_steps = min(args.gradient_accumulation_steps, len(loader))
        length = args.max_steps * args.gradient_accumulation_steps
        start = (task.round - 1) * length
        if can_seek(loader):
            batches = endless(loader, seed, *divmod(start, len(loader)))
            return RoundLoader(loader, length, lambda: itertools.islice(batches, length))
        return RoundLoader(loader, length, partial(self.open_stream(loader, seed, start).read, start, start + length))

    def open_stream(self, loader: Any, seed: int, start: int) -> OpenStream:
        """Return a stream that has not passed the batch `start`."""
        stream, dataset = self.stream, self.trainer.train_dataset
        if stream is None or stream.dataset is not dataset or stream.seed != seed or stream.position > start:
            stream = self.stream = OpenStream(dataset, seed, endless(loader, seed), 0)
        if self.trainer.args.ignore_data_skip:
            stream.position = start
        return stream


def can_seek(loader: Any) -> bool:
    """Return whether batches can be skipped without loading them."""
    if not isinstance(loader, DataLoader) or isinstance(loader.dataset, IterableDataset):
        return False
    return loader.batch_sampler is not None and bool(has_length(loader))


def endless(loader: Any, seed: int, first_epoch: int = 0, skipped: int = 0) -> Iterator[Any]:
    yield from one_epoch(loader, seed, first_epoch, skipped)
    for epoch in itertools.count(first_epoch + 1):
        yield from one_epoch(loader, seed, epoch)


def one_epoch(loader: Any, seed: int, epoch: int, skipped: int = 0) -> Iterator[Any]:
    """Yield an epoch's batches, in the same order whichever round or process asks."""
    if skipped:
        loader = skip_first_batches(loader, skipped)
    set_epoch(loader, epoch)
    # A sampler without set_epoch() shuffles with the global generator when its first batch is drawn.
    with torch.random.fork_rng([]):
        torch.default_generator.manual_seed(seed + epoch)
        batches = iter(loader)
        first = next(batches, None)
    if first is None:
        raise ModelError(NO_BATCH)
    yield first
    yield from batches


def set_epoch(source: Any, epoch: int) -> None:
    """Tell a loader and its samplers the epoch, however deeply accelerate has wrapped them."""
    if hasattr(source, "set_epoch"):
        source.set_epoch(epoch)
    for name in ("batch_sampler", "sampler"):
        if (inner := getattr(source, name, None)) is not None:
            set_epoch(inner, epoch)
