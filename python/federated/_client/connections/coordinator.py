"""How a coordinator is asked: what every way to it can do, and the way by its database."""

from __future__ import annotations

import os
import re
import unicodedata
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import dict_row
from psycopg.types.json import Jsonb

from ..._util import program
from ..._util.text import one_line
from ..._util.values import plain
from ..._version import VERSION
from ...errors import NO_CONNECTION, FederatedError, with_exit_code
from .retry import TransientError, with_retries

# How long a server that restarts is waited for.
PATIENCE = 60.0

# The statuses of a session that has ended.
OVER = ("completed", "failed", "cancelled")

# SQLSTATE of the notice that a new session waits for Islands. Programs often start them just after the session, and a
# Run shows which ones are missing.
WAITING_FOR_ISLANDS = "55000"

# A server that has gone without a word is noticed within half a minute, unless the connection string says otherwise.
TIMEOUTS = {
    "connect_timeout": "10",
    "keepalives_idle": "15",
    "keepalives_interval": "5",
    "keepalives_count": "3",
    "tcp_user_timeout": "30000",
}

# Returns a row for an Island's login behind a pooler, which makes up the process id that it gives to its clients.
IS_POOLED_ISLAND = """SELECT WHERE pg_backend_pid() <> %s
    AND pg_has_role(to_regrole('federated_island'), 'usage') AND NOT current_setting('is_superuser')::boolean"""


class OutdatedCoordinator(FederatedError):
    """Reports that the coordinator must be upgraded before this package can use it."""


class Coordinator(ABC):
    """A server, and the command fed for its models."""

    def __init__(self, env: Mapping[str, object] | None) -> None:
        self.env = {**os.environ, **{name: str(plain(value)) for name, value in (env or {}).items()}}
        # Passed to each call of fed.
        self.options: list[str] = []
        self.member: str | None = None
        # A simulation's cluster, which this reference keeps running while somebody can still ask it.
        self.private_cluster: object = None

    @contextmanager
    def acting_as(self, member: str | None) -> Iterator[None]:
        """A group makes the calls of the block, and those of fed, as this member. With None, as itself."""
        before = self.member, self.env
        self.member, self.env = member, {**self.env, "FED_MEMBER": member or ""}
        try:
            yield
        finally:
            self.member, self.env = before

    @abstractmethod
    def rows(self, view: str, **equal: object) -> list[dict[str, Any]]:
        """Those of a view of the extension that have these values."""

    @abstractmethod
    def ask(self, function: str, **arguments: object) -> Any:
        """The answer of a function that changes nothing: a value, or rows."""

    @abstractmethod
    def call(self, function: str, **arguments: object) -> Any:
        """Call a function that changes something. The call is never repeated."""

    @abstractmethod
    def extension_version(self) -> str:
        """Return the version of the coordinator, as MAJOR.MINOR.PATCH."""

    def workload_id(self, name: str) -> int:
        """Find a workload by its name, however its accents are encoded, or else by its id."""
        forms = dict.fromkeys((name, *(unicodedata.normalize(form, name) for form in ("NFC", "NFD"))))
        found = [row for form in forms for row in self.rows("workloads", name=form)]
        if not found and re.fullmatch("[1-9][0-9]{0,17}", name):
            found = self.rows("workloads", id=name)
        if not found:
            raise FederatedError(
                f'there is no workload "{name}"; create it with fed workload create or Server.publish()'
            )
        return int(found[0]["id"])

    def check_version(self) -> None:
        """Refuse a coordinator of an older minor version, which may lack any function that this package calls."""
        found = self.extension_version()
        if major_and_minor(found) < major_and_minor(VERSION):
            raise OutdatedCoordinator(
                f"the coordinator runs version {found}, which is older than this fed ({VERSION});"
                " ask its administrator to upgrade it first"
            )

    @abstractmethod
    def fed(self, *arguments: str, on_line: Callable[[str], None] | None = None) -> str:
        """Run fed with this connection, as `program.run()` does."""


