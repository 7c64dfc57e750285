"""Server CPU time of the bookkeeping for 10,000 devices, also with credits and central privacy, and for 100,000."""

from typing import Any

from lib.main import Bench
from lib.published import record
from lib.report import Report
from lib.survey import SLOWDOWN, surveying

VARIANTS: dict[str, dict[str, Any]] = {
    "plain": {},
    "credits": {"price": {"per_round": 1}, "budget": 10000},
    "central privacy": {"dp_sigma": 1, "dp_clip_norm": 1, "dp_divisor": 10},
}
LIMITS = {
    "idle poll": 15,
    "update": 300,
    "start, per device": 6,
    "next round, per device": 0.75,
    "document, per device": 0.75,
    SLOWDOWN: 8,
}


def run(bench: Bench, report: Report) -> None:
    small, large = bench.size((10_000, 100_000), (200, 2000))
    columns = {}
    for devices, variant in (*((small, name) for name in VARIANTS), (large, "plain")):
        with surveying(bench.work / "control-plane", devices) as survey:
            columns[f"{devices:,}, {variant}"] = survey.costs(VARIANTS[variant])
    plain, *_, grown = columns.values()
    # The benchmark sleeping-fleet publishes the slowdown, from several runs.
    rows = [[name, *(f"{column[name]:.3g}" for column in columns.values())] for name in plain if name != SLOWDOWN]
    report.note("costs by devices and session\n\n" + record(bench.results, "control-plane", ["", *columns], rows))
    for name, limit in LIMITS.items():
        report.ratio(f"{name}: {limit:g} over the highest", limit / max(one[name] for one in columns.values()), 1)
    growth = max(grown[name] / plain[name] for name in (*LIMITS, "enrollment"))
    report.ratio("costs in the small fleet over those in the large one, at worst", 1 / growth, 0.5)
