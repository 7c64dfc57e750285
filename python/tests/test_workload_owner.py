"""The commands with which an owner sees a workload, shares it, and decides about its sites."""

import json
import subprocess
from contextlib import contextmanager

import numpy as np
import pytest
from support.coordinator import sql, token, url  # noqa: F401 - a fixture
from support.waiting import until
from terminal import on_a_terminal

from federated import FederatedError
from federated._util import program
from federated._version import VERSION


@pytest.fixture
def workload(server, request):
    return server.publish(request.node.name[-30:], {"w": np.zeros(2, np.float32)}).workload


@pytest.fixture
def fed(cluster):
    return lambda *words, user="alice": program.run(*words, "--dsn", cluster.dsn(user))


@contextmanager
def running_island(cluster, workload, name, folder, *connection):
    """Provide a process that has accepted the workload and polls for its tasks."""
    command = [program.path(), "island", "run", "--host-id", name, "--accept", f"{workload}:40", "--train", "true"]
    command += ["--state-dir", folder, "--heartbeat", "1", *connection]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as fed:
        try:
            query = "SELECT count(*) FROM federated_eligible_islands(%s::text) WHERE host_id = %s AND eligible"
            until(lambda: sql(cluster, query, workload, name), lambda: fed.poll() is None, fed.communicate)
            yield fed
        finally:
            fed.kill()


def test_the_owner_shares_and_unshares(cluster, fed, workload):
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE colleague LOGIN IN ROLE federated_creator")
    start = ["session", "start", "guest", "--workload", workload, "--rounds", "1"]
    with pytest.raises(FederatedError, match=f"fed workload share {workload} colleague"):
        fed(*start, "--dry-run", user="colleague")
    assert json.loads(fed("workload", "share", workload, "colleague", "--json"))["shared_with"] == ["colleague"]
    session = fed(*start, user="colleague").strip()
    shown = fed("workload", "show", workload)
    assert "May train    alice (owner), colleague and administrators\n" in shown
    assert shown.splitlines()[-1].split()[:5] == [session, "guest", "recruiting", "0/1", "colleague"]
    assert f"fed session cancel {session[:8]}" in " ".join(
        on_a_terminal("workload", "unshare", workload, "colleague", "--dsn", cluster.dsn("alice"), width=200)
    )
    fed("session", "cancel", session)
    with pytest.raises(FederatedError, match="either a creator or --all-creators"):
        fed("workload", "share", workload)


def test_show_names_only_what_is_in_use(cluster, fed, workload):
    assert fed("workload", "show", workload).splitlines()[1:] == [
        "Recipe       none; each Island brings its own trainer",
        "Current      version 1, imported",
        "May train    alice (owner) and administrators",
        "",
        "No site has joined yet.",
    ]
    terms = {"epsilon": 3, "delta": 1e-5, "unit": "row", "sampling_rate": 0.2, "steps": 1, "learning_rate": 1}
    config = {"secure_aggregation": True, "dp_mode": "record", "local_epochs": 2}
    training = {"recipe": "own:Recipe", "config": config, "privacy": {**terms, "clip_norm": 1}}
    sql(cluster, "SELECT federated_set_training(%s::text, %s)", workload, json.dumps(training))
    sql(cluster, "SELECT federated_invite_site(%s::text, 'awaited')", workload)
    shown = fed("workload", "show", workload)
    assert shown.splitlines()[3:6] == [
        "Config       local_epochs=2",
        "Protections  secure aggregation, differential privacy for each row",
        "Budget       epsilon 3 of 3 is left",
    ]
    assert "Open invitations:" in shown and shown.splitlines()[-1].startswith("awaited ")
    document = json.loads(fed("workload", "show", workload, "--json"))
    assert (document["config"], document["protections"]["epsilon_left"]) == (config, 3)


def test_a_removed_site_is_told(cluster, fed, workload, tmp_path):
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE leaver LOGIN IN ROLE federated_island")
        admin.execute("SELECT federated_register_island('leaver', role_name => 'leaver')")
    remove = ["workload", "remove", workload, "leaver", "--reason", "the study is over", "--dsn", cluster.dsn("alice")]
    with running_island(cluster, workload, "leaver", tmp_path, "--dsn", cluster.dsn("leaver")) as island:
        on_a_terminal(*remove, typed="n\n", status=1)
        assert fed("workload", "show", workload).splitlines()[-1].split() == ["leaver", "ready", "40"]
        assert "[y/N]" not in " ".join(on_a_terminal(*remove, "--yes"))
        said = island.communicate(timeout=60)[1].decode()
    assert f'"leaver" was removed from workload "{workload}"' in said and "the study is over" in said
    fed("workload", "remove", workload, "leaver", "--undo")
    with running_island(cluster, workload, "leaver", tmp_path, "--dsn", cluster.dsn("leaver")):
        pass


def test_a_replaced_machine_is_told(cluster, workload, url, tmp_path, monkeypatch):  # noqa: F811
    sql(cluster, "SELECT federated_set_training(%s::text, %s)", workload, '{"recipe": "own:Recipe"}')
    sql(cluster, "SELECT federated_register_island('mover')")
    (old := tmp_path / "old").touch(0o600)
    old.write_text(token(cluster, "mover", "island"))
    monkeypatch.setenv("FEDERATED_PYTHON", "/nonexistent")
    invite = ["workload", "invite", workload, "mover", "--dsn", cluster.dsn()]
    codes = "SELECT count(*) FROM federated.tokens WHERE host_id = 'mover' AND role = 'federated_invited'"
    with running_island(cluster, workload, "mover", tmp_path, "--url", url, "--token-file", old) as island:
        refused = on_a_terminal(*invite, typed="n\n", status=1, width=300)
        assert 'NOTICE:  Island "mover" has already joined' in " ".join(refused)
        assert sql(cluster, codes) == 0
        code = on_a_terminal(*invite, typed="y\n")[-1]
        invitation = sql(cluster, "SELECT federated.open_invitation(%s, %s) ->> 'invite'", code, VERSION)
        enroll = ["island", "enroll", "--url", url, "--invite", "-", "--token-file", str(tmp_path / "new")]
        program.run(*enroll, given=invitation)
        assert "Another machine has redeemed a new invitation" in island.communicate(timeout=60)[1].decode()
