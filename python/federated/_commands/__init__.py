"""The fed commands that are written in Python. Each has a module with a function `command(arguments)`.

The commands that are written in C start through `fed()`, so the other functions import their own libraries.
"""

from __future__ import annotations

import importlib
import io
import os
import sys

from .._util import program
from .._util.collector import defer_full_collections, prepare_exit
from ..errors import NEEDED, FederatedError

# Each command and its module. The table in client/fed/commands.c describes them for `fed --help`.
COMMANDS = {
    "join": "join",
    "status": "status",
    "ask": "ask",
    "keys": "keys",
    "batch": "batch",
    "partners": "partners",
    "leave": "leave",
    "workload create": "workload",
    "workload set": "set_options",
    "workload upload-base": "upload_base",
    "workload invite": "invite",
    "model validate": "validate",
    "model report": "report",
    "model serve": "model_serve",
    "trace": "trace",
    "new": "new",
    "install-model": "keep",
    "doctor": "doctor.command",
    "serve": "serve",
    "simulate": "simulate",
    # Only with --as. The fed executable handles the other exports itself.
    "model export": "export",
}
# An idle OpenMP thread polls this often before it sleeps. With libgomp's default of 300,000, it holds its core for
# milliseconds while the thread that it waits for cannot run, so two Islands on one machine stall each other.
# Sleeping at once would slow down an Island that has the machine to itself.
SPIN_COUNT = 1000


def find(arguments: list[str]) -> str | None:
    """Return the command that the arguments begin with, or None if this package does not implement it."""
    return next((name for name in COMMANDS if arguments[: len(name.split())] == name.split()), None)


def discard_closed_output() -> bool:
    """Discard further output if its reader, such as head, has exited. Return whether it has."""
    import select

    poller = select.poll()
    poller.register(1, select.POLLERR)
    if is_closed := bool(poller.poll(0)):
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
    return is_closed


def print_error(message: str) -> None:
    from .._util.text import print_wrapped

    print_wrapped(message, file=sys.stderr)


def report_unexpected(name: str, error: Exception) -> None:
    """Print one line and save the traceback. A typical cause is a bug in a recipe."""
    import tempfile
    import traceback

    from .._util.text import one_line

    with tempfile.NamedTemporaryFile("w", prefix="fed-", suffix=".log", delete=False) as file:
        traceback.print_exception(error, file=file)
    reason = one_line(f"{type(error).__name__}: {error}")[:300]
    print_error(f"fed: {name} has failed: {reason}. Details are in {file.name}")


def run(arguments: list[str]) -> int:
    """Run a command that the fed executable has delegated, and return an exit status as fed defines them."""
    import signal
    import warnings

    from .._util.signals import resending_lost
    from .._util.text import warn

    if isinstance(sys.stdout, io.TextIOWrapper):
        # The data may contain characters that the terminal cannot encode.
        sys.stdout.reconfigure(errors="replace")
    if os.isatty(2):
        # Python would add a line of source code, and would not wrap.
        warnings.showwarning = lambda message, *_, **__: warn(str(message))
    name = find(arguments)
    if name is None:
        print_error(f'fed: unknown command "{" ".join(arguments[:2])}"\nfed help --all lists all commands.')
        return 2
    try:
        with resending_lost(signal.SIGINT, KeyboardInterrupt):
            module = importlib.import_module(f".{COMMANDS[name]}", __name__)
            return int(module.command(arguments[len(name.split()) :]))
    except FederatedError as error:
        print_error(f"fed: {error}")
        return error.exit_code
    except ModuleNotFoundError as error:
        print_error(f"fed: {name} needs the module {error.name}. {NEEDED}")
        return 1
    except BrokenPipeError as error:
        if not discard_closed_output():
            print_error(f"fed: {error}")
        return 1
    except OSError as error:
        # This is usually about a file or folder that the user named.
        print_error(f"fed: {error}")
        return 1
    except MemoryError:
        print_error(f"fed: {name} has run out of memory. Use a machine with more, or a smaller file")
        return 1
    except EOFError:
        print_error(f"fed: {name} has stopped, because its input ended too early")
        return 1
    except Exception as error:
        report_unexpected(name, error)
        return 1
    except KeyboardInterrupt:
        return 130


def limit_busy_waiting() -> None:
    """Keep PyTorch fast on a shared machine. This must precede its import, and changes no result."""
    if "OMP_WAIT_POLICY" not in os.environ:
        os.environ.setdefault("GOMP_SPINCOUNT", str(SPIN_COUNT))


def main() -> None:
    """Run the program `fed-python`, which the fed executable looks for."""
    limit_busy_waiting()
    defer_full_collections()
    try:
        sys.exit(run(sys.argv[1:]))
    finally:
        prepare_exit()


def fed() -> None:
    """Run the package's program `fed`, which hands the commands that are written in C to the executable."""
    if find(sys.argv[1:]) not in (None, "model export"):
        main()
    # The executable hands some commands back, and this folder need not be on the PATH.
    folder = os.path.dirname(os.path.realpath(sys.argv[0]))
    os.environ.setdefault("FEDERATED_PYTHON", os.path.join(folder, "fed-python"))
    os.execv(program.path(), ["fed", *sys.argv[1:]])
