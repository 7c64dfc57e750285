"""Passes conversations through the frozen model once, and keeps what the training of its correction needs."""

from __future__ import annotations

import hashlib
from array import array
from collections import OrderedDict
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import torch
from torch import Tensor

from ..._bases.loading import device_memory
from ..._workload.training import CORRECTION
from ...errors import FederatedError
from .correction import correction_of

if TYPE_CHECKING:
    from .trainer import ChatTrainer

# The states may take this share of the RAM. A site with more rows computes some of them again in each round.
CACHE_SHARE = 1 / 8


class AnswerStates(NamedTuple):
    """Holds a row for each token of a conversation's answers."""

    # The whitened final states.
    features: Tensor
    # The logits of the correction's tokens, before the correction and any soft cap.
    logits: Tensor
    # One more logit stands for the rest of the vocabulary.
    rest: Tensor
    # The right token's place among the correction's. Any other token has the place after the last.
    targets: Tensor

    @property
    def nbytes(self) -> int:
        return sum(tensor.nbytes for tensor in self)


def final_states(recipe: ChatTrainer, net: Any, examples: Sequence[Any]) -> tuple[Tensor, Tensor, Tensor]:
    """Return the final state, the uncorrected logits and the label at each token of a micro-batch's answers."""
    with torch.no_grad(), correction_of(net).recording() as states:
        logits, labels = recipe.logits_and_labels(net, examples)
    if not states:
        raise FederatedError("this base model never calls its output layer, so it cannot start from public examples")
    # A packed sequence may end with spare positions.
    return torch.cat(states)[: len(labels)], logits, labels


def answer_states(recipe: ChatTrainer, net: Any, example: Any) -> AnswerStates:
    """Pass one conversation through the model.

    In a micro-batch, its rounding would depend on the others. A coordinator could choose weights that amplify this,
    and one row would then change the gradients of many.
    """
    correction = correction_of(net)
    states, logits, labels = final_states(recipe, net, [example])
    tokens = correction.tokens
    columns = labels.new_full(logits.shape[1:], len(tokens))
    columns[tokens] = torch.arange(len(tokens), device=labels.device)
    own = correction.uncapped(logits[:, tokens])
    rest = logits.index_fill_(1, tokens, -torch.inf).logsumexp(1, keepdim=True)
    return AnswerStates((states @ correction.whitening).cpu(), own.cpu(), rest.cpu(), columns[labels].cpu())


def frozen_digest(net: Any) -> bytes:
    """Return a digest of the tensors on which the states depend. The base model never changes."""
    digest = hashlib.sha256()
    for name, parameter in net.named_parameters():
        if ".lora_" in name or (CORRECTION in name and not name.endswith(".weight")):
            digest.update(parameter.detach().cpu().flatten().view(torch.uint8).numpy().tobytes())
    return digest.digest()


def tokens_digest(recipe: ChatTrainer, example: Any) -> bytes:
    digest = hashlib.sha256()
    for ids, labels in recipe.sequences(example):
        digest.update(array("i", [len(ids), *ids, *labels]))
    return digest.digest()


class StateCache:
    """Keeps the most recently used states of one model."""

    def __init__(self) -> None:
        self.capacity = CACHE_SHARE * device_memory("cpu")
        self.digest, self.nbytes = b"", 0
        self.entries = OrderedDict[bytes, AnswerStates]()

    def validate(self, net: Any) -> None:
        """Forget the states of another adapter."""
        if (digest := frozen_digest(net)) != self.digest:
            self.digest, self.nbytes = digest, 0
            self.entries.clear()

    def states(self, recipe: ChatTrainer, net: Any, example: Any) -> AnswerStates:
        if (key := tokens_digest(recipe, example)) in self.entries:
            self.entries.move_to_end(key)
            return self.entries[key]
        self.entries[key] = states = answer_states(recipe, net, example)
        self.nbytes += states.nbytes
        while self.nbytes > self.capacity:
            self.nbytes -= self.entries.popitem(last=False)[1].nbytes
        return states
