"""Implements the recipe `chat` for a workload with public examples.

Version 1 learns them with its adapter. Record-level sessions then train only a correction of the output layer, because
a linear model on good features withstands far more noise than an adapter. Other sessions train only the adapter.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import partial, reduce
from statistics import fmean
from typing import Any
from weakref import WeakKeyDictionary

import torch
from torch import Tensor
from torch.nn.functional import threshold

from ..._island.task import Task
from ..._read.split import Examples
from ..._util.progress import progress
from ..clipping import Descent, Unit, clip_factors, total_norm
from ..loop import micro_batches
from ..privacy import frozen
from ..warm_start import PUBLIC_RATE, REFERENCE_WIDTH, public_task, warm_start
from .correction import LOGIT_SCALE, add_correction, correction_of
from .noise_rate import sgd_for_noise
from .states import AnswerStates, StateCache, final_states
from .trainer import ChatTrainer

# The whitening is fitted on at most so many public examples.
WHITENED_EXAMPLES = 1000
# The part of a step that is not noise has at most this norm, in logits.
MAX_SIGNAL_STEP = 8.0
# A token with a lower probability gets no gradient.
NEGLIGIBLE = 1e-12
# The recipes of all members share a model, and with it its states.
CACHES = WeakKeyDictionary[Any, StateCache]()


class CorrectedChat(ChatTrainer):
    recipe_revision = ChatTrainer.recipe_revision
    # The learning rate is the standard deviation of the noise that a session leaves in a typical logit.
    private_training = {"learning_rate": 1.4, "clip_norm": 0.05 * LOGIT_SCALE}

    def build(self) -> torch.nn.Module:
        add_correction(net := super().build(), self.spec.correction_tokens)
        return net

    def learn_public(self, net: Any, examples: Examples) -> None:
        width = net.get_output_embeddings().weight.shape[1]
        rate = PUBLIC_RATE * min(1, REFERENCE_WIDTH / width)
        with frozen([correction_of(net).weight]):
            self.prepare(net.train(), examples.trained)
            warm_start(self, net, public_task(examples, rate))
        with progress("fitting the output correction"):
            self._fit_correction(net, examples.trained)

    def _fit_correction(self, net: Any, examples: Sequence[Any]) -> None:
        """Fix the tokens and the whitening. They are published with version 1, so the examples must be public."""
        correction, layer = correction_of(net), net.get_output_embeddings()
        tokens = torch.tensor(self.answer_tokens(examples))
        rows = layer.weight.detach()[tokens].float().cpu()
        second_moment, count = torch.zeros(correction.whitening.shape, dtype=torch.double), 0
        self.computation.try_packing(net.eval())
        for part in micro_batches(self, examples[:: math.ceil(len(examples) / WHITENED_EXAMPLES)]):
            states, logits, _ = (tensor.cpu() for tensor in final_states(self, net, part))
            second_moment += states.double().T @ states.double()
            count += len(states)
        # Any micro-batch shows how the model scales the result of its output layer.
        raw = (states @ rows.T + (0 if layer.bias is None else layer.bias.detach()[tokens].cpu())).flatten()
        slope = float(raw @ correction.uncapped(logits[:, tokens]).flatten() / (raw @ raw))
        correction.fit(tokens, second_moment / count, slope)

    def train(self, net: Any, task: Task) -> None:
        with frozen([correction_of(net).weight]):
            super().train(net, task)

    def descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        weight, cache = correction_of(net).weight, CACHES.setdefault(net, StateCache())
        # Dropout would make the states random.
        cache.validate(net.eval())
        noise = mechanism["learning_rate"] / LOGIT_SCALE
        optimizer = sgd_for_noise([weight], task, mechanism, noise, MAX_SIGNAL_STEP / LOGIT_SCALE)
        return Descent([weight], optimizer, partial(self._clipped_sum, net, cache, mechanism["clip_norm"]))

    def cache_size(self, net: Any, sample: Sequence[Any], examples: int) -> tuple[float, float]:
        """Estimate from a sample the bytes that the states of so many examples take, and the share that fits."""
        cache = CACHES[net]
        needed = examples * fmean(cache.states(self, net, example).nbytes for example in sample)
        return min(needed, cache.capacity), min(1, cache.capacity / needed)

    def _clipped_sum(self, net: Any, cache: StateCache, clip_norm: float, units: Sequence[Unit]) -> list[Tensor]:
        correction = correction_of(net)
        weight = correction.weight.detach()
        total = torch.zeros_like(weight)
        for unit in units:
            gradients = (gradient_of(weight, cache.states(self, net, example), correction.cap) for example in unit)
            gradient = reduce(torch.add, gradients)
            factor = clip_factors(total_norm(gradient), clip_norm).float()
            total.addcmul_(gradient.nan_to_num_(), factor)
        return [total]


def gradient_of(weight: Tensor, states: AnswerStates, cap: float | None) -> Tensor:
    """Return the gradient of a conversation's cross-entropy, summed over its tokens."""
    features, logits, rest, targets = (tensor.to(weight.device) for tensor in states)
    logits = logits.addmm(features, weight.T, alpha=LOGIT_SCALE)
    if cap:
        logits = cap * (logits / cap).tanh()
    # Subnormal numbers would make the product many times slower.
    errors = threshold(torch.cat([logits, rest], 1).softmax(1), NEGLIGIBLE, 0.0)
    errors[torch.arange(len(targets)), targets] -= 1
    errors = errors[:, :-1] * (1 - (logits / cap).square()) if cap else errors[:, :-1]
    return (LOGIT_SCALE * errors).T @ features
