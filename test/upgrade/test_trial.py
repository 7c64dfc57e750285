"""A folder of fed serve, sites' folders and saved models, as releases since 0.4.0 left them: used with this version.

The tests use only the command line, documented Python names and documented files. The sites of every release resume.
Only those of a live release train again, and only then do the release's own programs join new workloads.

Each release has trained once, and stored/VERSION.tar.xz has what it left: a dump of its database, the sites' folders,
the data, the models and its predictions. Nothing in there expires. This command writes such an archive:

    FEDERATED_STORE=VERSION scripts/test test_trial
"""

from __future__ import annotations

import csv
import json
import os
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg.conninfo
import pytest
import torch
import transformers
from federated.cluster import Cluster
from machine import COLUMNS, NEW, Machine, free_port, prepared_folder, until, write_bases, write_data
from packaging.version import Version
from PIL import Image
from releases import RELEASES, live
from snapshots import pack, unpack

VERSIONS = ("0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0")
LIVE = live(VERSIONS)
if_live = pytest.mark.releases(*LIVE)
STORED = Path(__file__).with_name("stored")
STORED_FILES = "*.csv *.dump *.safetensors results.json hook-versions bases images home state exported-*".split()
RECIPES = ("table", "text", "image", "chat")
TABLE = ["--recipe", "table", "--option", f"columns={json.dumps(COLUMNS)}", "--option", "target=ill"]
NO_COMPARISON = ["--compare", "no"]
REGRESSION = ["--recipe", "regression", "--like", "survival.csv", "--target", "died", "--yes"]
HOOK = ["--on-version", "echo $FED_VERSION >>hook-versions"]
CHAT = ["--recipe", "chat", "--base", "bases/chat", "--option", "rank=2"]
SYSTEM = "Be brief."
UNITS = ["--answer", "conversation=Docket", "--answer", "person=Party"]
RECORD_NOISE = ["--require", "record-noise", "--max-epsilon", "4", "--dataset", "tickets"]
TASK = ["--like", "notes.csv", "--target", "note", "--ignore", "ID", "--option", f"system={SYSTEM}", "--yes"]
JSON_TASK = ["--like", "orders-sample.csv", "--target", "order", "--option", "max_length=128"]
CHANGED_LENGTH = 160
PUBLIC_ANSWERS = ("The red desk.", "The blue desk.")
# By workload: the options of fed workload create, and the data and options of fed join. Its site is WORKLOAD-site.
WORKLOADS = {
    "table": (TABLE, ["table.csv"]),
    "text": (["--recipe", "text", "--base", "bases/text", "--option", "labels=red,blue"], ["text.csv", *NO_COMPARISON]),
    "image": (["--recipe", "image", "--base", "bases/image", "--like", "images"], ["images", *NO_COMPARISON]),
    "chat": ([*CHAT, "--option", "max_length=64"], ["chat.csv", *NO_COMPARISON]),
    "tenants": (TABLE, ["tenants.csv", "--by", "shop"]),
    "private": ([*TABLE, "--epsilon", "3"], ["table.csv", "--max-epsilon", "5", *NO_COMPARISON]),
    # This site runs on with the release while the coordinator is updated.
    "running": (TABLE, ["table.csv", *NO_COMPARISON]),
    "cost": (
        ["--recipe", "table", "--like", "cost.csv", "--target", "cost", "--yes"],
        ["cost.csv", *HOOK, *NO_COMPARISON],
    ),
    "documents": (["--recipe", "text", "--like", "documents.csv", "--yes"], ["documents.csv", *NO_COMPARISON]),
    "cox": ([*REGRESSION, "--time", "days"], ["survival.csv", *NO_COMPARISON]),
    "logistic": ([*REGRESSION, "--ignore", "days"], ["survival.csv", "--max-evaluations", "2", *NO_COMPARISON]),
    # There is no folder bases/support, so this site gets the base from the coordinator.
    "support": (
        [*CHAT, "--option", "max_length=128", "--upload-base"],
        ["support.csv", "--redact", "yes", "--system", SYSTEM, "--answer", "internal:Lane=b", *NO_COMPARISON],
    ),
    "noisy": ([*TABLE, "--config", "dp_mode=record"], ["table.csv", "--max-epsilon", "5", *NO_COMPARISON]),
    # Its session trains the correction of the output layer. The unnamed dataset of "noisy" overlaps this site's.
    "triage": (
        [*CHAT, "--option", "max_length=64", "--public-examples", "faq.csv", "--upload-base", "--yes"],
        ["triage.csv", "--redact", "yes", *UNITS, *RECORD_NOISE, *NO_COMPARISON],
    ),
    # This site has another name for one of the declared inputs.
    "notes": ([*CHAT, *TASK], ["visits.csv", "--answer", "dialogue=transcript", "--compare", "yes"]),
    # The answers are JSON, which this site redacts by field. The owner changes max_length after the first session.
    "orders": (
        ["--recipe", "chat", "--base", "bases/orders", "--option", "rank=2", *JSON_TASK, "--yes"],
        ["orders.csv", "--redact", "yes", *NO_COMPARISON],
    ),
}
REGRESSIONS = ("cox", "logistic")
CHATS = ("chat", "support", "triage", "notes", "orders")
# The first release that can make each workload.
SINCE = dict.fromkeys(WORKLOADS, "0.4.0") | dict.fromkeys(("cost", "documents", *REGRESSIONS), "0.5.0")
SINCE |= dict.fromkeys(("support", "noisy"), "0.7.0") | {"triage": "0.8.0", "notes": "0.9.0", "orders": "0.10.0"}
# Options of fed join that the sites of a release and all later ones add.
LATER_OPTIONS = {"chat": ("0.6.0", ["--mask", "yes", "--mask-pattern", r"desk 3\d"])}
EXPORTED = (*RECIPES, "cost", "documents", *REGRESSIONS, "support", "triage", "notes", "orders")
VALIDATE = ["model", "validate", "logistic", "--folds", "2", "--json"]
STOPPED = [workload for workload in WORKLOADS if workload != "running"]
# The new workloads that live sites of a release train: those that it was the first to train in today's way.
ADMITTED = {"0.5.0": STOPPED, "0.6.0": ["chat", "cost", "logistic"], "0.7.0": ["chat", "cost", "support", "noisy"]}
ADMITTED |= {"0.8.0": ["chat", "cost", "triage"], "0.9.0": ["chat", "cost", "notes"]}
ADMITTED |= {"0.10.0": ["chat", "cost", "orders"]}
# The live releases whose own sites work with this version's commands.
ADMITTED_LIVE = live(list(ADMITTED))
if_admitted = pytest.mark.releases(*ADMITTED_LIVE)
QUESTIONS = dict.fromkeys(WORKLOADS, "table-new.csv") | dict.fromkeys(CHATS, "chat-new.csv")
QUESTIONS |= {"text": "text-new.csv", "documents": "text-new.csv", "image": "images", "notes": "notes-new.csv"}
QUESTIONS |= {"orders": "orders-new.csv"}
# The last tenant opts out before the update.
TENANTS = ("a", "b", "c")
# The models that fed ask is given, by workload and place.
MODELS = [(recipe, place) for recipe in EXPORTED for place in ("site", "server", "export")]
MODELS += [("private", "site"), ("tenants", "site"), ("tenants", "a"), ("tenants", "b")]
MODELS += [("cost", "download"), ("cox", "download"), ("noisy", "site")]
LOADED = [(recipe, place) for recipe in EXPORTED if recipe not in CHATS for place in ("site", "export")]
# federated.load() has opened chat models since 0.9.0.
LOADED_CHATS = [(recipe, place) for recipe in ("notes", "orders") for place in ("site", "export")]
# The commands of the creator's tests, by workload.
RECORD = {
    "table": ["ask", "table", "--file", "table.csv", "--compare", "1"],
    "notes": ["ask", "notes", "--file", "notes.csv", "--compare", "--max-new-tokens", "6"],
    "orders": ["ask", "orders", "--file", "orders-sample.csv", "--compare"],
}
LOAD = """
import json, os, sys
import federated
assert federated.__file__.startswith(os.environ["PYTHONPATH"])
for recipe, (folder, rows) in json.loads(sys.argv[1]):
    os.environ["FEDERATED_BASE"] = os.path.abspath(f"bases/{recipe}")
    limit = {"max_new_tokens": 6} if recipe == "notes" else {}
    print(json.dumps(list(federated.load(folder).predict(rows, **limit)), default=str))
"""


