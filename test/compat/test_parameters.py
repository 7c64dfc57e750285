"""Calls functions as asyncpg does: it lets the server infer each parameter's type, and sends binary values."""

import struct
import unittest

import psycopg


class UntypedParameters(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.connection = psycopg.connect(autocommit=True)
        cls.addClassCleanup(cls.connection.close)
        cls.connection.execute("CREATE EXTENSION federated CASCADE")
        cls.connection.execute("""
            CREATE ROLE creator IN ROLE federated_creator;
            CREATE SCHEMA AUTHORIZATION creator;
            SET SESSION AUTHORIZATION creator;
            SELECT federated_import_model(federated_create_workload('line'), federated_model_from_array('{1}'));
            CREATE TABLE found (id bigint);
            CREATE PROCEDURE echo(INOUT value bigint) BEGIN ATOMIC SELECT value; END""")

    def call(self, statement, type_name, value):
        """Check the inferred type, and return the first value of the result, if it has one."""
        libpq = self.connection.pgconn
        self.assertEqual(libpq.prepare(b"", statement.encode()).error_message, b"")
        self.assertEqual(libpq.describe_prepared(b"").param_type(0), self.connection.adapters.types[type_name].oid)
        result = libpq.exec_prepared(b"", [value], [psycopg.pq.Format.BINARY])
        self.assertEqual(result.error_message, b"")
        return result.get_value(0, 0) if result.ntuples else None

    def test_a_workload_is_a_bigint_in_every_kind_of_statement(self):
        for statement, reader in (
            ("SELECT federated_find_version($1)", None),
            ("SELECT v FROM federated_find_version(workload_id => $1) v WHERE v = $1", None),
            ("VALUES (federated_find_version($1)), (2)", None),
            ("SELECT 2 UNION SELECT federated_find_version($1) ORDER BY 1", None),
            ("INSERT INTO found VALUES (federated_find_version($1)) RETURNING id", None),
            ("CALL echo(federated_find_version($1))", None),
            ("CREATE TABLE made AS SELECT federated_find_version($1)", "TABLE made"),
            ("EXPLAIN ANALYZE CREATE TABLE explained AS SELECT federated_find_version($1)", "TABLE explained"),
            ("DECLARE held CURSOR WITH HOLD FOR SELECT federated_find_version($1)", "FETCH held"),
        ):
            with self.subTest(statement):
                version = self.call(statement, "int8", struct.pack(">q", 1))
                if reader:
                    (version,) = self.connection.execute(reader).fetchone()
                self.assertEqual(int(version), 1)

    def test_a_session_is_a_uuid(self):
        (session,) = self.connection.execute("SELECT federated_start_session('First', 1, 1)").fetchone()
        self.assertEqual(self.call("SELECT federated_session($1) ->> 'name'", "uuid", session.bytes), b"First")

    def test_a_parameter_that_is_cast_to_text_may_be_a_name(self):
        self.assertEqual(self.call("SELECT federated_find_version($1::text)", "text", b"line"), b"1")
