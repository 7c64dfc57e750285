"""Shows the progress of a transfer on standard error."""

from __future__ import annotations

import json
import sys
import time

from ..._util.text import one_line, print_wrapped

# A log gets a line this often, while a terminal shows each percent.
LOG_SECONDS = 10.0


class Progress:
    """Takes the lines that `fed base --json` prints."""

    def __init__(self) -> None:
        self.logged_at = time.monotonic()

    def __call__(self, line: str) -> None:
        event = json.loads(line)
        text = one_line(event["message"])
        if event["level"] == "warning":
            print_wrapped(f"fed: warning: {text}", file=sys.stderr)
        elif event["event"] != "progress":
            return
        elif sys.stderr.isatty():
            print(text, end="\n" if event["percent"] == 100 else "\r", file=sys.stderr, flush=True)
        elif time.monotonic() - self.logged_at >= LOG_SECONDS:
            self.logged_at = time.monotonic()
            print(text, file=sys.stderr, flush=True)
