"""Ordinary mishaps at a site: each is noticed, and the message names a way out that works."""

from __future__ import annotations

import errno
import fcntl
import http.server
import json
import shutil
import signal
import ssl
import threading
import urllib.request
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from forked import Forked
from sites import snapshot
from support.coordinator import free_port, token
from support.site import COLUMNS, FED, Clinic, clinic, joined, patients  # noqa: F401 - fixtures
from support.waiting import until

import federated
from federated import _commands as commands
from federated._local.fed_serve.trial import TrialCoordinator, make_certificates
from federated._site import keys, runner
from federated._site.model.follow import Follower
from federated._site.site import open_site
from federated._site.status import State

# ruff: noqa: F811


def test_check_fails_when_somebody_must_act(joined: Clinic, tmp_path: Path) -> None:
    check, name = ["status", "--check"], joined.name
    # The process was killed while it trained.
    joined.site.update_status(state=State.TRAINING)
    (document,) = json.loads(joined.fed("status", "--json"))
    assert (document["state"], document["running"]) == ("joined", False)
    assert "training" not in " ".join(document["messages"])
    assert f"is stopped; start it with fed join --resume {name}" in joined.fed(*check, status=1)
    with joined.home.lock():
        assert json.loads(joined.fed("status", "--json"))[0]["state"] == "training"
        assert joined.fed(*check) == f"{name}: OK\n"

        joined.redefine(dose={"unit": "g"})
        assert "needs new consent" in json.loads(joined.fed(*check, "--json", status=1))[0]["alerts"][0]
        joined.redefine()

        joined.sql("SELECT federated_suspend_island(%s, 'audit')", name)
        assert "audit" in (said := joined.fed(*check, status=1)) and "No session" not in joined.fed("status"), said
        joined.sql("SELECT federated_reinstate_island(%s)", name)

        joined.file.rename(tmp_path / "moved.csv")
        assert "cannot be read" in joined.fed(*check, status=1)
        (tmp_path / "moved.csv").rename(joined.file)
        assert "OK" in joined.fed(*check)

        joined.api.stop()
        assert f"run fed join --resume {name} --address" in joined.fed(*check, status=1)
    joined.fed("leave", name)
    joined.api.start()
    before = snapshot(joined.home.path)
    assert f"Run fed leave {name}@{name}" in joined.fed(*check, status=1) and snapshot(joined.home.path) == before
    joined.fed("leave", f"{name}@{name}")
    assert "OK" in joined.fed(*check)
    shutil.rmtree(joined.home.path)
    assert "No Island has joined" in joined.fed(*check, status=1)


def no_locks(*_: object) -> None:
    raise OSError(errno.ENOLCK, "No locks available")


