"""Collects the results that a version of the package gets from a trial's models."""

from __future__ import annotations

import csv
import re
from collections.abc import Collection
from pathlib import Path
from typing import Any

import psycopg
from machine import Ended
from trial import REGRESSIONS, Trial

CHATS = ("chat", "support", "triage", "notes", "orders", "invoices")
EXPORTED = ("table", "text", "image", "cost", "documents", *REGRESSIONS, "chat", "support", "triage", "notes", "orders")
DOWNLOADED = ("cost", "cox")
QUESTIONS = dict.fromkeys(CHATS, "chat-new.csv") | {"notes": "notes-new.csv", "image": "images"}
QUESTIONS |= dict.fromkeys(("text", "documents"), "text-new.csv")
QUESTIONS |= dict.fromkeys(("orders", "invoices"), "orders-new.csv")
# A model is a workload and a place. The places "a" and "b" are tenants.
Model = tuple[str, str]
ASKED = [(workload, place) for workload in EXPORTED for place in ("site", "server", "export")]
ASKED += [("private", "site"), ("noisy", "site"), ("tenants", "site"), ("tenants", "a"), ("tenants", "b")]
ASKED += [(workload, "download") for workload in DOWNLOADED]
LOADED = [(name, place) for name in EXPORTED if name not in CHATS for place in ("site", "export")]
LOADED_CHATS = [(name, place) for name in ("notes", "orders") for place in ("site", "export")]
VALIDATE = ["model", "validate", "logistic", "--folds", "2", "--json"]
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
for workload, (folder, rows) in json.loads(sys.argv[1]):
    os.environ["FEDERATED_BASE"] = os.path.abspath(f"bases/{workload}")
    limit = {"max_new_tokens": 6} if workload == "notes" else {}
    print(json.dumps(list(federated.load(folder).predict(rows, **limit)), default=str))
"""


def questions_of(workload: str) -> str:
    return QUESTIONS.get(workload, "table-new.csv")


def number_or_text(cell: str) -> float | str:
    try:
        return float(cell)
    except ValueError:
        return cell


def take_rows(path: Path) -> list[dict[str, Any]]:
    with path.open(encoding="utf-8-sig", newline="") as file:
        rows = [{key: number_or_text(cell) for key, cell in row.items()} for row in csv.DictReader(file)]
    path.unlink()
    return rows


def export_folder(trial: Trial, workload: str) -> str:
    """Name a new export as the site's model is named, because fed ask puts that name into its columns."""
    return f"again/{workload}-{trial.installed_version(workload)}"


def answers(trial: Trial, package: dict[str, str], models: Collection[Model]) -> dict[str, list[dict[str, Any]]]:
    """Return the rows that fed ask writes for each model."""
    commands = []
    for workload, place in models:
        named = {
            "site": [workload],
            "server": [workload, "--dsn", trial.dsn],
            "export": [f"exported-{workload}"],
            "again": [export_folder(trial, workload)],
            "download": [f"{workload}.safetensors"],
        }
        files = ["--file", questions_of(workload), "--out", f"{workload}-{place}.csv"]
        # A JSON answer would be cut off.
        limit = ["--max-new-tokens", "6"] if workload in CHATS and workload not in ("orders", "invoices") else []
        commands.append((workload, ["ask", *named.get(place, [workload, "--tenant", place]), *files, *limit]))
    trial.run(package, *commands)
    return {name: take_rows(trial.folder / f"{name}.csv") for name in map("-".join, models)}


def predictions(trial: Trial, package: dict[str, str], models: Collection[Model], status: Any) -> dict[str, Any]:
    """Return the predictions of federated.load() for each model."""
    calls = []
    for workload, place in models:
        folder = status[workload]["folder"] if place == "site" else f"exported-{workload}"
        calls.append((workload, [folder, questions_of(workload)]))
    process = trial.start(package, "load", *calls, code=LOAD)
    ended = Ended(process.wait(), process.log.read_text())
    assert ended.returncode == 0, ended.output
    return dict(zip(map("-".join, models), ended.documents, strict=True))


def study(trial: Trial, package: dict[str, str]) -> dict[str, Any]:
    """Return the validation, the coefficients, the reports and the SQL exports. None needs a running site."""
    commands, tables = [VALIDATE], ("table", "cost", *REGRESSIONS)
    for name in REGRESSIONS:
        for model in ([name], [name, "--dsn", trial.dsn], [f"exported-{name}"]):
            commands.append(["ask", *model, "--coefficients", "--json"])
        commands.append(["model", "report", name, f"{name}.html"])
    commands += [["model", "export", name, f"{name}.sql", "--as", "sql"] for name in tables]
    estimate, *coefficients = trial.documents(package, *(("", command) for command in commands))
    reports = [(trial.folder / f"{name}.html").read_text().partition("<body")[2] for name in REGRESSIONS]
    return {
        "estimate": estimate,
        "coefficients": coefficients,
        "reports": [re.sub("<[^>]*>", " ", report) for report in reports],
        "sql": {name: predict_in_sql(trial, name) for name in tables},
    }


def predict_in_sql(trial: Trial, workload: str) -> list[Any]:
    """Load an exported function, which replaces that of an earlier export, and return its predictions."""
    with psycopg.connect(trial.dsn, autocommit=True) as connection:
        connection.execute((trial.folder / f"{workload}.sql").read_text())
        connection.execute("CREATE TEMP TABLE t (age, dose, ward) AS VALUES (30, 2, 'north'), (70, 8, 'east')")
        return connection.execute(f"SELECT json_agg(p ORDER BY age) FROM t, {workload}_predict(t) p").fetchone()[0]


def scores(trial: Trial, package: dict[str, str], workloads: Collection[str], *options: str) -> list[Any]:
    """Score the models on files with the expected answers, and return the scores."""
    commands = [(name, [*RECORD[name], "--out", f"{name}-scored.csv", "--json", *options]) for name in workloads]
    documents = trial.documents(package, *commands)
    for name in workloads:
        (trial.folder / f"{name}-scored.csv").unlink()
    return [document["scores"] for document in documents]
