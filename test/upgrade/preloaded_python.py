"""Runs `python -m MODULE` in a fork of a server that has already imported PyTorch.

A site starts sys.executable for each installation and comparison of a model, and the imports would take far longer
than the work. The tests therefore point sys.executable at this program, which hands its arguments to the server.
"""

import fcntl
import gc
import json
import os
import runpy
import select
import signal
import socket
import socketserver
import sys
import traceback
from pathlib import Path


def call(address: str, arguments: list[str]) -> int:
    """Have the server run a module with this process's environment and streams, and return its exit status."""
    lifeline, _held_until_exit = os.pipe()
    with socket.socket(socket.AF_UNIX) as server:
        server.connect(address)
        socket.send_fds(server, [b"."], [0, 1, 2, lifeline])
        server.sendall(json.dumps([arguments, dict(os.environ), os.getcwd()]).encode() + b"\n")
        return ord(server.recv(1) or b"\1")


def die_with_caller(lifeline: int) -> None:
    """Have the kernel kill this process when the caller's pipe closes. A thread might react too late."""
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
    fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)
    if select.select([lifeline], [], [], 0)[0]:
        os._exit(1)


def run_module(arguments: list[str]) -> int:
    try:
        option, *sys.argv = arguments
        assert option == "-m" and "federated" not in sys.modules, arguments
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    except SystemExit as ended:
        if not isinstance(ended.code, str):
            return ended.code or 0
        print(ended.code, file=sys.stderr)
        return 1
    except Exception:
        traceback.print_exc()
        return 1
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
    return 0


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        os.setsid()
        *streams, lifeline = socket.recv_fds(self.request, 1, 4)[1]
        die_with_caller(lifeline)
        arguments, env, cwd = json.loads(self.rfile.readline())
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        # The old objects remember that the server's log was seekable.
        sys.stdout, sys.stderr = (os.fdopen(number, "w", buffering=1, closefd=False) for number in (1, 2))
        os.environ.clear()
        os.environ.update(env)
        os.chdir(cwd)
        sys.path.insert(0, env["PYTHONPATH"])
        self.wfile.write(bytes([run_module(arguments)]))


class Server(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    pass


def serve(program: str) -> None:
    """Write the program that replaces sys.executable, and serve its calls."""
    gc.freeze()
    with Server(f"{program}.socket", Handler) as server:
        Path(program).write_text(f'#!/bin/sh\nexec "{sys.executable}" -S "{__file__}" "$0.socket" "$@"\n')
        Path(program).chmod(0o755)
        server.serve_forever()


if __name__ == "__main__":
    sys.exit(call(sys.argv[1], sys.argv[2:]))