def test_an_unusable_home_does_not_use_up_the_code(clinic: Clinic, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(runner, "run", lambda data: None)
    join = ["join", *clinic.invitation(), "--yes"]
    # Not even root can write to /proc.
    for home, flock, message in (
        ("/proc/share", fcntl.flock, '"/proc" cannot be written'),
        (tmp_path, no_locks, "cannot be locked: No locks available"),
        (tmp_path, lambda *_: None, "cannot be locked: the file system ignores locks"),
    ):
        with monkeypatch.context() as patch:
            patch.setenv("XDG_DATA_HOME", str(home))
            patch.setattr(fcntl, "flock", flock)
            said = clinic.fed(*join, status=1)
        assert message in said and "Set XDG_DATA_HOME" in said and not (tmp_path / "federated").exists()
    clinic.fed(*join)


def test_a_lost_folder_gets_a_new_key(joined: Clinic) -> None:
    def start() -> str:
        keys.enroll_key(joined.site)
        workload = joined.creator._coordinator.workload_id(joined.name)
        joined.site.connection.open().call("accept_workload", workload_id=workload, num_samples=9)
        return joined.fed("keys", joined.name).splitlines()[1]

    before = start()
    shutil.rmtree(joined.home.path)
    joined.fed("join", *joined.invitation(), "--require", "secure-aggregation", "--yes")
    assert start() != before

    # Without a new invitation, the coordinator keeps its key.
    joined.home.identity.unlink()
    keys.enroll_key(joined.site)
    for command in (["keys", joined.name], ["status", "--check"]):
        assert "join with a new invitation, which replaces that key" in joined.fed(*command, status=1)
    joined.fed("join", *joined.invitation(), "--yes")
    assert start() != before


@contextmanager
def https_front(certificates: Path, backend: str | None):
    """Relay HTTPS to a coordinator, or else make up a proof. Provide the URL, and all requests that arrive."""
    received: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            received.append(f"{self.path} {self.headers} {body!r}")
            answer = json.dumps({"url": url, "ca": (certificates / "ca.pem").read_text(), "mac": "00" * 32}).encode()
            if backend:
                request = urllib.request.Request(backend + self.path, body or None, dict(self.headers))
                answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(answer)

        do_GET = do_POST

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket, url = (
            context.wrap_socket(server.socket, server_side=True),
            f"https://127.0.0.1:{server.server_port}",
        )
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield url, received
        finally:
            server.shutdown()


def test_a_new_address_is_verified_before_the_token_is_sent(joined: Clinic, tmp_path: Path) -> None:
    move, old = ["join", "--resume", joined.name, "--address"], joined.api.url
    secret = joined.home.token.read_text().strip().rpartition(".")[2]
    make_certificates(tls := tmp_path / "tls", "127.0.0.1", tmp_path)
    with joined.cluster.connect() as admin, https_front(tls, old) as (new, received), ExitStack() as stack:
        assert "set federated.public_url" in joined.fed(*move, new, status=1)
        joined.api.stop()
        assert "--address NEW_ADDRESS" in joined.fed("join", "--resume", joined.name)
        for name, value in {"url": new, "ca": (tls / "ca.pem").read_text()}.items():
            stack.callback(admin.execute, f"ALTER ROLE federated_authenticator RESET federated.public_{name}")
            admin.execute(f"ALTER ROLE federated_authenticator SET federated.public_{name} = '{value}'")
        joined.api.start()
        # Both impostors have a certificate that the coordinator's CA has signed.
        for backend, message in ((None, "cannot prove that it is"), (old, f"gives its address as {new}")):
            with https_front(tls, backend) as (url, overheard):
                assert message in joined.fed(*move, url, status=1)
            assert len(overheard) == 1 and secret not in overheard[0] + received[0]
        assert f"--address {new}" in joined.fed("join", new, *joined.invitation()[1:], "--yes", status=1)
        before = snapshot(joined.home.path)
        assert "is the one that" in joined.fed(*move, new, "--dry-run") and snapshot(joined.home.path) == before
        assert "started" in joined.fed(*move, f"{new.removeprefix('https://')}/get/")
        assert joined.site.settings.url == new and joined.events("moved")[0]["before"] == old
        assert "It has not been in a session yet" in joined.fed("status") and secret in received[-1]


def test_an_untrained_version_replaces_a_model_only_by_a_rollback(joined: Clinic, monkeypatch) -> None:
    admin = federated.connect(url=joined.api.url, token=token(joined.cluster, "root", "admin"))
    (workload,) = admin._coordinator.rows("workloads", name=joined.name)
    (first,) = admin._coordinator.rows("versions", workload_id=workload["id"])
    joined.home.models.mkdir()
    follower, installed, rows = Follower(joined.site), [], admin._coordinator.rows
    monkeypatch.setattr(follower, "install", lambda _, version, training: installed.append(version["version"]))

    def follow(version: int, known: list[dict]) -> None:
        model = {"version": version, "digest": "trained", "training": joined.training, "folder": "m", "use": "ask it"}
        (joined.home.models / "newest.json").write_text(json.dumps(model))
        monkeypatch.setattr(
            admin._coordinator, "rows", lambda view, **key: known if key["version"] == 7 else rows(view, **key)
        )
        follower.follow(admin._coordinator, workload)

    # The coordinator was set up again: it lacks the site's version, or has another model under its number.
    for version, known in ((7, []), (7, [{**first, "version": 7, "parent_id": 1}]), (1, [])):
        follow(version, known)
        assert not installed and "the coordinator no longer has it" in joined.site.status.outdated
    follow(7, [{**first, "version": 7, "digest": "trained", "parent_id": 1}])
    assert installed == [1] and joined.site.status.outdated is None


class Trial:
    """fed serve with the workloads "ill" and "ill again", and a machine whose commands run in this process."""

    def __init__(self, stack: ExitStack, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.stack, self.folder, self.capsys = stack, folder, capsys
        self.file = patients(folder / "patients.csv", 60)
        self.server = self.serve("trial")
        for workload in ("ill", "ill again"):
            self.creator.create(workload, "table", columns=COLUMNS, target="ill", hidden=0)

    def serve(self, name: str, listen: str = "127.0.0.1") -> TrialCoordinator:
        server = TrialCoordinator(self.folder / name, listen, free_port(), listen)
        self.stack.callback(server.close)
        return server

    @property
    def creator(self) -> federated.Server:
        return federated.connect(self.server.user_dsn())

    fed = Clinic.fed

    def invitation(self, workload: str) -> list[str]:
        (self.folder / "code").write_text(self.creator.invite(workload, "north"))
        return ["join", self.server.address, str(self.file), "--code-file", str(self.folder / "code"), "--yes"]

    def start(self, *arguments: str) -> Forked:
        site = Forked(FED, *arguments, "--compare", "no", log=self.folder / f"log-{len([*self.folder.glob('log-*')])}")
        self.stack.callback(site.wait)
        self.stack.callback(site.terminate)
        until(lambda: "is ready" in site.log.read_text(), lambda: site.poll() is None, site.log.read_text)
        return site

    def train(self, workload: str, site: Forked) -> None:
        run = self.creator.start(workload, 1, min_participants=1, heartbeat_timeout=600, make_current="always")
        done = f"uses version {run.wait(show=False).document['result_version']} now"
        until(lambda: done in site.log.read_text(), lambda: site.poll() is None, site.log.read_text)


@pytest.fixture
def trial(common_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, str(common_path))
    with ExitStack() as stack:
        yield Trial(stack, common_path, capsys)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_two_workloads_under_one_name_and_a_new_address(trial: Trial) -> None:
    first = trial.start(*trial.invitation("ill"))
    second = trial.start(*trial.invitation("ill again"))
    name = json.loads(trial.fed("status", "north", "--json"))[1]["name"]
    assert name.startswith("north@ill-again-") and f"commands name this one {name}" in second.log.read_text()
    sites = [open_site("north@ill"), open_site(name)]
    for file in ("public_key", "login"):
        assert len({getattr(site.folder, file).read_text() for site in sites}) == 1
    assert trial.fed("status", "--check") == f"north: OK\n{name}: OK\n"
    assert [len(trial.creator.sites(site.settings.workload)) for site in sites] == [1, 1]
    trial.train("ill again", second)

    # A new invitation to one workload replaces the login of both.
    second.terminate(), second.wait()
    again = trial.invitation("ill again")
    assert "replaces the login that north is using" in trial.fed(*again, status=1)
    trial.fed("leave", name)
    trial.train("ill", first)
    first.send_signal(signal.SIGKILL), first.wait()
    before = sites[0].folder.login.read_text()
    second = trial.start(*again)
    assert sites[0].folder.login.read_text() == sites[1].folder.login.read_text() != before
    second.terminate(), second.wait()

    # Another coordinator takes the old address, and ours comes back at a new one.
    trial.server.close()
    other, trial.server = trial.serve("other"), trial.serve("trial", "127.0.0.2")
    assert "cannot prove" in trial.fed("join", "--resume", "north", "--address", other.address, status=1)
    first = trial.start("join", "--resume", "north", "--address", trial.server.address)
    trial.train("ill", first)
    first.terminate(), first.wait()
    assert trial.fed("leave", "north").count("has left") == 2
    assert commands.run(["leave", "north@other"]) == 1
