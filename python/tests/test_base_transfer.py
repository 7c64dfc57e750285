"""The coordinator holds the base: its upload, and sites that reach nothing but the coordinator."""

import itertools
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import closing, nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import huggingface_hub
import numpy as np
import pytest
import safetensors.numpy
import test_image
import test_text
from chat_bases import TEMPLATES, write_base
from conftest import package_programs
from relay import Relay
from support.coordinator import TREE, own_home  # noqa: F401 - a fixture
from support.waiting import PATIENCE, until
from test_serve import folder, trial, url_of  # noqa: F401 - fixtures

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._bases import files
from federated._bases.contents import weights_of
from federated._client.base_transfer.download import check_manifest, download_base
from federated._client.base_transfer.upload import Upload
from federated._client.creation import exported_version
from federated._local.fed_serve import tokens
from federated._site import enrollment
from federated._site.consent.screen import base_line
from federated._site.invitation import fetch_ca
from federated._util import program

MB = 1 << 20
NUMBERS = itertools.count()
UNSHARE = ["unshare", "--net", *(["--user", "--map-root-user"] if os.geteuid() else [])]


@pytest.fixture
def creator(trial):  # noqa: F811
    return federated.connect(trial.user_dsn())


@pytest.fixture
def https(trial):  # noqa: F811
    if not trial.url:
        pytest.skip(trial.no_http)
    return trial.url


@pytest.fixture
def move_to_site(tmp_path, monkeypatch):
    """Return a function after which this process no longer knows the creator's folder."""
    return lambda: monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "site"))


def new_workload(creator, parent, size=3 * MB, card="license: mit"):
    """Create a workload whose base is a folder of random bytes, and return its name and description of the base."""
    name = f"based{next(NUMBERS)}"
    (parent / name / "1_Pooling").mkdir(parents=True)
    (parent / name / "model.safetensors").write_bytes(random.Random(name).randbytes(size))
    texts = {"config.json": "{}", "1_Pooling/config.json": "[]", "NOTICE": "", "README.md": f"---\n{card}\n---\n"}
    for file, text in {**texts, "patients.json": "private", "own.py": "code"}.items():
        (parent / name / file).write_text(text)
    base = files.describe(str(parent / name))
    number = creator._coordinator.call("create_workload", name=name)
    creator._coordinator.call("set_training", workload_id=number, training={"recipe": "chat", "base": base})
    return name, base


def contents(path):
    return {str(file.relative_to(path)): file.read_bytes() for file in path.rglob("*") if file.is_file()}


def uploaded(path):
    return {name: data for name, data in contents(path).items() if name not in ("patients.json", "own.py")}


def status(creator, workload):
    return creator._coordinator.ask("base", workload=workload)["status"]


def invited_site(creator, url, workload):
    """Return a site that has not joined, and the arguments of its obtain_base()."""
    ca = fetch_ca(url, code := creator.invite(workload, f"of-{workload}"))
    return enrollment.invited_site(url, enrollment.find_invitation(url, code, ca), "file"), ca, code


@pytest.mark.parametrize("protocol", ["https", "database"])
def test_a_site_gets_the_base_before_and_after_it_joins(
    protocol, creator, tmp_path, move_to_site, capsys, request, monkeypatch
):
    url = request.getfixturevalue("https") if protocol == "https" else url_of(request.getfixturevalue("trial"))
    name, base = new_workload(creator, tmp_path)
    creator.upload_base(name)
    assert re.search(r"Size: 3\.1 MB.*backups(?s:.*)License: mit\n.*Who can download", capsys.readouterr().out)
    site, ca, code = invited_site(creator, url, name)
    site.obtain_base(ca, code)
    assert files.fetch(base) == tmp_path / name, "the own disk comes first"

    move_to_site()
    site.obtain_base(ca, code)
    copy = files.fetch(base)
    assert contents(copy) == uploaded(tmp_path / name)
    assert not site.folder.path.exists(), "a dry run leaves no site"
    monkeypatch.setattr("federated._site.consent.screen.stored_weights", lambda _: {})
    assert re.search("from the coordinator.*license mit.*3.1 MB", base_line(base, copy))

    site.settings = replace(site.settings, summary={"examples": 7})
    enrollment.redeem(site, enrollment.find_invitation(url, code, ca), code, ca)
    for damage in ((copy / "1_Pooling/config.json").unlink, lambda: (copy / "model.safetensors").write_text("damaged")):
        damage()
        site.obtain_base()
        assert contents(files.fetch(base)) == uploaded(tmp_path / name)


