"""Checks each update of a site that masks for memorised strings, before it is sent."""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Any

import torch

from .._island.worker import Declined, Train
from .._models.task import Task
from .._text import say
from ..recipes.chat.recipe import Chat
from ..recipes.chat.recital import Probe, RecitalTest, memorised
from ..recipes.loop import step_count
from .members import Member
from .memorised import KNOWN, MASKED, NOISY, add_strings, strings_of

MAX_REPEATS = 2
# Strings within this factor of their limit are masked from the next attempt or round on, which saves most repeats.
EARLY_MARGIN = 1.35
CLEARLY_LIKELIER = math.log(10)
# A masked string can reach its limit by its format alone. Below this loss, sampling would soon produce it.
RECITABLE = math.log(20)


class RecitalGuard:
    """Wraps the training of one member, for one reading of its data."""

    def __init__(self, member: Member, recipe: Chat) -> None:
        self.member, self.recipe = member, recipe
        self.session: str | None = None

    def note(self, kind: str, strings: Collection[str]) -> None:
        say(*(f"{self.member.host_id}: {line}" for line in add_strings(self.member.folder, kind, strings)))

    def begin(self, net: Any, task: Task) -> None:
        """Choose the strings of a session, and see whether its first model knows any."""
        if self.session != task.session:
            self.test = RecitalTest(self.recipe, net, task.data.trained)
            self.note(KNOWN, memorised(self.test.losses(net, self.test.probes)))
            self.session = task.session

    def train_with_noise(self, train: Train, net: Any, task: Task) -> None:
        """Only warn: a repeat or a mask that depends on other rows would break the privacy accounting."""
        train(net, task)
        if self.session != task.session:
            self.test, self.session = RecitalTest(self.recipe, net, task.data.trained), task.session
        self.note(NOISY, memorised(self.test.losses(net, self.test.probes)))

    def train(self, net: Any, task: Task) -> None:
        """Train a round, and repeat it without the strings that it has begun to memorise."""
        self.begin(net, task)
        received = snapshot(net)
        # Identifiers never reach the training, so one test in each session suffices for them.
        probes = [probe for probe in self.test.probes if not probe.is_identifier]
        for _ in range(1 + MAX_REPEATS):
            self.recipe._hidden = hidden = strings_of(self.member.folder, MASKED)
            restore(received)
            self.recipe.train(net, task)
            losses = self.test.losses(net, probes)
            self.note(MASKED, memorised(losses, EARLY_MARGIN))
            if memorised(losses) <= hidden:
                break
        suspects = {
            one: loss for one, loss in losses.items() if loss <= (RECITABLE if one.text in hidden else one.limit)
        }
        if suspects:
            self.compare_with_received(net, received, suspects)
        # The steps of all attempts would mislead FedNova, and tell the coordinator of the repeats.
        task._logged["local_steps"] = step_count(task)

    def compare_with_received(self, net: Any, received: dict[Any, Any], suspects: dict[Probe, float]) -> None:
        trained = snapshot(net)
        restore(received)
        before = self.test.losses(net, suspects)
        restore(trained)
        self.note(KNOWN, memorised(before))
        if any(before[probe] - loss > CLEARLY_LIKELIER for probe, loss in suspects.items()):
            say(f"{self.member.host_id} declines this round, because its update would teach a private string.")
            raise Declined("own_check")


def snapshot(net: Any) -> dict[Any, Any]:
    return {parameter: parameter.detach().clone() for parameter in net.parameters() if parameter.requires_grad}


def restore(values: dict[Any, Any]) -> None:
    with torch.no_grad():
        for parameter, value in values.items():
            parameter.copy_(value)
