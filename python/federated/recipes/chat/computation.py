"""Computes the logits and losses of a chat model's micro-batches: replayed as a graph, packed, or padded."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import torch
from torch import Tensor
from torch.utils.checkpoint import checkpoint

from ..._bases.loss_mask import IGNORED, Tokens
from ..._compute.layout import TokenBatch
from ..._compute.losses import LossCap, label_and_continuation_losses
from ..._compute.packing import ScoredRow, logits_at
from ..._compute.precision import autocast
from ..._compute.runner import ModelRunner, runner_of
from ..._protect.free_text import limit
from ..._protect.free_text.limit import within_limit, word_starts
from ..._read.example import Example
from ..computation import Computation, Replay
from ..loop import batches
from .encoding import ChatEncoding


class ChatComputation(Computation):
    def __init__(self, encoding: ChatEncoding) -> None:
        super().__init__()
        self.encoding, self.placement = encoding, encoding.model.placement
        # Rows are padded until try_packing() has found the model's own runner.
        self.runner = ModelRunner()

    def try_packing(self, net: Any) -> None:
        # The loss of a custom recipe may expect padded rows.
        if not self.encoding.spec.is_custom:
            self.runner = runner_of(net)

    def packed_lengths(self, examples: Iterable[Any]) -> Iterator[int]:
        return self.runner.packed_lengths(scored_rows(self.encoding.sequences(Example.of(one))) for one in examples)

    def has_graphs(self, net: Any) -> bool:
        return self.runner.has_graphs(net)

    def begin_replays(self, net: Any, is_isolated: bool = False) -> Replay | None:
        self.try_packing(net)
        cap = LossCap(limit.MAX_NATS, tuple(self.encoding.encoder.stop_ids))
        if (graphed := self.runner.training(net, self.budget, cap, is_isolated)) is None:
            return None

        def replay(part: Sequence[Any], divisor: float) -> Tensor | None:
            # A lack of memory may have turned checkpointing on since the round began.
            if self.budget.has_checkpointing:
                return None
            return graphed.backward(self.token_batch([*map(Example.of, part)]), divisor)

        return replay

    def logit_bytes(self, net: Any) -> int:
        # The logits and their log-softmax, both in float32.
        return 8 * len(net.get_output_embeddings().weight)

    def rows(self, examples: Sequence[Example]) -> list[Tokens]:
        return [tokens for example in examples for tokens in self.encoding.sequences(example)]

    def token_batch(self, examples: Sequence[Example]) -> TokenBatch:
        rows, firsts, barred = list[Tokens](), list[int](), list[bool]()
        for example in examples:
            rows += (sequences := self.encoding.sequences(example))
            firsts += word_starts(sequences, example.limited, len(firsts))
            barred += [example.bars_limited] * (len(firsts) - len(barred))
        return TokenBatch(scored_rows(rows), labels_of(rows), firsts, barred)

    def labels(self, rows: Sequence[Tokens]) -> Tensor:
        return torch.tensor(labels_of(rows), dtype=torch.long, device=self.placement.device)

    def packed_logits(self, net: Any, rows: Sequence[Tokens]) -> Tensor | None:
        """Return the logits of the scored tokens, or None if the rows must be padded."""
        return self.runner.packed_logits(net, scored_rows(rows))

    def padded_logits(self, net: Any, examples: Sequence[Example], size: int) -> Tensor:
        """Return the logits of the scored tokens, from passes of `size` examples each."""

        def forward(ids: Tensor, mask: Tensor, needed: Tensor) -> Tensor:
            with autocast(self.placement.device):
                return logits_at(net, needed, input_ids=ids, attention_mask=mask, use_cache=False).float()

        if size == len(examples):
            return forward(*self.padded_inputs(examples))
        # Without checkpointing, the activations of all parts would stay until the backward pass.
        parts = map(self.padded_inputs, batches(examples, size))
        return torch.cat([checkpoint(forward, *inputs, use_reentrant=False) for inputs in parts])

    def padded_inputs(self, examples: Sequence[Example]) -> tuple[Tensor, Tensor, Tensor]:
        """Return the tokens, their attention mask, and the indexes of those whose logits are needed."""
        rows, device = self.rows(examples), self.placement.device
        ids = padded([one.ids for one in rows], self.encoding.tokenizer.pad_token_id or 0).to(device)
        mask = padded([[1] * len(one.ids) for one in rows], 0).to(device)
        # The logits at one position predict the token at the next.
        targets = padded([[*one.labels[1:], IGNORED] for one in rows], IGNORED)
        return ids, mask, (targets != IGNORED).flatten().nonzero()[:, 0].to(device)

    def mean_losses(self, logits: Tensor, labels: Tensor, examples: Sequence[Example], sizes: list[int]) -> Tensor:
        """Return the mean loss of each example. `sizes` says how many of the logits each has."""
        parts: Iterable[Tensor]
        if any(any(example.limited) for example in examples):
            losses, continuations = label_and_continuation_losses(logits, labels, self.encoding.encoder.stop_ids)
            parts = map(self.limited, examples, losses.split(sizes), continuations.split(sizes), strict=True)
        else:
            parts = torch.nn.functional.cross_entropy(logits, labels, reduction="none").split(sizes)
        return torch.stack([part.sum() / max(1, len(part)) for part in parts])

    def limited(self, example: Example, losses: Tensor, continuations: Tensor | None = None) -> Tensor:
        """Cap the losses of the words that redaction limits."""
        return within_limit(losses, self.encoding.sequences(example), example, continuations)

    def limited_by_example(self, examples: Sequence[Example], losses: Tensor) -> list[Tensor]:
        parts = losses.split([*map(self.encoding.scored_tokens, examples)])
        return [*map(self.limited, examples, parts, strict=True)]


def scored_rows(sequences: Iterable[Tokens]) -> list[ScoredRow]:
    """Return the sequences that have a loss. The logits at one position predict the token at the next."""
    found = [(ids, [at for at, label in enumerate(labels[1:]) if label != IGNORED]) for ids, labels in sequences]
    return [ScoredRow.of(ids, positions) for ids, positions in found if positions]


def labels_of(sequences: Iterable[Tokens]) -> list[int]:
    return [label for one in sequences for label in one.labels[1:] if label != IGNORED]


def padded(rows: Sequence[Sequence[int]], value: int) -> Tensor:
    width = max(map(len, rows))
    return torch.tensor([[*row, *[value] * (width - len(row))] for row in rows])
