"""A site that would decline says so beforehand. Sessions leave it out, and nothing calls it ready."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import re
import subprocess

import pytest
from sites import settings_with
from support.site import clinic, journalled, patients, sites  # noqa: F401 - fixtures
from support.waiting import has_ended, status_of

from federated import FederatedError
from federated._site import declines
from federated._site.site import open_site
from federated._site.status import Readiness
from federated._util import program

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
LOST = "has lost its data file or test file (fed status at the site names the file to restore)"


def fed(clinic, *arguments):
    """Return what the creator's command prints, in one line."""
    command = [program.path(), *arguments, "--dsn", clinic.cluster.dsn("alice")]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return " ".join(done.stdout.split())


def join(sites, name, *options):
    sites.owner.file = patients(sites.owner.folder / f"{name}.csv", 200)
    sites.join(name, *options)
    return sites.owner.file


def wait_for_code(sites, name, code):
    sites.until(lambda: sites.summary(name).get("declines") == code)


def participants_of(sites, **config):
    run = sites.owner.creator.start(sites.workload, 1, heartbeat_timeout=600, **config)
    sites.until(lambda: has_ended(run))
    assert status_of(run) == "completed" and "islands" not in run.document["config"]
    return [one["host_id"] for one in run.document["participants"]]


def test_a_site_that_has_lost_a_file_is_left_out(sites):
    clinic, test = sites.owner, patients(sites.owner.folder / "test.csv", 50, seed=2)
    join(sites, "lost-a", "--test", test)
    join(sites, "lost-b")
    plan = ("session", "start", "--workload", sites.workload, "--dry-run")

    test.rename(away := test.with_name("away"))
    assert "test.csv" in clinic.fed("status", "lost-a", "--check", status=1)
    wait_for_code(sites, "lost-a", "file")
    assert journalled("lost-a")["reason"] == "open"
    assert re.search("lost-a not_ready [0-9]+ has lost", fed(clinic, "workload", "show", sites.workload))
    shown = fed(clinic, *plan)
    assert f"1 can take part now: lost-b lost-a will not take part, because it {LOST}" in shown
    assert "the start would be refused" in shown and "would wait" not in shown
    with pytest.raises(
        FederatedError, match=r"(?s)too few sites are ready.*lost-a will not take part.*recruit_timeout"
    ):
        clinic.creator.start(sites.workload, 1)

    # A creator can choose to wait, and the session begins when the file is back.
    waiting = clinic.creator.start(sites.workload, 1, recruit_timeout=600, heartbeat_timeout=600)
    assert {"host_id": "lost-a", "reason": LOST, "code": "not_ready"} in waiting.document["recruiting"]["missing"]
    away.rename(test)
    assert "Problem" not in clinic.fed("status", "lost-a")
    sites.until(lambda: has_ended(waiting))
    assert status_of(waiting) == "completed"

    # With enough others, a session neither invites the site nor waits for it.
    join(sites, "lost-c").unlink()
    wait_for_code(sites, "lost-c", "file")
    assert participants_of(sites) == ["lost-a", "lost-b"]


def test_any_failed_reading_counts_and_only_its_code_is_sent(sites):
    clinic, name = sites.owner, "unreadable"
    file = join(sites, name)
    sites.until(lambda: "evaluations_left" in sites.summary(name)["terms"])
    before = sites.summary(name)
    declared = "SELECT num_samples FROM federated.consents WHERE workload_id = federated_find_workload(%s)"
    samples = clinic.sql(declared, sites.workload)

    for spoil in (lambda: file.write_text("Okafor,Plumtide\n1,2\n"), lambda: patients(file, 200, labeled=20)):
        spoil()
        wait_for_code(sites, name, "data")
        assert sites.summary(name) == {**before, "declines": "data"}
        assert [row["ready"] for row in clinic.creator.islands(sites.workload) if row["host_id"] == name] == [False]
        clinic.fed("status", name, "--check", status=1)
        patients(file, 150)
        wait_for_code(sites, name, None)
        assert not re.search("Problem|needs new consent", clinic.fed("status", name))
    # Outside sessions, the coordinator must not see the row count follow the file.
    assert clinic.sql(declared, sites.workload) == samples

    # A restored coordinator may have an old code.
    stale = json.dumps({"data": {sites.workload: {**before, "declines": "file"}}})
    clinic.sql("UPDATE federated.islands SET capabilities = %s WHERE host_id = %s RETURNING id", stale, name)
    wait_for_code(sites, name, None)


def test_the_code_of_a_site_holds_for_its_tenants(sites):
    clinic, (header, *rows) = sites.owner, sites.owner.file.read_text().splitlines()
    text = "\n".join([f"shop,{header}", *(f"{number % 2},{row}" for number, row in enumerate(rows))])
    clinic.file.write_text(text)
    sites.join("chain", "--by=shop", max_islands=2)
    clinic.file.unlink()
    wait_for_code(sites, "chain", "file")
    assert re.search("chain not_ready [0-9]+ has lost", fed(clinic, "workload", "show", sites.workload))
    with pytest.raises(FederatedError, match=r"(?s)too few sites are ready.*chain will not take part"):
        clinic.creator.start(sites.workload, 1)
    clinic.file.write_text(text)
    wait_for_code(sites, "chain", None)
    assert len(participants_of(sites)) == 2


def test_a_change_that_only_a_session_finds_is_declined_and_reported(sites):
    name = "surprised"
    sites.program = "import federated._site.runner as r; r.CheckedTasks.check_data = lambda *_: None\n" + sites.program
    patients(join(sites, name), 200, labeled=20)
    run = sites.start(1)
    sites.until(lambda: status_of(run) == "failed")
    wait_for_code(sites, name, "data")
    events = list(open_site(name).journal.events())
    assert [one for one in events if one["event"] == "data"][-1]["declined"]
    assert "sending" not in {one["event"] for one in events}
    assert "its owner must review it" in json.dumps(run.document["participants"])


def test_a_site_that_declines_tries_again_although_no_file_changes(tmp_path, monkeypatch):
    watch = declines.DataWatch(settings_with(file=str(file := patients(tmp_path / "rows.csv", 10))))
    assert not watch.is_due(declines=True) and not watch.has_news()
    monkeypatch.setattr(declines, "RETRY_SECONDS", 0)
    assert watch.is_due(declines=True) and not watch.is_due(declines=False)
    # A file that is still being written is not read.
    for rows in (20, 30):
        patients(file, rows)
        assert not watch.is_due(declines=False) and watch.has_news()
    assert watch.is_due(declines=False)


def test_the_code_names_the_sessions_that_all_members_would_decline(monkeypatch):
    watch = declines.DataWatch(settings_with(file=__file__))
    unable, ungrouped = Readiness(problem="Okafor has no unit"), Readiness(lacks_conversations=True)
    monkeypatch.setattr(declines.units, "unit_word", lambda _: "conversation")
    cases = [[], [unable, Readiness()], [unable], [ungrouped]]
    assert [watch.code(found) for found in cases] == [None, None, "record_privacy", "conversations"]
