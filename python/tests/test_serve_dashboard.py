"""Tests fed serve --dashboard and its download of PostgREST, which comes from a local server with a pin of its own."""

from __future__ import annotations

import hashlib
import json
import os
import platform
import shutil
import signal
import socket
import subprocess
import sys
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import numpy as np
import pytest
from conftest import package_programs
from safetensors.numpy import load_file, save_file
from support.coordinator import TREE, free_port, own_home  # noqa: F401 - a fixture
from support.waiting import PATIENCE, until
from test_serve import Terminals, common_path, folder  # noqa: F401 - fixtures

from federated import _commands as commands
from federated._local.cluster import give_to_server
from federated._local.fed_serve import http, postgrest

pytestmark = pytest.mark.skipif(
    not http.find("nginx") or bool(http.find("postgrest")), reason="needs nginx, and no postgrest on the PATH"
)
PIN = Path("share/http/postgrest-release.conf")
STANDIN = "postgrest-standin"
SERVE = f"""
import pathlib, sys
from federated import _commands
from federated._local.fed_serve import http, postgrest
http.shared = lambda programs: pathlib.Path("share").resolve()
postgrest.CONNECT_SECONDS = postgrest.SILENT_SECONDS = {PATIENCE}
sys.exit(_commands.run(["serve", *sys.argv[1:]]))
"""
run = Terminals().run


