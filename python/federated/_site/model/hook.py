"""Runs a site's --on-version command whenever its model changes."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._util.children import ends_with_this
from ..._util.text import one_line, say
from ..folder import read_json, write_json
from ..site import Site
from .install import NEWEST, installed

# All in seconds. The pause after a failure doubles.
FIRST_PAUSE, LONGEST_PAUSE, TIME_LIMIT = 10, 3600, 3600
# Kills the command when the site ends. A survivor could finish after a later run, and bring an old model back.
GUARD = """exec 3<&0 </dev/null
(read -r _ <&3; kill -KILL 0) &
/bin/sh -c "$1" 3<&-; status=$?
kill $!; exit $status"""


class VersionHook:
    """Runs the command until it has succeeded for the model in use, also after a restart. Training never waits."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.record, self.log = site.folder.path / "on-version.json", site.folder.path / "on-version.log"
        self.process: subprocess.Popen[bytes] | None = None
        # What the last run was for.
        self.subject: dict[str, Any] = {}
        self.pause = self.retry_at = self.deadline = 0.0

    def poll(self, version: Mapping[str, Any]) -> None:
        """Collect the last run's result, and start a run if one is due. `version` is the coordinator's current one."""
        if self.process is not None and not self.has_ended(self.process):
            return
        settings, models = self.site.settings, self.site.folder.models
        if not settings.on_version or not (model := installed(models)):
            self.site.update_status(hook_problem=None)
            return
        installation = (models / NEWEST).stat().st_mtime_ns
        subject = {"command": settings.on_version, "answers": dict(settings.answers), "installation": installation}
        if subject != self.subject:
            self.subject, self.pause, self.retry_at = subject, 0, 0
        if subject == read_json(self.record):
            self.site.update_status(hook_problem=None)
        elif time.monotonic() >= self.retry_at:
            try:
                self.start(settings.on_version, model, version if version.get("version") == model["version"] else {})
            except OSError as error:
                self.postpone(f"could not be started: {error}")

    def wait(self) -> None:
        """Wait for the run that is under way, which would otherwise end with this process."""
        while self.process is not None and not self.has_ended(self.process):
            time.sleep(0.1)
        if self.subject == read_json(self.record):
            self.site.update_status(hook_problem=None)

    def start(self, command: str, model: Mapping[str, Any], version: Mapping[str, Any]) -> None:
        settings, folder = self.site.settings, Path(model["folder"])
        variables = {
            "FED_MODEL": str(min(folder.glob("*.safetensors"), default=folder)),
            "FED_MODEL_DIR": str(folder),
            "FED_WORKLOAD": model["workload"],
            "FED_VERSION": str(model["version"]),
            "FED_SESSION": str(version.get("session_id") or ""),
            "FED_CURRENT": "1" if version else "0",
        }
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                ["/bin/sh", "-c", GUARD, "sh", command],
                cwd=settings.on_version_directory,
                env={**os.environ, **(settings.connection or {}), **variables},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        ends_with_this(self.process)
        self.deadline = time.monotonic() + TIME_LIMIT

    def has_ended(self, process: subprocess.Popen[bytes]) -> bool:
        if (status := process.poll()) is None:
            if time.monotonic() < self.deadline:
                return False
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            self.postpone(f"was stopped after {TIME_LIMIT // 60} minutes")
        elif status == 0:
            write_json(self.record, self.subject)
            say(f"{self.site.name}: the --on-version command has succeeded")
        else:
            self.postpone(f"exited with status {status}" if status > 0 else f"was killed by signal {-status}")
        process.communicate()
        self.process = None
        return True

    def postpone(self, cause: str) -> None:
        # The command and its output may contain a password, so neither is quoted.
        problem = one_line(f"the --on-version command {cause}; its output is in {self.log}. It will be retried later")
        if not self.pause:
            say(f"{self.site.name}: {problem}.")
        self.pause = min(2 * self.pause, LONGEST_PAUSE) or FIRST_PAUSE
        self.retry_at = time.monotonic() + self.pause
        self.site.update_status(hook_problem=problem)
