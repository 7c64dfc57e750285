"""Every command of both programs follows the same conventions, and none accepts an option and ignores it.

Commands and options are read from the help texts. A new command or option fails here until modes.py has a check for it.
"""

from __future__ import annotations

import http.server
import json
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from modes import IGNORED, JOIN, KEY, MODES, NEW_SESSION, NO_WORKLOAD, TRAINER, Mode
from safetensors.numpy import save_file
from support.coordinator import TREE, Api, token
from terminal import on_a_terminal

import federated
from federated import _commands as commands
from federated._commands import validate
from federated._commands.config import read_config
from federated._local.cluster import Cluster
from federated._util import program
from federated._version import VERSION

CONNECTION = {"--dsn", "--url", "--token-file", "--ca-file", "--insecure"}


@cache
def command_names() -> list[str]:
    listed = subprocess.run([program.path(), "--help"], capture_output=True, text=True, check=True).stdout
    return re.findall(r"^  (\w[\w-]*(?: [\w-]+)?)  ", listed, re.MULTILINE)


# Commands that connect: each is run once with each connection setting. The last is the Python half of a command.
CONNECTING = [
    *{mode.command: mode for mode in reversed(MODES) if "--url" not in " ".join(mode.effects)}.values(),
    Mode("model export", "chat out --as=peft"),
]


@dataclass
class Done:
    code: int
    out: str
    err: str


Fed = Callable[..., Done]


