"""What an Island that has joined keeps on this machine: settings, token, keys, state and journal."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import ssl
import time
from collections.abc import Iterator, Mapping
from datetime import datetime, timezone
from enum import Enum
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from .._connections import trial
from .._connections.coordinator import Coordinator
from .._connections.web import Web
from .._text import one_line
from ..errors import FederatedError

if TYPE_CHECKING:
    from .._island.island import Island

# Where distributions keep their CAs, for a Python that was built for another one.
SYSTEM_CAS = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem")


class State(Enum):
    """An Island trains only from JOINED. Its owner alone takes it out of LEFT."""

    JOINED = "joined"
    TRAINING = "training"
    NEEDS_CONSENT = "needs consent"
    LEFT = "left"


def root() -> Path:
    return Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share") / "federated"


class Home:
    """The folder of one Island, which nobody else can read."""

    def __init__(self, host_id: str, parent: Path | None = None) -> None:
        # The coordinator's rule, checked here too: another name would lead to another folder.
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}", host_id):
            raise FederatedError(
                f"{host_id!r:.120} is not a valid Island name;"
                " use up to 100 letters, digits, dots, dashes and underscores"
            )
        self.host_id = host_id
        self.folder = (parent or root()) / host_id
        self.token, self.ca = self.folder / "token", self.folder / "ca.pem"
        # The role and password for fed serve, in place of a token.
        self.login = self.folder / "login.json"
        # For as long as nobody knows whether it is used up.
        self.invitation = self.folder / "invitation"
        self.identity, self.public = self.folder / "identity", self.folder / "identity.pub"
        self.trust = self.folder / "trust"
        self.journal = self.folder / "journal"
        self.running = self.folder / "running"
        self.members_file = self.folder / "members.json"
        # What came out of its sessions.
        self.models = self.folder / "models"
        # What the recipe has computed from the data, such as embeddings.
        self.cache_file = self.folder / "cache.sqlite"

    @property
    def has_joined(self) -> bool:
        return (self.folder / "settings.json").exists()

    @property
    def has_tenants(self) -> bool:
        """Whether the site has joined with --by. Its name is then that of a group of Islands, which never trains."""
        return self.has_joined and "tenants" in self.settings

    @property
    def members(self) -> dict[str, Any]:
        """The tenants that fed serves, by host id. fed reloads the file when it changes."""
        try:
            return dict(json.loads(self.members_file.read_text()))
        except FileNotFoundError:
            return {}

    @members.setter
    def members(self, members: Mapping[str, Any]) -> None:
        if members != self.members or not self.members_file.exists():
            self.write(self.members_file, json.dumps(members) + "\n")

    def reading(self, way: Coordinator) -> contextlib.AbstractContextManager[object]:
        """For sessions and models. A group reads them as one of its Islands, preferably the last that had a task."""
        if not (members := self.members):
            return contextlib.nullcontext()
        # A tenant that is suspended or exceeds the cap can read nothing.
        active = [one["host_id"] for one in way.call("members") if not (one["retired"] or one["suspended"])]
        usable, last = [host_id for host_id in active if host_id in members], self.status.get("last_member")
        return way.acting_as(last if last in usable else next(iter(usable), None))

    def refuse_other(self, url: str, workload: str) -> None:
        """An Island that joins again would lose what it does already. Only a trial's workload may move."""
        if not self.has_joined:
            return
        known = (self.settings["url"], self.settings["workload"])
        if known[1] != workload or not (known[0] == url or trial.is_trial(known[0])):
            raise FederatedError(
                f'{self.host_id} has already joined "{one_line(known[1])}" at {known[0]} from this machine. To join'
                f' "{one_line(workload)}" at {url}, ask for an invitation with another Island name, or remove'
                f" {self.folder} if you no longer need it"
            )

    def split_salt(self, workload: str) -> str | None:
        """What makes this site's held-out split its own. A site that joins again keeps its split.

        Otherwise its held-out rows would include some that the model was trained on. Version 0.3.0 had no salt.
        """
        if self.has_joined:
            return self.settings.get("split_salt")
        return f"{workload}/{self.host_id}"

    def create(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self.folder.chmod(0o700)

    @property
    def settings(self) -> dict[str, Any]:
        try:
            found: dict[str, Any] = json.loads((self.folder / "settings.json").read_text())
        except FileNotFoundError:
            joined = ", ".join(home.host_id for home in homes()) or "none yet"
            raise FederatedError(
                f'no Island "{self.host_id}" has joined from this machine; Islands here: {joined}'
            ) from None
        return found

    @settings.setter
    def settings(self, values: dict[str, Any]) -> None:
        self.write(self.folder / "settings.json", json.dumps(values, indent=2) + "\n")

    def write(self, path: Path, text: str) -> None:
        """All of it or nothing: the disk may be full."""
        new = path.with_name(f"{path.name}.{os.getpid()}.new")
        try:
            new.touch(0o600)
            new.write_text(text)
            new.replace(path)
        finally:
            new.unlink(missing_ok=True)

    @property
    def status(self) -> dict[str, Any]:
        """The `state` with its `reason`, and notes for fed status and fed ask."""
        with contextlib.suppress(FileNotFoundError, ValueError):
            return dict(json.loads((self.folder / "status.json").read_text()))
        # Version 0.3.0 had only the journal.
        has_left = [line.get("event") for line in self.events()[-1:]] == ["left"]
        return {"state": (State.LEFT if has_left else State.JOINED).value}

    @property
    def state(self) -> State:
        return State(self.status["state"])

    def enter(self, state: State, reason: str | None = None, **notes: Any) -> None:
        self.note(state=state.value, reason=reason, **notes)

    def note(self, **notes: Any) -> None:
        """Changes the status. None removes a note."""
        before = self.status
        after = {name: value for name, value in {**before, **notes}.items() if value is not None}
        if after != before:
            self.write(self.folder / "status.json", json.dumps(after, indent=2) + "\n")

    @contextlib.contextmanager
    def noting_failure(self) -> Iterator[None]:
        """For fed status: nobody watches a service's output."""
        try:
            yield
        except Exception as error:
            with contextlib.suppress(OSError):
                if self.state is not State.NEEDS_CONSENT and not self.runs():
                    self.enter(State.JOINED, problem=one_line(str(error) or type(error).__name__)[:1000])
            raise

    @property
    def shared_summary(self) -> dict[str, Any]:
        return shared_summary({**self.settings, "summary": self.summary})

    @property
    def summary(self) -> dict[str, Any]:
        """What the coordinator was told about the data at the last consent. Version 0.3.0 had it in the journal."""
        if "summary" in self.settings:
            return dict(self.settings["summary"])
        return dict(next((line["told"] for line in reversed(self.events()) if "told" in line), {}))

    def ca_file(self) -> Path | None:
        """The CA that the site joined with and those of this machine: a coordinator may get a public certificate."""
        # Version 0.3.0 read one of these variables to train, and the other one for fed status.
        named = {os.environ.get(name, "") for name in ("CURL_CA_BUNDLE", "SSL_CERT_FILE")}
        files = sorted(filter(os.path.isfile, named))
        if not self.ca.exists() and len(files) < 2:
            return None
        files = files or [*filter(os.path.isfile, (ssl.get_default_verify_paths().cafile or "", *SYSTEM_CAS))][:1]
        files += [str(self.ca)] * self.ca.exists()
        # Comments between certificates need not be ASCII.
        text = "\n".join(Path(file).read_bytes().decode("ascii", "ignore") for file in files)
        bundle = self.folder / "ca-bundle.pem"
        if not bundle.exists() or bundle.read_bytes() != text.encode():
            self.write(bundle, text)
        return bundle

    def coordinator(self, ca_file: Path | None = None) -> Coordinator:
        """With the Island's own rights. fed renews the token, so this is not kept for long."""
        if trial.is_trial(self.settings["url"]):
            return trial.TrialDatabase(self.settings["url"], **json.loads(self.login.read_text()))
        return Web(self.settings["url"], self.token.read_text().strip(), ca_file or self.ca_file())

    def island(self, **options: Any) -> Island:
        """The Island with its connection to the coordinator. `options` are those of fed island run."""
        # fed status should not wait for numpy.
        from .._island.island import Island

        url = self.settings["url"]
        if not trial.is_trial(url):
            return Island(self.host_id, url=url, token_file=self.token, ca_file=self.ca_file(), **options)
        login = json.loads(self.login.read_text())
        island = Island(self.host_id, dsn=trial.conninfo(url, **login), **options)
        island._env = {**trial.without_libpq_variables(island._env), "PGPASSWORD": login["password"]}
        return island

    def lock(self) -> IO[str]:
        """For as long as this file is open, the Island runs here and nowhere else."""
        file = self.running.open("w")
        for _ in range(20):
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return file
            # Others look whether it runs, which takes a moment.
            time.sleep(0.05)
        raise FederatedError(f"{self.host_id} is already running; see fed status")

    def runs(self) -> bool:
        """A number of a process would be another one's after a restart."""
        try:
            with self.running.open() as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except FileNotFoundError:
            return False
        except BlockingIOError:
            return True
        return False

    def events(self) -> list[dict[str, Any]]:
        """Of the journal, without lines that a full disk has truncated or that are still being written."""
        found = []
        with contextlib.suppress(FileNotFoundError):
            for line in self.journal.read_bytes().splitlines():
                with contextlib.suppress(ValueError):
                    found.append(json.loads(line))
        return [event for event in found if isinstance(event, dict)]

    def updates_sent(self) -> int:
        """Each round once, however often it was tried. Masked updates have no answer of their own."""
        updates = [line for line in self.events() if line.get("event") == "sending" and line["bytes"]]
        return len({(line["session_id"], line["round"]) for line in updates})

    def record(self, **facts: Any) -> None:
        """A line in the journal of what leaves this machine."""
        now = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        line = json.dumps({"time": now, **facts})
        with os.fdopen(os.open(self.journal, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "a") as file:
            size = os.fstat(file.fileno()).st_size
            is_truncated = size > 0 and os.pread(file.fileno(), 1, size - 1) != b"\n"
            file.write("\n" * is_truncated + line + "\n")


def shared_summary(settings: Mapping[str, Any]) -> dict[str, Any]:
    """What the coordinator is told about the data. Under record-level privacy, counts stay at the site."""
    return {} if settings.get("training", {}).get("privacy") else dict(settings["summary"])


def homes() -> Iterator[Home]:
    """All Islands that have joined from this machine, as this user."""
    return (Home(path.parent.name) for path in sorted(root().glob("*/settings.json")))
