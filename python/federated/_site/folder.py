"""The files of a site or of one of its members."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import re
import tempfile
import time
from pathlib import Path
from typing import IO, Any

from .._util.files import replacing
from ..errors import FederatedError


def root() -> Path:
    """Return the folder that holds all sites of this user."""
    return Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share") / "federated"


def write_file(path: Path, text: str, mode: int = 0o600, is_durable: bool = False) -> None:
    """Replace a file atomically. An unchanged file is left alone, so that a full disk does no harm."""
    if path.exists() and path.read_bytes() == text.encode():
        return
    with replacing(path, mode, is_durable) as new:
        new.write_text(text)


def write_json(path: Path, value: object, mode: int = 0o600) -> None:
    write_file(path, json.dumps(value, indent=2) + "\n", mode)


def read_json(path: Path) -> dict[str, Any]:
    """Return the object in a file, or an empty one if there is no such file."""
    try:
        return dict(json.loads(path.read_text()))
    except FileNotFoundError:
        return {}


class Folder:
    """A folder that only its owner can read."""

    def __init__(self, path: Path) -> None:
        # A site's name is ISLAND, or ISLAND@WORKLOAD for an Island's further workloads.
        self.path, self.name, self.host_id = path, path.name, path.name.partition("@")[0]
        self.settings, self.status, self.journal = path / "settings.json", path / "status.json", path / "journal"
        # The credential is a token, or the role and password for fed serve.
        self.token, self.login, self.ca = path / "token", path / "login.json", path / "ca.pem"
        # Exists while it is unknown whether the coordinator has redeemed the code.
        self.invitation = path / "invitation"
        self.identity, self.public_key, self.trust = path / "identity", path / "identity.pub", path / "trust"
        self.fed_state, self.cache = path / "state", path / "cache.sqlite"
        self.session_ledgers, self.shared_budget = self.fed_state / "session-ledgers", path / "shared-budget.json"
        self.models, self.comparison = path / "models", path / "comparison"
        self.memorised, self.new_rows = path / "memorised.json", path / "new-rows"
        self.tuned_weights = self.comparison / "tuned.safetensors"
        self.evaluations, self.folds = path / "evaluations", self.comparison / "folds"
        self.base_losses, self.scores = self.evaluations / "base-losses", self.evaluations / "scores"
        self.checkpoint = path / "checkpoint"
        self.last_job, self.step_lock = path / "last-job.json", path / "step.lock"
        self.fingerprints, self.waiting_rows = path / "fingerprints", self.new_rows / "waiting.json"

    def create(self) -> None:
        self.path.mkdir(parents=True, exist_ok=True)
        self.path.chmod(0o700)

    def check_usable(self) -> None:
        """Refuse a place where files cannot be written or locked. This leaves nothing behind."""
        place, action = next(path for path in (self.path, *self.path.parents) if os.path.exists(path)), "written"
        try:
            with tempfile.NamedTemporaryFile(dir=place, buffering=0) as file:
                file.write(bytes(4096))
                os.fsync(file.fileno())
                action = "locked"
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if not is_locked(Path(file.name)):
                    raise OSError(0, "the file system ignores locks")
        except OSError as error:
            raise FederatedError(
                f'files in "{place}" cannot be {action}: {error.strerror}. Set XDG_DATA_HOME to a writable folder on a'
                " local disk, for this and all later fed commands. The code is still valid"
            ) from None

    def lock(self) -> IO[str]:
        """Mark the site as running for as long as the returned file is open."""
        file = (self.path / "running").open("w")
        for _ in range(20):
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return file
            # is_running() in another process holds the lock for a moment.
            time.sleep(0.05)
        raise FederatedError(f"{self.name} is already running; see fed status")

    def is_running(self) -> bool:
        """Test the lock. A process id would not do, because it may belong to another process after a reboot."""
        return is_locked(self.path / "running")

    @property
    def submitter_lock(self) -> Path:
        return self.path / "submitter.lock"

    def is_attended(self) -> bool:
        """Tell whether the site runs, or fed batch stands in for it between its jobs."""
        return self.is_running() or is_locked(self.submitter_lock)


def is_locked(path: Path) -> bool:
    try:
        with path.open() as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except (FileNotFoundError, BlockingIOError) as error:
        return isinstance(error, BlockingIOError)
    return False


def joined_folders() -> list[Folder]:
    return [Folder(path) for path in sorted(file.parent for file in root().glob("*/settings.json"))]


def full_name(host_id: str, workload: str) -> str:
    """Return ISLAND@WORKLOAD in characters that suit a folder, a shell and systemd."""
    label = re.sub(r"[^A-Za-z0-9._-]+", "-", workload)[:60]
    digest = "" if label == workload else f"-{hashlib.sha256(workload.encode()).hexdigest()[:6]}"
    return f"{host_id}@{label}{digest}"
