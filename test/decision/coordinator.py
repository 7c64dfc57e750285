"""These classes call the server that the PG* variables name, as its creators and Islands do."""

import atexit
import json
import os
import sys
from functools import cache

import numpy

from answers import TASK, offer

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../secagg"))
import federation

# A workload with a recipe admits only Islands that state their version.
STATE_VERSION = "SET application_name = 'test fed/0.11.0'"
# An Island may report at most ten times the rows that it has declared.
DECLARED_ROWS = 2000
PRIVACY = dict(epsilon=100, delta=1e-5, unit="row", sampling_rate=0.5, steps=1, learning_rate=0.1, clip_norm=1)
TRAINING = {
    "plain": {"recipe": "table", "recipe_revision": 3},
    "group": {"recipe": "table", "recipe_revision": 3},
    "epsilon": {"recipe": "table", "recipe_revision": 3, "privacy": PRIVACY},
    "regression": {"recipe": "regression"},
    "noisy": None,
    "chat": {"recipe": "chat", "recipe_revision": 2, **TASK},
}


class Coordinator(federation.Server):
    """All roles share one connection, so that a savepoint can undo the calls of all of them."""

    def __init__(self):
        super().__init__(0)
        # A savepoint also undoes heartbeats, so the Islands are silent throughout an enumeration of sequences.
        self.run("SET federated.island_timeout = '1d'")
        self.run(STATE_VERSION)
        for creator in "owner", "guest":
            self.run(f"CREATE ROLE {creator} LOGIN IN ROLE federated_creator")
        for site in "north", "south", "west", "chain":
            self.run(f"CREATE ROLE {site} LOGIN IN ROLE federated_island")
        for site in "north", "south", "west":
            self.run("SELECT federated_register_island(%s, role_name => %s)", site, site)
        self.run("SELECT federated_register_group('chain', 2, 'chain')")
        for member in "chain.1", "chain.2":
            self.call("chain", "add_member", member)

    def admit(self, numbers, kind):
        super().admit(numbers, kind)
        for number in numbers:
            self.players[number].db.execute(STATE_VERSION)

    def call(self, caller, function, *arguments):
        """Call a public function as a creator, an Island or a member of a group."""
        role, is_member, _ = caller.partition(".")
        member = caller if is_member else ""
        arguments = [json.dumps(value) if isinstance(value, dict) else value for value in arguments]
        with self.db.transaction():
            self.run(f"SET SESSION AUTHORIZATION {role}; SET federated_group.member = '{member}'")
            result = self.value(f"SELECT federated_{function}({', '.join(['%s'] * len(arguments))})", *arguments)
            self.run("RESET SESSION AUTHORIZATION; RESET federated_group.member")
        return result

    def advance(self, session):
        """Take all steps that are due, and return the open tasks as (Island, round, kind, version)."""
        while self.step(session):
            pass
        return self.run(
            "SELECT i.host_id, r.id, r.kind, v.version FROM federated.rounds r"
            " JOIN federated.tasks t ON t.round_id = r.id JOIN federated.islands i ON i.id = t.island_id"
            " JOIN federated.model_versions v ON v.id = r.base_version_id"
            " WHERE r.session_id = %s AND r.state = 'open' AND t.state = 'assigned' ORDER BY 1", session)

    def shown_judgements(self, session):
        """Return a result's judgement as the two lists and the provenance have it."""
        return self.run(
            "SELECT l.judgement, v.judgement, federated_statement(v.version_id) -> 'judgement'"
            " FROM federated.sessions s JOIN federated_api.sessions l USING (id)"
            " JOIN federated_api.versions v ON v.version_id = s.result_version_id WHERE s.id = %s", session)[0]

    def participants(self, session):
        return {name for name, in self.run(
            "SELECT i.host_id FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id"
            " WHERE p.session_id = %s", session)}


@cache
def shared_coordinator():
    """Return the one coordinator of all test files, because it creates roles."""
    coordinator = Coordinator()
    atexit.register(coordinator.db.close)
    return coordinator


class Workload:
    def __init__(self, coordinator, kind):
        coordinator.workloads += 1
        name = f"{kind}-{coordinator.workloads}"
        self.coordinator, self.kind = coordinator, kind
        self.islands = ["north", "chain.1", "chain.2"] if kind == "group" else ["north", "south", "west"]
        self.id = coordinator.call("owner", "create_workload", name)
        coordinator.call("owner", "share_workload", self.id, "guest")
        self.import_weights(weights(1))
        if TRAINING[kind]:
            self.set_defaults({})
        terms = offer()["terms"] if kind == "chat" else {}
        capabilities = {"data": {name: {"terms": terms | {"share": ["validation", "site-results"]}}}}
        for island in "chain", *self.islands:
            coordinator.call(island, "heartbeat", capabilities)
        rows = 1 if kind == "epsilon" else DECLARED_ROWS
        for island in self.islands:
            coordinator.call(island, "accept_workload", self.id, rows, "row" if kind in ("epsilon", "noisy") else None)

    def set_defaults(self, config):
        config = {"heartbeat_timeout": 86400, **config}
        self.coordinator.call("owner", "set_training", self.id, {**TRAINING[self.kind], "config": config})

    def import_weights(self, values):
        return self.coordinator.call("owner", "import_model", self.id, federation.safetensors(values))

    def version_id(self, number):
        return self.coordinator.value("SELECT federated_find_version(%s, %s)", self.id, number)

    def read_weights(self, number):
        data = self.coordinator.value("SELECT federated_model_slice(%s, 0)", self.version_id(number))
        return numpy.frombuffer(data, "<f4")

    def last_number(self):
        query = "SELECT max(version) FROM federated.model_versions WHERE workload_id = %s"
        return self.coordinator.value(query, self.id)

    def usable_numbers(self):
        """Return the current version, and those that a site may keep."""
        query = ("SELECT max(version) FILTER (WHERE current), array_agg(version ORDER BY version)"
                 " FROM federated.versions WHERE workload_id = %s AND may_keep")
        return self.coordinator.run(query, self.id)[0]

    def pass_time(self):
        """Move the times that the decision compares into the past, because now() is constant in a transaction."""
        times = {"sessions": "finished_at", "workload_heads": "moved_at", "head_moves": "moved_at"}
        for table, column in (times | {"model_versions": "published_at"}).items():
            self.coordinator.run(f"UPDATE federated.{table} SET {column} = {column} - interval '1 second'"
                                 f" WHERE workload_id = %s AND {column} IS NOT NULL", self.id)


def weights(number, steps=0, converged=False, sites=0):
    """Return weights in the layout of a regression's state. The version's number makes them unique."""
    return numpy.array([steps, converged, sites, sites, number] + [0] * 11, "<f4")
