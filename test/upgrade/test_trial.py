"""A folder of fed serve, sites' folders and saved models, as release 0.4.0 left them: used with this version.

The tests use only the command line, documented Python names and documented files.
"""

from __future__ import annotations

import csv
import json
import os
import random
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg.conninfo
import pytest
import torch
import transformers
from machine import COLUMNS, NEW, RELEASES, Machine, free_port, prepared_folder, until
from PIL import Image

RELEASE = RELEASES / "0.4.0"
OLD = {"PYTHONPATH": str(RELEASE / "python"), "FEDERATED_FED": str(RELEASE / "bin/fed"), "PG_CONFIG": str(RELEASE / "bin/pg_config")}
RECIPES = ("table", "text", "image", "chat")
TABLE = ["--recipe", "table", "--option", f"columns={json.dumps(COLUMNS)}", "--option", "target=ill"]
NO_COMPARISON = ["--compare", "no"]
# By workload: the options of fed workload create, and the data and options of fed join. Its site is WORKLOAD-site.
WORKLOADS = {
    "table": (TABLE, ["table.csv"]),
    "text": (["--recipe", "text", "--base", "bases/text", "--option", "labels=red,blue"], ["text.csv", *NO_COMPARISON]),
    "image": (["--recipe", "image", "--base", "bases/image", "--like", "images"], ["images", *NO_COMPARISON]),
    "chat": (["--recipe", "chat", "--base", "bases/chat", "--option", "rank=2", "--option", "max_length=64"], ["chat.csv", *NO_COMPARISON]),
    "tenants": (TABLE, ["tenants.csv", "--by", "shop"]),
    "private": ([*TABLE, "--epsilon", "3"], ["table.csv", "--max-epsilon", "5", *NO_COMPARISON]),
    # This site runs on with 0.4.0 while the coordinator is updated.
    "running": (TABLE, ["table.csv", *NO_COMPARISON]),
}
STOPPED = [workload for workload in WORKLOADS if workload != "running"]
QUESTIONS = {"table": "table-new.csv", "text": "text-new.csv", "image": "images", "chat": "chat-new.csv"}
# The last tenant opts out before the update.
TENANTS = ("a", "b", "c")
# The models that fed ask is given, by workload and place.
MODELS = [(recipe, place) for recipe in RECIPES for place in ("site", "server", "export")]
MODELS += [("private", "site"), ("tenants", "site"), ("tenants", "a"), ("tenants", "b")]
LOADED = [(recipe, place) for recipe in RECIPES[:3] for place in ("site", "export")]
LOAD = """
import json, os, sys
import federated
assert federated.__file__.startswith(os.environ["PYTHONPATH"])
for recipe, (folder, rows) in json.loads(sys.argv[1]):
    os.environ["FEDERATED_BASE"] = os.path.abspath(f"bases/{recipe}")
    print(json.dumps(list(federated.load(folder).predict(rows)), default=str))
"""

pytestmark = pytest.mark.skipif(not RELEASE.exists(), reason="the released versions are not here")


