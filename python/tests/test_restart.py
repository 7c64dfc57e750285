"""A session survives when all its Islands are interrupted in the middle of training and started again."""

from __future__ import annotations

import threading
from typing import Any

import numpy as np
import pytest
from conftest import add_island
from support.waiting import PATIENCE

import federated
from federated import Task
from federated._local.cluster import Cluster

Weights = dict[str, Any]


def interrupted(weights: Weights, task: Task) -> None:
    raise KeyboardInterrupt


def step(weights: Weights, task: Task) -> None:
    weights["w"] = weights["w"] + 1


def test_ctrl_c_at_all_islands(cluster: Cluster, server: federated.Server) -> None:
    both_stopped = threading.Barrier(2)

    def take_part(island: federated.Island) -> None:
        with pytest.raises(KeyboardInterrupt):
            island.run("restart", {}, interrupted, samples=1)
        both_stopped.wait()
        island.run("restart", {}, step, samples=1, until_done=True)

    server.publish("restart", {"w": np.zeros(1)})
    threads = [
        threading.Thread(target=take_part, args=[add_island(cluster, name)], daemon=True)
        for name in ("restart-one", "restart-two")
    ]
    for thread in threads:
        thread.start()
    run = server.start("restart", 2, min_participants=2, min_updates=2, heartbeat_timeout=600).wait(show=False)
    for thread in threads:
        thread.join(PATIENCE)
    assert run.status == "completed"
    assert [row.get("updates") for row in run.rounds] == [None, 2, 2]
