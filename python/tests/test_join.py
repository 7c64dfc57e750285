"""Sites take part with a file and a short code, from the invitation to the model."""

from __future__ import annotations

import csv
import errno
import itertools
import json
import os
import random
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, redirect_stderr, redirect_stdout
from decimal import Decimal
from io import StringIO
from pathlib import Path

import psycopg
import pytest
from conftest import add_island
from forked import Forked
from sites import saved_site
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.waiting import PATIENCE, while_running

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._client.display import Screen
from federated._commands import join
from federated._local.cluster import Cluster
from federated._read import read
from federated._site.consent.dry_run import dry_run
from federated._site.consent.policy import refuse_forbidden
from federated._site.consent.screen import offer
from federated._site.enrollment import invited_site
from federated._site.folder import write_file
from federated._site.invitation import normalize_address
from federated._site.keys import enroll_key
from federated._site.service import install, remove
from federated._site.site import folder_of, open_site
from federated._util import program
from federated._util.tables import Table
from federated.recipes import Examples, recipe_of

torch = pytest.importorskip("torch")
NUMBERS = itertools.count()
COLUMNS = {"age": {"unit": "years", "range": [0, 100]}, "dose": {"range": [0, 10]}, "ill": {"values": ["yes", "no"]}}
# This program is fed, except that a task lasts until the site is stopped.
ENDLESS_TASK = """
import time
from federated._commands import main
from federated._island.worker import Worker

def do(self, files):
    print("the task has begun", flush=True)
    while True:
        time.sleep(0.1)

Worker.do = do
main()
"""


def patients(path: Path, seed: int) -> Path:
    draw = random.Random(seed)
    with open(path, "w", newline="") as file:
        lines = csv.writer(file, delimiter=";")
        lines.writerows([["Patients of the clinic", "", ""], ["Age", "DOSE", "ill"]])
        for _ in range(60):
            age, dose = draw.randrange(20, 100), round(draw.uniform(0, 10), 1)
            lines.writerow([age, str(dose).replace(".", ","), "yes" if age / 10 > dose else "no"])
        lines.writerow([450, 1, "no"])
    return path


def fed(home: Path, *arguments: str | Path, code: str = "", **other: str) -> Forked:
    env = {**os.environ, "XDG_DATA_HOME": str(home), **other}
    log = home.with_name(f"{home.name}-{next(NUMBERS)}.log")
    return Forked("from federated._commands import main; main()", *arguments, log=log, env=env, typed=f"{code}\n")


def said(process: Forked) -> str:
    process.wait()
    return process.log.read_text()


class Study:
    """Holds a workload and its sites. Sites run in processes of their own, and other commands in this one."""

    def __init__(self, workload: str, cluster: Cluster, address: str, folder: Path) -> None:
        self.workload, self.url, self.folder, self.home = workload, address, folder, folder / "home"
        self.creator = federated.connect(url=address, token=token(cluster, "carol", "creator"))
        self.admin = federated.connect(url=address, token=token(cluster, "root", "admin"))
        self.sites: dict[str, Forked] = {}
        # A session publishes its best version, which depends on the initial weights and on the order of the batches.
        with torch.random.fork_rng():
            torch.manual_seed(0)
            assert self.creator.create(workload, "table", columns=COLUMNS, target="ill", config={"seed": 1}).number == 1

    def invite(self, name: str, seed: int = 0) -> tuple[Path, str]:
        """Return a new site's file and its invitation code."""
        return patients(self.folder / f"{name}.csv", seed), self.admin.invite(self.workload, name)

    def start(self, name: str, *arguments: str | Path, code: str = "") -> None:
        self.sites[name] = fed(self.home, "join", *arguments, "--compare", "no", code=code)

    def run(self, *arguments: str | Path, code: str = "", status: int = 0, **env: str) -> str:
        """Run a command, check its exit status, and return its output."""
        with pytest.MonkeyPatch.context() as patch, redirect_stdout(StringIO()) as output, redirect_stderr(output):
            for name, value in {"XDG_DATA_HOME": str(self.home), **env}.items():
                patch.setenv(name, value)
            patch.setattr("sys.stdin", StringIO(f"{code}\n"))
            found = commands.run(list(map(str, arguments)))
        assert found == status, output.getvalue()
        return output.getvalue()

    def until(self, condition: Callable[[], object]) -> None:
        while_running(list(self.sites.values()), condition)

    def ready_islands(self) -> set[str]:
        return {row["host_id"] for row in self.creator.islands(self.workload) if row["ready"]}

    def wait_until_ready(self) -> None:
        self.until(lambda: self.sites.keys() <= self.ready_islands())

    def close(self) -> None:
        for site in self.sites.values():
            site.terminate()
        for site in self.sites.values():
            site.wait()


