"""A session with record-level privacy completes within the sites' limits, or is declined before it costs anything."""

import json
import secrets
import subprocess
from pathlib import Path

import numpy as np
import pytest
from conftest import add_island
from support.waiting import has_ended, until

from federated import FederatedError
from federated._util import program

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TERMS = {"epsilon": 3, "delta": 1e-5, "unit": "row", "sampling_rate": 0.2, "steps": 10}
TERMS |= {"learning_rate": 0.1, "clip_norm": 1}
# It sets the last weight to about 0.04, as soon as the test no longer holds its Island.
TRAINER = r"""
touch "$FED_HOST_ID.training"
while [ -e "$FED_HOST_ID.held" ]; do sleep 0.05; done
{ head -c -4 "$FED_MODEL"; printf '00%s=' "$FED_ROUND"; } >"$FED_UPDATE"
tr -d '\n' <"$FED_TASK" | sed 's/.*\("record_privacy": {[^}]*}\).*/{"num_samples": 1, \1}/' >"$FED_RESULT"
"""


class Machine:
    """Runs the real Islands of one user, which share a ledger."""

    def __init__(self, cluster, server):
        self.cluster, self.server = cluster, server
        self.commands, self.processes = {}, {}

    def workload(self):
        name = f"reserved-{secrets.token_hex(4)}"
        self.server.publish(name, {"weights": np.zeros(4, np.float32)})
        training = {"recipe": "table", "recipe_revision": 3, "privacy": TERMS}
        self.server._coordinator.call(
            "set_training", workload_id=self.server._coordinator.workload_id(name), training=training
        )
        return name

    def island(self, workload, /, is_held=False, **terms):
        name = f"{workload}-{len(self.commands)}"
        island, key = add_island(self.cluster, name), program.run("island", "keygen", f"{name}.key").strip()
        with self.cluster.connect() as admin:
            admin.execute("SELECT federated_enroll_identity(%s, %s)", (name, bytes.fromhex(key)))
        program.run("island", "trust", "trust", name, key)
        terms = {**TERMS, "ledger": "ledger", "workload": workload, **terms}
        island._inner.options.update(identity=f"{name}.key", trust="trust", record_privacy=json.dumps(terms))
        self.commands[name] = [program.path(), *island._inner.arguments(workload), "--train", TRAINER]
        if is_held:
            Path(f"{name}.held").touch()
        self.start(name)
        return name

    def start(self, name):
        with Path(f"{name}.log").open("w") as log:
            self.processes[name] = subprocess.Popen(self.commands[name], stdout=log, stderr=log)
        until(lambda: "is ready" in Path(f"{name}.log").read_text())

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def session(self, workload, islands_needed=1, **config):
        config = {"epsilon_budget": TERMS["epsilon"], "make_current": "always", **config}
        return self.server.start(workload, 4, min_participants=islands_needed, heartbeat_timeout=600, **config)


