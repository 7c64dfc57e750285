"""Runs a coordinator's HTTP API, and gives tests access to the coordinator."""

from __future__ import annotations

import http.client
import os
import re
import socket
import subprocess
import time
import weakref
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

import federated
from federated._local import cluster as clusters
from federated._local.cluster import Cluster
from support.waiting import PATIENCE

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[3]))
POSTGREST = os.environ.get("POSTGREST") or str(TREE / "test/http/postgrest-standin")


class Api:
    """The HTTP interface, which can go away and return at the same address."""

    def __init__(self, cluster: Cluster) -> None:
        with cluster.connect() as admin:
            admin.execute("ALTER ROLE federated_authenticator LOGIN")
        # While this socket is bound, the system gives its port to no connection. A server can still listen on it.
        reservation = socket.socket()
        weakref.finalize(self, reservation.close)
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        self.dsn, self.port = cluster.dsn("federated_authenticator"), reservation.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        # PostgREST picks a free port for 0.
        own = {"DB_URI": self.dsn, "SERVER_PORT": str(self.port), "ADMIN_SERVER_PORT": "0"}
        # A restart must not inherit the variables that the current test has changed.
        self.env = {**os.environ, **{f"PGRST_{name}": value for name, value in own.items()}}
        self.start()

    def start(self) -> None:
        command = [POSTGREST, TREE / "http/postgrest.conf"]
        self.process = subprocess.Popen(command, env=self.env, stdout=subprocess.DEVNULL)
        deadline = time.monotonic() + PATIENCE
        while not self.is_ready():
            assert self.process.poll() is None and time.monotonic() < deadline, f"{POSTGREST} did not start"
            time.sleep(0.05)

    def is_ready(self) -> bool:
        """PostgREST listens before it has read its keys and the schema, and answers a token with 5xx until then."""
        with closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection, suppress(ConnectionError):
            connection.request("GET", "/sessions", headers={"Authorization": "Bearer e30.e30.e30"})
            return connection.getresponse().status == 401
        return False

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    @contextmanager
    def restoring(self) -> Iterator[None]:
        """Restart the server after a test that stopped it, and so may have left it down or with other settings."""
        original = self.process
        try:
            yield
        finally:
            if original.poll() is not None:
                self.stop()
                self.start()


class Coordinator:
    """Holds a cluster's API and open connections, because a new backend must compile each function that it calls."""

    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        self.cluster = cluster
        self.connection = stack.enter_context(cluster.connect())
        self.api = Api(cluster)
        stack.callback(self.api.stop)
        self.creator = federated.connect(cluster.dsn("alice"))
        self.admin = federated.connect(url=self.api.url, token=token(cluster, "root", "admin"))

    def sql(self, query: str, *values: Any) -> Any:
        return (self.connection.execute(query, values).fetchone() or [None])[0]


@pytest.fixture(scope="module")
def url(shared_coordinator: Coordinator) -> str:
    return shared_coordinator.api.url


def token(cluster: Cluster, subject: str, role: str) -> str:
    with cluster.connect() as admin:
        found = admin.execute("SELECT federated_issue_token(%s, %s)", [subject, role]).fetchone()
    assert found is not None
    return str(found[0])


def free_port() -> int:
    """It and the next one, below the range from which the system gives ports to others."""
    for port in range(20000 + os.getpid() % 5000 * 2, 32000, 2):
        with suppress(OSError), socket.create_server(("", port)), socket.create_server(("", port + 1)):
            return port
    raise AssertionError("no port is free")


def sql(server: Cluster, query: str, *parameters: object) -> Any:
    with server.connect() as admin:
        cursor = admin.execute(query, parameters or None)
        return cursor.fetchone()[0] if cursor.description else None


@contextmanager
def ignoring_conditions(cluster: Cluster) -> Iterator[None]:
    """Make the coordinator invite Islands whatever they have stated, so that they must enforce their own policy."""
    with cluster.connect() as admin:
        admin.execute(
            "CREATE FUNCTION public.ignore_conditions() RETURNS trigger LANGUAGE plpgsql"
            " AS 'BEGIN NEW.conditions := NULL; RETURN NEW; END';"
            "CREATE TRIGGER ignore_conditions BEFORE INSERT OR UPDATE ON federated.consents"
            " FOR EACH ROW EXECUTE FUNCTION public.ignore_conditions();"
            "UPDATE federated.consents SET conditions = NULL"
        )
    try:
        yield
    finally:
        with cluster.connect() as admin:
            admin.execute("DROP FUNCTION public.ignore_conditions CASCADE")


@pytest.fixture(autouse=True)
def own_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if re.fullmatch("PG[A-Z]+", name)]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "share"))
    monkeypatch.setattr(clusters, "LOCK_SECONDS", 0)
