"""Simulates devices over SQL, in the transactions that PostgREST would run for them."""

import base64
import json
import time
from collections.abc import Sequence
from typing import Any

import numpy
from psycopg.postgres import types
from psycopg.pq import ExecStatus
from psycopg.pq.abc import PGresult

from lib.federation import Federation

PARAMETERS = 5000
DELTA = (numpy.random.default_rng(0).standard_normal(PARAMETERS) / 100).astype("<f4").tobytes()
METRICS = '{"evaluation": {"loss": 0.5, "accuracy": 0.8}, "training": {"loss": 0.4}}'
REQUEST = """SELECT set_config('role', $1, true), set_config('request.jwt.claims', $2, true),
                    set_config('request.path', $3, true), set_config('request.headers', $4, true)"""
JSON_TYPES = (types["json"].oid, types["jsonb"].oid)
Claims = dict[str, Any]


def claims_of(token: str) -> Claims:
    return dict(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "==")))


def cpu_seconds(pid: int) -> float:
    """Read the CPU clock of another process, whose id Linux derives from its pid."""
    return time.clock_gettime((~pid << 3) | 2)


def checked(result: PGresult) -> PGresult:
    if result.error_message:
        raise RuntimeError(result.error_message.decode())
    return result


class Gateway:
    """Stands in for one of PostgREST's connections."""

    def __init__(self, fed: Federation) -> None:
        self.connection = fed.cluster.connect("federated_authenticator")
        self.statements: dict[str, bytes] = {}

    def transact(self, *queries: tuple[str, Sequence[object]]) -> PGresult:
        """Return the last result of a pipeline. This uses libpq directly, as cursors cost more than a poll does."""
        link = self.connection.pgconn
        link.nonblocking = 0
        link.enter_pipeline_mode()
        for text, values in queries:
            if text not in self.statements:
                self.statements[text] = b"statement%d" % len(self.statements)
                link.send_prepare(self.statements[text], text.encode())
            formats = [int(isinstance(one, bytes)) for one in values]
            sent = [one if one is None or isinstance(one, bytes) else str(one).encode() for one in values]
            link.send_query_prepared(self.statements[text], sent, formats, int("model_slice" in text))
        link.pipeline_sync()
        results: list[PGresult] = []
        while not results or results[-1].status != ExecStatus.PIPELINE_SYNC:
            if result := link.get_result():
                results.append(checked(result))
        link.exit_pipeline_mode()
        return results[-2]

    def call(self, claims: Claims, name: str, *arguments: object, **headers: object) -> Any:
        sent = {"user-agent": "bench"} | {f"x-federated-{key}": str(value) for key, value in headers.items()}
        result = self.transact(
            (REQUEST, [claims["role"], json.dumps(claims), f"/rpc/{name}", json.dumps(sent)]),
            ("SELECT federated.pre_request()", []),
            (f"SELECT federated_api.{name}({', '.join(f'${n + 1}' for n in range(len(arguments)))})", arguments),
        )
        value = result.get_value(0, 0)
        return json.loads(value) if value and result.ftype(0) in JSON_TYPES else value

    def perform(self, claims: Claims, task: dict[str, Any]) -> None:
        self.call(claims, "model", task["version_id"])
        self.call(claims, "model_slice", task["version_id"], 0)
        if task["kind"] == "train":
            answer = self.call(claims, "submit_update", DELTA, round=task["round_id"], samples=100, metrics=METRICS)
        else:
            answer = self.call(claims, "submit_evaluation", task["round_id"], 100, METRICS)
        if answer["status"] != "accepted":
            raise RuntimeError(f"the update of {claims['sub']} was not accepted: {answer}")


class App:
    """Holds a group of devices with its workload, and three sites with another."""

    def __init__(self, fed: Federation) -> None:
        fed.admin.execute("ALTER ROLE federated_authenticator LOGIN")
        self.fed, self.gateway = fed, Gateway(fed)
        self.workload, self.sites_workload = fed.workload(PARAMETERS), fed.workload(PARAMETERS)
        self.name = fed.value("SELECT name FROM federated.workloads WHERE id = %s", self.workload)
        self.group, self.admin = self.add_group("app"), self.token("postgres", "admin")
        self.sites = [self.token(f"island-{number}") for number in (1, 2, 3)]

    def token(self, subject: str, role: str = "island") -> Claims:
        return claims_of(self.fed.value("SELECT federated_issue_token(%s, %s)", subject, role))

    def add_group(self, name: str) -> Claims:
        self.fed.admin.execute("SELECT federated_register_group(%s, 100000)", [name])
        return self.token(name)

    def enroll(self, host_id: str, group: Claims | None = None) -> Claims:
        group = group or self.group
        device = claims_of(self.gateway.call(group, "device_token", host_id, self.name, 100, "1 day")["token"])
        self.gateway.call(device, "accept_workload", self.workload)
        return device

    def start(self, rounds: int, cohort: int, **more: object) -> str:
        config = {"intermittent": True, "min_updates": cohort, "participation_fraction": 1e-6, **more}
        document = self.gateway.call(self.admin, "create_session", "app", self.workload, rounds, json.dumps(config))
        return str(document["id"])
