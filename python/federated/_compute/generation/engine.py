"""Chooses the kind of batching for a model, and answers drafts with it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from threading import Lock
from typing import Any

from ..._bases.memory import free_memory, is_out_of_memory
from ..graphs import LOG, NO_MEMORY, describe_failure, release_graphs
from ..model import LanguageModel
from .continuous import ContinuousBatch, has_plain_decoding
from .cpu_batch import CpuBatch, shared_prefix
from .drafts import AnswerDraft
from .gpu_batch import GpuBatch
from .padded import PaddedBatches
from .running import may_regroup

BATCHES: dict[str, type[CpuBatch | GpuBatch]] = {"cpu": CpuBatch, "cuda": GpuBatch}


class GenerationEngine:
    """Batches continuously if the model passes a trial on the tokens `sample`, and otherwise pads."""

    def __init__(self, net: LanguageModel, sample: list[int], context_length: float) -> None:
        self.net, self.sample = net, sample
        self.padded = PaddedBatches(net, sample, context_length)
        # Batches are used again, because those of a GPU keep their graphs. Each thread needs its own.
        self.idle: list[ContinuousBatch[Any]] = []
        self.lock = Lock()

    @cached_property
    def is_continuous(self) -> bool:
        device, is_plain = self.net.device.type, False
        try:
            if is_plain := device in BATCHES and may_regroup(self.net) and has_plain_decoding(self.net):
                BATCHES[device](self.net).check(self.sample)
        except Exception as error:
            # A model that does not pass its arguments on to its attention layers fails in its own way.
            if is_plain and device == "cuda":
                LOG.add(describe_failure(error))
            return False
        return is_plain

    def continuous_batch(self, prefix: list[int]) -> ContinuousBatch[Any]:
        """Return an empty batch for prompts that probably start with these tokens."""
        kind = BATCHES[self.net.device.type]
        with self.lock:
            batch = self.idle.pop() if self.idle else None
        # A program may have moved the model.
        batch = batch if isinstance(batch, kind) else kind(self.net)
        batch.begin(prefix)
        return batch

    def give_up_continuous(self, error: RuntimeError) -> None:
        """Leave a GPU that is out of memory to padded batches, which can shrink and move to the CPU."""
        if self.net.device.type == "cpu" or not is_out_of_memory(error):
            raise error
        self.is_continuous, self.idle = False, []
        release_graphs()
        LOG.add(NO_MEMORY)

    def generate(self, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
        """Yield each draft as soon as it is finished."""
        gains_nothing = not drafts or (len(drafts) == 1 and self.net.device.type == "cpu")
        if not gains_nothing and self.is_continuous:
            try:
                yield from self.generate_continuously(drafts)
                return
            except RuntimeError as error:
                self.give_up_continuous(error)
            free_memory()
            drafts = [draft for draft in drafts if not draft.is_finished]
        yield from self.padded.generate(drafts)

    def generate_continuously(self, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
        batch = self.continuous_batch(shared_prefix([draft.prompt[:-1] for draft in drafts]))
        # Long prompts tend to get long answers, which should not be left to run alone at the end.
        batch.waiting += sorted(drafts, key=lambda draft: -len(draft.prompt))
        while batch.rows or batch.waiting:
            yield from batch.advance()
        self.idle.append(batch)
