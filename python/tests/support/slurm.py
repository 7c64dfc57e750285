"""Runs a single-node Slurm on the loopback interface, from Debian's unpacked packages."""

from __future__ import annotations

import getpass
import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from support.coordinator import free_port
from support.waiting import until

# No plugin here needs cgroups. The node claims more than it has, because the tests' jobs need little.
CONFIG = """
ClusterName=test
SlurmctldHost={host}(127.0.0.1)
SlurmctldPort={port}
SlurmdPort={node_port}
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
SlurmUser={user}
SlurmdUser={user}
AuthInfo=socket={folder}/munge.socket
PluginDir={plugins}
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
MailProg=/bin/true
MpiDefault=none
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SlurmdParameters=config_overrides
MessageTimeout=60
KillWait=300
NodeName={host} NodeAddr=127.0.0.1 CPUs=1
PartitionName=main Nodes={host} Default=YES State=UP
"""


def slurm(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True).stdout.strip()


def daemon(packages: Path, name: str) -> Path:
    """Find a program, to whose name Debian 12 adds "-wlm"."""
    return next(packages.glob(f"usr/sbin/{name}*"))


def environment_of(packages: Path, folder: Path) -> dict[str, str]:
    (plugins,) = packages.glob("usr/lib/*/slurm-wlm")
    return {
        "PATH": f"{packages}/usr/bin:{packages}/usr/sbin:{os.environ['PATH']}",
        "LD_LIBRARY_PATH": str(plugins),
        "SLURM_CONF": str(folder / "slurm.conf"),
    }


@contextmanager
def single_node(packages: Path) -> Iterator[dict[str, str]]:
    """Yield the environment for Slurm's commands. No process or file is left afterwards."""
    # The path of a socket must stay short.
    with tempfile.TemporaryDirectory(dir="/tmp") as name, ExitStack() as stack:
        folder = Path(name)
        variables = environment_of(packages, folder)
        env, processes = os.environ | variables, list[subprocess.Popen[bytes]]()

        def start(*command: str | Path) -> None:
            processes.append(process := stack.enter_context(subprocess.Popen(command, env=env, cwd=folder)))
            stack.callback(process.terminate)

        def are_running() -> bool:
            return all(process.poll() is None for process in processes)

        def ask(*command: str) -> str:
            return subprocess.run(command, env=env, capture_output=True, text=True).stdout.strip()

        # munged insists that everybody can reach its socket.
        folder.chmod(0o755)
        (key := folder / "munge.key").touch(0o600)
        key.write_bytes(os.urandom(64))
        files = (f"--{kind}-file={folder}/munge.{kind}" for kind in ("key", "pid", "seed"))
        start("munged", "--foreground", f"--socket={folder}/munge.socket", *files)
        until((folder / "munge.socket").exists, are_running)

        port, user = free_port(), getpass.getuser()
        values = {"host": socket.gethostname().partition(".")[0], "port": port, "node_port": port + 1, "user": user}
        (folder / "slurm.conf").write_text(CONFIG.format(folder=folder, plugins=env["LD_LIBRARY_PATH"], **values))
        start(daemon(packages, "slurmctld"), "-D")
        start(daemon(packages, "slurmd"), "-D", "-d", daemon(packages, "slurmstepd"))
        until(lambda: ask("sinfo", "--noheader", "--format=%T") == "idle", are_running)
        try:
            yield variables
        finally:
            ask("scancel", "--full", "--signal=KILL", f"--user={user}")
            ask("scancel", f"--user={user}")
            until(lambda: not ask("squeue", "--noheader"))
