"""Stores the scores of a creator's test file as the held-out metrics of versions."""

from __future__ import annotations

import math
import sys
from collections.abc import Mapping
from typing import Any

from .._connections.web import Web
from .._results.scoring.json_values import RULES, ScoringRules
from .._results.scoring.scorecard import Scorecard
from .._text import print_wrapped, shell_words, short_list, warn
from ..errors import NO_CONNECTION, FederatedError
from .versions import TEST_ROWS, Version, find_version

NOTICE = (
    "Only the numbers will be sent, and no noise protects them. Anyone who can see the version can read them: its"
    " sites, other creators, viewers, auditors and administrators. The event log keeps them permanently.\n"
    "They do not change the current version. A tested version counts as evaluated, so a later result with privacy"
    " noise may need a comparison before it replaces this one."
)
THRESHOLD, UNANSWERED = "threshold_", "unanswered_rows"
OTHER_TEST = "the figures of another test or comparison"
OLD_RULES = "figures that this test may have had under the scoring rules of an earlier release"
# This key marks the figures that the rules of 0.10.0 would not have given.
SCORING_RULES = "scoring_rules"


def metrics_of(scores: Mapping[str, Any], rival: Version | None) -> dict[str, float]:
    """Flatten a model's figures. The names of fields are left out, because they come from the file."""
    figures = scores["figures"] | {f"{name}_difference": one for name, one in scores.get("differences", {}).items()}
    metrics = {TEST_ROWS: scores["examples"], "compared_version": rival.number if rival else None}
    metrics["majority_accuracy"] = scores.get("majority_accuracy")
    metrics[UNANSWERED] = scores["unanswered"] or None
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


def estimates(metrics: Mapping[str, float]) -> dict[str, float]:
    """Return the metrics that identify a test. Release 0.9.0 stored the others less accurately, or not at all."""
    return {
        name: value
        for name, value in metrics.items()
        if not name.endswith(("_low", "_high")) and not name.startswith((THRESHOLD, UNANSWERED, SCORING_RULES))
    }


def stored_metrics(version: Version) -> dict[str, float]:
    return version.facts.get("held_out") or {}


def other_metrics(stored: Mapping[str, float]) -> str | None:
    """Describe stored metrics that cannot come from a test file."""
    return f"other held-out metrics ({', '.join(stored):.100})" if stored and TEST_ROWS not in stored else None


def conflict_text(version: Version, reason: str, remedy: str) -> str:
    version_id = version.facts["version_id"]
    removal = f"in psql: SELECT federated_set_held_out({version_id}, '{{}}')"
    if isinstance(version._way, Web):
        removal = f'over HTTP: POST /rpc/set_held_out with {{"version_id": {version_id}, "metrics": {{}}}}'
    return (
        f"version {version.number} (ID {version_id}) has {reason}, which --record does not replace. {remedy} {removal}"
    )


def refusal(version: Version, reason: str) -> FederatedError:
    conflict = conflict_text(version, reason, "Leave out --record, or first remove them")
    return FederatedError(f"nothing was recorded, because {conflict}")


def warn_of_conflicts(versions: Mapping[str, Version], conflicts: Mapping[str, str]) -> None:
    for name, reason in conflicts.items():
        warn(conflict_text(versions[name], reason, "To record this test instead, first remove them"))


def check_versions(versions: Mapping[str, Version]) -> None:
    """Refuse before a model is loaded, if no test can be stored. The first version is the one that is asked."""
    asked, reasons = next(iter(versions.values())), [other_metrics(stored_metrics(one)) for one in versions.values()]
    if reasons[0] and all(reasons):
        raise refusal(asked, reasons[0])
    # The coordinator does not say whom it takes the caller for, but it shows the sites' summaries only to the owner.
    (workload,) = asked._way.rows("workloads", id=asked.facts["workload_id"])
    if (owner := owner_of(asked.facts)) == owner_of(workload):
        try:
            asked._way.ask("site_data", workload_id=asked.facts["workload_id"])
        except FederatedError as error:
            if error.exit_code == NO_CONNECTION:
                raise
            message = f'--record needs the login of "{owner}", who owns version {asked.number}: {error}'
            raise FederatedError(message) from None


def owner_of(row: Mapping[str, Any]) -> Any:
    """Return the owner, whose column has another name over HTTP."""
    return row.get("owner_role", row.get("owner"))


def check_test(versions: Mapping[str, Version], scorecard: Scorecard, compares_base: bool) -> None:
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
        has_same_rows = stored.get(TEST_ROWS) == scorecard.examples or counts_answered_rows(stored, scorecard)
        if stored and (has_other_rival or not has_same_rows):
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
    """Return the stored metrics with those that a repeated test adds or corrects, or None if it is another test."""
    if not includes(metrics, estimates(stored)) and not includes(stored, estimates(metrics)):
        return None
    if any(name.startswith(THRESHOLD) for name in stored):
        # On another machine, rounding can move an answer across a threshold.
        metrics = {name: value for name, value in metrics.items() if not name.startswith(THRESHOLD)}
    return {**stored, **metrics}


