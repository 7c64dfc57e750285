"""Runs a real site against a coordinator of its own, and records each HTTP request that the site makes."""

import http.client
import http.server
import json
import os
import threading
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path

import torch
from forked import Forked
from support.coordinator import Coordinator
from support.waiting import PATIENCE, until

from federated._local.cluster import Cluster

PROBE = Path(__file__).with_name("audit_probe.py").read_text()


@dataclass
class Request:
    target: str
    headers: dict
    body: bytes


class RecordingProxy(http.server.BaseHTTPRequestHandler):
    def forward(self):
        assert "Transfer-Encoding" not in self.headers
        # A site can be stopped in the middle of a request.
        with suppress(ConnectionError), closing(http.client.HTTPConnection("127.0.0.1", self.server.api_port)) as api:
            length = int(self.headers.get("Content-Length", 0))
            if len(body := self.rfile.read(length)) < length:
                return
            self.server.requests.append(Request(self.path, dict(self.headers), body))
            api.request(self.command, self.path, body, dict(self.headers))
            response = api.getresponse()
            content = response.read()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("connection", "content-length", "transfer-encoding"):
                    self.send_header(name, value)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_POST = forward


def new_coordinator(stack):
    cluster = stack.enter_context(closing(Cluster()))
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
    return Coordinator(cluster, stack)


@dataclass(eq=False)
class Session:
    """Holds the state at a session's end. A session that failed has no version, card or guarantee."""

    id: str
    config: dict
    requests: list
    reason: str | None
    first_step: dict | None
    version: int | None
    parent: Session | None
    card: str | None = None
    guarantee: dict | None = None
    # The coordinator's ledger of participant-level and local noise.
    spent: dict | None = None

    @property
    def lineage(self):
        return [*self.parent.lineage, self] if self.parent else [self]


class Site:
    """Represents one user's machine. Its Island has the name of the workload that it joined last."""

    def __init__(self, coordinator, file, stack):
        self.coordinator, self.file, self.folder = coordinator, file, file.parent
        self.name, self.process, self.screen = None, None, ""
        self.requests, self.sessions = [], []
        proxy = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), RecordingProxy))
        proxy.api_port, proxy.requests = coordinator.api.port, self.requests
        threading.Thread(target=proxy.serve_forever, args=[0.1], daemon=True).start()
        stack.callback(proxy.shutdown)
        stack.callback(self.stop)
        self.url = f"http://127.0.0.1:{proxy.server_port}"

    def join(self, name, options):
        self.name, code = name, self.coordinator.admin.invite(name, name)
        self.launch(self.url, self.file, "--yes", "--compare=no", "--redact=no", *options, typed=code)
        self.screen = self.process.log.read_text().partition("To read the full terms")[0]

    def restart(self):
        self.launch("--resume", self.name)

    def launch(self, *arguments, typed=""):
        self.stop()
        (self.folder / "polled").unlink(missing_ok=True)
        env = {**os.environ, "XDG_DATA_HOME": str(self.folder)}
        self.process = Forked(PROBE, self.folder, "join", *arguments, log=self.folder / "log", env=env, typed=typed)
        self.until(lambda: "is ready" in self.process.log.read_text() and (self.folder / "polled").exists())

    def stop(self):
        if self.process:
            self.process.terminate()
            self.process.wait()

    def until(self, condition):
        return until(condition, lambda: self.process.poll() is None, self.process.log.read_text)

    def train(self, config, parent):
        """Run a session that continues the result of `parent`, or else the untrained version."""
        sql, first_request = self.coordinator.sql, len(self.requests)
        fixed = {"min_participants": 1, "seed": 1, "heartbeat_timeout": PATIENCE, "make_current": "never"}
        base = str(parent.version if parent else 1)
        run = self.coordinator.creator.start(self.name, base_version=base, **{"rounds": 1} | fixed | config)
        missing = (run.document.get("recruiting") or {}).get("missing", [])
        if refusals := [one["reason"] for one in missing if one["code"] in ("not_agreed", "not_ready")]:
            # The session would wait for an Island that agrees.
            run.cancel()
        self.until(lambda: sql("SELECT finished_at FROM federated.sessions WHERE id = %s", run.id))
        document, saved = run.document, self.folder / f"{run.id}.pt"
        session = Session(
            id=str(run.id),
            config=config,
            requests=self.requests[first_request:],
            reason=refusals[0] if refusals else document["reason"],
            first_step=torch.load(saved) if saved.exists() else None,
            version=document["result_version"],
            parent=parent,
        )
        if version_id := sql("SELECT result_version_id FROM federated.sessions WHERE id = %s", run.id):
            session.card = sql("SELECT federated_model_card(%s)", version_id)
            session.guarantee = sql("SELECT federated_statement(%s) -> 'guarantee'", version_id)
            session.spent = sql("SELECT to_jsonb(p) FROM federated.privacy_spent p WHERE session_id = %s", run.id)
        self.sessions.append(session)
        return session

    def charges(self, pattern="*-ledger.jsonl"):
        """Return the charged rounds in some ledgers, by default in those that all workloads share."""
        entries = [json.loads(line) for path in self.folder.rglob(pattern) for line in path.read_text().splitlines()]
        return [entry for entry in entries if "steps" in entry]
