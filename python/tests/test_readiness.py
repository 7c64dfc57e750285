"""A site that has opted into record-level privacy learns at its start which sessions it would miss."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import signal

import pytest
from chat_bases import TOOLS, write_base
from sites import saved_site
from support.site import clinic, sites  # noqa: F401 - fixtures
from tickets import site_recipe, write_tickets

from federated._island.worker import Declined
from federated._site.budget import readiness
from federated._site.data import MemberData
from federated._site.settings import Budget, Tenancy
from federated._site.tenants import report
from federated._site.tenants.data import data_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
OPTED_IN = Budget(session_epsilon=3)
PAIRS = "question,answer|Q§,Yes"
MERGED_CELLS = "ticket_id,role,text|§,user,Q§|,agent,Yes"
UNABLE, UNSETTLED = "cannot train in sessions with dp_mode record", "cannot train in sessions with dp_unit"


@pytest.fixture(scope="module")
def chat(tmp_path_factory):
    return site_recipe(write_base(tmp_path_factory.mktemp("base"), TOOLS)).training


@pytest.fixture
def start(chat, tmp_path, monkeypatch):
    """Return a function that reads a file as a starting site does."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))

    def read(file, **values):
        values = {"budget": OPTED_IN, "split_salt": "a", "summary": {"examples": 60}, **values}
        (data := data_of(saved_site("north", training=chat, file=str(file), **values))).read()
        data.adopt(data.with_layout(data.site.settings))
        data.record()
        return data

    return read


def stored_warnings(site):
    return " ".join(readiness.warnings(site, readiness.last_found(site)))


def declines(data, tmp_path, unit):
    (task := tmp_path / "task").write_text(json.dumps({"record_privacy": {"unit": unit}}))
    try:
        data.largest.for_task({"FED_TASK": str(task), "charge": ""})
    except Declined:
        return True
    return False


@pytest.mark.parametrize(
    ("layout", "answers", "warning"),
    [
        (MERGED_CELLS, {}, UNABLE),
        (MERGED_CELLS, {"missing-ids": "continue"}, ""),
        ("role,text|user,Q§|agent,Yes", {}, UNABLE),
        (PAIRS, {}, UNSETTLED),
        (PAIRS, {"conversation": "none"}, ""),
    ],
)
def test_a_start_names_exactly_the_sessions_that_would_be_declined(start, tmp_path, capsys, layout, answers, warning):
    data = start(write_tickets(tmp_path, layout, 60), answers=answers)
    for text in (capsys.readouterr().out, stored_warnings(data.site)):
        assert [words for words in (UNABLE, UNSETTLED) if words in text] == ([warning] if warning else [])
    assert readiness.is_unable(readiness.last_found(data.site)) == (warning == UNABLE)
    assert declines(data, tmp_path, "row") == (warning == UNABLE)
    assert declines(data, tmp_path, "conversation") == bool(warning)


@pytest.mark.parametrize("budget", [OPTED_IN, Budget()])
def test_only_a_site_that_has_opted_in_is_warned_in_advance(start, tmp_path, capsys, budget):
    start(file := write_tickets(tmp_path, MERGED_CELLS, 60))
    capsys.readouterr()
    data, said = start(file, budget=budget), capsys.readouterr().out
    assert ("Record-level privacy leaves such a row out" in said) == (budget == OPTED_IN)
    assert bool(stored_warnings(data.site)) == (budget == OPTED_IN)


def test_only_changed_data_are_tried_again(start, tmp_path, capsys, monkeypatch):
    data = start(write_tickets(tmp_path, MERGED_CELLS, 60))
    capsys.readouterr()
    with monkeypatch.context() as patch:
        patch.setattr(MemberData, "read_privately", lambda _: pytest.fail("the same data were tried again"))
        data.read()
        data.record()
    assert UNABLE not in capsys.readouterr().out and UNABLE in stored_warnings(data.site)
    write_tickets(tmp_path, MERGED_CELLS.replace("|,", "|§,"), 60)
    data.read()
    data.record()
    assert not stored_warnings(data.site)


def test_a_tenant_that_cannot_train_is_named_but_fails_no_check(start, tmp_path, capsys):
    file = write_tickets(tmp_path, "shop,ticket_id,role,text|a,§,user,Q§|a,§,agent,Yes|b,b§,user,R§|b,,agent,No", 60)
    site = start(file, tenants=Tenancy("00", 5, "shop")).site
    assert f"1 of 2 tenants {UNABLE}" in capsys.readouterr().out and not readiness.is_unable(readiness.last_found(site))
    assert [member.tenant for member in site.members.active() if list(report.unreadiness(member))] == ["b"]
    site.members.opt_out("b")
    assert not stored_warnings(site)


def test_the_check_fails_only_while_the_site_could_not_train(sites, chat):
    owner, sites.workload = sites.owner, "ready-chat"
    owner.creator.create(sites.workload, "chat", base=chat["base"]["name"])
    owner.file = write_tickets(owner.folder, MERGED_CELLS, 200)
    name = sites.join("ready-site", "--max-epsilon=3")
    for text in (sites.log(name).read_text(), owner.fed("status", name), owner.fed("status", "--check", status=1)):
        assert f"{name} {UNABLE}: found only 0" in text and "missing-ids=continue" in text
    (process := sites.processes.pop()).send_signal(signal.SIGKILL)
    process.wait()
    sites.launch(name, "join", "--resume", name, "--answer=missing-ids=continue")
    assert owner.fed("status", "--check") == f"{name}: OK\n" and UNABLE not in sites.log(name).read_text()
