"""Runs fed on a pseudo-terminal."""

import fcntl
import os
import pty
import struct
import subprocess
import termios
from contextlib import suppress

from federated import _program


def on_a_terminal(*words, width=80, typed="", status=0):
    """Return the lines that a terminal of this width shows."""
    ours, theirs = pty.openpty()
    try:
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, width, 0, 0))
        os.write(ours, typed.encode())
        process = subprocess.Popen([_program.path(), *words], stdin=theirs, stdout=theirs, stderr=theirs)
    finally:
        os.close(theirs)
    shown = b""
    # The end of a terminal's output is an error.
    with open(ours, "rb", buffering=0) as screen, suppress(OSError):
        while part := screen.read(65536):
            shown += part
    assert process.wait() == status, shown.decode()
    return shown.decode().splitlines()
