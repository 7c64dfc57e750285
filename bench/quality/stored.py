"""Stores the results of long runs, so that a second start continues the first, or works beside it."""

import fcntl
import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


def log(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def store(file: Path, content: Any) -> None:
    """Write JSON atomically."""
    new = file.with_suffix(".new")
    new.write_text(json.dumps(content) + "\n")
    new.replace(file)


@contextmanager
def claimed(file: Path) -> Iterator[bool]:
    """Yield whether this process is to make a file: it does not exist, and no other process is making it."""
    with file.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            is_free = True
        except OSError:
            is_free = False
        yield is_free and not file.exists()
