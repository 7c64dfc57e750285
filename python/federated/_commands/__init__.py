"""Commands of fed that are written in Python: a file each, with a function `command(arguments)`."""

from __future__ import annotations

import gc
import importlib
import io
import os
import sys
import tempfile
import traceback
from pathlib import Path

from .._text import one_line
from ..errors import NEEDED, FederatedError

# Each command and its module. The table in client/fed/commands.c describes them for `fed --help`.
COMMANDS = {
    "join": "join",
    "status": "status",
    "ask": "ask",
    "keys": "keys",
    "leave": "leave",
    "workload create": "workload",
    "workload invite": "invite",
    "trace": "trace",
    "new": "new",
    "install-model": "keep",
    "serve": "serve",
    # fed model export --as
    "export": "export",
    # The name of install-model in 0.3.0.
    "keep": "keep",
}


def find(arguments: list[str]) -> str | None:
    """The command that the arguments begin with, if it is one of this package."""
    return next((name for name in COMMANDS if arguments[: len(name.split())] == name.split()), None)


def run(arguments: list[str]) -> int:
    """The exit status, which is as fed's. The command fed hands on what it does not have itself."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Data have more letters than some terminals.
        sys.stdout.reconfigure(errors="replace")
    name = find(arguments)
    if arguments in ([], ["--help"], ["-h"]):
        # A fed of version 0.3.0 adds this to its own help.
        print(f"Commands of the Python package: {', '.join(COMMANDS)}")
        return 0
    if name is None:
        print(f'fed: unknown command "{" ".join(arguments[:2])}"\nfed --help lists all commands.', file=sys.stderr)
        return 2
    try:
        return int(importlib.import_module(f".{COMMANDS[name]}", __name__).command(arguments[len(name.split()) :]))
    except FederatedError as error:
        print(f"fed: {error}", file=sys.stderr)
        return error.exit_code
    except ModuleNotFoundError as error:
        print(f"fed: {name} needs the module {error.name}. {NEEDED}", file=sys.stderr)
        return 1
    except OSError as error:
        # Of a file or a folder that was named, mostly.
        print(f"fed: {error}", file=sys.stderr)
        return 1
    except Exception as error:
        # Too little memory, or a mistake in a recipe.
        with tempfile.NamedTemporaryFile("w", prefix="fed-", suffix=".log", delete=False) as file:
            traceback.print_exc(file=file)
        reason = one_line(f"{type(error).__name__}: {error}")[:300]
        print(f"fed: {name} has failed: {reason}. Details are in {file.name}", file=sys.stderr)
        return 1
    except (KeyboardInterrupt, EOFError):
        return 130


def main() -> None:
    """The program `fed-python`, which the command fed looks for."""
    status = run(sys.argv[1:])
    # Otherwise the interpreter searches PyTorch's objects for garbage several times before it exits.
    gc.freeze()
    sys.exit(status)


def fed() -> None:
    """Run the package's program `fed`, which hands the commands that are written in C to the executable."""
    from .. import _program

    if find(sys.argv[1:]):
        sys.exit(run(sys.argv[1:]))
    # The executable hands some commands back, and this folder need not be on the PATH.
    os.environ.setdefault("FEDERATED_PYTHON", str(Path(sys.argv[0]).resolve().with_name("fed-python")))
    os.execv(_program.path(), ["fed", *sys.argv[1:]])
