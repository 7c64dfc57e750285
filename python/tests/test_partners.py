"""Checks the commands with which sites and the owner agree on purpose and partners. sql/partners.sql has the rules."""

# ruff: noqa: F811 - the tests take imported fixtures
import json

import pytest
from support.site import Clinic, clinic, idle, sites  # noqa: F401 - fixtures
from support.waiting import has_ended

from federated._client.connections.web import Web
from federated._site import lifecycle
from federated._site.connection import Connection
from federated.errors import FederatedError

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def as_owner(site: Clinic, *words: str, status: int = 0) -> str:
    return site.fed(*words, f"--dsn={site.cluster.dsn('alice')}", status=status)


def agreement(site: Clinic) -> dict[str, object] | None:
    return json.loads(site.fed("partners", site.name, "--json"))["agreement"]


def test_a_newcomer_waits_until_the_running_site_agrees(sites):
    owner, north, south = sites.owner, "partner-north", "partner-south"
    sites.join(north)
    sites.train(1)
    sites.join(south)
    assert f"no model and no task until these sites agree: {north}" in sites.log(south).read_text()
    advice = f"Only {north} can admit {south}. Ask each to run fed partners ISLAND --agree {south}"
    assert advice in as_owner(owner, "partners", "--workload", owner.name)
    assert f"To agree, run fed partners {north} --agree {south}" in owner.fed("status", north, "--check", status=1)
    waiting = owner.fed("status", south)
    assert "It has not been in a session yet." in waiting and "It has no model yet." in waiting
    assert "joins the next one" not in waiting

    run = sites.start(2)
    sites.until(lambda: "waits for the agreement of" in json.dumps(run.document))
    assert "is a site's choice" in as_owner(owner, "partners", "--workload", owner.name, "--alone=yes", status=1)
    assert f"Partners: {south}." in owner.fed("partners", north, "--agree", south)
    sites.until(lambda: has_ended(run))
    assert [one["rounds_completed"] for one in run.document["participants"]] == [1, 1]

    as_owner(owner, "workload", "set", owner.name, "--purpose=Ads")
    assert "joins the next one" not in owner.fed("status", north)
    owner.fed("partners", north, "--accept-changes")
    assert "joins the next one" in owner.fed("status", north)
    listed = as_owner(owner, "partners", "--workload", owner.name)
    assert f"until they agree to the purpose and the end date: {south}. Ask each" in listed


def test_a_consent_is_bound_to_the_purpose_that_it_showed(idle):
    idle.name += "-new"
    table = ["--recipe=table", f"--like={idle.file}", "--target=ill", "--yes"]
    as_owner(idle, "workload", "create", idle.name, *table, "--purpose=Triage", "--until=2999-01-31")
    idle.admin.invite(idle.name, "purpose-south")
    screen = idle.fed("join", *idle.invitation(), "--yes")
    assert 'Purpose: "Triage". End date: 2999-01-31.' in screen and "Partners: purpose-south (invited)." in screen
    assert "of this workload until 2999-01-31, or until you run fed leave." in screen

    assert "End date: 2999-01-31" in as_owner(idle, "workload", "set", idle.name, "--purpose=Ads")
    # Neither a restart nor another choice agrees to it.
    idle.fed("join", "--resume", idle.name, "--yes")
    assert 'You agreed to "Triage"' in idle.fed("partners", idle.name, "--alone=yes")
    assert f"fed partners {idle.name} --accept-changes" in idle.fed("status", idle.name)
    idle.fed("partners", idle.name, "--accept-changes")
    chosen = {"any_partner": False, "trains_alone": True, "is_current": True}
    assert agreement(idle) == {"purpose": "Ads", "ends_on": "2999-01-31", **chosen}


def test_a_site_does_not_start_before_its_agreement_is_recorded(idle, monkeypatch):
    def fail(*_):
        raise FederatedError("the coordinator is unreachable")

    with monkeypatch.context() as patch:
        patch.setattr(lifecycle, "agree", fail)
        idle.fed("join", *idle.invitation(), "--yes", status=1)
    assert agreement(idle) is None
    idle.fed("join", "--resume", idle.name)
    assert agreement(idle)["any_partner"] is False and idle.site.settings.unsent_terms is None


def test_an_interrupted_enrollment_without_terms_agrees_to_no_purpose(idle, monkeypatch):
    as_owner(idle, "workload", "set", idle.name, "--purpose=Ads")
    invitation, redeem = idle.invitation(), Connection.redeem

    def interrupted(*arguments):
        redeem(*arguments)
        raise FederatedError("the response was lost")

    with monkeypatch.context() as patch:
        patch.setattr(Connection, "redeem", interrupted)
        idle.fed("join", *invitation, "--yes", status=1)
    stored = json.loads(idle.home.invitation.read_text())
    del stored["terms"]
    idle.home.invitation.write_text(json.dumps(stored))
    # The site already has its token.
    monkeypatch.setattr(Connection, "redeem", lambda *_: None)
    screen = idle.fed("join", *invitation, "--yes")
    assert "The purpose and the partners of this invitation are unknown" in screen and "Partners: " not in screen
    narrowest = {"any_partner": False, "trains_alone": False, "is_current": False}
    assert agreement(idle) == {"purpose": None, "ends_on": None, **narrowest}


def test_a_coordinator_that_states_no_terms_is_refused_before_the_code_is_used(idle, monkeypatch):
    invitation, request = idle.invitation(), Web.request

    def without_terms(web, path, *arguments, **options):
        response = request(web, path, *arguments, **options)
        if path == "rpc/invitation":
            del response["terms"]
        return response

    with monkeypatch.context() as patch:
        patch.setattr(Web, "request", without_terms)
        assert "ask its administrator to upgrade it first" in idle.fed("join", *invitation, "--yes", status=1)
    idle.fed("join", *invitation, "--yes")


def test_an_earlier_site_keeps_its_consent_until_it_narrows_it(idle):
    idle.fed("join", *idle.invitation(), "--yes")
    idle.sql(
        "DELETE FROM federated.agreements WHERE workload_id = %s RETURNING 1",
        idle.admin._coordinator.workload_id(idle.name),
    )
    assert "Take part" not in idle.fed("join", "--resume", idle.name) and agreement(idle) is None
    assert "Your consent covers any new one." in idle.fed("status", idle.name)
    assert "a new one needs your agreement" in idle.fed("partners", idle.name, "--any-partner=no")
    assert agreement(idle)["trains_alone"] is True


@pytest.mark.parametrize("option", ["--until=2001-01-01", "--until=soon", "--purpose= ", "--purpose=a\nb"])
def test_a_bad_purpose_or_date_is_refused(idle, option):
    with pytest.raises(SystemExit):
        as_owner(idle, "workload", "set", idle.name, option)
    assert option.partition("=")[0] in idle.capsys.readouterr().err
