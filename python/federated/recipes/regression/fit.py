"""Advances one fit: the step that all sites agree on, and then a site's own sums at the new point."""

from __future__ import annotations

import math

import numpy as np

from ..._read.cells import Array
from ..._util.statistics.distributions import critical_value, log_p_value
from .design import Design
from .families import derivatives, stratum_derivatives
from .newton import ALIASED, LEAP, Newton, independent_terms
from .state import MAX_SUM, FitStatus, Flag, State, pack, preconditioner, unpack


def add_sums(design: Design, state: State, rows: Array, factor: Array, gram_factor: Array) -> None:
    state.point = state.point.astype(np.float32)
    sums = derivatives if design.has_intercept else stratum_derivatives
    for sample in design.samples(rows):
        loss, score, hessian = sums(design.family, sample, state.point)
        state.own_rows += len(sample.y)
        state.own_events += 0 if design.family == "linear" else sample.y.sum()
        state.loss += loss
        with np.errstate(all="ignore"):
            state.score += np.linalg.solve(factor, score)
            state.hessian[0] += pack(hessian, factor)
            state.gram[0] += pack(sums(design.family, sample, 0 * state.point).hessian, gram_factor)
    if not np.abs(np.frombuffer(state.tobytes())).max() < MAX_SUM:
        state.overflow = 1
        state.loss = state.score = state.hessian = state.gram = state.own_events = 0
    state.hessian[1], state.gram[1] = (one[np.tril_indices(len(one))] for one in (factor, gram_factor))


def advance(design: Design, old: State, new: State) -> list[Array]:
    """Write the result so far and the next point. Return the preconditioners of the Hessian and the Gram matrix."""
    new["round"] = round(old["round"]) + 1
    if new["round"] == 1:
        return [np.eye(len(design.terms))] * 2
    newton = None if old.overflow > 1e-6 else Newton(design, old)
    if newton is not None and not newton.is_informative:
        new.status = FitStatus.NO_INFORMATION
    elif newton is None and round(old["round"]) == 1:
        new.status = FitStatus.OVERFLOW
    elif newton is None or (newton.has_overshot and not newton.has_converged):
        copy_result(old, new)
        new.status, new.point, new.fallback = FitStatus.RUNNING, old.fallback, (old.origin + old.fallback) / 2
    else:
        step, leap = newton.damped_step(), LEAP * newton.divergent_step(max_gain=1)
        new.origin, new.origin_loss, new.cohort = newton.point, newton.loss, newton.cohort
        new.point, new.fallback = newton.point + step + leap, newton.point + (step if leap.any() else step / 2)
        write_result(design, newton, new)
        return [preconditioner(newton.hessian), preconditioner(newton.gram)]
    return [unpack(packed, len(design.terms))[1] for packed in (old.hessian, old.gram)]


def copy_result(old: State, new: State) -> None:
    for name in old.dtype.names[1 : old.dtype.names.index("own_rows")]:
        new[name] = old[name]


def write_result(design: Design, newton: Newton, state: State) -> None:
    state.sites, state.rows, state.events = newton.sites, newton.rows, newton.events
    state.left_out = round(newton.sites * newton.state.own_left_out)
    state.most_sites = max(newton.sites, round(newton.state.most_sites))
    estimate = design.uncentered @ (newton.point + newton.damped_step()) + design.offset
    state.estimate = estimate.astype(np.float32)
    state.estimate_rest, state["flags"] = estimate - state.estimate, flags_of(design, newton)
    if not newton.has_converged:
        return
    variances = newton.dispersion * (design.uncentered @ newton.covariance @ design.uncentered.T).diagonal()
    freedom = newton.degrees_of_freedom
    state.status, state.quantile = FitStatus.CONVERGED, critical_value(freedom)
    for term in np.flatnonzero(state["flags"] == Flag.NONE):
        state.error[term] = math.sqrt(variances[term])
        state.log_p[term] = max(-700, log_p_value(abs(estimate[term]) / state.error[term], freedom))


def flags_of(design: Design, newton: Newton) -> Array:
    flags = np.zeros(len(design.terms))
    if not newton.has_converged:
        flags[np.abs(newton.divergent_step(math.inf)) > 0.3] = Flag.GROWING
    # A term is separated if the flat directions, however little it has of them, would dominate its variance.
    flat = design.uncentered @ newton.directions[:, newton.is_flat]
    finite = (design.uncentered @ newton.covariance @ design.uncentered.T).diagonal()
    flags[(flat**2 / np.maximum(newton.information[newton.is_flat], 1e-9)).sum(1) > finite] = Flag.SEPARATED
    for contrast in () if design.ridge else design.reference_indicators():
        if contrast @ newton.gram @ contrast < ALIASED * (contrast**2 @ newton.gram.diagonal()):
            flags[contrast != 0] = Flag.EMPTY_REFERENCE
    if design.ridge:
        flags[~independent_terms(newton.gram, ALIASED)] = Flag.SET_BY_PENALTY
    flags[~newton.is_kept] = Flag.ALIASED
    return flags
