"""Tenants are deleted, opt out and are erased, also while their site trains."""

from __future__ import annotations

import json
import threading
from pathlib import Path
from unittest import mock

import pytest
from conftest import Desk
from sites import proposal_of
from support.coordinator import sql
from support.waiting import PATIENCE
from test_tenants import TABLE, own_home, provider, table_rows, write  # noqa: F401 - a fixture

from federated import FederatedError
from federated import _commands as commands
from federated._island.conversation import Interruptible
from federated._local.cluster import Cluster
from federated._site import runner
from federated._site.budget import accounts, ledger
from federated._site.consent import screen
from federated._site.declines import DataWatch
from federated._site.folder import Folder, root
from federated._site.joining.request import Approver
from federated._site.runner import CheckedTasks
from federated._site.tenants.data import TenantData
from federated._site.turns import DeviceTurn
from federated.recipes import with_privacy

ERASED = "Erased Ltd"


def rows_of(*tenants: str) -> str:
    return write([row for tenant in tenants for row in table_rows(tenant, False)], "age dose ill")


def served(data: TenantData) -> list[str]:
    data.read()
    data.record()
    return sorted(member.tenant for member in data.site.members.active())


class Session:
    """A running site without fed and coordinator, in a session that has begun."""

    def __init__(self, data: TenantData, folder: Path) -> None:
        self.data, self.files = data, Desk(folder, {}).files
        self.tasks = CheckedTasks.__new__(CheckedTasks)
        vars(self.tasks).update(data=data, site=data.site, island=mock.Mock(), checked_sessions={"s"})
        self.tasks.watch = DataWatch(data.site.settings)
        self.tasks.worker, self.tasks.device_turn = data.make_worker(), DeviceTurn()
        assert self.tasks.read_data(session_id="s")

    def gets_turn(self, tenant: str) -> bool:
        return self.tasks.begin_task({**self.files, "FED_HOST_ID": self.data.tenants.get(tenant).host_id})


@pytest.fixture(scope="module")
def application(cluster: Cluster) -> Cluster:
    sql(cluster, "CREATE TABLE cases (tenant numeric, age int, dose int, ill text); CREATE TABLE listed (id int)")
    return cluster


@pytest.mark.parametrize(
    ("query", "how", "deletion", "is_cheap"),
    [
        ("SELECT * FROM cases WHERE ill LIKE '%' ORDER BY age;\n", {}, "cases WHERE tenant = 2", True),
        ("SELECT *, tenant FROM cases -- ambiguous as a subquery", {}, "cases WHERE tenant = 2", False),
        ("SELECT * FROM cases", {"list": "list.sql"}, "listed WHERE id = 2", True),
        (
            "SELECT * FROM cases WHERE tenant = current_setting('app.t')::int",
            {"list": "list.sql", "setting": "app.t"},
            "cases WHERE tenant = 2",
            True,
        ),
    ],
)
def test_a_deletion_takes_effect_before_the_next_turn(
    query, how, deletion, is_cheap, application, tmp_path, monkeypatch
):
    for name, value in {"HOST": application.socket, "DATABASE": "federated", "USER": "postgres"}.items():
        monkeypatch.setenv(f"PG{name}", str(value))
    sql(
        application,
        """TRUNCATE cases, listed; INSERT INTO listed VALUES (1), (2);
        INSERT INTO cases SELECT 1.0 + n % 2, n, 1, 'no' FROM generate_series(1, 40) n""",
    )
    Path("rows.sql").write_text(query)
    Path("list.sql").write_text("SELECT id FROM listed")
    session = Session(data := provider("rows.sql", **how), tmp_path)
    with mock.patch.object(data, "read", wraps=data.read) as read:
        assert session.gets_turn("2") and read.called != is_cheap
    sql(application, f"DELETE FROM {deletion}")
    assert not session.gets_turn("2") and session.gets_turn("1")
    assert [member.tenant for member in data.site.members.active()] == ["1"]


def test_changes_of_a_file_within_a_session(tmp_path: Path) -> None:
    session = Session(data := provider(rows_of("a", "b", "c")), tmp_path)
    examples = data.members[data.tenants.get("a").host_id].reading.examples
    rows_of("a", "a", "c", "new")
    assert commands.run(["leave", "acme", "--tenant", "c"]) == 0
    assert [session.gets_turn(tenant) for tenant in ("b", "c", "new", "a")] == [False, False, True, True]
    assert session.tasks.worker.data is examples, "a tenant keeps its rows until the session ends"
    (line,) = data.tenants.get("new").journal.events()
    assert (line["event"], line["session_id"]) == ("data", "s")


