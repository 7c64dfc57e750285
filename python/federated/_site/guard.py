"""Checks each update of a site that redacts for memorised strings, before it is sent.

The check covers the strings on which the round trains, and a small sample of others. Its work therefore follows the
size of the round, and not that of the file.
"""

from __future__ import annotations

import math
import time
import zlib
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from itertools import chain, islice
from random import Random
from statistics import fmean
from typing import Any

import torch

from .._evaluate.memorisation.probes import Probe
from .._evaluate.memorisation.recital import RecitalTest, memorised, packed_tokens
from .._evaluate.protection import Protection
from .._island.task import Task, state_of
from .._island.worker import Declined, Train
from .._read.example import Example
from .._util.text import say
from ..recipes.chat.trainer import ChatTrainer
from ..recipes.loop import step_count, trained_indexes
from .members import Member
from .memorised import KNOWN, MASKED, NOISY, SHARED, add_strings, describe, strings_of

MAX_REPEATS = 2
# Strings within this factor of their limit are masked from the next attempt or round on, which saves most repeats.
EARLY_MARGIN = 1.35
CLEARLY_LIKELIER = math.log(10)
# A string without a loss can reach its limit by its format alone. Below this loss, sampling would soon produce it.
RECITABLE = math.log(20)
# The sample has this share of the round's conversations, up to a maximum. So many are searched for it.
SAMPLE_SHARE, MAX_SAMPLE, SEARCHED = 1 / 32, 8, 64
# The dry run times one conversation for so many tokens of a pass.
TIMED_TOKENS = 128


class RoundTest(RecitalTest):
    """Chooses the probes of a round, and searches each conversation only when a round first needs it."""

    def __init__(self, recipe: ChatTrainer, examples: Sequence[Example], held_out: Sequence[Example] = ()) -> None:
        super().__init__(recipe, examples, held_out)
        self.examples = examples
        self.identifiers = cache(lambda index: list(self.finder.identifiers(examples[index])))
        self.strings = cache(lambda index: list(self.finder.rare_strings(examples[index])))
        self.learned = cache(self.find_learned)

    def find_learned(self, index: int) -> list[Probe]:
        """Return the rare strings that get a loss. A memorised one stays under watch after it has been replaced."""
        if not (probes := self.strings(index)):
            return []
        views = self.recipe.redrawn([self.examples[index]])
        text = "\0".join(part.text for view in views for part in self.finder.answers(view))
        return [probe for probe in probes if probe.text in text or probe.text in self.recipe.redactor.hidden]

    def drawn(self, seed: object) -> list[int]:
        return Random(str(seed)).sample(range(len(self.examples)), min(SEARCHED, len(self.examples)))

    def sample(self, seed: object, size: int) -> list[list[Probe]]:
        """Return the probes of up to `size` conversations, in which there is something to test."""
        found = (self.identifiers(index) + self.strings(index) for index in self.drawn(seed))
        return list(islice((own for own in found if not all(probe.is_guessable for probe in own)), size))


def sample_size(trained: float) -> int:
    return min(MAX_SAMPLE, math.ceil(SAMPLE_SHARE * trained))