class Releases(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        self.send_response(self.server.status)
        self.send_header("Content-Length", str(len(self.server.archive)))
        self.end_headers()
        self.wfile.write(self.server.archive[: self.server.cut])

    def log_message(self, *arguments):
        pass


@pytest.fixture(autouse=True)
def mirror(common_path, monkeypatch):  # noqa: F811
    """Serve a release whose program records its process ID and runs the tests' PostgREST."""
    monkeypatch.chdir(common_path)
    program = os.environ.get("POSTGREST") or shutil.copytree(TREE / "test/http", common_path / "api") / STANDIN
    Path("release").mkdir(), Path("pid").touch(), give_to_server(Path("pid"))
    Path("release/postgrest").write_text(f'#!/bin/sh\necho $$ >{common_path}/pid\nexec {program} "$@"\n')
    archive = subprocess.check_output(["tar", "-C", "release", "-cJf", "-", "postgrest"])
    shutil.copytree(TREE / "http", "share/http", ignore=shutil.ignore_patterns("dashboard"))
    Path("share/dashboard").mkdir(), Path("share/dashboard/index.html").write_text("<!doctype html>")
    digest = hashlib.sha256(archive).hexdigest()
    PIN.write_text(f"postgrest_version=1.2\npostgrest_sha256_{platform.machine()}={digest}\n")
    Path("serve.py").write_text(SERVE)
    monkeypatch.setattr(http, "shared", lambda programs: common_path / "share")
    monkeypatch.setattr(postgrest, "CONNECT_SECONDS", PATIENCE)
    monkeypatch.setattr(postgrest, "SILENT_SECONDS", PATIENCE)
    monkeypatch.setenv("PATH", f"{package_programs(common_path / 'bin')}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_CACHE_HOME", str(common_path / "a cache"))
    monkeypatch.setenv("no_proxy", "*")
    with HTTPServer(("127.0.0.1", 0), Releases) as server:
        server.archive, server.status, server.cut, server.requests = archive, 200, None, []
        monkeypatch.setenv("FEDERATED_POSTGREST_MIRROR", f"http://127.0.0.1:{server.server_port}/")
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


def refusal(capsys) -> str:
    assert commands.run(["serve", "trial", "--dashboard"]) == 1 and not Path("trial").exists()
    return capsys.readouterr().err


def provide_for_demo(host: str = "127.0.0.1") -> subprocess.CompletedProcess[str]:
    """Run the demo's choice of PostgREST, with the tree's pin."""
    script = f"""set -eu; . {TREE}/scripts/lib/common.sh; . {TREE}/scripts/lib/http.sh; install_packages() {{ :; }}
                 POSTGREST= http_host={host}; provide_postgrest demo-{host}; echo $POSTGREST"""
    return subprocess.run(["bash", "-c", script], capture_output=True, text=True)


def test_the_cache_is_reused_and_verified(mirror, capsys):
    (release := postgrest.PinnedRelease.read(PIN)).download()
    run(f"{sys.executable} -I {postgrest.__file__} {PIN} . && test -x postgrest && cmp postgrest release/postgrest")
    release.cached.write_bytes(mirror.archive[:-1])
    assert f"checksum of {release.cached}" in (error := refusal(capsys)) and "Delete this file" in error
    assert mirror.requests == [f"/v1.2/postgrest-v1.2-linux-static-{platform.machine().replace('_', '-')}.tar.xz"]


@pytest.mark.parametrize(("status", "cut", "cause"), [(200, 50, "the transfer was cut off"), (404, None, "Not Found")])
def test_a_failed_download_prints_a_remedy_that_works(mirror, capsys, status, cut, cause):
    mirror.status, mirror.cut = status, cut
    error = refusal(capsys)
    assert f"could not download PostgREST: {cause}" in error and not Path("a cache").exists()
    mirror.status, mirror.cut = 200, None
    run(error.splitlines()[-1])
    assert postgrest.PinnedRelease.read(PIN).archive() == mirror.archive


def test_a_wrong_checksum_is_never_a_fallback(mirror, capsys):
    mirror.archive += b"x"
    assert "Nothing was installed" in refusal(capsys) and not Path("a cache").exists()
    # A cached archive keeps the script's connection timeout out of this test.
    cached = postgrest.PinnedRelease.read(TREE / "http" / PIN.name).cached
    cached.parent.mkdir(parents=True), cached.write_bytes(mirror.archive)
    demo = provide_for_demo()
    assert demo.returncode and "SHA-256 checksum" in demo.stderr and not list(Path().glob("demo-*/*"))


def test_an_unreachable_or_unresponsive_mirror(capsys, monkeypatch):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        monkeypatch.setenv("FEDERATED_POSTGREST_MIRROR", f"http://127.0.0.1:{server.getsockname()[1]}")
        monkeypatch.setattr(http, "find", lambda name: None)
        error = refusal(capsys)
        assert "Connection refused" in error and "curl -fL" in error and "apt-get install nginx" in error
        assert provide_for_demo().stdout.endswith(f"/{STANDIN}\n")
        assert (exposed := provide_for_demo("0.0.0.0")).returncode and "curl -fL" in exposed.stderr
        server.listen()
        monkeypatch.setattr(postgrest, "CONNECT_SECONDS", 0.1)
        assert "no answer within 0.1 seconds" in refusal(capsys)


class Server:
    """Runs fed serve in a process of its own."""

    def __init__(self, terminals: Terminals, port: int, options: str = "") -> None:
        self.process = terminals.start(f"{sys.executable} serve.py trial --port {port} {options}", ".", "Ctrl-C")
        self.output, self.https = Path("log").read_text(), f"https://127.0.0.1:{port + 1}"
        link = Path("trial/dashboard-link")
        self.url, _, self.token = (link.read_text().strip() if link.exists() else "").partition("/training/#token=")

    def get(self, path: str = "/api/v1/federated/sessions", *, token: str = "", **headers: str) -> int:
        """Return the status of a request, and save its body in the file "body"."""
        headers["Authorization"] = f"Bearer {token or self.token}"
        options = " ".join(f"-H '{name}: {value}'" for name, value in headers.items())
        return int(run(f"curl -sS --cacert trial/tls/ca.pem -o body -w '%{{http_code}}' {options} '{self.url}{path}'"))

    def valid_tokens(self) -> int:
        assert self.get("/tokens?revoked_at=is.null") == 200
        return len(json.loads(Path("body").read_text()))

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait() == 0, Path("log").read_text()


@pytest.fixture
def serve():
    with Terminals() as terminals:
        yield partial(Server, terminals, free_port())


def is_closed(url: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(url.rpartition(":")[2]))) != 0


