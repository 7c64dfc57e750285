"""fed model serve gives what predict() gives, to curl and to OpenAI's client."""

import base64
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
from contextlib import suppress
from dataclasses import replace
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path

import openai
import pytest
import test_image
import test_text
import torch
from chat_bases import TEMPLATES, write_base
from openai.types import Model
from openai.types.chat import ChatCompletion
from PIL import Image
from sites import saved_site
from support.answering import completion, save_model
from support.coordinator import TREE
from support.serving import (
    TEXTS,
    Steps,
    command,
    events_of,
    reply_of,
    same,
    serve,  # noqa: F401 - a fixture
    serving,
)
from support.waiting import PATIENCE, until
from table_models import ROW, saved_model

import federated
from federated._bases.loading import has_native_bf16
from federated._commands import model_serve, run
from federated._compute.generation import cpu_batch, turns
from federated._compute.generation.drafts import Ending
from federated._compute.generation.engine import GenerationEngine
from federated._model_server import app, connections, guard, models
from federated._model_server.queries import MAX_BODY_BYTES, MAX_ROWS
from federated._site.model.install import ModelFile, install, refresh
from federated._use.answerer import Answerer
from federated._use.training_file import training_of, write_training

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SCHEMA = {"type": "object", "properties": {"name": {"type": "string", "format": "verbatim"}}, "required": ["name"]}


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


def test_an_export_is_not_tuned_by_its_name(table, tmp_path, serve):  # noqa: F811
    assert serve(shutil.copytree(table, tmp_path / "fine-tuned")).call("/health")[1]["tuned"] is False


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


def test_without_a_token_only_the_own_user_is_answered(table, table_server, serve):  # noqa: F811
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


def test_a_sites_model_is_followed(tmp_path, monkeypatch, serve, capsys):  # noqa: F811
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


def test_a_running_request_keeps_its_version(task, tmp_path, serve):  # noqa: F811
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


def test_texts_share_a_batch_but_not_their_thresholds(tmp_path, serve):  # noqa: F811
    recipe = test_text.recipe_on(test_text.write_base(tmp_path / "base", "bert"), multi_label=True)
    folder = random_classifier(recipe, tmp_path)
    bodies = [{"rows": TEXTS[:1]}, {"rows": [*TEXTS, ""], "threshold": 0}, {"rows": [{"note": "Yes"}], "threshold": 1}]
    replies, largest = ask_together(serve(folder), bodies)
    assert replies == [same(federated.load(folder).predict(**body)) for body in bodies] and largest == 5


def test_images_arrive_as_content_and_never_as_paths(tmp_path, serve):  # noqa: F811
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
def test_requests_share_the_batch_of_a_language_model(task, serve, monkeypatch, is_continuous):  # noqa: F811
    monkeypatch.setattr(GenerationEngine, "is_continuous", is_continuous)
    bodies = [{"rows": [text], "max_new_tokens": 3 + 2 * at} for at, text in enumerate(reversed(TEXTS))]
    bodies.append({"rows": [{"text": "Yes"}, {"text": ""}, {"text": "x" * 700}], "max_new_tokens": 2})
    replies, largest = ask_together(serve(task), bodies)
    assert replies == [same(federated.load(task).predict(**body)) for body in bodies]
    assert largest == 4 + is_continuous


def test_packed_weights_give_the_answers_of_predict(task, tmp_path, serve, monkeypatch):  # noqa: F811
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
def test_a_short_request_ends_before_any_long_answer(task, serve, monkeypatch, is_continuous, rows):  # noqa: F811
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


def test_answers_are_checked_against_the_schema_and_the_input(task, tmp_path, serve, monkeypatch):  # noqa: F811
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


def test_a_model_without_a_task_takes_a_conversation(tmp_path, serve):  # noqa: F811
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
