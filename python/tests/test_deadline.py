"""A creator sees the expected end of a session, and a site remembers that it was late."""

import pytest
from sites import saved_site

from federated._client.display import Screen, picture
from federated._site.report import SiteReport
from federated._site.runner import Lateness
from federated._tables import Table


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


def test_the_status_reports_lateness_without_an_alert(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteReport, "participation", lambda _: ())
    (site := saved_site("north", file=__file__)).update_status(deadline_problem="it missed the deadline")
    report = SiteReport(site)
    assert "Warning: it missed the deadline." in report.lines() and not report.alerts
