"""The coordinator of fed serve: a private PostgreSQL server that keeps its data and accepts invited sites over TLS."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from ..._version import VERSION
from ...errors import FederatedError
from ..cluster import DATABASE, Cluster, environment_of, give_to_server, server_user
from . import http
from .network import host_and_port, is_address, require_free

# The superuser cannot log in remotely: it is not a member of federated_remote, and has no password.
HBA = f"""# fed serve rewrites this file at each start.
local all all trust
hostssl {DATABASE} +federated_remote all scram-sha-256
"""
# The directory entries that a failed first start may have left behind.
OWN = {"lock", "server.log", "socket", "tls", "pg_hba.conf", "data.new"}
# Linux limits a socket's path to 107 bytes, including its file name.
LONGEST_SOCKET_FOLDER = 90


def install_logins(admin: psycopg.Connection[Any]) -> None:
    """Run trial.sql. Sites may have reconnected by now, so it gives way to them before a deadlock is detected."""
    while True:
        with suppress(psycopg.errors.LockNotAvailable), admin.transaction():
            admin.execute("SET LOCAL lock_timeout = '200ms'")
            admin.execute(Path(__file__).with_suffix(".sql").read_bytes())
            return


class TrialCoordinator(Cluster):
    """A coordinator that listens on `listen` and `port`, and that sites reach under the name `host`."""

    version = VERSION

    def __init__(self, directory: Path | None, listen: str, port: int, host: str) -> None:
        is_new = directory and not (directory / "data/PG_VERSION").exists()
        if directory and is_new and {path.name for path in directory.glob("*")} - OWN:
            raise FederatedError(f'"{directory}" is not empty and was not created by fed serve. Choose a new folder')
        self.listen, self.port, self.host = listen, port, host
        self.address = host_and_port(host, port)
        # The URL of the API and the dashboard, and the reason if they are not served.
        self.url, self.no_http = "", ""
        self.user = user_name(os.geteuid())
        super().__init__(directory)
        with self.connect() as admin, admin.transaction():
            admin.execute("SET TRANSACTION READ WRITE")
            install_logins(admin)
            if not admin.execute("SELECT FROM pg_roles WHERE rolname = %s", [self.user]).rowcount:
                admin.execute(sql.SQL("CREATE ROLE {} LOGIN IN ROLE federated_admin").format(sql.Identifier(self.user)))

    @property
    def tls(self) -> Path:
        return self.directory / "tls"

    def configure(self) -> dict[str, str]:
        require_free(self.listen, self.port)
        # With a fixed socket folder, the saved login still works after a restart.
        if len(os.fsencode(self.directory / "socket")) <= LONGEST_SOCKET_FOLDER and "," not in str(self.directory):
            self.socket = self.directory / "socket"
        make_certificates(self.tls, self.host, self.programs)
        hba = self.directory / "pg_hba.conf"
        hba.write_text(HBA)
        hba.chmod(0o600)
        give_to_server(hba, self.tls, self.tls / "cert.pem", self.tls / "key.pem")
        self.no_http = http.obstacle(self.programs, self.listen, self.port + 1) or ""
        self.url = "" if self.no_http else f"https://{host_and_port(self.host, self.port + 1)}"
        return {
            "listen_addresses": self.listen,
            "port": str(self.port),
            "hba_file": str(hba),
            "authentication_timeout": "15s",
            # Otherwise the connections of a site that went offline would count against its limit for hours.
            "tcp_keepalives_idle": "30",
            "tcp_keepalives_interval": "10",
            "tcp_keepalives_count": "3",
            "ssl": "on",
            "ssl_cert_file": str(self.tls / "cert.pem"),
            "ssl_key_file": str(self.tls / "key.pem"),
            "federated.public_url": self.url,
            "federated.public_ca": (self.tls / "ca.pem").read_text() if self.url else "",
            # Tells fed workload invite that this is a trial.
            "federated_trial.address": self.address,
        }

    def user_dsn(self) -> str:
        """Return the user's DSN. requirepeer keeps other users from posing as a stopped server in a shared folder."""
        return make_conninfo(self.dsn(self.user), requirepeer=user_name(server_user().get("user", os.geteuid())))

    def tidy(self) -> str | None:
        """Do the housekeeping, and return the problem if there is one that will not pass by itself."""
        try:
            with self.connect() as admin:
                if problem := admin.execute("SELECT detail, hint FROM federated.check_writable()").fetchone():
                    return ". ".join(problem)
                admin.execute("SELECT federated_trial.tidy()")
        except psycopg.OperationalError:
            # The server may be recovering from a crash, or a role may be locked. The next call tries again.
            pass
        except psycopg.Error as error:
            return f"could not remove unused logins: {error.diag.message_primary}"
        return None


