"""Turns the results of paired tests into the verdict of a site, and into the verdict on the whole federation."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from statistics import NormalDist

from .._util.statistics.distributions import Z_95
from .._util.statistics.intervals import Figure, Figures
from .._util.text import short_list

# The models that are compared on a site's rows.
ROLES = TRIVIAL, ALONE, FEDERATED, TUNED = "trivial", "alone", "federated", "tuned"
# The verdicts on a model or a site, and those on a federation. Both can also be CANNOT_TELL.
GAINS, LOSES = "gains", "loses"
PAYS, PAYS_FOR_SOME, DOES_NOT_PAY = "pays", "pays for some sites", "does not pay"
CANNOT_TELL = "cannot tell"
# These are shares of the loss alone. A gain below the first does not count, and the second is worth detecting.
NEGLIGIBLE, RELEVANT = 0.02, 0.05
# Fewer independent test rows give no verdict.
MIN_TEST_GROUPS = 10


@dataclass(frozen=True)
class Gain:
    """Holds the result of testing one model against training alone. A positive figure favours the model."""

    over_alone: Figure
    verdict: str
    # The rivals over which the test rules out a relevant gain.
    no_better_than: Collection[str] = ()
    # Only some scorers provide the following.
    over_trivial: Figure | None = None
    by_metric: Figures = field(default_factory=dict)
    majority_accuracy: float | None = None
    examples_needed: int | None = None


# The gain of the federated model, and that of the tuned one if there is one.
type Gains = Mapping[str, Gain]


def direction(gain: Figure, scale: float = 0) -> int:
    """Return 1 for a clear gain and -1 for a clear loss, unless it is a negligible share of `scale`."""
    if None in gain.values() or abs(gain["value"]) <= NEGLIGIBLE * scale:
        return 0
    return 1 if gain["low"] > 0 else -1 if gain["high"] < 0 else 0


def site_verdict(gains: Gains) -> str:
    """Let a site gain if one of the models does, because it can choose between them."""
    if any(gain.verdict == GAINS for gain in gains.values()):
        return GAINS
    return gains[FEDERATED].verdict if gains else CANNOT_TELL


def is_ruled_out(gains: Gains, rival: str) -> bool:
    return all(rival in gain.no_better_than for gain in gains.values())


def holds_among(gain: Gain, sites: int) -> bool:
    """Apply Bonferroni's correction, because one of many sites would otherwise often gain by chance."""
    if gain.verdict != GAINS:
        return False
    value, low = gain.over_alone["value"], gain.over_alone["low"]
    return bool(value > (value - low) * NormalDist().inv_cdf(1 - 0.025 / sites) / Z_95)


def overall_verdict(whole: Gains, sites: Collection[Gains] = ()) -> str:
    """Judge by the gains on all rows together, and by those of each site that has test rows."""
    verdict = site_verdict(whole)
    if verdict == GAINS:
        return PAYS
    if any(holds_among(gain, len(sites)) for gains in sites for gain in gains.values()):
        return PAYS_FOR_SOME
    if verdict == LOSES or is_ruled_out(whole, ALONE) or is_ruled_out(whole, TRIVIAL):
        return DOES_NOT_PAY
    return CANNOT_TELL


def headline(whole: Gains, sites: Mapping[str, Gains], evidence: str) -> str:
    """Say in one sentence whether federation pays."""
    verdict = overall_verdict(whole, sites.values())
    winners = short_list([name for name, gains in sites.items() if site_verdict(gains) == GAINS])
    losers = short_list([name for name, gains in sites.items() if site_verdict(gains) == LOSES])
    if verdict == PAYS:
        condition = "" if whole[FEDERATED].verdict == GAINS else " if each site tunes the model"
        scope = f" overall{condition}, but not for {losers}" if losers else condition
        limit = "" if winners else "; the gain is clear on these rows together, but not at any single site"
        return f"Federation pays{scope}: {evidence}{limit}."
    if verdict == PAYS_FOR_SOME:
        return f"Federation pays for {winners}, but shows no clear gain for the sites together: {evidence}."
    if verdict == DOES_NOT_PAY:
        return f"Federation does not pay here: {evidence}."
    return f"This cannot tell whether federation pays: {evidence}."