def cases(values: Iterable[str | tuple[str, str]]) -> list[Any]:
    """Return parameters for workloads or models, each for the releases that have its workload."""
    names = {value: [value] if isinstance(value, str) else value for value in values}
    return [pytest.param(one, id="-".join(n), marks=pytest.mark.since(SINCE[n[0]])) for one, n in names.items()]


def write_studies(folder: Path) -> None:
    """Write a skewed target, times to an event, and texts with several labels."""
    draw = random.Random(0)
    people = [(draw.randrange(100), draw.uniform(0, 10), draw.choice(COLUMNS["ward"]["values"])) for _ in range(150)]
    tables = {
        "cost": [["age", "dose", "ward", "cost"]],
        "survival": [["age", "dose", "ward", "days", "died"]],
        "documents": [["text", "late", "damaged"]],
    }
    for number, (age, dose, ward) in enumerate(people):
        inputs, answers = [age, round(dose, 1), ward], draw.choices(["yes", "no"], k=2)
        tables["cost"].append([*inputs, round(draw.lognormvariate(3 + age / 30, 1.5), 2)])
        tables["survival"].append([*inputs, 1 + round(draw.expovariate((20 + age) / 20000)), answers[0]])
        tables["documents"].append([f"{draw.choice(['red', 'blue'])} parcel {number}", *answers])
    for name, rows in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(rows)


