"""Stores the scores of a creator's test file as the held-out metrics of versions."""

from __future__ import annotations

import math
import sys
from collections.abc import Mapping
from typing import Any

from .._use.scorecards.scorecard import Scorecard
from .._util.text import print_wrapped, shell_words, warn
from ..errors import NO_CONNECTION, FederatedError
from .connections.web import Web
from .stored_versions import TEST_ROWS, StoredVersion, find_version

NOTICE = (
    "Only the numbers will be sent, and no noise protects them. Anyone who can see the version can read them: its"
    " sites, other creators, viewers, auditors and administrators. The event log keeps them permanently.\n"
    "They do not change the current version. A tested version counts as evaluated, so a later result with privacy"
    " noise may need a comparison before it replaces this one."
)
THRESHOLD = "threshold_"
OTHER_TEST = "the figures of another test or comparison"
# A stored test may have this key, which is no figure.
SCORING_RULES = "scoring_rules"


def metrics_of(scores: Mapping[str, Any], rival: StoredVersion | None) -> dict[str, float]:
    """Flatten a model's figures. The names of fields are left out, because they come from the file."""
    figures = scores["figures"] | {f"{name}_difference": one for name, one in scores.get("differences", {}).items()}
    metrics = {TEST_ROWS: scores["examples"], "compared_version": rival.number if rival else None}
    metrics["majority_accuracy"] = scores.get("majority_accuracy")
    metrics["unanswered_rows"] = scores["unanswered"] or None
    for one in scores.get("thresholds", ()):
        prefix = f"{THRESHOLD}{round(100 * one['threshold'])}"
        metrics[f"{prefix}_rows"] = one["rows"]
        if one["rows"]:
            figures[f"{prefix}_right"] = one["right"]
    for name, figure in figures.items():
        metrics |= {name: figure["value"], f"{name}_low": figure["low"], f"{name}_high": figure["high"]}
    return {name: value for name, value in metrics.items() if value is not None}


def includes(whole: Mapping[str, float], part: Mapping[str, float]) -> bool:
    """Allow for rounding, which depends on the machine and on the order of the rows."""
    return all(math.isclose(whole.get(name, math.nan), part[name], rel_tol=1e-6, abs_tol=1e-9) for name in part)


def identifying(metrics: Mapping[str, float]) -> dict[str, float]:
    """Return the metrics that identify a test. On another machine, rounding can move an answer across a threshold."""
    return {name: value for name, value in metrics.items() if not name.startswith((THRESHOLD, SCORING_RULES))}


def stored_metrics(version: StoredVersion) -> dict[str, float]:
    return version.facts.get("held_out") or {}


def other_metrics(stored: Mapping[str, float]) -> str | None:
    """Describe stored metrics that cannot come from a test file."""
    return f"other held-out metrics ({', '.join(stored):.100})" if stored and TEST_ROWS not in stored else None


def conflict_text(version: StoredVersion, reason: str, remedy: str) -> str:
    version_id = version.facts["version_id"]
    removal = f"in psql: SELECT federated_set_held_out({version_id}, '{{}}')"
    if isinstance(version.coordinator, Web):
        removal = f'over HTTP: POST /rpc/set_held_out with {{"version_id": {version_id}, "metrics": {{}}}}'
    return (
        f"version {version.number} (ID {version_id}) has {reason}, which --record does not replace. {remedy} {removal}"
    )


def refusal(version: StoredVersion, reason: str) -> FederatedError:
    conflict = conflict_text(version, reason, "Leave out --record, or first remove them")
    return FederatedError(f"nothing was recorded, because {conflict}")


def warn_of_conflicts(versions: Mapping[str, StoredVersion], conflicts: Mapping[str, str]) -> None:
    for name, reason in conflicts.items():
        warn(conflict_text(versions[name], reason, "To record this test instead, first remove them"))


