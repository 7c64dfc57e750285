"""The shared_buffers of a coordinator that fed serve creates."""

import os
import tempfile
from contextlib import closing
from pathlib import Path

from support.coordinator import sql

from federated._local import cluster


def test_a_new_server_gets_a_quarter_of_the_memory_and_keeps_a_changed_value(monkeypatch):
    monkeypatch.setattr(cluster, "total_memory", lambda: 1 << 30)
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        with closing(cluster.Cluster(Path(name))) as server:
            assert sql(server, "SHOW shared_buffers") == "256MB"
            with server.connect() as admin:
                admin.execute("ALTER SYSTEM SET shared_buffers = '64MB'")
        with closing(cluster.Cluster(Path(name))) as server:
            assert sql(server, "SHOW shared_buffers") == "64MB"
