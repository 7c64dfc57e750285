"""The public class `Island`, and the runner behind it, which sites and simulations use too."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from .._util import program
from .._util.files import replacing
from .._util.values import plain
from ..errors import FederatedError
from .conversation import Conversation
from .models import adapt
from .worker import Evaluate, Train, Worker, say

__all__ = ["Evaluate", "Island", "IslandRunner", "Train", "Worker"]

# The options that select the coordinator.
CONNECTION = ("dsn", "url", "token_file", "ca_file", "insecure")


class Island:
    """A client that trains on local data and sends model updates to the coordinator.

    Without `dsn` or `url` it connects as psql does, with PGHOST, PGSERVICE, PGPASSFILE and so on.

    Args:
        host_id: The name of the Island.
        dsn: A PostgreSQL connection string.
        url: The coordinator's HTTPS address, instead of `dsn`.
        env: Additional environment variables for the `fed` process.
        **options: Options of `fed island run`, with underscores, such as `policy="rules.json"` or `token_file=...`.

    Attributes:
        host_id: The name of the Island.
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
        self._inner = IslandRunner(self.host_id, dsn=dsn, url=url, env=env, **options)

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
        """Take part in the sessions of a workload until interrupted.

        If the first task fails, its exception is raised. If a later one fails, the Island declines it and continues.
        Under torchrun, every process calls this method with its Trainer, and together they are one Island.

        Args:
            workload: The name of the workload.
            net: A PyTorch module, PEFT model, Hugging Face Trainer, Flower client or dict of numpy arrays.
            train: `train(net, task)` trains the model in place and may return metrics: a number, or a dict of
                numbers. Optional for a Trainer or a Flower client.
            samples: The number of training samples, or the data itself, which is then available as `task.data`.
            evaluate: `evaluate(net)` or `evaluate(net, task)` returns the metrics of the global model, before local
                training. If they include `num_examples`, the coordinator weights their means by it.
            until_done: Return after one session.
            on_event: Called with a dict for each event that `fed` reports. By default events are printed.
        """
        self._inner.run(workload, net, train, samples, evaluate, until_done, on_event or show_event)


class IslandRunner:
    """Holds the options and the environment of an Island's fed, and starts it."""

    def __init__(
        self,
        host_id: str,
        *,
        dsn: str | None = None,
        url: str | None = None,
        env: Mapping[str, object] | None = None,
        **options: str | float | bool | Path | None,
    ) -> None:
        self.host_id = host_id
        self.options = {"url": url, **options}
        self.env = {**os.environ, **{name: str(plain(value)) for name, value in (env or {}).items()}}
        if dsn is not None:
            self.options["dsn"], secret = program.without_password(dsn)
            self.env.update(secret)

    def arguments(self, workload: str, samples: int | None = None) -> list[str]:
        """Return the arguments of fed."""
        # A group's samples are in its members file. fed takes whatever follows the last colon for a count.
        accepted = workload if samples is None and ":" not in workload else f"{workload}:{samples or 1}"
        arguments = ["island", "run", "--host-id", self.host_id, "--accept", accepted]
        # Other programs may serve the other workloads that this Island has accepted.
        arguments += ["--only", workload]
        return arguments + flags(self.options)

    def fetch(self, workload: str, path: Path, version: int | None = None, member: str | None = None) -> None:
        """Download the workload's whole file, which also has the tensors that no round sends."""
        chosen = {"version": version, **{name: self.options.get(name) for name in CONNECTION}}
        if chosen["url"] is None and chosen["dsn"] is None:
            # An Island does not use the saved login.
            chosen["dsn"] = ""
        env = self.env if member is None else {**self.env, "FED_MEMBER": member}
        program.run("model", "export", workload, str(path), *flags(chosen), env=env)

    def run(
        self,
        workload: str,
        net: Any,
        train: Train | None,
        samples: Any,
        evaluate: Evaluate | None,
        until_done: bool,
        on_event: Callable[[dict[str, Any]], None],
    ) -> None:
        """Perform the workload's tasks with a user's model and functions, as `Island.run()` describes it."""
        model = adapt(net)
        # With its own train(), a program also coordinates its own processes.
        is_distributed = train is None and model.processes > 1
        train = train or model.train
        if train is None:
            raise FederatedError("run() needs a training function: pass train=")
        samples = model.samples if samples is None else samples
        if samples is None:
            raise FederatedError("run() needs samples=, either the training data or the number of samples")
        worker = Worker(self.host_id, model, train, evaluate or model.evaluate, samples)
        arguments = self.arguments(workload, worker.samples) + (["--exit-when-done"] if until_done else [])
        worker.fetch = partial(self.fetch, workload)
        start_fed = partial(Conversation, arguments, self.env, on_event)
        if is_distributed:
            from .distributed import DistributedWorker

            DistributedWorker(worker).serve(start_fed)
        else:
            worker.serve(start_fed())


def flags(options: Mapping[str, Any]) -> list[str]:
    """Return keyword arguments as options of fed."""
    found = []
    for name, value in options.items():
        if value is not None and value is not False:
            found.append("--" + name.replace("_", "-"))
            if value is not True:
                found.append(str(plain(value)))
    return found


def show_event(event: dict[str, Any]) -> None:
    """Print an event of fed."""
    say(f"fed: {event.get('message', event)}")


def write_members(path: Path, members: Mapping[str, Mapping[str, Any]]) -> None:
    """Write the file of the option `members`, which puts many Islands behind one `fed`.

    The file is replaced in one step, because a running fed reloads it whenever it changes.
    """
    text = json.dumps(members, default=os.fspath, indent=1, sort_keys=True)
    if not path.exists() or path.read_text() != text:
        with replacing(path) as new:
            new.write_text(text)
