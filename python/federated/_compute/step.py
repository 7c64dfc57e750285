"""Computes the losses and the gradient of a micro-batch with fixed shapes, which a GPU replays as a CUDA graph.

A graph ends with the gradient. Clipping, the proximal term and the optimizer follow as ordinary operations, which the
host launches while the graph runs. No graph therefore contains a learning rate, or changes a weight.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import torch
from torch import Tensor
from torch.nn import Module

from .attention import Segments, by_token, own_attention
from .gradients import FlatGradient, flattened
from .graphs import Graph, GraphCache, require_close
from .layout import StepInputs, StepShape, TokenBatch, TreeLayout, blank_vector
from .losses import LossCap, capped_losses, losses_and_hits
from .memory import MemoryBudget, cached_values
from .model import LanguageModel
from .packing import ScoredRow, logits_at, packed_logits
from .precision import autocast, compute_type, device_of

# Rounding explains these relative errors of the losses and of the gradient, by the bytes of the type that computes.
# In bfloat16, a single short row of Granite 350M has up to 0.9% and 9%.
LOSS_TOLERANCE, GRADIENT_TOLERANCE = {4: 1e-3, 2: 0.03}, {4: 1e-2, 2: 0.25}

# Padding and repeated keys may take a micro-batch this far beyond its budget.
OVERHEAD = 1.5
# An evaluation holds its logits in the model's type and twice in float32.
LOGIT_BYTES = 12


def fixed_logits(net: LanguageModel, inputs: StepInputs[Tensor]) -> Tensor:
    """Return the logits of the scored tokens."""
    offsets = inputs.query_offsets.int(), inputs.key_offsets.int()
    segments = Segments(*offsets, None, len(inputs.ids), len(inputs.keys))

    def attend(layer: Module, query: Tensor, key: Tensor, value: Tensor, **options: Any) -> Tensor:
        keys, values = (by_token(one).index_select(0, inputs.keys) for one in (key, value))
        return segments.attend(by_token(query), keys, values, options.get("scaling")).unsqueeze(0)

    tokens = {"input_ids": inputs.ids[None], "position_ids": inputs.positions[None]}
    with own_attention(net), autocast(inputs.ids.device.type):
        return logits_at(net, inputs.scored, **tokens, use_cache=False, attend=attend).float()


@dataclass(frozen=True)
class EvaluationStep:
    """Computes each token's loss, and whether its label is the likeliest token."""

    def fixed(self, net: LanguageModel, shape: StepShape, vector: Tensor) -> tuple[Tensor, ...]:
        inputs = shape.split(vector)
        with torch.no_grad():
            return losses_and_hits(fixed_logits(net, inputs), inputs.labels)

    def needed_bytes(self, net: LanguageModel, shape: StepShape, budget: MemoryBudget) -> float:
        return LOGIT_BYTES * shape.scored * len(net.get_output_embeddings().weight)

    def check(self, net: LanguageModel, batch: TokenBatch, losses: Tensor) -> None:
        with torch.no_grad():
            expected, _ = losses_and_hits(packed_logits(net, batch.rows), as_tensor(batch.labels, losses))
        require_close("losses", losses, expected, LOSS_TOLERANCE[compute_type(net).itemsize])


@dataclass(frozen=True)
class TrainingStep:
    """Computes each token's capped loss, and writes the gradient of their sum."""

    gradient: FlatGradient
    cap: LossCap

    def fixed(self, net: LanguageModel, shape: StepShape, vector: Tensor) -> tuple[Tensor, ...]:
        inputs = shape.split(vector)

        def token_losses() -> Tensor:
            logits = fixed_logits(net, inputs)
            return capped_losses(logits, inputs.labels, inputs.firsts, inputs.barred, self.cap) * inputs.weights

        with torch.enable_grad():
            return (self.gradient.compute(net, token_losses, compute_type(net)),)

    def needed_bytes(self, net: LanguageModel, shape: StepShape, budget: MemoryBudget) -> float:
        width = net.get_input_embeddings().weight.shape[1]
        key_bytes = cached_values(net.config.get_text_config(), width) * compute_type(net).itemsize
        return float((shape.length + budget.answer_cost * shape.scored) * budget.token_bytes + shape.keys * key_bytes)

    def check(self, net: LanguageModel, batch: TokenBatch, losses: Tensor) -> None:
        labels, firsts, barred = (as_tensor(one, losses) for one in (batch.labels, batch.firsts, batch.barred))
        with torch.enable_grad():
            expected = capped_losses(packed_logits(net, batch.rows), labels, firsts, barred, self.cap)
            gradients = torch.autograd.grad(expected.sum(), self.gradient.parameters, materialize_grads=True)
        size = compute_type(net).itemsize
        require_close("losses", losses, expected.detach(), LOSS_TOLERANCE[size])
        require_close("gradients", self.gradient.latest, flattened(gradients), GRADIENT_TOLERANCE[size])


