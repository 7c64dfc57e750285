"""Generates in padded batches with transformers' generate(), which suits every model."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import torch
from torch import Tensor
from torch.nn import Module

from ..._bases.fallback import with_cpu_fallback
from ..._bases.memory import is_out_of_memory
from ..graphs import with_memory_of_graphs
from ..model import LanguageModel
from .choice import append_tokens, with_sampling
from .drafts import AnswerDraft
from .running import LOCK, batch_limits, is_rounding, may_regroup, running

# Most answers end within so many tokens, so a first pass reserves no more for each row.
FIRST_PASS_TOKENS = 256
# A generation config can ask for these modes, in which a forward pass does not decide one token of each row.
SEARCHES = ("beam_search", "beam_sample", "assisted_generation")


def padded(rows: Sequence[list[int]], device: torch.device) -> dict[str, Tensor]:
    """Pad each row on the left with its own first token, so that a repetition penalty sees no further token."""
    width = max(map(len, rows))
    ids = [row[:1] * (width - len(row)) + row for row in rows]
    mask = [[0] * (width - len(row)) + [1] * len(row) for row in rows]
    return {"input_ids": torch.tensor(ids, device=device), "attention_mask": torch.tensor(mask, device=device)}


def longest_answer(batch: Iterable[AnswerDraft]) -> int:
    return max(draft.max_new_tokens for draft in batch)


class Recorder:
    """Appends each token to its draft. It is both a forward hook, which sees raw logits, and a stopping criterion."""

    logits: Tensor

    def __init__(self, drafts: Sequence[AnswerDraft]) -> None:
        self.drafts = drafts

    def keep_logits(self, module: Module, inputs: Any, output: Any) -> None:
        self.logits = output.logits[:, -1].clone()

    def __call__(self, ids: Tensor, scores: Any, **_: Any) -> Tensor:
        append_tokens(self.drafts, self.logits, ids[:, -1])
        return torch.tensor([draft.is_finished for draft in self.drafts], device=ids.device)


class PaddedBatches:
    """Answers prompts of similar length together. A batch lasts until its last row is finished."""

    def __init__(self, net: LanguageModel, sample: list[int], context_length: float) -> None:
        self.net, self.sample, self.context_length = net, sample, context_length
        self.is_search = net.generation_config.get_generation_mode() in SEARCHES
        self.max_rows, self.max_tokens = batch_limits(net)

    def generate(self, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
        remaining = {draft.key: draft for draft in drafts}
        for draft in self.short_answers(drafts):
            del remaining[draft.key]
            yield draft
        for batch in self.batches(list(remaining.values())):
            yield from self.complete(batch)

    def short_answers(self, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
        """Yield the answers that finish within a low limit, which allows larger batches."""
        if self.is_search or not may_regroup(self.net):
            return
        # A streamed answer cannot start again.
        generous = [draft for draft in drafts if draft.max_new_tokens > 2 * FIRST_PASS_TOKENS and not draft.on_token]
        for batch in self.batches([replace(draft, max_new_tokens=FIRST_PASS_TOKENS) for draft in generous]):
            if len(batch) > 1:
                # A model may force an end token at the limit.
                yield from (draft for draft in self.complete(batch) if len(draft.tokens) < FIRST_PASS_TOKENS)

    def batches(self, drafts: Sequence[AnswerDraft]) -> Iterator[list[AnswerDraft]]:
        batch: list[AnswerDraft] = []
        for draft in sorted(drafts, key=lambda draft: len(draft.prompt)):
            if batch and not self.fits(draft, batch):
                yield batch
                batch = []
            batch.append(draft)
        if batch:
            yield batch

    def fits(self, draft: AnswerDraft, batch: Sequence[AnswerDraft]) -> bool:
        """Tell whether a draft can join a batch of prompts that are no longer than its own."""
        # A finished row advances until the whole batch ends, and learned position embeddings have a limit.
        length = len(draft.prompt) + longest_answer([*batch, draft])
        if len(batch) >= self.max_rows or (len(batch) + 1) * length > self.max_tokens or length > self.context_length:
            return False
        return len(draft.prompt) == len(batch[0].prompt) or self.ignores_padding

    @cached_property
    def ignores_padding(self) -> bool:
        """Try whether padding leaves the logits alone. Some recurrent layers and position embeddings see it."""
        if self.net.config.is_encoder_decoder:
            return False
        options = {"max_new_tokens": 1, "do_sample": False, "output_logits": True, "return_dict_in_generate": True}

        def trial() -> bool:
            with running(self.net):
                alone, beside = (
                    self.net.generate(**padded(rows, self.net.device), **options).logits[0][0]
                    for rows in ([self.sample], [self.sample, self.sample * 2])
                )
            return is_rounding(alone, beside, self.net.dtype)

        return with_cpu_fallback(self.net.device.type, trial, self.move_to_cpu)

    def complete(self, batch: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
        """Answer a batch, in parts if it does not fit in the device's memory."""
        if len(batch) == 1:
            yield from with_cpu_fallback(self.net.device.type, partial(self.attempt, batch), self.move_to_cpu)
            return
        try:
            finished = self.attempt(batch)
        except RuntimeError as error:
            if not is_out_of_memory(error):
                raise
        else:
            yield from finished
            return
        # Later batches would fail too.
        self.max_tokens = len(batch) * (len(batch[-1].prompt) + longest_answer(batch)) // 2
        for part in self.batches(batch):
            yield from self.complete(part)

    def attempt(self, batch: Sequence[AnswerDraft]) -> list[AnswerDraft]:
        """Answer copies of the drafts, so that a failure leaves no tokens in them."""
        return with_memory_of_graphs(lambda: self.run([replace(draft) for draft in batch]))

    def move_to_cpu(self) -> None:
        with LOCK:
            self.max_rows, self.max_tokens = batch_limits(self.net.cpu())

    def run(self, batch: list[AnswerDraft]) -> list[AnswerDraft]:
        options: dict[str, Any] = padded([draft.prompt for draft in batch], self.net.device)
        options |= {"max_new_tokens": longest_answer(batch), "do_sample": False}
        if stops := batch[0].ending.tokens:
            options["eos_token_id"] = stops
        with running(self.net):
            if self.is_search:
                self.search(batch, options)
            else:
                recorder = Recorder(batch)
                # An adapter's generate() bypasses its own forward().
                model = self.net.get_base_model() if hasattr(self.net, "get_base_model") else self.net
                processors = [lambda _, scores: with_sampling(batch, scores)]
                with model.register_forward_hook(recorder.keep_logits):
                    self.net.generate(**options, logits_processor=processors, stopping_criteria=[recorder])
        return batch

    def search(self, batch: Sequence[AnswerDraft], options: dict[str, Any]) -> None:
        """Score the answers afterwards, because a search that revises its tokens cannot be followed step by step."""
        has_encoder = self.net.config.is_encoder_decoder
        # A decoder repeats the prompt. With an encoder, it begins with a start token.
        start = 1 if has_encoder else options["input_ids"].shape[1]
        for draft, ids in zip(batch, self.net.generate(**options).tolist(), strict=True):
            tokens = ids[start:]
            if has_encoder:
                inputs = {"input_ids": draft.prompt, "decoder_input_ids": ids[:-1]}
            else:
                inputs = {"input_ids": draft.prompt + tokens[:-1]}
            output = self.net(**{name: torch.tensor([row], device=self.net.device) for name, row in inputs.items()})
            for logits, token in zip(output.logits[0, -len(tokens) :], tokens, strict=True):
                append_tokens([draft], logits[None], torch.tensor([token], device=self.net.device))
