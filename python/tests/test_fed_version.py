"""The fed executable checks the coordinator's version once, and states its own in an argument."""

import os
import subprocess
from contextlib import ExitStack

import numpy as np
import pytest
from conftest import add_island
from support.coordinator import Api, sql, token
from support.waiting import until

import federated
from federated._local.cluster import Cluster
from federated._util import program

MAJOR, MINOR = map(int, federated.__version__.split(".")[:2])
REFUSAL = (
    f"the coordinator runs version 0.9.7, which is older than this fed ({federated.__version__});"
    " ask its administrator to upgrade it first"
)


@pytest.fixture(scope="module")
def own_cluster():
    cluster = Cluster()
    yield cluster
    cluster.close()


@pytest.fixture
def set_version(own_cluster):
    def update(version):
        sql(own_cluster, "UPDATE pg_extension SET extversion = %s WHERE extname = 'federated' RETURNING 1", version)

    yield update
    update(federated.__version__)


@pytest.fixture
def over_http(own_cluster, tmp_path):
    """Return a function that starts the API, and returns the options that reach it."""

    def start():
        api = Api(own_cluster)
        stack.callback(api.stop)
        (tmp_path / "token").touch(0o600)
        (tmp_path / "token").write_text(token(own_cluster, "root", "admin"))
        return ["--url", api.url, "--token-file", tmp_path / "token"]

    with ExitStack() as stack:
        yield start


def fed(*words):
    return subprocess.run([program.path(), *words], capture_output=True, text=True)


def island_command(cluster, name, folder):
    add_island(cluster, name)
    federated.connect(cluster.dsn()).publish(name, {"w": np.zeros(1, np.float32)})
    options = ["--host-id", name, "--accept", name, "--state-dir", folder, "--heartbeat", "0.2", "--train", "false"]
    return [program.path(), "island", "run", "--dsn", cluster.dsn(name), *options]


@pytest.mark.parametrize("protocol", ["database", "http"])
def test_only_an_older_coordinator_is_refused(own_cluster, set_version, over_http, protocol):
    options = over_http() if protocol == "http" else ["--dsn", own_cluster.dsn()]
    for version in (f"{MAJOR}.{MINOR}.0", f"{MAJOR}.{MINOR + 100}.0", f"{MAJOR + 1}.0.0"):
        set_version(version)
        assert fed("workload", "list", *options).returncode == 0
    set_version("0.9.7")
    refused = fed("workload", "list", *options)
    assert refused.returncode == 1 and REFUSAL in refused.stderr


def test_a_coordinator_without_the_endpoint_is_named_too(own_cluster, set_version, over_http):
    set_version("0.9.7")
    with own_cluster.connect() as admin, ExitStack() as stack:
        for arguments in ("", "json"):
            rename = f"ALTER FUNCTION federated_api.{{}}({arguments}) RENAME TO {{}}"
            if sql(own_cluster, "SELECT to_regprocedure(%s)", f"federated_api.extension_version({arguments})"):
                admin.execute(rename.format("extension_version", "hidden"))
                stack.callback(admin.execute, rename.format("hidden", "extension_version"))
        assert REFUSAL in fed("workload", "list", *over_http()).stderr


def test_an_island_checks_only_at_its_start(own_cluster, set_version, tmp_path):
    """Exit status 1 lets systemd start it again, until the administrator has updated the extension."""
    command = island_command(own_cluster, "north", tmp_path)
    last_seen = "SELECT last_seen FROM federated_api.islands WHERE host_id = 'north'"
    with subprocess.Popen(command) as island, ExitStack() as stack:
        stack.callback(island.terminate)
        until(lambda: sql(own_cluster, "SELECT count(*) FROM federated.consents"), lambda: island.poll() is None)
        set_version("0.9.7")
        sql(own_cluster, "SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE usename = 'north'")
        before = sql(own_cluster, last_seen)
        until(lambda: sql(own_cluster, last_seen) > before, lambda: island.poll() is None)
    refused = subprocess.run(command, capture_output=True, text=True)
    assert refused.returncode == 1 and REFUSAL in refused.stderr


def test_an_application_name_does_not_hide_the_version(own_cluster, tmp_path):
    command = island_command(own_cluster, "south", tmp_path)
    training = f'{{"recipe": "table", "recipe_revision": 3, "requires_fed": "{MAJOR}.{MINOR}.0"}}'
    sql(own_cluster, "SELECT federated_set_training(federated_find_workload('south'), %s)", training)
    eligible = "SELECT eligible FROM federated_island_readiness('south') WHERE host_id = 'south'"
    with subprocess.Popen(command, env={**os.environ, "PGAPPNAME": "cardiology"}) as island, ExitStack() as stack:
        stack.callback(island.terminate)
        until(lambda: sql(own_cluster, eligible), lambda: island.poll() is None)
