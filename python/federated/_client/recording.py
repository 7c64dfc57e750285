"""Stores the scores of a creator's test file as the held-out metrics of versions."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any

from .._connections.web import Web
from .._results.scoring.scorecard import Scorecard
from .._text import shell_words
from ..errors import FederatedError
from .versions import TEST_ROWS, Version, find_version

NOTICE = (
    "Only the numbers will be sent, and no noise protects them. Anyone who can see the version can read them: its"
    " sites, other creators, viewers, auditors and administrators. The event log keeps them permanently.\n"
    "They do not change the current version. A tested version counts as evaluated, so a later result with privacy"
    " noise may need a comparison before it replaces this one."
)


def metrics_of(scores: Mapping[str, Any], rival: Version | None) -> dict[str, float]:
    """Flatten a model's figures. The names of fields are left out, because they come from the file."""
    figures = scores["figures"] | {f"{name}_difference": one for name, one in scores.get("differences", {}).items()}
    metrics = {TEST_ROWS: scores["examples"], "compared_version": rival.number if rival else None}
    metrics["majority_accuracy"] = scores.get("majority_accuracy")
    for name, figure in figures.items():
        metrics |= {name: figure["value"], f"{name}_low": figure["low"], f"{name}_high": figure["high"]}
    return {name: value for name, value in metrics.items() if value is not None}


def includes(whole: Mapping[str, float], part: Mapping[str, float]) -> bool:
    """Allow for rounding, which depends on the machine and on the order of the rows."""
    return all(math.isclose(whole.get(name, math.nan), part[name], rel_tol=1e-6, abs_tol=1e-9) for name in part)


def estimates(metrics: Mapping[str, float]) -> dict[str, float]:
    """Leave out the intervals, which release 0.9.0 computed with less accurate quantiles."""
    return {name: value for name, value in metrics.items() if not name.endswith(("_low", "_high"))}


def refusal(version: Version, reason: str) -> FederatedError:
    version_id = version.facts["version_id"]
    removal = f"in psql: SELECT federated_set_held_out({version_id}, '{{}}')"
    if isinstance(version._way, Web):
        removal = f'over HTTP: POST /rpc/set_held_out with {{"version_id": {version_id}, "metrics": {{}}}}'
    return FederatedError(
        f"nothing was recorded, because version {version.number} (ID {version_id}) has {reason}, which --record does"
        f" not replace. Leave out --record, or first remove them {removal}"
    )


def refuse_other_metrics(versions: Iterable[Version]) -> None:
    """Refuse before any answer is generated, if the stored metrics cannot come from a test file."""
    for version in versions:
        if (stored := version.facts.get("held_out")) and TEST_ROWS not in stored:
            raise refusal(version, f"other held-out metrics ({', '.join(stored):.100})")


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


def record(versions: Mapping[str, Version], scorecard: Scorecard) -> None:
    """Store each version's scores. Repeating a test only corrects its intervals, or adds a first comparison."""
    scores = scorecard.scores
    scored = min((one["examples"] for one in scores.values()), default=0)
    refuse_incomplete(scored, scorecard.unscored, scorecard.target)
    pending = {}
    for name, version in versions.items():
        metrics = metrics_of(scores[name], versions.get(scores[name].get("compared_with", "")))
        # Generating the answers may have taken hours.
        stored = find_version(version.server, version.facts["workload_id"], version.number).facts.get("held_out") or {}
        if includes(stored, metrics):
            continue
        if not includes(metrics, estimates(stored)) and not includes(stored, estimates(metrics)):
            raise refusal(version, "the figures of another test or comparison")
        pending[name] = stored | metrics
    for done, (name, metrics) in enumerate(pending.items()):
        try:
            versions[name]._way.call("set_held_out", version_id=versions[name].facts["version_id"], metrics=metrics)
        except FederatedError as error:
            if not done:
                raise
            raise FederatedError(f"only the scores of {next(iter(pending))} were recorded: {error}") from None
