"""Tests whether a model has begun to memorise strings or whole answers of its training examples.

A string is watched if its prompt lacks it and the base model finds it very unlikely. It counts as memorised once its
loss has fallen to a third of the base's, which is several rounds before a model recites it. It is reported only if
the strings of held-out rows do clearly worse.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property, partial
from typing import Any

import torch

from ..._compute.graphs import with_memory_of_graphs
from ..._compute.modes import evaluating
from ..._compute.packing import ScoredRow, logits_at
from ..._read.example import Example
from ..._util.progress import progress
from ...recipes.chat.computation import padded
from ...recipes.chat.trainer import ChatTrainer
from ...recipes.loop import batches, count_within
from .controls import unexplained
from .probes import RARE, Probe, ProbeFinder

# Short sequences share a pass, which then needs no more memory than one conversation of the default max_length.
BATCH_TOKENS = 512
# At most so many held-out rows are controls. They are in the order of a hash.
MAX_CONTROL_ROWS = 300


def packed_tokens(recipe: ChatTrainer) -> int:
    """Return the tokens of a packed pass. A GPU takes hardly longer for a whole micro-batch."""
    budget = recipe.computation.budget
    fitting = budget.tokens / (1 + budget.answer_cost) if budget.token_bytes else 0
    return max(BATCH_TOKENS, int(min(fitting, recipe.micro_batch_tokens)))


def scored_row(tokens: Sequence[int], places: Sequence[int]) -> ScoredRow:
    return ScoredRow.of(tokens, [place - 1 for place in places])


def token_losses(recipe: ChatTrainer, net: Any, rows: Sequence[tuple[Sequence[int], Sequence[int]]]) -> list[float]:
    """Return the losses at the ascending places of each row, which is a pair of tokens and places."""
    if (logits := recipe.computation.runner.packed_logits(net, [scored_row(*row) for row in rows])) is not None:
        labels = torch.tensor([tokens[place] for tokens, places in rows for place in places], device=recipe.device)
        return list(torch.nn.functional.cross_entropy(logits, labels, reduction="none").tolist())
    # The rows may have been counted as a packed sequence.
    if len(rows) > (size := max(1, BATCH_TOKENS // max(places[-1] for _, places in rows))):
        return [loss for part in batches(rows, size) for loss in token_losses(recipe, net, part)]
    # No token attends to the padding, because that follows it.
    ids = padded([tokens[: places[-1] + 1] for tokens, places in rows], 0).to(recipe.device)
    needed = torch.zeros_like(ids[:, 1:], dtype=torch.bool)
    for row, (_, places) in enumerate(rows):
        needed[row, [place - 1 for place in places]] = True
    logits = logits_at(net, needed.flatten().nonzero()[:, 0], input_ids=ids[:, :-1], use_cache=False).float()
    return list(torch.nn.functional.cross_entropy(logits, ids[:, 1:][needed], reduction="none").tolist())


class RecitalTest:
    """Scores the probes of some training examples. Held-out examples of the same site are their control group."""

    def __init__(self, recipe: ChatTrainer, examples: Sequence[Example], held_out: Sequence[Example] = ()) -> None:
        self.recipe, self.finder, self.held_out = recipe, ProbeFinder(recipe, examples), held_out[:MAX_CONTROL_ROWS]

    def all_probes(self) -> Iterator[Probe]:
        """Yield the identifiers, rare strings and rare answers of all examples."""
        return self.finder.all_probes(self.finder.examples)

    @cached_property
    def controls(self) -> list[Probe]:
        return list(self.finder.controls(self.held_out))

    def findings(self, net: Any, losses: dict[Probe, float]) -> tuple[set[str], set[str]]:
        """Return the leaks and shared labels among all tested probes. The controls are scored only for a suspect."""
        if not memorised(losses):
            return set(), set()
        return leaks_and_labels(unexplained(losses, self.losses(net, self.watched(net, self.controls))))

    def watched(self, net: Any, probes: Iterable[Probe]) -> list[Probe]:
        """Return the probes that the base model cannot guess. It scores each probe only once."""
        seen, chosen = Counter[str](), []
        for probe in dict.fromkeys(probes):
            seen[probe.text] += 1
            if seen[probe.text] <= RARE:
                chosen.append(probe)
        for probe, loss in self.losses(net, [one for one in chosen if one.base_loss is None], as_base=True).items():
            probe.base_loss = loss
        return [probe for probe in chosen if not probe.is_guessable]

    def losses(self, net: Any, probes: Iterable[Probe], as_base: bool = False) -> dict[Probe, float]:
        """Return the loss of each probe in nats, given the true tokens before it."""
        places = {probe: probe.rare_places if as_base else probe.places for probe in probes}
        if not places:
            return {}
        sequences = {id(probe.tokens): probe.tokens.ids for probe in places}
        needed: dict[int, set[int]] = {}
        for probe, own in places.items():
            for place in own:
                needed.setdefault(id(probe.tokens), set()).add(place)
        waiting = sorted(((key, sorted(own)) for key, own in needed.items()), key=lambda row: row[1][-1])
        found: dict[tuple[int, int], float] = {}
        self.recipe.computation.try_packing(net)
        shown = progress("checking for memorised strings", len(waiting))
        with evaluating(net, as_base), self.recipe.autocast(), shown as advance:
            while waiting:
                rows = ([scored_row(sequences[key], own)] for key, own in reversed(waiting))
                size = count_within(self.recipe.computation.runner.packed_lengths(rows), packed_tokens(self.recipe))
                size = size or max(1, BATCH_TOKENS // waiting[-1][1][-1])
                batch, waiting[-size:] = waiting[-size:], []
                scored = [(sequences[key], own) for key, own in batch]
                losses = with_memory_of_graphs(partial(token_losses, self.recipe, net, scored))
                found.update(zip(((key, place) for key, own in batch for place in own), losses, strict=True))
                advance(len(batch))
        return {probe: sum(found[id(probe.tokens), place] for place in own) for probe, own in places.items()}


def memorised(losses: dict[Probe, float], margin: float = 1.0) -> set[str]:
    return {probe.text for probe, loss in losses.items() if loss <= margin * probe.limit}


def leaks_and_labels(losses: dict[Probe, float]) -> tuple[set[str], set[str]]:
    """Divide the memorised strings into possible leaks of the site, and labels that it shares with others."""
    leaks = memorised({probe: loss for probe, loss in losses.items() if not probe.is_shared_label})
    return leaks, memorised(losses) - leaks