def test_a_turn_that_cannot_be_cancelled_restarts_the_site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tasks, restarted = Session(provider(rows_of("a")), tmp_path).tasks, threading.Event()
    task = {"FED_HOST_ID": "acme.1"}
    vars(tasks).update(work=Interruptible(), process=mock.Mock(), current_task=task)
    monkeypatch.setattr(runner, "CANCEL_SECONDS", 0)
    monkeypatch.setattr(runner.os, "execv", execv := mock.Mock(side_effect=lambda *_: restarted.set()))
    # As in native code, the exception has no effect.
    monkeypatch.setattr(tasks.work, "cancel", lambda: None)

    def hang() -> None:
        tasks.restart_if_stuck({"FED_HOST_ID": "acme.earlier"})
        assert not execv.called
        tasks.cancel(task)
        assert restarted.wait(PATIENCE)

    tasks.work.run(hang)
    tasks.restart_if_stuck(task)
    assert execv.call_count == 1 and execv.call_args.args[1][-3:] == ["join", "--resume", "acme"]


def test_only_sessions_add_to_a_busy_tenants_journal(tmp_path: Path) -> None:
    session = Session(data := provider(rows_of("a")), tmp_path)
    for copies in (2, 3, 4):
        rows_of(*["a"] * copies)
        assert session.tasks.read_data()
    assert [line["examples"] for line in data.tenants.get("a").journal.events()] == [20]
    assert session.gets_turn("a") and session.gets_turn("a")
    assert [line["examples"] for line in data.tenants.get("a").journal.events()] == [20, 80]


def test_the_extent_of_an_opt_out(capsys: pytest.CaptureFixture[str]) -> None:
    file = rows_of("a", "b")
    acme, second, other = (provider(file, name=name) for name in ("acme", "acme@second", "other"))
    assert served(acme) == served(second) == served(other) == ["a", "b"]
    for tenant, options in (("a", []), ("future", []), ("anywhere", ["--all-workloads"])):
        assert commands.run(["leave", "acme", "--tenant", tenant, *options]) == 0
    said = capsys.readouterr().out
    assert "still known to other. To cover all" in said and said.count("No current tenant has the ID") == 2
    assert not [path for path in root().rglob("*") if path.is_file() and b"future" in path.read_bytes()]

    rows_of("a", "b", "future", "anywhere")
    later, stranger = provider(file, name="acme@later"), provider(file, name="stranger")
    assert served(acme) == served(second) == served(later) == ["b"]
    assert served(other) == served(stranger) == ["a", "b", "future"]

    # Consent is given for one workload, and lasts although the others still have the opt-out.
    assert commands.run(["join", "--resume", "acme@later", "--tenant", "future", "--yes"]) == 0
    assert (served(later), served(acme)) == (["b", "future"], ["b"])


def leave(tenant, *options):
    return commands.run(["leave", "acme", "--tenant", tenant, *options])


