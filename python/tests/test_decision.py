"""Early stopping goes through the coordinator's decision, and all clients agree with its catalogue of metrics."""

import os
import re
from pathlib import Path

import pytest
from conftest import add_island, in_background
from support.waiting import PATIENCE
from test_sessions import current, step, workload  # noqa: F401 - a fixture

from federated._workload.metrics import NON_METRICS, less_is_better

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]))


@pytest.fixture
def stop_early(cluster, server, workload):  # noqa: F811
    def run(held_out, **config):
        started = server.start(workload, 100_000, held_out=held_out, patience=2, min_participants=1, **config)
        thread = in_background(add_island(cluster, f"early-{started.id[:8]}"), workload, {}, step, samples=1)
        started.wait(show=False)
        thread.join(PATIENCE)
        return started

    return run


def distance(weights):
    return abs(float(weights["w"][0]) - 2)


@pytest.mark.parametrize("name", ["loss", "mae", "RMSE"])
def test_the_lowest_error_becomes_current_with_its_lineage(server, workload, stop_early, name):  # noqa: F811
    def held_out(weights):
        # The coordinator stores the shorter name first.
        return {name: distance(weights), "f1": float(weights["w"][0])}

    run = stop_early(held_out)
    assert (run.status, run.document["outcome"]["code"], current(server, workload)) == ("cancelled", "accepted", [2])
    assert server.version(workload).number == run.best().number == run.document["result_version"] == 3
    assert server.run(run.id, held_out=held_out).best().number == 3


def test_never_holds_for_early_stopping(server, workload, stop_early):  # noqa: F811
    run = stop_early(lambda weights: {"loss": distance(weights)}, make_current="never")
    assert (run.document["outcome"]["code"], current(server, workload)) == ("never", [0])
    assert run.best().publish().number == 3


def test_reattaching_neither_uses_nor_replaces_a_recorded_test(server, stop_early):
    def held_out(weights):
        return {"loss": distance(weights)}

    run, recorded = stop_early(held_out), {"creator_test_rows": 80, "accuracy": 0.9}
    for number in (2, 3):
        version_id = server.version(run.document["workload"], number).facts["version_id"]
        server._coordinator.call("set_held_out", version_id=version_id, metrics=recorded)
    assert server.run(run.id, held_out=held_out).best().number == 3
    assert server.version(run.document["workload"], 3).facts["held_out"] == recorded


def test_clients_mirror_the_catalogue(server):
    rows = server._coordinator.rows("metric_catalog")
    goals = {row["name"]: row["goal"] == "min" for row in rows if row["goal"]}
    assert goals == {name: less_is_better(name.upper()) for name in goals} and not less_is_better("val_mae")

    names, labels = (TREE / "http/dashboard/src/metric-catalog.ts").read_text().split("export const")[1:]
    in_c = (TREE / "client/server/session.c").read_text().partition("\nis_count(")[2].partition("}")[0]
    expected = {row["name"] for row in rows if not row["is_metric"]}
    assert expected == set(NON_METRICS) == set(re.findall(r"'(\w+)'", names))
    assert expected == {"num_examples", *re.findall(r'"(\w+)"', in_c)}
    renamed = {row["name"]: row["label"] for row in rows if row["is_metric"] and row["label"] != row["name"]}
    assert dict(re.findall(r"\['(.+)', '(.+)'\]", labels)) == renamed
