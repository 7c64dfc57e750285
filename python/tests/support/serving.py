"""Runs the model server in a thread, and fed without PyTorch in a process."""

import json
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from http.client import HTTPConnection
from threading import Semaphore, Thread

import openai
import pytest
from openai.types.chat import ChatCompletionChunk

from federated._model_server import app, models
from federated._site.model.loading import local_model
from support.waiting import PATIENCE

FED = [sys.executable, "-c", "import sys; sys.modules['torch'] = None; from federated._commands import main; main()"]
TEXTS = ["Where is my parcel", "Yes", "it left today, Zoë", "No it is"]


class Served:
    def __init__(self, source, port, guard):
        self.source, self.port, self.guard = source, port, guard
        self.arrivals = guard.app.routes[0].endpoint.__self__.scheduler.arrivals
        self.backend = source.current.backend
        self.client = openai.OpenAI(base_url=f"http://127.0.0.1:{port}/v1", api_key="unused", max_retries=0)

    def send(self, path, body=None, **headers):
        connection = HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        content = body if body is None or isinstance(body, bytes) else json.dumps(body)
        connection.request("GET" if body is None else "POST", path, content, headers)
        return connection

    def call(self, path, body=None, **headers):
        return reply_of(self.send(path, body, **headers))

    def predict(self, rows, **options):
        status, reply = self.call("/v1/predict", {"rows": rows, **options})
        assert status == 200, reply
        return reply["predictions"]

    def chat(self, text, **options):
        options = {"model": self.source.name, "messages": [{"role": "user", "content": text}], **options}
        return self.client.chat.completions.create(**options)


def reply_of(connection):
    response = connection.getresponse()
    reply = response.status, json.load(response)
    connection.close()
    return reply


@contextmanager
def serving(name, token=None):
    with local_model(str(name)) as folder, socket.create_server(("127.0.0.1", 0)) as listener:
        source = models.ModelSource(str(name), folder)
        with app.http_server(source, listener, token) as server:
            served = Served(source, listener.getsockname()[1], server.config.app)
            (thread := Thread(target=server.run, args=([listener],))).start()
            try:
                yield served
            finally:
                served.client.close()
                server.should_exit = True
                thread.join()


@pytest.fixture
def serve():
    with ExitStack() as stack:
        yield lambda *arguments: stack.enter_context(serving(*arguments))


class Steps:
    """Holds a backend before each step until it is allowed, and records the size of each batch."""

    def __init__(self, backend):
        self.backend, self.step, self.sizes, self.allowed = backend, backend.step, [], Semaphore(0)

    def __enter__(self):
        self.backend.step = self.held_step
        return self

    def held_step(self):
        self.sizes.append(len(self.backend.batch))
        self.allowed.acquire()
        self.step()

    def release(self):
        self.allowed.release(10_000)

    def __exit__(self, *_):
        self.release()
        del self.backend.step


def same(rows):
    """Allow for the rounding of another batch."""
    return [
        {key: pytest.approx(one, rel=1e-4) if type(one) is float else one for key, one in row.items()} for row in rows
    ]


def events_of(served, text, **options):
    body = {"model": served.source.name, "messages": [{"role": "user", "content": text}], "stream": True, **options}
    connection = served.send("/v1/chat/completions", body)
    *events, done, _ = connection.getresponse().read().decode().split("\n\n")
    connection.close()
    assert done == "data: [DONE]"
    return [ChatCompletionChunk.model_validate_json(event.removeprefix("data: "), strict=True) for event in events]


@contextmanager
def command(*arguments, **options):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([*FED, *map(str, arguments)], text=True, **pipes, **options) as process:
        try:
            yield process
        finally:
            process.kill()