@pytest.fixture
def study(cluster: Cluster, url: str, tmp_path: Path) -> Iterator[Study]:  # noqa: F811
    """Provide a new workload without sites."""
    with closing(Study(f"join-{next(NUMBERS)}", cluster, url, tmp_path)) as found:
        yield found


@pytest.fixture(scope="module")
def clinics(cluster: Cluster, url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Study]:  # noqa: F811
    """Provide the workload "risk" with three sites. Tests share them, and must leave them running."""
    with closing(Study("risk", cluster, url, tmp_path_factory.mktemp("clinics"))) as found:
        for seed, name in enumerate(("clinic-a", "clinic-b", "clinic-c")):
            file, code = found.invite(name, seed)
            found.start(name, url, file, "--yes", code=code)
        found.wait_until_ready()
        yield found


@pytest.fixture(scope="module")
def session(clinics: Study) -> federated.Run:
    """Train with the documented request body alone, and wait until clinic-a has installed the result."""
    creator, body = clinics.creator, {"name": "Risk", "total_rounds": 3, "config": {"batch_size": 16}}
    run = creator.run(
        creator._coordinator.call("start_session", base_workload_id=creator._coordinator.workload_id("risk"), **body)
    )
    assert run.wait(show=False).document["result_version"] == 4
    clinics.until(lambda: "uses version 4 now" in clinics.sites["clinic-a"].log.read_text())
    return run


def script(path: Path, text: str) -> str:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def assert_enrolled(study: Study, cluster: Cluster) -> None:
    """Check that all sites become ready, and that the coordinator has their summaries and keys."""
    study.wait_until_ready()
    summaries = study.creator.sites(study.workload)
    counts = {row["host_id"]: (row["examples"], row["left_out"], sum(row["labels"].values())) for row in summaries}
    assert counts == dict.fromkeys(study.sites, (61, 1, 60))
    with cluster.connect() as database:
        query = "SELECT i.host_id FROM federated.island_identities d JOIN federated.islands i ON i.id = d.island_id"
        assert study.sites.keys() <= {name for (name,) in database.execute(query)}


def test_a_dry_run_keeps_the_code_and_writes_nothing(study: Study, monkeypatch: pytest.MonkeyPatch) -> None:
    file, code = study.invite("clinic-dry-run")
    command = [sys.executable, "-m", "federated.commands", "join", f"{study.url}/get/", file, "--rehearse"]
    env = {**os.environ, "XDG_DATA_HOME": str(study.home), "PYTHONIOENCODING": "latin-1"}
    screen = subprocess.check_output(command, input=code, env=env, stderr=subprocess.STDOUT, text=True)
    assert "61 examples, 1 left out.\n" in screen
    assert "Your data:\n    line 63: age is 450, outside the range 0 to 100 years" in screen
    assert "The model will see:\n    age " in screen and "linear.weight  2 x 4" in screen
    assert "Sent in each round: weights (34.6 kB), the number of examples used (" in screen
    assert (
        "Your rows are not sent. The coordinator can see your updates" in screen and "the code is still valid" in screen
    )
    assert not study.home.exists()
    monkeypatch.setattr("federated._site.runner.run", lambda data: print("started"))
    assert study.run("join", study.url, file, "--yes", code=code).endswith("started\n")


