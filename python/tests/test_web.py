"""Creators and Islands that reach the coordinator by HTTP alone, through a stand-in for PostgREST or the real one."""

# ruff: noqa: F811 - the tests take imported fixtures
from __future__ import annotations

import copy
import http.client
import http.server
import importlib
import json
import os
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from conftest import in_background
from psycopg.conninfo import make_conninfo
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.waiting import PATIENCE

import federated
from federated import FederatedError, Task
from federated import _commands as commands
from federated._client.connections.web import Web
from federated._island.island import write_members
from federated._local.cluster import Cluster
from federated._util import program
from federated._version import VERSION

Weights = dict[str, Any]


def step(weights: Weights, task: Task) -> None:
    weights["w"] = weights["w"] + (1 if task.host_id == "web-one" else 3)


def island(cluster: Cluster, url: str, folder: Path, host_id: str) -> federated.Island:
    with cluster.connect() as admin:
        admin.execute("SELECT federated_register_island(%s)", [host_id])
    file = folder / f"{host_id}.token"
    file.write_text(token(cluster, host_id, "island"))
    file.chmod(0o600)
    return federated.Island(host_id, url=url, token_file=file, state_dir=folder / host_id, poll=0.2)


def test_a_session_from_model_to_model(cluster: Cluster, url: str, tmp_path: Path) -> None:
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    assert server.publish("web", {"w": np.zeros(2)}).number == 1
    islands = [island(cluster, url, tmp_path, host_id) for host_id in ("web-one", "web-two")]
    threads = [in_background(one, "web", {}, step, samples=1) for one in islands]
    run = server.start("web", 2, min_participants=2).wait(show=False)
    for thread in threads:
        thread.join(PATIENCE)
    result: Weights = {}
    assert list(run.last().load(result)["w"]) == [4, 4]
    assert run.best().facts["version_id"] == run.last().facts["version_id"]
    assert [row["ready"] for row in server.islands("web") if row["host_id"].startswith("web-")] == [True, True]
    assert server.runs()[0]["name"] == "web" and len(run.contributions) == 4
    assert "Participants" in run.last().card
    assert server.version("web", 1).publish().facts["current"]
    again = server.run(run.id)
    assert again.status == "completed"


def test_a_group_until_its_token_is_revoked(cluster: Cluster, url: str, tmp_path: Path) -> None:
    admin = Web(url, token(cluster, "operator", "admin"))
    admin.call("register_group", host_id="shop", max_islands=2)
    issued = admin.call("issue_token", subject="shop", role="island")
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text(issued["token"])
    write_members(tmp_path / "members", {"shop.1": {"samples": 1}, "shop.2": {"samples": 3}})
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    server.publish("web-group", {"w": np.zeros(1)})
    trainer = """cp "$FED_MODEL" "$FED_UPDATE" && echo "{\\"num_samples\\": ${FED_HOST_ID#shop.}}" >"$FED_RESULT" """
    options = f"--host-id shop --members members --accept web-group --url {url} --token-file token".split()
    command = [program.path(), "island", "run", *options, "--train", trainer]
    with subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True) as fed:
        try:
            run = server.start("web-group", 1, min_participants=2).wait(show=False)
            updates = admin.rows("contributions", session_id=run.id)
            assert {row["host_id"]: row["num_samples"] for row in updates} == {"shop.1": 1, "shop.2": 2}
            group = Web(url, issued["token"])
            with group.acting_as("shop.2"):
                assert [row["host_id"] for row in group.rows("islands")] == ["shop.2"]
            assert [(row["host_id"], row["updates"] > 0) for row in group.call("members")] == [
                ("shop.1", True),
                ("shop.2", True),
            ]
            admin.call("revoke_token", jti=issued["jti"])
            assert "revoked" in fed.communicate(timeout=PATIENCE)[1] and fed.returncode != 0
        finally:
            fed.kill()


def test_an_adapter_is_averaged(cluster: Cluster, url: str, tmp_path: Path) -> None:
    """The same as in plain PyTorch, also what does not travel each round."""
    pytest.importorskip("torch")
    pytest.importorskip("peft")
    averages: Any = importlib.import_module("test_averages")
    parts = {"seed": 1, "dtype": averages.torch.float32, "tied": False, "statistics": True, "frozen": ()}
    net = averages.build({**parts, "compiled": False, "adapter": "clinic"})
    means = averages.expected(net)
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    server.publish("web-adapter", net)
    threads = []
    for site, samples in averages.SITES.items():

        def train(own: Any, task: Task, site: str = site) -> None:
            averages.step(own, site)

        own = island(cluster, url, tmp_path, f"web-{site}")
        threads.append(in_background(own, "web-adapter", copy.deepcopy(net), train, samples=samples))
    run = server.start("web-adapter", 1, min_participants=2).wait(show=False)
    for thread in threads:
        thread.join(PATIENCE)
    averages.compare(run.last().load(net), means, parts["dtype"])


