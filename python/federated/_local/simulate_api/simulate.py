"""The whole federation on one machine: the real server, real Islands, and data that you have split."""

from __future__ import annotations

import multiprocessing
import sys
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, SupportsIndex

from ..._client.connections.coordinator import OVER
from ..._client.creator import Creator, Judging
from ..._client.run import Run
from ..._client.server import Server
from ..._client.session import Session
from ..._island.models import Model, adapt
from ..._island.worker import Evaluate, Train
from ..._util.values import checked_config, whole
from ...errors import FederatedError
from .compare import check_sites, compare_sites
from .datasets import Split, split
from .federation import FORK_REMEDY, Federation
from .sites import SimulatedSite


def simulate(
    workload: str,
    net: Any,
    train: Train | None = None,
    *,
    sites: Mapping[str, Any],
    rounds: SupportsIndex = 10,
    evaluate: Evaluate | None = None,
    held_out: Callable[[Any], Any] | None = None,
    patience: SupportsIndex | None = None,
    compare: bool = False,
    show: bool = True,
    processes: SupportsIndex = 1,
    directory: str | Path | None = None,
    **config: Any,
) -> Run:
    """Train a model in a federation on this machine, and return the finished session.

    The simulation runs a real coordinator and one real Island for each site.

    Args:
        workload: A name for the workload.
        net: A PyTorch module, PEFT model, Hugging Face Trainer or dict of numpy arrays. Each site trains a copy.
        train: `train(net, task)` trains the model in place on `task.data` and may return metrics: a number, or a dict
            of numbers. Optional for a Trainer.
        sites: The data of each Island, by name.
        rounds: The number of rounds.
        evaluate: `evaluate(net)` or `evaluate(net, task)` returns the metrics of the global model at a site.
        held_out: `held_out(net)` evaluates each round's model on data that no Island has. See `Server.start()`.
        patience: Early stopping: end the session after this many rounds without improvement.
        compare: Afterwards, print for each site whether the joint model beats training alone, and keep the reports in
            `Run.comparison`. A fifth of each site's data is held out for this, unless the data have the form
            `{"train": …, "test": …}`.
        show: Show the progress of the session.
        processes: How many sites train in parallel. By default they train one after another in this process. Above 1
            each site has its own process, so changes that the functions make outside the model are lost.
        directory: A folder that keeps the coordinator with all sessions and models. By default they are deleted with
            the returned object. Repeating the call resumes an interrupted session. The functions and data may
            change in between, but not the sites, `rounds` or the config.
        **config: Keys of the session's config, such as `learning_rate=0.1`. The same `seed` gives the same model.
            With `dp_mode="record"`, `train` must apply `task.record_privacy` and confirm it.
    """
    model = adapt(net)
    processes = whole(processes, "processes")
    if processes > 1:
        refuse_gpu()
    turn = multiprocessing.get_context("fork").Semaphore(processes) if processes > 1 else nullcontext()
    splits = splits_of(sites, compare)
    workers = workers_of({name: one.data for name, one in splits.items()} or sites, model, train, evaluate, turn)
    if compare:
        check_sites(workers, splits, config)
    place = None if directory is None else Path(directory)
    federation = Federation([worker.host_id for worker in workers], place)
    federation.dp_sgd = "row" if config.get("dp_mode") == "record" else None
    session = None
    try:
        creator = federation.creator(secure=bool(config.get("secure_aggregation")))
        session = unfinished(creator, workload, {"rounds": whole(rounds, "rounds"), **checked_config(config)}, workers)
        if session is None:
            creator.publish(workload, model)
        federation.start(workload, workers, apart=processes > 1)
        judging = Judging(held_out, model, patience)
        if session is None:
            defaults = {"min_participants": len(workers), "seed": 0, **({"keep_versions": "all"} if place else {})}
            # The session's name is no key of its config.
            name = config.pop("name", None)
            session = creator.start(workload, rounds, defaults | config, judging, name)
        else:
            session = go_on(creator, session, judging)
        session.is_simulated = True
        session.watch(show, federation.check)
        run = Run(Server(creator), session)
        if compare:
            federation.stop()
            run.comparison = compare_sites(session, workers, splits)
    except BaseException as error:
        federation.stop()
        if session is not None and isinstance(error, KeyboardInterrupt):
            interrupt(session, place is not None)
            return Run(Server(creator), session)
        if session is not None and has_models(session):
            # The error keeps the coordinator running, because it refers to the session.
            error.__dict__["run"] = Run(Server(creator), session)
            print(
                "the models of the completed rounds are available in the exception's `run` attribute",
                file=sys.stderr,
            )
        else:
            federation.cluster.close()
        raise
    federation.stop()
    return run