def check_versions(versions: Mapping[str, StoredVersion]) -> None:
    """Refuse before a model is loaded, if no test can be stored. The first version is the one that is asked."""
    asked, reasons = next(iter(versions.values())), [other_metrics(stored_metrics(one)) for one in versions.values()]
    if reasons[0] and all(reasons):
        raise refusal(asked, reasons[0])
    # The coordinator does not say whom it takes the caller for, but it shows the sites' summaries only to the owner.
    (workload,) = asked.coordinator.rows("workloads", id=asked.facts["workload_id"])
    if (owner := owner_of(asked.facts)) == owner_of(workload):
        try:
            asked.coordinator.ask("site_data", workload_id=asked.facts["workload_id"])
        except FederatedError as error:
            if error.exit_code == NO_CONNECTION:
                raise
            message = f'--record needs the login of "{owner}", who owns version {asked.number}: {error}'
            raise FederatedError(message) from None


def owner_of(row: Mapping[str, Any]) -> Any:
    """Return the owner, whose column has another name over HTTP."""
    return row.get("owner_role", row.get("owner"))


def check_test(versions: Mapping[str, StoredVersion], scorecard: Scorecard, compares_base: bool) -> None:
    """Refuse before any answer is generated, if the file is incomplete or every version has another test."""
    if scorecard.examples is None:
        return
    refuse_incomplete(scorecard.examples, scorecard.unscored, scorecard.target)
    asked, *others = versions.values()
    rival, conflicts = others[0].number if others else None, {}
    for name, version in versions.items():
        stored = stored_metrics(version)
        are_compared = version is asked and (others or compares_base) and any("_difference" in key for key in stored)
        has_other_rival = are_compared and stored.get("compared_version") != rival
        if stored and (has_other_rival or stored.get(TEST_ROWS) != scorecard.examples):
            conflicts[name] = other_metrics(stored) or OTHER_TEST
    if len(conflicts) == len(versions):
        raise refusal(asked, next(iter(conflicts.values())))
    warn_of_conflicts(versions, conflicts)


def refuse_incomplete(usable: int, unusable: int, target: str) -> None:
    """Refuse a test that leaves out rows. A whole class may be spelled differently, which would bias every figure."""
    if not usable:
        raise FederatedError(
            "nothing was recorded, because no row has a usable input and expected answer. If the expected answers are"
            f" in a column with another name, add {shell_words('--answer', f'{target}=COLUMN')}"
        )
    if unusable:
        raise FederatedError(
            f"nothing was recorded, because the expected answer is missing or unusable in {unusable:,} of the"
            " rows. Correct or remove these rows; for a table model, --map translates values"
        )


def extended(stored: Mapping[str, float], metrics: Mapping[str, float]) -> dict[str, float] | None:
    """Return the stored metrics with those that a repeated test adds, or None if it is another test."""
    if not includes(metrics, identifying(stored)) and not includes(stored, identifying(metrics)):
        return None
    has_thresholds = any(name.startswith(THRESHOLD) for name in stored)
    return {**(identifying(metrics) if has_thresholds else metrics), **stored}


def record(versions: Mapping[str, StoredVersion], scorecard: Scorecard) -> None:
    """Store the scores with each version that has no other test. The first version is the one that is asked."""
    scores = scorecard.scores
    scored = min((one["examples"] for one in scores.values()), default=0)
    refuse_incomplete(scored, scorecard.unscored, scorecard.target)
    pending, conflicts = {}, {}
    for name, version in versions.items():
        # Generating the answers may have taken hours.
        stored = stored_metrics(find_version(version.coordinator, version.facts["workload_id"], version.number))
        rival = versions.get(scores[name].get("compared_with", ""))
        merged = extended(stored, metrics_of(scores[name], rival))
        if merged is None or other_metrics(stored):
            conflicts[name] = other_metrics(stored) or OTHER_TEST
        elif merged != stored:
            pending[name] = merged
    asked = next(iter(versions))
    if asked in conflicts and not pending:
        raise refusal(versions[asked], conflicts[asked])
    store(versions, pending)
    warn_of_conflicts(versions, conflicts)
    if recorded := " and ".join(name for name in versions if name not in conflicts):
        print_wrapped(f"The scores are recorded with {recorded}.", file=sys.stderr)


def store(versions: Mapping[str, StoredVersion], pending: Mapping[str, Mapping[str, float]]) -> None:
    for done, (name, metrics) in enumerate(pending.items()):
        version = versions[name]
        try:
            version.coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=metrics)
        except FederatedError as error:
            if not done:
                raise
            raise FederatedError(f"only the scores of {next(iter(pending))} were recorded: {error}") from None
