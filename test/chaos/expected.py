"""What a round must make of the updates that counted, in plain float64. Private rounds: what they must be without their noise."""

import pathlib
import sys

import numpy

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "secagg"), str(HERE.parent / "algorithms")]
import fsa1  # noqa: E402
from reference import RULES, STEPS  # noqa: E402


def summed(base, updates, weights):
    """One operation after the other, in the order of host_id: the same bytes."""
    total = numpy.zeros(len(base))
    for update, weight in zip(updates, weights):
        total += weight * update
    return (base + total).astype("<f4")


def plain(round_, _config, _memory):
    return summed(round_.base, round_.deltas, [n / sum(round_.samples) for n in round_.samples])


def asynchronous(round_, _config, _memory):
    shares = [n / sum(round_.samples) / (1 + late) ** 0.5 for n, late in zip(round_.samples, round_.staleness)]
    return summed(round_.base, round_.deltas, shares)


def adaptive(round_, config, memory):
    mean = RULES["mean"](numpy.array(round_.deltas), round_.samples, {})
    return STEPS["fed_adam"](round_.base, mean, memory, config).astype("<f4")


def robust(round_, config, _memory):
    return (round_.base + RULES["trimmed_mean"](numpy.array(round_.deltas), round_.samples, config)).astype("<f4")


def masked(round_, config, _memory):
    """The sum of integers, as the protocol makes them."""
    levels, reach = fsa1.levels(config["secagg_max_cohort"]), config["secagg_range"]
    w_cap, total, weights = 1 << 20, 0, 0
    for delta, samples in zip(round_.deltas, round_.samples):
        weight = fsa1.weight(samples, config["secagg_sample_cap"], w_cap)
        total = total + fsa1.signed(fsa1.quantise(delta, reach, levels, weight, w_cap)[0]).astype(numpy.int64)
        weights += weight
    return (round_.base + total.astype(float) * (reach / levels) * w_cap / weights).astype("<f4")


def private(round_, config, _memory):
    clip = config["dp_clip_norm"]
    clipped = [delta * min(1, clip / numpy.linalg.norm(delta)) for delta in round_.deltas]
    return (round_.base + sum(clipped) / config["min_participants"]).astype("<f4")


MODELS = {function.__name__: function for function in (plain, asynchronous, adaptive, robust, masked, private)}
MODELS |= {"intermittent": plain, "hurried": plain}
