"""fed serve, and sites that join it over the database protocol."""

from __future__ import annotations

import hashlib
import json
import os
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest
from conftest import package_programs
from support.coordinator import POSTGREST, TREE, free_port, own_home, sql  # noqa: F401 - a fixture
from support.questions import GuideReader
from support.waiting import until

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._client.connections.trial import SSL_REQUEST, LoginRefused, TrialDatabase, conninfo
from federated._client.connections.web import Web, trusting
from federated._commands import serve
from federated._commands.invite import has_installer
from federated._local.cluster import Cluster
from federated._local.fed_serve import http
from federated._local.fed_serve.trial import TrialCoordinator, make_certificates, user_name
from federated._site import enrollment, lifecycle, runner
from federated._site.invitation import code_digest, connect_as_invited, fetch_ca, fetch_invitation, locate
from federated._site.site import Site, folder_of


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    """The server's user can enter it. Any other run of pytest would close the parent of tmp_path again."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield Path(name)


@pytest.fixture
def common_path(folder: Path) -> Path:
    path = Path(tempfile.mkdtemp(dir=folder))
    path.chmod(0o755)
    return path


@pytest.fixture(scope="module")
def trial(folder: Path) -> Iterator[TrialCoordinator]:
    """With the stand-in for PostgREST on the PATH."""
    programs = shutil.copytree(TREE / "test/http", folder / "bin")
    (programs / "postgrest").symlink_to(os.environ.get("POSTGREST") or "postgrest-standin")
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        patch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
        server = TrialCoordinator(folder / "trial", "127.0.0.1", free_port(), "127.0.0.1")
        stack.callback(server.close)
        server.said = serve.serve_http(server, stack)
        patch.undo()
        for name in ("risk", "other"):
            sql(server, "SELECT federated_set_training(federated_create_workload(%s), %s)", name, '{"recipe": "table"}')
        yield server


def url_of(trial: TrialCoordinator) -> str:
    return f"postgresql://{trial.address}"


def invite(trial: TrialCoordinator, name: str) -> str:
    return federated.connect(trial.user_dsn()).invite("risk", name)


def enroll(trial: TrialCoordinator, code: str) -> Site:
    url = url_of(trial)
    invitation = enrollment.find_invitation(url, code, None)
    site = enrollment.invited_site(url, invitation, "f")
    site.settings = replace(site.settings, summary={"examples": 7}, agreed=["row_counts"])
    enrollment.redeem(site, invitation, code, None)
    lifecycle.save_consent(site)
    site.folder.invitation.unlink()
    return site


def test_a_code_works_once(trial: TrialCoordinator) -> None:
    code, url = invite(trial, "once"), url_of(trial)
    assert locate(trial.address) == url
    assert fetch_invitation(url, code.lower().replace("-", " "), None)["host_id"] == "once", "looking does not spend it"
    early = connect_as_invited(url, code)
    with pytest.raises(FederatedError, match="does not belong to this login"):
        early.invitation(invite(trial, "another"))
    with pytest.raises(FederatedError, match="permission denied"):
        early.rows("workloads")
    with pytest.raises(FederatedError, match="not a SCRAM-SHA-256 verifier"):
        early.query("SELECT federated_trial.redeem(%s, 'short', '{}')", code)
    home = enroll(trial, code)
    assert home.connection.open().rows("islands")[0]["capabilities"] == {"data": {"risk": {"examples": 7}}}
    with pytest.raises(FederatedError, match="no such invitation"):
        early.redeem(code, "p" * 64, {})
    for spent in (code, "AAAA-BBBB-CCCC-DDDD"):
        with pytest.raises(FederatedError, match=f"no such invitation at {trial.address}"):
            fetch_invitation(url, spent, None)
    trial.tidy()
    assert sql(trial, "SELECT to_regrole(quote_ident(%s))", f"invited:{code_digest('place', code).hex()[:32]}") is None

    password = json.loads(home.folder.login.read_text())["password"]
    assert home.folder.login.stat().st_mode & 0o777 == trial.log.stat().st_mode & 0o777 == 0o600
    shown = trial.log.read_text() + json.dumps(
        [home.folder.settings.read_text(), home.journal.events(), home.connection.island("once").arguments("risk", 1)]
    )
    assert not [secret for secret in (code, code_digest("password", code).hex(), password) if secret in shown]

    # A new invitation replaces the password, and a removed Island loses its login.
    before = json.loads(home.folder.login.read_text())
    enroll(trial, invite(trial, "once")).connection.open()
    with pytest.raises(LoginRefused):
        TrialDatabase(url, **before)
    sql(trial, "SELECT federated_remove_island('once')")
    trial.tidy()
    with pytest.raises(LoginRefused, match="Ask for a new invitation"):
        home.connection.open()


@pytest.mark.parametrize("is_old_client", [False, True])
def test_a_replaced_login_loses_its_connections(trial, is_old_client):
    name = f"lost-{is_old_client}"
    lost, bystander = (enroll(trial, invite(trial, one)).connection for one in (name, f"{name}-not"))
    old, kept = [lost.open()], bystander.open()
    invited = connect_as_invited(url_of(trial), code := invite(trial, name))
    role = invited.invitation(code)["role"]

    def reconnect_before_the_commit(query, *parameters):
        with invited.connection.transaction():
            invited.connection.execute(query, parameters)
            old.append(lost.open())
        if is_old_client:
            invited.connection.close()
            trial.tidy()

    invited.query = reconnect_before_the_commit
    invited.redeem(code, "n" * 64, {})
    for one in old:
        with pytest.raises(psycopg.OperationalError):
            one.connection.execute("SELECT pg_sleep(30)")
    new = TrialDatabase(url_of(trial), role, "n" * 64)
    trial.tidy()
    assert [one.connection.execute("SELECT").rowcount for one in (new, kept)] == [1, 1]
    with pytest.raises(LoginRefused), runner.tolerating_outage():
        lost.open()


@pytest.mark.filterwarnings("ignore:Island .mixed. has already joined")
def test_a_password_and_a_token_replace_each_other(trial):
    if not http.find("nginx"):
        pytest.skip("there is no nginx")
    by_password = enroll(trial, invite(trial, "mixed")).connection.open()
    by_password.query("SELECT federated_accept_workload('risk')")
    code, ca = invite(trial, "mixed"), trial.tls / "ca.pem"
    invited = Web(trial.url, fetch_invitation(trial.url, code, ca.read_text())["invite"], ca)
    by_token = Web(trial.url, invited.request("rpc/enroll", {})["token"], ca)
    by_token.request("rpc/heartbeat", {})
    with pytest.raises(FederatedError, match="Another machine has redeemed"):
        by_password.query("SELECT federated_next_task()")

    enroll(trial, invite(trial, "mixed")).connection.open().query("SELECT federated_next_task()")
    with pytest.raises(FederatedError, match="Another machine has redeemed"):
        by_token.request("rpc/heartbeat", {})


def test_replaced_and_revoked_codes(trial: TrialCoordinator) -> None:
    replaced, url = invite(trial, "astray"), url_of(trial)
    early = connect_as_invited(url, replaced)
    revoked = invite(trial, "astray")
    with pytest.raises(FederatedError, match="was replaced or revoked"):
        early.redeem(replaced, "p" * 64, {})
    assert fetch_invitation(url, revoked, None)["host_id"] == "astray"
    federated.connect(trial.user_dsn()).revoke_invitation("risk", "astray")
    with pytest.raises(FederatedError, match="replaced or revoked"):
        fetch_invitation(url, revoked, None)


def test_a_site_reads_only_its_workloads(trial: TrialCoordinator) -> None:
    def redeem(workload_id: int) -> str:
        code = sql(trial, "SELECT federated_trial.create_invitation(%s, 'reader', 1) ->> 'code'", workload_id)
        login = connect_as_invited(url_of(trial), code)
        role: str = login.invitation(code)["role"]
        login.redeem(code, "p" * 64, {})
        return role

    def readable(member: str | None = None) -> list[int]:
        with group.acting_as(member):
            return sorted(row["id"] for row in group.rows("workloads"))

    group = TrialDatabase(url_of(trial), redeem(2), "p" * 64)
    group.call("add_member", host_id="reader.1")
    assert readable() == readable("reader.1") == [2]
    # As for a login that version 0.4.0 created.
    sql(trial, "UPDATE federated_trial.admissions SET own_workloads_only = DEFAULT RETURNING 1")
    assert readable() == [1, 2]
    redeem(2)
    assert readable() == [2]
    redeem(1)
    assert readable() == readable("reader.1") == [1, 2]


def test_invited_logins_read_only_their_base(trial):
    files = {"w": hashlib.sha256(b"abc").hexdigest()}
    training = json.dumps({"recipe": "chat", "base": {"name": "tiny", "files": files}})
    workload = sql(trial, "SELECT federated_create_workload('pretrained')")
    sql(trial, "SELECT federated_set_training(%s, %s)", workload, training)
    file = sql(trial, "SELECT federated_begin_base(%s, %s)", workload, '{"w": 3}')["files"][0]["id"]
    sql(trial, "SELECT federated_put_base_slice(%s, 0, sha256('abc'), 'abc')", file)
    sql(trial, "SELECT federated_commit_base(%s)", workload)

    def read(login):
        queries = ["federated_base('pretrained') ->> 'status'", f"federated_base_slice({file}, 0)"]
        try:
            return [login.connection.execute(f"SELECT federated_trial.{one} AS v").fetchone()["v"] for one in queries]
        except psycopg.Error as error:
            return error.sqlstate

    code = sql(trial, "SELECT federated_trial.invite(%s, 'downloader')", workload)
    invited = connect_as_invited(url_of(trial), code)
    assert read(invited) == ["stored", b"abc"]
    assert read(connect_as_invited(url_of(trial), invite(trial, "outsider"))) == "42501"
    role = invited.invitation(code)["role"]
    invited.redeem(code, "p" * 64, {})
    site = TrialDatabase(url_of(trial), role, "p" * 64)
    assert (read(invited), read(site)) == ("42501", ["stored", b"abc"])
    sql(trial, "SELECT federated_suspend_island('downloader', 'a test')")
    assert read(site) == "42501"
    sql(trial, "SELECT federated_delete_workload(%s)", workload)


def test_a_new_code_replaces_a_lost_key_once(trial: TrialCoordinator) -> None:
    for key in (b"a" * 32, b"b" * 32):
        site = enroll(trial, invite(trial, "forgetful")).connection.open()
        site.call("enroll_identity", host_id="forgetful", identity_pk=key)
        with pytest.raises(FederatedError, match=r"already has a different identity key.*new invitation code"):
            site.call("enroll_identity", host_id="forgetful", identity_pk=b"c" * 32)


def test_an_invitation_installs_the_wheel(trial: TrialCoordinator, capsys: pytest.CaptureFixture[str]) -> None:
    assert commands.run(["workload", "invite", "risk", "newcomer", "--dsn", trial.user_dsn()]) == 0
    message = capsys.readouterr().err
    install = manual(".whl", "reference/installation.md")
    assert f"\n{install}\n" in message and f"\nfed join {trial.address} data.csv\n" in message
    assert not has_installer(trial.url), "nor has its web server an installer"


def test_without_https_a_code_needs_a_login(trial: TrialCoordinator) -> None:
    assert sql(trial, "SELECT federated_invite_site(1, 'by-https')")
    with trial.connect() as admin:
        admin.execute("SET federated.public_url = ''")
        admin.execute("SELECT federated_trial.invite(1, 'by-login')")
        with pytest.raises(psycopg.Error, match="cannot invite a site without a database login"):
            admin.execute("SELECT federated_invite_site(1, 'stranded')")


def test_each_workload_adds_connections(trial: TrialCoordinator) -> None:
    for workload, limit in ((1, 8), (1, 8), (2, 16)):
        code = sql(trial, "SELECT federated_trial.invite(%s, 'busy')", workload)
        login = connect_as_invited(url_of(trial), code)
        role = login.invitation(code)["role"]
        login.redeem(code, "p" * 64, {})
        assert sql(trial, "SELECT rolconnlimit FROM pg_roles WHERE rolname = %s", role) == limit


def test_a_site_waits_at_its_connection_limit(trial: TrialCoordinator, monkeypatch: pytest.MonkeyPatch) -> None:
    site = enroll(trial, invite(trial, "crowded"))
    role = json.loads(site.folder.login.read_text())["role"]
    sql(trial, f'ALTER ROLE "{role}" CONNECTION LIMIT 0')
    monkeypatch.setattr("federated._client.connections.retry.time", clock := SimpleNamespace(sleep=lambda _: None))
    clock.monotonic = count().__next__
    with pytest.raises(FederatedError, match=r"too many connections .* other fed commands have finished"):
        site.connection.open()
    clock.sleep = lambda _: sql(trial, f'ALTER ROLE "{role}" CONNECTION LIMIT 8')
    assert site.connection.open().rows("islands")[0]["host_id"] == "crowded"


def test_a_code_expires(trial: TrialCoordinator) -> None:
    code = sql(trial, "SELECT federated_trial.invite(1, 'late', '1 second')")
    until(lambda: sql(trial, "SELECT bool_and(rolvaliduntil < now()) FROM pg_roles WHERE rolvaliduntil < now() + '1h'"))
    with pytest.raises(FederatedError, match="no such invitation at"):
        fetch_invitation(url_of(trial), code, None)


def test_a_lost_answer_does_not_cost_the_invitation(trial: TrialCoordinator, monkeypatch: pytest.MonkeyPatch) -> None:
    code, redeem = invite(trial, "lost"), TrialDatabase.redeem

    def interrupted(*arguments: Any) -> None:
        redeem(*arguments)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(TrialDatabase, "redeem", interrupted)
        enroll(trial, code)
    assert enroll(trial, code).connection.open().rows("islands")[0]["host_id"] == "lost"


def test_a_site_has_only_its_own_privileges(trial: TrialCoordinator, monkeypatch: pytest.MonkeyPatch) -> None:
    home = enroll(trial, invite(trial, "limited"))
    with monkeypatch.context() as patch:
        # They are for the site's own database.
        for name, value in {"PGPASSWORD": "own", "PGOPTIONS": "-c role=own", "PGSSLMODE": "verify-full"}.items():
            patch.setenv(name, value)
        site = home.connection.open()
        assert "risk" in site.fed("workload", "list") and "PGOPTIONS" not in home.connection.island("limited").env
    site.call("accept_workload", workload_id=1)
    with pytest.raises(FederatedError, match='not invited to workload "other"'):
        site.call("accept_workload", workload_id=2)
    for statement in (
        "SELECT federated_trial.invite(1, 'friend')",
        "SELECT federated_create_workload('own')",
        "SELECT FROM pg_authid",
        "SET ROLE postgres",
        "CREATE TEMP TABLE t ()",
        "CREATE TABLE public.t ()",
        "SELECT lo_create(0)",
        "SET temp_file_limit = -1",
        "ALTER ROLE session_user CONNECTION LIMIT 100",
    ):
        with pytest.raises(FederatedError, match="permission denied"):
            site.query(statement)
    assert site.query("SHOW statement_timeout") == [{"statement_timeout": "1min"}]
    # A site can lift its timeouts, but fed serve ends the transaction.
    backend = site.connection.info.backend_pid
    site.connection.execute("SET idle_in_transaction_session_timeout = 0; BEGIN; SELECT 1")
    sql(trial, "SELECT federated_trial.tidy('0 seconds')")
    until(lambda: sql(trial, "SELECT count(*) = 0 FROM pg_stat_activity WHERE pid = %s", backend))
    home = enroll(trial, invite(trial, "many"))
    held = [home.connection.open() for _ in range(8)]
    with pytest.raises(FederatedError, match="too many connections"):
        home.connection.open()
    del held


def test_only_sites_log_in_over_the_network(trial: TrialCoordinator) -> None:
    login = json.loads(enroll(trial, invite(trial, "plain")).folder.login.read_text())
    sql(trial, "ALTER ROLE postgres PASSWORD 'known'")
    refused = [{"user": name, "password": "known"} for name in ("postgres", trial.user, "federated_authenticator")]
    for change in (*refused, {"dbname": "postgres"}, {"sslmode": "disable", "channel_binding": "disable"}):
        with pytest.raises(psycopg.OperationalError, match=r"no pg_hba\.conf entry"):
            psycopg.connect(conninfo(url_of(trial), **login), **change)


def relay(listener: socket.socket, certificates: Path, port: int) -> None:
    """A proxy that intercepts TLS, for one connection."""
    own, upstream = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context()
    own.load_cert_chain(certificates / "cert.pem", certificates / "key.pem")
    upstream.check_hostname, upstream.verify_mode = False, ssl.CERT_NONE
    with listener.accept()[0] as client, socket.create_connection(("127.0.0.1", port)) as server:
        client.recv(8), server.sendall(SSL_REQUEST), client.sendall(server.recv(1))
        with own.wrap_socket(client, server_side=True) as near, upstream.wrap_socket(server) as far, suppress(OSError):
            while data := near.recv(65536):
                far.sendall(data), near.sendall(far.recv(65536))


def test_the_code_proves_the_server(trial: TrialCoordinator, tmp_path: Path) -> None:
    code = invite(trial, "careful")
    make_certificates(tmp_path / "tls", "127.0.0.1", trial.programs)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=relay, args=(listener, tmp_path / "tls", trial.port), daemon=True).start()
        with pytest.raises(FederatedError, match="channel binding"):
            fetch_invitation(f"postgresql://127.0.0.1:{listener.getsockname()[1]}", code, None)
    # A server that does not know the code cannot skip the proof, or ask for the password itself.
    hba = trial.directory / "pg_hba.conf"
    before = hba.read_text()
    for method in ("trust", "password", "scram-sha-256"):
        loaded = sql(trial, "SELECT pg_conf_load_time()")
        hba.write_text(before.replace("scram-sha-256", method))
        sql(trial, "SELECT pg_reload_conf()")
        until(lambda: sql(trial, "SELECT pg_conf_load_time()") > loaded)  # noqa: B023
        if method != "scram-sha-256":
            with pytest.raises(FederatedError, match="channel binding required"):
                fetch_invitation(url_of(trial), code, None)
    assert fetch_invitation(url_of(trial), code, None)["host_id"] == "careful"


def test_the_api_and_the_dashboard(trial: TrialCoordinator) -> None:
    if not http.find("nginx"):
        pytest.skip("there is no nginx")
    has_dashboard, link = (http.shared(trial.programs) / "dashboard").is_dir(), trial.directory / "dashboard-link"
    if has_dashboard:
        token = link.read_text().partition("#token=")[2].strip()
        assert link.stat().st_mode & 0o777 == 0o600
    else:
        token = sql(trial, "SELECT federated_issue_token('lead', 'admin')")
    assert trial.url in trial.said and token not in trial.said
    assert ("built without the dashboard" in trial.said) != has_dashboard
    assert locate(trial.url.removeprefix("https://")) == trial.url
    api = federated.connect(url=trial.url, token=token, ca_file=trial.tls / "ca.pem")
    assert api.runs() == []
    # The same code works over HTTPS, where it brings the CA.
    code = invite(trial, "web")
    assert fetch_invitation(trial.url, code, fetch_ca(trial.url, code))["host_id"] == "web"
    page = ["curl", "-si", "--noproxy", "*", "--cacert", trial.tls / "ca.pem", f"{trial.url}/training/"]
    answer = subprocess.run(page, capture_output=True, text=True).stdout.lower()
    assert "content-security-policy" in answer and "strict-transport-security" not in answer
    assert ("<!doctype html>" in answer) == has_dashboard


def test_cas_are_reused_until_their_file_changes(trial: TrialCoordinator, tmp_path: Path) -> None:
    if not http.find("nginx"):
        pytest.skip("there is no nginx")
    token, file = sql(trial, "SELECT federated_issue_token('auditor', 'admin')"), tmp_path / "ca.pem"
    make_certificates(tmp_path, "127.0.0.1", trial.programs)
    other_ca = file.read_text()
    file.write_text(other_ca + (trial.tls / "ca.pem").read_text())
    assert Web(trial.url, token, file).has_answered
    assert trusting(file) is trusting(file)
    file.write_text(other_ca)
    assert Web(trial.url, token, file, insecure=True).has_answered
    with pytest.raises(FederatedError, match="certificate verify failed"):
        Web(trial.url, token, file)


def test_a_mistyped_code_is_suspected_before_the_certificate(trial, tmp_path, capsys):
    if not trial.url:
        pytest.skip(trial.no_http)
    (code := tmp_path / "code").write_text("ABCD-EFGH-JKMN-PQRS-TVWX")
    (data := tmp_path / "rows.csv").write_text("age,ill\n50,yes\n")
    assert commands.run(["join", trial.url, str(data), "--code-file", str(code), "--dry-run"]) == 1
    assert capsys.readouterr().err.startswith("fed: the code may be mistyped")


def test_what_fed_serve_refuses(
    trial: TrialCoordinator, common_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refusal(*arguments: object) -> str:
        try:
            assert commands.run(["serve", *map(str, arguments)]) == 1
        except SystemExit as end:
            assert end.code == 2
        return capsys.readouterr().err

    monkeypatch.chdir(common_path)
    certificate = (trial.tls / "cert.pem").read_text()
    assert "is in use by another fed serve" in refusal(trial.directory, "--port", trial.port)
    assert "is in use by another fed serve" in refusal(trial.directory, "--dump", "trial.sql")
    assert (trial.tls / "cert.pem").read_text() == certificate
    assert f"listen on {trial.address}: another program uses this port" in refusal("new", "--port", trial.port)
    assert "is not empty" in refusal(".")
    assert "was not created by fed serve" in refusal("new", "--dump", "trial.sql")
    for option, value in (("--port", "0"), ("--port", "http"), ("--listen", "all"), ("--host", "a:1")):
        assert f"fed: {option} must be " in refusal("new", option, value)
    Path("old/data").mkdir(parents=True)
    Path("old/data/PG_VERSION").write_text("14\n")
    assert 'needs PostgreSQL 14 with the "federated" extension, but the server in ' in refusal("old")
    monkeypatch.setattr(TrialCoordinator, "version", "9.0.0")
    assert "of the extension, not 9.0.0" in refusal("new")


def test_a_folder_of_a_newer_version(common_path: Path) -> None:
    newer = Cluster(common_path / "trial", fsync="off")
    sql(newer, "UPDATE pg_extension SET extversion = '9.0.0' WHERE extname = 'federated'")
    newer.close()
    with pytest.raises(FederatedError, match=r'"9\.0\.0".*If a newer version of federated has used this folder'):
        TrialCoordinator(common_path / "trial", "127.0.0.1", free_port(), "127.0.0.1")


def test_another_login_stays(trial: TrialCoordinator, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "config/federated/login/login.json"
    assert "You are logged in" in serve.log_in(trial) and "You are logged in" in serve.log_in(trial)
    (tmp_path / ".s.PGSQL.1").touch()
    for other in ({"url": "https://fed.example.org"}, {"dsn": f"host={tmp_path} port=1"}):
        file.write_text(json.dumps(other))
        assert "You are still logged in to another" in serve.log_in(trial) and json.loads(file.read_text()) == other
    (tmp_path / ".s.PGSQL.1").unlink()
    monkeypatch.setenv("PGHOST", str(tmp_path))
    assert "variables take precedence" in serve.log_in(trial) and trial.user in file.read_text()


@pytest.mark.parametrize("command", [["session", "list"], ["workload", "invite", "mortality", "north"]])
def test_a_stopped_trial_is_named_as_the_cause(command, tmp_path):
    dsn, login = f"host={tmp_path} port=1", tmp_path / "config/federated/login/login.json"
    login.parent.mkdir(parents=True, exist_ok=True)
    login.write_text(json.dumps({"dsn": dsn}))
    fed = Path(package_programs(tmp_path / "bin"), "fed")
    by_login, by_option = (
        subprocess.run([fed, *command, *options], capture_output=True, text=True) for options in ([], ["--dsn", dsn])
    )
    assert "that fed serve is running" in by_login.stderr and "No such file" in by_login.stderr
    assert "fed serve" not in by_option.stderr
    assert by_login.returncode == by_option.returncode != 0


def manual(text: str, page: str = "several-sites.md") -> str:
    """The manual's block of commands that has this text."""
    told = [TREE / "test/docs/commands", TREE / "docs" / page, text]
    return subprocess.run(told, capture_output=True, text=True, check=True).stdout.strip()