def test_tokens_and_logins_across_restarts(serve, mirror):
    (server := serve()).stop()
    assert "To get them, add --dashboard" in server.output and not mirror.requests

    (stopped := serve("--dashboard")).stop()
    assert stopped.token not in stopped.output and not Path("trial/dashboard-link").exists()
    assert not Path("trial/temporary-token").exists()
    killed = serve("--dashboard")
    assert killed.get(token=stopped.token) == 401 and killed.valid_tokens() == 1
    run(f"fed login {killed.https} --ca-file trial/tls/ca.pem --token-file trial/temporary-token")
    killed.process.kill()
    until(lambda: is_closed(killed.url) and is_closed(killed.https) and not Path("trial/data/postmaster.pid").exists())

    # The cached PostgREST serves HTTPS without the option, and a login with a revoked token is replaced.
    first = serve()
    assert first.url == first.https and first.get(token=killed.token) == 401
    run(f"fed session list --url {first.https}")
    run(f"fed login {first.https} --ca-file trial/tls/ca.pem --token-file trial/token")
    first.stop()
    second = serve()
    assert f"You are logged in to {second.https}." in second.output
    assert second.token == first.token and second.valid_tokens() == len(mirror.requests) == 1
    run(f"fed session list && fed session list --url {second.https}")


def test_the_advice_names_all_that_the_option_needs(serve, mirror, capsys, monkeypatch):
    Path("share/dashboard").rename("dashboard")
    (server := serve()).stop()
    assert "To get them, add" not in server.output and "make dashboard && " in server.output
    with monkeypatch.context() as patch:
        patch.setattr(http, "find", lambda name: None)
        patch.setattr(os, "geteuid", lambda: 1000)
        advice = http.dashboard_advice(Path())
    assert "sudo apt-get install nginx" in advice
    assert advice.endswith("Node.js 26 or later:\n  make dashboard && sudo make install")
    shutil.rmtree("trial")
    assert "lacks the dashboard. Build the dashboard in a checkout" in refusal(capsys)
    # PostgREST has now been downloaded. If the API is still not served, the option cannot help.
    Path("dashboard").rename("share/dashboard")
    assert http.dashboard_advice(Path()) == ""


def test_the_plain_listener(serve):
    server = serve("--dashboard")
    port = server.url.removeprefix("http://127.0.0.1:")
    assert Path("trial/dashboard-link").stat().st_mode & 0o777 == 0o600
    for host in (f"127.0.0.1:{port}", f"localhost:{port}"):
        assert server.get("/training/", Host=host) == server.get(Host=host, Origin=f"http://{host}") == 200
    for host in (f"other.invalid:{port}", f"localhost.invalid:{port}", "127.0.0.1", "127.0.0.1:1"):
        assert server.get("/training/", Host=host) == server.get(Host=host) == 403, host
    for origin in ("null", "http://other.invalid", "http://127.0.0.1:1", f"{server.url}.invalid"):
        assert server.get(Origin=origin) == 403, origin

    # The login covers both addresses, but neither another address nor a command with a token of its own.
    for url in (server.url, f"{server.https}/"):
        run(f"fed session list --url {url}")
    save_file({"w": np.zeros(2, np.float32)}, "base")
    run(f"fed model import w base --create --url {server.https}")
    assert '"w" has no recipe' in run(f"! fed workload invite w north --url {server.https} 2>&1")
    Path("token").touch(0o600), Path("token").write_text(server.token[:-43] + "A" * 43)
    run(f"! fed session list --url {server.url} --token-file token && ! fed session list --url {server.url}/other")

    os.kill(int(pid := Path("pid").read_text()), signal.SIGKILL)
    until(lambda: Path("pid").read_text() != pid and server.get() == 200, lambda: server.process.poll() is None)
    assert "postgrest has exited and is restarted" in Path("log").read_text()
    server.stop()
    assert is_closed(server.url) and not Path("/proc", Path("pid").read_text().strip()).exists()


def test_an_nginx_without_slice(serve):
    nginx = http.find("nginx")
    Path("bin/nginx").write_text(f"""#!/bin/sh
        if [ "$1" = -V ]; then {nginx} -V 2>&1 | sed s/--with-http_slice_module// >&2; exit; fi
        if {nginx} -T "$@" | grep -E '^\\s*slice |^[^#]*[$]slice_range|/etc/nginx/mime.types;'; then exit 1; fi
        exec {nginx} "$@"
    """)
    Path("bin/nginx").chmod(0o755)
    server, weights = serve("--dashboard"), np.arange(1_300_000, dtype=np.float32)
    save_file({"w": weights}, "base")
    run("fed model import large base --create")
    options = f"--url {server.https} --ca-file trial/tls/ca.pem --token-file trial/temporary-token"
    run(f"fed model export large copy {options}")
    assert server.get("/rpc/export_model?workload_id=1&version=1") == 200
    assert all(np.array_equal(load_file(name)["w"], weights) for name in ("copy", "body"))
