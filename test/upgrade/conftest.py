"""Runs the fork server, and leaves out the cases of a feature for the releases that did not have it."""

import sys
from pathlib import Path

import pytest
from packaging.version import Version

sys.path.append(str(Path(__file__).parents[2] / "python/tests"))
from forked import fork_server


@pytest.fixture(scope="session", autouse=True)
def preloaded_torch():
    # Releases before 0.7.0 import the Trainer in every site.
    with fork_server("transformers.trainer"):
        yield


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "since(version): run only where the fixture trial has at least this release")
    config.addinivalue_line("markers", "releases(*versions): run only where the fixture trial has one of these")


def applies(item: pytest.Function) -> bool:
    if any(item.callspec.params["trial"] not in mark.args for mark in item.iter_markers("releases")):
        return False
    return all(Version(item.callspec.params["trial"]) >= Version(*mark.args) for mark in item.iter_markers("since"))


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    # A skipped test would suggest that the machine lacks something.
    items[:] = filter(applies, items)