class Recorder(http.server.BaseHTTPRequestHandler):
    """Redirects to another server of this kind, or, if there is none, has an empty list for everybody."""

    target: str | None = None
    seen: list[str]
    kind = "application/json"
    # So many answers of all servers are shorter than they say.
    cut_off = 0

    def do_GET(self) -> None:
        self.seen.append(self.path)
        body = json.dumps({"extension_version": VERSION} if self.path == "/rpc/extension_version" else []).encode()
        self.send_response(307 if self.target else 200)
        if self.target:
            self.send_header("Location", self.target)
        self.send_header("Content-Type", self.kind)
        self.send_header("Content-Length", str(len(body) + 7 if Recorder.cut_off > 0 else len(body)))
        Recorder.cut_off -= 1
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def recording(target: str | None = None) -> Iterator[tuple[str, list[str]]]:
    """A server's address, and the paths that it is asked for."""
    seen: list[str] = []
    handler = type("Handler", (Recorder,), {"target": target, "seen": seen})
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", seen
        finally:
            server.shutdown()


def test_a_token_goes_to_its_server_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    with recording() as (other, strangers), recording(f"{other}/elsewhere") as (moved, _), recording() as (own, asked):
        with pytest.raises(FederatedError, match=f"HTTP status 307, a redirect to {other}/elsewhere"):
            federated.connect(url=moved, token="t")
        monkeypatch.setenv("http_proxy", other)
        monkeypatch.delenv("no_proxy", raising=False)
        monkeypatch.delenv("NO_PROXY", raising=False)
        federated.connect(url=own, token="t")
    assert (asked, strangers) == (["/rpc/extension_version"], [])


