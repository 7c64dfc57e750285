"""Pieces that the tests share."""

from __future__ import annotations

import gc
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import hypothesis
import numpy as np
import pytest
from forked import fork_server
from safetensors.numpy import load_file, save_file
from support.coordinator import Coordinator

import federated
from federated import Island
from federated._island.models import Arrays, adapt
from federated._island.worker import Worker
from federated._local.cluster import Cluster

pytest.register_assert_rewrite("support.guides", "support.serving", "support.site")
os.environ.setdefault("HF_HUB_OFFLINE", "1")
# Libraries report their use to their makers unless they are asked not to.
os.environ.update(DO_NOT_TRACK="true", MLFLOW_DISABLE_TELEMETRY="true", FLWR_TELEMETRY_ENABLED="0")
# What a shell starts in the background ignores interrupts, which some tests need.
signal.signal(signal.SIGINT, signal.default_int_handler)
# Several processes that each use all cores wait for each other.
os.environ.setdefault("OMP_NUM_THREADS", "1")
# The same examples in each run, however slow the machine is.
hypothesis.settings.register_profile(
    "steady", deadline=None, derandomize=True, database=None, suppress_health_check=list(hypothesis.HealthCheck)
)
hypothesis.settings.load_profile("steady")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "slow(part): run only in this slow part of scripts/test, by default in studies")
    config.addinivalue_line("markers", "cold: start each Python process as a user would, without the fork server")


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("slow") and os.environ.get("FEDERATED_TEST_SLOW") != "1":
        pytest.skip("slow: set FEDERATED_TEST_SLOW=1")


def pytest_collection_finish() -> None:
    """Each full garbage collection would otherwise stop all threads to visit the objects of the imported libraries."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def own_state(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Where the package notes the folders of base models."""
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


@pytest.fixture(scope="session", autouse=True)
def preloaded_torch() -> Iterator[None]:
    with fork_server():
        yield


@pytest.fixture(autouse=True)
def cold_starts(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.node.get_closest_marker("cold"):
        monkeypatch.delenv("FEDERATED_STARTUP")


@pytest.fixture(scope="session", autouse=True)
def copied_clusters() -> Iterator[None]:
    """Temporary servers start from a copy of one data directory, which saves each of them seconds of CPU time.

    Servers with a directory of their own, and those of other processes, still run initdb and CREATE EXTENSION.
    """
    initdb, templates = Cluster.create, {}

    def create(cluster: Cluster) -> None:
        if cluster.directory != cluster.folder:
            return initdb(cluster)
        if cluster.programs not in templates:
            # A worker would record the server's identity, and the copies would then report that they are clones.
            template = Cluster(Path(folder, str(len(templates))), fsync="off", **{"federated.worker": "off"})
            template.close()
            templates[cluster.programs] = template.data
        subprocess.run(["cp", "-a", templates[cluster.programs], cluster.data], check=True)

    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        os.chmod(folder, 0o755)
        patch.setattr(Cluster, "create", create)
        yield


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    """One server for all tests that do not harm it."""
    server = Cluster()
    with server.connect() as admin:
        admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
    yield server
    server.close()
    for folder in server.folder.parent.glob(f"{server.folder.name}-*"):
        shutil.rmtree(folder)


@pytest.fixture(scope="session")
def shared_coordinator(cluster: Cluster) -> Iterator[Coordinator]:
    with ExitStack() as stack:
        yield Coordinator(cluster, stack)


@pytest.fixture
def server(cluster: Cluster) -> federated.Server:
    return federated.connect(cluster.dsn("alice"))


@pytest.fixture
def common_path(tmp_path: Path) -> Path:
    """`tmp_path`, where another user can get to: as root, servers have one of their own."""
    ours = Path(tempfile.gettempdir()).resolve()
    for folder in (tmp_path, *tmp_path.parents):
        if ours in folder.parents:
            folder.chmod(0o755)
    return tmp_path


def package_programs(folder: Path) -> Path:
    """Has the package's two programs in a folder, as pip writes them."""
    folder.mkdir()
    for name, function in (("fed", "fed"), ("fed-python", "main")):
        (folder / name).write_text(f"#!{sys.executable}\nfrom federated._commands import {function}\n{function}()\n")
        (folder / name).chmod(0o755)
    return folder


def add_island(cluster: Cluster, host_id: str) -> Island:
    role = host_id.replace("-", "_")
    with cluster.connect() as admin:
        admin.execute(f"CREATE ROLE {role} LOGIN IN ROLE federated_island")
        admin.execute("SELECT federated_register_island(%s, role_name => %s)", (host_id, role))
    return Island(
        host_id,
        dsn=cluster.dsn(role),
        state_dir=Path(cluster.folder.parent, f"{cluster.folder.name}-{role}"),
        heartbeat=0.5,
    )


def in_background(island: Island, *arguments: Any, **options: Any) -> threading.Thread:
    thread = threading.Thread(target=island.run, args=arguments, kwargs={"until_done": True, **options})
    thread.start()
    return thread


class Desk:
    """The files of one task, as fed lays them out, and a worker that does it."""

    def __init__(self, folder: Path, sent: Arrays, **config: Any) -> None:
        self.files = {
            "FED_MODEL": str(folder / "model"),
            "FED_TASK": str(folder / "task"),
            "FED_UPDATE": str(folder / "update"),
            "FED_RESULT": str(folder / "result"),
            "FED_HOST_ID": "north",
            "FED_SESSION": "s",
            "FED_ROUND": "3",
            "FED_STATE": str(folder / "state"),
            "FED_STATE_NEXT": str(folder / "next"),
        }
        for name in ("state", "next"):
            (folder / name).mkdir(exist_ok=True)
        config = {"local_epochs": 1, "learning_rate": 0.1, "proximal_mu": 0, "hyperparameters": {"warmup": 5}, **config}
        Path(self.files["FED_TASK"]).write_text(json.dumps({"kind": "train", "total_rounds": 8, "config": config}))
        save_file({name: np.asarray(value, np.float32) for name, value in sent.items()}, self.files["FED_MODEL"])

    def do(self, net: Any, train: Callable[..., Any], evaluate: Callable[..., Any] | None = None) -> Arrays:
        """What was trained."""
        Worker("north", adapt(net), train, evaluate, 10).do(self.files)
        return load_file(self.files["FED_UPDATE"])

    @property
    def result(self) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(Path(self.files["FED_RESULT"]).read_text())
        return found


@pytest.fixture
def desk(tmp_path: Path) -> Callable[..., Desk]:
    def make(sent: Arrays, **config: Any) -> Desk:
        return Desk(tmp_path, sent, **config)

    return make


@pytest.fixture
def closed_port() -> Iterator[int]:
    """Reserve a port that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]
