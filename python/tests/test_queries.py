"""A site's query on its own database, which it may share with its application through a pooler."""

import os
import shutil
import subprocess
import time

import psycopg
import pytest

from federated import FederatedError
from federated._local.cluster import server_user
from federated._read.formats.database import first_statement
from federated._read.reader import read
from federated._read.sheet import stored_table
from federated._read.tenants import Source

PGBOUNCER = os.environ.get("PGBOUNCER") or shutil.which("pgbouncer")
SESSION_STATE = """
    SELECT pg_backend_pid(), current_user, (SELECT count(*) FROM pg_prepared_statements),
           (SELECT array_agg(name) FROM pg_settings WHERE source = 'session' AND name <> 'application_name'),
           coalesce(current_setting('app.tenant', true), '')"""


@pytest.fixture
def pooler(cluster, monkeypatch):
    """Point libpq's variables to PgBouncer, which hands every transaction the same server connection."""
    if not PGBOUNCER:
        pytest.skip("PgBouncer is not installed")
    port, config = 6432, cluster.socket / "pgbouncer.ini"
    config.write_text(
        f"[databases]\npostgres = host={cluster.socket} user=postgres\n"
        f"federated = host={cluster.socket} user=pooled\n"
        f"[pgbouncer]\nunix_socket_dir = {cluster.socket}\nlisten_port = {port}\n"
        "pool_mode = transaction\ndefault_pool_size = 1\nauth_type = any\n"
    )
    process = subprocess.Popen([PGBOUNCER, config], **server_user())
    socket = cluster.socket / f".s.PGSQL.{port}"
    try:
        while not socket.exists():
            assert process.poll() is None
            time.sleep(0.02)
        for name, value in {"HOST": cluster.socket, "PORT": port, "USER": "postgres", "DATABASE": "postgres"}.items():
            monkeypatch.setenv(f"PG{name}", str(value))
        yield
    finally:
        process.kill()
        process.wait()
        socket.unlink(missing_ok=True)
        config.unlink()


def test_queries_leave_no_state_on_a_pooled_connection(pooler, tmp_path):
    query, tenants = tmp_path / "rows.sql", tmp_path / "tenants.sql"
    tenants.write_text("SELECT generate_series(1, 8)")
    with psycopg.connect(autocommit=True, prepare_threshold=None) as application:
        before = application.execute(SESSION_STATE).fetchone()
        for sql in ("SELECT 1", "SELECT set_config('work_mem', '1MB', false)", "SELECT 1; COMMIT; SET work_mem = 99"):
            query.write_text(sql)
            assert len(read(query).rows) == 1
            assert application.execute(SESSION_STATE).fetchone() == before
        query.write_text("SELECT current_setting('app.tenant') AS tenant, 1 AS age")
        source = Source(query, ["age"], {}, "tenant", str(tenants), setting="app.tenant")
        assert [len(sheet.rows) for sheet in source.divide(lambda _: False).sheets.values()] == [1] * 8
        assert source.still_has("3", "tenant")
        assert application.execute(SESSION_STATE).fetchone() == before
        application.execute("CREATE TABLE orders (); DROP TABLE orders")


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT 1 -- consent; see the manual\nWHERE true",
        "SELECT 1 /* a; /* nested; */ it's; */ WHERE true",
        """SELECT 'a;''b' AS "c;""d", E'e''\\';f', '\\' """,
        "SELECT $$a;'$$, $x$ $$; $x$",
        "SELECT 1 AS a$b$ WHERE 'a' LIKE'\\'",
    ],
)
def test_semicolons_in_comments_and_strings_do_not_end_a_statement(statement):
    assert first_statement(statement) == first_statement(f"{statement}; SELECT '2' AS a$b$;") == statement


def test_later_statements_are_reported(cluster, tmp_path, monkeypatch):
    for name, value in {"PGHOST": str(cluster.socket), "PGUSER": "postgres", "PGDATABASE": "postgres"}.items():
        monkeypatch.setenv(name, value)
    query = tmp_path / "rows.sql"
    query.write_text("SELECT 1;; -- the end\n/* really */")
    assert read(query).notes == []
    query.write_text("SELECT 1; SELECT 2")
    assert read(query).notes == ["The file has several statements. Only the first one is run."]