@pytest.fixture
def machine(cluster, server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    yield (machine := Machine(cluster, server))
    for name in machine.processes:
        machine.kill(name)


def ended(run):
    until(lambda: has_ended(run))
    return run.document


def charges(name=None):
    entries = map(json.loads, Path("ledger").read_text().splitlines())
    return [entry for entry in entries if "steps" in entry and name in (None, entry["host_id"])]


def assert_free(run):
    """Check that a session has cost nothing. Its last Islands may decline after it has failed."""
    until(lambda: run.document["privacy"]["workload_epsilon_left"] == 3)
    assert not [charge for charge in charges() if charge["session_id"] == run.id]


@pytest.mark.parametrize(("count", "config"), [(1, {}), (3, {"secure_aggregation": True})])
def test_the_rest_of_the_budget_gives_a_model_after_a_cancel_in_round_1(machine, count, config):
    workload = machine.workload()
    names = [machine.island(workload, is_held=True, dataset=str(number)) for number in range(count)]
    first = machine.session(workload, count, **config)
    until(lambda: len(list(Path().glob("*.training"))) == count)
    first.cancel()
    left = first.document["privacy"]["workload_epsilon_left"]
    assert left == pytest.approx(3 - charges()[0]["workload_spent"], abs=1e-5)
    second = machine.session(workload, count, epsilon_budget=left, **config)
    for name in names:
        Path(f"{name}.held").unlink()
    assert ended(second)["status"] == "completed"
    assert [len(charges(name)) for name in names] == [5] * count and charges()[-1]["workload_spent"] <= 3


def test_a_continuation_fits_the_ledger_at_the_noise_of_its_first_part(machine):
    workload = machine.workload()
    name = machine.island(workload, is_held=True)
    first = machine.session(workload)
    until(Path(f"{name}.training").exists)
    first.cancel()
    second = machine.session(workload, continues=first.id, base_version="1")
    Path(f"{name}.held").unlink()
    assert ended(second)["status"] == "completed" and second.document["privacy"]["workload_epsilon_left"] < 0.01
    assert [charge["session_id"] for charge in charges()] == [first.id] + [second.id] * 3
    assert len({charge["noise_multiplier"] for charge in charges()}) == 1
    assert 2.99 < charges()[-1]["workload_spent"] <= 3


@pytest.mark.parametrize(("count", "terms"), [(2, {"site_epsilon": 50}), (3, {}), (3, {"workload": ""})])
def test_islands_that_cannot_all_afford_a_session_decline_before_any_charge(machine, count, terms):
    workload = machine.workload()
    for _ in range(count):
        machine.island(workload, **terms)
    run = machine.session(workload, count)
    assert "--dataset" in ended(run)["reason"]
    assert_free(run)
    assert ended(machine.session(workload, count, epsilon_budget=1.5))["status"] == "completed"
    assert len(charges()) == 4 * count and charges()[-1]["site_spent"] <= 3


def test_an_island_that_is_stopped_or_not_invited_takes_no_share(machine):
    workload = machine.workload()
    active, stopped, _ = (machine.island(workload) for _ in range(3))
    machine.kill(stopped)
    with machine.cluster.connect() as admin:
        admin.execute("SELECT federated_suspend_island(%s, 'stopped')", [stopped])
    assert ended(machine.session(workload, islands=[active, stopped]))["status"] == "completed"


def test_one_island_without_budget_declines_before_key_agreement_lets_the_others_pay(machine):
    workload = machine.workload()
    for name, limit in (("a", 3), ("b", 3), ("c", 2)):
        machine.island(workload, dataset=name, site_epsilon=limit)
    run = machine.session(workload, 3, secure_aggregation=True)
    until(lambda: any("--max-epsilon" in (one["reason"] or "") for one in run.document["participants"]))
    run.cancel()
    assert_free(run)


def test_an_islands_own_limit_bounds_only_its_own_workload_also_after_a_kill(machine):
    first, second = machine.workload(), machine.workload()
    limited = machine.island(first, site_epsilon=50, own_epsilon=2)
    machine.island(second, site_epsilon=50)
    refused = machine.session(first)
    assert "own limit for this workload (epsilon 2)" in ended(refused)["reason"]
    assert_free(refused)
    assert ended(machine.session(second))["status"] == "completed"
    Path(f"{limited}.held").touch()
    run = machine.session(first, epsilon_budget=2)
    until(Path(f"{limited}.training").exists)
    machine.kill(limited)
    Path(f"{limited}.held").unlink()
    machine.start(limited)
    assert ended(run)["status"] == "completed"
    assert "own limit" in ended(machine.session(first, epsilon_budget=0.5))["reason"]
    assert len(charges(limited)) == 4 and charges()[-1]["workload_spent"] <= 2 < 3 < charges()[-1]["site_spent"]


def test_an_island_takes_no_share_of_a_session_beyond_its_own_limit(machine):
    workload = machine.workload()
    limited, other = machine.island(workload, own_epsilon=1), machine.island(workload)
    assert ended(machine.session(workload))["status"] == "completed"
    assert (len(charges(limited)), len(charges(other))) == (0, 4)


@pytest.mark.parametrize("value", [0, -1, "2", None])
def test_an_own_limit_is_a_positive_number(value, tmp_path):
    terms = {**TERMS, "ledger": str(tmp_path / "ledger"), "own_epsilon": value}
    with pytest.raises(FederatedError, match="--record-privacy"):
        program.run("island", "budget", json.dumps(terms))


# One round of the first session and all of the second cost 3.3, and both sessions 4.3.
@pytest.mark.parametrize("limits", [(50, 4), (4, 50)], ids=["own limit", "the holder's limit"])
def test_a_reservation_survives_a_kill_and_keeps_another_workload_out(machine, limits):
    first, second = machine.workload(), machine.workload()
    holder = machine.island(first, is_held=True, site_epsilon=limits[0])
    other = machine.island(second, site_epsilon=limits[1])
    run = machine.session(first)
    until(Path(f"{holder}.training").exists)
    machine.kill(holder)
    refused = machine.session(second)
    assert "another session has reserved" in (reason := ended(refused)["reason"]) and holder not in reason
    until(lambda: holder in Path(f"{other}.log").read_text())
    assert_free(refused)
    Path(f"{holder}.held").unlink()
    machine.start(holder)
    assert ended(run)["status"] == "completed" and len(charges()) == 4


def test_a_cancelled_session_releases_its_reservation_but_not_its_charge(machine):
    first, second = machine.workload(), machine.workload()
    holder = machine.island(first, is_held=True, site_epsilon=4)
    machine.island(second, site_epsilon=4)
    run = machine.session(first)
    until(Path(f"{holder}.training").exists)
    run.cancel()
    until(lambda: not json.loads(Path("ledger.reserved").read_text()))
    assert ended(machine.session(second))["status"] == "completed"
    assert len(charges()) == 5 and 3 < charges()[-1]["site_spent"] < 4
