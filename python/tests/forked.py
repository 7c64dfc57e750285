"""Python programs in processes that have PyTorch loaded from the start, because importing it takes many seconds.

They are forked from a server that has imported nothing of this package, so each one imports that as a new process does.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import signal
import sys
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from waiting import PATIENCE

CONTEXT = multiprocessing.get_context("forkserver")
# The first optimizer would import it.
CONTEXT.set_forkserver_preload(["torch._dynamo"])


def execute(code: str, arguments: list[str], env: dict[str, str], cwd: Path, typed: str, log: Path) -> None:
    import torch

    # A garbage collection would visit PyTorch's objects, and so copy their pages.
    gc.freeze()
    torch.seed()
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    tempfile.tempdir = None
    with tempfile.TemporaryFile(buffering=0) as keyboard, log.open("ab") as screen:
        keyboard.write(typed.encode())
        keyboard.seek(0)
        for number, file in enumerate((keyboard, screen, screen)):
            os.dup2(file.fileno(), number)
    sys.stdin = os.fdopen(0, closefd=False)
    sys.argv = ["-c", *arguments]
    sys.path[:0] = filter(None, env.get("PYTHONPATH", "").split(os.pathsep))
    assert "federated" not in sys.modules
    exec(code, {"__name__": "__main__"})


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
        self.log = log.absolute()
        self.log.write_text("")
        given = (code, [*map(str, arguments)], dict(env), cwd or Path.cwd(), typed, self.log)
        self.process = CONTEXT.Process(target=execute, args=given, daemon=True)
        self.process.start()
        self.pid = self.process.pid

    def poll(self) -> int | None:
        return self.process.exitcode

    def wait(self) -> int:
        self.process.join(PATIENCE)
        assert self.process.exitcode is not None, self.log.read_text()
        return self.process.exitcode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            # It may have ended just now.
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)