def test_islands_that_start_together_download_one_copy(creator, tmp_path, move_to_site, capsys):
    name, base = new_workload(creator, tmp_path)
    creator.upload_base(name)
    move_to_site()
    barrier = threading.Barrier(2)

    def connect():
        barrier.wait(PATIENCE)
        return nullcontext(creator._coordinator)

    other = threading.Thread(target=download_base, args=(connect, name, base))
    other.start()
    download_base(connect, name, base)
    other.join()
    assert capsys.readouterr().err.count("Downloading") == 1
    assert list((tmp_path / "site").rglob("*.safetensors")) == [files.fetch(base) / "model.safetensors"]


def test_the_hub_comes_last(creator, trial, tmp_path, move_to_site, monkeypatch, closed_port):  # noqa: F811
    name, base = new_workload(creator, tmp_path)
    of_hub = {**base, "name": "acme/small", "revision": "0" * 40}
    monkeypatch.setattr(huggingface_hub, "snapshot_download", lambda *_, **__: tmp_path / name)
    move_to_site()

    def unreachable():
        return nullcontext(federated.connect(f"host=127.0.0.1 port={closed_port}")._coordinator)

    for connect in (lambda: nullcontext(creator._coordinator), unreachable):
        download_base(connect, name, of_hub)
        assert files.fetch(of_hub) == tmp_path / name
    with pytest.raises(FederatedError) as caught:
        download_base(unreachable, name, base)
    assert caught.value.exit_code == 3, "the Hub does not have a private base"

    creator.upload_base(name)
    site, ca, code = invited_site(creator, url_of(trial), name)
    (policy := tmp_path / "policy.json").write_text('{"bases": ["acme/small"]}')
    site.settings = replace(site.settings, training={"recipe": "chat", "base": of_hub}, policy=str(policy))
    site.obtain_base(ca, code)
    assert files.fetch(of_hub) == tmp_path / name, "the coordinator cannot vouch for a name"
    site.settings = replace(site.settings, policy=None)
    site.obtain_base(ca, code)
    assert files.is_downloaded(files.fetch(of_hub))
    (tmp_path / name / "model.safetensors").write_text("the model that really has this name")
    site.settings = replace(site.settings, policy=str(policy))
    with pytest.raises(FederatedError, match="does not match"):
        site.obtain_base(ca, code)


@pytest.mark.parametrize(
    "name", ["model.safetensors", "../config.json", "/a.json", "a/b.json", ".a.json", "own.py", "chat_template.jinja"]
)
def test_a_site_takes_only_the_workloads_files(name):
    base = {"name": "small", "files": {"model.safetensors": "a" * 64}}
    offered = [{"name": file, "sha256": "a" * 64} for file in ("model.safetensors", "LICENSE")]
    check_manifest({"files": offered}, base)
    with pytest.raises(FederatedError, match=re.escape(name)):
        check_manifest({"files": [*offered, {"name": name, "sha256": "b" * 64}]}, base)


def test_a_gated_base_needs_confirmation(creator, trial, tmp_path, monkeypatch):  # noqa: F811
    name, _ = new_workload(creator, tmp_path, 10, "extra_gated_prompt: Tell us who you are")
    command = ["workload", "upload-base", name, "--dsn", trial.user_dsn()]
    with pytest.raises(FederatedError, match="may_redistribute"):
        creator.upload_base(name)
    assert (commands.run(command), status(creator, name)) == (1, "absent")
    assert (commands.run([*command, "--yes"]), status(creator, name)) == (0, "stored")

    number = creator._coordinator.workload_id(new_workload(creator, tmp_path, 10)[0])
    for gated in ("manual", False):
        info = SimpleNamespace(gated=gated, private=False)
        monkeypatch.setattr(huggingface_hub, "model_info", lambda *_, info=info, **__: info)
        upload = Upload(creator._coordinator, number)
        assert not Upload(creator._coordinator, number).is_gated and upload.folder
        upload.base["revision"] = "0" * 40
        assert upload.is_gated == bool(gated)