@pytest.mark.parametrize("in_advance", [False, True])
@pytest.mark.parametrize(
    ("kind", "typed", "other"),
    [
        ("int", "007", "70"),
        ("numeric(6, 2)", "1.5", "15"),
        ("numeric", f"{10**40}.0", str(10**40 + 1)),
        ("char(8)", "shop", "shop-2"),
        ("bytea", "\\x00ff", "\\xff"),
        ("uuid", "{A0EEBC999C0B4EF8BB6D6BB9BD380A11}", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12"),
    ],
)
def test_an_opt_out_holds_for_every_type_of_id(kind, typed, other, in_advance, cluster, monkeypatch):
    for name, value in {"HOST": cluster.socket, "DATABASE": "federated", "USER": "postgres"}.items():
        monkeypatch.setenv(f"PG{name}", str(value))
    rows = f"SELECT id::{kind} AS tenant, age, 1 AS dose, 'no' AS ill FROM generate_series(1, 20) age, typed_ids"
    Path("rows.sql").write_text(rows)
    sql(cluster, f"DROP TABLE IF EXISTS typed_ids; CREATE TABLE typed_ids AS SELECT '{other}' AS id")
    others = served(data := provider("rows.sql"))
    sql(cluster, f"INSERT INTO typed_ids VALUES ('{typed}')")
    assert in_advance or len(served(data)) == 2
    assert leave(typed) == 0
    assert served(data) == served(provider("rows.sql", name="acme@later")) == others


def test_similar_ids_of_two_tenants_stay_apart(capsys):
    second = provider(rows_of("SHOP", "b"), name="acme@second")
    assert served(second) == ["SHOP", "b"]
    assert len(served(data := provider(rows_of("shop", "SHOP", "b")))) == 3
    assert leave("Shop") == 1 and 'several tenants: "SHOP", "shop"' in capsys.readouterr().err
    assert len(served(data)) == 3
    assert leave("shop", "--erase") == leave("shop", "--erase") == 0
    assert served(data) == served(second) == ["SHOP", "b"]


def test_a_tenant_is_erased_and_taken_back_in_another_spelling():
    data = private_site("acme")
    ledger.path().write_text(json.dumps({**CHARGE, "dataset": f"tenant {ERASED}", "site_spent": 1.5}) + "\n")
    assert leave(ERASED.upper(), "--erase") == 0
    assert served(data) == ["kept"] and files_with(ERASED) == files_with(ERASED.lower()) == []
    assert commands.run(["join", "--resume", "acme", "--tenant", ERASED.upper(), "--yes"]) == 0
    assert served(data) == [ERASED, "kept"]


def test_a_group_retires_no_tenant_of_its_other_workload() -> None:
    first, second = (provider(rows_of("a"), name=name) for name in ("acme", "acme@second"))
    assert served(first) == served(second)
    names = [*(data.tenants.get("a").host_id for data in (first, second)), "acme.gone"]
    coordinator = mock.Mock(**{"call.return_value": [{"host_id": name, "retired": False} for name in names]})
    first.declare(coordinator, {})
    assert coordinator.call.call_args_list[1:] == [mock.call("retire_member", host_id="acme.gone")]


CHARGE = {"workload": "w", "unit": "row", "noise_multiplier": 3.205, "sampling_rate": 0.2, "steps": 100}


def private_site(name: str) -> TenantData:
    rows = [(tenant, age, 1, "no") for tenant in ("kept", ERASED) for age in range(100)]
    data = provider(write(rows, "age dose ill"), with_privacy(TABLE, 3, {}), name)
    data.record()
    return data


def files_with(text: str) -> list[str]:
    return sorted(path.name for path in root().rglob("*") if path.is_file() and text.encode() in path.read_bytes())


def test_the_screen_shows_the_tenant_with_the_least_budget(capsys: pytest.CaptureFixture[str]) -> None:
    data = private_site("acme")
    charges = [{**CHARGE, "dataset": f"tenant {name}", "site_spent": len(name)} for name in ("kept", "x" * 9)]
    ledger.path().write_text("".join(f"{json.dumps(line)}\n" for line in charges))
    screen.show(proposal_of(data.site, Approver.DRY_RUN))
    assert 'the dataset "tenant kept" is epsilon 3 per row, of which 3.00 is spent' in capsys.readouterr().out


def test_erasing_leaves_only_the_opt_out_and_the_spent_budget(capsys: pytest.CaptureFixture[str]) -> None:
    site, other = private_site("acme").site, private_site("other").site
    member, kept = site.members.get(ERASED), site.members.get("kept")
    charges = [{**CHARGE, "dataset": one.dataset, "site_spent": 1.5} for one in (member, kept)]
    ledger.path().write_text("".join(f"{json.dumps(line)}\n" for line in charges))
    site.folder.trust.write_text(json.dumps({member.host_id: "aa", kept.host_id: "bb"}))
    site.update_status(comparison_problem=f'1 of 2 tenants, such as tenant "{ERASED}": no memory')
    leftover, in_use = (Folder(site.folder.models / f".tenant-{name}") for name in ("killed", "running"))
    for file in (member.folder.identity, member.folder.tuned_weights, leftover.token, site.folder.comparison / "log"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(ERASED)
    in_use.create()

    with in_use.lock():
        assert commands.run(["leave", "acme", "--tenant", ERASED, "--erase"]) == 0
    assert [path.name for path in member.folder.path.iterdir()] == ["opted-out"] and in_use.path.exists()
    said = capsys.readouterr().out
    assert f"under pseudonyms: {member.host_id}" in said and "keep what they learned" in said
    assert "still known to other" in said and ledger.entries() == charges, "the other site still spends under the ID"
    assert commands.run(["leave", "acme", "--tenant", ERASED, "--erase", "--all-workloads"]) == 0
    assert "the spent privacy budget under a keyed hash" in capsys.readouterr().out
    assert json.loads(site.folder.trust.read_text()) == {kept.host_id: "bb"}
    assert ledger.entries() == [{**charges[0], "dataset": ledger.hashed(member.dataset)}, charges[1]]
    # Its rows are still in the data.
    assert served(TenantData(site)) == served(TenantData(other)) == ["kept"] and files_with(ERASED) == []

    # A tenant that returns has no new budget, and none at all if the key is lost.
    assert accounts.account(site.settings, member.dataset)["site_spent"] == pytest.approx(3, abs=0.01)
    assert commands.run(["join", "--resume", "acme", "--tenant", ERASED, "--yes"]) == 0
    key = ledger.key_file().rename("key")
    with pytest.raises(FederatedError, match="has erased tenants"):
        served(TenantData(site))
    key.rename(ledger.key_file())
    assert served(TenantData(site)) == [ERASED, "kept"] and ledger.entries() == charges
