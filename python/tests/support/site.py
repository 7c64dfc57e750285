"""Runs real sites against the shared coordinator: one with Clinic, and several with Consortium."""

from __future__ import annotations

import csv
import json
import random
import re
import signal
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from forked import Forked
from screens import check_screen
from sites import SETTINGS_OF_0_4_0, keep_only

import federated
from federated import _commands as commands
from federated._client.invitations import create_invitation
from federated._site import runner
from federated._site.site import Site, folder_of, open_site
from support.coordinator import Coordinator
from support.waiting import has_ended, status_of, until, while_running

pytest.importorskip("torch")
COLUMNS = {"age": {"range": [0, 100]}, "dose": {"unit": "mg", "range": [0, 10]}, "ill": {"values": ["yes", "no"]}}
# fed, with an Island that looks at its workload more often.
FED = "import federated._site.runner as r, federated._commands as c; r.POLL_SECONDS = 0.5; c.main()"
# Installing a model takes seconds.
NO_MODEL = "from federated._site.model.follow import Follower; Follower.follow = lambda *_: None\n"
UPDATES = """
SELECT jsonb_agg(jsonb_build_object('samples', u.num_samples, 'sums', s.sums) || u.metrics)
FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.islands i ON i.id = u.island_id
LEFT JOIN federated.update_sums s ON s.update_id = u.id
WHERE r.session_id = %s AND i.host_id LIKE %s
"""


def patients(path: Path, rows: int, labeled: int = 1000, seed: int = 1, wrong: Container[int] = ()) -> Path:
    """Only the first `labeled` rows have a diagnosis, and those in `wrong` have the opposite one."""
    draw = random.Random(seed)
    people = [(draw.randrange(20, 100), draw.randrange(1, 100) / 10) for _ in range(rows)]
    lines = [
        f"{age},{dose},{('yes' if (age / 10 > dose) != (line in wrong) else 'no') * (line < labeled)}\n"
        for line, (age, dose) in enumerate(people)
    ]
    path.write_text("age,dose,ill\n" + "".join(lines))
    return path


