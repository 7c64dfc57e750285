"""Runs a site's login node, and reads what the coordinator knows of its jobs."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from federated import Run
from support.site import Clinic

# fed batch, on a machine that lacks the libraries for training. A mention of sys.modules makes it start cold.
LOGIN_NODE = """
import sys
sys.modules.update(dict.fromkeys(["torch", "transformers", "peft", "pandas", "pyarrow"]))
import federated._commands as commands, federated._site.batch.submitter as submitter
submitter.STEP_SECONDS, submitter.FIRST_PAUSE = 1, {first_pause}
commands.main()
"""


@contextmanager
def login_node(log: Path, *arguments: str, first_pause: float = 3600) -> Iterator[subprocess.Popen[bytes]]:
    command = [sys.executable, "-u", "-c", LOGIN_NODE.format(first_pause=first_pause), "batch", *arguments]
    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdout=output, stderr=output, cwd=log.parent, process_group=0) as process,
    ):
        try:
            yield process
        finally:
            # The command that waits for a job would outlive its scheduler.
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)


def queued_sites(run: Run) -> list[str]:
    notices = run.document["notice_details"]
    return [site for notice in notices if notice["code"] == "job_queued" for site in notice["subjects"]]


def declines(clinic: Clinic, run: Run) -> str:
    """Return the reasons with which a session's tasks are declined."""
    query = """SELECT string_agg(t.reason, '; ') FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
               WHERE r.session_id = %s AND t.state = 'declined'"""
    return clinic.sql(query, run.id) or ""
