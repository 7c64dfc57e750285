"""The site's budget of record-level differential privacy. fed keeps the ledger; this module names and reads it."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .._data.sheet import GROUP
from ..errors import FederatedError
from .home import Home, root


def ledger() -> Path:
    """Shared by all Islands of this user. It outlives them, because spent privacy does not come back."""
    return root() / "privacy-ledger.jsonl"


def limits_file() -> Path:
    return root() / "privacy-budgets.json"


def limits() -> dict[str, dict[str, float]]:
    """The site's budgets by unit and dataset."""
    try:
        return dict(json.loads(limits_file().read_text()))
    except FileNotFoundError:
        return {}
    except ValueError:
        raise FederatedError(f'"{limits_file()}" is damaged; restore the file from a backup') from None


def terms(settings: Mapping[str, Any]) -> dict[str, Any] | None:
    """The value of `fed island run --record-privacy`; None if the workload has no record-level privacy."""
    if not (privacy := settings.get("training", {}).get("privacy")):
        return None
    own = settings.get("budget", {})
    dataset = own.get("dataset", "")
    # The first workload sets the site's budget. Only the site can change it afterwards.
    limit = own.get("max_epsilon") or limits().get(privacy["unit"], {}).get(dataset, privacy["epsilon"])
    return {
        **privacy,
        "ledger": str(ledger()),
        "site_epsilon": limit,
        # Tenants have different rows, so each one has the whole budget.
        "dataset": f"tenant {settings['tenant']}" if "tenant" in settings else dataset,
        "workload": settings["workload"],
    }


def with_budget(settings: Mapping[str, Any], max_epsilon: float | None, dataset: str | None) -> dict[str, Any]:
    """The settings after --max-epsilon and --dataset."""
    given = {key: value for key, value in (("max_epsilon", max_epsilon), ("dataset", dataset)) if value is not None}
    if given and not settings["training"].get("privacy"):
        raise FederatedError(
            f"--{next(iter(given)).replace('_', '-')} needs a workload with record-level privacy, but this one has"
            " none. To decline sessions without noise, use --require noise"
        )
    if dataset is not None and "tenants" in settings:
        raise FederatedError("--dataset cannot be used with --by: each tenant is a dataset with a budget of its own")
    return {**settings, "budget": {**settings.get("budget", {}), **given}} if given else dict(settings)


def save_limit(home: Home, settings: Mapping[str, Any]) -> None:
    """On consent, moves the budget from the Island's settings to the file that all Islands share."""
    if own := terms(settings):
        saved = limits()
        saved.setdefault(own["unit"], {})[own["dataset"]] = own["site_epsilon"]
        home.write(limits_file(), json.dumps(saved, indent=2) + "\n")
        settings.get("budget", {}).pop("max_epsilon", None)


def entries() -> list[dict[str, Any]]:
    try:
        # The part after the last line break is empty, or was cut off by a crash.
        return [json.loads(line) for line in ledger().read_text().split("\n")[:-1]]
    except FileNotFoundError:
        return []
    except ValueError:
        raise FederatedError(f'the privacy ledger "{ledger()}" is damaged; restore the file from a backup') from None


def tenants_have_spent(settings: Mapping[str, Any]) -> bool:
    return any(
        entry["workload"] == settings["workload"] and entry["dataset"].startswith("tenant ") for entry in entries()
    )


def spent(total: str, **same: Any) -> float:
    """The last value of a running total, among the rounds that have these values."""
    totals = [entry[total] for entry in entries() if total in entry and same.items() <= entry.items()]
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
    unit, other = found["unit"], "row" if found["unit"] == "person" else "person"
    one = "one conversation" if settings["training"]["recipe"] == "chat" else "one row"
    yield (
        f"Record-level differential privacy protects {one if unit == 'row' else 'all rows of one person'}: epsilon"
        f" {found['epsilon']:g} over all sessions (delta {found['delta']:g}), of which {found['spent']:.2f} is spent."
    )
    if unit == "row" and GROUP in settings["answers"]:
        yield (
            "Your --group option affects only the held-out split. To protect all rows of one person, the workload"
            " must be created with --group."
        )
    data = f'the dataset "{found["dataset"]}"' if found["dataset"] else "your data"
    yield (
        f"Your budget for all workloads on {data} is epsilon {found['site_epsilon']:g} per {unit}, of which"
        f" {found['site_spent']:.2f} is spent."
    )
    if apart := spent("site_spent", unit=other, dataset=found["dataset"]):
        yield f"Other workloads have spent epsilon {apart:.2f} per {other}, which is counted separately."
    # Epsilons of Gaussian noise combine roughly by their squares.
    others = max(0, found["site_spent"] ** 2 - found["spent"] ** 2)
    if others + found["epsilon"] ** 2 > 1.001 * found["site_epsilon"] ** 2:
        yield (
            "Your budget may be too small for this workload. Sessions that would exceed the budget are declined."
            " Raise the budget with --max-epsilon, or pass --dataset NAME if your other workloads have no data"
            " about the same people."
        )
