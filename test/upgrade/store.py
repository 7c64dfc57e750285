"""Lets a release create, train and export a workload of each kind, and stores what it leaves in an archive."""

from __future__ import annotations

import json
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

import results
from inputs import COLUMNS, TENANTS, write_all
from machine import Command, free_port, prepared_folder
from releases import RELEASES, released
from snapshots import pack
from trial import Trial, sites_of

STORED_FILES = "*.csv *.dump *.safetensors results.json hook-versions bases images home state exported-*".split()
SYSTEM = "Be brief."
CHANGED_LENGTH = 160
TABLE = ["--recipe", "table", "--option", f"columns={json.dumps(COLUMNS)}", "--option", "target=ill"]
REGRESSION = ["--recipe", "regression", "--like", "survival.csv", "--target", "died", "--yes"]
CHAT = ["--recipe", "chat", "--base", "bases/chat", "--option", "rank=2"]
TASK = ["--like", "notes.csv", "--target", "note", "--ignore", "ID", "--option", f"system={SYSTEM}", "--yes"]
JSON_TASK = ["--like", "orders-sample.csv", "--target", "order", "--option", "max_length=128"]
NO_COMPARISON = ["--compare", "no"]
HOOK = ["--on-version", "echo $FED_VERSION >>hook-versions"]
UNITS = ["--answer", "conversation=Docket", "--answer", "person=Party"]
RECORD_NOISE = ["--require", "record-noise", "--max-epsilon", "4", "--dataset", "tickets"]
# By workload: the options of fed workload create, and the data and options of fed join.
WORKLOADS = {
    "table": (TABLE, ["table.csv"]),
    "text": (["--recipe", "text", "--base", "bases/text", "--option", "labels=red,blue"], ["text.csv", *NO_COMPARISON]),
    "image": (["--recipe", "image", "--base", "bases/image", "--like", "images"], ["images", *NO_COMPARISON]),
    "chat": (
        [*CHAT, "--option", "max_length=64"],
        ["chat.csv", "--mask", "yes", "--mask-pattern", r"desk 3\d", *NO_COMPARISON],
    ),
    "tenants": (TABLE, ["tenants.csv", "--by", "shop"]),
    "private": ([*TABLE, "--epsilon", "3"], ["table.csv", "--max-epsilon", "5", *NO_COMPARISON]),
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
    "notes": ([*CHAT, *TASK], ["visits.csv", "--answer", "dialogue=transcript", "--compare", "yes", "--redact", "no"]),
    # The answers are JSON, which this site redacts by field. The owner changes max_length after the first session.
    "orders": (
        ["--recipe", "chat", "--base", "bases/orders", "--option", "rank=2", *JSON_TASK, "--yes"],
        ["orders.csv", "--redact", "yes", *NO_COMPARISON],
    ),
}


def create_commands(prefix: str = "") -> list[Command]:
    bases = {"support": "chat", "triage": "chat"}
    return [(bases.get(name, name), ["workload", "create", prefix + name, *WORKLOADS[name][0]]) for name in WORKLOADS]


def create_and_join(trial: Trial, package: dict[str, str]) -> None:
    trial.run(package, *create_commands())
    invite = {name: ["workload", "invite", name, f"{name}-site", "--json"] for name in WORKLOADS}
    invite["tenants"] += ["--max-islands", "5"]
    for name, invitation in zip(WORKLOADS, trial.documents(package, *invite.items()), strict=True):
        (trial.folder / f"{name}.code").write_text(invitation["code"])
        options = [*WORKLOADS[name][1], "--code-file", f"{name}.code", "--yes"]
        trial.start_site(package, name, f"127.0.0.1:{trial.port}", *options)


def train(trial: Trial, package: dict[str, str]) -> None:
    """Run a session on each workload, and let the sites install, tune and compare the results."""
    trial.run_sessions("before", WORKLOADS, len(TENANTS))
    trial.wait_for_models(WORKLOADS)
    trial.wait_for_hook()
    current = trial.current_versions()
    compared = {"table": current["table"], "notes": current["notes"], **dict.fromkeys(TENANTS, current["tenants"])}
    trial.wait_for_comparisons(package, sites_of(["table", "notes", "tenants"]), compared)
    trial.run(package, ("", results.VALIDATE), ("", ["leave", "tenants-site", "--tenant", TENANTS[-1]]))
    trial.stop_sites()


def change_options(trial: Trial, package: dict[str, str]) -> None:
    trial.run(package, ("orders", ["workload", "set", "orders", "--option", f"max_length={CHANGED_LENGTH}"]))
    trial.visit_sites(package, {"orders": ["--accept-changes"]})


def export(trial: Trial, package: dict[str, str]) -> None:
    exports = {name: ["model", "export", name, f"exported-{name}", "--as", "merged"] for name in results.EXPORTED}
    trial.run(package, *exports.items())
    for name in results.DOWNLOADED:
        model = trial.sql("SELECT federated_export_model(federated_find_workload(%s))", name)
        (trial.folder / f"{name}.safetensors").write_bytes(model)


def write_results(trial: Trial, package: dict[str, str]) -> None:
    loaded = [*results.LOADED, *results.LOADED_CHATS]
    found = {
        "answers": results.answers(trial, package, results.ASKED),
        "predictions": results.predictions(trial, package, loaded, trial.status(package, sites_of(WORKLOADS))),
        "study": results.study(trial, package),
        "scores": results.scores(trial, package, results.RECORD, "--record"),
    }
    (trial.folder / "results.json").write_text(json.dumps(found))


def dump(trial: Trial, version: str) -> None:
    """Write the roles and the database of the running coordinator."""
    for file, (program, *options) in {"roles": ("pg_dumpall", "--roles-only"), "database": ("pg_dump",)}.items():
        script = subprocess.check_output([RELEASES / version / "bin" / program, *options, "-d", trial.dsn], text=True)
        # Older versions of psql lack these commands.
        (trial.folder / f"{file}.dump").write_text(re.sub(r"(?m)^\\(un)?restrict .*\n", "", script))


def store(version: str, archive: Path) -> None:
    with prepared_folder() as folder:
        write_all(folder)
        trial, package = Trial(folder, free_port()), released(version)
        with trial.serving(package), ExitStack() as stack:
            stack.callback(trial.stop_sites)
            for step in (create_and_join, train, change_options, export, write_results):
                step(trial, package)
            dump(trial, version)
        tops = [path for pattern in STORED_FILES for path in folder.glob(pattern)]
        pack(folder, trial.port, [*tops, *(path for top in tops for path in top.rglob("*"))], archive)
