"""Runs the commands of the manual's guides."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import package_programs

from support.coordinator import TREE


@pytest.fixture(autouse=True)
def workspace(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Work in a folder that the server's user can enter, unlike tmp_path."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        monkeypatch.chdir(name)
        programs = package_programs(Path(name, "bin"))
        monkeypatch.setenv("PATH", f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}")
        Path("examples").symlink_to(TREE / "examples")
        yield


def watched(commands: str) -> str:
    """Make a guide's start of a session wait for its end, which it does by itself only at a terminal."""
    return commands.replace("fed session start", "fed session start --watch")


def bash(script: str, seconds: int = 600) -> str:
    """Run a script and stop its background jobs. The timeout ends a session that waits for a failed site."""
    command = ["timeout", str(seconds), "bash", "-ec", f"trap 'jobs -p | xargs -r kill; wait' EXIT\n{script}"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr + "".join(log.read_text() for log in Path().glob("*.log"))
    return done.stdout
