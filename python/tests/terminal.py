"""Runs fed on a pseudo-terminal."""

import fcntl
import os
import pty
import struct
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor
from contextlib import redirect_stdout, suppress
from unittest import mock

from federated import _commands
from federated._util import program


def open_terminal(width, height, typed):
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", height, width, 0, 0))
    os.write(ours, typed.encode())
    return ours, theirs


def read_screen(ours):
    shown = b""
    # The end of a terminal's output is an error.
    with open(ours, "rb", buffering=0) as screen, suppress(OSError):
        while part := screen.read(65536):
            shown += part
    return shown.decode()


def on_a_terminal(*words, width=80, typed="", status=0):
    """Return the lines that a terminal of this width shows."""
    ours, theirs = open_terminal(width, 50, typed)
    try:
        process = subprocess.Popen([program.path(), *words], stdin=theirs, stdout=theirs, stderr=theirs)
    finally:
        os.close(theirs)
    shown = read_screen(ours)
    assert process.wait() == status, shown
    return shown.splitlines()


def in_this_process(*words, width, height, typed):
    """Return the lines that a Python command shows on a terminal. A new process would import PyTorch again."""
    ours, theirs = open_terminal(width, height, typed)
    with ThreadPoolExecutor(1) as reader:
        shown = reader.submit(read_screen, ours)
        with (
            open(theirs, "w", encoding="utf-8") as screen,
            open(os.dup(theirs), encoding="utf-8") as keyboard,
            redirect_stdout(screen),
            mock.patch("sys.stdin", keyboard),
        ):
            status = _commands.run(list(words))
    assert status == 0, shown.result()
    return shown.result().splitlines()
