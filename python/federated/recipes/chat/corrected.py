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

from ..._models.task import Task
from ..._progress import progress
from ..clipping import Descent, Unit, clip_factors, total_norm
from ..examples import Examples
from ..loop import micro_batches
from ..privacy import DIVISOR, frozen
from ..warm_start import WarmStartTask, warm_start
from .correction import LOGIT_SCALE, add_correction, correction_of
from .recipe import ChatRevision2
from .states import AnswerStates, StateCache, final_states

# The learning rate on public examples, for a base up to this hidden size. It falls in proportion for a wider one.
PUBLIC_RATE, PUBLIC_RATE_WIDTH = 1.5e-3, 576
# The whitening is fitted on at most so many public examples.
WHITENED_EXAMPLES = 1000
# The rate grows with the number of Islands only up to this one. Beyond it, the noise would mislead their local steps.
MAX_ISLANDS = 10
# The part of a step that is not noise has at most this norm, in logits.
MAX_SIGNAL_STEP = 8.0
# A token with a lower probability gets no gradient.
NEGLIGIBLE = 1e-12
# The recipes of all members share a model, and with it its states.
CACHES = WeakKeyDictionary[Any, StateCache]()


class BoundedSgd(torch.optim.Optimizer):
    """Implements SGD that shortens a step if the gradient is clearly longer than its noise, as at a large site.

    It reads only the noisy gradient, so it costs no privacy.
    """

    def __init__(self, weight: Tensor, rate: float, deviation: float, max_step: float) -> None:
        super().__init__([weight], {"lr": rate})
        self.weight, self.rate, self.max_step = weight, rate, max_step
        # The squared norm of pure noise is rarely more than two standard deviations above its mean.
        self.noise_square = deviation**2 * (weight.numel() + 2 * math.sqrt(2 * weight.numel()))

    def step(self, closure: Any = None) -> Any:
        assert self.weight.grad is not None
        signal = math.sqrt(max(0.0, float(total_norm(self.weight.grad)) ** 2 - self.noise_square))
        with torch.no_grad():
            self.weight -= self.rate / max(1.0, self.rate * signal / self.max_step) * self.weight.grad


class CorrectedChat(ChatRevision2):
    # The learning rate is the standard deviation of the noise that a session leaves in a typical logit.
    private_training = {"learning_rate": 1.4, "clip_norm": 0.05 * LOGIT_SCALE}

    def build(self) -> torch.nn.Module:
        add_correction(net := super().build(), self._spec.correction_tokens)
        return net

    def _learn_public(self, net: Any, examples: Examples) -> None:
        width = net.get_output_embeddings().weight.shape[1]
        # A large file needs fewer epochs, and a small one needs smaller batches to get enough steps.
        epochs, batch_size = min(5, max(1, 2000 // len(examples))), min(6, max(1, len(examples) // 25))
        rate = PUBLIC_RATE * min(1, PUBLIC_RATE_WIDTH / width)
        with frozen([correction_of(net).weight]):
            self.prepare(net.train(), examples.trained)
            warm_start(self, net, WarmStartTask(examples, epochs, batch_size, rate))
        with progress("fitting the output correction"):
            self._fit_correction(net, examples.trained)

    def _fit_correction(self, net: Any, examples: Sequence[Any]) -> None:
        """Fix the tokens and the whitening. They are published with version 1, so the examples must be public."""
        correction, layer = correction_of(net), net.get_output_embeddings()
        tokens = torch.tensor(self._answer_tokens(examples))
        rows = layer.weight.detach()[tokens].float().cpu()
        second_moment, count = torch.zeros(correction.whitening.shape, dtype=torch.double), 0
        self._try_packing(net.eval())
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

    def _descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        weight, cache = correction_of(net).weight, CACHES.setdefault(net, StateCache())
        # Dropout would make the states random.
        cache.validate(net.eval())
        deviation = mechanism["noise_multiplier"] * mechanism["clip_norm"] / DIVISOR
        # A task under secure aggregation has only a lower bound on the Islands of its round.
        islands = getattr(task, "document", {}).get("participants") or task.config.get("min_updates", 1)
        steps = mechanism["steps"] * max(1, task.total_rounds)
        # The noise adds up over the steps, and averages out over the Islands.
        total_noise = LOGIT_SCALE * deviation * math.sqrt(steps / min(islands, MAX_ISLANDS))
        rate = mechanism["learning_rate"] / total_noise
        optimizer = BoundedSgd(weight, rate, deviation, MAX_SIGNAL_STEP / LOGIT_SCALE)
        return Descent([weight], optimizer, partial(self._clipped_sum, net, cache, mechanism["clip_norm"]))

    def _cache_size(self, net: Any, sample: Sequence[Any], examples: int) -> tuple[float, float]:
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
