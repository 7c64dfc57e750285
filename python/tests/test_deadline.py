"""A creator sees the expected end of a session, and a site knows when it is too slow."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import re

import pytest
from sites import saved_site, settings_with
from support.coordinator import ignoring_conditions
from support.site import clinic, patients, sites  # noqa: F401 - fixtures

from federated._client.display import Screen, picture
from federated._site.deadline import deadline_warning, round_seconds
from federated._site.report import SiteReport
from federated._site.runner import Lateness
from federated._util.tables import Table

# A site that measures five hours for its first round, and then never finishes a task.
SLOW = """
import time
from federated._island.worker import Worker
from federated._site.consent import dry_run
dry_run.time_round = lambda *arguments, real=dry_run.time_round: (real(*arguments)[0], 18000, 1)
Worker.do = lambda *_: print("working", flush=True) or time.sleep(3600)
"""
# A site that measures 100 seconds for each round.
TIMED = """
from federated._site.consent.dry_run import DryRun
from federated._site.data import SiteData
SiteData.dry_run = lambda _: DryRun(100, 1, {}, [])
"""


def test_each_expected_end_is_shown_once(capsys: pytest.CaptureFixture[str]) -> None:
    session = {"name": "s", "status": "training", "reason": None, "current_round": 1, "total_rounds": 2}
    screen = Screen()
    for end in (None, {"text": "noon"}, {"text": "noon"}, {"text": "midnight"}):
        document = {**session, "participants": [], "expected_duration": {"text": "a day", "end": end}}
        screen.update(document, Table([]), [])
    assert capsys.readouterr().err == "a day\nexpected end: noon\nexpected end: midnight\n"
    assert "expected end: midnight" in picture(document, Table([]))


@pytest.mark.parametrize(
    ("host_id", "task", "problem"), [("a", "training", None), ("a", "evaluating", "late"), ("b", "training", "late")]
)
def test_only_an_update_of_the_late_island_ends_the_problem(host_id: str, task: str, problem: str | None) -> None:
    lateness = Lateness(None)
    lateness.on_event({"host_id": "a", "late": True, "message": "late"})
    for event in (task, "accepted"):
        lateness.on_event({"host_id": host_id, "event": event})
    assert lateness.problem == problem


def test_the_status_reports_lateness_as_an_alert(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteReport, "participation", lambda _: ())
    (site := saved_site("north", file=__file__)).update_status(deadline_problem="it missed the deadline")
    report = SiteReport(site)
    assert "Warning: it missed the deadline." in report.lines() and report.alerts == [
        "Warning: it missed the deadline."
    ]


@pytest.mark.parametrize(
    ("config", "rounds", "advice"),
    [
        ({"local_epochs": 2}, 1, None),
        ({"local_epochs": 4}, 1, 14400),
        ({"local_epochs": 4}, 0, None),
        ({"local_epochs": 4, "round_timeout": 5000}, 1, None),
        ({"local_epochs": 4, "local_steps": 10, "batch_size": 10}, 1, None),
        ({"local_steps": 400, "batch_size": 10}, 1, 14400),
        ({"dp_record": {"steps": 100, "sampling_rate": 0.1}}, 1, 28800),
    ],
)
def test_a_site_scales_its_times_to_the_session(config, rounds, advice):
    times = {"summary": {"examples": 1000, "seconds_a_round": 2000}, "startup_seconds": 600}
    settings = settings_with(training={"recipe": "table", "config": {"local_epochs": 2}}, **times)
    session = {"name": "s", "total_rounds": rounds, "config": {"round_timeout": 3600, **config}}
    warning = deadline_warning(settings, session, growth=1)
    assert (warning and int(warning.split()[-1])) == advice


@pytest.mark.parametrize(
    ("timed", "config", "growth", "seconds"),
    [
        ({}, None, 10, 1000),
        ({}, None, 0.5, 50),
        ({"local_steps": 5}, None, 10, 100),
        ({}, {"local_steps": 5, "batch_size": 20}, 10, 10),
        ({"local_steps": 5, "batch_size": 20}, {"local_epochs": 1}, 10, 10000),
    ],
)
def test_epochs_take_longer_with_more_rows_but_steps_do_not(timed, config, growth, seconds):
    summary = {"examples": 1000, "seconds_a_round": 100}
    settings = settings_with(training={"recipe": "table", "config": timed}, summary=summary)
    assert round_seconds(settings, growth, config) == pytest.approx(seconds)


def test_a_site_that_hides_its_size_checks_the_deadline_with_its_present_rows():
    settings = settings_with(summary={"examples": 1000, "seconds_a_round": 300}, startup_seconds=120)
    session = {"name": "s", "total_rounds": 1, "config": {"round_timeout": 3600}}
    assert not deadline_warning(settings, session, growth=8) and deadline_warning(settings, session, growth=9)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_forecast_follows_a_file_unless_its_size_is_hidden(sites):
    def restart(name):
        (process := sites.processes.pop()).terminate()
        process.wait()
        sites.log(name).unlink()
        sites.launch(name, "join", "--resume", name)

    def expected(name):
        plan = "SELECT federated_plan_session(id, 1, %s) FROM federated.workloads WHERE name = %s"
        config = json.dumps({"islands": [name], "min_participants": 1, "auto_settings": False})
        return sites.owner.sql(plan, config, sites.workload)["expected_duration"]["seconds"]

    sites.program = TIMED + sites.program
    # A site that hides its size would otherwise not count for a session without secure aggregation.
    with ignoring_conditions(sites.owner.cluster):
        for name, rules, seconds in (("grows", {}, 1000), ("grows-hidden", {"secagg_weights": "hidden"}, 100)):
            patients(sites.owner.file, 200)
            summary = sites.summary(sites.join(name, **rules))
            sites.owner.fed("partners", name, "--alone=yes")
            assert expected(name) == 100 and ("samples" in summary) == (not rules)
            patients(sites.owner.file, 2000, labeled=2000)
            restart(name)
            assert expected(name) == pytest.approx(seconds, rel=0.1)
            assert {**sites.summary(name), "terms": None} == {**summary, "terms": None}


@pytest.mark.filterwarnings("ignore:a round of 3 Islands", "ignore:the slowest site needs")
def test_a_site_that_hides_its_size_is_warned_of_a_short_deadline(sites):
    sites.program = SLOW + sites.program
    names = sites.join("shows-size"), sites.join("hides-size", secagg_weights="hidden"), sites.join("third-site")
    for name in names:
        sites.owner.fed("keys", name, "--words", sites.owner.fed("keys", name).splitlines()[1])
    sites.start(3, secure_aggregation=True, secagg_weights="hidden", secagg_sample_cap=1000)
    sites.until(lambda: all(re.search("working|: declined", sites.log(name).read_text()) for name in names))
    shown, hidden, _ = (" ".join(sites.log(name).read_text().split()) for name in names)
    assert "startup_seconds" in sites.summary(names[0]) and "startup_seconds" not in sites.summary(names[1])
    assert "for auto_settings or a higher" in shown and "owner for a higher round_timeout" in hidden
    advice = "Ask for a session with round_timeout 57600."
    assert advice in hidden and advice not in shown
    assert advice in " ".join(sites.owner.fed("status", names[1]).split())
