"""A site's connection to fed serve: the database protocol over TLS.

No certificate is verified. With SCRAM and channel binding, the server proves that it knows the verifier of the site's
password, and that it holds the TLS certificate of this connection. An impostor sees only a proof that it could
guess passwords against, so the password is always long and random.
"""

from __future__ import annotations

import json
import socket
import struct
import urllib.parse
import weakref
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import psycopg
from psycopg.conninfo import make_conninfo

from ..._util.text import one_line
from ..._version import VERSION
from ...errors import NO_CONNECTION, FederatedError, with_exit_code
from .coordinator import Database, named
from .retry import TransientError, with_retries

SCHEME = "postgresql://"
SSL_REQUEST = struct.pack("!II", 8, 80877103)
LIMIT_REACHED = "too many connections for role"
LIMIT_PATIENCE = 8.0
# All are explicit, because the PG* variables may be set for the site's own database.
SETTINGS = {
    "dbname": "federated",
    "hostaddr": "",
    "options": "",
    "sslmode": "require",
    "channel_binding": "require",
    "gssencmode": "disable",
    # If ~/.postgresql/root.crt exists, libpq would verify the certificate with it.
    "sslrootcert": "/nonexistent",
    "target_session_attrs": "any",
    "client_encoding": "UTF8",
}


class LoginRefused(FederatedError):
    """The server knows no such role with this password."""


def is_trial(url: str) -> bool:
    return url.startswith(SCHEME)


def endpoint(url: str) -> tuple[str, int] | None:
    """The host and port of an address that has nothing else."""
    try:
        parts = urllib.parse.urlsplit(url)
        is_bare = not (parts.path or parts.query or "@" in parts.netloc)
        return (parts.hostname, parts.port) if is_bare and parts.hostname and parts.port else None
    except ValueError:
        return None


def speaks_postgres(host: str, port: int) -> bool:
    """A web server answers the request for TLS with an HTTP error, or not at all."""
    try:
        with socket.create_connection((host, port), timeout=5) as probe:
            probe.sendall(SSL_REQUEST)
            return probe.recv(1) in (b"S", b"N")
    except OSError, UnicodeError:
        return False


def conninfo(url: str, role: str, password: str) -> str:
    if (found := endpoint(url)) is None:
        raise FederatedError("the address of fed serve must be HOST:PORT, with nothing before or after it")
    return make_conninfo(host=found[0], port=found[1], user=role, password=password, **SETTINGS)


def without_libpq_variables(env: Mapping[str, str]) -> dict[str, str]:
    """fed gets the password in PGPASSWORD, which a service of the site's own database would override."""
    return {name: value for name, value in env.items() if not name.startswith("PG")}


class TrialDatabase(Database):
    """Returns the same rows as the HTTP API."""

    def __init__(self, url: str, role: str, password: str) -> None:
        self.url = url
        # The coordinator refuses invitations to workloads that need a newer version.
        super().__init__(make_conninfo(conninfo(url, role, password), application_name=f"fed/{VERSION} (Python)"))
        self.env = without_libpq_variables(self.env)
        weakref.finalize(self, self.connection.close)

    def open(self) -> psycopg.Connection[dict[str, Any]]:
        """Wait briefly at the site's limit, because a closed connection counts until its server process has exited."""
        return with_retries(self.open_once, LIMIT_PATIENCE)

    def open_once(self) -> psycopg.Connection[dict[str, Any]]:
        try:
            return super().open()
        except psycopg.OperationalError as error:
            if LIMIT_REACHED in str(error):
                raise TransientError(error) from None
            raise

    def refusal(self, problem: str) -> FederatedError:
        place = self.url.removeprefix(SCHEME)
        if "password authentication failed" in problem or "no pg_hba.conf entry" in problem:
            return LoginRefused(
                f"{place} does not accept this Island's login. Another machine may have joined under its name."
                " Ask for a new invitation"
            )
        reason = one_line(problem.partition("\n")[0].rpartition("failed: ")[2])[:300]
        advice = "Check the address, and whether fed serve is running there"
        if LIMIT_REACHED in problem:
            advice = "Try again when this site's other fed commands have finished"
        return with_exit_code(f"no connection to {place}: {reason}. {advice}", NO_CONNECTION)

    def rows(self, view: str, **equal: object) -> list[dict[str, Any]]:
        conditions = "".join(f" AND {column} = %s" for column in equal)
        query = f"SELECT * FROM (SELECT to_json(v) AS row FROM federated_api.{view} v WHERE true{conditions}) found"
        return [found["row"] for found in self.query(query, *equal.values())]

    def ask(self, function: str, **arguments: object) -> Any:
        if function != "base":
            return super().ask(function, **arguments)
        # The extension knows neither an invitation's login nor the workloads to which a site's login was invited.
        query = f"SELECT * FROM federated_trial.federated_base({named(arguments)})"
        return self.query(query, *arguments.values())[0]["federated_base"]

    def invitation(self, code: str) -> dict[str, Any]:
        return dict(self.query("SELECT * FROM federated_trial.invitation(%s)", code)[0]["invitation"])

    def redeem(self, code: str, password: str, capabilities: Mapping[str, Any]) -> None:
        """Spends the invitation for the Island's login. Only the password's verifier is sent."""
        verifier = self.connection.pgconn.encrypt_password(password.encode(), b"", b"scram-sha-256").decode()
        self.query("SELECT federated_trial.redeem(%s, %s, %s::jsonb)", code, verifier, json.dumps(capabilities))
        # The login works even if this call fails, and fed serve repeats it within seconds.
        with suppress(psycopg.Error):
            self.connection.execute("SELECT federated_trial.end_replaced_logins()")
