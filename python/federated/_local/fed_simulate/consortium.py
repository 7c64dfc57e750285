"""Runs the coordinator of fed serve and a process of fed join for each site, in temporary folders."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from ..._client.connections.coordinator import open_database
from ..._client.creator import Creator, Judging
from ..._client.server import Server
from ..._client.session import Session
from ..._site import keys, turns
from ..._site.folder import Folder
from ..._site.site import Site
from ..._util.children import ends_with_this, start_kept
from ..._util.progress import progress
from ..._util.text import say
from ..._util.values import checked_config
from ...errors import FederatedError
from ..cluster import end
from ..fed_serve.network import free_port
from ..fed_serve.trial import TrialCoordinator
from .forks import Fork, can_fork

# The sites share this machine's cores, so none is dropped for being slow.
PATIENT = {"round_timeout": 7 * 86400, "heartbeat_timeout": 3600}


class SimulatedCoordinator(TrialCoordinator):
    """Keeps nothing: its folder is removed when this process ends, however that happens."""

    def configure(self) -> dict[str, str]:
        own = {"federated.public_url": "", "federated_trial.simulated": "on"}
        return {**super().configure(), **own}


def remove_at_exit(folder: Path, stack: ExitStack) -> int:
    """Remove a folder when the stack closes or this process dies. Children with the returned descriptor delay that."""
    command = ["sh", "-c", 'cat >/dev/null; rm -rf "$1"', "sh", str(folder)]
    remover = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
    ends_with_this(remover)
    stack.callback(end, remover)
    assert remover.stdin is not None
    return remover.stdin.fileno()


def say_round(number: int, rounds: int) -> None:
    say(f"  round {number} of {rounds}")


class Consortium:
    def __init__(self, stack: ExitStack, workload: str) -> None:
        self.workload = workload
        # The coordinator's note on the settings of the last session.
        self.settings_note: dict[str, Any] = {}
        self.sites: dict[str, subprocess.Popen[bytes] | Fork] = {}
        # Whether only one site at a time has a model in memory.
        self.takes_turns = False
        self.coordinator = SimulatedCoordinator(None, "127.0.0.1", free_port(), "127.0.0.1")
        stack.callback(self.coordinator.close)
        # The coordinator's folder is removed by the server's user, who cannot remove the files of root.
        self.folder = Path(tempfile.mkdtemp(prefix="federated-study-", dir=self.coordinator.folder.parent))
        self.cleanup_pipe = remove_at_exit(self.folder, stack)
        stack.callback(self.stop_sites)
        self.creator = Creator(open_database(self.coordinator.user_dsn()))
        self.server = Server(self.creator)

    def home(self, site: str) -> Path:
        return self.folder / "homes" / site

    def join(self, arguments: Mapping[str, Sequence[str]], fed: Callable[[list[str]], int] | None = None) -> None:
        """Start each site with its file and options, and wait until all are ready.

        `fed` runs a command in this interpreter. With it, the sites are forks of this process where that is possible.
        """
        threads = str(max(1, (os.process_cpu_count() or 1) // (1 if self.takes_turns else len(arguments))))
        env = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "FED_"))}
        if self.takes_turns:
            env[turns.VARIABLE] = str(self.folder / "turn")
        for site, own in arguments.items():
            (home := self.home(site)).mkdir(parents=True)
            (home / "code").write_text(self.server.invite(self.workload, site))
            command = ["join", self.coordinator.address, *own]
            command += ["--yes", "--compare=no", "--max-epochs=10000", f"--code-file={home}/code"]
            # With a home of its own, a site has its own privacy ledger.
            private = dict.fromkeys(("XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"), str(home))
            variables = {"OMP_NUM_THREADS": threads, **env, **private}
            if fed and can_fork():
                self.sites[site] = Fork(partial(fed, command), home / "log", variables, self.cleanup_pipe)
                continue
            with (home / "log").open("wb") as log:
                program = [sys.executable, "-m", "federated._commands", *command]
                self.sites[site] = start_kept(
                    program, stdout=log, stderr=log, env=variables, pass_fds=[self.cleanup_pipe]
                )
        with progress("starting the sites"):
            self.wait_until(lambda: sum(row["ready"] for row in self.server.islands(self.workload)) == len(self.sites))

    def verify_keys(self) -> None:
        sites = [Site(Folder(self.home(name) / "federated" / name)) for name in self.sites]
        for site in sites:
            keys.trust(site, keys.keys_to_compare(site))

    def wait_until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            for site, process in self.sites.items():
                if (code := process.poll()) is not None:
                    killed = "it was killed, perhaps because the sites together ran out of memory"
                    cause = killed if code > 128 else self.last_line(site)
                    raise FederatedError(f'the site "{site}" has stopped: {cause}')
            time.sleep(0.2)

    def last_line(self, site: str) -> str:
        text = (self.home(site) / "log").read_text(errors="replace")
        return text.strip().rpartition("\n")[2].removeprefix("fed: ")

    def session_config(self, config: Mapping[str, Any]) -> dict[str, Any]:
        # Sites install a current version, even into the user's Ollama.
        return {"min_participants": len(self.sites), **PATIENT, **config, "make_current": "never"}

    def plan(self, rounds: int, config: Mapping[str, Any]) -> dict[str, Any]:
        """Return the settings and the duration that a session would have."""
        request = {"total_rounds": rounds, "config": checked_config(self.session_config(config))}
        workload = self.creator.coordinator.workload_id(self.workload)
        return dict(self.creator.coordinator.call("plan_session", base_workload_id=workload, **request))

    def start(self, rounds: int, config: Mapping[str, Any], is_noted: bool = False) -> Session:
        """Start a session. `is_noted` says that the user has seen the note on its settings."""
        given = self.session_config(config)
        if given.get("secure_aggregation"):
            self.verify_keys()
        with warnings.catch_warnings(record=True) as notices:
            warnings.simplefilter("always", UserWarning)
            run = self.creator.start(self.workload, rounds, given, Judging())
        say(*(f"  Note: {notice.message}." for notice in notices))
        self.settings_note = run.document["settings_note"] or {}
        if self.settings_note and not is_noted:
            say(f"  Note: {self.settings_note['text']}.")
        return run

    def follow(self, run: Session, on_round: Callable[[int, int], None] = say_round) -> None:
        """Report each round as it begins, and raise unless the session completes with all sites."""
        shown = 0

        def has_ended() -> bool:
            nonlocal shown
            # The session's document would cost the server far more than this row.
            (row,) = self.creator.coordinator.rows("sessions", id=run.id)
            if row["current_round"] > shown:
                on_round(shown := row["current_round"], row["total_rounds"])
            return row["status"] in ("completed", "failed", "cancelled")

        self.wait_until(has_ended)
        if run.status != "completed":
            # A site keeps the cause of its failure from the coordinator, but here the user owns them all.
            logs = "".join(f"\n  {site}: {self.last_line(site)}" for site in self.sites)
            raise FederatedError(f"the session has failed: {run.document['reason']}{logs}")
        self.stop_sites()

    def stop_sites(self) -> None:
        for process in self.sites.values():
            assert process.stdin is not None
            process.stdin.close()
        for process in self.sites.values():
            process.wait()
