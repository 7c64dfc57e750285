"""Presents a fit. sql/install/reports/regression*.sql give dashboard and report the same figures and words."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from ..._read.cells import Array
from .ballot import SMALL_SITE_ROWS, Ballot, read_adjusted
from .design import Design
from .state import ADJUSTED, TENSOR, FitStatus, Flag, State, read_state

# The mark of each flag in the table, and its explanation.
FLAGS = {
    Flag.ALIASED: ("aliased", "the term is constant or a combination of earlier ones, so the fit leaves it out"),
    Flag.SEPARATED: ("separation", "some rows are predicted perfectly, so the term has no finite estimate"),
    Flag.EMPTY_REFERENCE: ("empty reference", "no row can be compared with the reference class, so choose another"),
    Flag.GROWING: ("still growing", "the estimate grows with every step, which suggests separation"),
    Flag.SET_BY_PENALTY: ("aliased, penalized", "only the penalty divides the effect among this term and earlier ones"),
    Flag.BETWEEN_SITES: ("constant within sites", "the term's effect cannot be told from that of the site"),
}
MIN_GROUPS, Z_95 = 30, 1.959964
type Summary = dict[str, Any]


def summary_of(design: Design, tensors: Mapping[str, Array], has_lost_sites: bool = False) -> Summary:
    state = read_state(tensors[TENSOR], len(design.terms))
    rows, events, sites, left_out = (round(float(state[name])) for name in ("rows", "events", "sites", "left_out"))
    has_converged, has_events = round(state.status) == FitStatus.CONVERGED, design.family != "linear"
    summary: Summary = {
        "title": design.title,
        "summary": f"{rows:,} rows{f' with {events:,} events' * has_events} at {sites:,} site{'s' * (sites != 1)}",
        "converged": has_converged,
        "rows": rows,
        "events": events if has_events else None,
        "sites": sites,
        "left_out": left_out,
        "coefficients": list(coefficients_of(design, state)),
    }
    tally, reason = Ballot(), "the workload was created without the adjusted fit"
    if ADJUSTED in tensors:
        adjusted, tally = read_adjusted(tensors, len(design.terms))
        reason = shortfall(tally, sites)
        if has_converged and tally.is_adjusted:
            summary |= adjusted_parts(design, state, adjusted, tally)
    marks = {row["note"] for row in summary["coefficients"] + summary.get("adjusted", [])}
    notes = {
        "The fit has NOT converged, so its estimates are provisional. Start a session with more rounds, or use a ridge"
        " penalty.": not has_converged,
        f"Incomplete or invalid rows that were left out: {left_out:,}. Each site sees its causes.": left_out,
        "Some sites dropped out, and the fit has none of their rows.": has_lost_sites
        or sites < round(state.most_sites),
        f"The ridge penalty of {design.ridge:g} shrinks the estimates, so there are no p values, and the intervals"
        " are approximate.": design.ridge,
        **site_notes(design, summary, tally, reason),
        **residual_notes(design, summary, tally, reason),
        **{f"{mark}: {text}.": mark in marks for mark, text in FLAGS.values()},
    }
    return summary | {"notes": [note for note, applies in notes.items() if applies]}


def shortfall(tally: Ballot, sites: int) -> str:
    """Return the reason for any missing result of the adjusted fit."""
    if objection := tally.objection(sites):
        return objection
    if tally.small_cells:
        return "a site has too few persons with some class and outcome (fed join --min-class-rows)"
    return "the rows do not allow it" if tally.failed else "the session had too few rounds"


def adjusted_parts(design: Design, pooled: State, state: State, tally: Ballot) -> Summary:
    is_aliased = np.isin(state["flags"].round(), [Flag.ALIASED, Flag.SET_BY_PENALTY])
    state["flags"][is_aliased & (state["flags"].round() != pooled["flags"].round())] = Flag.BETWEEN_SITES
    parts: Summary = {"adjusted": list(coefficients_of(design, state))[design.has_intercept :]}
    if tally.has_residuals and state.global_log_p <= 0:
        terms = [
            {"term": term.name, "p_value": math.exp(log_p) if log_p <= 0 else None}
            for term, log_p in zip(design.terms, state.hazards_log_p, strict=True)
        ]
        parts["proportional_hazards"] = {"p_value": math.exp(state.global_log_p), "terms": terms}
    return parts


def differs_much(pooled: Summary, adjusted: Summary) -> bool:
    """Return whether two estimates differ by more than a tenth and by more than a standard error."""
    if pooled["estimate"] is None or adjusted["std_error"] is None:
        return False
    return bool(
        abs(pooled["estimate"] - adjusted["estimate"]) > max(adjusted["std_error"], abs(adjusted["estimate"]) / 10)
    )


def site_notes(design: Design, summary: Summary, tally: Ballot, reason: str) -> dict[str, object]:
    if not design.has_intercept:
        return {}
    if "adjusted" not in summary:
        return {
            f"The estimates are pooled and not adjusted for site, because {reason}. Differences between sites can look"
            " like effects.": True
        }
    pairs = zip(summary["coefficients"][1:], summary["adjusted"], strict=True)
    differing = "; ".join(pooled["term"] for pooled, adjusted in pairs if differs_much(pooled, adjusted))
    idle, small = (round(summary["sites"] * share) for share in (1 - tally.informative, tally.small_sites))
    return {
        f"Warning: the site confounds the pooled estimates of these terms, so quote the adjusted ones:"
        f" {differing}.": differing,
        f"Sites without events, or with only events, add nothing to the adjusted estimates: {idle}.": idle,
        f"Warning: very small sites can bias the adjusted fit. Sites below {SMALL_SITE_ROWS} rows: {small}.": small,
    }


def residual_notes(design: Design, summary: Summary, tally: Ballot, reason: str) -> dict[str, object]:
    has_groups, is_poisson = bool(design.given.get("group") or tally.has_groups), design.family == "poisson"
    has_residuals, groups = "adjusted" in summary and tally.has_residuals, round(summary["sites"] * tally.groups)
    notes: dict[str, object] = {}
    if (has_groups or is_poisson) and has_residuals:
        cause = f"{groups} groups" if has_groups else "overdispersion"
        notes = {
            f"The adjusted fit has sandwich errors, which allow for {cause}."
            " The pooled fit's intervals can be too narrow.": True,
            f"Warning: with only {groups} groups, even sandwich errors are too small.": groups < MIN_GROUPS,
        }
    elif has_groups or is_poisson:
        notes = {
            "The intervals and p values assume no overdispersion."
            " If the counts vary more, they are too small.": is_poisson,
            "The standard errors treat the rows of a group as independent, and can be too small.": has_groups,
            f"Warning: the intervals are probably too narrow. There are no sandwich errors, because {reason}.": True,
        }
    if design.family == "cox":
        reason = "the events do not allow it" if has_residuals else reason
        notes[hazards_note(summary.get("proportional_hazards"), reason)] = True
    return notes


def hazards_note(test: Summary | None, reason: str) -> str:
    if test is None:
        return f"Proportional hazards are assumed but not tested, because {reason}."
    p = "p < 0.001" if test["p_value"] < 0.001 else f"p = {test['p_value']:.3f}"
    terms = "; ".join(one["term"] for one in test["terms"] if (one["p_value"] or 1) < 0.05)
    result = f"The test of proportional hazards finds no violation overall ({p})."
    if test["p_value"] < 0.05:
        result = f"Warning: the test rejects proportional hazards ({p}), so the ratios are averages over time."
    return result + (terms and f" These effects change with time at p < 0.05: {terms}.")


def per_step(design: Design, row: Summary) -> Summary:
    """Rescale a number's row to a power of ten near its deviation, if a step of 1 would be unreadable."""
    term = next(term for term in design.terms if term.name == row["term"])
    spread = float(f"{term.scale * design.target_scale[1]:.9g}")
    if 0.1 <= spread < 100:
        return row
    power = round(math.log10(spread))
    step, scaled = 10.0**power, dict(row)
    scaled |= {key: step * row[key] for key in ("estimate", "std_error", "low", "high") if row[key] is not None}
    for key, side in (("low", -1), ("ratio", 0), ("high", 1)):
        # The ratio for a step of 1 may have overflowed.
        if design.family != "linear" and row[key] is not None:
            scaled[key] = math.exp(np.clip(scaled["estimate"] + side * Z_95 * (scaled["std_error"] or 0), -700, 700))
    name, _, unit = term.name.partition(", per ")
    return scaled | {"term": f"{name}, per {step:,.{max(0, -power)}f} {'days' if unit == 'day' else unit}".rstrip()}


def coefficients_of(design: Design, state: State) -> Iterator[Summary]:
    """Yield a row for each term. The interval is that of the ratio, or in a linear regression of the estimate."""
    has_ratio = design.family != "linear"

    def effect(value: float) -> float:
        return math.exp(min(max(value, -700), 700)) if has_ratio else float(value)

    for index, term in enumerate(design.terms):
        flag, error = Flag(round(state["flags"][index])), float(state.error[index] / term.scale)
        estimate = float((state.estimate[index] + state.estimate_rest[index]) / term.scale)
        row: dict[str, Any] = dict.fromkeys(("term", "estimate", "std_error", "ratio", "low", "high", "p_value"))
        if flag in (Flag.NONE, Flag.GROWING, Flag.SET_BY_PENALTY):
            row |= {"estimate": estimate, "ratio": effect(estimate) if has_ratio else None}
        if not flag and round(state.status) == FitStatus.CONVERGED:
            row |= {"low": effect(estimate - state.quantile * error), "high": effect(estimate + state.quantile * error)}
            row |= {"std_error": error, "p_value": None if design.ridge else min(1.0, math.exp(state.log_p[index]))}
        yield row | {"term": term.name, "note": FLAGS[flag][0] if flag else None}
