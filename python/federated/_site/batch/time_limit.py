"""Finds out how long the batch job that runs this process may still take."""

from __future__ import annotations

import contextlib
import math
import os
import re
import subprocess
import time

SQUEUE_SECONDS = 60


def seconds_left() -> float:
    """Return the time until the job's limit, or infinity if it is unknown."""
    # squeue comes first, because an administrator may have changed the limit since the job started.
    if (job := os.environ.get("SLURM_JOB_ID")) and (left := parse_duration(ask_squeue(job))) is not None:
        return left
    # Slurm sets this from version 23.02 on. It also reaches a container that lacks squeue.
    end = os.environ.get("SLURM_JOB_END_TIME", "")
    return max(0, int(end) - time.time()) if end.isdecimal() else math.inf


def ask_squeue(job: str) -> str:
    command = ["squeue", "--noheader", f"--jobs={job}", "--format=%L"]
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        return subprocess.run(command, capture_output=True, text=True, timeout=SQUEUE_SECONDS).stdout.strip()
    return ""


def parse_duration(text: str) -> float | None:
    """Return the seconds in Slurm's [DAYS-][HOURS:]MINUTES:SECONDS, or None for any other text."""
    if text == "UNLIMITED":
        return math.inf
    if not (match := re.fullmatch(r"(?:(\d+)-)?(?:(\d+):)?(\d+):(\d+)", text)):
        return None
    days, hours, minutes, seconds = map(int, match.groups("0"))
    return ((24 * days + hours) * 60 + minutes) * 60 + seconds
