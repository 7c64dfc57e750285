"""Starts fed model serve, and times the requests of concurrent HTTP clients."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psutil

CHAT = "/v1/chat/completions"


@dataclass
class Load:
    """Holds the times of one series of requests, in seconds."""

    seconds: float = 0
    cpu_seconds: float = 0
    latencies: list[float] = field(default_factory=list)
    answers: list[Any] = field(default_factory=list)
    exact: int | None = None

    def add(self, other: "Load") -> None:
        self.seconds += other.seconds
        self.cpu_seconds += other.cpu_seconds
        self.latencies += other.latencies
        self.answers += other.answers


@dataclass
class Endpoint:
    process: psutil.Process
    address: str
    path: str

    def cpu_seconds(self) -> float:
        return sum(sum(one.cpu_times()[:2]) for one in (self.process, *self.process.children(recursive=True)))

    def load(self, bodies: list[Any], clients: int) -> Load:
        """Let each client send its next request as soon as it has an answer, over one connection."""
        waiting, replies = iter(list(enumerate(map(json.dumps, bodies)))), {}

        def client(_: int) -> None:
            with closing(HTTPConnection(self.address)) as connection:
                for at, body in waiting:
                    sent = time.perf_counter()
                    connection.request("POST", self.path, body.encode(), {"Content-Type": "application/json"})
                    text = (response := connection.getresponse()).read()
                    assert response.status == 200, text
                    replies[at] = time.perf_counter() - sent, json.loads(text)

        began, cpu_before = time.perf_counter(), self.cpu_seconds()
        with ThreadPoolExecutor(clients) as pool:
            list(pool.map(client, range(clients)))
        latencies, answers = zip(*(replies[at] for at in sorted(replies)), strict=True)
        return Load(time.perf_counter() - began, self.cpu_seconds() - cpu_before, list(latencies), list(answers))


@contextmanager
def fed_endpoint(model: Path, path: str) -> Iterator[Endpoint]:
    command = [sys.executable, "-m", "federated.commands", "model", "serve", str(model), "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout
            yield Endpoint(psutil.Process(server.pid), server.stdout.readline().strip().partition("://")[2], path)
        finally:
            server.terminate()


def clients_text(clients: int) -> str:
    return "1 client" if clients == 1 else f"{clients} clients"
