"""The command fed that came with this package.

The commands that are written in C start through this module, so its functions import their own libraries.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable

from ..errors import FederatedError, with_exit_code

OWN = os.path.join(os.path.dirname(os.path.dirname(__file__)), "bin", "fed")


def path() -> str:
    """The program; the environment's FEDERATED_FED names another one."""
    program = os.environ.get("FEDERATED_FED") or OWN
    if not os.access(program, os.X_OK):
        raise FederatedError(f"the fed executable was not found at {program}; install this package's wheel again")
    return program


def explain(stderr: str) -> str:
    """What fed has said, and what helps where the machine lacks one of its libraries."""
    said = re.sub(r"^(\S+Z )?fed: ", "", stderr.strip(), flags=re.MULTILINE)
    # The options of a command line that nobody has typed.
    said = said.partition("\nusage: fed")[0]
    if "error while loading shared libraries" in said:
        said += (
            "\nfed needs libpq, libcurl, jansson, libunistring and OpenSSL."
            " On Debian and Ubuntu: apt-get install libpq5 libcurl4 libjansson4 libunistring2 libssl3"
        )
    return said


def reason(log: str) -> str:
    """Why fed has ended, which it says last, or last but for a hint."""
    lines = log.partition("\nusage: fed")[0].strip().splitlines()
    has_hint = bool(lines) and explain(lines[-1]).startswith("hint: ")
    return explain("\n".join(lines[-2 if has_hint else -1 :]))


def without_password(dsn: str) -> tuple[str, dict[str, str]]:
    """A connection string for the command line, which others can read, and the environment for the rest."""
    from psycopg.conninfo import conninfo_to_dict, make_conninfo

    parts = conninfo_to_dict(dsn)
    password = parts.pop("password", None)
    return make_conninfo("", **parts), {} if password is None else {"PGPASSWORD": str(password)}


def follow(arguments: tuple[str, ...], env: dict[str, str] | None, on_line: Callable[[str], None]) -> None:
    """Run fed with --json, and pass on each line as it is printed."""
    import subprocess
    import tempfile

    command = [path(), *arguments, "--json"]
    with (
        tempfile.TemporaryFile("w+", errors="replace") as log,
        subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        try:
            for line in process.stdout or ():
                on_line(line.decode())
        except BaseException:
            process.terminate()
            raise
        if (status := process.wait()) != 0:
            log.seek(0)
            message = (
                reason(log.read()) if status > 0 else f"fed {' '.join(arguments[:2])} was ended by signal {-status}"
            )
            raise with_exit_code(message, status if status in (2, 3, 4) else 1)


def run(
    *arguments: str, env: dict[str, str] | None = None, given: str = "", on_line: Callable[[str], None] | None = None
) -> str:
    """Return fed's standard output, or pass its lines of JSON to `on_line`. Raise FederatedError if it fails."""
    import subprocess

    if on_line:
        follow(arguments, env, on_line)
        return ""
    done = subprocess.run([path(), *arguments], env=env, input=given, capture_output=True, text=True)
    if done.returncode != 0:
        raise with_exit_code(explain(done.stderr), done.returncode if done.returncode in (2, 3, 4) else 1)
    return done.stdout
