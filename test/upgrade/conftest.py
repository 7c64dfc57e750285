"""Opens each stored archive once for all test files. A test runs for every archive, unless a marker restricts it.

This command first stores the archive and the pins of a new release:

    FEDERATED_STORE=VERSION scripts/test test_stored_pins
"""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from packaging.version import Version

sys.path.append(str(Path(__file__).parents[2] / "python/tests"))
import pins
import results
from archives import CLOSED, TRAINED, WIDENED, Archive, archive_of, stored_versions, unpacked
from forked import fork_server
from inputs import TENANTS
from machine import Ended
from readings import Reading, read_sites
from releases import NEW, RELEASES, released
from store import store
from trial import sites_of

# A command that a shell has started in the background ignores interrupts, with which these tests stop sites.
signal.signal(signal.SIGINT, signal.default_int_handler)
# The status of the other sites has no further facts than those that are pinned.
COMPARED_STATUS = ("table", "tenants", "private", "noisy", "triage", "notes")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "since(version): run only for the archives of this release and later ones")
    config.addinivalue_line("markers", "releases(*versions): run only for the archives of these releases")
    if version := os.environ.get("FEDERATED_STORE"):
        with fork_server():
            store(version, archive_of(version))
            pins.pin(version, version)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "version" in metafunc.fixturenames:
        metafunc.parametrize("version", stored_versions(), indirect=True, scope="session")


def applies(item: pytest.Function) -> bool:
    if any(item.callspec.params["version"] not in mark.args for mark in item.iter_markers("releases")):
        return False
    return all(Version(item.callspec.params["version"]) >= Version(*mark.args) for mark in item.iter_markers("since"))


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Function]) -> Iterator[None]:
    yield
    # A skipped test would suggest that the machine lacks something.
    items[:] = filter(applies, items)


@pytest.fixture(scope="session", autouse=True)
def preloaded_torch() -> Iterator[None]:
    with fork_server():
        yield


@pytest.fixture(scope="session")
def version(request: pytest.FixtureRequest) -> str:
    if not (RELEASES / request.param).exists():
        pytest.skip("the released versions are not here")
    return request.param


@pytest.fixture(scope="session")
def restored(version: str) -> Iterator[Archive]:
    with unpacked(version) as found:
        found.restore()
        yield found


@dataclass
class Before:
    """Holds what the release has left, as the release itself sees it."""

    results: dict[str, Any]
    ledgers: dict[str, bytes]
    status: dict[str, Any] | None = None
    identities: dict[str, str] | None = None
    samples: dict[str, int] | None = None
    trainings: dict[str, Any] | None = None


@pytest.fixture(scope="session")
def before(restored: Archive) -> Before:
    """Let the release's fed serve start once, which completes its folder."""
    found = Before(json.loads((restored.folder / "results.json").read_text()), restored.ledgers())
    if restored.since("0.4.0"):
        with restored.serving(package := released(restored.version)):
            assert restored.extension_version() == restored.version
            compared = [name for name in COMPARED_STATUS if name in restored.workloads]
            found.status, found.trainings = restored.status(package, sites_of(compared)), restored.trainings()
            found.identities, found.samples = restored.identities(), restored.samples()
    return found


@pytest.fixture(scope="session")
def archive(restored: Archive, before: Before) -> Iterator[Archive]:
    """Yield the archive, with its coordinator running this version."""
    with restored.served_by(NEW):
        yield restored


@pytest.fixture(scope="session")
def completed_sessions(archive: Archive) -> int:
    """Count the release's sessions before a test deletes any."""
    return archive.sql("SELECT count(*) FROM federated.sessions WHERE name = 'before' AND status = 'completed'")


@pytest.fixture(scope="session")
def status(archive: Archive) -> dict[str, Any]:
    """Return the status of the sites before any of them has started."""
    return archive.status(NEW, sites_of(archive.workloads))


@pytest.fixture(scope="session")
def answers(archive: Archive, before: Before, status: object) -> dict[str, Any]:
    """Return the answers of the models that the release has asked, of all sites' models, and of new exports."""
    names = archive.workloads
    (archive.folder / "again").mkdir()
    folders = {name: results.export_folder(archive, name) for name in names}
    archive.run(NEW, *((name, ["model", "export", name, folders[name], "--as", "merged"]) for name in names))
    models = {tuple(name.split("-")) for name in before.results["answers"]}
    models |= {(name, place) for name in names for place in ("site", "again")}
    return results.answers(archive, NEW, sorted(models))


@pytest.fixture(scope="session")
def predictions(archive: Archive, before: Before, status: dict[str, Any]) -> dict[str, Any]:
    models = [tuple(name.split("-")) for name in before.results["predictions"]]
    return results.predictions(archive, NEW, models, status)


@pytest.fixture(scope="session")
def study(archive: Archive, status: object) -> dict[str, Any]:
    return results.study(archive, NEW) if archive.since("0.5.0") else {}


@pytest.fixture(scope="session")
def scores(archive: Archive, status: object) -> list[Any]:
    workloads = [name for name in results.RECORD if name in archive.workloads]
    # The intervals that 0.9.0 has recorded were too narrow, so a repeat counts as another test.
    options = ["--record"] if archive.since("0.10.0") else ["--dsn", archive.dsn]
    return results.scores(archive, NEW, workloads, *options) if archive.since("0.9.0") else []


@pytest.fixture(scope="session")
def observed(answers: object, predictions: object, study: object, scores: object) -> None:
    """Use all stored models. A test that replaces or deletes a model requests this first."""


@pytest.fixture(scope="session")
def without_consent(archive: Archive, status: object) -> list[Ended]:
    """Start each site that needs new consent as a restart script would, without and with --yes."""
    widened = WIDENED.get(archive.version, [])
    commands = [(name, ["join", "--resume", f"{name}-site", *yes]) for name in widened for yes in ([], ["--yes"])]
    return archive.attempt(NEW, *commands)


@pytest.fixture(scope="session")
def readings(archive: Archive, without_consent: object) -> dict[str, Reading]:
    """Start each site that is not closed."""
    workloads = [name for name in archive.workloads if name not in CLOSED.get(archive.version, [])]
    return read_sites(archive, NEW, workloads, WIDENED.get(archive.version, []))


@pytest.fixture(scope="session")
def trained(archive: Archive, observed: object, readings: object) -> dict[str, Any]:
    """Run another session, named "after", and return the status once the sites have installed its results."""

    def train(workload: str) -> None:
        archive.run_sessions("after", [workload], len(TENANTS) - 1)
        archive.wait_for_models([workload])
        if workload == "cost":
            archive.wait_for_hook()

    archive.visit_sites(NEW, {name: [] for name in TRAINED[archive.version]}, train)
    return archive.status(NEW, sites_of(TRAINED[archive.version]))