def counts_answered_rows(stored: Mapping[str, float], scorecard: Scorecard) -> bool:
    return UNANSWERED not in stored and stored.get(TEST_ROWS) == scorecard.answered


def follows_old_rules(stored: Mapping[str, float], metrics: Mapping[str, float], scorecard: Scorecard) -> bool:
    """Tell whether an earlier release may have stored this test, with fewer rows or with another end of its loops."""
    lacks_unanswered = counts_answered_rows(stored, scorecard) and UNANSWERED in metrics
    if not lacks_unanswered and not (scorecard.has_loops and stored.get(TEST_ROWS) == metrics[TEST_ROWS]):
        return False
    # Neither rule changes the precision, or the number of right answers.
    if "precision" in metrics:
        return includes(stored, {"precision": metrics["precision"]})
    scale = metrics[TEST_ROWS] / stored[TEST_ROWS]
    shares = {name: scale * metrics[name] for name in ("accuracy", "exact_match") if name in metrics}
    return bool(shares) and includes(stored, shares)


def are_same(metrics: Mapping[str, float], others: Mapping[str, float]) -> bool:
    return includes(metrics, estimates(others)) and includes(others, estimates(metrics))


def conflict_of(
    stored: Mapping[str, float], by_rules: Mapping[ScoringRules, dict[str, float]], scorecard: Scorecard
) -> str | None:
    """Describe the stored metrics if this test cannot extend them. `by_rules` has its metrics by each release."""
    if reason := other_metrics(stored):
        return reason
    metrics, may_be_old = by_rules[RULES], SCORING_RULES not in stored
    # This comes first, because the present rules may leave out a metric of which all others stay the same.
    fits_old_rules = any(extended(stored, one) for one in by_rules.values() if not are_same(one, metrics))
    if may_be_old and fits_old_rules and not includes(metrics, estimates(stored)):
        return OLD_RULES
    if extended(stored, metrics):
        return None
    is_old = may_be_old and any(follows_old_rules(stored, one, scorecard) for one in by_rules.values())
    return OLD_RULES if is_old else OTHER_TEST


def warn_of_old_rules(versions: Mapping[str, Version]) -> None:
    """Name the workload's other versions whose figures will appear beside these, but may not be comparable."""
    asked, tested = next(iter(versions.values())), {one.number for one in versions.values()}
    numbers = []
    for row in asked._way.rows("versions", workload_id=asked.facts["workload_id"]):
        stored = row.get("held_out") or {}
        if row["version"] not in tested and "valid_json" in stored and SCORING_RULES not in stored:
            numbers.append(row["version"])
    if numbers:
        warn(
            "the rules of 0.10.0 would score this test differently, and may have scored the recorded tests of these"
            f" versions: {short_list([*map(str, sorted(numbers))])}. To compare one with this version, use --compare"
        )


def record(versions: Mapping[str, Version], scorecard: Scorecard) -> None:
    """Store the scores with each version that has no other test. The first version is the one that is asked."""
    scores = scorecard.scores
    scored = min((one["examples"] for one in scores.values()), default=0)
    refuse_incomplete(scored, scorecard.unscored, scorecard.target)
    pending, conflicts = {}, {}
    scores_by = {rules: scorecard.scores_by(rules) for rules in ScoringRules}
    for name, version in versions.items():
        # Generating the answers may have taken hours.
        stored = stored_metrics(find_version(version.server, version.facts["workload_id"], version.number))
        rival = versions.get(scores[name].get("compared_with", ""))
        by_rules = {rules: metrics_of(own[name], rival) for rules, own in scores_by.items()}
        if not are_same(by_rules[RULES], by_rules[ScoringRules.V0_10]):
            by_rules[RULES][SCORING_RULES] = RULES.value
        if reason := conflict_of(stored, by_rules, scorecard):
            conflicts[name] = reason
        elif (merged := extended(stored, by_rules[RULES])) and not includes(stored, merged):
            pending[name] = merged
    asked = next(iter(versions))
    if asked in conflicts and conflicts[asked] != OLD_RULES and not pending:
        raise refusal(versions[asked], conflicts[asked])
    if any(SCORING_RULES in one for one in pending.values()):
        warn_of_old_rules(versions)
    store(versions, pending)
    warn_of_conflicts(versions, conflicts)
    if recorded := " and ".join(name for name in versions if name not in conflicts):
        print_wrapped(f"The scores are recorded with {recorded}.", file=sys.stderr)


def store(versions: Mapping[str, Version], pending: Mapping[str, Mapping[str, float]]) -> None:
    for done, (name, metrics) in enumerate(pending.items()):
        try:
            versions[name]._way.call("set_held_out", version_id=versions[name].facts["version_id"], metrics=metrics)
        except FederatedError as error:
            if not done:
                raise
            raise FederatedError(f"only the scores of {next(iter(pending))} were recorded: {error}") from None
