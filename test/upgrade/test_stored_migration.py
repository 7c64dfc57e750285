"""The first command of this version migrates all of a user's folders, once, and needs no coordinator for that."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from archives import stored_versions, unpacked
from packaging.version import Version
from releases import FLOOR, NEW, released

FORMAT = 5
# The releases whose folders have an earlier format.
OLDER_FORMATS = [version for version in stored_versions() if Version(version) < Version("0.13.0")]
# This command reads the settings of a site, and then fails because it has no tenants.
CHEAPEST_COMMAND = ["status", "table-site", "--tenants"]


def files_of(archive):
    """Return the content and the inode of each file. An atomic write changes the inode, even for the same content."""
    paths = [path for path in archive.home.rglob("*") if path.is_file()]
    return {path: (path.read_bytes(), path.stat().st_ino) for path in paths}


@pytest.fixture(scope="session")
def migrated(version):
    """Yield a migrated archive without its coordinator, and its files before and after the migration."""
    with unpacked(version) as archive:
        old = files_of(archive)
        archive.attempt(NEW, ("", CHEAPEST_COMMAND))
        yield archive, old, files_of(archive)


def test_every_folder_gets_the_format_number(migrated):
    archive, _, new = migrated
    for name in archive.workloads:
        content, _ = new[archive.home / f"{name}-site/settings.json"]
        assert json.loads(content)["format"] == FORMAT, name


def test_ledgers_journals_keys_and_models_are_not_written(version, migrated):
    _, old, new = migrated
    written = {path.name for path in old if old[path] != new.get(path)}
    assert written == ({"settings.json"} if version in OLDER_FORMATS else set())


def test_the_migration_runs_once(migrated):
    archive, *_ = migrated
    first = files_of(archive)
    archive.attempt(NEW, ("", CHEAPEST_COMMAND))
    assert files_of(archive) == first


@pytest.mark.releases(*OLDER_FORMATS)
def test_a_killed_migration_ends_as_an_undisturbed_one(version):
    with unpacked(version) as archive:
        # The steps for the other sites are the same. The caps come from "noisy".
        for name in set(archive.workloads) - {"table", "chat", "noisy"}:
            shutil.rmtree(archive.home / f"{name}-site")
        script = Path(__file__).with_name("kill_migration.py")
        command = [sys.executable, script, archive.home.parent, *CHEAPEST_COMMAND]
        done = subprocess.run(command, cwd=archive.folder, env=os.environ | NEW, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr[-2000:]
        assert int(done.stdout.split()[-1]) >= 2 * len(archive.workloads)


@pytest.mark.releases("0.12.0")
def test_only_sites_that_redact_by_field_lose_expected_words(migrated):
    archive, old, new = migrated
    for name in archive.workloads:
        before, after = (json.loads(files[archive.home / f"{name}-site/settings.json"][0]) for files in (old, new))
        assert after == before | {"format": FORMAT, "learns_expected_words": name != "orders"}, name
    assert new.keys() == old.keys()


def test_a_release_of_the_previous_format_refuses_a_migrated_folder(version, migrated):
    archive, *_ = migrated
    commands = [(name, ["join", "--resume", f"{name}-site", "--dry-run"]) for name in archive.workloads]
    for refused in archive.attempt(released(max(FLOOR, version, key=Version)), *commands):
        assert refused.returncode == 1 and "written by a newer version of fed" in refused.words, refused.output