def as_tensor(values: Any, beside: Tensor) -> Tensor:
    return torch.tensor(values, dtype=torch.long, device=beside.device)


def with_wrong_labels(batch: TokenBatch, vocabulary: int) -> TokenBatch:
    """Return a batch on which two computations can be compared.

    With the right labels, rounding would dominate the small gradient of a trained model, and would decide whether a
    word near the cap has any.
    """
    return batch._replace(labels=[(label + vocabulary // 2) % vocabulary for label in batch.labels])


@dataclass
class GraphedPass:
    """Replays the micro-batches of one round or evaluation. It checks the first one, and each new graph."""

    net: LanguageModel
    cache: GraphCache
    kind: EvaluationStep | TrainingStep
    budget: MemoryBudget
    can_pack: Callable[[Sequence[ScoredRow]], bool]
    # Under record-level noise, no unit may decide the shape, and with it the rounding, of another unit's graph.
    is_isolated: bool = False
    is_checked: bool = False

    def __post_init__(self) -> None:
        self.cache.follow(self.net)

    def replay(self, batch: TokenBatch) -> tuple[Tensor, ...] | None:
        """Return the outputs for each scored token, or None if the batch needs the ordinary computation."""
        # The model may have left a full GPU.
        if not (self.cache.is_enabled and device_of(self.net) == "cuda" and self.can_pack(batch.rows)):
            return None
        layout, count = TreeLayout(batch), len(batch.labels)
        if (needed := layout.shape()) is None or not self.fits(shape := self.shape_for(needed)):
            return None
        with self.cache.giving_up_on_failure():
            graph = self.graph_for(shape)
            if not (self.is_checked and graph.is_checked):
                self.check(batch, shape, graph)
            return tuple(output[:count] for output in graph(layout.vector(shape)))
        return None

    def backward(self, batch: TokenBatch, divisor: float) -> Tensor | None:
        """Add the gradient of the batch's loss over `divisor` to the parameters, and return that loss, or None."""
        assert isinstance(self.kind, TrainingStep), "an evaluation has no gradient"
        if (outputs := self.replay(batch)) is None:
            return None
        self.kind.gradient.accumulate(1 / divisor)
        return outputs[0].sum()

    def fits(self, shape: StepShape) -> bool:
        budget = self.budget
        # Before its first round, a model has no measured budget.
        allowed = OVERHEAD * budget.tokens * budget.token_bytes if budget.token_bytes else math.inf
        return self.kind.needed_bytes(self.net, shape, budget) <= allowed

    def shape_for(self, needed: StepShape) -> StepShape:
        """Return a shape that holds the needed one, so that few graphs serve all batches."""
        if self.is_isolated:
            return needed._replace(scored=max(needed.scored, needed.length))
        return min((one for one in self.cache.shapes(self.kind) if one.holds(needed)), default=needed)

    def graph_for(self, shape: StepShape) -> Graph:
        if graph := self.cache.get(self.kind, shape):
            return graph
        self.cache.reserve(self.kind.needed_bytes(self.net, shape, self.budget))
        compute = partial(self.kind.fixed, self.net, shape)
        return self.cache.add(self.kind, shape, compute, blank_vector(shape))

    def check(self, batch: TokenBatch, shape: StepShape, graph: Graph) -> None:
        """Compare the graph with the ordinary computation, on a batch other than the one that it has captured."""
        batch = with_wrong_labels(batch, len(self.net.get_output_embeddings().weight))
        losses, *_ = graph(TreeLayout(batch).vector(shape))
        self.kind.check(self.net, batch, losses[: len(batch.labels)])
        self.is_checked = graph.is_checked = True