def write_tenants(folder: Path) -> None:
    draw = random.Random(0)
    rows = [["shop", *COLUMNS]]
    for shop in TENANTS * 60:
        age, dose = draw.randrange(100), draw.randrange(11)
        # The two kinds of tenants need different models.
        rows.append([shop, age, dose, "north", "yes" if (age > 50 if shop == "a" else dose > 5) else "no"])
    with (folder / "tenants.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_texts(folder: Path) -> None:
    """Write texts with random labels. With separable classes all probabilities would be 0 or 1, and hide any change."""
    draw = random.Random(0)
    rows = [["text", "label"], *([f"{draw.choice(['red', 'blue'])} parcel {n}", draw.choice(["red", "blue"])] for n in range(100))]
    with (folder / "text.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_images(folder: Path) -> None:
    """Write images of random colours, which no model can separate either, and a tiny random encoder for them."""
    draw = random.Random(0)
    for label in ("red", "blue"):
        (folder / "images" / label).mkdir(parents=True)
        for number in range(30):
            colour = [draw.randrange(50, 200) for _ in range(3)]
            pixels = bytes(value + draw.randrange(-50, 50) for value in colour * 400)
            Image.frombytes("RGB", (20, 20), pixels).save(folder / "images" / label / f"{number}.png")
    torch.manual_seed(0)
    config = transformers.Dinov2Config(hidden_size=16, num_hidden_layers=1, num_attention_heads=2, image_size=16, patch_size=8)
    transformers.Dinov2Model(config).save_pretrained(folder / "bases/image")
    preprocessing = {"image_processor_type": "BitImageProcessor", "size": {"shortest_edge": 16}, "crop_size": {"height": 16, "width": 16}}
    (folder / "bases/image/preprocessor_config.json").write_text(json.dumps(preprocessing))


def documents(output: str) -> list[Any]:
    return [json.loads(line) for line in output.splitlines() if line.startswith(("[", "{"))]


def number_or_text(cell: str) -> float | str:
    try:
        return float(cell)
    except ValueError:
        return cell


def assert_kept(old: Any, new: Any, path: str = "") -> None:
    """Assert that the new value has everything of the old one. It may have more keys, and numbers may differ by rounding."""
    if isinstance(old, dict):
        assert isinstance(new, dict) and old.keys() <= new.keys(), path
        for key in old:
            assert_kept(old[key], new[key], f"{path}/{key}")
    elif isinstance(old, list):
        assert len(new) == len(old), path
        for index, pair in enumerate(zip(old, new)):
            assert_kept(*pair, f"{path}/{index}")
    else:
        assert new == (pytest.approx(old, rel=1e-4, abs=1e-4) if isinstance(old, float) else old), path


class Trial(Machine):
    """A coordinator of fed serve, and a site for each workload."""

    @contextmanager
    def serving(self, package: dict[str, str]) -> Iterator[None]:
        # The command needs openssl and a shell.
        package = {"PG_CONFIG": shutil.which(os.environ.get("PG_CONFIG", "pg_config")), **package, "PATH": os.defpath}
        server = self.start(package, "serve", ("", ["serve", "trial", "--port", str(self.port)]))
        try:
            until(lambda: "Ctrl-C" in server.log.read_text(), lambda: server.poll() is None, server.log.read_text)
            program = package.get("FEDERATED_FED") or os.environ["FEDERATED_FED"]
            login = subprocess.check_output([program, "connection", "--json"], env={"XDG_CONFIG_HOME": self.folder / "config"})
            self.dsn = psycopg.conninfo.make_conninfo(json.loads(login)["dsn"], user="postgres")
            yield
        finally:
            server.terminate()
            server.wait()

    def run(self, package: dict[str, str], *commands: tuple[str, list[str]]) -> list[Any]:
        """Run commands that must succeed, and return the JSON documents that they print."""
        done = self.fed(package, *commands)
        assert done.returncode == 0, done.output
        return documents(done.output)

    def status(self, package: dict[str, str]) -> dict[str, Any]:
        """Return the facts of fed status by workload or tenant, without its sentences."""
        sites, tenants = self.run(package, ("", ["status", "--json"]), ("", ["status", "--tenants", "--json"]))
        found = {site["workload"]: site for site in sites} | {tenant["tenant"]: tenant for tenant in tenants}
        return {name: {key: value for key, value in facts.items() if key != "messages"} for name, facts in found.items()}

    def train(self, package: dict[str, str], name: str, tenants: tuple[str, ...]) -> None:
        """Run a session on each workload, and wait until the sites have installed, tuned and compared the results."""
        for workload in WORKLOADS:
            config = {"min_participants": len(tenants) if workload == "tenants" else 1, "seed": 1, "heartbeat_timeout": 600, "publish": "last"}
            config |= {"epsilon_budget": 1} if workload == "private" else {"make_current": "always", "learning_rate": 0.02, "local_epochs": 5}
            rounds = 1
            if workload in ("text", "image"):
                # The first round only measures the embeddings, and a classifier needs less training.
                rounds, config = 2, config | {"learning_rate": 0.0005, "local_epochs": 1}
            self.sql("SELECT federated_start_session(%s, federated_find_workload(%s), %s, %s)", name, workload, rounds, json.dumps(config))
        failed = "SELECT string_agg(federated_session(id)::text, '') FROM federated.sessions WHERE status = 'failed'"
        self.wait_until(lambda: self.sql(failed) or self.sql("SELECT bool_and(status = 'completed') FROM federated.sessions"))
        assert self.sql(failed) is None
        current = self.sql("SELECT jsonb_object_agg(name, current_version) FROM federated_api.workloads")
        compared = {"table": current["table"], **dict.fromkeys(tenants, current["tenants"])}

        def is_done() -> bool:
            began, found = time.monotonic(), self.status(package)
            has_models = all(found[workload]["version"] == current[workload] for workload in WORKLOADS)
            if has_models and all((found[one]["comparison"] or {}).get("version") == compared[one] for one in compared):
                return True
            # Each fed status is a new process, which takes the processor from the sites.
            time.sleep(3 * (time.monotonic() - began))
            return False

        self.wait_until(is_done)

    def answers(self, package: dict[str, str]) -> dict[tuple[str, str], list[dict[str, Any]]]:
        """Return the rows that fed ask writes for each model."""
        commands = []
        for workload, place in MODELS:
            named = {"site": [workload], "server": [workload, "--dsn", self.dsn], "export": [f"exported-{workload}"]}
            files = ["--file", QUESTIONS.get(workload, "table-new.csv"), "--out", f"{workload}-{place}.csv"]
            limit = ["--max-new-tokens", "6"] * (workload == "chat")
            commands.append((workload, ["ask", *named.get(place, [workload, "--tenant", place]), *files, *limit]))
        self.run(package, *commands)
        return {model: self.take_rows(self.folder / f"{model[0]}-{model[1]}.csv") for model in MODELS}

    def take_rows(self, path: Path) -> list[dict[str, Any]]:
        with path.open(encoding="utf-8-sig", newline="") as file:
            rows = [{key: number_or_text(cell) for key, cell in row.items()} for row in csv.DictReader(file)]
        path.unlink()
        return rows

    def predictions(self, package: dict[str, str], status: dict[str, Any]) -> dict[tuple[str, str], Any]:
        """Return the predictions of federated.load() for each model."""
        folders = [(recipe, status[recipe]["folder"] if place == "site" else f"exported-{recipe}") for recipe, place in LOADED]
        process = self.start(package, "load", *((recipe, [folder, QUESTIONS[recipe]]) for recipe, folder in folders), code=LOAD)
        assert process.wait() == 0, process.log.read_text()
        return dict(zip(LOADED, documents(process.log.read_text()), strict=True))

    def updates(self, workload: str, session: str) -> dict[str, list[Any]]:
        """Return the accepted updates and evaluations of each Island, in the order of the rounds."""
        return self.sql(
            """SELECT jsonb_object_agg(host_id, updates) FROM (
                   SELECT i.host_id, jsonb_agg(to_jsonb(u) || jsonb_build_object('kind', r.kind) ORDER BY r.id) AS updates
                   FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id
                   JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id
                   WHERE s.workload_id = federated_find_workload(%s) AND s.name = %s AND NOT r.compares AND u.state = 'accepted'
                   GROUP BY 1) q""",
            *(workload, session),
        )

    @property
    def ledger(self) -> str:
        return (self.folder / "home/federated/privacy-ledger.jsonl").read_text()


@dataclass
class Observed:
    """Holds what one version reads from the folders that 0.4.0 has left."""

    status: dict[str, Any]
    answers: dict[tuple[str, str], Any]
    predictions: dict[tuple[str, str], Any]
    ledger: str
    identities: dict[str, str]


def observe(trial: Trial, package: dict[str, str]) -> Observed:
    status = trial.status(package)
    return Observed(status, trial.answers(package), trial.predictions(package, status), trial.ledger, identities(trial))


def identities(trial: Trial) -> dict[str, str]:
    return trial.sql("SELECT jsonb_object_agg(island_id, identity_pk) FROM federated.island_identities")


@pytest.fixture(scope="module")
def trial() -> Iterator[Trial]:
    with prepared_folder() as folder:
        write_tenants(folder)
        write_texts(folder)
        write_images(folder)
        found = Trial(folder, free_port())
        yield found
        found.stop_sites()


@pytest.fixture(scope="module")
def before(trial: Trial) -> Observed:
    with trial.serving(OLD):
        assert trial.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") == "0.4.0"
        trial.run(OLD, *((name, ["workload", "create", name, *options]) for name, (options, _) in WORKLOADS.items()))
        invite = {name: ["workload", "invite", name, f"{name}-site", "--json"] for name in WORKLOADS}
        invite["tenants"] += ["--max-islands", "5"]
        for (name, (_, options)), invitation in zip(WORKLOADS.items(), trial.run(OLD, *invite.items()), strict=True):
            (trial.folder / f"{name}.code").write_text(invitation["code"])
            trial.start_site(OLD, name, ["join", f"127.0.0.1:{trial.port}", *options, "--code-file", f"{name}.code", "--yes"])
        trial.train(OLD, "before", TENANTS)
        trial.run(OLD, ("", ["leave", "tenants-site", "--tenant", TENANTS[-1]]))
        trial.stop_sites(*STOPPED)
        trial.run(OLD, *((recipe, ["export", recipe, f"exported-{recipe}", "--as", "merged"]) for recipe in RECIPES))
        return observe(trial, OLD)


@pytest.fixture(scope="module")
def after(trial: Trial, before: Observed) -> Iterator[Observed]:
    with trial.serving(NEW):
        yield observe(trial, NEW)


@pytest.fixture(scope="module")
def resumed(trial: Trial, after: Observed) -> dict[str, Any]:
    """Return the status after another session. The sites have neither --yes nor a terminal, so they cannot consent again."""
    for workload in STOPPED:
        trial.start_site(NEW, workload, ["join", "--resume", f"{workload}-site"])
    trial.train(NEW, "after", TENANTS[:-1])
    trial.stop_sites()
    return trial.status(NEW)


def test_fed_serve_updates_its_folder(trial: Trial, after: Observed) -> None:
    assert trial.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") != "0.4.0"
    assert trial.sql("SELECT count(*) FROM federated.sessions WHERE name = 'before' AND status = 'completed'") == len(WORKLOADS)


def test_a_running_site_reconnects(trial: Trial, resumed: object) -> None:
    assert list(trial.updates("running", "after")) == ["running-site"]


@pytest.mark.parametrize("name", [*STOPPED, *TENANTS])
def test_status_reads_the_folders(before: Observed, after: Observed, name: str) -> None:
    assert_kept(before.status[name], after.status[name])


@pytest.mark.parametrize("model", MODELS, ids="-".join)
def test_fed_ask_gives_the_same_answers(before: Observed, after: Observed, model: tuple[str, str]) -> None:
    assert len(before.answers[model]) >= 8
    assert_kept(before.answers[model], after.answers[model])


@pytest.mark.parametrize("model", LOADED, ids="-".join)
def test_load_gives_the_same_predictions(before: Observed, after: Observed, model: tuple[str, str]) -> None:
    scores = {round(value, 3) for row in before.predictions[model] for key, value in row.items() if key.startswith("p(")}
    assert len(scores) > 4, "constant or saturated probabilities would prove nothing"
    assert_kept(before.predictions[model], after.predictions[model])


@pytest.mark.parametrize("workload", [*RECIPES, "tenants"])
def test_a_site_keeps_its_encoding_and_split(trial: Trial, resumed: object, workload: str) -> None:
    """Each version evaluated the first session's result on the held-out examples: one after training it, and one before."""
    old = trial.updates(workload, "before")
    for host_id, (first, *_) in trial.updates(workload, "after").items():
        *_, trained, evaluated = old[host_id]
        assert (trained["kind"], evaluated["kind"], first["kind"]) == ("train", "evaluate", "train")
        assert evaluated["metrics"]["evaluation"]["loss"] > 0.01, "any split has a loss of zero"
        assert_kept(evaluated["metrics"]["evaluation"], first["metrics"]["evaluation"])
        assert first["num_samples"] == trained["num_samples"]


def test_sites_keep_their_identity_keys(trial: Trial, before: Observed, resumed: object) -> None:
    assert len(before.identities) >= len(WORKLOADS)
    assert identities(trial) == before.identities


def test_tenants_keep_their_tuned_models(after: Observed) -> None:
    assert [after.status[tenant]["model"] for tenant in "ab"] == ["tuned", "tuned"]
    assert len({json.dumps(after.answers["tenants", place]) for place in ("site", "a", "b")}) == 3


def test_tenants_keep_their_islands_and_opt_outs(trial: Trial, before: Observed, resumed: dict[str, Any]) -> None:
    assert set(trial.updates("tenants", "after")) == {before.status[tenant]["host_id"] for tenant in "ab"}
    assert [(resumed[one]["state"], resumed[one]["updates"]) for one in TENANTS] == [("takes part", 2), ("takes part", 2), ("opted out", 1)]


def test_the_ledger_keeps_what_was_spent(trial: Trial, before: Observed, resumed: dict[str, Any]) -> None:
    old, new = before.status["private"]["privacy"], resumed["private"]["privacy"]
    assert trial.ledger.startswith(before.ledger)
    # Both sessions had the same share, so a site that forgot the first would report the same figures again.
    assert new["spent"] > 1.2 * old["spent"] > 0 and new["site_spent"] > 1.2 * old["site_spent"] > 0
    assert new["site_epsilon"] == 5


def test_yes_agrees_to_a_change_and_records_it(trial: Trial, resumed: object) -> None:
    journal = trial.folder / "home/federated/text-site/journal"
    known = len(journal.read_text())
    trial.set_option("text", "max_length", 17)
    trial.start_site(NEW, "text", ["join", "--resume", "text-site", "--yes"])
    trial.wait_until(lambda: trial.is_ready("text"))
    trial.stop_sites()
    for text in ((trial.folder / "text.log").read_text(), journal.read_text()[known:]):
        assert any("max_length" in line and "to 17" in line for line in text.splitlines()), text
