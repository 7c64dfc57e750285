"""A coordinator of fed serve, and a site WORKLOAD-site for each of its workloads."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import psycopg
from forked import Forked
from machine import COMMANDS, Ended, Machine, results_of
from support.waiting import until

REGRESSIONS = ("cox", "logistic")
INTERRUPTED = 128 + signal.SIGINT
# Whether a workload's site can train it, and has sent a heartbeat since a time.
IS_READY = """
SELECT bool_or(e.eligible AND i.last_seen > %s)
FROM federated_eligible_islands(federated_find_workload(%s)) e JOIN federated_api.islands i USING (host_id)
"""
UPDATES = """
SELECT jsonb_object_agg(host_id, updates) FROM (
    SELECT i.host_id, jsonb_agg(to_jsonb(u) || jsonb_build_object('kind', r.kind) ORDER BY r.id) AS updates
    FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id
    JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id
    WHERE s.workload_id = federated_find_workload(%s) AND s.name = %s AND NOT r.compares AND u.state = 'accepted'
    GROUP BY 1) q
"""


def sites_of(workloads: Iterable[str]) -> list[str]:
    return [f"{name}-site" for name in workloads]


def session_of(workload: str) -> tuple[int, dict[str, Any]]:
    """Return the number of rounds and the config of a workload's sessions."""
    config = {"seed": 1, "heartbeat_timeout": 600, "publish": "last", "make_current": "always"}
    if workload in ("private", "noisy"):
        return 1, config | {"epsilon_budget": 1}
    if workload == "triage":
        return 1, config | {"epsilon_budget": 1, "dp_mode": "record", "dp_unit": "conversation"}
    if workload in ("text", "image"):
        # The first round only measures the embeddings, and a classifier needs less training.
        return 2, config | {"learning_rate": 0.0005, "local_epochs": 1}
    rate = 0.001 if workload in ("documents", "orders", "invoices") else 0.02
    return 12 if workload in REGRESSIONS else 1, config | {"learning_rate": rate, "local_epochs": 5}


@dataclass
class Trial(Machine):
    port: int
    dsn: str = ""
    connection: Any = None
    sites: dict[str, Forked] = field(default_factory=dict)

    @contextmanager
    def serving(self, package: dict[str, str]) -> Iterator[None]:
        # The command needs openssl and a shell.
        package = {"PG_CONFIG": shutil.which(os.environ.get("PG_CONFIG", "pg_config")), **package, "PATH": os.defpath}
        server = self.start(package, "serve", ("", ["serve", "trial", "--port", str(self.port)]))
        try:
            until(lambda: "Ctrl-C" in server.log.read_text(), lambda: server.poll() is None, server.log.read_text)
            command = [package.get("FEDERATED_FED") or os.environ["FEDERATED_FED"], "connection", "--json"]
            login = subprocess.check_output(command, env={"XDG_CONFIG_HOME": self.folder / "config"})
            self.dsn = psycopg.conninfo.make_conninfo(json.loads(login)["dsn"], user="postgres")
            with psycopg.connect(self.dsn, autocommit=True) as self.connection:
                yield
        finally:
            server.terminate()
            server.wait()

    def sql(self, query: str, *values: Any) -> Any:
        """Return the first value of the result."""
        cursor = self.connection.execute(query, values)
        return cursor.fetchone()[0] if cursor.description else None

    def wait_until(self, condition: Callable[[], Any]) -> None:
        """Wait for a condition, unless a site ends."""

        def are_running() -> bool:
            ended = (results_of(site) for site in self.sites.values())
            failed = [one for results in ended for one in results if one.returncode != INTERRUPTED]
            return not failed and all(site.poll() is None for site in self.sites.values())

        until(condition, are_running, lambda: "\n".join(site.log.read_text() for site in self.sites.values()))

    def start_site(self, package: dict[str, str], workload: str, *arguments: str) -> None:
        """Run fed join, which has no terminal to ask in."""
        self.sites[workload] = self.start(package, workload, (workload, ["join", *arguments]))

    def visit_sites(
        self,
        package: dict[str, str],
        options: dict[str, list[str]],
        action: Callable[[str], object] = lambda _: None,
        code: str = COMMANDS,
    ) -> dict[str, Ended]:
        """Resume each workload's site with its options, call `action` once it is ready, and stop it with Ctrl-C.

        The sites take turns in one process, because importing the package costs more than a tiny site's work.
        """
        commands = [(name, ["join", "--resume", f"{name}-site", *options[name]]) for name in options]
        started_at = self.sql("SELECT now()")
        process = self.sites["in turn"] = self.start(package, "sites", *commands, code=code)
        try:
            for name in options:
                self.wait_until(lambda: self.sql(IS_READY, started_at, name))
                action(name)
                process.send_signal(signal.SIGINT)
            assert process.wait() == 0, process.log.read_text()
        finally:
            self.stop_sites()
        return dict(zip(options, results_of(process), strict=True))

    def stop_sites(self) -> None:
        for site in self.sites.values():
            site.terminate()
        while self.sites:
            self.sites.popitem()[1].wait()

    def run_sessions(self, name: str, workloads: Iterable[str], tenants: int = 1) -> None:
        """Run a session on each workload, and wait until all have completed."""
        for workload in workloads:
            rounds, config = session_of(workload.removeprefix("new-"))
            config["min_participants"] = tenants if workload == "tenants" else 1
            start = "SELECT federated_start_session(%s, federated_find_workload(%s), %s, %s)"
            self.sql(start, name, workload, rounds, json.dumps(config))
        sessions = "FROM federated.sessions WHERE name = %s"
        ended = f"SELECT bool_or(status = 'failed') OR bool_and(status = 'completed') {sessions}"
        self.wait_until(lambda: self.sql(ended, name))
        assert self.sql(f"SELECT json_agg(federated_session(id)) {sessions} AND status = 'failed'", name) is None

    def current_versions(self) -> dict[str, int]:
        return self.sql("SELECT jsonb_object_agg(name, current_version) FROM federated_api.workloads")

    def installed_version(self, workload: str) -> int | None:
        newest = self.home / f"{workload}-site/models/newest.json"
        return json.loads(newest.read_text())["version"] if newest.exists() else None

    def wait_for_models(self, workloads: Iterable[str]) -> None:
        """Wait until the sites of these workloads have installed the current versions."""
        current = self.current_versions()
        self.wait_until(lambda: all(self.installed_version(name) == current[name] for name in workloads))

    def wait_for_comparisons(self, package: dict[str, str], sites: list[str], versions: dict[str, int]) -> None:
        """Wait until these sites or their tenants have compared these versions."""

        def is_done() -> bool:
            began, status = time.monotonic(), self.status(package, sites)
            if all((status[name]["comparison"] or {}).get("version") == versions[name] for name in versions):
                return True
            # Each fed status is a new process, which takes the processor from the sites.
            time.sleep(min(3 * (time.monotonic() - began), 30))
            return False

        self.wait_until(is_done)

    def wait_for_hook(self) -> None:
        """Wait until the --on-version command of cost-site has run for the current version."""
        log, version = self.folder / "hook-versions", str(self.current_versions()["cost"])
        self.wait_until(lambda: log.exists() and version in log.read_text().split())

    def updates(self, workload: str, session: str) -> dict[str, list[Any]]:
        """Return the accepted updates and evaluations of each Island, in the order of the rounds."""
        return self.sql(UPDATES, workload, session)
