"""Runs fed on copies of a home, kills it at each of its writes in turn, and runs it again.

Usage: kill_migration.py HOME ARGUMENT...

It prints the number of kills, and fails if the files then differ from those after an undisturbed run.
"""

import os
import runpy
import shutil
import signal
import sys
from contextlib import suppress
from itertools import count
from pathlib import Path

HOME, COPY = Path(sys.argv.pop(1)), Path("killed").absolute()
WRITING = os.O_WRONLY | os.O_RDWR


def fed() -> None:
    with suppress(SystemExit):
        runpy.run_module("federated.commands", run_name="__main__")


def kill_at(step: int) -> None:
    """Kill this process before it renames or removes a file, or just after it has opened one for writing."""
    steps = count(1)

    def on_event(event: str, arguments: tuple) -> None:
        is_opening = event == "open" and arguments[2] & WRITING
        is_change = is_opening or event in ("os.rename", "os.remove")
        if is_change and str(arguments[0]).startswith(str(COPY)) and next(steps) == step:
            if is_opening:
                os.open(arguments[0], arguments[2], 0o600)
            os.kill(os.getpid(), signal.SIGKILL)

    sys.addaudithook(on_event)


def is_killed(step: int) -> bool:
    if (child := os.fork()) == 0:
        kill_at(step)
        fed()
        os._exit(0)
    return os.WIFSIGNALED(os.waitpid(child, 0)[1])


def copy_home() -> None:
    shutil.rmtree(COPY, ignore_errors=True)
    shutil.copytree(HOME, COPY, ignore=shutil.ignore_patterns("models", "comparison", "new-rows"))


def files() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in COPY.rglob("*") if path.is_file()}


def main() -> None:
    os.environ["XDG_DATA_HOME"] = str(COPY)
    copy_home()
    fed()
    expected = files()
    for step in count(1):
        copy_home()
        if not is_killed(step):
            break
        fed()
        found = files()
        differing = [path for path in expected | found if expected.get(path) != found.get(path)]
        assert not differing, f"after a kill at step {step}: {differing}"
    print(step - 1)


if __name__ == "__main__":
    main()
