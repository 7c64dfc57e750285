"""Servers for users who are not root: one of conda-forge, and one of PyPI. To compile takes long."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from federated._local.cluster import server_user

pytestmark = pytest.mark.slow(part="examples")

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]))
BUILT = shutil.ignore_patterns("*.o", "*.a", "*.so", "*.d", "obj", "node_modules", "dist", "check-jansson")
SIMULATE = """
import federated, numpy

def train(weights, task):
    weights["w"] = weights["w"] + 1

run = federated.simulate("w", {"w": numpy.zeros(1)}, train, sites={"a": 1, "b": 1}, rounds=2, show=False)
print(run.last().load({})["w"][0], run.server.query("SELECT version()")[0])
"""


@pytest.fixture
def home() -> Iterator[Path]:
    """Of a user other than root, who may run a server."""
    folder = Path(tempfile.mkdtemp(prefix="federated-home-", dir="/tmp"))
    folder.chmod(0o755)
    if user := server_user():
        os.chown(folder, user["user"], user["group"])
    yield folder
    shutil.rmtree(folder)


def from_conda(home: Path) -> tuple[str, Path]:
    """Run the commands for conda in docs/reference/installation.md."""
    if shutil.which("micromamba") is None:
        pytest.skip("there is no micromamba")
    told = [str(TREE / "test/docs/commands"), str(TREE / "docs/reference/installation.md"), "c-compiler"]
    commands = subprocess.run(told, capture_output=True, text=True, check=True).stdout
    return commands, home / "federated/bin/pg_config"


def from_pypi(home: Path) -> tuple[str, Path]:
    """What the extra "postgres" of this package has."""
    pg0 = pytest.importorskip("pg0")
    # The package may be installed in the home of root, which the server's user cannot enter.
    program = shutil.copy(Path(pg0.__file__).parent / "bin" / "pg0", home)
    for command in ("start", "stop"):
        environment = {**os.environ, "HOME": str(home)}
        subprocess.run([program, command], env=environment, cwd=home, check=True, timeout=120, **server_user())
    (config,) = home.glob(".pg0/installation/*/bin/pg_config")
    return f"make install PG_CONFIG={config}", config


@pytest.mark.parametrize("source", [from_conda, from_pypi])
def test_simulation(source: Callable[[Path], tuple[str, Path]], home: Path, tmp_path: Path) -> None:
    commands, config = source(home)
    for name in ("client", "http", "scripts", "sql", "src"):
        shutil.copytree(TREE / name, tmp_path / name, ignore=BUILT)
    for name in ("Makefile", "federated.control"):
        shutil.copy(TREE / name, tmp_path)
    environment = {name: value for name, value in os.environ.items() if name != "PG_CONFIG"}
    environment.update(HOME=str(home), MAKEFLAGS="-j2", MAMBA_ALWAYS_YES="true")
    made = subprocess.run(["sh", "-ec", commands], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert made.returncode == 0, made.stderr[-2000:]
    environment["PG_CONFIG"] = str(config)
    done = subprocess.run([sys.executable, "-c", SIMULATE], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("2.0 ") and "PostgreSQL 18" in done.stdout
