"""The file in which fed records the privacy that this user's sites have spent.

It outlives sites and tenants, because spent privacy does not come back. The dataset of an erased tenant is therefore
not removed, but renamed to a keyed hash, and gets its name back if the tenant returns.
"""

from __future__ import annotations

import contextlib
import fcntl
import hmac
import json
import os
import re
import secrets
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import IO, Any

from ..._read.sheet import plain_name
from ..._util import program
from ...errors import FederatedError
from ..folder import Folder, root, write_file
from ..members import Member
from ..settings import Settings

HASHED = re.compile("tenant #[0-9a-f]{64}")
# All budgets of a site have this delta.
DELTA = 1e-5


def path() -> Path:
    return root() / "privacy-ledger.jsonl"


def session_path() -> Path:
    """Return the ledger of the sessions that choose record-level privacy."""
    return root() / "session-ledger.jsonl"


def key_file() -> Path:
    return root() / "privacy-ledger.key"


@contextlib.contextmanager
def locked(mode: str, ledger: Path | None = None) -> Iterator[IO[str]]:
    """Open a ledger under the lock that fed uses."""
    ledger = ledger or path()
    if mode == "a":
        ledger.touch(0o600)
    while True:
        with ledger.open(mode, encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_SH if mode == "r" else fcntl.LOCK_EX)
            # rename() may have replaced the file while this process waited.
            if os.path.samestat(os.fstat(file.fileno()), ledger.stat()):
                yield file
                return


def parse(file: IO[str]) -> list[dict[str, Any]]:
    try:
        # The part after the last line break is empty, or was cut off by a crash.
        return [json.loads(line) for line in file.read().split("\n")[:-1]]
    except ValueError:
        raise FederatedError(f'the privacy ledger "{file.name}" is damaged; restore the file from a backup') from None


def entries(ledger: Path | None = None) -> list[dict[str, Any]]:
    if not (ledger or path()).exists():
        return []
    with locked("r", ledger) as file:
        return parse(file)


def totals(ledger: Path, unit: str, **scope: str) -> dict[str, float]:
    """Return what a workload, and all together, have spent on some data. `scope` has its workload, dataset and by."""
    if not any(entry.get("unit") == unit for entry in entries(ledger)):
        return {"spent": 0.0, "site_spent": 0.0}
    # fed asks for complete terms, but the totals depend on none of these.
    unused = dict.fromkeys(("epsilon", "sampling_rate", "steps", "learning_rate", "clip_norm"), 1)
    terms = {**unused, **scope, "ledger": str(ledger), "unit": unit, "delta": DELTA}
    return dict(json.loads(program.run("island", "budget", json.dumps(terms))))


def hashed(dataset: str) -> str:
    return f"tenant #{hmac.new(key_file().read_bytes().strip(), json.dumps(dataset).encode(), 'sha256').hexdigest()}"


def names_of(dataset: str) -> list[str]:
    """Return the names under which the ledger may have a dataset."""
    return [dataset, hashed(dataset)] if key_file().exists() else [dataset]


def hashed_datasets() -> set[str]:
    """Return the names of erased datasets. Without their key they could get a second budget, so it is required."""
    names = {entry["dataset"] for entry in entries() if HASHED.fullmatch(entry["dataset"])}
    if names and not key_file().exists():
        raise FederatedError(f'the privacy ledger has erased tenants, but "{key_file()}" is missing; restore it')
    return names


def create_key() -> None:
    """Create the key unless it exists. A lost key that the ledger needs is an error."""
    if key_file().exists() or hashed_datasets():
        return
    with locked("a"):
        if not key_file().exists():
            write_file(key_file(), f"{secrets.token_hex(32)}\n", is_durable=True)


def hide_name(dataset: str) -> bool:
    """Replace a dataset's name by its keyed hash, and return whether the ledger has that dataset."""
    if not hashed_datasets() and not key_file().exists():
        if not any(entry["dataset"] == dataset for entry in entries()):
            return False
        create_key()
    rename({dataset: hashed(dataset)})
    return hashed(dataset) in hashed_datasets()


def restore_names(datasets: Iterable[str]) -> None:
    """Give erased datasets their names back, so that fed counts what they have spent."""
    if erased := hashed_datasets():
        rename({hashed(dataset): dataset for dataset in datasets if hashed(dataset) in erased})


def rename(names: Mapping[str, str]) -> None:
    if not names or not path().exists():
        return
    with locked("r+") as file:
        old = parse(file)
        if (new := [{**entry, "dataset": names.get(entry["dataset"], entry["dataset"])} for entry in old]) == old:
            return
        write_file(path(), "".join(f"{json.dumps(entry)}\n" for entry in new), is_durable=True)


def round_of(entry: Mapping[str, Any]) -> tuple[Any, ...]:
    return entry.get("host_id"), entry.get("session_id"), entry.get("round")


def lacking(charges: Iterable[dict[str, Any]], known: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    rounds = {round_of(entry) for entry in known if "steps" in entry}
    return list({round_of(charge): charge for charge in charges if round_of(charge) not in rounds}.values())


def append(file: IO[str], charges: list[dict[str, Any]]) -> None:
    file.seek(0)
    # A crash may have left half a line.
    file.truncate(file.read().encode().rfind(b"\n") + 1)
    file.seek(0, os.SEEK_END)
    file.writelines(f"{json.dumps(charge)}\n" for charge in charges)
    file.flush()
    os.fsync(file.fileno())


def add_lacking(charges: list[dict[str, Any]]) -> None:
    path().touch(0o600)
    with locked("r+") as file:
        append(file, lacking(charges, parse(file)))


def reservations(ledger: Path) -> list[dict[str, Any]]:
    try:
        plans = json.loads(Path(f"{ledger}.reserved").read_bytes())
        return [plan for plan in plans if plan.keys() >= {"workload", "host_id"}]
    except FileNotFoundError, AttributeError, TypeError, ValueError:
        # fed ignores a damaged file too, because the limits do not depend on it.
        return []


def save_reservations(ledger: Path, plans: list[dict[str, Any]]) -> None:
    write_file(Path(f"{ledger}.reserved"), json.dumps(plans), is_durable=True)


def release(workload: str, host_ids: Collection[str]) -> None:
    """Drop the rounds that fed has reserved for Islands which have left a workload. Their charges stay."""
    for ledger in (one for one in (path(), session_path()) if Path(f"{one}.reserved").exists()):
        with locked("a", ledger):
            plans = reservations(ledger)
            kept = [plan for plan in plans if plan["workload"] != workload or plan["host_id"] not in host_ids]
            save_reservations(ledger, kept)


def dataset_of(member: Member) -> str:
    """Return a member's name in the shared ledger. A tenant's is hashed, so that erasing it need not rewrite that."""
    return hashed(member.dataset) if member.tenant is not None and key_file().exists() else member.dataset


def scope_of(settings: Settings) -> dict[str, str]:
    return {"workload": settings.workload} | ({"by": plain_name(settings.tenants.column)} if settings.tenants else {})


def own_ledger(folder: Folder, host_id: str) -> Path:
    return folder.session_ledgers / f"{host_id}.jsonl"
