"""Lays out the plots of a simulation's report, in colours of Okabe and Ito's palette."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from .._util.statistics import Array
from .._util.statistics.intervals import Figure
from .comparison import Evaluation
from .losses import Tested
from .verdict import FEDERATED, TUNED

BLUE, ORANGE = "#0072b2", "#d55e00"
THICK = {"stroke-width": "1.8"}
MAX_POINTS = 1000
# A point of the calibration plot has at least this many rows.
BIN_ROWS = 20
SERIES = {FEDERATED: (BLUE, "federated"), TUNED: (ORANGE, "federated, tuned")}


class Shape(NamedTuple):
    """An element of an SVG image."""

    tag: str
    attributes: Mapping[str, object]
    text: str = ""


class Plot(NamedTuple):
    title: str
    width: int
    height: int
    shapes: Sequence[Shape]


def label(x: float, y: float, text: str, anchor: str = "middle", style: Mapping[str, str] | None = None) -> Shape:
    return Shape("text", {"x": f"{x:.1f}", "y": f"{y:.1f}", "text-anchor": anchor, **(style or {})}, text)


def line(path: str, colour: str, style: Mapping[str, str] | None = None) -> Shape:
    return Shape("path", {"d": path, "fill": "none", "stroke": colour, **(style or {})})


def dot(x: float, y: float, radius: float, colour: str, opacity: float | None = None) -> Shape:
    return Shape("circle", {"cx": f"{x:.1f}", "cy": f"{y:.1f}", "r": radius, "fill": colour, "opacity": opacity})


def ticks_of(low: float, high: float) -> list[float]:
    """Return about five round numbers that enclose a range."""
    rough = (high - low) / 5 or 1
    unit = 10.0 ** math.floor(math.log10(rough))
    step = next(unit * factor for factor in (1, 2, 5, 10) if unit * factor >= rough)
    first = math.floor(low / step)
    return [step * number for number in range(first, max(first + 1, math.ceil(high / step)) + 1)]


def square_plot(
    title: str, axes: tuple[str, str], points: Array, is_line: bool = False, has_dots: bool = True
) -> Plot | None:
    """Draw pairs of numbers with the same scale on both axes, and the diagonal."""
    points = points[np.isfinite(points).all(1)]
    if not len(points):
        return None
    points = points[np.unique(np.linspace(0, len(points) - 1, MAX_POINTS).astype(int))]
    ticks = ticks_of(points.min(), points.max())
    parts = [label(167, 15, title, style={"font-weight": "bold"}), label(167, 294, axes[0])]
    parts.append(label(-143, 11, axes[1], style={"transform": "rotate(-90)"}))
    for tick, at in zip(ticks, np.linspace(0, 230, len(ticks)), strict=True):
        parts.append(line(f"M{52 + at:.1f} 28v230M52 {258 - at:.1f}h230", "#ddd"))
        parts += [label(52 + at, 274, f"{tick:g}"), label(48, 262 - at, f"{tick:g}", "end")]
    parts.append(line("M52 258L282 28", "#888", {"stroke-dasharray": "2 3"}))
    places = (points - ticks[0]) / (ticks[-1] - ticks[0]) * [230, -230] + [52, 258]
    if is_line:
        parts.append(line("M" + " ".join(f"{x:.1f} {y:.1f}" for x, y in places), BLUE, THICK))
    if has_dots:
        parts += [dot(x, y, 2.5, BLUE, opacity=0.6) for x, y in places]
    return Plot(title, 300, 300, parts)


def roc_points(scores: Array, is_positive: Array) -> Array:
    places = np.unique(-scores, return_inverse=True)[1]
    rates = [np.bincount(places, side).cumsum() / side.sum() for side in (~is_positive, is_positive)]
    return np.vstack([[0, 0], np.stack(rates, 1)])


def calibration_points(probabilities: Array, happened: Array) -> Array:
    bins = np.array_split(np.argsort(probabilities), min(10, max(1, len(happened) // BIN_ROWS)))
    return np.array([[probabilities[rows].mean(), happened[rows].mean()] for rows in bins])


def model_plots(federated: Tested, trivial: Tested, trivial_name: str) -> Iterator[Plot | None]:
    """Yield the plots of the federated model that suit its kind of outcome, and None for one without points."""
    found = federated.predictions
    if found is not None and found.predicted.ndim == 1:
        # The recipe has moved both to another origin, so only their deviations have a meaning.
        points = np.stack([found.predicted, found.actual], 1) - found.actual.mean()
        yield square_plot("Deviation from the mean outcome", ("Predicted", "Actual"), points)
        return
    if found is not None and federated.has_classes:
        is_binary = found.predicted.shape[1] == 2
        positive = 1 if found.positive is None else found.positive
        chosen = np.full(len(found.actual), positive) if is_binary else found.predicted.argmax(1)
        scores, happened = found.predicted[np.arange(len(chosen)), chosen], found.actual == chosen
        axes = "Predicted probability" if is_binary else "Probability of the predicted class", "Observed share"
        yield square_plot("Calibration", axes, calibration_points(scores, happened), is_line=True)
        if is_binary and 0 < happened.sum() < len(happened):
            axes = "False positive rate", "True positive rate"
            yield square_plot("ROC curve", axes, roc_points(scores, happened), is_line=True, has_dots=False)
            return
    points = np.stack([trivial.losses, federated.losses], 1)
    yield square_plot("Loss of each test row", (trivial_name.capitalize(), "Federated model"), points)


def gain_chart(evaluation: Evaluation, axis: str, unit: float = 1) -> Plot:
    """Draw each site's gain over training alone with its interval. The axis counts in multiples of `unit`."""
    sites = [name for name, _ in evaluation.tested]
    series: dict[str, list[Figure]] = {}
    for _, result in evaluation.tested:
        for role, gain in result.gains.items():
            scaled = {key: None if part is None else part / unit for key, part in gain.over_alone.items()}
            series.setdefault(role, []).append(scaled)
    ends = [0, *(end or 0 for gains in series.values() for gain in gains for end in gain.values())]
    ticks, bottom = ticks_of(min(ends), max(ends)), 32 + 26 * len(sites)

    def place(value: float) -> float:
        return 150 + 460 * (value - ticks[0]) / (ticks[-1] - ticks[0])

    parts = [label(380, bottom + 34, axis)]
    for tick in ticks:
        parts.append(line(f"M{place(tick):.1f} 28V{bottom}", "#ddd" if tick else "#222"))
        parts.append(label(place(tick), bottom + 14, f"{tick:g}"))
    for row, site in enumerate(sites):
        parts.append(label(140, 49 + 26 * row, site if len(site) <= 22 else "…" + site[-21:], "end"))
    for number, (role, gains) in enumerate(series.items()):
        colour, title = SERIES[role]
        if len(series) > 1:
            parts.append(label(290 + 90 * number, 16, f"● {title}", "start", {"fill": colour}))
        for row, interval in enumerate(gains):
            y = 45 + 26 * row + 8 * number - 4 * (len(series) - 1)
            if None not in interval.values():
                parts.append(line(f"M{place(interval['low']):.1f} {y}H{place(interval['high']):.1f}", colour, THICK))
            if interval["value"] is not None:
                parts.append(dot(place(interval["value"]), y, 3.5, colour))
    return Plot("Gain by site, with 95% intervals", 640, bottom + 44, parts)
