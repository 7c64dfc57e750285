"""fed model serve gives what predict() gives, to curl and to OpenAI's client, and fed ask answers an open pipe."""

import base64
import csv
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from random import Random
from threading import Semaphore, Thread

import openai
import pytest
import test_image
import test_text
import torch
from chat_bases import TEMPLATES, write_base
from openai.types import Model
from openai.types.chat import ChatCompletion, ChatCompletionChunk
from PIL import Image
from sites import saved_site
from support.answering import completion, save_model
from support.coordinator import TREE
from support.waiting import PATIENCE, until
from table_models import COLUMNS, ROW, saved_model

import federated
from federated._bases.loading import has_native_bf16
from federated._commands import model_serve, run
from federated._compute.generation import cpu_batch, turns
from federated._compute.generation.drafts import Ending
from federated._compute.generation.engine import GenerationEngine
from federated._model_server import app, connections, guard, models
from federated._model_server.queries import MAX_BODY_BYTES, MAX_ROWS
from federated._site.model.install import ModelFile, install, refresh
from federated._site.model.loading import local_model
from federated._use.answerer import Answerer
from federated._use.training_file import training_of, write_training

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
FED = [sys.executable, "-c", "import sys; sys.modules['torch'] = None; from federated._commands import main; main()"]
TEXTS = ["Where is my parcel", "Yes", "it left today, Zoë", "No it is"]
SCHEMA = {"type": "object", "properties": {"name": {"type": "string", "format": "verbatim"}}, "required": ["name"]}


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


@pytest.fixture(scope="module")
def table(tmp_path_factory):
    return saved_model(tmp_path_factory.mktemp("table") / "risk")


@pytest.fixture(scope="module")
def task(tmp_path_factory):
    return save_model(tmp_path_factory.mktemp("task") / "task", "label")


@pytest.fixture(scope="module")
def table_server(table):
    with serving(table) as served:
        yield served


@pytest.fixture(scope="module")
def task_server(task):
    with serving(task) as served:
        yield served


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


def random_classifier(recipe, folder):
    net = recipe.build()
    for weight in (one for one in net.parameters() if one.requires_grad):
        weight.data.normal_(std=0.3)
    write_training(export := test_text.exported(recipe, net, folder, "merged"), recipe.training)
    return export


def ask_together(served, bodies):
    """Send the other requests while the first one's first step is held. Return the replies and the largest batch."""
    with Steps(served.backend) as steps:
        connections = [served.send("/v1/predict", bodies[0])]
        until(lambda: steps.sizes)
        connections += [served.send("/v1/predict", body) for body in bodies[1:]]
        until(lambda: served.arrivals.qsize() == len(bodies) - 1)
        steps.release()
        return [reply_of(connection)[1]["predictions"] for connection in connections], max(steps.sizes)


def test_a_table_gets_the_predictions_of_predict(table, table_server):
    rows = [ROW, {**ROW, "age": 700}, {**ROW, "ward": None}, {**ROW, "Cost": "\ud83d"}]
    assert table_server.predict(rows, threshold=0.01) == federated.load(table).predict(rows, 0.01)
    assert table_server.predict([]) == [] and "must be an object" in table_server.predict([ROW, "text"])[1]["note"]


def test_an_omitted_key_is_an_empty_cell(table_server):
    omitted = {key: ROW[key] for key in ROW if key != "age"}
    (expected,) = table_server.predict([{**ROW, "age": None}])
    assert expected["y"] and expected["note"] == "age is missing"
    for options in ({}, {"allow": ["absent-columns"]}, {"answers": {"age": "years"}}, {"answers": {"age": "none"}}):
        assert [one["p(yes)"] for one in table_server.predict([omitted], **options)] == [expected["p(yes)"]]
    assert table_server.predict([ROW, omitted])[1] == expected
    assert "none of the model's inputs" in table_server.predict([ROW, {"other": 1}])[1]["note"]


