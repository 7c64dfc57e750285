"""Presents a fit. sql/install/regression/results.sql gives the dashboard and the report the same figures and words."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from ..._data.cells import Array
from .design import Design
from .state import FitStatus, Flag, read_state

# The mark of each flag in the table, and its explanation.
FLAGS = {
    Flag.ALIASED: ("aliased", "the term is constant or a combination of earlier ones, so the fit leaves it out"),
    Flag.SEPARATED: ("separation", "some rows are predicted perfectly, so the term has no finite estimate"),
    Flag.EMPTY_REFERENCE: ("empty reference", "no row can be compared with the reference class, so choose another"),
    Flag.GROWING: ("still growing", "the estimate grows with every step, which suggests separation"),
    Flag.SET_BY_PENALTY: ("aliased, penalized", "only the penalty divides the effect among this term and earlier ones"),
}


def summary_of(design: Design, tensor: Array) -> dict[str, Any]:
    state = read_state(tensor, len(design.terms))
    rows, events, sites, left_out = (round(float(state[name])) for name in ("rows", "events", "sites", "left_out"))
    has_converged, has_events = round(state.status) == FitStatus.CONVERGED, design.family != "linear"
    has_groups, is_poisson = design.given.get("group"), design.family == "poisson"
    notes = {
        "The fit has NOT converged, so its estimates are provisional. Start a session with more rounds, or use a ridge"
        " penalty.": not has_converged,
        f"Incomplete or invalid rows that were left out: {left_out:,}. Each site sees its causes.": left_out,
        "Some sites dropped out, and the fit has none of their rows.": sites < round(state.most_sites),
        f"The ridge penalty of {design.ridge:g} shrinks the estimates, so there are no p values, and the intervals"
        " are approximate.": design.ridge,
        "The intervals and p values assume no overdispersion. If the counts vary more, they are too small.": is_poisson,
        "The standard errors treat the rows of a group as independent, and can be too small.": has_groups,
        **{f"{mark}: {text}.": flag in state["flags"].round() for flag, (mark, text) in FLAGS.items()},
    }
    return {
        "title": design.title,
        "summary": f"{rows:,} rows{f' with {events:,} events' * has_events} at {sites:,} site{'s' * (sites != 1)}",
        "converged": has_converged,
        "rows": rows,
        "events": events if has_events else None,
        "sites": sites,
        "left_out": left_out,
        "coefficients": list(coefficients_of(design, tensor)),
        "notes": [note for note, applies in notes.items() if applies],
    }


def coefficients_of(design: Design, tensor: Array) -> Iterator[dict[str, Any]]:
    """Yield a row for each term. The interval is that of the ratio, or in a linear regression of the estimate."""
    state, has_ratio = read_state(tensor, len(design.terms)), design.family != "linear"

    def effect(value: float) -> float:
        return math.exp(min(max(value, -700), 700)) if has_ratio else float(value)

    for index, term in enumerate(design.terms):
        flag, error = Flag(round(state["flags"][index])), float(state.error[index] / term.scale)
        estimate = float((state.estimate[index] + state.estimate_rest[index]) / term.scale)
        row: dict[str, Any] = dict.fromkeys(("term", "estimate", "std_error", "ratio", "low", "high", "p_value"))
        if not Flag.NONE < flag <= Flag.EMPTY_REFERENCE:
            row |= {"estimate": estimate, "ratio": effect(estimate) if has_ratio else None}
        if not flag and round(state.status) == FitStatus.CONVERGED:
            row |= {"low": effect(estimate - state.quantile * error), "high": effect(estimate + state.quantile * error)}
            row |= {"std_error": error, "p_value": None if design.ridge else min(1.0, math.exp(state.log_p[index]))}
        yield row | {"term": term.name, "note": FLAGS[flag][0] if flag else None}