def user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        raise FederatedError(f"PostgreSQL needs a user name, but user {uid} has no entry in /etc/passwd") from None


def make_certificates(folder: Path, host: str, programs: Path) -> None:
    """Create a new server certificate. Create the CA only once, because sites that joined over HTTPS trust it."""
    # The PostgreSQL wheel includes its own openssl.
    openssl = shutil.which("openssl", path=f"{programs}:{os.environ.get('PATH', '')}")
    if openssl is None:
        raise FederatedError("fed serve needs the openssl command to create its certificate. Install OpenSSL 3")
    folder.mkdir(mode=0o700, exist_ok=True)

    def request(name: str, key: str, subject: str, extensions: list[str], *more: str) -> None:
        command = [openssl, "req", "-x509", "-config", os.devnull, "-newkey", "ec", "-nodes", "-subj", subject]
        command += ["-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", key, "-out", f"{name}.new", *more]
        command += [word for extension in ["subjectKeyIdentifier=hash", *extensions] for word in ("-addext", extension)]
        process = subprocess.run(command, cwd=folder, capture_output=True, text=True, umask=0o077)
        if process.returncode != 0:
            raise FederatedError(f"openssl could not create a certificate for {host}: {process.stderr.strip()}")
        (folder / f"{name}.new").replace(folder / name)

    if not (folder / "ca.pem").exists():
        ca_extensions = ["basicConstraints=critical,CA:TRUE,pathlen:0", "keyUsage=critical,keyCertSign"]
        request("ca.pem", "ca.key", "/CN=fed serve CA", ca_extensions, "-days", "3650")
    tls_extensions = [f"subjectAltName={'IP' if is_address(host) else 'DNS'}:{host}", "extendedKeyUsage=serverAuth"]
    tls_extensions += ["basicConstraints=critical,CA:FALSE", "authorityKeyIdentifier=keyid"]
    request("cert.pem", "key.pem", "/CN=fed serve", tls_extensions, "-days", "390", "-CA", "ca.pem", "-CAkey", "ca.key")


def dump(directory: Path, file: Path) -> None:
    """Dump a stopped trial's data as an SQL script for another coordinator, without the sites' logins."""
    if not (directory / "data/PG_VERSION").exists():
        raise FederatedError(f'"{directory}" was not created by fed serve')
    if file.exists():
        raise FederatedError(f'"{file}" already exists. Choose a new file name')
    # The background worker would continue sessions whose Islands cannot connect.
    cluster = Cluster(directory, **{"federated.worker": "off"})
    command = [str(cluster.programs / "pg_dump"), "--no-owner", "--no-privileges", "--exclude-schema=federated_trial"]
    env = environment_of(cluster.programs)
    try:
        # pg_dump warns about circular foreign keys, which do not affect a restore.
        with tempfile.TemporaryFile(dir=file.parent) as script:
            proc = subprocess.run([*command, cluster.dsn()], env=env, stdout=script, stderr=subprocess.PIPE, text=True)
            if proc.returncode != 0:
                raise FederatedError(f"pg_dump failed: {proc.stderr.strip()[-1000:]}")
            script.seek(0)
            file.touch(0o600)
            with file.open("wb") as out:
                # Servers before PostgreSQL 17 do not know this setting, and the wheel's server is newer.
                out.writelines(line for line in script if line != b"SET transaction_timeout = 0;\n")
    finally:
        cluster.close()
