"""Workloads of every recipe, and a site's folder, as release 0.3.0 left them: used with this server and package."""

from __future__ import annotations

import csv
import json
import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from federated.cluster import Cluster
from machine import COLUMNS, NEW, TREE, Ended, Machine, free_port, prepared_folder, write_bases, write_data
from releases import RELEASES

RELEASE = RELEASES / "0.3.0"
OLD = {"PYTHONPATH": str(RELEASE / "python"), "FEDERATED_FED": str(RELEASE / "bin/fed")}
RECIPES = ("table", "text", "chat")
OPTIONS = {
    "table": ["--option", f"columns={json.dumps(COLUMNS)}", "--option", "target=ill"],
    "text": ["--base", "bases/text", "--option", "labels=red,blue", "--option", "rank=2", "--option", "longest=32"],
    "chat": ["--base", "bases/chat", "--option", "rank=2", "--option", "longest=64"],
}

pytestmark = pytest.mark.skipif(not RELEASE.exists(), reason="the released versions are not here")


@dataclass
class Consortium(Machine):
    """A coordinator, and one machine with an Island for each recipe. The workloads are named after their recipes."""

    cluster: Any = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @contextmanager
    def serving(self, pg_config: str | Path) -> Iterator[None]:
        """The same data directory and address for each version. Cluster updates the extension."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PG_CONFIG", str(pg_config))
            self.cluster = Cluster(self.folder / "server", fsync="off")
            self.dsn = self.cluster.dsn()
        with ExitStack() as stack:
            stack.callback(self.cluster.close)
            self.sql("ALTER ROLE federated_authenticator LOGIN")
            program = os.environ.get("POSTGREST") or TREE / "test/http/postgrest-standin"
            own = {"DB_URI": self.cluster.dsn("federated_authenticator"), "SERVER_HOST": "127.0.0.1"}
            own |= {"SERVER_PORT": str(self.port), "ADMIN_SERVER_PORT": str(free_port())}
            env = {**os.environ, **{f"PGRST_{name}": value for name, value in own.items()}}
            api = stack.enter_context(subprocess.Popen([program, TREE / "http/postgrest.conf"], env=env))
            stack.callback(api.terminate)
            stack.callback(self.stop_sites)
            self.wait_until(self.listens)
            yield

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def invite(self, workload: str, host_id: str, file: str) -> list[str]:
        """The command with which a site accepts a new invitation."""
        code = self.sql("SELECT federated_invite_site(id, %s) FROM federated.workloads WHERE name = %s", host_id, workload)
        (self.folder / f"{host_id}.code").write_text(code)
        return ["join", self.url, file, "--code-file", f"{host_id}.code"]

    def train(self, name: str, saved_version: int) -> None:
        """A session of one round on each workload, until the site has saved the result."""
        config = {"min_participants": 1, "make_current": "always", "learning_rate": 0.02, "local_epochs": 5}
        start = "SELECT count(federated_start_session(%s, id, 1, %s)) FROM federated.workloads"
        self.sql(start, name, json.dumps({**config, "seed": 1, "heartbeat_timeout": 600}))
        failed = "SELECT string_agg(federated_session(id)::text, '') FROM federated.sessions WHERE status = 'failed'"
        self.wait_until(lambda: self.sql(failed) or all(self.saved(recipe) == saved_version for recipe in RECIPES))
        assert self.sql(failed) is None
        # A site of 0.3.0 that is stopped before fed has noted this saves the same result again when it resumes.
        self.wait_until(lambda: not any(self.folder.glob("home/federated/*/state/**/awaited/*")))
        self.stop_sites()

    def saved(self, recipe: str) -> int | None:
        newest = self.folder / f"home/federated/{recipe}-site/models/newest.json"
        return json.loads(newest.read_text())["version"] if newest.exists() else None

    def answers(self, package: dict[str, str]) -> dict[tuple[str, str], list[str]]:
        """What fed ask answers, by recipe and by whose model it is."""
        models = {"site": [], "server": ["--dsn", self.cluster.dsn()]}
        asked = {(recipe, owner): f"{recipe}-{owner}.csv" for recipe in RECIPES for owner in models}
        commands = [
            (recipe, ["ask", recipe, "--file", f"{recipe}-new.csv", "--out", out, "--longest", "6", *models[owner]])
            for (recipe, owner), out in asked.items()
        ]
        done = self.fed(package, *commands)
        assert done.returncode == 0, done.output
        return {key: self.answer_column(f"{key[0]}-new.csv", out) for key, out in asked.items()}

    def answer_column(self, questions: str, answers: str) -> list[str]:
        place = (self.folder / questions).read_text().splitlines()[0].count(",") + 1
        with (self.folder / answers).open(encoding="utf-8-sig", newline="") as file:
            return [row[place] for row in csv.reader(file)][1:]


@dataclass
class Upgrade:
    """The updated consortium, and what 0.3.0 gave."""

    consortium: Consortium
    answers: dict[tuple[str, str], list[str]]
    models: dict[str, bytes]
    # Of this package, at an invitation of the old server.
    dry_run: Ended


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    with prepared_folder() as found:
        write_data(found)
        write_bases(found / "bases")
        (found / "server").mkdir()
        yield found


@pytest.fixture(scope="module")
def upgrade(folder: Path) -> Iterator[Upgrade]:
    old = Consortium(folder, free_port())
    with old.serving(RELEASE / "bin/pg_config"):
        assert old.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") == "0.3.0"
        create = ["workload", "create", "--dsn", old.cluster.dsn(), "--recipe"]
        done = old.fed(OLD, *((recipe, [*create, recipe, recipe, *OPTIONS[recipe]]) for recipe in RECIPES))
        assert done.returncode == 0, done.output
        for recipe in RECIPES:
            old.start_site(OLD, recipe, [*old.invite(recipe, f"{recipe}-site", f"{recipe}.csv"), "--yes"])
        old.train("before", saved_version=2)
        dry_run = old.fed(NEW, ("table", [*old.invite("table", "newcomer", "table.csv"), "--rehearse"]))
        found = Upgrade(old, old.answers(OLD), {recipe: old.export(recipe, 2) for recipe in RECIPES}, dry_run)
    with old.serving(os.environ.get("PG_CONFIG", "pg_config")):
        assert old.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") != "0.3.0"
        yield found


@pytest.fixture(scope="module")
def answers(upgrade: Upgrade) -> dict[tuple[str, str], list[str]]:
    return upgrade.consortium.answers(NEW)


@pytest.fixture(scope="module")
def resumed(upgrade: Upgrade, answers: object) -> Consortium:
    """After another session. It replaces the saved models, so they are asked first."""
    for recipe in RECIPES:
        upgrade.consortium.start_site(NEW, recipe, ["join", "--resume", f"{recipe}-site"])
    upgrade.consortium.train("after", saved_version=3)
    return upgrade.consortium


@pytest.mark.parametrize("owner", ["site", "server"])
@pytest.mark.parametrize("recipe", RECIPES)
def test_predictions_are_the_same(upgrade: Upgrade, answers: dict[Any, list[str]], recipe: str, owner: str) -> None:
    before = upgrade.answers[recipe, owner]
    if recipe == "chat":
        assert any(answer.startswith("At desk") for answer in before), "only the trained model writes this"
    else:
        assert len(set(before)) > 1, "a constant label would prove nothing"
    assert answers[recipe, owner] == before


@pytest.mark.parametrize("recipe", RECIPES)
def test_a_site_keeps_its_encoding_and_split(resumed: Consortium, recipe: str) -> None:
    """Each package evaluated version 2 on the site's held-out examples: one after training it, one before."""
    before, after = resumed.update(recipe, "before", "evaluate"), resumed.update(recipe, "after", "train")
    assert after["metrics"]["evaluation"]["loss"] == pytest.approx(before["metrics"]["evaluation"]["loss"], rel=1e-3)
    assert after["num_samples"] == resumed.update(recipe, "before", "train")["num_samples"]