def patients(path: Path, seed: int) -> None:
    draw = random.Random(seed)
    rows = [(draw.randrange(20, 90), round(draw.uniform(1, 9), 1)) for _ in range(80)]
    path.parent.mkdir(exist_ok=True)
    path.write_text("age,dose,died\n" + "".join(f"{age},{dose},{int(age > 10 * dose)}\n" for age, dose in rows))


class Terminals(ExitStack):
    """Runs commands in a shell. Those that go on have a log, and are stopped at the end."""

    def run(self, command: str, **env: str) -> str:
        options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "timeout": 600}
        done = subprocess.run(["sh", "-ec", command], env={**os.environ, **env}, **options)
        assert done.returncode == 0, done.stderr
        return str(done.stdout)

    def start(self, command: str, folder: str, ready: str) -> subprocess.Popen[bytes]:
        log = Path(folder, "log")
        with log.open("w") as out:
            process = subprocess.Popen(
                ["sh", "-c", f"exec {command}"], cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=out
            )
        self.callback(process.wait), self.callback(process.terminate)
        until(lambda: ready in log.read_text() or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        return process


@pytest.mark.cold
def test_the_manual(common_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def fed(*arguments: str) -> str:
        assert commands.run(list(arguments)) == 0, capsys.readouterr().err
        return capsys.readouterr().out

    pytest.importorskip("torch")
    monkeypatch.chdir(common_path)
    monkeypatch.setenv("PATH", f"{package_programs(common_path / 'bin')}:{os.environ['PATH']}")
    for seed, path in enumerate(("sample.csv", "north/patients.csv", "south/patients.csv", "test.csv")):
        patients(Path(path), seed)
    port = free_port()
    # Tests stay on this machine.
    start = manual("--listen").replace("0.0.0.0", f"127.0.0.1 --port {port} --host localhost")
    with Terminals() as terminals, GuideReader((TREE / "docs/several-sites.md").read_text()) as reader:
        server = terminals.start(start, ".", "Ctrl-C")
        assert f"The coordinator is running at localhost:{port}," in Path("log").read_text()
        codes = re.findall(r"(?m)^(?:\w{4}-){3}\w{4}$", reader.run(manual("fed workload create")))
        Path("code").write_text(codes[0])
        looked = fed("join", f"localhost:{port}", "north/patients.csv", "--dry-run", "--code-file", "code")
        assert "the code is still valid" in looked and not folder_of("north").path.exists()
        join = manual("fed join").replace("HOST:PORT", f"localhost:{port}")
        north, south = (reader.start(join, *site) for site in zip(("north", "south"), codes, strict=True))
        for site in (north, south):
            site.wait_for("is now taking part")
        reader.assert_same_questions()
        # The data outlast a restart, and running Islands reconnect.
        server.send_signal(signal.SIGINT)
        assert server.wait() == 0
        server = terminals.start(start, ".", "Ctrl-C")
        assert "completed" in reader.run(manual("fed session start") + " --config publish=last")
        assert "Scores on 80 examples" in fed(*manual("--record").split()[1:])
        until(lambda: "version 11, the current one" in fed("status", "north"))
        assert 'The last session, "mortality", completed' in fed("status", "north")
        until(lambda: "whether joining paid" in fed("status", "north"))
        use_the_model(terminals)
        capsys.readouterr()
        assert ": 2. " in (keys := fed("keys", "north"))
        assert "now trusted" in fed("keys", "north", "--words", keys.splitlines()[1])
        with monkeypatch.context() as patch:
            # A site does not have the creator's login.
            patch.setenv("XDG_CONFIG_HOME", str(common_path / "north"))
            patch.setenv("PGHOST", str(common_path / "north"))
            assert "version 11 of mortality was exported" in fed(
                "model", "export", "mortality", "joint", "--as", "merged"
            )
        north.stop()
        assert "notified" not in fed("leave", "north")
        assert re.search("north\tno\thas not accepted", terminals.run("fed island list --workload mortality"))
        terminals.start("fed join --resume north", "north", "is now taking part")
        until(lambda: "north\tyes" in terminals.run("fed island list --workload mortality"))
        versions = terminals.run("fed model list mortality")
    Terminals().run(manual("--dump", "reference/installation.md"))
    assert Path("trial.sql").stat().st_mode & 0o777 == 0o600
    monkeypatch.setattr("federated._site.runner.run", lambda data: None)
    moves_to_a_lasting_coordinator(fed, versions)


def use_the_model(terminals: Terminals) -> None:
    """Follow docs/use.md. The file, the server, Python, the pipe and the export must give the same prediction."""
    blocks = re.findall(r"test_serve.py -->\n```\w+\n(.*?)```", (TREE / "docs/use.md").read_text(), re.DOTALL)
    ask, serve, curl, python, pipe, export, export_sql, list_versions = blocks
    Path("new.csv").write_text("age,dose\n80,2.5\n")
    terminals.run(ask + export + export_sql)
    header, row = Path("new-answers.csv").read_text().splitlines()
    assert "died (mortality-11)" in header and Path("copy-answers.csv").read_text().splitlines()[1] == row
    exec(python, names := {})
    (predicted,) = names["model"].predict("new.csv")
    Path("app").mkdir()
    port = free_port()
    server = terminals.start(f"{serve.strip()} --port {port}", "app", "Ctrl-C")
    request = curl.replace("localhost:7434", f"localhost:{port}").replace('"age": 83', '"age": 80, "dose": 2.5')
    served = json.loads(terminals.run(request, no_proxy="*"))
    assert (served["version"], served["predictions"]) == (11, [predicted])
    server.terminate()
    piped = json.loads(terminals.run(pipe))
    assert piped["prediction"] == predicted["died"]
    highest = max(value for name, value in predicted.items() if name.startswith("p("))
    assert piped["probability"] == pytest.approx(highest, abs=1e-4)
    assert "mortality_predict" in Path("mortality.sql").read_text()
    assert re.search(r"(?m)^11\t", terminals.run(list_versions))


def moves_to_a_lasting_coordinator(fed: Callable[..., str], versions: str) -> None:
    with Terminals() as terminals:
        lasting = Cluster()
        terminals.callback(lasting.close)
        with lasting.connect("postgres") as admin:
            admin.execute("DROP DATABASE federated WITH (FORCE)")
        restore = manual("-f trial.sql", "reference/installation.md").replace("alice", user_name(os.geteuid()))
        token = terminals.run(restore, PGHOST=str(lasting.socket), PGUSER="postgres").split()[-1]
        assert terminals.run(f"fed model list mortality --dsn '{lasting.dsn()}'") == versions
        assert sql(lasting, "SELECT to_regnamespace('federated_trial')") is None
        sql(lasting, "ALTER ROLE federated_authenticator LOGIN")
        port = free_port()
        own = f"PGRST_DB_URI='{lasting.dsn('federated_authenticator')}' PGRST_SERVER_PORT={port}"
        own += f" PGRST_ADMIN_SERVER_PORT={port + 1}"
        terminals.start(f"env {own} {POSTGREST} {TREE}/http/postgrest.conf", ".", "istening on")
        url, key = f"http://127.0.0.1:{port}", folder_of("north").public_key.read_text()
        Path("code").write_text(federated.connect(url=url, token=token).invite("mortality", "north"))
        assert "will move from the trial" in fed("join", url, "north/patients.csv", "--yes", "--code-file", "code")
        assert "This Island is using version 11, the current one" in fed("status", "north")
        assert folder_of("north").public_key.read_text() == key and not folder_of("north").login.exists()


def test_a_read_only_database_is_named_and_ends_nothing(
    common_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = common_path / "trial", "127.0.0.1", free_port(), "127.0.0.1"
    with ExitStack() as stack:
        stack.callback((trial := TrialCoordinator(*arguments)).close)
        sql(trial, "ALTER DATABASE federated SET default_transaction_read_only = on")
    with ExitStack() as stack:
        stack.callback((trial := TrialCoordinator(*arguments)).close)
        with monkeypatch.context() as patch, pytest.raises(FederatedError, match="PostgreSQL has stopped"):
            patch.setattr(serve, "TIDY_SECONDS", 0)
            patch.setattr(trial, "has_ended", iter([False, False, True]).__next__)
            serve.run(trial)
        assert capsys.readouterr().err.count("the database is read-only") == 1

        hint = sql(trial, """SELECT hint FROM federated.health() WHERE "check" = 'writable' AND NOT ok""")
        with trial.connect() as admin:
            for statement in hint.removeprefix("Run ").split(";")[:2]:
                admin.execute(statement)
        assert trial.tidy() is None
