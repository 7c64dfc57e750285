"""Simulates devices over SQL, in the transactions that PostgREST would run for them."""

import base64
import json
import time
from typing import Any

import numpy

from lib.federation import Federation

PARAMETERS = 5000
DELTA = (numpy.random.default_rng(0).standard_normal(PARAMETERS) / 100).astype("<f4").tobytes()
METRICS = '{"evaluation": {"loss": 0.5, "accuracy": 0.8}, "training": {"loss": 0.4}}'
REQUEST = """SELECT set_config('role', %s, true), set_config('request.jwt.claims', %s, true),
                    set_config('request.path', %s, true), set_config('request.headers', %s, true)"""
Claims = dict[str, Any]


def claims_of(token: str) -> Claims:
    return dict(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "==")))


def cpu_seconds(pid: int) -> float:
    """Read the CPU clock of another process, whose id Linux derives from its pid."""
    return time.clock_gettime((~pid << 3) | 2)


class Gateway:
    """Stands in for one of PostgREST's connections."""

    def __init__(self, fed: Federation) -> None:
        self.connection = fed.cluster.connect("federated_authenticator")
        self.connection.prepare_threshold = 0

    def call(self, claims: Claims, name: str, *arguments: object, **headers: object) -> Any:
        sent = {"user-agent": "bench"} | {f"x-federated-{key}": str(value) for key, value in headers.items()}
        values = [one if one is None or isinstance(one, bytes) else str(one) for one in arguments]
        with self.connection.pipeline():
            self.connection.execute(REQUEST, [claims["role"], json.dumps(claims), f"/rpc/{name}", json.dumps(sent)])
            self.connection.execute("SELECT federated.pre_request()")
            result = self.connection.execute(
                f"SELECT federated_api.{name}({', '.join(['%s'] * len(values))})", values, binary=name == "model_slice"
            )
        return result.fetchall()[0][0]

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
        fed.admin.execute("SELECT federated_register_group('app', 100000)")
        self.fed, self.gateway = fed, Gateway(fed)
        self.workload, self.sites_workload = fed.workload(PARAMETERS), fed.workload(PARAMETERS)
        self.name = fed.value("SELECT name FROM federated.workloads WHERE id = %s", self.workload)
        self.group, self.admin = self.token("app"), self.token("postgres", "admin")
        self.sites = [self.token(f"island-{number}") for number in (1, 2, 3)]

    def token(self, subject: str, role: str = "island") -> Claims:
        return claims_of(self.fed.value("SELECT federated_issue_token(%s, %s)", subject, role))

    def enroll(self, host_id: str) -> Claims:
        device = claims_of(self.gateway.call(self.group, "device_token", host_id, self.name, 100, "1 day")["token"])
        self.gateway.call(device, "accept_workload", self.workload)
        return device

    def start(self, rounds: int, cohort: int, **more: object) -> str:
        config = {"intermittent": True, "min_updates": cohort, "participation_fraction": 1e-6, **more}
        document = self.gateway.call(self.admin, "create_session", "app", self.workload, rounds, json.dumps(config))
        return str(document["id"])
