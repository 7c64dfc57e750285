"""A real Island with a Trainer uses the rows and rates of a plain PyTorch loop, and reaches its weights.

FEDERATED_TEST_SEED draws other combinations.
"""

from __future__ import annotations

import itertools
import json
import math
import os
import random
import signal
import uuid
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest
from conftest import add_island
from forked import Forked, fork_server

import federated
from federated._local.cluster import Cluster

pytest.importorskip("trl")

import torch
import trainer_site
from trainer_site import BATCH, EPSILON, RATE, ROUNDS, Combination, build_net, tokens_of

Rounds = list[list[dict[str, Any]]]

CHOICES: dict[str, list[Any]] = {
    "rows": [24, 22],
    "sampling": ["random", "random", "sequential", "group_by_length"],
    "length": ["max_steps", "local_steps", "local_epochs"],
    "count": [1, 2, 4],
    "accumulation": [1, 2, 4],
    "optimizer": ["sgd", "adamw_torch"],
    "schedule": ["linear", "cosine", "constant_with_warmup", "own"],
    "warmup": [0, 3, 0.25],
    "max_grad_norm": [0, 0.2],
    "data_seed": [None, 5],
    "checkpointing": [False, True],
    "evaluates": [False, True],
    "alternates": [False, True],
    "proximal_mu": [0, 0.5],
}


def drawn() -> Iterator[Any]:
    """Draw the arguments for each combination of processes, restart, Trainer class and kind of data."""
    generator = random.Random(int(os.environ.get("FEDERATED_TEST_SEED", 0)))
    for fixed in itertools.product([1, 2], [False, True], ["Trainer", "SFTTrainer"], ["list", "stream"]):
        case = Combination(*fixed, **{name: generator.choice(values) for name, values in CHOICES.items()})
        if case.data == "stream":
            case.sampling = "sequential"
            case.length = case.length.replace("local_epochs", "max_steps")
        if case.processes == 2:
            # Two processes would fill an incomplete batch with repeated rows.
            case.rows = 24
        if case.schedule == "own":
            case.optimizer = "sgd"
        yield pytest.param(case, marks=pytest.mark.slow, id="-".join(map(str, fixed)))


QUICK = [
    pytest.param(Combination(processes=2, evaluates=True, alternates=True, warmup=3, proximal_mu=0.5), id="ranks"),
    pytest.param(Combination(restart=True, trainer="SFTTrainer", data="stream", schedule="own"), id="stream"),
    pytest.param(Combination(length="local_epochs", count=1, rows=22, accumulation=4, data_seed=5), id="epochs"),
]


@pytest.fixture(scope="module", autouse=True)
def preloaded_trainers() -> Iterator[None]:
    with fork_server("trl.trainer.sft_trainer"):
        yield


def config_of(case: Combination) -> dict[str, Any]:
    config = {"seed": 1, "proximal_mu": case.proximal_mu, "keep_versions": "all", "heartbeat_timeout": 600}
    if case.length != "max_steps":
        config[case.length] = case.count
    if case.alternates:
        config["lora"] = "alternate"
    return config


def run_site(case: Combination, name: str, dsn: str, folder: Path, attempt: str) -> list[Forked]:
    """Run the site's processes until they exit, with the variables that torchrun sets."""
    ranks = []
    for rank in map(str, range(case.processes)):
        env = dict(os.environ)
        env["PYTHONPATH"] = os.pathsep.join([str(Path(__file__).parent), env.get("PYTHONPATH", "")])
        if case.processes > 1:
            env.update(RANK=rank, LOCAL_RANK=rank, WORLD_SIZE="2", LOCAL_WORLD_SIZE="2")
            env.update(MASTER_ADDR="127.0.0.1", GLOO_SOCKET_IFNAME="lo")
        arguments = ("import trainer_site; trainer_site.main()", name, dsn, json.dumps(asdict(case)), attempt)
        ranks.append(Forked(*arguments, log=folder / f"{attempt}-{rank}.log", env=env, cwd=folder))
    try:
        for process in ranks:
            process.wait()
    finally:
        for process in ranks:
            process.send_signal(signal.SIGKILL)
    return ranks


def run_session(case: Combination, cluster: Cluster, server: Any, folder: Path) -> tuple[Any, list[Forked]]:
    name = f"trainer_{uuid.uuid4().hex[:8]}"
    add_island(cluster, name)
    server.publish(name, build_net())
    run = server.start(name, ROUNDS, min_participants=1, **config_of(case))
    if case.restart:
        first, *_ = run_site(case, name, cluster.dsn(name), folder, "crashing")
        assert first.returncode == 9, first.log.read_text()
    return run, run_site(case, name, cluster.dsn(name), folder, "last")


def recorded(folder: Path) -> Rounds:
    """Return the steps of each round, with the batches of all ranks joined."""
    rounds, *others = (list(map(json.loads, path.read_text().splitlines())) for path in sorted(folder.glob("steps-*")))
    for other in others:
        for step, same in zip(itertools.chain(*rounds), itertools.chain(*other), strict=True):
            step["batches"] = [left + right for left, right in zip(step["batches"], same["batches"], strict=True)]
    return rounds


def checked_epochs(case: Combination, rounds: Rounds) -> list[list[int]]:
    """Return the order of each epoch. A shuffled one is the site's choice, but must have each row once."""
    seen = [row for step in itertools.chain(*rounds) for batch in step["batches"] for row in batch]
    epochs = chunks(seen, case.rows)
    if case.data == "stream" or case.sampling == "sequential":
        return [list(range(case.rows))] * len(epochs)
    assert all(len(set(epoch)) == len(epoch) for epoch in epochs), "an epoch repeats a row"
    assert len({tuple(epoch[:BATCH]) for epoch in epochs}) == len(epochs), "an order is repeated"
    return epochs


