"""A site that the coordinator turns away says so once, and fed status remembers the reason."""

import sys
from types import SimpleNamespace

import pytest
from sites import saved_site

from federated import FederatedError
from federated import _commands as commands
from federated._island.conversation import Conversation
from federated._site import lifecycle, runner
from federated._site.report import SiteReport
from federated._util import program
from federated.recipes import new_training

TABLE = new_training("table", columns=[{"name": "x", "range": [0, 1]}, {"name": "y", "values": [0, 1]}], target="y")
REMOVED = 'Island "west" was removed from workload "risk".'
# Like fed, this program reports its last error both as an event and on its standard error.
FAILING_FED = f"""
import json, sys
message = {REMOVED!r} + "\\n     hint: Ask the owner."
print(json.dumps({{"level": "error", "event": "message", "message": message}}))
sys.exit("fed: " + message)
"""


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteReport, "participation", lambda report: [report.state(None)])
    return saved_site("west", training=TABLE, file=__file__)


def test_the_error_comes_once_and_is_the_sites_state(site, monkeypatch, capsys):
    def resume(site, request):
        tasks = runner.CheckedTasks.__new__(runner.CheckedTasks)
        tasks.worker = SimpleNamespace(serve=lambda _: list(tasks.tasks()))
        tasks.next_task = lambda: Conversation.next_task(tasks)
        Conversation.__init__(tasks, ["-c", FAILING_FED], {}, tasks.on_fed_event)
        with runner.noting_failure(site):
            try:
                tasks.serve()
            finally:
                Conversation.close(tasks)

    with monkeypatch.context() as patch:
        patch.setattr(program, "path", lambda: sys.executable)
        patch.setattr(lifecycle, "resume", resume)
        assert commands.run(["join", "--resume", "west"]) == 1
    printed = capsys.readouterr()
    assert printed.err.count(REMOVED) == 1 and not printed.out
    report = SiteReport(site)
    status = " ".join(report.lines())
    assert status.count(REMOVED) == 1 and REMOVED in report.alerts[0] and "takes part" not in status
    # A later problem did not end the site, which its owner has stopped.
    site.update_status(problem="tasks are declined: no rows")
    status = " ".join(SiteReport(site).lines())
    assert "is stopped; start it" in status and "Problem: tasks are declined" in status


def test_a_replaced_machine_reads_its_refusal_once(site, monkeypatch):
    def refuse(*_):
        raise FederatedError("Another machine may have joined")

    with pytest.raises(FederatedError), runner.noting_failure(site):
        refuse()
    monkeypatch.setattr(SiteReport, "participation", refuse)
    report = SiteReport(site)
    status = " ".join(report.lines())
    assert status.count("Another machine") == 1 and "takes part" not in status and len(report.alerts) == 1