class RecitalGuard:
    """Wraps the training of one member, for one reading of its data."""

    def __init__(self, member: Member, recipe: ChatTrainer) -> None:
        self.member, self.recipe = member, recipe
        self.session: str | None = None

    def note(self, kind: str, strings: Collection[str]) -> None:
        if add_strings(self.member.folder, kind, strings):
            protection = Protection.of(self.recipe.spec, self.recipe.site_context.redacts)
            say(*(f"{self.member.host_id}: {line}" for line in describe(self.member.folder, protection, [kind])))

    def report(self, kind: str, net: Any, losses: dict[Probe, float]) -> None:
        leaks, labels = self.test.findings(net, losses)
        self.note(kind, leaks)
        self.note(SHARED, labels)

    def begin(self, task: Task) -> None:
        if self.session != task.session:
            self.test, self.session = RoundTest(self.recipe, task.data.trained, task.data.held_out), task.session

    def train_with_noise(self, train: Train, net: Any, task: Task) -> None:
        """Only warn: a repeat or a mask that depends on other rows would break the privacy accounting."""
        train(net, task)
        self.begin(task)
        # The rows that DP-SGD has drawn are secret, so a larger sample stands for them.
        probes = self.test.watched(net, chain(*self.test.sample((task.session, task.round), SEARCHED)))
        self.report(NOISY, net, self.test.losses(net, probes))

    def train(self, net: Any, task: Task) -> None:
        """Train a round, and repeat it without the strings that it has begun to memorise."""
        self.begin(task)
        indexes = trained_indexes(task)
        own = [probe for index in indexes for probe in self.test.learned(index)]
        sample = self.test.sample((task.session, task.round), sample_size(len(indexes)))
        probes = self.test.watched(net, chain(own, *sample))
        # Identifiers never reach the training, so only the received model can know them.
        self.report(KNOWN, net, self.test.losses(net, [probe for probe in probes if probe.is_identifier]))
        self.train_and_check(net, task, [probe for probe in probes if not probe.is_identifier], set(own))
        # The steps of all attempts would mislead FedNova, and tell the coordinator of the repeats.
        state_of(task).logged["local_steps"] = step_count(task)

    def train_and_check(self, net: Any, task: Task, probes: list[Probe], own: set[Probe]) -> None:
        received, reached, state = snapshot(net), set[Probe](), state_of(task)
        for _ in range(1 + MAX_REPEATS):
            self.recipe.redactor.hide(hidden := strings_of(self.member.folder, MASKED))
            restore(received)
            if file := state.checkpoint:
                # An attempt must not continue an earlier one, which has learned the strings that are now hidden.
                state.checkpoint = file.with_suffix(f".{zlib.crc32(ascii(sorted(hidden)).encode())}")
            self.recipe.train(net, task)
            losses = self.test.losses(net, probes)
            reached |= {probe for probe, loss in losses.items() if loss <= probe.limit}
            own_losses = {probe: loss for probe, loss in losses.items() if probe in own}
            self.note(MASKED, memorised(own_losses, EARLY_MARGIN))
            if memorised(own_losses) <= hidden:
                break
        learned = {probe for probe in own if probe.text not in hidden}
        suspects = [probe for probe, loss in losses.items() if loss <= (probe.limit if probe in learned else RECITABLE)]
        with with_weights(net, received):
            before = self.test.losses(net, [one for one in probes if one in reached or one in suspects])
            # The other probes are not known, but count as tested.
            self.report(KNOWN, net, dict.fromkeys(probes, math.inf) | before)
        if any(before[probe] - losses[probe] > CLEARLY_LIKELIER for probe in suspects):
            say(f"{self.member.host_id} declines this round, because its update would teach a private string.")
            raise Declined("own_check")


def time_check(recipe: ChatTrainer, net: Any, examples: Sequence[Example], trained: float) -> tuple[float, float]:
    """Estimate the seconds of the base's and of the model's pass, in a round of `trained` conversations."""
    test = RoundTest(recipe, examples)
    if not (sample := test.sample(0, SEARCHED)):
        return 0.0, 0.0
    share = fmean(bool(test.learned(index)) for index in test.drawn(0))
    checked = len(sample) if recipe.privacy else share * trained + sample_size(trained)
    timed = sample[: packed_tokens(recipe) // TIMED_TOKENS]
    scale, start = checked / len(timed), time.monotonic()
    watched = test.watched(net, chain(*timed))
    middle = time.monotonic()
    test.losses(net, watched)
    return scale * (middle - start), scale * (time.monotonic() - middle)


def snapshot(net: Any) -> dict[Any, Any]:
    return {parameter: parameter.detach().clone() for parameter in net.parameters() if parameter.requires_grad}


@contextmanager
def with_weights(net: Any, values: dict[Any, Any]) -> Iterator[None]:
    current = snapshot(net)
    restore(values)
    try:
        yield
    finally:
        restore(current)


def restore(values: dict[Any, Any]) -> None:
    with torch.no_grad():
        for parameter, value in values.items():
            parameter.copy_(value)
