"""Runs Python programs in forks of a process that has imported PyTorch, because that import takes many seconds.

The server imports nothing of this package, so each fork imports it as a new process does, in whichever version.
Standard input is the listening socket. The server exits when the reader of its standard output does.
"""

import atexit
import ctypes
import gc
import importlib
import marshal
import os
import re
import runpy
import select
import signal
import socket
import sys
import tempfile
import threading
import types
from contextlib import suppress

from fork_client import namespaces

LIBRARIES = (
    *("psycopg", "pyarrow", "safetensors.torch", "peft"),
    # The first optimizer would import it.
    "torch._dynamo",
    # The first adapter would import it, and with it bitsandbytes and PyTorch's compiler.
    "peft.tuners.lora.bnb",
    *(f"transformers.models.{name}.modeling_{name}" for name in ("bert", "dinov2", "llama")),
    *sys.argv[1:],
)
# The interpreter or these libraries read such variables only once.
READ_ON_IMPORT = re.compile(r"HF_|TRANSFORMERS_|TORCH_|CUDA|OMP_|LANG|LC_|PYTHON(?!PATH|UNBUFFERED)")


def import_settings(env):
    return {name: value for name, value in env.items() if READ_ON_IMPORT.match(name)}


def take_descriptors(numbers, received):
    """Give the received descriptors their numbers, and close all others."""
    first_spare = max(*numbers, *received) + 1
    for offset, descriptor in enumerate(received):
        os.dup2(descriptor, first_spare + offset)
    os.closerange(0, first_spare)
    for offset, number in enumerate(numbers):
        os.dup2(first_spare + offset, number)
    os.closerange(first_spare, os.sysconf("SC_OPEN_MAX"))


def become_new_process(request, received):
    os.setsid()
    take_descriptors(request["numbers"], received)
    os.environ.clear()
    os.environ.update(request["env"])
    os.chdir(request["cwd"])
    os.umask(request["umask"])
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in request["ignored"]:
        signal.signal(number, signal.SIG_IGN)
    # The old objects remember which kind of file the server had.
    sys.stdin = sys.__stdin__ = os.fdopen(0, closefd=False)
    sys.stdout = sys.__stdout__ = os.fdopen(1, "w", closefd=False)
    sys.stderr = sys.__stderr__ = os.fdopen(2, "w", buffering=1, errors="backslashreplace", closefd=False)
    sys.stdout.reconfigure(line_buffering=os.isatty(1), write_through=bool(os.environ.get("PYTHONUNBUFFERED")))
    sys.path[:1] = map(os.path.abspath, filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep)))
    tempfile.tempdir = None
    sys.modules["torch"].seed()
    sys.modules["numpy"].random.seed()


def run_program(arguments):
    """Run `python ARGUMENT...`: a module, code or a script."""
    sys.orig_argv = [sys.executable, *arguments]
    if arguments[0] == "-m":
        sys.argv, sys.path[:0] = arguments[1:], [os.getcwd()]
        runpy.run_module(arguments[1], run_name="__main__", alter_sys=True)
    elif arguments[0] == "-c":
        sys.argv, sys.path[:0] = ["-c", *arguments[2:]], [""]
        main = sys.modules["__main__"] = types.ModuleType("__main__")
        exec(compile(arguments[1], "<string>", "exec"), vars(main))
    else:
        sys.argv, sys.path[:0] = arguments, [os.path.dirname(os.path.realpath(arguments[0]))]
        runpy.run_path(arguments[0], run_name="__main__")


def exit_code_of(arguments):
    try:
        run_program(arguments)
    except SystemExit as ended:
        if not isinstance(ended.code, int | None):
            print(ended.code, file=sys.stderr)
            return 1
        return ended.code or 0
    except BaseException as error:
        sys.excepthook(*sys.exc_info())
        return 128 + signal.SIGINT if isinstance(error, KeyboardInterrupt) else 1
    return 0


def run_in_fork(request, received):
    """Never return. The exit skips only the destruction of modules, which is slow with PyTorch."""
    code = 1
    try:
        become_new_process(request, received)
        code = exit_code_of(request["arguments"])
        threading._shutdown()
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(code)


class Server:
    def __init__(self):
        self.listener = socket.socket(fileno=0)
        self.identity, self.settings = [os.getuid(), sys.executable, *namespaces()], import_settings(os.environ)
        self.poller, self.handlers = select.poll(), {}
        self.watch(self.listener.fileno(), self.accept)
        self.watch(1, sys.exit, select.POLLERR)

    def watch(self, descriptor, handler, events=select.POLLIN):
        self.poller.register(descriptor, events)
        self.handlers[descriptor] = handler

    def forget(self, descriptor):
        if self.handlers.pop(descriptor, None):
            self.poller.unregister(descriptor)

    def serve(self):
        while True:
            # One event at a time, because a handler may close the descriptor of the next.
            (descriptor, _), *_ = self.poller.poll()
            self.handlers[descriptor]()

    def accept(self):
        client, _ = self.listener.accept()
        message, received, *_ = socket.recv_fds(client, 1 << 20, 64)
        request, pid = marshal.loads(message) if message else None, 0
        if request and request["identity"] == self.identity and import_settings(request["env"]) == self.settings:
            preload()
            pid = os.fork() or run_in_fork(request, received)
            pidfd = pidfd_open(pid)
            self.watch(client.fileno(), lambda: self.forward_signal(client, pid))
            self.watch(pidfd, lambda: self.report_exit(client, pid, pidfd))
        for descriptor in received:
            os.close(descriptor)
        with suppress(ConnectionError):
            client.send(b"%d" % pid)

    def forward_signal(self, client, pid):
        """Send the signal that the client names, or SIGKILL if the client is gone."""
        message = b""
        with suppress(ConnectionError):
            message = client.recv(1)
        if not message:
            self.forget(client.fileno())
        os.kill(pid, message[0] if message else signal.SIGKILL)

    def report_exit(self, client, pid, pidfd):
        with suppress(ConnectionError):
            client.send(b"%d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        self.forget(client.fileno())
        self.forget(pidfd)
        client.close()
        os.close(pidfd)


def pidfd_open(pid):
    """Builds of Python for old C libraries lack os.pidfd_open(). Its number is the same on all architectures."""
    sys_pidfd_open = 434
    if (descriptor := ctypes.CDLL(None, use_errno=True).syscall(sys_pidfd_open, pid, 0)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def preload():
    if "torch" not in sys.modules:
        for name in LIBRARIES:
            importlib.import_module(name)
        # A garbage collection in a fork would visit these objects, and so copy their pages.
        gc.freeze()


if __name__ == "__main__":
    Server().serve()
