"""A plugin of pytest that prints the wall and CPU time of each test, including its fixtures and child processes."""

import os

import pytest
from cpu_time import Stopwatch

STOPWATCH = pytest.StashKey[Stopwatch]()


def pytest_collection_finish(session):
    session.stash[STOPWATCH] = Stopwatch(os.getpid())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "teardown":
        # The report carries them from a worker of pytest-xdist to the terminal.
        report.times = item.session.stash[STOPWATCH].lap(item.nodeid)
    return report


def pytest_terminal_summary(terminalreporter):
    for reports in terminalreporter.stats.values():
        for report in reports:
            if hasattr(report, "times"):
                terminalreporter.write_line(report.times)
