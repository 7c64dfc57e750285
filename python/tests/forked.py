"""Starts Python programs with PyTorch already imported. See fork_server.py and fork_client.py.

`python forked.py COMMAND...` runs a command whose descendants start that way.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from unittest import mock

import fork_client
from support.waiting import PATIENCE


@contextmanager
def fork_server(*libraries: str) -> Iterator[None]:
    """Run a server for this process's descendants. It imports PyTorch and `libraries` when the first one asks."""
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    # The path of a socket must stay short.
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as folder,
        socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as port,
    ):
        port.bind(address := f"{folder}/socket")
        port.listen()
        command = [sys.executable, Path(__file__).with_name("fork_server.py"), *libraries]
        with (
            subprocess.Popen(command, env=env, stdin=port, stdout=subprocess.PIPE),
            mock.patch.dict(os.environ, FEDERATED_FORK_SERVER=address, FEDERATED_STARTUP=fork_client.__file__),
        ):
            # Clients of a server that has died then fail, instead of waiting.
            port.close()
            yield


class Forked:
    """`python -c CODE ARGUMENT...`, with the methods of `subprocess.Popen`. All its output goes to `log`."""

    def __init__(
        self,
        code: str,
        *arguments: str | Path,
        log: Path,
        env: Mapping[str, str] = os.environ,
        cwd: Path | None = None,
        typed: str = "",
    ) -> None:
        self.log, self.returncode = log.absolute(), None
        self.log.write_text("")
        with tempfile.TemporaryFile(buffering=0) as keyboard, self.log.open("ab") as screen:
            keyboard.write(typed.encode())
            keyboard.seek(0)
            self.server, self.pid = fork_client.request_fork(
                os.environ["FEDERATED_FORK_SERVER"],
                ["-c", code, *map(str, arguments)],
                {"PYTHONUNBUFFERED": "1", **env},
                str(cwd or Path.cwd()),
                {0: keyboard.fileno(), 1: screen.fileno(), 2: screen.fileno()},
            )
        assert self.pid, "this environment differs from the fork server's in a variable that libraries read on import"
        RUNNING.add(self)

    def poll(self, timeout: float = 0) -> int | None:
        if self.returncode is None:
            poller = select.poll()
            poller.register(self.server, select.POLLIN)
            if poller.poll(1000 * timeout):
                self.returncode = int(self.server.recv(16))
                self.server.close()
                RUNNING.discard(self)
        return self.returncode

    def wait(self) -> int:
        returncode = self.poll(PATIENCE)
        assert returncode is not None, self.log.read_text()
        return returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            # It may have ended just now.
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)


# A program would be killed when the garbage collector closes its connection.
RUNNING: set[Forked] = set()

if __name__ == "__main__":
    with fork_server():
        sys.exit(subprocess.call(sys.argv[1:]))
