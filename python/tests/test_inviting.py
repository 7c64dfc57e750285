"""Tests the owner's side in Python: connecting, inviting a name again, removing a site and sharing a workload."""

import warnings

import pytest
from support.site import COLUMNS

import federated
from federated import FederatedError
from federated import _commands as commands


def test_connect_refuses_a_remote_database_that_it_cannot_verify(closed_port, monkeypatch):
    # The TLS rule takes 0.0.0.0, which is this machine, for another one.
    remote = f"host=0.0.0.0 port={closed_port} password=secret"
    with pytest.raises(FederatedError, match=r"sslmode=verify-full.*insecure=True"):
        federated.connect(remote, env={"PGSSLMODE": "verify-full"})
    for allowed in ({"dsn": f"{remote} sslmode=verify-full"}, {"dsn": remote, "insecure": True}):
        with pytest.raises(FederatedError, match="no connection to the coordinator"):
            federated.connect(**allowed)
    monkeypatch.setenv("PGHOST", "0.0.0.0")
    with pytest.raises(FederatedError, match="would not be verified"):
        federated.connect(f"port={closed_port}")


def test_the_inviter_is_told_before_a_code_exists(shared_coordinator, monkeypatch, capsys):
    admin, dsn = shared_coordinator.admin, shared_coordinator.cluster.dsn()
    for name in ("told-first", "told-second"):
        admin.create(name, "table", columns=COLUMNS, target="ill")
    admin.invite("told-first", "told")
    with warnings.catch_warnings(), pytest.raises(UserWarning, match="also has workload"):
        warnings.simplefilter("error")
        admin.invite("told-second", "told")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda _: "n")
    command = ["workload", "invite", "told-second", "told", "--dsn", dsn]
    assert commands.run(command) == 1 and not admin.show("told-second")["invitations"]
    capsys.readouterr()
    assert commands.run([*command, "--yes"]) == 0 and capsys.readouterr().err.count("NOTICE") == 1
    assert [one["host_id"] for one in admin.show("told-second")["invitations"]] == ["told"]


@pytest.mark.parametrize("protocol", ["database", "https"])
def test_an_owner_shares_a_workload_and_removes_a_site(shared_coordinator, protocol):
    owner = federated.connect(shared_coordinator.cluster.dsn()) if protocol == "database" else shared_coordinator.admin
    owner.create(name := f"owned-{protocol}", "table", columns=COLUMNS, target="ill")
    owner.share(name, "alice")
    assert owner.show(name)["shared_with"] == ["alice"]
    owner.unshare(name, "alice")
    owner.share(name, all_creators=True)
    assert (owner.show(name)["shared_with"], owner.show(name)["shared_with_all"]) == ([], True)

    shared_coordinator.sql("SELECT federated_register_island(%s)", name)
    owner.invite(name, name)
    assert owner.remove_site(name, name, reason="closed") == [] and not owner.show(name)["invitations"]
    removed = "SELECT reason FROM federated.removed_sites WHERE workload_id = %s"
    assert shared_coordinator.sql(removed, owner._coordinator.workload_id(name)) == "closed"
    owner.readmit_site(name, name)
    assert shared_coordinator.sql(removed, owner._coordinator.workload_id(name)) is None
