"""Checks that the folder of a later release blocks only the commands that need it."""

import pytest
from sites import saved_site

import federated
from federated._commands import run
from federated._site.budget import repair
from federated._site.consent import gaps
from federated._site.folder import read_json, write_json
from federated._site.migrate import FORMAT
from federated._site.settings import NewerSettings, Tenancy
from federated._site.site import open_site, open_sites
from federated._site.status import State

PRIVATE = {"recipe": "table", "privacy": {"unit": "row", "epsilon": 3, "delta": 1e-5}}


def newer_site(name, **values):
    site = saved_site(name, workload="later", **values)
    write_json(site.folder.settings, read_json(site.folder.settings) | {"format": FORMAT + 1})


@pytest.fixture(autouse=True)
def north(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    newer_site("north@later")
    (site := saved_site("north")).update_status(state=State.LEFT)
    return site


def test_only_its_own_workload_and_name_are_blocked():
    assert open_site("north").name == open_site("north@risk").name == "north"
    with pytest.raises(federated.FederatedError, match='has not received a model of "risk"'):
        federated.load("risk")
    for function, name in ((federated.load, "later"), (open_site, "north@later"), (open_sites, "north")):
        with pytest.raises(NewerSettings):
            function(name)


def test_the_status_shows_the_other_sites(capsys):
    assert run(["status"]) == 1
    shown = capsys.readouterr()
    assert "north has left" in shown.out and "newer version" in shown.err
    assert run(["status", "north@risk"]) == 0


def test_the_privacy_ledger_needs_every_site_with_an_epsilon(north):
    assert repair.uncharged_rounds() == list(gaps.voided_guarantees(north, None)) == []
    newer_site("south", training=PRIVATE)
    assert "void" in next(gaps.voided_guarantees(north, None))
    with pytest.raises(NewerSettings):
        repair.uncharged_rounds()


def test_opt_outs_need_every_site_with_tenants():
    site = saved_site("west", tenants=Tenancy("00", 5, "shop"))
    assert not site.members.has_opted_out("a")
    newer_site("south", tenants=site.settings.tenants)
    with pytest.raises(NewerSettings):
        site.members.has_opted_out("a")