@pytest.mark.parametrize("damaged_file", ["", "model.safetensors"])
def test_the_free_disk_is_checked_first(damaged_file, creator, trial, tmp_path):  # noqa: F811
    name, _ = new_workload(creator, tmp_path)
    creator.upload_base(name)
    size, damage = ("4m", f'head -c {3 * MB} /dev/zero >"$0/{damaged_file}"') if damaged_file else ("1m", "true")
    script = f'mount -t tmpfs -o size={size} none "$0" || exit 77; {damage}; "$@"; status=$?; ls -A "$0"; exit $status'
    (disk := tmp_path / "disk").mkdir()
    command = [program.path(), "base", "download", name, disk, "--dsn", trial.user_dsn()]
    require_namespaces()
    done = subprocess.run([*UNSHARE, "--mount", "sh", "-c", script, disk, *command], capture_output=True, text=True)
    if done.returncode == 77:
        pytest.skip(f"a small disk cannot be mounted: {done.stderr}")
    assert (done.returncode, done.stdout.strip()) == (1, damaged_file) and "needs 3.1 MB more" in done.stderr


@pytest.mark.parametrize(("protocol", "victim"), [("https", "fed"), ("https", "link"), ("database", "coordinator")])
def test_transfers_resume_after_a_kill(protocol, victim, creator, trial, tmp_path, request):  # noqa: F811
    # Over HTTPS, a file of more than 32 slices arrives as three ranges.
    size = (36 if victim == "fed" else 24) * MB
    name, _ = new_workload(creator, tmp_path, size)
    if protocol == "https":
        request.getfixturevalue("https")
        relay = Relay(("127.0.0.1", trial.port + 1))
        tokens.write_secret(token := tmp_path / "token", tokens.lasting_token(trial))
        way = [f"--url=https://127.0.0.1:{relay.address[1]}", "--token-file", token, "--ca-file", trial.tls / "ca.pem"]
    else:
        relay = Relay(f"{trial.socket}/.s.PGSQL.{trial.port}")
        way = ["--dsn", f"{trial.user_dsn()} host=127.0.0.1 port={relay.address[1]} application_name=victim"]

    def interrupt(*arguments):
        command = [program.path(), "base", *arguments, *way]
        relay.count_anew(limit=size * 3 // 4)
        with subprocess.Popen(command) as process:
            try:
                until(lambda: relay.is_holding, lambda: process.poll() is None)
                until(lambda: arguments[0] == "download" or stored_slices() > 4)
                until(lambda: arguments[0] == "upload" or written() > 4 * MB)
                if victim == "fed":
                    process.kill(), process.wait()
                elif victim == "coordinator":
                    crash(trial)
                relay.cut()
                assert (subprocess.call(command) if victim == "fed" else process.wait(PATIENCE)) == 0
            finally:
                process.kill()
        assert size // 8 < relay.passed < size - 3 * MB, "only the rest is sent"

    def stored_slices():
        return max(len(file["present"] or ()) for file in creator._coordinator.ask("base", workload=name)["files"])

    def written():
        return sum(512 * part.stat().st_blocks for part in (tmp_path / "copy").glob(".*.part"))

    if victim == "coordinator" and trial.url:
        request.addfinalizer(lambda: until(lambda: has_live_pool(trial)))
    with closing(relay):
        interrupt("upload", name, tmp_path / name)
        interrupt("download", name, tmp_path / "copy")
    assert files.digests(tmp_path / "copy") == files.digests(tmp_path / name)


def has_live_pool(trial):  # noqa: F811
    """Say whether PostgREST has replaced all 20 connections of its pool, which the next tests share."""
    try:
        server = federated.connect(url=trial.url, token=tokens.lasting_token(trial), ca_file=trial.tls / "ca.pem")
        for _ in range(20):
            server.runs()
    except FederatedError:
        return False
    return True


def crash(trial):  # noqa: F811
    """Kill the transfer's backend, after which PostgreSQL ends all others and recovers from its log."""
    with trial.connect() as admin:
        (pid,) = admin.execute("SELECT pid FROM pg_stat_activity WHERE application_name = 'victim'").fetchone()
        os.kill(pid, signal.SIGKILL)
        with pytest.raises(Exception, match=r"connection|SSL"):
            admin.execute("SELECT pg_sleep(%s)", [PATIENCE])


@pytest.mark.parametrize("kind", ["base", "model"])
def test_acknowledged_slices_that_were_lost_are_sent_again(kind, creator, trial, tmp_path):  # noqa: F811
    """A real crash loses slices only by chance, so the test deletes them."""
    if kind == "base":
        name, _ = new_workload(creator, tmp_path, 8 * MB)
        upload, download = ["upload", name, tmp_path / name], ["download", name, tmp_path]
        source = tmp_path / name / "model.safetensors"
    else:
        safetensors.numpy.save_file({"w": np.arange(2 * MB, dtype="f4")}, source := tmp_path / "source")
        upload, download = ["import", "lost", source, "--create"], ["export", "lost", tmp_path / "model.safetensors"]
    with closing(Relay(f"{trial.socket}/.s.PGSQL.{trial.port}")) as relay, trial.connect() as admin:
        dsn = ["--dsn", f"{trial.user_dsn()} host=127.0.0.1 port={relay.address[1]}"]
        relay.count_anew(limit=6 * MB)
        with subprocess.Popen([program.path(), kind, *upload, *dsn]) as process:
            try:
                until(lambda: relay.is_holding and lose_slices(admin, 8 * MB), lambda: process.poll() is None)
                relay.count_anew()
                assert process.wait(PATIENCE) == 0
            finally:
                process.kill()
        subprocess.run([program.path(), kind, *download, *dsn], check=True)
    assert (tmp_path / "model.safetensors").read_bytes()[-8 * MB :] == source.read_bytes()[-8 * MB :]


def lose_slices(admin, size):
    """Delete the stored slices of the newest vector of this size, and return their number."""
    newest = "SELECT id, relation FROM federated.vectors WHERE bytes = %s ORDER BY id DESC"
    vector, relation = admin.execute(newest, [size]).fetchone()
    return admin.execute(
        f"WITH pages AS (DELETE FROM federated.{relation} WHERE vector_id = {vector})"
        f" DELETE FROM federated.slices WHERE vector_id = {vector}"
    ).rowcount


def test_an_export_is_the_base_of_the_next_workload(creator, trial, tmp_path, move_to_site, capsys):  # noqa: F811
    create = ["workload", "create", "--dsn", trial.user_dsn(), "--recipe", "chat", "--base"]
    assert commands.run([*create, str(write_base(tmp_path / "tiny", TEMPLATES["turns"][0])), "first"]) == 0
    assert capsys.readouterr().out.endswith("fed workload upload-base first\n")
    assert status(creator, "first") == "absent"
    first = creator.version("first")
    assert commands.run([*create, str(first.save(tmp_path / "merged", "merged")), "second", "--upload-base"]) == 0
    origin = {"workload": "first", "version": 1, "digest": first.facts["digest"]}
    assert creator.version("second").provenance["base"]["origin"] == origin

    before = creator._coordinator.ask("base", workload="second")
    assert commands.run([*create, str(tmp_path / "merged"), "second"]) == 0
    assert creator._coordinator.ask("base", workload="second") == before, "creating it again keeps all files"

    move_to_site()
    export = creator.version("second").save(tmp_path / "export", "merged")
    assert weights_of(export) and len(list((tmp_path / "site").rglob("model.safetensors"))) == 1


@pytest.mark.parametrize(("version", "digest"), [("3", "tuned"), ("0", "a" * 64)])
def test_only_a_model_version_is_the_origin_of_a_base(version, digest, tmp_path, monkeypatch):
    (tmp_path / "model.safetensors").touch()
    origin = {"workload": "first", "version": version, "digest": digest}
    monkeypatch.setattr("federated._client.creation.origin_of", lambda _: origin)
    assert exported_version(str(tmp_path)) is None


@pytest.mark.parametrize("recipe", ["text", "image"])
def test_classifiers_take_their_base_from_the_coordinator(
    recipe, creator, https, tmp_path, move_to_site, monkeypatch, capsys
):
    # The dry run writes a contact sheet of the images.
    monkeypatch.chdir(tmp_path)
    if recipe == "text":
        base, labels, data = test_text.write_base(tmp_path / "tiny", "bert"), test_text.LABELS, tmp_path / "notes.csv"
        data.write_text("text,label\n" + "".join(f"{text},{label}\n" for text, label in test_text.notes(0, 30, labels)))
    else:
        base, labels = test_image.write_base(tmp_path / "tiny", "dinov2"), test_image.LABELS
        data = test_image.write_images(tmp_path / "scans", 10)
    creator.create(recipe, recipe, base=str(base), upload_base=True, labels=list(labels))
    shutil.rmtree(base)
    move_to_site()
    (code := tmp_path / "code").write_text(creator.invite(recipe, f"of-{recipe}"))
    assert commands.run(["join", https, str(data), "--code-file", str(code), "--dry-run"]) == 0
    assert "from the coordinator, as the workload's owner uploaded it" in " ".join(capsys.readouterr().out.split())


def require_namespaces():
    if not shutil.which("unshare") or subprocess.run([*UNSHARE, "true"], capture_output=True).returncode != 0:
        pytest.skip("this user may not create a network namespace")


JOURNEY = """
test -z "$(ls -A "$HOME")"
test "$(wc -l </proc/net/route)" -le 1
{install}
fed join "$URL" chats.jsonl --code-file code --dry-run
fed join "$URL" chats.jsonl --code-file code --yes --compare no &
trap 'kill $!; wait' EXIT
until test -e "$HOME/.local/share/federated/$SITE/models/newest.json"; do kill -0 $!; sleep 0.2; done
fed ask "$SITE" "Where is my parcel?" --max-new-tokens 8 --json >answer.json
"""


def go_through_journey(creator, trial, work, name, env, install="", wrapper=()):  # noqa: F811
    """As a user with an empty home and no network but the coordinator's port: join, train and ask."""
    turns = [("user", "Where is my parcel {}?"), ("assistant", "Yes it left today")]
    chats = [{"messages": [{"role": role, "content": text.format(n)} for role, text in turns]} for n in range(12)]
    (work / "chats.jsonl").write_text("".join(f"{json.dumps(chat)}\n" for chat in chats))
    (work / "code").write_text(creator.invite(name, name))
    (work / "home").mkdir()
    run = creator.start(name, 1, min_participants=1)
    env = {**env, "HOME": str(work / "home"), "URL": trial.url, "SITE": name}
    way_out = str(trial.directory.parent / f"{name}.socket")
    inside = [sys.executable, Path(__file__).with_name("relay.py"), str(trial.port + 1), way_out]
    command = [*UNSHARE, *inside, *wrapper, "bash", "-ec", JOURNEY.format(install=install)]
    with closing(Relay(("127.0.0.1", trial.port + 1), way_out)), (log := work / "log").open("w") as file:
        done = subprocess.run(command, env=env, cwd=work, stdout=file, stderr=file, timeout=3 * PATIENCE)
    said = log.read_text()
    assert done.returncode == 0, said
    assert said.count("Downloading the base model") == 1 and said.count("uploaded it, publisher") == 2, said
    assert run.document["status"] == "completed" and creator.version(name).facts["session_id"]
    return json.loads((work / "answer.json").read_text())


def test_a_site_needs_only_its_coordinator(creator, trial, https, tmp_path):  # noqa: F811
    require_namespaces()
    creator.create("alone", "chat", base=str(write_base(tmp_path / "tiny", TEMPLATES["turns"][0])), upload_base=True)
    shutil.rmtree(tmp_path / "tiny")
    env = {key: value for key, value in os.environ.items() if not re.match("(?i)XDG_|HF_|PG|.*_proxy", key)}
    env["PATH"] = f"{package_programs(tmp_path / 'programs')}:{env['PATH']}"
    forking = [sys.executable, TREE / "python/tests/forked.py"]
    assert go_through_journey(creator, trial, tmp_path, "alone", env, wrapper=forking)["answer"]


INSTALL = 'curl -fsS --cacert ca.pem "$URL/get/install" | PIP_COMPILE=no sh -s -- --ca-file "$PWD/ca.pem"'


@pytest.mark.slow(part="examples")
@pytest.mark.cold
def test_a_site_installs_fed_and_trains_a_real_model(creator, trial, https, tmp_path):  # noqa: F811
    """FEDERATED_GET may name a folder that scripts/get has filled with a wheel and its libraries."""
    require_namespaces()
    get = trial.folder / "http/get"
    if prepared := os.environ.get("FEDERATED_GET"):
        shutil.copytree(prepared, get)
    else:
        subprocess.run([TREE / "scripts/get", get, "wheel", "libraries"], check=True)
    shutil.copy(trial.tls / "ca.pem", tmp_path)
    online = {key: value for key, value in os.environ.items() if key != "HF_HUB_OFFLINE"}
    create = [package_programs(tmp_path / "programs") / "fed", "workload", "create", "real", "--dsn", trial.user_dsn()]
    base = ["--base", "HuggingFaceTB/SmolLM2-135M-Instruct", "--upload-base"]
    subprocess.run([*create, "--recipe", "chat", *base], env=online, check=True)
    env = {"PATH": f"{tmp_path}/home/.local/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}
    assert go_through_journey(creator, trial, tmp_path, "real", env, INSTALL)["answer"]