def test_a_page_to_sign_in_is_no_answer(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with recording() as (url, _):
        server = federated.connect(url=url, token="t")
        monkeypatch.setattr(Recorder, "kind", "text/html; charset=latin-1")
        monkeypatch.setattr("federated._client.connections.web.PATIENCE", 0)
        for ask in (server.runs, lambda: federated.connect(url=url, token="t")):
            with pytest.raises(FederatedError, match="received a web page instead of an API response"):
                ask()
    (tmp_path / "ca.der").write_bytes(b"\x30\x82")
    for name in ("ca.der", "missing"):
        with pytest.raises(FederatedError, match="has no certificates in PEM format"):
            federated.connect(url="https://localhost:1", token="t", ca_file=tmp_path / name)


def test_postgrest_without_its_configuration_is_an_outage(monkeypatch):
    errors, answer = [], Recorder.do_GET

    def fail_first(self):
        if not errors:
            return answer(self)
        status, code = errors.pop()
        self.send_response(status)
        self.end_headers()
        return self.wfile.write(json.dumps({"code": code, "message": "Failed"}).encode())

    monkeypatch.setattr(Recorder, "do_GET", fail_first)
    with recording() as (url, _):
        server = federated.connect(url=url, token="t")
        errors += [(500, "PGRST300")] * 2
        assert (server.runs(), errors) == ([], [])
        for status, code, exit_code in [(500, "PGRST300", 3), (401, "PGRST302", 1), (500, "XX000", 1)]:
            errors.append((status, code))
            with pytest.raises(FederatedError) as caught:
                federated.connect(url=url, token="t")
            assert (caught.value.exit_code, "Try again" in str(caught.value)) == (exit_code, code != "XX000")
        errors.append((401, "PGRST301"))
        with pytest.raises(FederatedError, match="new invitation"):
            server.runs()


def test_a_wrong_address_is_told_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    with recording() as (url, asked):
        server = federated.connect(url=url, token="t")
        monkeypatch.setattr(Recorder, "cut_off", 1)
        with pytest.raises(FederatedError, match=r"no connection to .*IncompleteRead"):
            federated.connect(url=url, token="t")
        monkeypatch.setattr(Recorder, "cut_off", 2)
        assert server.runs() == [] and len(asked) == 5, "a server that was there is asked again"
    monkeypatch.setattr("federated._client.connections.retry.time", SimpleNamespace(monotonic=time.monotonic))
    with pytest.raises(FederatedError, match=r"no connection to .*refused"):
        federated.connect(url=url, token="t")


def test_pages_of_any_length(cluster: Cluster, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    for _ in range(3):
        server.publish("web-pages", {"w": np.zeros(2)})
    request = server._coordinator.request  # type: ignore[attr-defined]
    monkeypatch.setattr(server._coordinator, "request", lambda path: request(f"{path}&limit=2"))
    assert [row["version"] for row in server._coordinator.rows("versions", workload="web-pages")] == [1, 2, 3]


def test_pages_have_an_order(cluster: Cluster, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    asked: list[str] = []
    request = server._coordinator.request  # type: ignore[attr-defined]

    def note(path: str) -> Any:
        asked.append(path)
        return request(path)

    monkeypatch.setattr(server._coordinator, "request", note)
    for view in ("workloads", "versions", "sessions", "contributions", "events"):
        server._coordinator.rows(view)
    assert asked and all("order=" in path for path in asked)


def test_a_token_that_others_can_read(tmp_path: Path) -> None:
    file = tmp_path / "my token"
    file.write_text("t")
    file.chmod(0o640)
    with recording() as (url, asked):
        with pytest.raises(FederatedError, match=f"is accessible to other users; run chmod 600 '{file}'"):
            federated.connect(url=url, token_file=file)
        assert not asked
        file.chmod(0o600)
        federated.connect(url=url, token_file=file)


def test_mistakes(cluster: Cluster, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("FED_TOKEN_FILE", raising=False)
    with pytest.raises(FederatedError, match="needs a token: pass token= or token_file=, or set FED_TOKEN_FILE"):
        federated.connect(url=url)
    with pytest.raises(FederatedError, match="must begin with https://"):
        federated.connect(url="http://federated.invalid", token="t")
    with pytest.raises(FederatedError, match=r"(?i)token|jw"):
        federated.connect(url=url, token="no.token.atall")
    server = federated.connect(url=url, token=token(cluster, "web-alice", "creator"))
    with pytest.raises(FederatedError, match="SQL queries are not available over HTTPS"):
        server.query("SELECT 1")
    with pytest.raises(FederatedError, match='there is no workload "nothing"'):
        server.start("nothing")


@pytest.mark.parametrize("over_http", [False, True])
def test_inviting_without_the_python_package(
    cluster: Cluster, url: str, closed_port: int, tmp_path: Path, capsys: pytest.CaptureFixture[str], over_http: bool
) -> None:
    """A coordinator from Debian's packages has only the C program, which must print the same invitation."""
    name = f"invited-{over_http}".lower()
    with cluster.connect() as admin:
        admin.execute("SELECT federated_set_training(federated_create_workload(%s), %s)", [name, '{"recipe": "table"}'])
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text(token(cluster, "operator", "admin"))
    settings = f"-c federated.public_url=https://127.0.0.1:{closed_port}/fl"
    settings += r" -c federated.public_ca=-----BEGIN\ CERTIFICATE-----"
    dsn = make_conninfo(cluster.dsn(), options=settings)
    where = ["--url", url, "--token-file", str(tmp_path / "token")] if over_http else ["--dsn", dsn]

    def in_c(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [program.path(), "workload", "invite", *arguments, *where]
        env = {**os.environ, "FEDERATED_PYTHON": "/nonexistent"}
        return subprocess.run(command, env=env, capture_output=True, text=True)

    assert commands.run(["workload", "invite", name, name, *where]) == 0
    done = in_c(name, name)
    assert done.stderr == capsys.readouterr().err and "ADDRESS" not in done.stderr
    # PostgREST answers that it has no installer. An address that does not answer may have one.
    assert ("pip install" if over_http else "'EOF'\n-----BEGIN CERTIFICATE-----\nEOF") in done.stderr
    assert re.fullmatch("([0-9A-Z]{4}-){3}[0-9A-Z]{4}\n", done.stdout)
    with cluster.connect() as admin:
        opened = admin.execute("SELECT federated.open_invitation(%s, '0.12.0') ->> 'workload'", [done.stdout.strip()])
        assert opened.fetchone() == (name,)

    assert commands.run(["workload", "invite", name, name, "--json", *where]) == 0
    printed = json.loads(in_c(name, name, "--json").stdout)
    assert {**json.loads(capsys.readouterr().out), "code": printed["code"]} == printed

    done = in_c(name, f"{name}-group", "--max-islands", "7")
    assert "--by COLUMN" in done.stderr and "up to 7 Islands" in done.stderr
    with cluster.connect() as admin:
        opened = admin.execute(
            "SELECT federated.open_invitation(%s, '0.12.0') ->> 'max_islands'", [done.stdout.strip()]
        )
        assert opened.fetchone() == ("7",)
        admin.execute("SELECT federated_create_workload(%s)", [f"{name}-plain"])
    assert commands.run(["workload", "invite", f"{name}-plain", f"{name}-group", "--max-islands", "3", *where]) == 1
    assert "has no recipe" in capsys.readouterr().err
    assert in_c(f"{name}-plain", f"{name}-group", "--max-islands", "3").returncode == 1
    assert commands.run(["workload", "invite", name, f"{name}-group", *where]) == 0
    assert in_c(name, f"{name}-group").stderr == capsys.readouterr().err == done.stderr, "still a group of 7"

    revoke = [program.path(), "workload", "revoke", name, f"{name}-group", *where]
    assert subprocess.run(revoke, capture_output=True).returncode == 0
    again = subprocess.run(revoke, capture_output=True, text=True)
    assert again.returncode == 1 and "has no unused invitation" in again.stderr

    with cluster.connect() as admin:
        create = "SELECT federated_set_training(federated_create_workload(%s), %s)"
        admin.execute(create, [f"{name}-2", '{"recipe": "image"}'])
    assert commands.run(["workload", "invite", f"{name}-2", name, *where]) == 0
    done = in_c(f"{name}-2", name)
    assert done.stderr == capsys.readouterr().err
    assert " images/\n" in done.stderr
    assert done.stderr.startswith(f'NOTICE:  Island "{name}" also has workload "{name}": redeem this code')

    refused = in_c("missing", name)
    assert refused.returncode == 1 and '"missing"' in refused.stderr and not refused.stdout
    assert '"ca"' in in_c(name, name, "--authority", os.devnull).stderr


def test_a_read_with_text_is_repeated_but_a_change_is_not(monkeypatch: pytest.MonkeyPatch) -> None:
    def answer_post(self: Recorder) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    monkeypatch.setattr(Recorder, "do_POST", answer_post, raising=False)
    with recording() as (url, seen):
        web = Web(url, "t")
        monkeypatch.setattr(Recorder, "cut_off", 1)
        assert web.ask("base", workload="w") == []
        monkeypatch.setattr(Recorder, "cut_off", 1)
        with pytest.raises(FederatedError, match="no connection"):
            web.call("rollback", workload_id=1)
    assert seen[1:] == ["/rpc/base", "/rpc/base", "/rpc/rollback"]


@pytest.mark.parametrize("name", ["cs.support", "not.eq.1"])
def test_a_name_is_never_taken_for_a_filter(cluster: Cluster, url: str, name: str) -> None:
    web = Web(url, token(cluster, "ada", "creator"))
    workload = web.call("create_workload", name=name)["id"]
    base = {"name": "tiny", "files": {"model.safetensors": "0" * 64}}
    web.call("set_training", workload_id=workload, training={"recipe": "chat", "base": base})
    assert web.ask("base", workload=name)["status"] == "absent"
    assert [row["id"] for row in web.rows("workloads", name=name)] == [workload]


@pytest.mark.parametrize("over_http", [False, True])
def test_each_warning_is_shown_once(cluster: Cluster, url: str, over_http: bool) -> None:
    admin = token(cluster, "operator", "admin")
    server = federated.connect(url=url, token=admin) if over_http else federated.connect(cluster.dsn())
    name = f"warned-{over_http}"
    server.publish(name, {"w": np.zeros(100_000, np.float32)})
    with pytest.warns(UserWarning, match="a round of 3 Islands fails .* Set min_participants to 4"):
        server.start(name, rounds=1, secure_aggregation=True, secagg_mode="active", min_participants=3).cancel()
    with pytest.warns(UserWarning) as shown:
        run = server.start(name, rounds=1, dp_sigma=50)
    (notice,) = (one for one in run.document["notice_details"] if one["code"] == "noise_drowns_updates")
    run.cancel()
    assert sum(notice["hint"] in str(warning.message) for warning in shown) == 1


def test_a_database_without_the_extension_is_named(cluster: Cluster) -> None:
    with pytest.raises(FederatedError, match=r'"template1" is not a coordinator.* --dsn'):
        federated.connect(make_conninfo(cluster.dsn(), dbname="template1"))


@pytest.mark.parametrize("over_http", [False, True])
def test_only_a_coordinator_of_an_older_minor_version_is_refused(cluster, url, monkeypatch, over_http):
    def connect_as(version):
        monkeypatch.setattr("federated._client.connections.coordinator.VERSION", version)
        if over_http:
            return federated.connect(url=url, token=token(cluster, "ada", "creator"))
        return federated.connect(cluster.dsn("alice"))

    major, minor, patch = map(int, VERSION.split("."))
    connect_as(f"{major}.{minor}.{patch + 1}")
    connect_as("0.9.0")
    newer = f"{major}.{minor + 1}.0"
    with pytest.raises(FederatedError, match=f"{re.escape(VERSION)}.*{re.escape(newer)}"):
        connect_as(newer)


def test_a_coordinator_without_the_endpoint_is_refused_with_its_version(monkeypatch):
    def describe_only(self):
        self.send_response(200 if self.path == "/rpc/openapi" else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(b'{"info": {"version": "0.9.0"}}')

    monkeypatch.setattr(Recorder, "do_GET", describe_only)
    with recording() as (url, _), pytest.raises(FederatedError) as refusal:
        federated.connect(url=url, token="t")
    assert str(refusal.value) == (
        f"the coordinator runs version 0.9.0, which is older than this fed ({VERSION});"
        " ask its administrator to upgrade it first"
    )
