"""Compares the probes that a model knows with those of rows on which it was not trained.

A useful model knows much that is rare at one site: it rewrites dates, and has learned other sites' categories. It knows
those in held-out rows too, so only a clear lead of the trained rows shows memorisation.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from statistics import median

from .probes import MEMORISED_SHARE, Probe

# A control that has lost this share of the base's loss shows what a model can know without training on it.
EXPECTED_SHARE = 0.5
# A single probe is clearly ahead if it has gained this many times the nats of the best such control.
CLEAR_LEAD = 1.5
# All known probes are ahead if trained rows have so many more of them that chance explains it this rarely.
SIGNIFICANCE = 0.01


def unexplained(losses: Mapping[Probe, float], controls: Mapping[Probe, float]) -> dict[Probe, float]:
    """Return the losses of the probes that are within their limit, and clearly ahead of the controls."""
    known = {probe: loss for probe, loss in losses.items() if loss <= probe.limit}
    gains = {one: one.gain(loss) for one, loss in controls.items()}
    expected = {one: gain for one, gain in gains.items() if gain >= EXPECTED_SHARE * (one.base_loss or 0.0)}
    if controls and not expected:
        return known
    if excess_probability(known_count(losses), known_count(controls)) <= SIGNIFICANCE:
        return known

    def is_ahead(probe: Probe, loss: float) -> bool:
        rivals = (gain for control, gain in expected.items() if is_comparable(control, probe))
        return probe.gain(loss) > CLEAR_LEAD * max(rivals, default=0.0)

    return {probe: loss for probe, loss in outliers(losses).items() if is_ahead(probe, loss)}


def outliers(losses: Mapping[Probe, float]) -> dict[Probe, float]:
    """Return the known probes that also stand out from the unknown ones of their kind.

    A site may have few controls or none, and the best of many probes beats those by chance. If a model nearly knows
    most probes, a few pass their limit by chance too. So the limit shrinks with the loss of a typical unknown probe.
    """
    shares: dict[bool, list[float]] = {False: [], True: []}
    for probe, loss in losses.items():
        if probe.base_loss and loss > probe.limit:
            shares[probe.is_identifier].append(loss / probe.base_loss)
    typical = {kind: median(own or [1.0]) for kind, own in shares.items()}
    return {
        probe: loss
        for probe, loss in losses.items()
        if loss <= min(probe.limit, MEMORISED_SHARE * typical[probe.is_identifier] * (probe.base_loss or 0.0))
    }


def is_comparable(control: Probe, probe: Probe) -> bool:
    # The model may have such a label from this site, so it can only vouch for other labels.
    if control.is_in_trained_rows:
        return probe.is_label and control.rare_terms.isdisjoint(probe.rare_terms)
    return control.is_identifier == probe.is_identifier


def known_count(losses: Mapping[Probe, float]) -> tuple[int, int]:
    """Count the known probes and all probes. Those with the same rare terms are not independent, and count once."""
    known = {probe.rare_terms for probe, loss in losses.items() if loss <= probe.limit}
    return len(known), len({probe.rare_terms for probe in losses})


def excess_probability(trained: tuple[int, int], controls: tuple[int, int]) -> float:
    """Return the one-sided p-value of Fisher's exact test. Each pair counts the known probes and all probes."""
    known, total = trained[0] + controls[0], trained[1] + controls[1]
    ways = (math.comb(known, few) * math.comb(total - known, controls[1] - few) for few in range(controls[0] + 1))
    return sum(ways) / math.comb(total, controls[1])
