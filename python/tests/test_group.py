"""One fed for many Islands, against a real coordinator."""

from __future__ import annotations

import json
import queue
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
import pytest
from support.waiting import PATIENCE, until
from test_queries import SESSION_STATE, pooler  # noqa: F401 - a fixture

import federated
from federated import Island, Task
from federated._client.connections.coordinator import Database
from federated._island.conversation import Conversation
from federated._island.island import write_members
from federated._island.models import Arrays, adapt
from federated._island.worker import Worker, serve_tasks
from federated._local.cluster import Cluster

CAP = 5


def register(cluster: Cluster, name: str, cap: int) -> None:
    with cluster.connect() as admin:
        admin.execute(f"CREATE ROLE {name} LOGIN IN ROLE federated_island")
        admin.execute("SELECT federated_register_group(%s, %s, %s)", (name, cap, name))


class Group:
    """The member acme.N adds N to the model. That of acme.0 fails."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.cluster, self.folder = cluster, folder
        self.events: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self.while_training: Callable[[], None] = lambda: None
        self.trained: list[str] = []
        register(cluster, "acme", CAP)
        self.server = federated.connect(cluster.dsn("alice"))
        self.server.publish("grouped", {"w": np.zeros(1)})
        (folder / "trust").write_text("{}")
        write_members(folder / "members", {})
        files = {"members": folder / "members", "state_dir": folder / "state", "trust": folder / "trust"}
        island = Island("acme", dsn=cluster.dsn("acme"), env=None, url=None, **files)
        self.conversation = Conversation(island._inner.arguments("grouped"), island._inner.env, self.events.put)
        self.thread = threading.Thread(target=serve_tasks, args=(self.conversation, self.worker))
        self.thread.start()
        self.until_loaded()

    def worker(self, files: Any) -> Worker:
        worker = Worker(files["FED_HOST_ID"], adapt({"w": np.zeros(1)}), self.train, lambda net: 1, 1)
        worker.has_worked = True
        return worker

    def train(self, weights: Arrays, task: Task) -> None:
        self.trained.append(task.host_id)
        self.while_training()
        number = int(task.host_id.removeprefix("acme."))
        if number == 0:
            raise ValueError("bad data")
        weights["w"] = weights["w"] + number

    def until_loaded(self) -> dict[str, str]:
        """Returns the message of each member that failed."""
        failed = {}
        while (event := self.events.get(timeout=PATIENCE))["event"] != "members":
            if event["event"] == "member_failed":
                failed[event["host_id"]] = event["message"]
        return failed

    def serve(self, *numbers: int, others: dict[str, Any] | None = None) -> dict[str, str]:
        members = {
            f"acme.{n}": {"samples": 1, "journal": self.folder / f"{n}.journal", "identity": self.folder / f"{n}.key"}
            for n in numbers
        }
        before = (self.folder / "members").read_text()
        write_members(self.folder / "members", members | (others or {}))
        return {} if (self.folder / "members").read_text() == before else self.until_loaded()

    def run(self, rounds: int, **config: Any) -> tuple[federated.Run, float]:
        """Returns the session, and how far it has moved the model."""
        self.trained.clear()
        before = self.server.version("grouped").load({"w": np.zeros(1)})["w"][0]
        run = self.server.start("grouped", rounds, **config).wait(show=False)
        assert run.status == "completed"
        return run, float(run.last().load({"w": np.zeros(1)})["w"][0] - before)


@pytest.fixture(scope="module")
def group(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Group]:
    group = Group(cluster, tmp_path_factory.mktemp("group"))
    yield group
    group.conversation.keeps_task = True
    group.conversation.close()
    group.thread.join()


def test_one_failing_member_stops_no_other(group: Group) -> None:
    others = {"acme.typo": {"sample": 1}, "acme.6": {}, "stranger": {}}
    failed = group.serve(0, 1, 2, 3, 4, others=others)
    assert failed.keys() == others.keys()
    assert "allowed keys" in failed["acme.typo"] and "cap of 5" in failed["acme.6"] and "acme." in failed["stranger"]
    run, moved = group.run(1, min_participants=5, min_updates=4)
    assert moved == 2.5
    assert sorted(group.trained) == [f"acme.{n}" for n in range(5)]
    for n in range(1, 5):
        lines = [json.loads(line) for line in (group.folder / f"{n}.journal").read_text().splitlines()]
        assert {line["host_id"] for line in lines} == {f"acme.{n}"} and run.id in {line["session_id"] for line in lines}
    with group.cluster.connect() as admin:
        assert admin.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = 'acme'").fetchone() == (1,)


def test_members_that_wait_for_their_turn_are_not_dropped(group: Group, monkeypatch: pytest.MonkeyPatch) -> None:
    """While the first one trains, all send heartbeats as often as the session needs. A removed member gets no task."""

    def await_heartbeats() -> None:
        query = "SELECT min(federated.last_heard(id)) FROM federated.islands WHERE host_id ~ '^acme.[1-4]$'"
        heard = set()

        def is_often() -> bool:
            """More often than the default of 10 s."""
            heard.update(at for (at,) in admin.execute(query) if at > began)
            return any((later - earlier).total_seconds() < 9.9 for earlier, later in pairwise(sorted(heard)))

        if len(group.trained) == 1:
            with group.cluster.connect() as admin:
                ((began,),) = admin.execute("SELECT now()")
                until(is_often)

    assert not group.serve(1, 2, 3, 4)
    monkeypatch.setattr(group, "while_training", await_heartbeats)
    run, moved = group.run(1, min_participants=4, min_updates=4, heartbeat_timeout=27)
    assert moved == 2.5
    assert [one["host_id"] for one in run.document["participants"]] == [f"acme.{n}" for n in range(1, 5)]


def test_secure_aggregation_within_one_process(group: Group) -> None:
    assert not group.serve(1, 2, 3)
    _, moved = group.run(2, min_participants=3, secure_aggregation=True, secagg_range=4, secagg_sample_cap=1)
    assert moved == pytest.approx(4, abs=1e-3)
    assert sorted(group.trained) == sorted(2 * ["acme.1", "acme.2", "acme.3"])


def test_a_buffer_starves_no_member(group: Group) -> None:
    assert not group.serve(1, 2, 3, 4)
    group.run(4, min_participants=4, buffer_size=2)
    assert set(group.trained) == {f"acme.{n}" for n in range(1, 5)}


def test_the_cap_holds_for_concurrent_calls(cluster: Cluster) -> None:
    register(cluster, "eager", 1)
    with psycopg.connect(cluster.dsn("eager")) as first, psycopg.connect(cluster.dsn("eager")) as second:
        first.execute("SELECT federated_add_member('eager.1')")
        with ThreadPoolExecutor() as pool, cluster.connect() as admin:
            late = pool.submit(second.execute, "SELECT federated_add_member('eager.2')")
            blocked = f"SELECT pg_blocking_pids({second.info.backend_pid}) <> '{{}}'"
            while not late.done() and admin.execute(blocked).fetchone() != (True,):
                time.sleep(0.01)
            first.commit()
            with pytest.raises(psycopg.Error, match="cap of 1"):
                late.result()


def test_a_pooler_mixes_up_no_members(cluster: Cluster, request: pytest.FixtureRequest) -> None:
    register(cluster, "pooled", 2)
    request.getfixturevalue("pooler")
    with psycopg.connect(dbname="federated", autocommit=True) as released_client:
        released_client.execute("SELECT federated_add_member('pooled.' || n) FROM generate_series(1, 2) n")
        released_client.execute("SELECT federated_act_as('pooled.1')")
        before = released_client.execute(SESSION_STATE).fetchone()
        database = Database("dbname=federated")
        # psycopg would prepare a statement at its fifth run.
        for member in 6 * ["pooled.2", None]:
            with database.acting_as(member):
                assert database.call("heartbeat", capabilities={"share": "5%"})["host_id"] == (member or "pooled")
                assert database.query("VALUES (%s)", 1)
        database.connection.close()
        assert released_client.execute(SESSION_STATE).fetchone() == before
        assert released_client.execute("SELECT federated_heartbeat() ->> 'host_id'").fetchone() == ("pooled.1",)


def test_a_member_that_was_retired_between_two_readings_joins_again(group: Group) -> None:
    def is_ready() -> bool:
        return any(row["host_id"] == "acme.1" and row["ready"] for row in group.server.islands("grouped"))

    group.serve(1, 2)
    with psycopg.connect(group.cluster.dsn("acme"), autocommit=True) as connection:
        connection.execute("SELECT federated_retire_member('acme.1')")
    assert not is_ready()
    assert not group.serve(1) and is_ready()
