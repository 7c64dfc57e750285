"""Runs the server that the PG* variables name on a simulated clock, and counts the work of its calls."""

import json
import mmap
import os
import select
import struct
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import psycopg

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../secagg"))
from cluster import Cluster

SETTINGS = {"autovacuum": "off", "track_functions": "pl", "client_min_messages": "error", "federated.poll_rate": 1}
POLL_RATE = SETTINGS["federated.poll_rate"]
# Work is counted in the tables that have a row for each sleeping device. The others are small enough to be scanned.
TABLES = ["islands", "heartbeats", "consents", "devices", "participants"]
SMALL_TABLES = ["sessions", "rounds", "tasks", "updates"]
MEASURE = """
    CREATE FUNCTION measure(query text, relations oid[], OUT result text, OUT work bigint[]) LANGUAGE plpgsql AS $$
    DECLARE
        counters CONSTANT text := $c$
            SELECT ARRAY[sum(pg_stat_get_xact_blocks_fetched(r)), sum(pg_stat_get_xact_tuples_returned(r)),
                         coalesce(pg_stat_get_xact_function_calls('federated.next_step'::regproc), 0)]
            FROM unnest($1) r $c$;
        before bigint[];
    BEGIN
        EXECUTE counters INTO before USING relations;
        EXECUTE query INTO result;
        EXECUTE counters INTO work USING relations;
        work := ARRAY[work[1] - before[1], work[2] - before[2], work[3] - before[3]];
    END $$"""
RELATIONS = """SELECT array_agg(DISTINCT r)::text FROM pg_index, unnest(ARRAY[indrelid, indexrelid]) r
               WHERE indrelid = ANY (%s::regclass[])"""

COPIES = """
    WITH accounts AS (INSERT INTO federated.accounts (kind, holder)
                      SELECT 'island', %s || '.copy' || generate_series(1, %s::integer) RETURNING id, holder),
    islands AS (INSERT INTO federated.islands (host_id, account_id, group_name)
                SELECT holder, id, split_part(holder, '.', 1) FROM accounts RETURNING id),
    consents AS (INSERT INTO federated.consents SELECT id, %s FROM islands RETURNING island_id, workload_id),
    devices AS (INSERT INTO federated.devices SELECT island_id, workload_id, 100 FROM consents)
    INSERT INTO federated.heartbeats SELECT id, now() FROM islands"""


class Work(NamedTuple):
    buffers: int
    rows: int
    plans: int  # how often a session's next step was worked out


class Clock:
    """Counts simulated seconds from 0. The server's timeouts stand still with it, so no stall can fail a test."""

    def __init__(self, path):
        self.origin, self.now = int(time.time()) + 1, 0
        path.write_bytes(bytes(8))
        path.chmod(0o644)
        with path.open("r+b") as file:
            self.memory = mmap.mmap(file.fileno(), 8)
        self.advance(0)

    def advance(self, seconds):
        self.now += seconds
        struct.pack_into("q", self.memory, 0, self.origin * 10**6 + round(self.now * 10**6))


class Connection:
    def __init__(self, database, role="postgres"):
        self.db = psycopg.connect(user=role, dbname=database, autocommit=True)
        self.pid = self.db.info.backend_pid

    def run(self, query, *arguments):
        cursor = self.db.execute(query, arguments or None)
        return cursor.fetchall() if cursor.description else None

    def value(self, query, *arguments):
        return self.run(query, *arguments)[0][0]

    def call(self, function, *arguments, member=""):
        """Call a public function. A group's connection may do so as one of its members."""
        values = [json.dumps(value) if isinstance(value, dict) else value for value in arguments]
        query = f"federated_{function}({', '.join(['%s'] * len(values))})"
        return self.run(f"SELECT set_config('federated_group.member', %s, true), {query}", member, *values)[0][1]

    def send(self, query):
        self.db.pgconn.send_query(query.encode())

    def is_blocked(self, observer):
        """Wait until the query that was sent has ended or waits for a lock, and return whether it waits."""
        link = self.db.pgconn
        while link.transaction_status == psycopg.pq.TransactionStatus.ACTIVE:
            link.consume_input()
            if not link.is_busy():
                result = link.get_result()
                assert result is None or not result.error_message, result.error_message
            elif observer.value("SELECT pg_blocking_pids(%s)", self.pid):
                return True
            else:
                select.select([link.socket], [], [], 0.02)
        return False


class Database(Connection):
    """The superuser's connection to a new database with the extension."""

    def __init__(self, name):
        with Connection("postgres").db as db:
            db.execute(f"CREATE DATABASE {name} TEMPLATE installed")
        super().__init__(name)
        self.name, self.connections = name, [self]
        self.relations = self.value(RELATIONS, [f"federated.{table}" for table in TABLES])

    def connect(self, role="postgres"):
        self.connections.append(Connection(self.name, role))
        return self.connections[-1]

    def add_role(self, role):
        if not self.value("SELECT to_regrole(%s)", role):
            self.run(f"CREATE ROLE {role} LOGIN IN ROLE federated_island")

    def measure(self, query):
        result, work = self.run("SELECT * FROM measure(%s, %s)", query, self.relations)[0]
        return result, Work(*work)

    def add_copies(self, group, workload, count):
        """Add devices that are online, without the cost of enrolling each."""
        self.run(COPIES, group, count, workload)

    def vacuum(self):
        self.run("VACUUM ANALYZE " + ", ".join(f"federated.{table}" for table in TABLES + SMALL_TABLES))

    def drop(self):
        for connection in self.connections:
            connection.db.close()
        with Connection("postgres").db as db:
            db.execute(f"DROP DATABASE {self.name} WITH (FORCE)")


def restart_with_clock():
    """Restart the server on a simulated clock, and return both."""
    admin = Connection("postgres")
    with admin.db:
        for name, value in SETTINGS.items():
            admin.run(f"ALTER SYSTEM SET {name} = '{value}'")
        admin.run("CREATE DATABASE installed")
        cluster = Cluster.of(admin)
    with Connection("installed").db as db:
        db.execute("CREATE EXTENSION federated CASCADE")
        db.execute(MEASURE)
    cluster.stop()
    library, file = Path(cluster.directory, "clock.so"), Path(cluster.directory, "clock")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("clock.c")], check=True)
    library.chmod(0o755)
    clock = Clock(file)
    with mock.patch.dict(os.environ, LD_PRELOAD=str(library), FEDERATED_TEST_CLOCK=str(file)):
        cluster.start()
    return cluster, clock