def write_tenants(folder: Path) -> None:
    draw = random.Random(0)
    rows = [["shop", *COLUMNS]]
    for shop in TENANTS * 60:
        age, dose = draw.randrange(100), draw.randrange(11)
        # The two kinds of tenants need different models.
        rows.append([shop, age, dose, "north", "yes" if (age > 50 if shop == "a" else dose > 5) else "no"])
    with (folder / "tenants.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_message_log(folder: Path) -> None:
    """Write interleaved tickets with internal notes and email addresses. No column has a name that fed knows."""
    draw = random.Random(0)
    rows = [["Docket", "Party", "Said", "Lane"]]
    for pair in ((first, first + 1) for first in range(100, 160, 2)):
        rows += [[f"D-{n}", "customer", f"Where is parcel {n}? I am k{n}@example.org.", "a"] for n in pair]
        rows.append([f"D-{pair[0]}", "agent", f"Ask the driver of van {pair[0]} first.", "b"])
        rows += [[f"D-{n}", "agent", f"The {draw.choice(['red', 'blue'])} parcel is at desk {n}.", "a"] for n in pair]
    with (folder / "support.csv").open("w", newline="") as file:
        csv.writer(file).writerows(rows)


def write_triage(folder: Path) -> None:
    """Write public examples, and a row for each answer of 60 tickets. Each customer has two tickets."""
    pairs = [[f"Where is parcel {n}?", PUBLIC_ANSWERS[n % 2]] for n in range(130)]
    tickets = [[f"D-{n // 2}", f"P-{n // 4}", *pair] for n, pair in enumerate(pairs[10:])]
    header = ["question", "answer"]
    for name, rows in {"faq": [header, *pairs[:10]], "triage": [["Docket", "Party", *header], *tickets]}.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(rows)


def write_notes(folder: Path) -> None:
    """Write the creator's sample of a task with two inputs, a site's file, and inputs without their answers."""
    colours = ("red", "blue")
    rows = [[n, colours[n % 2], f"Where is parcel {n}?", f"{colours[n % 2]} desk {n % 3}"] for n in range(60)]
    tables = {
        "notes": [["ID", "section", "dialogue", "note"], *rows[:12]],
        "visits": [["ID", "section", "transcript", "note"], *rows[12:]],
        "notes-new": [["section", "dialogue"], *(row[1:3] for row in rows[:8])],
    }
    for name, lines in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(lines)
    (folder / "bases/notes").symlink_to("chat")


def write_orders(folder: Path) -> None:
    """Write a task whose JSON answers have a frequent value, and a rare one that is copied from the input or null."""
    rows = []
    for n in range(72):
        order = {"kind": ("red", "blue")[n % 2], "item": None if n % 3 else f"K{4000 + 37 * n}"}
        rows.append([f"Desk {n} needs {order['item'] or 'a parcel'} in {order['kind']}", json.dumps(order)])
    tables = {
        "orders-sample": [["request", "order"], *rows[:12]],
        "orders": [["request", "order"], *rows[12:]],
        "orders-new": [["request"], *(row[:1] for row in rows[:8])],
    }
    for name, lines in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows(lines)
    pretrain(folder / "bases/chat", [row for row in rows if "null" in row[1]], folder / "bases/orders")


def pretrain(base: Path, rows: list[list[str]], result: Path) -> None:
    """Teach a base these answers. With a random one, no answer would be valid JSON or reach a threshold."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(base)
    net = transformers.AutoModelForCausalLM.from_pretrained(base)
    texts = [f"user\n{request}<end>assistant\n{order}<end>".replace(', "item": null', "") for request, order in rows]
    tokens = tokenizer(texts, padding=True, return_tensors="pt")["input_ids"]
    optimizer = torch.optim.AdamW(net.parameters(), lr=0.01)
    for _ in range(150):
        optimizer.zero_grad()
        net(tokens, labels=tokens).loss.backward()
        optimizer.step()
    net.save_pretrained(result)
    tokenizer.save_pretrained(result)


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


def assert_words_kept(old: str, new: str) -> None:
    """Assert that a text has only gained words. In a summary, calibration has replaced accuracy, which tables keep."""
    old = re.sub(r"and accuracy [\d.]+ \(95% CI [^)]*\)", "", old)
    remaining = iter(new.replace(",", "").split())
    lost = [word for word in old.replace(",", "").split() if word not in remaining]
    assert not lost, f"from {' '.join(lost[:20])!r} in: {new}"


def assert_kept(old: Any, new: Any, path: str = "") -> None:
    """Assert that the new value has everything of the old one. It may have more keys, and numbers may differ by rounding."""
    if isinstance(old, dict):
        assert isinstance(new, dict) and old.keys() <= new.keys(), path
        for key in old:
            assert_kept(old[key], new[key], f"{path}/{key}")
    elif path.endswith("/notes"):
        assert set(old) <= set(new), path
    elif path.startswith("scores/") and path.endswith(("/low", "/high")):
        # Release 0.9.0 approximated Student's quantile, which made its intervals on 12 rows 0.1% too narrow.
        assert -1e-4 < (new - old if path.endswith("/high") else old - new) < 1e-3, path
    elif "/probability (" in path:
        # A file has these rounded down to four decimals, so another processor can change the last one.
        assert new == pytest.approx(old, abs=2e-4), path
    elif path == "/summary":
        assert_words_kept(old, new)
    elif isinstance(old, list):
        assert len(new) == len(old), path
        for index, pair in enumerate(zip(old, new)):
            assert_kept(*pair, f"{path}/{index}")
    else:
        assert new == (pytest.approx(old, rel=1e-4, abs=1e-4) if isinstance(old, float) else old), path


@dataclass(kw_only=True)
class Trial(Machine):
    """A coordinator of fed serve, and a site for each workload."""

    release: Path

    @property
    def is_live(self) -> bool:
        return self.release.name in LIVE

    @property
    def old(self) -> dict[str, str]:
        """Return the environment that selects the release."""
        paths = {"PYTHONPATH": "python", "FEDERATED_FED": "bin/fed", "PG_CONFIG": "bin/pg_config"}
        return {name: str(self.release / path) for name, path in paths.items()}

    def old_user(self, prefix: str) -> dict[str, str]:
        """Return that environment with a home of its own. The release refuses folders that this version has guarded."""
        return {**self.old, "XDG_DATA_HOME": str(self.folder / f"{prefix}home")}

    def has(self, version: str) -> bool:
        return Version(version) <= Version(self.release.name)

    def workloads(self, among: Iterable[str] = WORKLOADS) -> list[str]:
        """Return the workloads that the release can make."""
        return [name for name in among if self.has(SINCE[name])]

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

    def dump(self) -> None:
        """Write the roles and the database of the running coordinator."""
        for file, (program, *options) in {"roles": ("pg_dumpall", "--roles-only"), "database": ("pg_dump",)}.items():
            script = subprocess.check_output([self.release / "bin" / program, *options, "-d", self.dsn], text=True)
            # Older versions of psql lack these commands.
            (self.folder / f"{file}.dump").write_text(re.sub(r"(?m)^\\(un)?restrict .*\n", "", script))

    def restore(self) -> None:
        """Make a folder for the release's fed serve from the dumps."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PG_CONFIG", self.old["PG_CONFIG"])
            cluster = Cluster(self.folder / "trial", fsync="off", **{"federated.worker": "off"})
        try:
            # The extension has created some of the roles already.
            for file, is_strict in (("roles", False), ("database", True)):
                options = ["-Xq", "-v", f"ON_ERROR_STOP={is_strict}", "-f", self.folder / f"{file}.dump"]
                done = subprocess.run([self.release / "bin/psql", *options, cluster.dsn()], capture_output=True)
                assert done.returncode == 0, done.stderr
        finally:
            cluster.close()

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

    def create(self, creator: dict[str, str], workloads: list[str], prefix: str = "", **more: str) -> None:
        """Create workloads, each with its option in `more`."""
        create = {name: ["workload", "create", prefix + name, *WORKLOADS[name][0]] for name in workloads}
        for name, option in more.items():
            create[name].append(option)
        bases = dict.fromkeys(CHATS, "chat") | {"orders": "orders"}
        commands = [(bases.get(name, name), command) for name, command in create.items()]
        created = self.fed(creator, *commands)
        assert created.returncode == 0, created.output

    def change_options(self, creator: dict[str, str], workload: str) -> None:
        self.run(creator, ("orders", ["workload", "set", workload, "--option", f"max_length={CHANGED_LENGTH}"]))

    def join(self, creator: dict[str, str], workloads: list[str], prefix: str = "") -> None:
        """Invite and start a site of the release for each workload."""
        invite = {name: ["workload", "invite", prefix + name, f"{prefix}{name}-site", "--json"] for name in workloads}
        invite.get("tenants", []).extend(["--max-islands", "5"])
        for name, invitation in zip(workloads, self.run(creator, *invite.items()), strict=True):
            (self.folder / f"{name}.code").write_text(invitation["code"])
            options = [*WORKLOADS[name][1], "--code-file", f"{name}.code", "--yes"]
            if name in LATER_OPTIONS and self.has(LATER_OPTIONS[name][0]):
                options += LATER_OPTIONS[name][1]
            self.start_site(self.old_user(prefix), name, ["join", f"127.0.0.1:{self.port}", *options])

    def run_sessions(self, name: str, workloads: list[str], tenants: tuple[str, ...], prefix: str = "") -> None:
        """Run a session on each workload, and wait until all have completed."""
        for workload in workloads:
            config = {"min_participants": len(tenants) if workload == "tenants" else 1, "seed": 1, "heartbeat_timeout": 600, "publish": "last"}
            if workload == "private":
                config |= {"epsilon_budget": 1}
            elif workload == "noisy":
                config |= {"epsilon_budget": 1, "make_current": "always"}
            elif workload == "triage":
                config |= {"dp_mode": "record", "dp_unit": "conversation"}
                config |= {"epsilon_budget": 1, "make_current": "always"}
            elif name == "automatic":
                config |= {"make_current": "never", "auto_settings": True}
            else:
                config |= {"make_current": "always", "learning_rate": 0.02, "local_epochs": 5}
            rounds = 12 if workload in REGRESSIONS else 6 if name == "automatic" else 1
            if workload in ("text", "image"):
                # The first round only measures the embeddings, and a classifier needs less training.
                rounds, config = 2, config | {"learning_rate": 0.0005, "local_epochs": 1}
            if workload in ("documents", "orders"):
                config |= {"learning_rate": 0.001}
            start = "SELECT federated_start_session(%s, federated_find_workload(%s), %s, %s)"
            self.sql(start, name, prefix + workload, rounds, json.dumps(config))
        sessions = "FROM federated.sessions WHERE name = %s"
        ended = f"SELECT bool_or(status = 'failed') OR bool_and(status = 'completed') {sessions}"
        self.wait_until(lambda: self.sql(ended, name))
        assert self.sql(f"SELECT json_agg(federated_session(id)) {sessions} AND status = 'failed'", name) is None

    def train(self, package: dict[str, str], name: str, tenants: tuple[str, ...]) -> None:
        """Run a session on each workload, and wait until the sites have installed, tuned and compared the results."""
        self.run_sessions(name, self.workloads(), tenants)
        current = self.sql("SELECT jsonb_object_agg(name, current_version) FROM federated_api.workloads")
        compared = {"table": current["table"], **dict.fromkeys(tenants, current["tenants"])}
        if name == "before" and "notes" in current:
            compared["notes"] = current["notes"]

        def is_installed(workload: str) -> bool:
            newest = self.folder / f"home/federated/{workload}-site/models/newest.json"
            return newest.exists() and json.loads(newest.read_text())["version"] == current[workload]

        def is_done() -> bool:
            began, found = time.monotonic(), self.status(package)
            has_models = all(found[workload]["version"] == current[workload] for workload in self.workloads())
            if has_models and all((found[one]["comparison"] or {}).get("version") == compared[one] for one in compared):
                return True
            # Each fed status is a new process, which takes the processor from the sites.
            time.sleep(min(3 * (time.monotonic() - began), 30))
            return False

        self.wait_until(lambda: all(map(is_installed, self.workloads())))
        self.wait_until(is_done)
        if "cost" in current:
            # After the update this shows that the site has kept its --on-version command.
            versions = self.folder / "hook-versions"
            self.wait_until(lambda: versions.exists() and str(current["cost"]) in versions.read_text().split())

    def answers(self, package: dict[str, str]) -> dict[str, list[dict[str, Any]]]:
        """Return the rows that fed ask writes for each model."""
        commands, models = [], [model for model in MODELS if model[0] in self.workloads()]
        for workload, place in models:
            named = {"site": [workload], "server": [workload, "--dsn", self.dsn], "export": [f"exported-{workload}"]}
            named["download"] = [f"{workload}.safetensors"]
            files = ["--file", QUESTIONS[workload], "--out", f"{workload}-{place}.csv"]
            limit = ["--max-new-tokens", "6"] if workload in CHATS and workload != "orders" else []
            commands.append((workload, ["ask", *named.get(place, [workload, "--tenant", place]), *files, *limit]))
        self.run(package, *commands)
        return {name: self.take_rows(self.folder / f"{name}.csv") for name in map("-".join, models)}

    def take_rows(self, path: Path) -> list[dict[str, Any]]:
        with path.open(encoding="utf-8-sig", newline="") as file:
            rows = [{key: number_or_text(cell) for key, cell in row.items()} for row in csv.DictReader(file)]
        path.unlink()
        return rows

    def predictions(self, package: dict[str, str], status: dict[str, Any]) -> dict[str, Any]:
        """Return the predictions of federated.load() for each model."""
        models = [model for model in LOADED + LOADED_CHATS if model[0] in self.workloads()]
        folders = [(name, status[name]["folder"] if place == "site" else f"exported-{name}") for name, place in models]
        process = self.start(package, "load", *((recipe, [folder, QUESTIONS[recipe]]) for recipe, folder in folders), code=LOAD)
        assert process.wait() == 0, process.log.read_text()
        return dict(zip(map("-".join, models), documents(process.log.read_text()), strict=True))

    def study(self, package: dict[str, str]) -> dict[str, Any]:
        """Return the results of the commands that came with 0.5.0. None of them needs a running site."""
        if not self.workloads(REGRESSIONS):
            return {}
        models = [model for name in REGRESSIONS for model in ([name], [name, "--dsn", self.dsn], [f"exported-{name}"])]
        commands = [VALIDATE, *(["ask", *model, "--coefficients", "--json"] for model in models)]
        for name in REGRESSIONS:
            commands.append(["model", "report", name, f"{name}.html"])
        for name in ("table", "cost", *REGRESSIONS):
            commands.append(["export", name, f"{name}.sql", "--as", "sql"])
        estimate, *coefficients = self.run(package, *(("", command) for command in commands))
        reports = [(self.folder / f"{name}.html").read_text().partition("<body")[2] for name in REGRESSIONS]
        return {
            "estimate": estimate,
            "coefficients": coefficients,
            "reports": [re.sub("<[^>]*>", " ", report) for report in reports],
            "sql": {name: self.predict_in_sql(name) for name in ("table", "cost", *REGRESSIONS)},
        }

    def record_tests(self, package: dict[str, str]) -> list[Any]:
        """Score the models on files with the expected answers, record these tests, and return the scores."""
        if not self.has("0.9.0"):
            return []
        options = ["--out", "scored.csv", "--record", "--json"]
        commands = [(workload, [*RECORD[workload], *options]) for workload in self.workloads(RECORD)]
        scores = []
        for command in commands:
            scores += [document["scores"] for document in self.run(package, command)]
            (self.folder / "scored.csv").unlink()
        return scores

    def validate(self, package: dict[str, str], workload: str, folds: int) -> None:
        """Cross-validate a workload of the 150 people, and check that each was predicted once."""
        (estimate,) = self.run(package, ("", ["model", "validate", workload, "--folds", str(folds), "--json"]))
        assert (estimate["kind"], estimate["parts"], estimate["overall"]["rows"]) == ("folds", folds, 150)

    def predict_in_sql(self, workload: str) -> list[Any]:
        """Load an exported function, which replaces that of an earlier export, and return its predictions."""
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            connection.execute((self.folder / f"{workload}.sql").read_text())
            connection.execute("CREATE TEMP TABLE t (age, dose, ward) AS VALUES (30, 2, 'north'), (70, 8, 'east')")
            query = f"SELECT json_agg(p ORDER BY age) FROM t, {workload}_predict(t) p"
            return connection.execute(query).fetchone()[0]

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
    """Holds what one version reads from the folders that the release has left."""

    status: dict[str, Any]
    ledger: str
    identities: dict[str, str]
    trainings: dict[str, Any]
    samples: dict[str, int]
    answers: dict[str, Any]
    predictions: dict[str, Any]
    study: dict[str, Any]
    scores: list[Any] = field(default_factory=list)


def results(trial: Trial, package: dict[str, str], status: dict[str, Any]) -> dict[str, Any]:
    answers, predictions = trial.answers(package), trial.predictions(package, status)
    study, scores = trial.study(package), trial.record_tests(package)
    return {"answers": answers, "predictions": predictions, "study": study, "scores": scores}


def observe(trial: Trial, package: dict[str, str], stored: dict[str, Any] | None = None) -> Observed:
    status = trial.status(package)
    found = stored or results(trial, package, status)
    return Observed(status, trial.ledger, identities(trial), trainings(trial), samples(trial), **found)


def trainings(trial: Trial) -> dict[str, Any]:
    return trial.sql("SELECT jsonb_object_agg(name, training) FROM federated.workloads")


def samples(trial: Trial) -> dict[str, int]:
    """Return the number of training examples that each Island has declared."""
    return trial.sql(
        """SELECT jsonb_object_agg(i.host_id, c.num_samples) FROM federated.consents c
           JOIN federated.islands i ON i.id = c.island_id WHERE NOT starts_with(i.host_id, 'new-')"""
    )


def identities(trial: Trial) -> dict[str, str]:
    return trial.sql(
        """SELECT jsonb_object_agg(island_id, identity_pk) FROM federated.island_identities
           WHERE island_id NOT IN (SELECT id FROM federated.islands WHERE starts_with(host_id, 'new-'))"""
    )


def use_release(trial: Trial) -> None:
    """Let the release create, train, validate and export each workload, and write its results and a dump."""
    with trial.serving(old := trial.old):
        trial.create(old, trial.workloads())
        trial.join(old, trial.workloads())
        try:
            trial.train(old, "before", TENANTS)
            if trial.workloads(REGRESSIONS):
                trial.run(old, ("", VALIDATE))
            trial.run(old, ("", ["leave", "tenants-site", "--tenant", TENANTS[-1]]))
            if trial.has("0.10.0"):
                trial.stop_sites()
                trial.change_options(old, "orders")
                trial.start_site(old, "orders", ["join", "--resume", "orders-site", "--accept-changes"])
                trial.wait_until(lambda: trial.is_ready("orders"))
        finally:
            trial.stop_sites()
        exports = {name: ["export", name, f"exported-{name}", "--as", "merged"] for name in trial.workloads(EXPORTED)}
        trial.run(old, *exports.items())
        for name in trial.workloads(name for name, place in MODELS if place == "download"):
            model = trial.sql("SELECT federated_export_model(federated_find_workload(%s))", name)
            (trial.folder / f"{name}.safetensors").write_bytes(model)
        (trial.folder / "results.json").write_text(json.dumps(results(trial, old, trial.status(old))))
        trial.dump()


def store(release: Path, archive: Path) -> None:
    with prepared_folder() as folder:
        write_data(folder)
        write_bases(folder / "bases")
        for write in (write_studies, write_tenants, write_message_log, write_triage, write_texts, write_images):
            write(folder)
        write_notes(folder)
        write_orders(folder)
        use_release(trial := Trial(folder, free_port(), release=release))
        tops = [path for pattern in STORED_FILES for path in folder.glob(pattern)]
        pack(folder, trial.port, [*tops, *(path for top in tops for path in top.rglob("*"))], archive)


@pytest.fixture(scope="module", params=VERSIONS)
def trial(request: pytest.FixtureRequest) -> Iterator[Trial]:
    if not (release := RELEASES / request.param).exists():
        pytest.skip("the released versions are not here")
    archive = STORED / f"{request.param}.tar.xz"
    if request.param in os.environ.get("FEDERATED_STORE", "").split():
        store(release, archive)
    with prepared_folder() as folder:
        found = Trial(folder, free_port(), release=release)
        unpack(archive, folder, found.port)
        found.restore()
        yield found
        found.stop_sites()


@pytest.fixture(scope="module")
def before(trial: Trial) -> Observed:
    with trial.serving(old := trial.old):
        assert trial.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") == trial.release.name
        if trial.is_live:
            trial.start_site(old, "running", ["join", "--resume", "running-site"])
            trial.wait_until(lambda: trial.is_ready("running"))
        if trial.release.name in ADMITTED_LIVE:
            trial.start_site(old, "cost", ["join", "--resume", "cost-site"])
            trial.wait_until(lambda: trial.is_ready("cost"))
            trial.validate(NEW, "cost", 2)
            trial.stop_sites("cost")
        return observe(trial, old, json.loads((trial.folder / "results.json").read_text()))


@pytest.fixture(scope="module")
def after(trial: Trial, before: Observed) -> Iterator[Observed]:
    with trial.serving(NEW):
        yield observe(trial, NEW)


@pytest.fixture(scope="module")
def resumed(trial: Trial, after: Observed) -> dict[str, Any]:
    """Return the status once the sites have resumed. Those of a live release have then trained in another session.

    The sites have neither --yes nor a terminal, so they cannot consent again.
    """
    for workload in trial.workloads(STOPPED):
        trial.start_site(NEW, workload, ["join", "--resume", f"{workload}-site"])
    if trial.is_live:
        trial.train(NEW, "after", TENANTS[:-1])
    else:
        trial.wait_until(lambda: all(map(trial.is_ready, trial.workloads(STOPPED))))
    trial.stop_sites()
    return trial.status(NEW)


def test_fed_serve_updates_its_folder(trial: Trial, after: Observed) -> None:
    assert trial.sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") != trial.release.name
    completed = "SELECT count(*) FROM federated.sessions WHERE name = 'before' AND status = 'completed'"
    assert trial.sql(completed) == len(trial.workloads())


@pytest.mark.since("0.5.0")
def test_versions_get_their_kind_and_convergence(trial: Trial, after: Observed) -> None:
    query = """SELECT json_agg(json_build_array(kind, converged) ORDER BY version) FROM federated.versions
               WHERE workload = 'logistic' AND published_at IS NOT NULL"""
    assert trial.sql(query)[:4] == [["import", None], ["training", True], ["fold", True], ["fold", True]]


@if_live
def test_a_running_site_reconnects(trial: Trial, resumed: object) -> None:
    assert list(trial.updates("running", "after")) == ["running-site"]


@pytest.mark.parametrize("name", [*cases(STOPPED), *TENANTS])
def test_status_reads_the_folders(trial: Trial, before: Observed, after: Observed, name: str) -> None:
    expected = json.dumps(before.status[name])
    if name == "triage" and not trial.has("0.9.0"):
        # Release 0.8.0 wrongly said that this private chat model reports an accuracy.
        expected = expected.replace("the updates, the models and the final accuracy", "the updates and the models")
        expected = expected.replace(" The accuracy and its number of examples include noise.", "")
    assert_kept(json.loads(expected), after.status[name])


@pytest.mark.parametrize("model", cases(MODELS))
def test_fed_ask_gives_the_same_answers(before: Observed, after: Observed, model: tuple[str, str]) -> None:
    name = "-".join(model)
    assert len(before.answers[name]) >= 8
    assert_kept(before.answers[name], after.answers[name])


@pytest.mark.parametrize("model", cases(LOADED))
def test_load_gives_the_same_predictions(before: Observed, after: Observed, model: tuple[str, str]) -> None:
    name = "-".join(model)
    scores = {round(value, 3) for row in before.predictions[name] for value in row.values() if type(value) is float}
    assert len(scores) > 4, "constant or saturated probabilities would prove nothing"
    assert_kept(before.predictions[name], after.predictions[name])


@pytest.mark.parametrize("model", cases(LOADED_CHATS))
def test_load_generates_the_same_answers(before: Observed, after: Observed, model: tuple[str, str]) -> None:
    name = "-".join(model)
    target = "order" if model[0] == "orders" else "answer"
    assert len({str(row[target]) for row in before.predictions[name]}) > 1, "a constant answer would prove nothing"
    assert_kept(before.predictions[name], after.predictions[name])


@pytest.mark.since("0.9.0")
def test_a_recorded_test_can_be_repeated(trial: Trial, before: Observed, after: Observed) -> None:
    assert [len(models) for models in before.scores] == [2] * len(trial.workloads(RECORD))
    assert_kept(before.scores, after.scores, "scores")
    query = """SELECT json_object_agg(workload, held_out -> 'creator_test_rows') FROM federated.versions
               WHERE version = 2 AND held_out ? 'creator_test_rows'"""
    assert trial.sql(query).items() >= {"table": 80, "notes": 12}.items()


@pytest.mark.since("0.9.0")
def test_a_site_keeps_its_scores_of_generated_answers(after: Observed) -> None:
    assert after.status["notes"]["answer_scores"]["examples"] > 0


@pytest.mark.since("0.10.0")
def test_a_recorded_test_keeps_its_thresholds(trial: Trial, before: Observed, after: Observed) -> None:
    scores = before.scores[list(RECORD).index("orders")]["version 2"]
    reached = [one["rows"] for one in scores["thresholds"]]
    assert any(reached), "thresholds that no answer reaches would prove nothing"
    rows = trial.sql("SELECT federated_statement(federated_find_version('orders', 2)) #> '{test_thresholds,rows}'")
    assert [int(count) for _, count, _ in rows] == reached


@pytest.mark.since("0.10.0")
def test_a_version_keeps_its_kind_of_answer_and_earlier_options(trial: Trial, after: Observed) -> None:
    export = ["export", "orders", "orders-again", "--as", "peft", "--version", "2", "--dsn", trial.dsn]
    trial.run(NEW, ("orders", export))
    own, latest = json.loads((trial.folder / "orders-again/recipe.json").read_text()), after.trainings["orders"]
    assert own["answer"] == latest["answer"] == {"kind": "json", "keys": ["kind"]}
    assert (own["options"]["max_length"], latest["options"]["max_length"]) == (128, CHANGED_LENGTH)


@pytest.mark.since("0.10.0")
def test_a_site_goes_on_redacting_by_field(trial: Trial, resumed: object) -> None:
    screen = trial.fed(NEW, ("orders", ["join", "--resume", "orders-site", "--dry-run"])).output
    assert re.search(r"item \d+% \(made up\)", " ".join(screen.split())), screen
    assert "--accept-changes" not in screen + (trial.folder / "orders.log").read_text()


def test_sites_resume_with_as_many_examples(trial: Trial, before: Observed, resumed: object) -> None:
    assert len(set(before.samples.values())) > 3
    assert samples(trial) == before.samples


@if_live
@pytest.mark.parametrize("workload", cases([*RECIPES, "tenants", "cost", "documents", "support", "notes", "orders"]))
def test_a_site_keeps_its_encoding_and_split(trial: Trial, resumed: object, workload: str) -> None:
    """Each version evaluated the first session's result on the held-out examples: one after training it, and one before."""
    old = trial.updates(workload, "before")
    for host_id, (first, *_) in trial.updates(workload, "after").items():
        *_, trained, evaluated = old[host_id]
        assert (trained["kind"], evaluated["kind"], first["kind"]) == ("train", "evaluate", "train")
        assert evaluated["metrics"]["evaluation"]["loss"] > 0.01, "any split has a loss of zero"
        metrics = evaluated["metrics"]["evaluation"]
        if workload == "tenants" and not trial.has("0.7.0"):
            # The other metrics reveal label counts, and the site has not accepted the corrected screen.
            metrics = {key: metrics[key] for key in ("loss", "num_examples")}
            assert first["metrics"]["evaluation"].keys() == metrics.keys()
        if workload == "documents":
            # Several documents have the same score, and the CPU's rounding decides whether such a tie is exact.
            metrics = {key: value for key, value in metrics.items() if key != "auc"}
        assert_kept(metrics, first["metrics"]["evaluation"])
        assert first["num_samples"] == trained["num_samples"]


def test_sites_keep_their_identity_keys(trial: Trial, before: Observed, resumed: object) -> None:
    assert len(before.identities) >= len(trial.workloads())
    assert identities(trial) == before.identities


def test_tenants_keep_their_tuned_models(after: Observed) -> None:
    assert [after.status[tenant]["model"] for tenant in "ab"] == ["tuned", "tuned"]
    assert len({json.dumps(after.answers[f"tenants-{place}"]) for place in ("site", "a", "b")}) == 3


@if_live
def test_tenants_keep_their_islands_and_opt_outs(trial: Trial, before: Observed, resumed: dict[str, Any]) -> None:
    assert set(trial.updates("tenants", "after")) == {before.status[tenant]["host_id"] for tenant in "ab"}
    assert [(resumed[one]["state"], resumed[one]["updates"]) for one in TENANTS] == [("takes part", 2), ("takes part", 2), ("opted out", 1)]


@if_live
def test_the_ledger_keeps_what_was_spent(trial: Trial, before: Observed, resumed: dict[str, Any]) -> None:
    old, new = before.status["private"]["privacy"], resumed["private"]["privacy"]
    assert trial.ledger.startswith(before.ledger)
    # Both sessions had the same share, so a site that forgot the first would report the same figures again.
    assert new["spent"] > 1.2 * old["spent"] > 0 and new["site_spent"] > 1.2 * old["site_spent"] > 0
    assert new["site_epsilon"] == 5


def test_resuming_leaves_the_ledger_whole(trial: Trial, before: Observed, resumed: dict[str, Any]) -> None:
    assert trial.ledger.startswith(before.ledger)
    assert resumed["private"]["privacy"]["site_spent"] >= before.status["private"]["privacy"]["site_spent"] > 0
    assert resumed["private"]["privacy"]["site_epsilon"] == 5


def test_yes_agrees_to_a_change_and_records_it(trial: Trial, resumed: object) -> None:
    journal = trial.folder / "home/federated/text-site/journal"
    known = len(journal.read_text())
    trial.set_option("text", "max_length", 17)
    trial.start_site(NEW, "text", ["join", "--resume", "text-site", "--yes"])
    trial.wait_until(lambda: trial.is_ready("text"))
    trial.stop_sites()
    for text in ((trial.folder / "text.log").read_text(), journal.read_text()[known:]):
        assert any("max_length" in line and "to 17" in line for line in text.splitlines()), text


@pytest.mark.since("0.5.0")
@pytest.mark.parametrize("result", ["estimate", "coefficients", "sql"])
def test_a_study_has_the_same_results(before: Observed, after: Observed, result: str) -> None:
    assert len(set(re.findall(r"\d\.\d{3}", json.dumps(before.study[result])))) > 4, "the result has no figures"
    assert_kept(before.study[result], after.study[result])


@pytest.mark.since("0.5.0")
def test_a_report_keeps_its_words_and_figures(trial: Trial, before: Observed, after: Observed) -> None:
    for old, new in zip(before.study["reports"], after.study["reports"], strict=True):
        assert len(set(re.findall(r"\d\.\d{3}", old))) > 4, "the report has no figures"
        assert ("because the workload was created before version 0.6.0" in new) != trial.has("0.6.0")
        # This note was untrue beside other results by site, and has been corrected.
        note = "There are no results by site: privacy protections hid them, or the sites have not agreed to them."
        assert note not in old or "This estimate is not broken down by site." in new
        # The cohort's caption was untrue once a file had grown. The counts below it must stay.
        caption = r"Each site reported these counts[^.]*\.(\s*Where the fit had[^.]*\.)?"
        assert_words_kept(re.sub(caption, "", old.replace(note, "")), new)


@if_live
@pytest.mark.since("0.5.0")
@pytest.mark.parametrize("workload", REGRESSIONS)
def test_a_new_fit_has_the_same_coefficients(trial: Trial, resumed: object, workload: str) -> None:
    query = """SELECT federated_validation(result_version_id) #> '{regression,coefficients}' FROM federated.sessions
               WHERE workload_id = federated_find_workload(%s) AND name = %s"""
    old, new = (trial.sql(query, workload, session) for session in ("before", "after"))
    assert len(old) >= 4 and all(term["std_error"] for term in old)
    assert_kept(old, new)


@if_live
@pytest.mark.since("0.6.0")
@pytest.mark.parametrize("workload", REGRESSIONS)
def test_a_site_goes_on_adjusting(trial: Trial, resumed: object, workload: str) -> None:
    query = """SELECT federated_validation(result_version_id) #> '{regression,adjusted}' FROM federated.sessions
               WHERE workload_id = federated_find_workload(%s) AND name = %s"""
    old, new = (trial.sql(query, workload, session) for session in ("before", "after"))
    assert len(old) >= 3 and all(term["std_error"] for term in old)
    assert_kept(old, new)


@if_live
@pytest.mark.since("0.6.0")
def test_a_site_goes_on_sending_what_it_has_agreed_to(trial: Trial, resumed: object) -> None:
    *_, evaluated = trial.updates("chat", "after")["chat-site"]
    assert evaluated["metrics"]["evaluation"].keys() >= {"token_accuracy", "exact_match"}


@pytest.mark.since("0.6.0")
def test_a_site_goes_on_masking_and_0_5_0_refuses_it(trial: Trial, resumed: object) -> None:
    resume = ("chat", ["join", "--resume", "chat-site", "--dry-run"])
    screen = trial.fed(NEW, resume).output
    assert "Masked before training" in screen and "nothing found" not in screen, screen
    refused = trial.fed({"PYTHONPATH": str(RELEASES / "0.5.0/python")}, resume)
    assert refused.returncode == 1 and "newer version of fed" in refused.output, refused.output


@pytest.mark.since("0.7.0")
def test_a_site_keeps_its_redaction_layout_and_system_message(trial: Trial, resumed: object) -> None:
    screen = trial.fed(NEW, ("support", ["join", "--resume", "support-site", "--dry-run"])).output
    # The example marks the tokens that redaction lets the model learn.
    assert "⟦" in screen and "Docket" in screen and SYSTEM in screen, screen
    settings = json.loads((trial.folder / "home/federated/support-site/settings.json").read_text())
    assert settings["layout"]["conversation"] == "Docket"


@pytest.mark.since("0.7.0")
def test_a_site_finds_its_downloaded_base_and_can_download_it_again(trial: Trial, resumed: object) -> None:
    assert "Downloading" not in (trial.folder / "support.log").read_text()
    shutil.rmtree(trial.folder / "state/federated/bases/downloaded")
    dry_run = trial.fed(NEW, ("support", ["join", "--resume", "support-site", "--dry-run"]))
    assert dry_run.returncode == 0 and "Downloading" in dry_run.output, dry_run.output


@if_live
@pytest.mark.parametrize("workload", cases(["noisy", "triage"]))
def test_sessions_with_record_privacy_add_up(trial: Trial, before: Observed, resumed: Any, workload: str) -> None:
    query = """SELECT federated_session(id) -> 'privacy' FROM federated.sessions
               WHERE workload_id = federated_find_workload(%s) AND name = %s"""
    old, new = (trial.sql(query, workload, session) for session in ("before", "after"))
    assert new["lineage_epsilon"] > 1.2 * old["lineage_epsilon"] > 0
    (guarantee,) = before.status[workload]["session_privacy"]
    assert guarantee["epsilon"] == pytest.approx(old["epsilon"])
    # This figure comes from the site's own ledger.
    budget = resumed[workload]["session_budget"]
    assert budget["spent"] == pytest.approx(new["lineage_epsilon"], abs=0.02)
    if not trial.has("0.8.0"):
        # The shared ledger is new, and must count the earlier charge exactly once.
        assert budget["site_spent"] == pytest.approx(budget["spent"])


@if_live
@pytest.mark.since("0.8.0")
@pytest.mark.parametrize(("workload", "dataset", "cap"), [("noisy", "", 5), ("triage", "tickets", 4)])
def test_workloads_go_on_sharing_epsilon(before: Observed, resumed: Any, workload: str, dataset: str, cap: int) -> None:
    old, new = (status[workload]["session_budget"] for status in (before.status, resumed))
    assert (new["dataset"], new["site_epsilon"]) == (dataset, cap)
    assert old["site_spent"] > 1.2 * old["spent"] > 0
    # Four equal sessions cost about 1.4 times as much as two. A lost or repeated charge would change that.
    assert 1.33 < new["site_spent"] / old["site_spent"] < 1.53


@pytest.mark.since("0.8.0")
def test_a_model_keeps_its_guarantee_per_conversation(trial: Trial, resumed: object) -> None:
    query = "SELECT federated_statement(federated_find_version('triage')) #>> '{privacy,statement}'"
    assert "per conversation" in trial.sql(query)


@pytest.mark.since("0.8.0")
def test_a_site_keeps_its_public_answers_units_and_noise(trial: Trial, resumed: object) -> None:
    screen = trial.fed(NEW, ("triage", ["join", "--resume", "triage-site", "--dry-run"])).output
    assert all(answer in screen.partition("Public answers:")[2] for answer in PUBLIC_ANSWERS), screen
    assert "Docket" in screen and "Party" in screen, screen
    assert "declines all other sessions" in " ".join(screen.split()), screen


@if_live
@pytest.mark.since("0.8.0")
@pytest.mark.parametrize("workload", ["table", "chat"])
def test_a_site_goes_on_sending_paired_sums(trial: Trial, resumed: object, workload: str) -> None:
    query = """SELECT json_object_agg(s.name, e.comparison -> 'test') FROM federated.round_evidence e
               JOIN federated.rounds r ON r.id = e.round_id JOIN federated.sessions s ON s.id = r.session_id
               WHERE s.workload_id = federated_find_workload(%s) AND e.is_final"""
    assert trial.sql(query, workload) == {"before": "paired", "after": "paired"}


@pytest.mark.since("0.5.0")
def test_earlier_evaluations_count_towards_the_limit(trial: Trial, resumed: object) -> None:
    """The two folds before the update have used up the site's --max-evaluations."""
    trial.start_site(NEW, "logistic", ["join", "--resume", "logistic-site"])
    trial.wait_until(lambda: trial.is_ready("logistic"))
    refused = trial.fed(NEW, ("", ["model", "validate", "logistic", "--at", "logistic-site"]))
    trial.stop_sites()
    assert refused.returncode == 1 and "--max-evaluations" in refused.output, refused.output


@pytest.fixture(scope="module")
def recreated(trial: Trial, resumed: object) -> None:
    """Repeat each fed workload create with this version, and let new sites of the release train the workloads."""
    workloads = trial.workloads(ADMITTED[trial.release.name])
    trial.create(NEW, trial.workloads(STOPPED), prefix="new-")
    if trial.has("0.10.0"):
        trial.change_options(NEW, "new-orders")
    try:
        trial.join(NEW, workloads, prefix="new-")
        trial.run_sessions("recreated", workloads, TENANTS, prefix="new-")
        trial.run(NEW, ("chat", ["workload", "upload-base", "new-chat", "--json"]))
        trial.run_sessions("uploaded", ["chat"], (), prefix="new-")
        trial.run(NEW, ("chat", ["ask", "new-chat", "--file", "chat.csv", "--max-new-tokens", "6", "--record"]))
        trial.run_sessions("automatic", ["chat"], (), prefix="new-")
        if "cost" in workloads:
            trial.validate(trial.old_user("new-"), "new-cost", 2)
            trial.validate(NEW, "new-cost", 3)
    finally:
        trial.stop_sites()


@if_admitted
def test_an_unchanged_command_admits_released_sites(trial: Trial, recreated: None) -> None:
    for workload in trial.workloads(ADMITTED[trial.release.name]):
        kinds = [first["kind"] for first, *_ in trial.updates(f"new-{workload}", "recreated").values()]
        assert kinds == ["train"] * (len(TENANTS) if workload == "tenants" else 1), workload


@if_admitted
def test_a_released_site_trains_with_auto_settings(trial: Trial, recreated: None) -> None:
    assert trial.sql("SELECT config ->> 'learning_rate_schedule' FROM federated.sessions WHERE name = 'automatic'")
    assert [first["kind"] for first, *_ in trial.updates("new-chat", "automatic").values()] == ["train"]


@if_admitted
def test_a_released_site_goes_on_after_the_base_is_uploaded(trial: Trial, recreated: None) -> None:
    assert trial.sql("SELECT status FROM federated.bases WHERE workload = 'new-chat'") == "stored"
    assert [first["kind"] for first, *_ in trial.updates("new-chat", "uploaded").values()] == ["train"]


@if_admitted
def test_a_release_trains_and_reads_a_version_with_a_recorded_test(trial: Trial, recreated: None) -> None:
    base = trial.sql(
        """SELECT to_jsonb(v) FROM federated.model_versions v JOIN federated.sessions s ON s.base_version_id = v.id
           WHERE s.name = 'automatic' AND s.status = 'completed'"""
    )
    assert base["held_out"]["creator_test_rows"] == 40
    ask = ["ask", "new-chat", "Where?", "--dsn", trial.dsn, "--version", str(base["version"]), "--max-new-tokens", "2"]
    trial.run(trial.old_user("new-"), ("chat", ask), ("", ["status"]))


@if_admitted
@pytest.mark.parametrize("workload", cases(STOPPED))
def test_new_workloads_have_the_same_defaults(trial: Trial, before: Observed, recreated: None, workload: str) -> None:
    assert_kept(before.trainings[workload], trainings(trial)[f"new-{workload}"])


@if_live
@pytest.mark.parametrize("trial", ["0.4.0"], indirect=True)
def test_an_older_revision_admits_older_sites(trial: Trial, resumed: object) -> None:
    revisions = {"private": 2, "text": 2, "image": 1}
    options = {name: f"--recipe-revision={number}" for name, number in revisions.items()}
    trial.create(NEW, list(revisions), "older-", **options)
    try:
        trial.join(NEW, list(revisions), "older-")
        trial.run_sessions("older", list(revisions), (), "older-")
    finally:
        trial.stop_sites()
    assert all(trial.updates(f"older-{name}", "older") for name in revisions)
