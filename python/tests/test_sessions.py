"""What a creator asks of a server, and what comes of it when the server refuses or has moved on."""

from __future__ import annotations

import threading
import unicodedata
from typing import Any

import numpy as np
import psycopg
import pytest
import torch
from conftest import add_island, in_background
from support.waiting import PATIENCE, status_of, until

import federated
from federated import FederatedError, Task
from federated._client.connections.coordinator import OVER
from federated._client.stored_versions import StoredVersion
from federated._local.cluster import Cluster


def step(weights: dict[str, Any], task: Task) -> None:
    weights["w"] = weights["w"] + 1


@pytest.fixture
def workload(server: federated.Server, request: pytest.FixtureRequest) -> str:
    name = str(request.node.name)
    server.publish(name, {"w": np.zeros(1)})
    return name


def current(server: federated.Server, workload: str) -> Any:
    model: dict[str, Any] = {}
    return server.version(workload).load(model)["w"].tolist()


def test_refusals_come_in_the_words_of_the_server(server: federated.Server, workload: str) -> None:
    run = server.start(workload, 1)
    run.cancel()
    connection = server._coordinator.connection
    with pytest.raises(FederatedError, match=r'^session .* cannot be resumed\. Its status is "cancelled"$'):
        run.resume()
    assert server._coordinator.connection is connection and not connection.closed


def test_numbers_of_numpy_and_pytorch(server: federated.Server, workload: str) -> None:
    config: dict[str, Any] = {
        "learning_rate": np.float32(0.5),
        "local_epochs": np.int64(3),
        "min_participants": torch.tensor(2),
        "hyperparameters": {
            "warmup": torch.ones(1, 1),
            "layers": np.arange(2),
            "decay": torch.tensor([0.5]),
            "on": np.True_,
        },
    }
    run = server.start(workload, np.arange(4)[2], patience=np.int64(3), **config)
    found = run.document["config"]
    assert run.document["total_rounds"] == 2
    assert [found[key] for key in ("learning_rate", "local_epochs", "min_participants", "patience")] == [0.5, 3, 2, 3]
    assert found["hyperparameters"] == {"warmup": 1, "layers": [0, 1], "decay": 0.5, "on": True}
    assert server.version(workload, np.int64(1)).number == 1
    run.cancel()


def test_a_session_that_nobody_can_pay(cluster: Cluster, server: federated.Server, workload: str) -> None:
    with cluster.connect() as admin:
        admin.execute("ALTER ROLE alice SET federated.credit_limit = 0")
    try:
        poor = federated.connect(cluster.dsn("alice"))
        with pytest.raises(
            FederatedError, match=r'"alice" does not have enough credits\. The balance is 0 and 10 credits'
        ):
            poor.start(workload, 1, price={"per_round": 5}, budget=10)
    finally:
        with cluster.connect() as admin:
            admin.execute("ALTER ROLE alice RESET federated.credit_limit")


@pytest.mark.parametrize("meanwhile", [True, False])
def test_the_best_is_published_if_the_session_ends_before_it_is_cancelled(
    cluster: Cluster, server: federated.Server, workload: str, meanwhile: bool
) -> None:
    last_round = threading.Event()

    def step_and_wait(weights: dict[str, Any], task: Task) -> None:
        step(weights, task)
        if task.round == 4:
            last_round.wait(PATIENCE)

    def error(weights: dict[str, Any]) -> float:
        """Least after the first round. After the third, when that is long enough ago, the last one comes."""
        if weights["w"] == 3:
            last_round.set()
            until(lambda: status_of(run) in OVER)
        return abs(float(weights["w"][0]) - 1)

    run = server.start(workload, 4, held_out=error, patience=2, min_participants=1)
    thread = in_background(add_island(cluster, f"judged-{meanwhile}".lower()), workload, {}, step_and_wait, samples=1)
    if not meanwhile:
        last_round.set()
        thread.join(PATIENCE)
    run.wait(show=False)
    thread.join(PATIENCE)
    assert run.status == "completed"
    assert run.best().facts["round"] == 1
    assert current(server, workload) == [1]
    server.publish(workload, {"w": np.ones(1) * 9})
    assert len(run.history) == 5 and current(server, workload) == [9], "that is decided once"


def test_training_that_only_harms_leaves_the_model_as_it_was(
    cluster: Cluster, server: federated.Server, workload: str
) -> None:
    # The judge runs in this process, and must stop the session however far it falls behind.
    rounds = 100_000
    run = server.start(workload, rounds, held_out=lambda own: {"loss": own["w"]}, patience=2, min_participants=1)
    thread = in_background(add_island(cluster, "harmful"), workload, {}, step, samples=1)
    run.wait(show=False)
    thread.join(PATIENCE)
    assert run.status == "cancelled"
    assert run.best().publish().number == server.version(workload).number == 1


def test_a_server_that_was_away_between_two_cells(cluster: Cluster, server: federated.Server, workload: str) -> None:
    run = server.start(workload, 1)
    with cluster.connect() as admin:
        admin.execute("SELECT pg_terminate_backend(%s)", [server._coordinator.connection.info.backend_pid])
    run.cancel()
    assert run.status == "cancelled"