class Clinic:
    """A site with its Island, and the creator of its workload. Both are named after the test."""

    def __init__(self, name: str, coordinator: Coordinator, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.name, self.folder, self.capsys = name, folder, capsys
        self.cluster, self.api, self.sql = coordinator.cluster, coordinator.api, coordinator.sql
        self.creator, self.admin = coordinator.creator, coordinator.admin
        self.training = self.creator.create(name, "table", columns=COLUMNS, target="ill").training
        self.file = patients(folder / "patients.csv", 200)
        self.home, self.log = folder_of(name), folder / "log"
        self.process: Forked | None = None

    @property
    def site(self) -> Site:
        return Site(self.home)

    def invitation(self, options: Sequence[str] = ("--compare", "no")) -> list[str]:
        """The arguments of fed join for a new one."""
        (self.folder / "code").write_text(self.admin.invite(self.name, self.name))
        return [self.api.url, str(self.file), "--code-file", str(self.folder / "code"), *options]

    def fed(self, *arguments: str | Path, status: int = 0) -> str:
        self.capsys.readouterr()
        code = commands.run(list(map(str, arguments)))
        said = "".join(self.capsys.readouterr())
        assert code == status, said
        return said

    def start(self, *arguments: str) -> None:
        self.process = Forked(FED, "join", *arguments, log=self.log)
        self.until(lambda: "is ready" in self.log.read_text())

    def stop(self, how: int = signal.SIGTERM) -> None:
        if self.process is not None:
            self.process.send_signal(how)
            self.process.wait()

    def until(self, condition: Callable[[], Any]) -> None:
        until(
            condition,
            lambda: self.process is not None and self.process.poll() is None,
            lambda: self.log.read_text() + self.fed("status"),
        )

    def session(self, **config: Any) -> federated.Run:
        return self.creator.start(self.name, 2, min_participants=1, seed=1, heartbeat_timeout=600, **config)

    def train(self, **config: Any) -> int:
        """The version that a session results in."""
        run = self.session(**config)
        self.until(lambda: has_ended(run))
        return int(run.document["result_version"])

    def redefine(self, **columns: Any) -> None:
        options = self.training["options"]
        changed = [{**column, **columns.get(column["name"], {})} for column in options["columns"]]
        training = {**self.training, "options": {**options, "columns": changed}}
        self.creator._coordinator.call(
            "set_training", workload_id=self.creator._coordinator.workload_id(self.name), training=training
        )

    def roll_back(self, version: int) -> None:
        self.sql("SELECT federated_rollback(%s, %s)", self.creator._coordinator.workload_id(self.name), version)

    def events(self, kind: str) -> list[dict[str, Any]]:
        return [line for line in self.site.journal.events() if line["event"] == kind]

    def ask(self, *where: str) -> tuple[str, list[list[str]]]:
        """What fed ask prints, and the rows of its answers."""
        new = patients(self.folder / "new.csv", 5, seed=9)
        said = self.fed("ask", self.name, "--file", new, *where)
        return said, list(csv.reader((self.folder / "new-answers.csv").read_text("utf-8-sig").splitlines()))

    def expect(self, version: int, *phrases: str, warning: str = "") -> None:
        """Waits for fed status to say the phrases. fed ask must then answer as the coordinator's version does."""
        phrases += (f"This Island is using version {version}",)
        self.until(lambda: self.events("installed")[-1:] and self.events("installed")[-1]["version"] == version)
        self.until(lambda: all(map(self.fed("status").__contains__, phrases)))
        self.until(lambda: warning in (said := self.ask()[0]) and ("out of date" in said) == bool(warning))
        header, *own = self.ask()[1]
        assert header[3] == f"ill ({self.name}-{version})"
        assert own == self.ask("--dsn", self.cluster.dsn("alice"), "--version", str(version))[1][1:]

    def folders(self) -> set[int]:
        return {
            int(path.name.rpartition("-")[2])
            for path in self.home.models.iterdir()
            if path.is_dir() and "-" in path.name
        }

    def make_folder_old(self) -> None:
        """Remove what the first releases did not store. test/upgrade has folders that the releases themselves made."""
        keep_only(self.home, *SETTINGS_OF_0_4_0)
        model = json.loads((file := self.home.models / "newest.json").read_text())
        file.write_text(json.dumps({key: value for key, value in model.items() if key not in ("digest", "previous")}))
        (self.home.models / "current").unlink()
        for file in (self.home.status, *self.home.models.glob("*/recipe.json")):
            file.unlink()


@pytest.fixture
def clinic(
    shared_coordinator: Coordinator,
    tmp_path: Path,
    request: pytest.FixtureRequest,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Iterator[Clinic]:
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "TMPDIR"):
        monkeypatch.setenv(name, str(tmp_path))
    found = Clinic(re.sub(r"[\W_]", "-", request.node.name[5:45]).strip("-"), shared_coordinator, tmp_path, capsys)
    with found.api.restoring():
        yield found
        found.stop()
    # The lock skips a session that the worker is just ending.
    unfinished = "SELECT id FROM federated.sessions WHERE name = %s AND finished_at IS NULL FOR NO KEY UPDATE"
    found.sql(f"SELECT federated_cancel_session(id) FROM ({unfinished}) s", found.name)


@pytest.fixture
def joined(clinic: Clinic, monkeypatch: pytest.MonkeyPatch) -> Clinic:
    """A clinic that has joined. Its commands return where the Island would start."""
    monkeypatch.setattr(runner, "run", lambda data: print("started"))
    clinic.fed("join", *clinic.invitation(), "--yes")
    return clinic


class Consortium:
    """Runs sites with different terms for one workload."""

    def __init__(self, owner, stack):
        self.owner, self.stack, self.workload, self.processes = owner, stack, owner.name, []
        self.admin = owner.admin
        self.program, self.options = NO_MODEL + FED, ["--yes", "--compare=no", "--redact=no"]

    def join(self, name, *options, max_islands=None, **policy):
        code = create_invitation(
            self.admin._coordinator, self.admin._coordinator.workload_id(self.workload), name, None, max_islands
        )["code"]
        (file := self.owner.folder / f"{name}.json").write_text(json.dumps(policy))
        arguments = ("join", self.owner.api.url, self.owner.file, *self.options, "--policy", file, *options)
        self.launch(name, *arguments, typed=code)
        return name

    def launch(self, name, *arguments, typed=""):
        self.processes.append(process := Forked(self.program, *arguments, log=self.log(name), typed=typed))
        self.stack.callback(process.wait)
        self.stack.callback(process.terminate)
        self.until(lambda: re.search("(is|are) ready", process.log.read_text()))

    def log(self, name):
        return self.owner.folder / f"{name}.log"

    def check_screen(self, name, *runs, screen=None):
        """Check the given screen, or else both the one that the site agreed to and that of a dry run."""
        dry_run = ("join", "--resume", name, "--dry-run")
        for text in [screen] if screen else [self.log(name).read_text(), self.owner.fed(*dry_run)]:
            check_screen(text, self.owner.sql, self.workload, name, runs)

    def until(self, condition):
        while_running(self.processes, condition)

    def start(self, count, **config):
        return self.owner.creator.start(self.workload, 1, min_participants=count, heartbeat_timeout=600, **config)

    def train(self, count, **config):
        run = self.start(count, **config)
        self.until(lambda: has_ended(run))
        assert status_of(run) == "completed", run.document["reason"]
        return run

    def summary(self, name):
        query = (
            "SELECT federated.full_capabilities(i) -> 'data' -> %s::text FROM federated.islands i WHERE host_id = %s"
        )
        return self.owner.sql(query, self.workload, name)

    def received(self, run, name="%"):
        """Return the parts that the coordinator can read in a session's messages, and their training metrics."""
        updates = self.owner.sql(UPDATES, run.id, name) or []
        return {key for one in updates for key in (*filter(one.get, one), *one.get("training", ()))}


def journalled(name, run=None):
    """Return the contents that a site and its tenants have released in a session, or else outside sessions."""
    texts = [file.read_text() for file in open_site(name).folder.path.rglob("journal")]
    # A running site may be in the middle of the last line.
    lines = [json.loads(line) for text in texts for line in text.split("\n")[:-1]]
    own = [line for line in lines if line["event"] == "released" and line.get("session_id") == (run and str(run.id))]
    return {content: how for line in own for content, how in line["contents"].items()}


@pytest.fixture
def sites(clinic):
    with ExitStack() as stack:
        yield Consortium(clinic, stack)


@pytest.fixture
def idle(clinic, monkeypatch):
    """Return a clinic whose commands end where the Island would start."""
    monkeypatch.setattr(runner, "run", lambda data: None)
    return clinic