@pytest.fixture
def fed(capfd: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fed:
    """Python's commands run in this process, which has PyTorch loaded already."""
    monkeypatch.chdir(tmp_path)
    for name in list(os.environ):
        if re.fullmatch(r"PG[A-Z]+|FED_.*|XDG_.*|CURL_CA_BUNDLE|SSL_CERT_.*|.*_proxy", name, re.IGNORECASE):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("FEDERATED_PYTHON", str(tmp_path / "not-needed"))
    monkeypatch.setenv("PGHOST", str(tmp_path))

    def run(*words: str, stdin: str = "") -> Done:
        capfd.readouterr()
        has_format = any(word.partition("=")[0] == "--as" for word in words)
        name = commands.find(list(words))
        if name is None or (name == "model export" and not has_format):
            code = subprocess.run([program.path(), *words], input=stdin.encode(), timeout=600).returncode
        else:
            try:
                code = commands.run(list(words))
            except SystemExit as end:
                code = int(end.code or 0)
        return Done(code, *capfd.readouterr())

    return run


def options_of(fed: Fed, mode: Mode) -> dict[str, bool]:
    """Whether each option of the command takes a value."""
    found = re.findall(r"^  (--[a-z-]+)( [A-Z]| \w+\|)?", fed(*mode.words, "--help").out, re.MULTILINE)
    return {name: bool(value) for name, value in found}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Not the shared one: the lists here show everything that exists."""
    server = Cluster()
    with server.connect() as admin:
        admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
        admin.execute("CREATE ROLE north LOGIN IN ROLE federated_island")
        admin.execute("SELECT federated_register_island('north', role_name => 'north')")
    yield server
    server.close()


@pytest.fixture(scope="module")
def url(cluster: Cluster) -> Iterator[str]:
    api = Api(cluster)
    yield api.url
    api.stop()


class Empty(http.server.BaseHTTPRequestHandler):
    """A coordinator that has nothing, and remembers the tokens that it was shown."""

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.tokens.add(self.headers["Authorization"])
        self.send_response(200 if self.command == "GET" else 400)
        self.send_header("Content-Type", "application/json")
        body = json.dumps({"extension_version": VERSION} if self.path == "/rpc/extension_version" else []).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("files")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key.pem"
    names = ["-addext", "subjectAltName=DNS:localhost", "-out", "ca.pem"]
    subprocess.run(["openssl", *request.split(), *names], cwd=folder, check=True, capture_output=True)
    (folder / "token").touch(0o600)
    (folder / "token").write_text("aaaa.bbbb.cccc\n")
    rows = (f"{20 + n * 7 % 23},{'yes' if n > 30 else 'no'},s{n % 25}\n" for n in range(60))
    (folder / "sample.csv").write_text("age,ill,site\n" + "".join(rows))
    (folder / "rows.csv").write_text("age,ill\n60,yes\n")
    (folder / "questions.csv").write_text("question\nFever\n")
    columns = [{"name": "age", "range": [0, 100]}, {"name": "ill", "values": ["no", "yes"]}]
    (folder / "columns.json").write_text(json.dumps(columns))
    save_file({"w": np.zeros(2, np.float32)}, folder / "toy.safetensors")
    (folder / "settings.json").write_text('{"training": {"recipe": "table"}}')
    (folder / "project").mkdir()
    program.run("island", "keygen", str(folder / "identity"))
    program.run("island", "trust", str(folder / "trust"), "west", KEY)
    return folder


@pytest.fixture(scope="module")
def tls(files: Path) -> Iterator[Any]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Empty) as server:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(files / "ca.pem", files / "key.pem")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.tokens, server.url = set(), f"https://localhost:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def toy(cluster: Cluster) -> None:
    server = federated.connect(cluster.dsn("alice"))
    for value in (0, 1):
        server.publish("toy", {"w": np.full(2, value, np.float32)})


@pytest.fixture(scope="module")
def models(cluster: Cluster, files: Path, toy: None) -> None:
    """Workloads "chat", "topic" and "risk", and the exports "merged" and "table"."""
    torch, transformers = pytest.importorskip("torch"), pytest.importorskip("transformers")
    from tokenizers import Tokenizer, pre_tokenizers
    from tokenizers.models import WordLevel

    from federated.recipes import recipe_of

    words = Tokenizer(WordLevel({"Fever": 0, "end": 1, "cough": 2}, unk_token="Fever"))
    words.pre_tokenizer = pre_tokenizers.Whitespace()
    template = "{% for message in messages %}{{ message['content'] }} end {% endfor %}"
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=words, eos_token="end", chat_template=template)
    shape = {"hidden_size": 8, "intermediate_size": 8, "num_hidden_layers": 1, "num_attention_heads": 1}
    net = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=3, bos_token_id=0, eos_token_id=1, **shape))
    # All logits are equal, so it says its first word until the limit.
    torch.nn.init.zeros_(net.lm_head.weight)
    for part in (net, tokenizer):
        part.save_pretrained(files / "base")
    server = federated.connect(cluster.dsn("alice"))
    with pytest.MonkeyPatch.context() as patch:
        # A workload keeps only the name of its base's folder.
        patch.chdir(files)
        server.create("chat", "chat", base="base").save(files / "merged", "merged")
        server.create("topic", "text", base="base", labels=["no", "yes"])
    columns = json.loads((files / "columns.json").read_text())
    risk = recipe_of(server.create("risk", "table", columns=columns, target="ill", hidden=0).training).build()
    # "yes" from the age of 50 on.
    torch.nn.init.zeros_(risk.linear.weight), torch.nn.init.zeros_(risk.linear.bias)
    risk.linear.weight.data[1, 0] = 0.25
    server.publish("risk", risk).save(files / "table", "merged")


def use_database(monkeypatch: pytest.MonkeyPatch, cluster: Cluster) -> None:
    with cluster.connect() as admin:
        for name in ("host", "port", "user"):
            monkeypatch.setenv(f"PG{name.upper()}", str(getattr(admin.info, name)))
        monkeypatch.setenv("PGDATABASE", admin.info.dbname)


def test_every_command_has_a_mode() -> None:
    assert sorted({mode.command for mode in MODES}) == sorted(command_names())


@pytest.mark.parametrize("mode", MODES, ids=lambda mode: " ".join(mode.words)[:60])
@pytest.mark.usefixtures("models")
def test_no_option_is_ignored(
    mode: Mode,
    fed: Fed,
    cluster: Cluster,
    files: Path,
    tls: Any,
    url: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def observe(extra: str, number: int) -> str:
        """Exit status, output, new files with the CSV files' text, and the probe's rows."""
        folder = shutil.copytree(files, tmp_path / str(number))
        monkeypatch.chdir(folder)
        monkeypatch.setenv("HOME", str(folder))
        monkeypatch.setenv("FEDERATED_DEVICE", "")
        with cluster.connect() as admin:
            prepared = admin.execute(mode.prepare or NO_WORKLOAD)
            if "AS invitation" in mode.prepare:
                (folder / "invitation").write_text(prepared.fetchone()[0])
            if mode.joined:
                assert fed("join", *JOIN.replace("URL", url).split(), "--yes").code == 0
            before = {*folder.rglob("*")}
            done = fed(*({"URL": url, "TLS": tls.url}.get(word, word) for word in [*mode.words, *shlex.split(extra)]))
            rows = admin.execute(mode.probe).fetchall() if mode.probe else []
        if "--json" in extra:
            assert [json.loads(line) for line in done.out.splitlines()]
        new = sorted({*folder.rglob("*")} - before)
        shown = [f"file {path.relative_to(folder)}" for path in new]
        shown += [path.read_text("utf-8-sig") for path in new if path.suffix == ".csv"]
        return "\n".join([f"exit {done.code}", done.out + done.err, *shown, json.dumps(rows)])

    use_database(monkeypatch, cluster)
    # fed join returns where its Island would start.
    monkeypatch.setattr("federated._site.runner.run", lambda data: None)
    monkeypatch.setattr("federated._site.service.systemctl", lambda *words: False)
    monkeypatch.setattr("federated._site.service.install", lambda home: print("as a service") or 0)
    if mode.command == "install-model":
        for name, value in {"MODEL": "table/model.safetensors", "WORKLOAD": "risk", "VERSION": "2"}.items():
            monkeypatch.setenv(f"FED_{name}", value)
    checked = {word for extra in mode.effects for word in shlex.split(extra)} | {*mode.words}
    offered = options_of(fed, mode)
    covered = CONNECTION if "--dsn" in offered else set()
    assert sorted(offered.keys() - checked - covered) == [], "these options need an effect in MODES"
    plain = observe("", 0)
    assert plain.startswith(f"exit {mode.exit_code}\n") and "has no effect" not in plain, plain
    failures = []
    for number, (extra, effect) in enumerate(mode.effects.items(), 1):
        option = [word for word in shlex.split(extra) if word.startswith("--")][-1]
        if effect.startswith(("test/", "python/tests/")):
            assert option in (TREE / effect).read_text()
            continue
        pattern = re.compile(effect.replace("OPTION", option), re.MULTILINE)
        shown = observe(extra, number)
        goes_on = effect != IGNORED or shown.startswith(("exit 0\n", f"exit {mode.exit_code}\n"))
        if not pattern.search(shown) or pattern.search(plain) or not goes_on:
            failures.append(f"{extra} should show {pattern.pattern!r}:\n{shown[:1500]}")
    assert not failures, "\n\n".join([*failures, f"Without an option:\n{plain[:1500]}"])


@pytest.mark.usefixtures("models")
def test_yes_skips_the_review(fed: Fed, cluster: Cluster, files: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda prompt: "no")
    create = ["workload", "create", "reviewed", "--recipe=table", f"--like={files}/sample.csv", "--target=ill"]
    assert "No workload was created" in fed(*create, "--dsn", cluster.dsn("alice")).out
    assert "has version 1" in fed(*create, "--dsn", cluster.dsn("alice"), "--yes").out


@pytest.mark.usefixtures("toy")
def test_on_version_gets_the_result(fed: Fed, cluster: Cluster, tmp_path: Path) -> None:
    run = federated.connect(cluster.dsn("alice")).start("toy", 1, min_participants=1)
    island = ["--host-id=north", "--accept=toy:1", f"--train={TRAINER}", f"--dsn={cluster.dsn('north')}"]
    assert fed("island", "run", *island, "--once", run.id, "--on-version", 'cp "$FED_MODEL" result').code == 0
    assert (tmp_path / "result").exists()


@pytest.mark.parametrize(
    "mode",
    [*{mode.command: mode for mode in MODES}.values(), Mode("model export", "toy out")],
    ids=lambda mode: mode.command,
)
def test_conventions_of_the_command_line(mode: Mode, fed: Fed) -> None:
    shown = fed(*mode.words, "--help")
    assert (shown.code, shown.err) == (0, "") and f"fed {mode.command}" in shown.out.partition("\n  [A-Z]")[0]
    assert shown.out.startswith("usage: fed ") and fed(*mode.words, "-h") == shown
    assert "docs/" not in shown.out, "sites have no such folder"
    assert max(map(len, shown.out.splitlines())) <= 120
    mistakes = {("--colour",): "unknown option --colour\n", ("--colour=red",): "unknown option --colour\n"}
    if mode.command not in ("status", "simulate"):
        mistakes[("a", "b", "c", "d")] = "unexpected argument "
    for name, takes_value in options_of(fed, mode).items():
        mistakes[(name,) if takes_value else (f"{name}=",)] = f"{name} needs a value\n" if takes_value else ""
        mistakes[(name + name[-1],)] = f"unknown option {name}{name[-1]}; did you mean {name}?\n"
        if takes_value:
            assert fed(*mode.words, f"{name}=1", "-h").code == 0
        elif f"{name} [" not in shown.out.partition("\n  --")[2]:
            mistakes[(f"{name}=",)] = f"{name} does not take a value\n"
        else:
            del mistakes[(f"{name}=",)]
    for extra, message in mistakes.items():
        done = fed(*mode.words, *extra)
        assert (done.code, done.out) == (2, "") and done.err.startswith(f"fed: {message}"), (extra, done.err)
        assert re.search(r"\nusage: fed .*\n(.*\n){0,3}fed [a-z -]+ --help shows all options\.\n$", done.err)


def test_a_prefix_of_an_option_is_refused(fed: Fed) -> None:
    done = fed("workload", "create", "w", "--rec", "table")
    assert done.code == 2 and done.err.startswith("fed: unknown option --rec")


def test_a_value_or_an_argument_may_begin_with_a_hyphen(fed: Fed) -> None:
    assert 'but is "-e"' in fed("workload", "create", "w", "--recipe", "table", "--epsilon", "-e").err
    assert 'unexpected argument "--yes"' in fed("workload", "create", "--recipe=table", "--", "-w", "--yes").err


@pytest.fixture(scope="module")
def closed_port() -> Iterator[int]:
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


# Added to a command, with variables: its exit status and message, or None if the token reaches the coordinator.
# 0.0.0.0 is this machine under a name that the TLS rule takes for a remote one.
SETTINGS = [
    ("--dsn host=HERE", {}, 3, "HERE"),
    ("--dsn host=HERE --dsn=host=HERE/other", {}, 3, "--dsn is given more than once(?s:.*)HERE/other"),
    ("--dsn 'host=HERE password=secret'", {}, 2, "must not contain a password"),
    ('--dsn "host=HERE password=\'secret"', {}, 2, "not a valid connection string"),
    ("--dsn 'host=0.0.0.0 port=CLOSED' --insecure", {}, 3, "^(?!.*verif)"),
    ("--dsn host=HERE --url TLS", {}, 2, "--dsn and --url cannot be used together"),
    ("--token-file token", {}, 2, "--token-file needs --url"),
    ("--ca-file ca.pem", {}, 2, "--ca-file needs --url"),
    ("--url TLS", {}, 2, "--url needs a token"),
    ("--url TLS --token-file ca.pem", {}, 4, "chmod 600"),
    ("--url http://0.0.0.0:CLOSED --token-file token", {}, 4, "refusing to connect"),
    ("--url http://0.0.0.0:CLOSED --token-file token --insecure", {}, 3, "0.0.0.0"),
    ("--url TLS --token-file token", {}, 3, "certificate(?s:.*)--ca-file"),
    ("--url=TLS --token-file=token --ca-file=ca.pem", {}, None, ""),
    ("--url TLS --token-file token --insecure", {}, None, ""),
    ("--url TLS --token-file token --insecure --ca-file ca.pem", {}, None, "--ca-file has no effect"),
    ("--url TLS", {"FED_TOKEN_FILE": "token", "CURL_CA_BUNDLE": "ca.pem"}, None, ""),
    ("--url TLS", {"FED_TOKEN_FILE": "token", "SSL_CERT_FILE": "ca.pem"}, None, ""),
]
# These wait for a coordinator that is unreachable, so they get only the rows where the answer is at once.
PATIENT = {"island run", "island step", "model import", "model export", "session watch", "base upload", "base download"}


@pytest.mark.parametrize("mode", CONNECTING, ids=lambda mode: " ".join(mode.words)[:40])
@pytest.mark.usefixtures("models")
def test_conventions_of_connecting(
    mode: Mode, fed: Fed, files: Path, tls: Any, closed_port: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def filled(text: str) -> str:
        return text.replace("HERE", str(tmp_path)).replace("TLS", tls.url).replace("CLOSED", str(closed_port))

    if "--url" not in options_of(fed, mode):
        return
    shutil.copytree(files, tmp_path, dirs_exist_ok=True)
    (tmp_path / "ca.pem").chmod(0o644)
    words = shlex.split(shlex.join(mode.words).replace(" --dsn user=north", ""))
    for extra, variables, code, message in SETTINGS:
        if code == 3 and mode.command in PATIENT and "--as=peft" not in words:
            continue
        tls.tokens.clear()
        with monkeypatch.context() as patch:
            for name, value in variables.items():
                patch.setenv(name, value)
            done = fed(*words, *shlex.split(filled(extra)))
        assert re.search(filled(message), done.err) and "secret" not in done.err, (extra, done)
        assert tls.tokens == ({"Bearer aaaa.bbbb.cccc"} if code is None else set()), (extra, done)
        assert done.code == code if code else done.code in (0, 1), (extra, done)
    unverified = fed(*words, "--dsn", f"host=0.0.0.0 port={closed_port}")
    assert "sslmode=verify-full" in unverified.err
    assert unverified.code == 4

    assert fed("login", tls.url, "--ca-file", "ca.pem", stdin="from.the.login\n").code == 0
    monkeypatch.delenv("PGHOST")
    # Without the login, libpq fails before it tries this machine's own server.
    monkeypatch.setenv("PGSSLMODE", "invalid")
    tls.tokens.clear()
    if mode.command not in ("island run", "island step"):
        fed(*words)
        assert tls.tokens == {"Bearer from.the.login"}
    else:
        assert "--token-file needs --url" in fed(*words, "--token-file", "token").err, "Islands do not use the login"


def test_login(
    fed: Fed,
    cluster: Cluster,
    files: Path,
    tls: Any,
    url: str,
    toy: None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def settings(*options: str) -> dict[str, Any]:
        return dict(json.loads(fed("connection", "--json", *options).out))

    folder, good = tmp_path / ".config/federated/login", token(cluster, "alice", "creator")
    done = fed("login", tls.url.removeprefix("https://"), "--ca-file", str(files / "ca.pem"), stdin="a.b.c")
    assert done.code == 0 and "PGHOST is set and takes precedence" in done.err
    assert settings()["source"] == "PGHOST"
    monkeypatch.delenv("PGHOST")
    monkeypatch.setenv("PGSSLMODE", "invalid")
    assert (settings()["url"], settings()["ca_file"]) == (tls.url, str(folder / "ca.pem"))

    done = fed("login", f"{url}/", stdin=f"Bearer {good}\n")
    assert done.code == 0 and good not in done.out + done.err
    assert {path.name: path.stat().st_mode & 0o777 for path in folder.iterdir()} == {
        "login.json": 0o600,
        "token": 0o600,
    }
    for stdin, code in ((good[:-4] + "AAAA", 1), ("", 2)):
        assert fed("login", url, stdin=stdin).code == code
    assert len([*folder.iterdir()]) == 2 and "\ttoy\t" in fed("workload", "list").out, "the earlier login stays"

    monkeypatch.setenv("FED_TOKEN_FILE", str(files / "token"))
    assert settings()["token_file"] == str(folder / "token"), "that one may be for another coordinator"
    assert settings("--url", url)["token_file"] == str(files / "token")
    monkeypatch.delenv("FED_TOKEN_FILE")
    assert settings("--url", f"{url}/")["token_file"] == str(folder / "token")
    for other in (tls.url, url[:-1], f"{url}/other"):
        assert "--url needs a token" in fed("connection", "--url", other).err
    assert settings("--dsn", "")["url"] is None
    # The package's functions find the database as psql does.
    with monkeypatch.context() as patch:
        calls: list[tuple[str, ...]] = []
        patch.setattr(program, "run", lambda *words, **options: calls.append(words))
        patch.setattr("federated._client.connections.coordinator.Database.open", lambda self: None)
        patch.setattr("federated._client.connections.coordinator.Database.extension_version", lambda self: VERSION)
        federated.Island("north")._inner.fetch("toy", tmp_path / "toy.safetensors")
        federated.connect()._coordinator.fed("session", "list")
    assert [words[0] for words in calls] == ["model", "connection", "session"]
    assert [words[-2:] for words in calls] == [("--dsn", "")] * 3

    (folder / "login.json").write_text("{")
    assert "could not read the saved login" in fed("workload", "list").err
    assert fed("logout").code == 0 and not folder.exists()
    assert settings()["source"] == "libpq's defaults"


def test_lists_and_sessions(
    fed: Fed,
    cluster: Cluster,
    url: str,
    toy: None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    use_database(monkeypatch, cluster)
    with cluster.connect() as admin:
        admin.execute(NEW_SESSION)
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text(token(cluster, "ada", "admin"))
    https = ["--url", url, "--token-file", "token"]
    for words, title in (
        ("workload list", "ID"),
        ("model list toy", "VERSION"),
        ("island list", "ISLAND"),
        ("island list --workload toy", "ISLAND"),
        ("session list", "ID"),
    ):
        direct, remote = (fed(*words.split(), "--json", *where).out for where in ([], https))
        assert direct.count("\n") == remote.count("\n") == 1
        assert [list(row) for row in json.loads(direct)] == [list(row) for row in json.loads(remote)] != []
        assert len(fed(*words.split()).out.splitlines()) == len(json.loads(direct)), "a pipe gets no header"
        assert on_a_terminal(*words.split())[0].startswith(f"{title} ")
    assert "fed island list --workload W" in fed("island", "list", "--dsn", "user=alice").err

    (tmp_path / "token").write_text(token(cluster, "alice", "creator"))
    for where in (["--dsn", "user=alice"], https):
        name = f"Köln {len(where)}"
        start = ["session", "start", name, "--workload=toy", "--rounds=2", '--config={"min_participants": 9}', *where]
        first = fed(*start).out.strip()
        reason = ", ".join(["lunch"] * 60)
        assert fed("session", "pause", name.replace("ö", "o\u0308"), "--reason", reason, *where).code == 0
        assert f"session {first}\n{name}\n" in (shown := fed("session", "show", first[:8].upper(), *where).out)
        assert f"paused: {reason}" in shown and "\033" not in shown
        assert fed("session", "resume", first.replace("-", ""), *where).code == 0
        assert json.loads(fed("session", "show", name, "--json", *where).out)["status"] == "recruiting"
        assert f'session "{first[:3]}" does not exist' in fed("session", "cancel", first[:3], *where).err
        fed(*start)
        twice = fed("session", "cancel", name, *where)
        assert twice.code == 1 and "matches 2 sessions" in twice.err and f"{first[:8]} (recruiting)" in twice.err

        for version in ("1", "2"):
            fed("model", "rollback", "toy", version, *where)
            rows = [line.split("\t") for line in fed("model", "list", "toy", *where).out.splitlines()]
            assert [row[0] for row in rows if row[1] == "yes"] == [version]


@pytest.mark.usefixtures("toy")
def test_both_programs_read_config_alike(fed: Fed, cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "rate").write_text("0.25")
    (tmp_path / "a=b.json").write_text(json.dumps({"batch_size": 4, "seed": 2**62 + 1}))
    server = federated.connect(cluster.dsn("alice"))
    start = ["session", "start", "--workload=toy", "--rounds=1", "--dsn", cluster.dsn("alice")]
    for settings, expected in (
        (["algorithm=fed_prox", "allow_join=false"], {"algorithm": "fed_prox", "allow_join": False}),
        (["learning_rate=@rate", "islands=a,b,c"], {"learning_rate": 0.25, "islands": ["a", "b", "c"]}),
        (["base_version=1", "best_metric=a,b"], {"base_version": "1", "best_metric": "a,b"}),
        (
            ['base_version="1"', "islands=7", "min_participants=1"],
            {"base_version": "1", "islands": ["7"], "min_participants": 1},
        ),
        (["batch_size=3", "local_epochs=2", "a=b.json"], {"batch_size": 4, "local_epochs": 2, "seed": 2**62 + 1}),
        (['{"local_epochs": 5}', "@a=b.json", "seed=1", "seed=2"], {"local_epochs": 5, "batch_size": 4, "seed": 2}),
        (
            ['{"local_epochs": 5, "seed": 1}', "batch_size=3", '{"seed": 2}'],
            {"local_epochs": 5, "batch_size": 3, "seed": 2},
        ),
    ):
        started = fed(*start, *(f"--config={setting}" for setting in settings))
        assert started.code == 0, started.err
        (run := server.run(started.out.strip())).cancel()
        assert run.document["given"] == read_config(settings) == expected
    for setting, message in (("seed", "must be KEY=VALUE"), ("=1", "must be KEY=VALUE"), ("seed=@none", "none")):
        refused = fed(*start, "--config", setting)
        assert refused.code == 1 and message in refused.err
        with pytest.raises(federated.FederatedError, match=message):
            read_config([setting])


@pytest.mark.usefixtures("toy")
def test_a_settings_file_of_the_dashboard_merges_with_other_objects(fed: Fed, cluster: Cluster, tmp_path: Path) -> None:
    server = federated.connect(cluster.dsn("alice"))
    with cluster.connect() as admin:
        [(workload_id,)] = admin.execute("SELECT federated_find_workload('toy')")
    saved = {"name": "saved", "base_workload_id": workload_id, "total_rounds": 3, "config": {"batch_size": 4}}
    (tmp_path / "saved.json").write_text(json.dumps(saved))
    settings = ('{"secure_aggregation": true, "batch_size": 2}', "@saved.json", '{"local_epochs": 2}')
    started = fed("session", "start", "--dsn", cluster.dsn("alice"), *(f"--config={setting}" for setting in settings))
    assert started.code == 0, started.err
    (run := server.run(started.out.strip())).cancel()
    assert run.document["given"] == {"secure_aggregation": True, "batch_size": 4, "local_epochs": 2}
    assert (run.document["name"], run.document["total_rounds"]) == ("saved", 3)


def test_model_validate_merges_objects() -> None:
    args = validate.parse(["w", "--folds=2", '--config={"secure_aggregation": true}', '--config={"local_epochs": 2}'])
    assert args.config == {"secure_aggregation": True, "local_epochs": 2}


def test_workload_delete(fed: Fed, cluster: Cluster, url: str, tmp_path: Path) -> None:
    (tmp_path / "token").touch(0o600)
    (tmp_path / "token").write_text(token(cluster, "alice", "creator"))
    server = federated.connect(cluster.dsn("alice"))
    for where in (["--dsn", cluster.dsn("alice")], ["--url", url, "--token-file", "token"]):
        server.publish("typo", {"w": np.zeros(2, np.float32)})
        (run := server.start("typo", 1, min_participants=9)).cancel()
        delete = ["workload", "delete", "typo", *where]
        assert f"fed session delete {run.id[:8]}\n" in fed(*delete, "--yes").err
        fed("session", "delete", run.id[:8], *where)
        assert fed(*delete).code == 2
        on_a_terminal(*delete, typed="\n", status=1)
        assert 'deleted workload "typo" with 1 model version' in on_a_terminal(*delete, typed="y\n")[-1]
        assert "does not exist" in fed(*delete, "--yes").err


# The shell programs that users run. Only their option parsers run here, because they change the machine.
