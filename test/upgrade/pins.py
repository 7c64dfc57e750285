"""Reads and writes stored/pins.json, which has what must not change when an archive is opened.

Release 0.11.0 has computed the pins of its own archive and of all earlier ones, and each later release computes its
own. They never come from the code under test. Releases with the same value share an entry.
"""

from __future__ import annotations

import hashlib
import json
from typing import Any

import results
from archives import STORED, WIDENED, Archive, unpacked
from packaging.version import Version
from readings import Reading, read_sites
from releases import released
from trial import sites_of

FILE = STORED / "pins.json"
PREDICTED_ROWS = 4
# By fact, workload and release.
Pins = dict[str, dict[str, dict[str, Any]]]


def read_pins() -> Pins:
    pins: Pins = {}
    for fact, workloads in json.loads(FILE.read_text()).items():
        for workload, entries in workloads.items():
            by_version = {version: value for versions, value in entries.items() for version in versions.split()}
            pins.setdefault(fact, {})[workload] = by_version
    return pins


def pinned(fact: str, version: str) -> dict[str, Any]:
    """Return the values of an archive's workloads."""
    return {workload: values[version] for workload, values in read_pins()[fact].items() if version in values}


def predictions_in(archive: Archive, workload: str, rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the columns that fed ask has added to the first rows."""
    questions = archive.folder / results.questions_of(workload)
    given = questions.read_text().splitlines()[0].split(",") if questions.is_file() else []
    return [{column: cell for column, cell in row.items() if column not in given} for row in rows[:PREDICTED_ROWS]]


def epsilon_in(status: dict[str, Any]) -> dict[str, Any]:
    """Return what a site has spent and may spend: in its workload, and in all workloads on its dataset."""
    account = status["privacy"] or status["session_budget"] or {}
    return {key: account[key] for key in ("spent", "site_spent", "site_epsilon") if key in account}


def trained_in(reading: Reading) -> str:
    digest = hashlib.sha256("\n".join(reading.trained).encode()).hexdigest()
    return f"{len(reading.trained)} examples with SHA-256 {digest[:16]}"


def compute(version: str, package: dict[str, str]) -> dict[str, dict[str, Any]]:
    """Return the facts of an archive by workload, as a release finds them."""
    with unpacked(version) as archive:
        archive.restore()
        with archive.served_by(package):
            status = archive.status(package, sites_of(names := archive.workloads))
            answers = results.answers(archive, package, [(name, "site") for name in names])
            readings = read_sites(archive, package, names, WIDENED.get(version, []))
        return {
            "epsilon": {name: epsilon_in(status[name]) for name in names},
            "predictions": {name: predictions_in(archive, name, answers[f"{name}-site"]) for name in names},
            "trained": {name: trained_in(readings[name]) for name in names},
            "held_out": {name: readings[name].held_out for name in names},
            "held_out_lines": {name: readings[name].held_out_lines for name in names if name in results.CHATS},
        }


def grouped(values: dict[str, Any]) -> dict[str, Any]:
    versions: dict[str, list[str]] = {}
    for version in sorted(values, key=Version):
        versions.setdefault(json.dumps(values[version]), []).append(version)
    return {" ".join(same): values[same[0]] for same in versions.values()}


def formatted(value: Any, depth: int = 0) -> str:
    """Return JSON with a line for each row or account."""
    indent = "\n" + " " * depth
    if isinstance(value, list) and not all(isinstance(item, int) for item in value):
        return "[" + ",".join(f"{indent} {json.dumps(row, ensure_ascii=False)}" for row in value) + f"{indent}]"
    if depth == 3:
        return json.dumps(value)
    return "{" + ",".join(f'{indent} "{key}": {formatted(value[key], depth + 1)}' for key in value) + f"{indent}}}"


def pin(version: str, release: str) -> None:
    """Store what a release finds in the archive of a version."""
    pins = read_pins()
    for fact, workloads in compute(version, released(release)).items():
        for workload, value in workloads.items():
            pins.setdefault(fact, {}).setdefault(workload, {})[version] = value
    stored = {fact: {name: grouped(values[name]) for name in sorted(values)} for fact, values in pins.items()}
    FILE.write_text(formatted(stored) + "\n")
