"""Removes private details from the messages of libraries, so that a report can be published."""

from __future__ import annotations

import getpass
import os
import re
import socket
import sys
import tempfile
from contextlib import suppress

from ..._util.text import one_line

# Paths, URLs, mail and IP addresses, and long numbers in hexadecimal, as in a UUID or a serial number.
PRIVATE_WORD = re.compile(r"\S[/@]|[/@]\S|\d+(\.\d+){3}|[0-9a-f]{8}", re.IGNORECASE)
HIDDEN = "[hidden]"


def anonymous(text: str) -> str:
    # A folder's name may contain spaces.
    for folder in (sys.prefix, tempfile.gettempdir(), os.path.expanduser("~")):
        text = text.replace(folder, "/folder") if len(folder) > 1 else text
    names = {host := socket.gethostname(), host.partition(".")[0]}
    with suppress(OSError, KeyError):
        names.add(getpass.getuser())
    own_name = re.compile("|".join(rf"\b{re.escape(name)}\b" for name in names if name), re.IGNORECASE)
    words = one_line(text).split()
    return " ".join(HIDDEN if PRIVATE_WORD.search(word) or own_name.search(word) else word for word in words)


def error_text(error: BaseException) -> str:
    first_line = str(error).strip().partition("\n")[0]
    return f"{type(error).__name__}: {anonymous(first_line):.300}".rstrip(":. ")
