"""The site's budget of record-level differential privacy. fed keeps the ledger; this module names and reads it."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ..errors import FederatedError
from .home import root

UNITS = {"row": "one row", "person": "all rows of one person"}


def ledger() -> Path:
    """Shared by all Islands of this user. It outlives them, because spent privacy does not come back."""
    return root() / "privacy-ledger.jsonl"


def terms(settings: Mapping[str, Any]) -> dict[str, Any] | None:
    """The value of `fed island run --record-privacy`; None if the workload has no record-level privacy."""
    privacy = settings["training"].get("privacy")
    if privacy is None:
        return None
    own = settings.get("budget", {})
    site_epsilon = own.get("max_epsilon", privacy["epsilon"])
    return {**privacy, "ledger": str(ledger()), "site_epsilon": site_epsilon, "dataset": own.get("dataset", "")}


def with_budget(settings: Mapping[str, Any], max_epsilon: float | None, dataset: str | None) -> dict[str, Any]:
    """The settings after --max-epsilon and --dataset."""
    given = {key: value for key, value in (("max_epsilon", max_epsilon), ("dataset", dataset)) if value is not None}
    if given and "privacy" not in settings["training"]:
        raise FederatedError(
            f"--{next(iter(given)).replace('_', '-')} needs a workload with record-level privacy, but this one has"
            " none. To decline sessions without noise, use --require noise"
        )
    return {**settings, "budget": {**settings.get("budget", {}), **given}} if given else dict(settings)


def spent(total: str, **same: Any) -> float:
    """The last value of a running total, among the rounds that have these values."""
    try:
        # The part after the last line break is empty, or was cut off by a crash.
        entries = [json.loads(line) for line in ledger().read_text().split("\n")[:-1]]
    except FileNotFoundError:
        return 0.0
    except ValueError:
        raise FederatedError(f'the privacy ledger "{ledger()}" is damaged; restore the file from a backup') from None
    totals = [entry[total] for entry in entries if total in entry and same.items() <= entry.items()]
    return float(totals[-1]) if totals else 0.0


def account(host_id: str, settings: Mapping[str, Any]) -> dict[str, Any] | None:
    """The guarantee and both budgets, as `fed status --json` shows them."""
    if (own := terms(settings)) is None:
        return None
    unit = own["unit"]
    return {
        **{key: own[key] for key in ("unit", "epsilon", "delta", "site_epsilon", "dataset")},
        "spent": spent("workload_spent", unit=unit, host_id=host_id, workload=settings["workload"]),
        "site_spent": spent("site_spent", unit=unit, dataset=own["dataset"]),
    }


def describe(host_id: str, settings: Mapping[str, Any]) -> Iterator[str]:
    """For the consent screen and for fed status."""
    if (found := account(host_id, settings)) is None:
        return
    yield (
        f"Record-level differential privacy protects {UNITS[found['unit']]}: epsilon {found['epsilon']:g} over all"
        f" sessions (delta {found['delta']:g}), of which {found['spent']:.2f} is spent."
    )
    data = f'the dataset "{found["dataset"]}"' if found["dataset"] else "your data"
    yield (
        f"Your budget for all workloads on {data} is epsilon {found['site_epsilon']:g} per {found['unit']}, of which"
        f" {found['site_spent']:.2f} is spent."
    )
    # Epsilons of Gaussian noise combine roughly by their squares.
    others = found["site_spent"] ** 2 - found["spent"] ** 2
    if others + found["epsilon"] ** 2 > 1.001 * found["site_epsilon"] ** 2:
        yield (
            "That budget may not last for this workload; rounds beyond it are declined. Raise it with --max-epsilon, or"
            " give --dataset NAME if your other workloads use none of these people."
        )