TYPED_ROWS = """
    SELECT n, n * 0.5::float8 AS real, round(n / 3.0, n / 4) AS amount, CASE WHEN n > 4 THEN 'x' END AS late,
           CASE n WHEN 9 THEN 'NaN' ELSE n::numeric END AS odd, n % 2 = 0 AS even, gen_random_uuid() IS NULL AS no,
           CASE n WHEN 6 THEN 'infinity' ELSE date '2024-01-01' + n END AS day, timestamp '2024-01-01 8:30' AS at,
           timestamptz '2024-01-01' + n * interval '1 month' AS zoned, md5(n::text)::uuid AS id, ARRAY[n] AS list,
           CASE WHEN n < 5 THEN to_jsonb(n) ELSE to_jsonb(n + 0.5) END AS document
    FROM generate_series(1, 12) n -- the end"""


def test_a_streamed_query_gives_the_same_rows(pooler, tmp_path, monkeypatch):
    pytest.importorskip("pyarrow")
    (query := tmp_path / "rows.sql").write_text(TYPED_ROWS)
    whole = read(query)
    monkeypatch.setattr("federated._read.formats.database.BATCH_ROWS", 4)
    streamed = read(query)
    assert set(stored_table(streamed).objects) == {"odd", "zoned", "id", "list", "document"}
    assert streamed.rejected == whole.rejected and [row.line for row, _ in streamed.rejected] == [6]
    assert len(streamed.rows) == 11
    for (line, found), (expected_line, expected) in zip(streamed.rows, whole.rows, strict=True):
        # A decimal may gain zeros at its end.
        assert (line, found.pop("amount")) == (expected_line, expected.pop("amount"))
        assert repr(found) == repr(expected)


def test_a_statement_that_is_no_select_runs_or_fails_by_itself(pooler, tmp_path):
    (query := tmp_path / "rows.sql").write_text("SHOW transaction_read_only")
    assert read(query).rows == [(1, {"transaction_read_only": "on"})]
    query.write_text("SELECT nothing")
    with pytest.raises(FederatedError, match="LINE 1: SELECT nothing"):
        read(query)


@pytest.fixture
def visits(cluster, monkeypatch):
    """Return a function that creates a database in an encoding, from a client with another one."""

    def create(encoding, written_as):
        admin.execute(f"CREATE DATABASE visits ENCODING '{encoding}' LOCALE 'C' TEMPLATE template0")
        for name, value in {"PGHOST": str(cluster.socket), "PGUSER": "postgres", "PGDATABASE": "visits"}.items():
            monkeypatch.setenv(name, value)
        with psycopg.connect(client_encoding=written_as) as application:
            application.execute("CREATE TABLE visits (unit, größe) AS VALUES ('Pädiatrie', 1), ('Gynäkologie', 2)")

    with cluster.connect() as admin:
        yield create
        admin.execute("DROP DATABASE visits (FORCE)")


@pytest.mark.parametrize(
    ("encoding", "client"),
    [("LATIN1", None), ("WIN1252", None), ("UTF8", "LATIN1"), ("SQL_ASCII", None), ("SQL_ASCII", "WIN1252")],
)
def test_a_filter_selects_the_same_rows_in_every_encoding(visits, tmp_path, monkeypatch, encoding, client):
    visits(encoding, client or "UTF8")
    if client:
        monkeypatch.setenv("PGCLIENTENCODING", client)
    query = tmp_path / "rows.sql"
    query.write_text("SELECT unit, größe, '--ä' AS mark FROM visits WHERE unit <> 'Pädiatrie' -- age ≥ 18", "utf-8")
    sheet = read(query)
    assert sheet.rows == [(1, {"unit": "Gynäkologie", "größe": 2, "mark": "--ä"})]
    assert bool(sheet.warnings) == ((encoding, client) == ("SQL_ASCII", None))
    source = Source(query, ["größe"], {}, "unit")
    assert source.still_has("Gynäkologie", "unit") and not source.still_has("Pädiatrie", "unit")


@pytest.mark.parametrize(
    ("encoding", "condition", "error"), [("LATIN1", "unit <> 'Łódź'", "LATIN1"), ("SQL_ASCII", "true", "PGCLIENTENC")]
)
def test_text_that_cannot_be_converted_is_an_error(visits, tmp_path, encoding, condition, error):
    visits(encoding, "LATIN1")
    (query := tmp_path / "rows.sql").write_text(f"SELECT unit FROM visits WHERE {condition}", "utf-8")
    with pytest.raises(FederatedError, match=error):
        read(query)
