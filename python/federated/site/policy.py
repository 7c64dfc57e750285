"""The rules that fed enforces at a site: the owner's policy file, tightened by the bounds of the consent."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .. import _program
from ..errors import FederatedError
from .home import Home

# Values of fed join --require, with the entry of the policy's "require" that each stands for.
PROTECTIONS = {"noise": "differential_privacy", "secure-aggregation": "secure_aggregation"}
# The default limit on local epochs is twice the workload's own setting, and at least this.
MIN_EPOCH_LIMIT = 5


def read(path: str | Path) -> dict[str, Any]:
    """The rules in a policy file. Raises if fed would refuse them."""
    try:
        rules = json.loads(Path(path).read_text("utf-8-sig"))
    except OSError as error:
        raise FederatedError(f'--policy "{path}" cannot be read: {error.strerror}') from None
    except ValueError as error:
        raise FederatedError(f'--policy "{path}" is not JSON: {error}') from None
    if not isinstance(rules, dict):
        raise FederatedError(f'--policy "{path}" is not a JSON object')
    try:
        _program.run("island", "policy", str(path))
    except FederatedError as error:
        if not str(error).startswith(f"{path}: "):
            raise
        raise FederatedError(f'--policy "{path}"{str(error).removeprefix(str(path))}') from None
    return rules


def default_bounds(training: Mapping[str, Any]) -> dict[str, Any]:
    """The bounds of a new consent."""
    return {"max_local_epochs": max(MIN_EPOCH_LIMIT, 2 * int(training.get("config", {}).get("local_epochs", 1)))}


def with_bounds(settings: Mapping[str, Any], max_epochs: int | None, require: list[str] | None) -> dict[str, Any]:
    """The settings after --max-epochs and --require. Each replaces its saved value."""
    if require and "none" in require and len(set(require)) > 1:
        raise FederatedError("--require none cannot be combined with another --require")
    given: dict[str, Any] = {} if max_epochs is None else {"max_local_epochs": max_epochs}
    if require:
        given["require"] = sorted(set(require) - {"none"})
    return {**settings, "bounds": {**settings.get("bounds", {}), **given}} if given else dict(settings)


def in_force(settings: Mapping[str, Any]) -> dict[str, Any]:
    """The policy and the bounds together; the stricter one wins. Sites that joined with 0.3.0 have no bounds."""
    rules = read(settings["policy"]) if settings.get("policy") else {}
    bounds = settings.get("bounds", {})
    required = set(bounds.get("require", ()))
    if settings["training"].get("privacy"):
        # Every session adds noise and ignores local_epochs. If the workload drops epsilon, the site stops for consent.
        required.discard("noise")
    elif limit := bounds.get("max_local_epochs"):
        rules["max_local_epochs"] = min(limit, rules.get("max_local_epochs", limit))
    if required:
        rules["require"] = sorted({*rules.get("require", ()), *(PROTECTIONS[name] for name in required)})
    return rules


def file_for(home: Home, settings: Mapping[str, Any]) -> Path | None:
    """The policy file that the Island starts with."""
    if not settings.get("bounds"):
        return Path(settings["policy"]) if settings.get("policy") else None
    path, text = home.folder / "policy-in-force.json", json.dumps(in_force(settings), indent=2) + "\n"
    # An Island can restart on a full disk.
    if not path.exists() or path.read_text() != text:
        home.write(path, text)
    return path
