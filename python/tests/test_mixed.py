"""Islands of three kinds train one model in one session: any program, a PyTorch module, and a Flower client."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from support.waiting import PATIENCE

import federated
from federated._local.cluster import Cluster
from federated._util import program

pytest.importorskip("torch")
pytest.importorskip("flwr.app")

import torch
from flwr.client import NumPyClient

RATE = 0.5
X = np.linspace(-1, 1, 40)[:, None].astype(np.float32)


def line(slope: float) -> Any:
    """What an Island wants to fit; all have the intercept 1."""
    return slope * X + 1


# Least squares as a program of its own, which knows neither this package nor PyTorch.
PROGRAM = """
import json, os
import numpy as np
from safetensors.numpy import load_file, save_file

x = np.linspace(-1, 1, 40)[:, None]
y = 3 * x + 1
model = load_file(os.environ["FED_MODEL"])
if json.load(open(os.environ["FED_TASK"]))["kind"] == "train":
    for _ in range(50):
        error = x @ model["weight"].T + model["bias"] - y
        model["weight"] = model["weight"] - np.float32(0.5 * (error * x).mean())
        model["bias"] = model["bias"] - np.float32(0.5 * error.mean())
    save_file(model, os.environ["FED_UPDATE"])
json.dump({"num_samples": len(x)}, open(os.environ["FED_RESULT"], "w"))
"""


def train(net: Any, task: federated.Task) -> None:
    optimizer = torch.optim.SGD(net.parameters(), RATE)
    for _ in range(50):
        optimizer.zero_grad()
        (0.5 * (net(torch.from_numpy(X)) - torch.from_numpy(task.data)) ** 2).mean().backward()
        optimizer.step()


class Client(NumPyClient):
    """Has arrays without names."""

    def get_parameters(self, config: dict[str, Any]) -> list[Any]:
        return [np.zeros((1, 1), np.float32), np.zeros(1, np.float32)]

    def fit(self, parameters: list[Any], config: dict[str, Any]) -> tuple[list[Any], int, dict[str, Any]]:
        weight, bias = parameters
        for _ in range(50):
            error = X @ weight.T + bias - line(2)
            weight, bias = weight - RATE * (error * X).mean(), bias - RATE * error.mean()
        return [weight, bias], len(X), {}


def test_one_model(cluster: Cluster, tmp_path: Path) -> None:
    def options(host_id: str) -> dict[str, Any]:
        with cluster.connect() as admin:
            admin.execute(f"CREATE ROLE {host_id} LOGIN IN ROLE federated_island")
            admin.execute("SELECT federated_register_island(%s, role_name => %s)", (host_id, host_id))
        return {"dsn": cluster.dsn(host_id), "state_dir": tmp_path / host_id, "heartbeat": 0.5}

    def plain() -> None:
        (tmp_path / "program.py").write_text(PROGRAM)
        arguments = ["island", "run", "--host-id", "plain", "--accept", "mixed:40", "--exit-when-done"]
        for name, value in plain_options.items():
            arguments += [f"--{name.replace('_', '-')}", str(value)]
        trainer = f"{sys.executable} {tmp_path / 'program.py'}"
        subprocess.run([program.path(), *arguments, "--train", trainer], check=True, timeout=PATIENCE)

    def module() -> None:
        island = federated.Island("module", **module_options)
        island.run("mixed", torch.nn.Linear(1, 1), train, samples=line(1), until_done=True)

    def flower() -> None:
        federated.flower.run("flower", "mixed", Client(), until_done=True, **flower_options)

    plain_options, module_options, flower_options = map(options, ("plain", "module", "flower"))
    server = federated.connect(cluster.dsn("alice"))
    server.publish("mixed", torch.nn.Linear(1, 1))
    islands: list[Callable[[], None]] = [plain, module, flower]
    threads = [threading.Thread(target=island, daemon=True) for island in islands]
    for thread in threads:
        thread.start()
    run = server.start("mixed", 3, min_participants=3, min_updates=3).wait(show=False)
    for thread in threads:
        thread.join(PATIENCE)
        assert not thread.is_alive()
    assert [row["updates"] for row in run.rounds[1:]] == [3, 3, 3]
    net = run.last().load(torch.nn.Linear(1, 1))
    assert net.weight.item() == pytest.approx(2, abs=0.05), "the mean of the slopes 3, 1 and 2"
    assert net.bias.item() == pytest.approx(1, abs=0.05)