def test_a_wrong_or_missing_code_is_refused(study: Study) -> None:
    command = ("join", study.url, patients(study.folder / "patients.csv", 0))
    assert "there is no such invitation" in study.run(*command, "--yes", code="AAAA-BBBB-CCCC-DDDD", status=1)
    assert "an invitation code is required" in study.run(*command, status=1)


def test_a_join_that_fails_after_using_the_code_can_be_resumed(study: Study, cluster: Cluster) -> None:
    file, code = study.invite(name := "clinic-resumed")
    command = ("join", study.url, file, "--yes")
    failing = script(study.folder / "fed", f'[ "$2" != keygen ] || exit 1\nexec {program.path()} "$@"')
    study.run(*command, code=code, status=1, FEDERATED_FED=failing)
    again = study.run(*command, code=code, status=1)
    assert "has already been used" in again and f"fed join --resume {name}" in again
    study.start(name, "--resume", name)
    assert_enrolled(study, cluster)


def test_only_the_same_site_can_use_a_code_again_after_a_lost_response(study: Study, cluster: Cluster) -> None:
    file, code = study.invite(name := "clinic-retried")
    arguments, token_file = (study.url, file, "--yes"), study.home / "federated" / name / "token"
    request = f'(umask 077; printf %064d 7 >"{token_file}.request")'
    lose = f'{request}; {program.path()} "$@"; rm "{token_file}"; {request}; echo response lost >&2; exit 3'
    gate = f'[ "$2" != gate ] || exec {program.path()} "$@"'
    failing, elsewhere = script(study.folder / "fed", f"{gate}; {lose}"), str(study.folder / "elsewhere")
    assert "response lost" in study.run("join", *arguments, code=code, status=3, FEDERATED_FED=failing)
    assert "has already been used" in study.run("join", *arguments, code=code, status=1, XDG_DATA_HOME=elsewhere)
    study.start(name, *arguments, code=code)
    assert_enrolled(study, cluster)


def test_a_site_leaves_during_a_task_and_rejoins(study: Study, cluster: Cluster) -> None:
    file, code = study.invite(name := "clinic-leaving")
    env, log = {**os.environ, "XDG_DATA_HOME": str(study.home)}, study.folder / "log"
    site = study.sites[name] = Forked(ENDLESS_TASK, "join", study.url, file, "--yes", log=log, env=env, typed=code)
    study.wait_until_ready()
    # Two Islands that never fetch their tasks keep the round open.
    for peer in (peers := {"idle_peer_1", "idle_peer_2"}):
        add_island(cluster, peer)
        with psycopg.connect(cluster.dsn(peer), application_name=f"fed/{federated.__version__}") as database:
            database.execute(
                "SELECT federated_accept_workload(%s, 60)", [study.creator._coordinator.workload_id(study.workload)]
            )
    assert study.ready_islands() == {name, *peers}
    run = study.creator.start(study.workload, 1, min_participants=3, heartbeat_timeout=PATIENCE)
    study.until(lambda: "the task has begun" in log.read_text())
    assert "is running; stop it with Ctrl-C" in study.run("leave", name, status=1)
    site.terminate()
    site.wait()
    assert f'{name} has left "{study.workload}"' in study.run("leave", name)
    (participant,) = (one for one in run.document["participants"] if one["host_id"] == name)
    assert (participant["status"], participant["reason"]) == ("dropped", "consent withdrawn")
    assert any(notice.startswith(name) and notice.endswith("consent withdrawn") for notice in run.notices)
    assert study.ready_islands() <= peers
    assert f"To rejoin, run fed join --resume {name}" in study.run("status", name)
    run.cancel()
    study.sites[name] = fed(study.home, "join", "--resume", name)
    study.wait_until_ready()
    assert "and is running." in study.run("status", name)


def test_the_coordinator_has_each_sites_summary_and_key(clinics: Study, cluster: Cluster) -> None:
    assert_enrolled(clinics, cluster)


