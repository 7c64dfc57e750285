"""Runs the commands of any version as one user, whose home, data files and base models are in one folder."""

from __future__ import annotations

import json
import os
import shutil
import socket
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from forked import Forked

# The libraries read these when they are imported.
os.environ.update(HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
# The folder in bases/ that FEDERATED_BASE names, if there is such a folder, and the arguments of fed.
Command = tuple[str, list[str]]
SEPARATOR = "\f"
# Runs the module that installed services run. All commands share a process, because its imports cost more than they do.
COMMANDS = f"""
import json, os, runpy, sys
import federated
assert federated.__file__.startswith(os.environ["PYTHONPATH"])
for base, arguments in json.loads(sys.argv[1]):
    os.environ["FEDERATED_BASE"] = os.path.abspath(f"bases/{{base}}") if os.path.isdir(f"bases/{{base}}") else ""
    sys.argv[1:] = arguments
    try:
        runpy.run_module("federated.commands", run_name="__main__")
    except SystemExit as ended:
        print(end=f"{SEPARATOR}{{ended.code}}{SEPARATOR}")
"""


@dataclass
class Ended:
    returncode: int
    output: str

    @property
    def words(self) -> str:
        """Return the output without its line breaks and indentation."""
        return " ".join(self.output.split())

    @property
    def documents(self) -> list[Any]:
        return [json.loads(line) for line in self.output.splitlines() if line.startswith(("[", "{"))]


def results_of(process: Forked) -> list[Ended]:
    """Return the result of each command that has ended in a process that runs COMMANDS."""
    parts = process.log.read_text().split(SEPARATOR)[:-1]
    return [Ended(int(code), output) for output, code in zip(parts[::2], parts[1::2], strict=False)]


@dataclass
class Machine:
    folder: Path

    @property
    def home(self) -> Path:
        return self.folder / "home/federated"

    def start(self, package: dict[str, str], log: str, *commands: Command, code: str = COMMANDS) -> Forked:
        # Without the tests' PATH, on which a site could find an Ollama to install the models into.
        env = {**os.environ, "PATH": "/nowhere", "XDG_DATA_HOME": str(self.folder / "home")}
        env |= {"XDG_CONFIG_HOME": str(self.folder / "config"), "XDG_STATE_HOME": str(self.folder / "state")}
        return Forked(code, json.dumps(commands), log=self.folder / f"{log}.log", env=env | package, cwd=self.folder)

    def attempt(self, package: dict[str, str], *commands: Command) -> list[Ended]:
        """Run commands that may fail."""
        process = self.start(package, "fed", *commands)
        assert process.wait() == 0, process.log.read_text()
        return results_of(process)

    def run(self, package: dict[str, str], *commands: Command) -> list[Ended]:
        """Run commands that must succeed."""
        results = self.attempt(package, *commands)
        for command, result in zip(commands, results, strict=True):
            assert result.returncode == 0, f"{command}: {result.output}"
        return results

    def documents(self, package: dict[str, str], *commands: Command) -> list[Any]:
        """Run commands that must succeed, and return the JSON documents that they print."""
        return [document for result in self.run(package, *commands) for document in result.documents]

    def status(self, package: dict[str, str], sites: Collection[str]) -> dict[str, Any]:
        """Return the documents of fed status for these sites, by workload or tenant."""
        commands = [("", ["status", *sites, "--json"])]
        if "tenants-site" in sites:
            commands.append(("", ["status", "tenants-site", "--tenants", "--json"]))
        rows = [row for document in self.documents(package, *commands) for row in document]
        return {row.get("tenant") or row["workload"]: row for row in rows}


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@contextmanager
def prepared_folder() -> Iterator[Path]:
    """Yield a folder for a Machine. The server's user cannot enter the folders of pytest."""
    found = Path(tempfile.mkdtemp(prefix="federated-sites-"))
    try:
        found.chmod(0o755)
        yield found
    finally:
        shutil.rmtree(found)