def test_no_prediction_depends_on_the_other_rows(tmp_path, serve):
    share = {"name": "share %", "range": [0, 100], "mean": 50, "sd": 20}
    served, random = serve(saved_model(tmp_path / "risk", columns=[*COLUMNS, share])), Random(0)
    cells = {
        "Cost": [120.5, 7, "2.500", "2,5", "2.5", "1,200", "12 EUR", None, 10**400, [1], True],
        "seen": ["2022-03-04", "03/04/2022", "23/04/2022", "04/23/2022", 44_000, "", None],
        "share %": [60, 0.6, "0.6", "60%", 0],
        "ward": ["ICU", "3", "unknown", 3],
    }
    plain = {**ROW, "share %": 60}
    rows = [plain | {name: random.choice(cells[name]) for name in random.sample(list(cells), 2)} for _ in range(150)]
    rows += [{key.upper(): cell for key, cell in plain.items()}, plain]
    for options in ({}, {"answers": {"date-order": "month", "decimal": ","}}):
        together = served.predict(rows, **options)
        for row, found in zip(rows, together, strict=True):
            status, reply = served.call("/v1/predict", {"rows": [row], **options})
            assert (
                same([found]) == reply["predictions"] if status == 200 else found["note"] == reply["error"]["message"]
            )
        assert 50 < sum(one["y"] is not None for one in together) < 150


def test_a_sites_formats_settle_only_what_is_ambiguous(tmp_path, serve):
    served = serve(saved_model(tmp_path / "risk", site_answers={"decimal": ",", "date-order": "day"}))
    cases = [
        ({"Cost": "2.500", "seen": "03/04/2022"}, {"Cost": 2500, "seen": "2022-04-03"}),
        ({"Cost": "2.5", "seen": "04/23/2022"}, {"Cost": 2.5, "seen": "2022-04-23"}),
    ]
    written, meant = ([ROW | case[side] for case in cases] for side in (0, 1))
    assert served.predict(written) == same(served.predict(meant))
    found = served.predict(written[:1], answers={"date-order": "month"})
    assert found == same(served.predict([ROW | {"Cost": 2500, "seen": "2022-03-04"}]))


def test_rows_that_are_slow_to_read_hold_up_no_other_request(table_server, monkeypatch):
    backend, allowed, sizes = table_server.backend, Semaphore(0), []

    def held_read(rows, query, read=backend.read):
        sizes.append(len(rows))
        allowed.acquire()
        return read(rows, query)

    monkeypatch.setattr(backend, "read", held_read)
    slow = table_server.send("/v1/predict", {"rows": [{**ROW, "seen": "03/04/2022"}] * 20})
    until(lambda: sizes)
    quick = table_server.send("/v1/predict", {"rows": [ROW, {"age": 50}] * 200})
    until(table_server.arrivals.qsize)
    allowed.release(3)
    assert reply_of(quick)[0] == 200 and sizes[:3] == [1, 1, 400]
    allowed.release(20)
    assert reply_of(slow)[0] == 422


def test_a_row_that_stops_predict_fails_alone(table, table_server):
    rows = [ROW, *[{**ROW, "seen": "01/02/2022"}] * 2]
    with pytest.raises(federated.FederatedError):
        federated.load(table).predict(rows)
    good, bad, _ = table_server.predict(rows)
    assert [good] == table_server.predict([ROW]) and bad["y"] is None and "day or the month" in bad["note"]


def test_an_export_is_not_tuned_by_its_name(table, tmp_path, serve):
    assert serve(shutil.copytree(table, tmp_path / "fine-tuned")).call("/health")[1]["tuned"] is False


def test_another_request_never_settles_an_ambiguous_date(table_server):
    bodies = [{"rows": [{**ROW, "seen": day}]} for day in ("25/02/2022", "01/02/2022")] * 20
    with ThreadPoolExecutor(8) as pool:
        assert [status for status, _ in pool.map(table_server.call, ["/v1/predict"] * 40, bodies)] == [200, 422] * 20