def test_sites_verify_their_keys_by_the_same_eight_words(clinics: Study) -> None:
    (fingerprint,) = {clinics.run("keys", name).splitlines()[1].strip() for name in clinics.sites}
    assert len(words := fingerprint.split()) == 8
    assert "Do not trust" in clinics.run("keys", "clinic-a", "--words", " ".join(reversed(words)), status=1)
    assert "The other sites' keys are now trusted" in clinics.run("keys", "clinic-a", "--words", fingerprint)
    assert len(json.loads((clinics.home / "federated/clinic-a/trust").read_text())) == 2


@pytest.mark.parametrize("is_https", [True, False])
def test_a_start_says_how_long_the_session_should_take(
    clinics: Study, cluster: Cluster, is_https: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (token_file := tmp_path / "token").touch(0o600)
    token_file.write_text(token(cluster, "carol", "creator"))
    where = ["--url", clinics.url, "--token-file", str(token_file)] if is_https else ["--dsn", cluster.dsn()]
    # Without auto_settings, a round is as long as the one that the sites have timed.
    config = '--config={"min_participants": 9, "auto_settings": false}'
    start = [program.path(), "session", "start", "--workload=risk", "--rounds=7", config]
    done = subprocess.run([*start, *where], capture_output=True, text=True, check=True)
    run = clinics.admin.run(done.stdout.strip())
    document, seconds = run.document, run.expected_seconds
    run.cancel()
    assert seconds == 7 * max(1, *(site["seconds_a_round"] for site in clinics.creator.sites("risk")))
    sentence = document["expected_duration"]["text"]
    Screen().update(document, Table([]), [])
    assert f"INFO:  {sentence}\n" in done.stderr and f"{sentence}\n" in capsys.readouterr().err
    assert run.expected_seconds is None
    # Other tests read the sites' last session.
    clinics.admin._coordinator.call("delete_session", id=run.id)


def test_a_session_trains_with_automatic_settings(session: federated.Run) -> None:
    assert session.status == "completed" and session.document["config"]["local_epochs"] == 10
    assert session.document["settings_note"]["chosen"]["local_epochs"] == 10
    assert session.rounds[-1]["loss"] < session.rounds[0]["loss"]


@pytest.mark.usefixtures("session")
def test_a_trained_workload_cannot_be_created_again(clinics: Study) -> None:
    with pytest.raises(FederatedError, match='"risk" already has a trained model'):
        clinics.creator.create("risk", "table", columns=COLUMNS, target="ill")


@pytest.mark.usefixtures("session")
def test_the_status_describes_the_installed_model(clinics: Study) -> None:
    assert (clinics.home / "federated/clinic-a/models/risk-4").exists()
    status = clinics.run("status", "clinic-a")
    assert "version 4, the current one: " in status
    assert 'clinic-a takes part in "risk" and is running. The last session, "Risk", completed. ' in status
    assert "Metrics of the model: " in status and "majority_accuracy " in status
    assert "Version 4 on your " in status and "predicted yes  predicted no\n    actual yes " in status
    assert "Updates sent so far: " in status and "far: 0" not in status


@pytest.mark.usefixtures("session")
def test_the_creator_and_a_site_get_the_same_predictions(clinics: Study, cluster: Cluster, tmp_path: Path) -> None:
    (file := tmp_path / "new.csv").write_text("age,dose\n90,1\n30,9\n,1\n")
    (token_file := tmp_path / "token").write_text(token(cluster, "carol", "creator"))
    token_file.chmod(0o600)
    command, connection = ("ask", "risk", "--file", file), ("--url", clinics.url, "--token-file", token_file)
    assert "the answers are in" in clinics.run(*command, *connection, XDG_DATA_HOME=str(tmp_path))
    answers = (tmp_path / "new-answers.csv").read_text("utf-8-sig").splitlines()
    assert answers[0] == "age,dose,ill (version 4),p(yes) (version 4),p(no) (version 4),note"
    assert [line.split(",")[2::3] for line in answers[1:]] == [["yes", ""], ["no", ""], ["yes", "age is missing"]]
    # The site has the same model, and needs no token of a creator.
    clinics.run(*command, "--out", tmp_path / "own.csv")
    own = (tmp_path / "own.csv").read_text("utf-8-sig").splitlines()
    assert own == [answers[0].replace("version 4", "risk-4"), *answers[1:]]


def test_only_the_owner_records_a_test_over_https(clinics: Study, cluster: Cluster, tmp_path: Path) -> None:
    version = clinics.creator.create("tested risk", "table", columns=COLUMNS, target="ill")
    (file := tmp_path / "test.csv").write_text("age,dose,ill\n90,1,yes\n30,9,no\n")
    (token_file := tmp_path / "token").touch(0o600)
    command = ["ask", version.workload, f"--file={file}", "--record", "--url", clinics.url]
    for creator, status in (("dave", 1), ("carol", 0)):
        token_file.write_text(token(cluster, creator, "creator"))
        assert commands.run([*command, f"--token-file={token_file}"]) == status
        assert (tmp_path / "test-answers.csv").exists() == (status == 0)
    assert clinics.creator.version(version.workload).facts["held_out"]["creator_test_rows"] == 2


def test_rows_of_a_table(
    server: federated.Server,
    cluster: Cluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Answers are written as the file is, by each version that is asked."""
    columns = json.dumps({**COLUMNS, "stay": {"unit": "days", "range": [0, 5]}})
    create = ["workload", "create", "ward stays", "--recipe", "table", "--option", "target=stay"]
    assert commands.run([*create, "--option", f"columns={columns}", "--dsn", cluster.dsn("alice")]) == 0
    assert "To invite a site: fed workload invite 'ward stays' SITE" in capsys.readouterr().out
    net = recipe_of(server.version("ward stays").training).build()
    for parameter in net.parameters():
        parameter.data.zero_()
    server.publish("ward stays", net)
    table = tmp_path / "wards.csv"
    table.write_text("Years;dose;ill\n90;1,5;yes\n30;;no\n", "utf-16")
    ask = ["ask", "ward stays", "--dsn", cluster.dsn("alice"), "--file", str(table), "--compare"]
    assert commands.run([*ask, "1"]) == 1
    assert "Which column has age (years)?" in capsys.readouterr().err
    # Whoever sits at a terminal is asked.
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda prompt: "years ")
    assert commands.run([*ask, "1"]) == 0
    title, known, unknown = (tmp_path / "wards-answers.csv").read_text("utf-8-sig").splitlines()
    assert title == "Years;dose;ill;stay (version 2);stay (version 1);note"
    assert known.startswith("90;1,5;yes;2,5 days;") and unknown == "30;;no;2,5 days;2,5 days;dose is missing"
    assert commands.run(ask) == 1
    assert capsys.readouterr().err == 'fed: "ward stays" has no base model, so --compare needs a version number\n'


def test_a_query(cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"PGHOST": str(cluster.socket), "PGUSER": "postgres", "PGDATABASE": "postgres"}.items():
        monkeypatch.setenv(name, value)
    query = tmp_path / "patients.sql"
    query.write_text("SELECT 1.50 AS dose, 'yes' AS ill")
    assert [row.values for row in read(query).rows] == [{"dose": Decimal("1.50"), "ill": "yes"}]
    # Row security reads settings like this one.
    monkeypatch.setenv("PGOPTIONS", "-c app.tenant=7 -c default_transaction_read_only=off")
    query.write_text("SELECT current_setting('app.tenant') AS tenant")
    assert [row.values for row in read(query).rows] == [{"tenant": "7"}]
    for sql, message in (
        ("COMMIT; CREATE TABLE kept ()", "the query failed"),
        ("CREATE TABLE kept ()", "read-only transaction"),
        ("SELECT 1 WHERE false", "has no data"),
    ):
        query.write_text(sql)
        with pytest.raises(FederatedError, match=message):
            read(query)
    query.write_text("SELECT to_regclass('kept') AS kept; COMMIT; CREATE TABLE kept ()")
    for _ in range(2):
        assert [row.values for row in read(query).rows] == [{"kept": None}]


def test_a_service_of_the_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "home"))
    with pytest.raises(FederatedError, match='no Island "clinic-a" has joined from this machine'):
        open_site("clinic-a")
    home = saved_site("clinic-a")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FederatedError, match="start it manually with fed join --resume clinic-a"):
        install(home)
    for name in ("systemctl", "loginctl"):
        (tmp_path / name).write_text(f'#!/bin/sh\necho running; echo {name} "$@" >>{tmp_path}/calls\n')
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("https_proxy", 'http://me:a%40"b@proxy')
    monkeypatch.setenv("PGPASSWORD", "of the\ndatabase")
    monkeypatch.setenv("PYTHONPATH", "recipes")
    monkeypatch.setenv("OLLAMA_HOST", "127.0.0.1:9")
    monkeypatch.chdir(tmp_path)
    install(home)
    unit = tmp_path / "systemd/user/federated-clinic-a.service"
    assert f'ExecStart="{sys.executable}" -m federated.commands join --resume clinic-a\n' in unit.read_text()
    assert '"https_proxy=http://me:a%%40\\"b@proxy"' in unit.read_text() and unit.stat().st_mode & 0o777 == 0o600
    assert '"PGPASSWORD=of the\\ndatabase"' in unit.read_text() and '"PYTHONPATH=recipes"' in unit.read_text()
    assert '"OLLAMA_HOST=127.0.0.1:9"' in unit.read_text()
    assert f"\nWorkingDirectory=-{tmp_path}\n" in unit.read_text()
    assert "systemctl --user restart federated-clinic-a.service" in (tmp_path / "calls").read_text()
    assert "log out" not in capsys.readouterr().out
    for answer, warned in (("Linger=no", True), ("Linger=yes", False)):
        (tmp_path / "loginctl").write_text(f'#!/bin/sh\n[ "$1" = show-user ] && echo {answer}\n')
        install(home)
        assert ("an administrator runs: loginctl enable-linger" in capsys.readouterr().out) == warned
    remove(home)
    assert not unit.exists()
    assert "systemctl --user disable --now federated-clinic-a.service" in (tmp_path / "calls").read_text()
    remove(home)
    (tmp_path / "systemctl").write_text('#!/bin/sh\necho running; [ "$2" != restart ]\n')
    with pytest.raises(FederatedError, match="start it manually with fed join --resume clinic-a"):
        install(home)


def test_a_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    for name in ("../other", "/etc", "a\nb", "clinic-a\n", ""):
        with pytest.raises(FederatedError, match="is not a valid Island name"):
            folder_of(name)
    home = folder_of("clinic-a")
    home.create()
    assert not home.is_running()
    with home.lock():
        assert home.is_running()
        with pytest.raises(FederatedError, match="clinic-a is already running"):
            home.lock()
    assert not home.is_running()


def test_a_full_disk_leaves_no_half_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    home = (site := saved_site("clinic-a")).folder

    def fill(path: Path, text: str) -> None:
        path.touch()
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as full:
        full.setattr(Path, "write_text", fill)
        with pytest.raises(OSError, match="No space"):
            enroll_key(site)
        with pytest.raises(OSError, match="No space"):
            write_file(home.trust, "{}\n")
    assert not home.trust.exists() and not home.identity.exists()


def test_the_first_step_does_not_count(monkeypatch: pytest.MonkeyPatch) -> None:
    """It takes long, as libraries load what they need."""
    recipe = recipe_of({"recipe": "table", "recipe_revision": 3, "options": {"columns": COLUMNS, "target": "ill"}})
    now, steps = [0], [2, 60]
    monkeypatch.setattr("time.monotonic", lambda: now[0])
    monkeypatch.setattr(type(recipe), "train", lambda self, net, task: now.append(now.pop() + steps.pop()))
    rows = [([0.0, 0.0], [0.0, 1.0])] * 64
    assert dry_run(recipe, Examples(rows, rows, {})).seconds == 2 / 32 * 64 * 5


def test_addresses_as_people_copy_them() -> None:
    for given in ("fed.example.org", "https://fed.example.org/", "fed.example.org/get", "fed.example.org/training/s/1"):
        assert normalize_address(given) == "https://fed.example.org"
    assert normalize_address("fed.example.org/fl/get/") == "https://fed.example.org/fl"


def test_one_folder_for_each_workload(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    invitation = {"host_id": "clinic-a", "workload": "risk", "training": {}}
    saved_site("clinic-a", url="https://a", split_salt="mine")
    assert invited_site("https://a", invitation, "f").settings.split_salt == "mine"
    assert invited_site("https://a", {**invitation, "workload": "triage"}, "f").name == "clinic-a@triage"
    with pytest.raises(FederatedError, match='has already joined "risk" at https://a from this machine'):
        invited_site("https://b", invitation, "f")


def test_recipes_and_bases_that_the_owner_allows(tmp_path: Path) -> None:
    training = {"recipe": "chat", "base": {"name": "clinic/base"}}
    policy = tmp_path / "policy.json"
    for rules, message in (
        ('{"recipes": ["table", "text"]}', 'your policy does not allow "chat"; allowed recipes: table, text'),
        (
            '{"recipes": ["chat"], "bases": ["clinic/other"]}',
            'your policy does not allow "clinic/base"; allowed bases: clinic/other',
        ),
        ("{", "is not JSON"),
        ("[]", "is not a JSON object"),
        ('{"recipes": "chat"}', '"recipes" in the policy must be a list of names'),
    ):
        policy.write_text(rules)
        with pytest.raises(FederatedError, match=message):
            refuse_forbidden(training, policy)
    policy.write_text('{"recipes": ["chat", "table"], "bases": ["clinic/base"]}', "utf-8-sig")
    refuse_forbidden(training, policy)
    refuse_forbidden({"recipe": "table"}, policy)


def test_a_program_runs_only_if_the_site_names_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ward.py").write_text("raise ImportError('it runs')")
    monkeypatch.syspath_prepend(tmp_path)
    invitation = {"host_id": "clinic-a", "workload": "stays", "owner": "carol", "training": {"recipe": "ward:Notes"}}
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr("federated._site.enrollment.find_invitation", lambda *_: {**invitation, "terms": None})
    monkeypatch.setattr("federated._site.lifecycle.fetch_ca", lambda *_: None)
    for named, message in (
        ([], "trust it, pass --recipe"),
        (["--recipe", "ward:Other"], 'uses the recipe "ward:Notes", not'),
        (["--recipe", "ward:Notes"], "it runs"),
    ):
        with pytest.raises(FederatedError, match=message):
            join.command(["localhost", __file__, "--code-file", __file__, *named])


@pytest.mark.parametrize("options", [{}, {"rank": 4}])
@pytest.mark.parametrize(("recipe", "revision"), [("image", 1), ("image", 2), ("text", 2), ("text", 3)])
def test_a_frozen_encoder_is_not_called_fine_tuned(recipe, revision, options) -> None:
    from federated.recipes import recipe_class

    rank = {**recipe_class(recipe).options, **options}["rank"]
    training = {"recipe": recipe, "recipe_revision": revision, "base": {"name": "x/small"}, "options": options}
    invitation = {"host_id": "clinic-a", "workload": "cells", "owner": "carol", "training": training}
    assert ("fine-tunes" if rank else "trains a classifier on top of") in offer(invitation)


def test_names_forge_no_lines() -> None:
    training = {"recipe": "chat", "base": {"name": "x/small\033[2J\r\nAgreed. \u202eneeds no consent"}}
    invitation = {"host_id": "clinic-a", "workload": "stays", "owner": "carol", "training": training}
    assert offer(invitation) == (
        'Workload "stays" (owner: carol) fine-tunes "x/small [2J Agreed. needs no consent". You join as clinic-a.'
    )
