"""Three machines join over HTTPS, each by its one line. Networks of their own stand for the machines."""

from __future__ import annotations

import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.coordinator import TREE
from support.waiting import until
from test_join import COLUMNS, patients

import federated
from federated._local.cluster import DATABASE, Cluster

HTTP = 'set -euo pipefail; for part in common cluster http; do . "$0/scripts/lib/$part.sh"; done; '
# One of those for documentation, which lead nowhere.
ADDRESS = "192.0.2.{}"


def ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True)


@pytest.fixture
def hosts() -> Iterator[list[list[str]]]:
    """For each host the words before a command that runs there. They reach each other, and nobody else."""
    if shutil.which("ip") is None or subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode != 0:
        pytest.skip("this user cannot make networks")
    mark = secrets.token_hex(3)
    names = [f"federated-{mark}-{number}" for number in range(1, 5)]
    try:
        for number, name in enumerate(names, 1):
            ip("netns", "add", name)
            ip("-n", name, "link", "set", "lo", "up")
            if number == 1:
                ip("-n", name, "link", "add", "lan", "type", "bridge")
            else:
                cable = ["type", "veth", "peer", "name", "lan", "netns", name]
                ip("-n", names[0], "link", "add", f"port-{number}", "up", "master", "lan", *cable)
            ip("-n", name, "address", "add", f"{ADDRESS.format(number)}/24", "dev", "lan")
            ip("-n", name, "link", "set", "lan", "up")
        yield [["ip", "netns", "exec", name] for name in names]
    finally:
        for name in names:
            subprocess.run(["ip", "netns", "delete", name])


@pytest.fixture
def site(cluster: Cluster, hosts: list[list[str]], common_path: Path) -> Iterator[Path]:
    """The folder of nginx and PostgREST, which run on the first host as people install them."""
    shutil.copytree(TREE / "test/http", common_path / "standin")
    folder = common_path / "http"
    env = {
        "POSTGREST": str(common_path / "standin/postgrest-standin"),
        **os.environ,
        "http_host": ADDRESS.format(1),
        "PGHOST": str(cluster.socket),
        "PGUSER": "postgres",
        "PGDATABASE": DATABASE,
    }

    def shell(script: str) -> None:
        subprocess.run([*hosts[0], "bash", "-c", HTTP + script, str(TREE), str(folder)], env=env, check=True)

    try:
        shell('http_prepare "$1" "$PGHOST" "$PGDATABASE"; http_start "$1"')
        yield folder
    finally:
        shell('http_stop "$1"')


def test_one_line_on_each_host(cluster: Cluster, hosts: list[list[str]], site: Path, tmp_path: Path) -> None:
    creator, admin = federated.connect(cluster.dsn("alice")), federated.connect(cluster.dsn())
    creator.create("stays", "table", columns=COLUMNS, target="ill")
    address = (site / "url").read_text().strip().removeprefix("https://")
    authority = (site / "tls/ca.pem").read_text()
    joined = []
    try:
        for number, inside in enumerate(hosts[1:]):
            code = admin.invite("stays", f"ward-{number}", ca=authority)
            file = patients(tmp_path / f"{number}.csv", number)
            command = [*inside, sys.executable, "-m", "federated.commands", "join", address, file, "--yes"]
            env = {**os.environ, "XDG_DATA_HOME": str(tmp_path / f"home-{number}")}
            joined.append(subprocess.Popen(command, env=env, stdin=subprocess.PIPE, text=True))
            with joined[-1].stdin as keyboard:
                keyboard.write(f"{code}\n")
        until(
            lambda: sum(row["ready"] for row in creator.islands("stays")) >= 3,
            lambda: all(one.poll() is None for one in joined),
        )
        run = creator.start("stays", 2, min_participants=3).wait(show=False)
    finally:
        for one in joined:
            one.terminate()
            one.wait()
    assert run.status == "completed" and run.rounds[-1]["loss"] < run.rounds[0]["loss"]
    rounds = {part["host_id"]: part["rounds_completed"] for part in run.document["participants"]}
    assert rounds == {"ward-0": 2, "ward-1": 2, "ward-2": 2}
    callers = {line.split(" ", 1)[0] for line in (site / "access.log").read_text().splitlines()}
    assert callers > {ADDRESS.format(number) for number in (2, 3, 4)}
