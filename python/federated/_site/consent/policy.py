"""The rules that fed enforces at a site: the owner's policy file, tightened by the bounds of the consent."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..._util import program
from ..._util.text import one_line
from ..._workload.training import TrainingSpec
from ...errors import FederatedError
from ..settings import RECORD_NOISE, SECURE_AGGREGATION, Settings

# Values of fed join --require, with the entry of the policy's "require" that each stands for.
PROTECTIONS = {"noise": "differential_privacy", SECURE_AGGREGATION: "secure_aggregation"}
# The default limit on local epochs is twice the workload's own setting, and at least this.
MIN_EPOCH_LIMIT = 5
# The values of the rules that say how openly a content may be sent, the strictest first.
OPENNESS = {"secagg_weights": ("hidden", "declared"), "secagg_metrics": ("none", "masked", "visible")}


def read(path: str | Path) -> dict[str, Any]:
    """Return the rules in a policy file, or raise if fed would refuse them."""
    try:
        rules = json.loads(Path(path).read_text("utf-8-sig"))
    except OSError as error:
        raise FederatedError(f'--policy "{path}" cannot be read: {error.strerror}') from None
    except ValueError as error:
        raise FederatedError(f'--policy "{path}" is not JSON: {error}') from None
    if not isinstance(rules, dict):
        raise FederatedError(f'--policy "{path}" is not a JSON object')
    try:
        program.run("island", "policy", str(path))
    except FederatedError as error:
        if not str(error).startswith(f"{path}: "):
            raise
        raise FederatedError(f'--policy "{path}"{str(error).removeprefix(str(path))}') from None
    return rules


def default_epoch_limit(training: Mapping[str, Any]) -> int:
    return max(MIN_EPOCH_LIMIT, 2 * int(training.get("config", {}).get("local_epochs", 1)))


def in_force(settings: Settings) -> dict[str, Any]:
    """Merge the policy and the bounds. The stricter one wins."""
    rules, required = read(settings.policy) if settings.policy else {}, set(settings.bounds.require)
    # The gate gets this one as a part of the consent.
    required.discard(RECORD_NOISE)
    if settings.has_record_privacy:
        # Every session adds noise and ignores local_epochs. If the workload drops epsilon, the site stops for consent.
        required.discard("noise")
    elif limit := settings.bounds.max_local_epochs:
        rules["max_local_epochs"] = min(limit, rules.get("max_local_epochs", limit))
    if (epsilon := settings.budget.session_epsilon) and settings.spec.leaves_privacy_to_sessions:
        rules["record_epsilon"] = min(epsilon, rules.get("record_epsilon", epsilon))
    if required:
        rules["require"] = sorted({*rules.get("require", ()), *(PROTECTIONS[name] for name in required)})
    return rules


def demands_noise(rules: Mapping[str, Any]) -> bool:
    kinds = {"differential_privacy", "local_differential_privacy"} & set(rules.get("require", ()))
    return bool(kinds or rules.keys() & {"min_noise_multiplier", "lifetime_epsilon"})


def replacing_epsilon(settings: Settings, rules: Mapping[str, Any]) -> float | None:
    """Return the epsilon that the rules allow in place of a safeguard, or None if the site has no such safeguard."""
    if settings.spec.leaves_privacy_to_sessions and (settings.masks or demands_noise(rules)):
        return float(rules.get("record_epsilon", 0))
    return None


def exceeds_approval(settings: Settings, rules: Mapping[str, Any]) -> bool:
    agreed = settings.budget.agreed_epsilon
    return agreed is not None and (replacing_epsilon(settings, rules) or 0) > agreed


def as_consented(settings: Settings) -> dict[str, Any]:
    """Return the rules in force, without whatever the policy has relaxed since the last consent."""
    rules = within(in_force(settings), settings.agreed_limits)
    if exceeds_approval(settings, rules):
        del rules["record_epsilon"]
        if settings.budget.agreed_epsilon:
            rules["record_epsilon"] = settings.budget.agreed_epsilon
    return rules


def limits_of(rules: Mapping[str, Any]) -> dict[str, Any]:
    """Return the rules that a consent screen shows as part of what is sent."""
    limits = {key: rules[key] for key, values in OPENNESS.items() if rules.get(key) in values[:-1]}
    return limits | ({"metrics": rules["metrics"]} if "metrics" in rules else {})


def within(rules: Mapping[str, Any], limits: Mapping[str, Any]) -> dict[str, Any]:
    """Return the rules, made at least as strict as the limits."""
    merged = {**limits, **rules}
    for key, limit in limits.items():
        if key in OPENNESS:
            merged[key] = min(merged[key], limit, key=OPENNESS[key].index)
        else:
            merged[key] = [name for name in merged[key] if name in limit]
    return merged


def refuse_unnamed(recipe: str, named: str | None) -> None:
    """Refuse a custom recipe unless the site names it too."""
    if named is not None and named != recipe:
        raise FederatedError(f'the workload uses the recipe "{one_line(recipe)}", not "{named}"')
    if named is None and ":" in recipe:
        raise FederatedError(
            f'the workload trains with the recipe "{one_line(recipe)}", which is not built in.'
            " If you have installed this recipe and trust it, pass --recipe MODULE:CLASS"
        )


def refuse_forbidden(training: Mapping[str, Any], policy_file: str | Path | None) -> None:
    """Check the workload's recipe and base. fed enforces all other rules of a policy."""
    spec = TrainingSpec.parse(training)
    base = spec.base
    if base and not base.get("files") and "FEDERATED_BASE" not in os.environ and os.path.isdir(base["name"]):
        # With digests the creator already has the files. Without, this could be any private model of the site.
        raise FederatedError(
            f'the workload specifies the local folder "{one_line(base["name"])}" as its base model, without digests to'
            " verify it. To train on that model anyway, set FEDERATED_BASE to the folder"
        )
    if policy_file is None:
        return
    rules = read(policy_file)
    for key, name in (("recipes", spec.recipe), ("bases", base.get("name"))):
        allowed = rules.get(key, [name])
        if name is not None and name not in allowed:
            given = one_line(name)
            raise FederatedError(f'your policy does not allow "{given}"; allowed {key}: {", ".join(allowed)}')
