"""Runs the command with which the ending of a failed session continues it."""

from __future__ import annotations

import os
import re
import subprocess
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from conftest import add_island
from psycopg.conninfo import conninfo_to_dict
from safetensors.numpy import load_file
from support.coordinator import own_home  # noqa: F401 - a fixture
from support.waiting import PATIENCE, has_ended, until

import federated
from federated import Task
from federated._local.cluster import Cluster
from federated._util import program

WORKLOAD = "St. Ann's $HOME"
SITES = ("continued-a", "continued-b", "continued-c")


def step(weights: dict[str, Any], task: Task) -> None:
    if task.round == 3:
        raise OSError("the disk has failed")
    weights["w"] = weights["w"] + 0.25


def take_part(island: federated.Island) -> None:
    # An Island raises the reason of a failed session.
    with suppress(federated.FederatedError):
        island.run(WORKLOAD, {}, step, samples=1, until_done=True)


@pytest.mark.filterwarnings("ignore:this session does not protect")
def test_the_printed_command_trains_the_remaining_rounds(
    cluster: Cluster, server: federated.Server, tmp_path: Path
) -> None:
    login = conninfo_to_dict(cluster.dsn("alice"))
    env = {f"PG{key.upper()}".replace("DBNAME", "DATABASE"): str(value) for key, value in login.items()}
    (tmp_path / "fed").symlink_to(program.path())
    env = {**os.environ, **env, "PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def shell(command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, shell=True, env=env, cwd=tmp_path, capture_output=True, text=True)

    def train(run: federated.Run) -> None:
        threads = [threading.Thread(target=take_part, args=[island], daemon=True) for island in islands]
        for thread in threads:
            thread.start()
        until(lambda: has_ended(run))
        for thread in threads:
            thread.join(PATIENCE)

    server.publish(WORKLOAD, {"w": np.zeros(1)})
    islands = [add_island(cluster, name) for name in SITES]
    config = {"min_participants": 3, "secure_aggregation": True, "heartbeat_timeout": 600}
    train(failed := server.start(WORKLOAD, 4, **config))
    ending = shell(f"fed session show {failed.id}").stderr
    found = re.search(r"To continue from version 3, the result of round 2:\n  (.*)", ending)
    assert failed.status == "failed" and found, ending
    assert "does not protect" not in ending

    started = shell(found[1])
    assert started.returncode == 0, started.stderr
    train(continued := server.run(started.stdout.strip()))
    document = continued.document
    assert document["status"] == "completed" and document["total_rounds"] == 2
    assert document["config"]["secure_aggregation"] and document["config"]["islands"] == list(SITES)
    assert shell(f"fed model export {document['workload_id']} model.safetensors").returncode == 0
    np.testing.assert_allclose(load_file(tmp_path / "model.safetensors")["w"], [1], atol=1e-3)
