"""Opens stored/VERSION.tar.xz, which holds what a release has left after training once.

An archive has a dump of the database, the sites' folders with their ledgers, the data, the exported models, and the
release's own results. No archive is ever written again. Two differ from what store.py writes:

- 0.3.0 had no fed serve, so its sites reach the coordinator over HTTP.
- In 0.11.0, the site of "invoices" ran fed 0.9.0, which does not redact by field. The workload is a copy of "orders".
"""

from __future__ import annotations

import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from federated._local.cluster import Cluster
from machine import free_port, prepared_folder
from packaging.version import Version
from releases import RELEASES, TREE, released
from snapshots import unpack
from support.coordinator import POSTGREST
from support.waiting import until
from trial import Trial

STORED = Path(__file__).with_name("stored")
# By release: the workloads that its sites can no longer train.
CLOSED = {
    "0.3.0": ["table", "text", "chat"],
    "0.4.0": ["table", "private", "running", "tenants", "chat"],
    "0.5.0": ["chat"],
    "0.6.0": ["chat"],
    "0.7.0": ["chat", "support"],
}
# The consent screens of these sites did not name the paired sums. Before 0.7.0, that of "tenants" also denied that each
# tenant's label counts are sent.
UNNAMED_PAIRS = ["table", "running", "tenants", "text", "documents", "image", "cost"]
# By release: the workloads whose sites would now learn or send more than they have agreed to.
WIDENED = {
    "0.5.0": UNNAMED_PAIRS,
    "0.6.0": UNNAMED_PAIRS,
    "0.7.0": [*UNNAMED_PAIRS, "noisy"],
    "0.8.0": [*UNNAMED_PAIRS, "noisy"],
    "0.11.0": ["invoices"],
}
# By release: the workloads that train again. Each does so in the oldest archive of its revision or ledger, in which it
# is open, and those that keep the most state also in the newest, and in the last one whose folders are migrated.
TRAINED = {
    "0.4.0": ["text", "image"],
    "0.5.0": ["table", "text", "image", "cost", "documents", "cox", "private", "tenants"],
    "0.6.0": ["logistic"],
    "0.7.0": ["noisy"],
    "0.8.0": ["chat", "support", "noisy", "triage"],
    "0.9.0": ["notes"],
    "0.10.0": ["orders"],
    "0.11.0": ["table", "private", "noisy", "support", "triage", "orders"],
    "0.12.0": ["table", "private", "noisy", "support", "triage", "orders"],
}


def archive_of(version: str) -> Path:
    return STORED / f"{version}.tar.xz"


def stored_versions() -> list[str]:
    return sorted((path.name.removesuffix(".tar.xz") for path in STORED.glob("*.tar.xz")), key=Version)


@dataclass(kw_only=True)
class Archive(Trial):
    version: str

    def since(self, version: str) -> bool:
        return Version(self.version) >= Version(version)

    @property
    def workloads(self) -> list[str]:
        return sorted(path.name.removesuffix("-site") for path in self.home.glob("*-site"))

    def ledgers(self) -> dict[str, bytes]:
        return {str(path.relative_to(self.home)): path.read_bytes() for path in self.home.rglob("*.jsonl")}

    def extension_version(self) -> str:
        return self.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'")

    def trainings(self) -> dict[str, Any]:
        return self.sql("SELECT jsonb_object_agg(name, training) FROM federated.workloads")

    def identities(self) -> dict[str, str]:
        return self.sql("SELECT jsonb_object_agg(island_id, identity_pk) FROM federated.island_identities")

    def samples(self) -> dict[str, int]:
        """Return the number of training examples that each Island has declared, by "WORKLOAD/ISLAND"."""
        return self.sql(
            """SELECT jsonb_object_agg(w.name || '/' || i.host_id, c.num_samples) FROM federated.consents c
               JOIN federated.islands i ON i.id = c.island_id JOIN federated.workloads w ON w.id = c.workload_id"""
        )

    @contextmanager
    def cluster(self, package: dict[str, str], **settings: str) -> Iterator[Cluster]:
        """Run a plain coordinator in the folder of fed serve. This creates or updates the extension."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PG_CONFIG", package.get("PG_CONFIG") or os.environ.get("PG_CONFIG", "pg_config"))
            cluster = Cluster(self.folder / "trial", fsync="off", **settings)
        try:
            yield cluster
        finally:
            cluster.close()

    def restore(self) -> None:
        """Load the dumps, with the release's own version of the extension."""
        with self.cluster(released(self.version), **{"federated.worker": "off"}) as cluster:
            # The extension has created some of the roles already.
            for file, is_strict in (("roles", False), ("database", True)):
                options = ["-Xq", "-v", f"ON_ERROR_STOP={is_strict}", "-f", self.folder / f"{file}.dump"]
                command = [RELEASES / self.version / "bin/psql", *options, cluster.dsn()]
                done = subprocess.run(command, capture_output=True)
                assert done.returncode == 0, done.stderr

    @contextmanager
    def served_by(self, package: dict[str, str]) -> Iterator[None]:
        """Run the coordinator at the address that the sites have stored."""
        if self.since("0.4.0"):
            with self.serving(package):
                yield
        else:
            with self.cluster(package) as cluster, cluster.connect() as self.connection:
                self.dsn = cluster.dsn()
                self.renew_tokens()
                with self.serving_http():
                    yield

    @contextmanager
    def serving_http(self) -> Iterator[None]:
        settings = {
            "PGRST_DB_URI": f"{self.dsn} user=federated_authenticator",
            "PGRST_SERVER_HOST": "127.0.0.1",
            "PGRST_SERVER_PORT": str(self.port),
            "PGRST_ADMIN_SERVER_PORT": "0",
        }
        with subprocess.Popen([POSTGREST, TREE / "http/postgrest.conf"], env=os.environ | settings) as api:
            try:
                until(self.is_listening, lambda: api.poll() is None)
                yield
            finally:
                api.terminate()

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def renew_tokens(self) -> None:
        """Replace the stored tokens, because none is valid for more than a year."""
        for token in self.home.glob("*/token"):
            token.write_text(self.sql("SELECT federated_issue_token(%s, 'island')", token.parent.name))


@contextmanager
def unpacked(version: str) -> Iterator[Archive]:
    """Yield the files of an archive. Its coordinator is neither restored nor running."""
    with prepared_folder() as folder:
        archive = Archive(folder, free_port(), version=version)
        unpack(archive_of(version), folder, archive.port)
        try:
            yield archive
        finally:
            archive.stop_sites()