@pytest.mark.parametrize("recipe", RECIPES)
def test_a_workload_trains_on_with_the_same_tensors(upgrade: Upgrade, resumed: Consortium, recipe: str) -> None:
    def tensors(model: bytes) -> dict[str, Any]:
        header = json.loads(model[8 : 8 + int.from_bytes(model[:8], "little")])
        return {name: about for name, about in header.items() if name != "__metadata__"}

    old, new = upgrade.models[recipe], resumed.export(recipe, 3)
    assert resumed.export(recipe, 2) == old
    assert tensors(new) == tensors(old)
    size = max(about["data_offsets"][1] for about in tensors(old).values())
    assert new[-size:] != old[-size:]


@pytest.mark.parametrize("recipe", RECIPES)
def test_a_site_keeps_its_old_model_as_the_previous_one(resumed: Consortium, recipe: str) -> None:
    status = resumed.fed(NEW, (recipe, ["status", f"{recipe}-site"])).output
    previous = resumed.folder / f"home/federated/{recipe}-site/models/{recipe}-2"
    assert "This Island is using version 3, the current one" in status and f"version 2, is in {previous}." in status
    assert (previous / "model.safetensors").exists()


def test_this_package_opens_invitations_of_the_old_server(upgrade: Upgrade) -> None:
    assert upgrade.dry_run.returncode == 0, upgrade.dry_run.output