def chunks(items: list[Any], size: int) -> list[list[Any]]:
    return [items[start : start + size] for start in range(0, len(items), size)]


def plain_rate(case: Combination, step: int, total: int) -> float:
    if case.schedule == "own":
        return RATE * 0.9**step
    warmup = case.warmup if case.warmup >= 1 else math.ceil(case.warmup * total)
    if step < warmup:
        return RATE * step / warmup
    progress = (step - warmup) / (total - warmup)
    return RATE * {"linear": 1 - progress, "cosine": (1 + math.cos(math.pi * progress)) / 2}.get(case.schedule, 1)


def plain_rounds(case: Combination, epochs: list[list[int]]) -> Rounds:
    """Return the steps of one uninterrupted run, divided into rounds."""
    if case.length == "local_epochs":
        steps = [step for epoch in epochs for step in chunks(chunks(epoch, BATCH), case.accumulation)]
        per_round = case.count * math.ceil(case.rows / BATCH / case.accumulation)
    else:
        steps = chunks([batch for epoch in epochs for batch in chunks(epoch, BATCH)], case.accumulation)
        per_round = case.count
    total = ROUNDS * per_round
    return chunks([{"batches": steps[n], "rate": plain_rate(case, n, total)} for n in range(total)], per_round)


def train_plainly(case: Combination, net: Any, number: int, steps: list[dict[str, Any]]) -> None:
    active = ("lora_B" if number % 2 else "lora_A") if case.alternates else "lora_"
    parameters = [parameter for name, parameter in net.named_parameters() if active in name]
    received = [parameter.detach().clone() for parameter in parameters]
    optimizer = torch.optim.SGD(parameters) if case.optimizer == "sgd" else torch.optim.Adam(parameters, eps=EPSILON)
    for step in steps:
        tokens = torch.tensor([tokens_of(row) for batch in step["batches"] for row in batch])
        net.zero_grad()
        net(input_ids=tokens, labels=tokens).loss.backward()
        if case.max_grad_norm:
            torch.nn.utils.clip_grad_norm_(parameters, case.max_grad_norm)
        for parameter, start in zip(parameters, received, strict=True):
            parameter.grad += case.proximal_mu * (parameter.detach() - start)
        optimizer.param_groups[0]["lr"] = step["rate"]
        optimizer.step()


def weights_of(net: Any) -> torch.Tensor:
    return torch.nn.utils.parameters_to_vector(net.parameters()).detach()


def compare_with_plain_loop(case: Combination, run: Any, rounds: Rounds) -> None:
    expected = plain_rounds(case, checked_epochs(case, rounds))
    plain, joint = build_net(), build_net()
    initial, reports = weights_of(plain), {row["round"]: row for row in run.rounds}
    for number, (steps, plain_steps) in enumerate(zip(rounds, expected, strict=True), 1):
        rates, report = [step["rate"] for step in plain_steps], reports[number]
        assert [step["batches"] for step in steps] == [step["batches"] for step in plain_steps]
        assert [step["rate"] for step in steps] == pytest.approx(rates)
        assert report["train_learning_rate"] == pytest.approx(max(rates))
        assert report["train_local_steps"] == len(plain_steps)
        assert report["samples"] == (case.count * case.accumulation * BATCH if case.data == "stream" else case.rows)
        before = weights_of(joint)
        plain.load_state_dict(joint.state_dict())
        train_plainly(case, plain, number, plain_steps)
        run._inner.version(report["version_id"]).load(joint)
        error, update = weights_of(joint) - weights_of(plain), weights_of(plain) - before
        assert error.norm() <= 1e-3 * update.norm() + 1e-6, f"round {number}"
    assert (weights_of(joint) - initial).norm() > 0.005


@pytest.mark.parametrize("case", [*QUICK, *drawn()])
def test_an_island_trains_as_a_plain_loop(case: Combination, cluster: Cluster, server: Any, tmp_path: Path) -> None:
    print(case)
    run, ranks = run_session(case, cluster, server, tmp_path)
    for process in ranks:
        assert process.returncode == 0, process.log.read_text()
    assert run.status == "completed"
    compare_with_plain_loop(case, run, recorded(tmp_path))


def test_a_simulation_trains_as_an_island(cluster: Cluster, server: Any, tmp_path: Path) -> None:
    case, folder = Combination(length="local_steps", sampling="group_by_length", warmup=3), tmp_path / "simulation"
    trainer = trainer_site.build_trainer(case, folder)
    trainer.add_callback(trainer_site.Recorder(folder / "steps-0"))
    sites = {"north": trainer.train_dataset}
    run = federated.simulate("plain", trainer, sites=sites, rounds=ROUNDS, show=False, **config_of(case))
    compare_with_plain_loop(case, run, recorded(folder))
    run_session(case, cluster, server, tmp_path)
    assert recorded(tmp_path) == recorded(folder)


def test_ranks_with_different_updates_send_none(cluster: Cluster, server: Any, tmp_path: Path) -> None:
    run, ranks = run_session(Combination(processes=2, trainer="bypassing"), cluster, server, tmp_path)
    for process in ranks:
        assert process.returncode == 1 and "ranks 0 and 1 hold different updates" in process.log.read_text()
    assert "declin" in ranks[0].log.read_text()
    assert [one["rounds_completed"] for one in run.document["participants"]] == [0]
