"""Runs fed island step for a site without training, so it needs neither PyTorch nor the site's data."""

from __future__ import annotations

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ..._island.conversation import Conversation
from ..._island.island import flags, show_event
from ...errors import FederatedError
from .. import checkpoints
from ..data import member_options
from ..gate import Gate
from ..runner import NeedsOwner, island_of
from ..site import Site
from ..status import State

# Seconds for which the coordinator counts the site as present after a step. This outlasts a login node's reboot.
INTERVAL_SECONDS = 900
STEP = ("island", "step", "--interval", str(INTERVAL_SECONDS))


def refuse_tenants(site: Site) -> None:
    if site.settings.tenants:
        raise FederatedError(
            f"{site.name} has tenants, which cannot train in batch jobs. Run it with fed join --resume {site.name}"
        )


def refuse_left(site: Site) -> None:
    if site.status.state is State.LEFT:
        raise NeedsOwner(
            f"{site.name} has left its workload. To take part again, run fed join --resume {site.name} --once"
            " in a terminal"
        )


@contextmanager
def excluding_steps(site: Site) -> Iterator[None]:
    """Wait until the login node's step has ended, and keep the next one from beginning."""
    with site.folder.step_lock.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


class Stepper:
    """Sends heartbeats, messages of secure aggregation and finished updates, and leaves all training for later."""

    def __init__(self) -> None:
        # The messages of the last step and of this one. Each step would repeat a lasting warning.
        self.known: set[str] = set()
        self.heard: set[str] = set()

    def step(self, site: Site, gate: Gate, decline: str | None = None) -> bool:
        """Return whether a task waits for a trainer. With the name of a fixed reason, such a task is declined."""
        (member,) = site.members.known()
        island = island_of(site, gate, member_options(site.settings, member))
        # Without --accept, the consent and the samples stay as the last job has stated them.
        arguments = [*STEP, "--host-id", site.host_id, "--only", site.settings.workload, *flags(island.options)]
        self.known, self.heard = self.heard, set()
        conversation = Conversation(arguments, island.env, lambda event: self.on_event(site, event))
        conversation.keeps_task, is_waiting = True, False
        try:
            # tasks() would have the round's epsilon charged.
            while conversation.next_task() is not None:
                if decline:
                    conversation.answer("the site has declined", decline)
                else:
                    conversation.send({"fed": "later"})
                    is_waiting = True
            conversation.check_exit()
        finally:
            conversation.close()
        return is_waiting

    def on_event(self, site: Site, event: dict[str, Any]) -> None:
        if event.get("event") == "accepted":
            checkpoints.remove(site.folder)
        elif event.get("level") != "warning":
            return
        self.heard.add(message := event["message"])
        if message not in self.known:
            show_event(event)
