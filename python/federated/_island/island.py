"""An Island: data that stays where it is, and a model that is trained on it."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from .. import _program
from .._values import plain
from ..errors import FederatedError
from ..models import adapt
from .conversation import Conversation
from .worker import Evaluate, Train, Worker, say

__all__ = ["Evaluate", "Island", "Train", "Worker"]

# Options that say where the server is.
CONNECTION = ("dsn", "url", "token_file", "ca_file", "insecure")


class Island:
    """Who this is, and where its server is.

    Without `dsn` or `url` the server is found as psql finds it: PGHOST, PGSERVICE, PGPASSFILE and so on. Other
    options are those of `fed island run`, with underscores: `policy="rules.json"`, `journal=…`, `identity=…`.
    """

    def __init__(
        self,
        host_id: str,
        *,
        dsn: str | None = None,
        url: str | None = None,
        env: Mapping[str, object] | None = None,
        **options: str | float | bool | Path | None,
    ) -> None:
        self.host_id = str(host_id)
        self.options = {"url": url, **options}
        self.env = {**os.environ, **{name: str(plain(value)) for name, value in (env or {}).items()}}
        if dsn is not None:
            self.options["dsn"], secret = _program.without_password(dsn)
            self.env.update(secret)

    def arguments(self, workload: str, samples: int) -> list[str]:
        """The command line of fed."""
        arguments = ["island", "run", "--host-id", self.host_id, "--accept", f"{workload}:{samples}"]
        # What the host has accepted for other programs is theirs.
        arguments += ["--only", workload]
        return arguments + flags(self.options)

    def fetch(self, workload: str, path: Path, version: int | None = None) -> None:
        """Writes the workload's file, with what does not travel in rounds."""
        chosen = {"version": version, **{name: self.options.get(name) for name in CONNECTION}}
        if chosen["url"] is None and chosen["dsn"] is None:
            # An Island does not use the saved login.
            chosen["dsn"] = ""
        _program.run("model", "export", workload, str(path), *flags(chosen), env=self.env)

    def run(
        self,
        workload: str,
        net: Any,
        train: Train | None = None,
        *,
        samples: Any = None,
        evaluate: Evaluate | None = None,
        until_done: bool = False,
        on_event: Callable[[dict[str, Any]], None] | None = None,
    ) -> None:
        """Takes part in the sessions of a workload until it is interrupted; `until_done`: in one.

        `train(net, task)` trains the model where it is and may return metrics. `evaluate(net)`, or
        `evaluate(net, task)`, returns metrics of the model as it came, before it is trained. With `num_examples`
        among them, their means are weighted by that count. `samples` is how much data there is, or the data itself,
        which the functions then find in `task.data`.

        If the first task fails, so does this. Later ones are declined, and the Island goes on.
        """
        model = adapt(net)
        train = train or model.train
        if train is None:
            raise FederatedError("run() needs a function that trains")
        samples = model.samples if samples is None else samples
        if samples is None:
            raise FederatedError("run() needs samples: how much data is trained on, or the data")
        worker = Worker(self.host_id, model, train, evaluate or model.evaluate, samples)
        arguments = self.arguments(workload, worker.samples) + (["--exit-when-done"] if until_done else [])
        worker.fetch = partial(self.fetch, workload)
        worker.serve(Conversation(arguments, self.env, on_event or show_event))


def flags(options: Mapping[str, Any]) -> list[str]:
    """As fed has them on its command line."""
    found = []
    for name, value in options.items():
        if value is not None and value is not False:
            found.append("--" + name.replace("_", "-"))
            if value is not True:
                found.append(str(plain(value)))
    return found


def show_event(event: dict[str, Any]) -> None:
    """What fed has to say."""
    say(f"fed: {event.get('message', event)}")