@pytest.mark.parametrize(
    ("body", "headers", "status", "message"),
    [
        (b"{", {}, 400, "not valid JSON"),
        (b"[" * 100_000, {}, 400, "too many levels"),
        ([ROW], {}, 422, "must be a JSON object"),
        ({}, {}, 422, '"rows" is missing'),
        ({"rows": ["a"]}, {}, 422, "must be an object"),
        ({"rows": [{**ROW, "ward": "a" * 10_001}] * 2}, {}, 422, "ward has 10,001 characters"),
        ({"rows": "rows.csv"}, {}, 422, "must be a list"),
        ({"rows": [ROW], "threshold": 2}, {}, 422, "threshold is 2"),
        ({"rows": [ROW], "positions": True}, {}, 422, '"positions" is not supported'),
        ({"rows": [{}] * (MAX_ROWS + 1)}, {}, 413, "limit is 1,000"),
        (b"", {"Content-Length": MAX_BODY_BYTES + 1}, 413, "4 MiB"),
        ({"rows": [ROW]}, {"Host": "localhost.example"}, 403, "Host header"),
        ({"rows": [ROW]}, {"Origin": "https://page.example"}, 403, "web page"),
        ({"rows": [ROW]}, {"Origin": "null"}, 403, "web page"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_bad_request_is_refused_with_its_reason(table_server, body, headers, status, message):
    found, reply = table_server.call("/v1/predict", body, **headers)
    assert found == status and message in reply["error"]["message"]


def test_a_body_without_a_length_has_the_same_limit(table_server, monkeypatch):
    monkeypatch.setattr(table_server.backend, "max_body_bytes", 10)
    chunks = b"b\r\n" + b" " * 11 + b"\r\n"
    connection = HTTPConnection("127.0.0.1", table_server.port, timeout=PATIENCE)
    connection.request("POST", "/v1/predict", chunks, {"Transfer-Encoding": "chunked"})
    assert reply_of(connection)[0] == 413


def test_a_stalled_body_gives_up_its_place(table_server, monkeypatch):
    monkeypatch.setattr(app, "BODY_SECONDS", 0.01)
    assert table_server.call("/v1/predict", b"", **{"Content-Length": 5})[0] == 408


@pytest.mark.parametrize("sent", [b"", b"GET /hea", b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\nGET /hea"])
def test_a_connection_without_a_request_is_closed(table_server, monkeypatch, sent):
    monkeypatch.setattr(connections, "HEADER_SECONDS", 0.2)
    with socket.create_connection(("127.0.0.1", table_server.port), PATIENCE) as client, suppress(ConnectionError):
        client.sendall(sent)
        while client.recv(1000):
            client.sendall(b"l")


def test_without_a_token_only_the_own_user_is_answered(table, table_server, serve):
    if os.geteuid() != 0:
        pytest.skip("only root can ask as another user")

    def status(served, *options):
        words = ["curl", "-so", "/dev/null", "-w", "%{http_code}", "--noproxy", "*", *options]
        return subprocess.check_output([*words, f"http://127.0.0.1:{served.port}/health"], user="nobody", cwd="/")

    assert status(table_server) == b"403" and table_server.call("/health")[0] == 200
    proxied = ["-H", f"Authorization: Bearer {'a' * 16}", "-H", "Host: models.example.org"]
    assert status(serve(table, "a" * 16), *proxied) == b"200"


def test_a_closed_socket_has_no_owner():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        with socket.create_connection(listener.getsockname()) as client:
            ends = client.getsockname(), listener.getsockname()
            assert connections.socket_owner(*ends) == os.geteuid()
        assert connections.socket_owner(*ends) is None


def test_a_table_is_no_chat_model(table_server):
    with pytest.raises(openai.BadRequestError, match="use POST /v1/predict"):
        table_server.chat("Hello")
    assert "use POST /v1/predict" in table_server.call("/v1/embeddings", {})[1]["error"]["message"]


def test_a_sites_model_is_followed(tmp_path, monkeypatch, serve, capsys):
    def put_into_use(number, damage=b""):
        folder = saved_model(Path(f"v{number}"), origin={"version": str(number)})
        file = ModelFile(folder / "model.safetensors", "risk", number, "abc")
        place = Path(install(site.folder.models, file, None, training_of(folder), site.settings)["folder"])
        if damage:
            (place / "model.safetensors").write_bytes(damage)
        return federated.load(folder).predict([ROW])

    def version():
        return served.call("/health")[1]["version"]

    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(models, "POLL_SECONDS", 0.02)
    site = saved_site("north")
    expected = {1: put_into_use(1)}
    served = serve("risk")
    for number in (2, 1, 3):
        expected[number] = put_into_use(number)
        until(lambda number=number: version() == number)
        assert served.predict([ROW]) == expected[number]
    site.save(replace(site.settings, answers={"map:ward:I": "ICU"}))
    refresh(site.folder.models, site.settings)
    until(lambda: served.predict([{**ROW, "ward": "I"}]) == expected[3])

    monkeypatch.setattr(models, "POLL_SECONDS", PATIENCE)
    served = serve("risk")
    put_into_use(4, damage=b"broken")
    served.source.refresh()
    assert version() == 3 and served.predict([ROW]) == expected[3]
    assert "version 3 is still served" in served.call("/health")[1]["problem"]
    put_into_use(2)
    served.source.refresh()
    assert served.call("/health")[1] == {
        "status": "ready",
        "model": "risk",
        "version": 2,
        "tuned": False,
        "problem": None,
    }


def test_a_running_request_keeps_its_version(task, tmp_path, serve):
    (link := tmp_path / "current").symlink_to(task)
    other = save_model(tmp_path / "other", "label", target="other")
    served = serve(link)
    with Steps(served.backend) as steps:
        running = served.send("/v1/predict", {"rows": TEXTS * 5, "max_new_tokens": 3})
        until(lambda: steps.sizes)
        (tmp_path / "new").symlink_to(other)
        (tmp_path / "new").replace(link)
        until(lambda: served.source.current.backend is not served.backend)
        later = served.send("/v1/predict", {"rows": TEXTS[:1], "max_new_tokens": 3})
    assert reply_of(running)[1]["predictions"] == same(federated.load(task).predict(TEXTS * 5, max_new_tokens=3))
    assert "other" in reply_of(later)[1]["predictions"][0]


def test_texts_share_a_batch_but_not_their_thresholds(tmp_path, serve):
    recipe = test_text.recipe_on(test_text.write_base(tmp_path / "base", "bert"), multi_label=True)
    folder = random_classifier(recipe, tmp_path)
    bodies = [{"rows": TEXTS[:1]}, {"rows": [*TEXTS, ""], "threshold": 0}, {"rows": [{"note": "Yes"}], "threshold": 1}]
    replies, largest = ask_together(serve(folder), bodies)
    assert replies == [same(federated.load(folder).predict(**body)) for body in bodies] and largest == 5


def test_images_arrive_as_content_and_never_as_paths(tmp_path, serve):
    recipe = test_image.recipe_on(test_image.write_base(tmp_path / "base", "dinov2"))
    folder = random_classifier(recipe, tmp_path)
    files = sorted(test_image.write_images(tmp_path / "scans", 1).glob("*/*"))
    rows = [base64.b64encode(file.read_bytes()).decode() for file in files]
    rows[0] = f"data:image/png;base64,{rows[0]}"
    *found, path, named, other = serve(folder).predict([*rows, str(files[0]), {"path": str(files[0])}, "aGVsbG8="])
    expected = federated.load(folder).predict(files)
    assert found == same({key: row[key] for key in row if key != "path"} for row in expected) and found[0] != found[1]
    assert [row["label"] for row in (path, named, other)] == [None] * 3 and "not a PNG" in other["note"]

    Image.new("I;16", (32, 32), 300).save(flat := tmp_path / "flat.png")
    reply = serve(folder).call("/v1/predict", {"rows": [rows[1], base64.b64encode(flat.read_bytes()).decode()]})[1]
    assert "images that are nearly flat: row 2." in reply["warnings"]


def test_texts_and_objects_can_be_mixed(task_server):
    assert task_server.predict(["Yes", {"text": "Yes"}]) == same(task_server.predict(["Yes", "Yes"]))


@pytest.mark.parametrize("is_continuous", [True, False])
def test_requests_share_the_batch_of_a_language_model(task, serve, monkeypatch, is_continuous):
    monkeypatch.setattr(GenerationEngine, "is_continuous", is_continuous)
    bodies = [{"rows": [text], "max_new_tokens": 3 + 2 * at} for at, text in enumerate(reversed(TEXTS))]
    bodies.append({"rows": [{"text": "Yes"}, {"text": ""}, {"text": "x" * 700}], "max_new_tokens": 2})
    replies, largest = ask_together(serve(task), bodies)
    assert replies == [same(federated.load(task).predict(**body)) for body in bodies]
    assert largest == 4 + is_continuous


def test_packed_weights_give_the_answers_of_predict(task, tmp_path, serve, monkeypatch):
    if not has_native_bf16():
        pytest.skip("this CPU does not compute in bfloat16")
    folder = shutil.copytree(task, tmp_path / "half")
    federated.load(task).net.bfloat16().save_pretrained(folder)
    served = serve(folder)
    with monkeypatch.context() as patch:
        patch.setattr(torch.nn.functional, "linear", None)
        found = served.predict(TEXTS[:2], max_new_tokens=3)
    assert found == federated.load(folder).predict(TEXTS[:2], max_new_tokens=3)


@pytest.mark.parametrize("is_continuous", [True, False])
@pytest.mark.parametrize("rows", [["x" * 400], ["x" * 100] * 40], ids=["a long prompt", "many rows"])
def test_a_short_request_ends_before_any_long_answer(task, serve, monkeypatch, is_continuous, rows):
    monkeypatch.setattr(GenerationEngine, "is_continuous", is_continuous)
    monkeypatch.setattr(cpu_batch, "BATCH_TOKENS", 300)
    monkeypatch.setattr(cpu_batch, "STEP_TOKENS", 64)
    monkeypatch.setattr(Ending, "is_reached", lambda *_: False)
    monkeypatch.setattr(turns, "MIN_TURN_TOKENS", 4)
    served = serve(task)
    with Steps(served.backend) as steps:
        long = served.send("/v1/predict", {"rows": rows, "max_new_tokens": 150})
        until(lambda: steps.sizes)
        short = served.send("/v1/predict", {"rows": ["No"], "max_new_tokens": 2})
        until(served.arrivals.qsize)
        first, *_ = served.backend.batch
        steps.allowed.release(34)
        assert reply_of(short)[0] == 200 and not first.input[0].is_finished
        long.close()


def test_a_huge_input_is_refused_before_it_is_tokenized(task_server, monkeypatch):
    monkeypatch.setattr(task_server.backend.answerer, "encode", None)
    with pytest.raises(openai.BadRequestError, match="but the limit is 131,072"):
        task_server.chat("word " * 700_000)
    assert "limit is 131,072" in task_server.call("/v1/predict", {"rows": ["word " * 700_000]})[1]["error"]["message"]


def test_a_short_request_overtakes_a_long_one(task_server):
    with Steps(task_server.backend) as steps:
        long = task_server.send("/v1/predict", {"rows": ["Yes"] * 100, "max_new_tokens": 1})
        until(lambda: steps.sizes)
        short = task_server.send("/v1/predict", {"rows": ["No"], "max_new_tokens": 1})
        until(task_server.arrivals.qsize)
        steps.allowed.release(2)
        assert reply_of(short)[0] == 200
    assert len(reply_of(long)[1]["predictions"]) == 100


@pytest.mark.parametrize("stream", [False, True])
def test_a_request_without_a_client_is_dropped(task_server, stream):
    body = {"model": "task", "messages": [{"role": "user", "content": "Yes"}], "stream": stream}
    with Steps(task_server.backend) as steps:
        connection = task_server.send("/v1/chat/completions", body)
        steps.allowed.release(5)
        until(lambda: len(steps.sizes) == 6)
        (slot,) = task_server.backend.batch
        connection.close()
        until(lambda: slot.query.is_cancelled and task_server.guard.open_requests == 0)
    assert task_server.chat("No", max_tokens=2).usage.completion_tokens == 2
    assert len(slot.input.draft.tokens) == 5 and task_server.backend.batch == []


def test_a_full_server_refuses_at_once_and_stays_healthy(task_server, monkeypatch):
    until(lambda: task_server.guard.open_requests == 0)
    monkeypatch.setattr(guard, "MAX_REQUESTS", 1)
    with Steps(task_server.backend) as steps:
        accepted = task_server.send("/v1/predict", {"rows": ["Yes"], "max_new_tokens": 1})
        until(lambda: steps.sizes)
        with pytest.raises(openai.RateLimitError):
            task_server.chat("No")
        assert task_server.call("/health")[0] == 200
    assert reply_of(accepted)[0] == 200


def test_a_failed_step_is_survived_and_logs_no_input(task_server, monkeypatch, capfd):
    def fail():
        raise ValueError("Okafor")

    with monkeypatch.context() as patch:
        patch.setattr(task_server.backend, "step", fail)
        assert task_server.call("/v1/predict", {"rows": ["Okafor"]})[0] == 500
    good, bad = task_server.predict(["Okafor", "\ud83d"], max_new_tokens=1)
    assert good["out"] is not None and "surrogate" in bad["note"]
    log = "".join(capfd.readouterr())
    assert "ValueError in" in log and "Okafor" not in log


def events_of(served, text, **options):
    body = {"model": served.source.name, "messages": [{"role": "user", "content": text}], "stream": True, **options}
    connection = served.send("/v1/chat/completions", body)
    *events, done, _ = connection.getresponse().read().decode().split("\n\n")
    connection.close()
    assert done == "data: [DONE]"
    return [ChatCompletionChunk.model_validate_json(event.removeprefix("data: "), strict=True) for event in events]


def test_openai_clients_get_the_answers_of_predict(task, task_server):
    (model,) = task_server.client.models.list()
    assert Model.model_validate(model.to_dict(), strict=True) == task_server.client.models.retrieve("task")
    for text, expected in zip(TEXTS, same(federated.load(task).predict(TEXTS, max_new_tokens=20)), strict=True):
        reply = task_server.chat(text, max_completion_tokens=20, temperature=0, seed=1, stop=None)
        (choice,) = ChatCompletion.model_validate(reply.to_dict(), strict=True).choices
        assert {"out": choice.message.content, "note": choice.note, "probability": choice.probability} == expected
        assert (choice.finish_reason == "length") == bool(choice.note) and 0 < reply.usage.completion_tokens <= 20
        *chunks, last = events_of(task_server, text, max_tokens=20, stream_options={"include_usage": True})
        assert len(chunks) > 4 and last.usage == reply.usage and chunks[-1].choices[0].note == choice.note
        assert "".join(chunk.choices[0].delta.content or "" for chunk in chunks) == expected["out"]


def test_the_guides_client(task_server, capsys):
    (script,) = re.findall(r"test_model_server.py -->\n```python\n(.*?)```", (TREE / "docs/use.md").read_text(), re.S)
    exec(script.replace(f":{model_serve.PORT}/", f":{task_server.port}/").replace("bookings", "task"), names := {})
    names["client"].close()
    assert f" {names['choice'].probability} " in capsys.readouterr().out and names["choice"].message.content


def test_a_stream_begins_before_the_answer_is_finished(task_server):
    with Steps(task_server.backend) as steps:
        steps.allowed.release(7)
        stream = task_server.chat("Yes", max_tokens=8, stream=True)
        assert next(stream).choices[0].delta.role == "assistant" and next(stream).choices[0].delta.content
    assert [*stream][-1].choices[0].finish_reason == "length"


@pytest.mark.parametrize(("text", "settled"), [("a \n##", "a"), ("Zo\ufffd", "Zo"), ("a#b ", "a#b")])
def test_a_stream_holds_back_what_can_still_change(text, settled):
    assert Ending(None, [], ["### user:"]).settled(text) == settled


def test_answers_are_checked_against_the_schema_and_the_input(task, tmp_path, serve, monkeypatch):
    folder = shutil.copytree(task, tmp_path / "checked")
    training = training_of(folder) | {"answer": {"kind": "json"}}
    training["options"] |= {
        "inputs": ["ward", "text"],
        "schema": json.dumps(SCHEMA),
        "system": "Extract.",
        "max_length": 4,
    }
    write_training(folder, training)
    monkeypatch.setattr(Answerer, "completion", lambda *_: completion('{"name": "okafor"}', 0.9))
    served, rows = serve(folder), [{"ward": "A", "text": "Mr Okafor"}, {"ward": "B", "text": "Mr Smith"}]
    copied, invented = expected = federated.load(folder).predict(rows, positions=True)
    assert served.predict(rows, positions=True) == expected and invented["probability"] == 0
    for text in (json.dumps(rows[0]), "ward:\nA\n\ntext:\nMr Okafor"):
        (choice,) = served.chat(text).choices
        assert (choice.message.content, choice.probability, choice.finish_reason) == (copied["out"], 0.9, "stop")
        assert [chunk.choices[0].delta.content for chunk in events_of(served, text)] == ["", '{"name": "Okafor"}', None]
    assert events_of(served, json.dumps(rows[1]))[-1].choices[0].note == 'not in the input: name "okafor"'
    with pytest.raises(openai.BadRequestError, match="takes the inputs ward, text"):
        served.chat("Mr Okafor", stream=True)


def test_a_model_without_a_task_takes_a_conversation(tmp_path, serve):
    folder = write_base(tmp_path / "talk", TEMPLATES["turns"][0])
    talk = [
        {"role": role, "content": text}
        for role, text in zip(["system", "user", "assistant", "user"], TEXTS, strict=True)
    ]
    (expected,) = federated.load(folder).predict([{"messages": talk}], max_new_tokens=8)
    served = serve(folder)
    assert served.predict([{"messages": talk}], max_new_tokens=8) == [expected]
    talk[0] = {"role": "developer", "content": [{"type": "text", "text": TEXTS[0]}]}
    assert served.chat("", messages=talk, max_tokens=8).choices[0].message.content == expected["answer"]


@contextmanager
def command(*arguments, **options):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([*FED, *map(str, arguments)], text=True, **pipes, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def test_curl_with_a_token_and_tls_and_without_pytorch(table, tmp_path):
    def curl(*options):
        words = ["curl", "-s", "--noproxy", "*", "--cacert", "cert.pem", f"{url}/v1/predict", *options]
        return json.loads(subprocess.check_output([*words, "-d", json.dumps({"rows": [ROW]})], cwd=tmp_path))

    request = (
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=here -keyout key.pem -out cert.pem"
    )
    words = ["openssl", *request.split(), "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run(words, cwd=tmp_path, check=True, capture_output=True)
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text("a" * 32 + "\n")
    options = ["--port", 0, "--token-file", "token", "--cert-file", "cert.pem", "--key-file", "key.pem"]
    with command("model", "serve", table, *options, cwd=tmp_path) as server:
        url = server.stdout.readline().split()[-1]
        assert url.startswith("https://127.0.0.1:")
        assert curl("-H", f"Authorization: Bearer {'a' * 32}")["predictions"] == federated.load(table).predict([ROW])
        assert "token is missing or wrong" in curl()["error"]["message"]
        assert curl("-H", f"Authorization: Bearer {'a' * 31}") == curl()
        server.terminate()
        assert server.wait() == 0 and server.stdout.read() + server.stderr.read() == "Ctrl-C stops it.\n"


def test_sigterm_finishes_an_accepted_request(table):
    def is_closed():
        with socket.socket() as probe:
            return probe.connect_ex(address) != 0

    body = json.dumps({"rows": [ROW]}).encode()
    head = (
        f"POST /v1/predict HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\nExpect: 100-continue\r\n\r\n"
    )
    with command("model", "serve", table, "--port", 0) as server:
        address = "127.0.0.1", int(server.stdout.readline().rpartition(":")[2])
        with socket.create_connection(address) as client:
            client.sendall(head.encode())
            assert client.recv(100).startswith(b"HTTP/1.1 100")
            server.terminate()
            until(is_closed)
            client.sendall(body)
            (response := HTTPResponse(client)).begin()
            assert json.load(response)["predictions"] == federated.load(table).predict([ROW])
        assert server.wait() == 0


def test_the_service_runs_the_same_server(table, tmp_path, monkeypatch, capsys):
    for program in ("systemctl", "loginctl"):
        (tmp_path / program).write_text(f'#!/bin/sh\necho "$@" >>{tmp_path}/calls; echo running\n')
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    shutil.copytree(table, name := "my $model, 100%")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    assert run(["model", "serve", "./absent", "--port", str(port), "--background"]) == 1
    assert run(["model", "serve", name, "--port", str(port), "--background"]) == 0
    (unit,) = (tmp_path / "systemd/user").iterdir()
    assert f"enable {unit.name}" in (tmp_path / "calls").read_text() and unit.name in capsys.readouterr().out
    words = shlex.split(re.search("ExecStart=(.*)", unit.read_text())[1].replace("$$", "$").replace("%%", "%"))
    with command(*words[3:]) as server:
        assert server.stdout.readline() == f'Serving "{name}", version 1 at http://127.0.0.1:{port}\n'


def test_a_network_needs_a_token_and_tls(capsys):
    """Only the options are parsed, so nothing listens."""
    network = ["risk", "--listen", "0.0.0.0"]
    for options, message in ((["--insecure"], "needs --token-file"), (["--token-file", "t"], "needs --cert-file")):
        with pytest.raises(SystemExit):
            model_serve.parse_arguments([*network, *options])
        assert message in capsys.readouterr().err
    for options in (["--insecure"], ["--cert-file", "c", "--key-file", "k"]):
        assert model_serve.parse_arguments([*network, "--token-file", "t", *options]).listen == "0.0.0.0"


@pytest.mark.parametrize(("text", "mode", "message"), [("a" * 32, 0o644, "chmod 600"), ("\n", 0o600, "at least 16")])
def test_a_token_must_be_secret(tmp_path, capsys, text, mode, message):
    (file := tmp_path / "token").write_text(text)
    file.chmod(mode)
    assert run(["model", "serve", "none", "--token-file", str(file)]) == 1 and message in capsys.readouterr().err


def test_the_chosen_device_is_used(task, monkeypatch, capsys):
    monkeypatch.setenv("FEDERATED_DEVICE", "")
    monkeypatch.setattr("torch.backends.mps.is_available", lambda: False)
    assert run(["model", "serve", str(task), "--port", "0", "--device", "mps"]) == 1
    assert 'the device "mps" is not available' in capsys.readouterr().err


def exchange(process, line):
    process.stdin.write(line + "\n")
    process.stdin.flush()
    return process.stdout.readline()


def test_an_open_pipe_answers_each_line(table):
    rows = [ROW, {"age": 50, "visits": [{"day": 1}, {"day": 2}]}]
    with command("ask", table, "--file", "-", "--format", "jsonl") as process:
        answers = [json.loads(exchange(process, json.dumps(row))) for row in rows]
        expected = [one["p(yes)"] for one in federated.load(table).predict(rows)]
        assert [one["p(yes)"] for one in answers] == pytest.approx(expected)
        for bad, note in (("{broken", "not valid JSON"), ("{}", "empty"), ('{"seen": "01/02/2022"}', "day or")):
            answer = json.loads(exchange(process, bad))
            assert answer["prediction"] is None and note in answer["note"]
        process.stdin.write(f'\n{{"seen": "01/02/2022"}}\n5\n{json.dumps(ROW)}')
        *failed, last = map(json.loads, process.communicate()[0].splitlines())
        assert [one["prediction"] for one in failed] == [None, None] and process.returncode == 0
        assert last == answers[0]


def test_a_pipe_that_closes_at_once_is_read_by_line_and_scored(table):
    rows = [{**ROW, "seen": day, "y": "yes"} for day in ("25/02/2022", "01/02/2022", "2022-03-04")]
    with command("ask", table, "--file", "-", "--json") as process:
        output, report = process.communicate("".join(f"{json.dumps(row)}\n" for row in [*rows, ROW]))
    assert [json.loads(line)["prediction"] is None for line in output.splitlines()] == [False, True, False, False]
    assert "Scores on 3 examples" in report and "no answer to 1 of 3" in report and process.returncode == 0
    with command("ask", table, "--file", "-", "--json") as process:
        assert "no line of standard input" in process.communicate('{"other": 1}\n')[1] and process.returncode == 1


def test_an_open_pipe_writes_one_csv_header(table):
    with command("ask", table, "--file", "-") as process:
        lines = [exchange(process, json.dumps(ROW)), exchange(process, json.dumps({"id": 7, **ROW}))]
        lines.append(process.stdout.readline())
        first, second = csv.DictReader(lines)
        assert first == second and first["age"] == "61" and "no column for id" in process.communicate()[1]


def test_an_open_pipe_keeps_a_language_model_loaded(task, monkeypatch, capfd):
    reading, writing = os.pipe()
    with open(reading) as stdin, ThreadPoolExecutor(1) as pool, open(writing, "w") as pipe:
        monkeypatch.setattr("sys.stdin", stdin)
        status = pool.submit(run, ["ask", str(task), "--file", "-", "--json", "--max-new-tokens", "5"])
        for count, text in enumerate(TEXTS, 1):
            print(json.dumps({"text": text, "out": "Yes"}), file=pipe, flush=True)
            output = until(partial(captured_lines, count), lambda: not status.done())
    expected = federated.load(task).predict(TEXTS, max_new_tokens=5)
    assert [json.loads(line)["prediction"] for line in output] == [one["out"] for one in expected]
    assert status.result() == 0 and "Scores on 4 examples" in capfd.readouterr().err
    assert [json.loads(line)["correct"] for line in output] == [False] * 4


def captured_lines(count):
    """Return the captured output once it has so many lines. capfd would truncate it while it is being written."""
    text = Path("/proc/self/fd/1").read_text()
    return text.split("\n")[:-1] if text.count("\n") == count else None