def test_a_site_leaves_a_workload_in_the_trash(resumed: Consortium) -> None:
    workload = resumed.sql("SELECT id FROM federated.workloads WHERE name = 'chat'")
    resumed.sql("SELECT count(federated_delete_session(id)) FROM federated.sessions WHERE workload_id = %s", workload)
    resumed.sql("SELECT federated_delete_workload(%s, true)", workload)
    left = resumed.fed(NEW, ("chat", ["leave", "chat-site"]))
    assert left.returncode == 0, left.output
    assert resumed.sql("SELECT federated_undelete('chat')") == workload
    assert resumed.sql("SELECT count(*) FROM federated.consents WHERE workload_id = %s", workload) == 0


def test_the_old_package_is_told_to_update(resumed: Consortium) -> None:
    resumed.sql(
        """SELECT federated_set_training(id, training || '{"requires_fed": "0.4.0"}')
           FROM federated.workloads WHERE name = 'table'"""
    )
    join = resumed.invite("table", "latecomer", "table.csv")
    # In the usual home, the release would fail on the chat site's folder before it says why it was refused.
    refused = resumed.fed({**OLD, "XDG_DATA_HOME": str(resumed.folder / "old-home")}, ("table", [*join, "--yes"]))
    assert refused.returncode == 1 and "update fed" in refused.output
    # The code is still valid.
    resumed.start_site(NEW, "table", [*join, "--yes"])
    eligible = """SELECT bool_or(e.eligible) FROM federated.workloads w, federated_eligible_islands(w.id) e
                  WHERE w.name = 'table' AND e.host_id = 'latecomer'"""
    resumed.wait_until(lambda: resumed.sql(eligible))
    resumed.stop_sites()


def test_only_accept_changes_agrees_to_a_changed_workload(resumed: Consortium) -> None:
    """Scripts of 0.3.0 may restart a site with --yes, which could not agree to a change then."""
    resumed.set_option("text", "longest", 16)
    resume = ["join", "--resume", "text-site"]
    resumed.start_site(NEW, "text", [*resume, "--yes"])
    site = resumed.sites["text"]
    resumed.wait_until(lambda: site.poll() is not None or resumed.is_ready("text"))
    resumed.stop_sites()
    assert site.wait() == 1 and "--accept-changes" in site.log.read_text()
    # The second start shows that the consent was saved.
    for options in (["--accept-changes"], []):
        resumed.start_site(NEW, "text", [*resume, *options])
        resumed.wait_until(lambda: resumed.is_ready("text"))
        resumed.stop_sites()
