"""fed serve updates the folder that a release has left, and keeps its sessions, versions and workloads."""

import json

import pytest
from comparing import assert_kept
from releases import FLOOR, NEW
from store import CHANGED_LENGTH, WORKLOADS, create_commands


def test_the_coordinator_is_updated_and_keeps_its_sessions(archive, completed_sessions):
    assert archive.extension_version() != archive.version
    assert completed_sessions == len(archive.workloads)


@pytest.mark.since("0.5.0")
def test_versions_get_their_kind_and_convergence(archive):
    query = """SELECT json_agg(json_build_array(kind, converged) ORDER BY version) FROM federated.versions
               WHERE workload = 'logistic' AND published_at IS NOT NULL"""
    assert archive.sql(query)[:4] == [["import", None], ["training", True], ["fold", True], ["fold", True]]


@pytest.mark.since("0.8.0")
def test_a_model_keeps_its_guarantee_per_conversation(archive):
    query = "SELECT federated_statement(federated_find_version('triage', 2)) #>> '{privacy,statement}'"
    assert "per conversation" in archive.sql(query)


@pytest.mark.since("0.10.0")
def test_a_version_keeps_its_kind_of_answer_and_earlier_options(archive):
    export = ["model", "export", "orders", "orders-again", "--as", "peft", "--version", "2", "--dsn", archive.dsn]
    archive.run(NEW, ("orders", export))
    own, latest = json.loads((archive.folder / "orders-again/recipe.json").read_text()), archive.trainings()["orders"]
    assert own["answer"] == latest["answer"] and own["answer"].items() >= {"kind": "json", "keys": ["kind"]}.items()
    assert (own["options"]["max_length"], latest["options"]["max_length"]) == (128, CHANGED_LENGTH)


@pytest.mark.releases(FLOOR)
def test_the_same_commands_create_workloads_with_the_same_defaults(archive, before):
    change = ["workload", "set", "new-orders", "--option", f"max_length={CHANGED_LENGTH}"]
    archive.run(NEW, *create_commands("new-"), ("orders", change))
    created = archive.trainings()
    for name in WORKLOADS:
        old = before.trainings[name] | {"requires_fed": "0.12.0"}
        if name == "cost":
            # Releases before 0.13.0 also reported the MAE as "error".
            old["metric_bounds"] = {key: bound for key, bound in old["metric_bounds"].items() if key != "error"}
        assert_kept(old, created[f"new-{name}"], name)