class Database(Coordinator):
    """A connection that comes back by itself when the server was away."""

    def __init__(self, dsn: str = "", env: Mapping[str, object] | None = None) -> None:
        super().__init__(env)
        self.dsn = dsn
        try:
            self.connection = self.open()
        except psycopg.Error as error:
            raise self.refusal(str(error).strip()) from None
        try:
            self.check_version()
        except FederatedError:
            self.connection.close()
            raise

    def refusal(self, problem: str) -> FederatedError:
        """The error for a first connection that has failed."""
        return with_exit_code(
            f"no connection to the coordinator: {problem}\nSpecify it with a libpq connection string such as 'host=…"
            " dbname=…', with the PG* variables, or with its URL",
            NO_CONNECTION,
        )

    def open(self) -> psycopg.Connection[dict[str, Any]]:
        timeouts = {name: value for name, value in TIMEOUTS.items() if f"PG{name.upper()}" not in os.environ}
        # psycopg reads JSON as UTF-8, whatever the encoding of the connection.
        options = {**timeouts, **conninfo_to_dict(self.dsn), "client_encoding": "UTF8"}
        # Prepared statements would stay in a pooler's session, where they collide with those of other clients.
        connection = psycopg.connect(
            make_conninfo("", **options), autocommit=True, row_factory=dict_row, prepare_threshold=None
        )
        connection.add_notice_handler(show_notice)
        self.is_pooled_island = connection.execute(IS_POOLED_ISLAND, [connection.info.backend_pid]).rowcount == 1
        return connection

    def execute(self, sql: str, parameters: Sequence[object] | None) -> psycopg.Cursor[dict[str, Any]]:
        """Run a statement as the current member, which is set for this transaction only."""
        # Through a pooler the empty name is set too, because another client may have left its member in the session.
        if self.member is None and not (self.is_pooled_island and sql.startswith("SELECT")):
            return self.connection.execute(sql, parameters)
        # Two statements in one message share a transaction, but cannot have server-side parameters.
        cursor = psycopg.ClientCursor(self.connection)
        member = cursor.mogrify("SET LOCAL federated_group.member = %s", [self.member or ""])
        cursor.execute(f"{member}; {cursor.mogrify(sql, parameters)}").nextset()
        return cursor

    def query(self, sql: str, *parameters: object) -> list[dict[str, Any]]:
        """Rows. What the server refuses is a FederatedError with its words."""
        reads = sql.startswith("SELECT * FROM")
        if not reads:
            # It is sent only once, so the connection has to be one that is there.
            self.query("SELECT * FROM (VALUES (true)) AS here")
        # Without parameters a single % is literal. A query that doubles each %, as psycopg asks, keeps its meaning.
        is_literal = not parameters and "%" in sql.replace("%%", "")
        # A statement that changes something may have done so before the connection was lost.
        return with_retries(lambda: self.query_once(sql, None if is_literal else parameters), PATIENCE if reads else 0)

    def query_once(self, sql: str, parameters: Sequence[object] | None) -> list[dict[str, Any]]:
        try:
            if self.connection.closed:
                self.connection = self.open()
            cursor = self.execute(sql, parameters)
            return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            if not is_lost(error):
                raise FederatedError(words_of(error)) from None
            self.connection.close()
            raise TransientError(with_exit_code(f"the coordinator is unreachable: {error}", NO_CONNECTION)) from None

    def rows(self, view: str, **equal: object) -> list[dict[str, Any]]:
        conditions = "".join(f" AND {column} = %s" for column in equal)
        return self.query(f"SELECT * FROM federated.{view} WHERE true{conditions}", *equal.values())

    def ask(self, function: str, **arguments: object) -> Any:
        found = self.query(f"SELECT * FROM federated_{function}({named(arguments)})", *arguments.values())
        return found[0][f"federated_{function}"] if found and len(found[0]) == 1 else found

    def call(self, function: str, **arguments: object) -> Any:
        values = [Jsonb(value) if isinstance(value, dict) else value for value in arguments.values()]
        return self.query(f"SELECT federated_{function}({named(arguments)}) AS value", *values)[0]["value"]

    def extension_version(self) -> str:
        found = self.query("SELECT * FROM pg_extension WHERE extname = 'federated'")
        if not found:
            raise FederatedError(
                f'database "{self.connection.info.dbname}" is not a coordinator: it lacks the extension "federated".'
                " Name the coordinator with --dsn or --url. Otherwise the PG* variables select it, even if they are"
                " meant for the database of a query"
            )
        return str(found[0]["extversion"])

    def fed(self, *arguments: str, on_line: Callable[[str], None] | None = None) -> str:
        dsn, secret = program.without_password(self.dsn)
        # Also an empty one, or fed would use the saved login.
        return program.run(*arguments, "--dsn", dsn, *self.options, env={**self.env, **secret}, on_line=on_line)


def open_database(dsn: str, env: Mapping[str, object] | None = None, insecure: bool = False) -> Database:
    """Connect to a database. Unless `insecure`, a remote one must prove its identity."""
    if not insecure:
        check_tls(dsn)
    database = Database(dsn, env)
    if insecure:
        database.options.append("--insecure")
    return database


def check_tls(dsn: str) -> None:
    """Refuse a remote server whose identity would not be verified. fed has the one rule for that."""
    try:
        parts = conninfo_to_dict(dsn)
    except psycopg.Error:
        # libpq cannot connect with this string either, and Database reports why.
        return
    # Other users can read a command line. The password of a client's key has no bearing on the rule.
    parts.pop("sslpassword", None)
    public, secret = program.without_password(make_conninfo("", **parts))
    try:
        # psycopg reads the variables of this process, whatever others fed gets later.
        program.run("connection", "--dsn", public, env={**os.environ, **secret})
    except FederatedError as error:
        raise with_exit_code(str(error).replace("--insecure", "insecure=True"), error.exit_code) from None


def major_and_minor(version: str) -> list[int]:
    return [int(part) for part in version.split(".")[:2]]


def named(arguments: Mapping[str, object]) -> str:
    return ", ".join(f"{name} => %s" for name in arguments)


def show_notice(diagnostic: psycopg.errors.Diagnostic) -> None:
    if diagnostic.severity_nonlocalized in ("NOTICE", "WARNING") and diagnostic.sqlstate != WAITING_FOR_ISLANDS:
        show_warning(diagnostic.message_primary, diagnostic.message_hint)


def show_warning(message: str | None, hint: str | None = None) -> None:
    # The hint is the remedy. The session document joins the two in the same way.
    parts = [message, (hint or "").removesuffix(".")]
    warnings.warn(one_line(". ".join(filter(None, parts))), stacklevel=3)


def is_lost(error: psycopg.Error) -> bool:
    """Whether there is no connection any more. An OperationalError is also what a server says that has refused."""
    if not isinstance(error, psycopg.OperationalError):
        return False
    return error.sqlstate is None or error.sqlstate.startswith(("08", "57P0"))


def words_of(error: psycopg.Error) -> str:
    """What the server said, with its details and its advice."""
    said = error.diag
    return sentences(said.message_primary or str(error), said.message_detail, said.message_hint)


def sentences(*parts: str | None) -> str:
    """Of an error: they may quote what others have written."""
    return ". ".join(one_line(part.strip()).rstrip(".") for part in parts if part)