def splits_of(sites: Any, compare: Any) -> dict[str, Split]:
    if not isinstance(compare, bool):
        raise FederatedError(f"the compare argument must be True or False, but got {compare!r:.80}")
    is_needed = compare and isinstance(sites, Mapping)
    return {str(name): split(data, f"sites[{name!r}]") for name, data in sites.items()} if is_needed else {}


def interrupt(session: Session, is_kept: bool) -> None:
    try:
        if is_kept:
            session.pause("interrupted")
            print("interrupted: repeat the same call to resume the session", file=sys.stderr)
        else:
            session.cancel("interrupted")
            print(
                "interrupted: the session was cancelled, but the models of its completed rounds are kept",
                file=sys.stderr,
            )
    except FederatedError:
        # It may have come to its end meanwhile.
        if session.status not in OVER:
            raise


def has_models(session: Session) -> bool:
    try:
        return any(row["round"] for row in session.rounds)
    except FederatedError:
        return False


def unfinished(
    creator: Creator, workload: str, given: Mapping[str, Any], workers: list[SimulatedSite]
) -> Session | None:
    """The newest session of a directory that was used before, if it has not come to its end."""
    found = [row for row in creator.sessions() if row["workload"] == workload and row["status"] not in OVER]
    if not found:
        return None
    session = creator.session(found[0]["id"], Judging())
    refuse_changes(session.document, given, {worker.host_id for worker in workers})
    return session


def refuse_changes(begun: Mapping[str, Any], given: Mapping[str, Any], sites: set[str]) -> None:
    """Of what a session began with. Functions and data are those of the new call."""
    before = {"rounds": begun["total_rounds"], **begun["config"]}
    changed = [
        f"{name}={before.get(name)!r}, not {value!r}" for name, value in given.items() if value != before.get(name)
    ]
    gone = sorted({one["host_id"] for one in begun["participants"]} - sites)
    changed += [f"the site {host_id!r}, which is missing" for host_id in gone]
    if changed:
        raise FederatedError(
            f"the directory has an interrupted session with {'; '.join(changed)}."
            " Use the same arguments to resume it, or another directory to start over"
        )


def go_on(creator: Creator, session: Session, judging: Judging) -> Session:
    """With a session that was interrupted, by hand or by a crash."""
    print(f"continuing an interrupted session: {session!r}", file=sys.stderr)
    if session.status == "paused":
        session.resume()
    return creator.session(session.id, judging)


def refuse_gpu() -> None:
    """A process that is a copy of this one cannot use its GPU."""
    torch = sys.modules.get("torch")
    if torch is not None and torch.cuda.is_initialized():
        raise FederatedError(
            "cannot use several processes after PyTorch has initialized CUDA: forked processes cannot use the GPU."
            f" {FORK_REMEDY}"
        )


def workers_of(
    sites: Mapping[str, Any],
    model: Model,
    train: Train | None,
    evaluate: Evaluate | None,
    turn: AbstractContextManager[Any],
) -> list[SimulatedSite]:
    """One for each site, with a model of its own."""
    if not isinstance(sites, Mapping):
        raise FederatedError(
            f'sites must be a dict with the data of each Island, such as {{"north": data}}, not {type(sites)}'
        )
    if not sites:
        raise FederatedError("sites is empty; pass the data of at least one Island")
    workers = []
    for host_id, data in sites.items():
        own = model.for_site(data)
        function = train or own.train or model.train
        if function is None:
            raise FederatedError("simulate() needs a training function: pass train=")
        name = f"sites[{host_id!r}]"
        workers.append(SimulatedSite(turn, str(host_id), own, function, evaluate or own.evaluate, data, name))
    return workers