def test_a_connection_that_is_lost_with_a_late_answer(
    cluster: Cluster, server: federated.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert server._coordinator.connection.info.get_parameters()["tcp_user_timeout"] == "30000"
    monkeypatch.setattr("federated._client.connections.coordinator.PATIENCE", 1e-6)
    with cluster.connect() as admin:
        admin.execute("SELECT pg_terminate_backend(%s)", [server._coordinator.connection.info.backend_pid])
    assert server.query("SELECT * FROM (VALUES (1)) AS here (n)") == [{"n": 1}]


def test_a_workload_by_its_id_and_however_its_accents_are_written(cluster: Cluster, server: federated.Server) -> None:
    server.publish("Größe", {"w": np.ones(1)})
    number = server._coordinator.workload_id("Größe")
    apart = unicodedata.normalize("NFD", "Größe")
    with cluster.connect() as admin:
        admin.execute("UPDATE federated.workloads SET name = %s WHERE id = %s", [apart, number])
    assert server._coordinator.workload_id("Größe") == server._coordinator.workload_id(str(number)) == number


def test_a_wrong_config_publishes_nothing(server: federated.Server) -> None:
    about: dict[str, Any] = {"columns": {"x": {"range": [0, 1]}, "y": {"range": [0, 1]}}, "target": "y"}
    mistyped = 'unknown config key "local_epoch"; valid keys.*Did you mean "local_epochs"'
    for config, words in (({"local_epoch": 5}, mistyped), ({"grace": np.nan}, "finite")):
        with pytest.raises(FederatedError, match=words):
            server.create("never made", "table", config=config, **about)
    with pytest.raises(FederatedError, match='there is no workload "never made"'):
        server._coordinator.workload_id("never made")


def test_a_start_whose_answer_is_lost_is_not_sent_again(
    server: federated.Server, workload: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    connection = server._coordinator.connection
    execute = connection.execute

    def lose_the_answer(sql: str, parameters: Any = None) -> Any:
        found = execute(sql, parameters)
        if "start_session" in sql:
            raise psycopg.OperationalError("server closed the connection unexpectedly")
        return found

    monkeypatch.setattr(connection, "execute", lose_the_answer)
    with pytest.raises(FederatedError, match="the coordinator is unreachable"):
        server.start(workload, 1, name="once")
    assert len(server.query("SELECT * FROM federated.sessions WHERE name = 'once'")) == 1


def test_a_session_may_start_before_its_islands(
    server: federated.Server, workload: str, recwarn: pytest.WarningsRecorder
) -> None:
    server.start(workload, 1, name="early").cancel()
    assert [str(warning.message) for warning in recwarn] == []


def test_measures_stay_with_the_versions(cluster: Cluster, server: federated.Server, workload: str) -> None:
    thread = in_background(add_island(cluster, "is-measured"), workload, {}, step, samples=1)
    run = server.start(workload, 3, held_out=lambda weights: {"loss": abs(weights["w"] - 2)}, min_participants=1)
    run.wait(show=False)
    thread.join(PATIENCE)

    def again(weights: dict[str, Any]) -> float:
        raise AssertionError("it was measured before")

    found = federated.connect(server.dsn).run(run.id, held_out=again, model={})
    assert found.best().number == run.best().number == 3
    assert found.rounds[-1]["held_out_loss"] == 1
    assert "On the central test set: loss 0" in found.best().card


def test_a_retired_version_is_named_with_those_that_remain(server: federated.Server) -> None:
    kept = server.publish("retiring", {"w": np.zeros(1, np.float32)})
    retired = StoredVersion(server._coordinator, {**kept.facts, "version": 7, "status": "retired"})
    with pytest.raises(
        FederatedError, match=r'version 7 of workload "retiring" is retired.* still have weights are 1$'
    ):
        retired.load({"w": np.zeros(1, np.float32)})


def test_a_percent_sign_in_a_query(server: federated.Server) -> None:
    assert server.query("SELECT 'talk' LIKE 't%' AS found") == [{"found": True}]
    assert server.query("SELECT 5 %% 2 AS rest") == [{"rest": 1}]


@pytest.mark.parametrize(("losses", "best"), [((9, 1, 2), 2), ((9, 1, 20), 1)])
def test_the_best_version_follows_auto_settings_unless_the_result_is_worse(cluster, server, losses, best):
    name = f"prefers-last-{best}"
    server.publish(name, {"w": np.zeros(1)})
    run = server.start(name, 2, min_participants=1, publish="last")

    def evaluate(weights, task):
        return {"loss": losses[int(weights["w"][0])]}

    thread = in_background(add_island(cluster, name), name, {}, step, evaluate=evaluate, samples=1)
    until(lambda: status_of(run) in OVER)
    thread.join(PATIENCE)
    assert run.best().load({})["w"] == 1
    # Only the recipe chat makes this choice, which sql/auto_settings_rules.sql tests.
    with cluster.connect() as admin:
        choice = '{"chosen": {"publish": "last"}, "text": ""}'
        admin.execute("UPDATE federated.sessions SET auto_settings = %s WHERE id = %s", [choice, run.id])
    assert run.best().load({})["w"] == best
