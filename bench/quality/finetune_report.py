"""Writes the tables and the chart of the benchmark finetune from the arms that are stored."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from federated._study.plots import BLUE, ORANGE, label, svg
from scipy.stats import binomtest

from lib.report import table
from quality.finetune_plan import ALL, CHOSEN, EPSILON, ORDER, SITES, Arm, Sizes

Results = Mapping[Arm, dict[str, Any]]
WAYS = {
    "base": "base",
    "alone": "{} alone",
    "federated": "federated",
    "tuned": "federated, then tuned at {}",
    "redacted": "federated, with redaction",
    "private": f"federated, with epsilon {EPSILON}",
    "pooled": "pooled",
}
EXACT, ACCURACY, LOSS = "exact answers, %", "token accuracy, %", "loss"
RESAMPLES = 2000


def load(folder: Path) -> Results:
    """Return the stored arms in the order of a table's rows."""
    arms = sorted(ALL, key=lambda arm: list(WAYS).index(arm.way.partition("-")[0]))
    return {arm: json.loads(arm.file(folder).read_text()) for arm in arms if arm.file(folder).exists()}


def title(arm: Arm) -> str:
    way = WAYS[arm.way.partition("-")[0]].format(arm.site)
    return way if arm in ORDER else f"{way} ({arm.settings})"


def terms(result: Mapping[str, Any], metric: str, site: str = "") -> Any:
    """Return a metric's numerator and denominator for each test row, of all sites or of one."""
    loss, right, tokens = np.array(
        [row for name, own in result["scores"].items() if site in ("", name) for row in own]
    ).T
    pairs = {EXACT: (100.0 * (right == tokens), tokens**0), ACCURACY: (100 * right, tokens), LOSS: (loss, tokens)}
    return np.array(pairs[metric])


def bootstrap(numerators: Any, denominators: Any) -> tuple[float, float, float]:
    rows = np.random.default_rng(0).integers(len(numerators), size=(RESAMPLES, len(numerators)))
    low, high = np.percentile(numerators[rows].sum(1) / denominators[rows].sum(1), [2.5, 97.5])
    return numerators.sum() / denominators.sum(), low, high


def percentage(hits: Any) -> tuple[float, float, float]:
    """Return a share with its Wilson interval. The bootstrap would give a share of 0 no width."""
    test = binomtest(int(np.count_nonzero(hits)), len(hits))
    low, high = test.proportion_ci(method="wilson")
    return 100 * test.statistic, 100 * low, 100 * high


def estimate(result: Mapping[str, Any], metric: str, site: str = "") -> tuple[float, float, float]:
    """Return a figure with its 95% interval."""
    numerators, denominators = terms(result, metric, site)
    return percentage(numerators) if metric == EXACT else bootstrap(numerators, denominators)


def cell(figures: tuple[float, float, float], digits: int = 1) -> str:
    return "{:.{d}f} ({:.{d}f} to {:.{d}f})".format(*figures, d=digits)


def by_site(results: Results, task: str, metric: str) -> Iterator[str]:
    rows = [
        [title(arm), *(cell(estimate(one, metric, site), 3 if metric == LOSS else 1) for site in ("", *SITES[task]))]
        for arm, one in results.items()
        if arm.task == task
    ]
    if rows:
        yield table([f"{task}: {metric}", "all sites' test rows", *(f"mix of {site}" for site in SITES[task])], rows)


def aims(results: Results) -> Iterator[list[str]]:
    """Compare the arms of triage on the same test rows."""
    exact = {arm: terms(one, EXACT)[0] for arm, one in results.items() if arm.task == "triage"}
    base, plain = exact.get(Arm("triage", "base")), exact.get(Arm("triage", "federated", CHOSEN))
    for arm, own in exact.items():
        peers = {other.way: rows for other, rows in exact.items() if other.settings == arm.settings}
        alone = [rows for way, rows in peers.items() if way.startswith("alone")]
        ones, control, pooled = np.ones(len(own)), peers.get("federated"), peers.get("pooled")
        if arm.way == "federated" and pooled is not None:
            yield [f"{title(arm)}: points below pooled", cell(bootstrap(pooled - own, ones)), "at most 3"]
        if arm.way == "federated" and len(alone) == len(SITES["triage"]):
            gain = bootstrap(own - max(alone, key=np.sum), ones)
            yield [f"{title(arm)}: points above the best site alone", cell(gain), "at least 10"]
        if arm.way == "redacted" and control is not None:
            yield [f"{title(arm)}: points below without", cell(bootstrap(control - own, ones)), "at most 3"]
        if arm.way == "private" and base is not None and plain is not None and plain.sum() > base.sum():
            share = bootstrap(100 * (own - base), plain - base)
            yield [f"{title(arm)}: % of the gain over the base", cell(share), "at least 50"]


def tables(results: Results, sizes: Sizes) -> Iterator[str]:
    yield from by_site(results, "triage", EXACT)
    if rows := list(aims(results)):
        yield table(["triage", "measured", "aim"], rows)
    secrets = {arm: one["secrets"] for arm, one in results.items() if "secrets" in one}
    if rows := [[title(arm), one["greedy"], one["at all"], f"{one['loss']:.1f}"] for arm, one in secrets.items()]:
        head = ["recited greedily", f"or in {sizes.samples} samples", "median loss of a secret, nats"]
        yield table([f"{sizes.secrets} planted secrets", *head], rows)
    headings = {
        "small": f"{sizes.small_queries} queries, {sizes.small_passes} passes",
        "noise": f"{sizes.noise_queries} queries, scaled noise",
    }
    for task, heading in headings.items():
        own = {arm.settings: one for arm, one in results.items() if arm.task == task}
        rows = [
            [name, one["rounds"], cell(estimate(one, EXACT)), cell(estimate(one, LOSS), 3)] for name, one in own.items()
        ]
        if rows:
            heading = f"{heading}; on {sizes.validation} others of the training file"
            yield table([heading, "rounds", EXACT, LOSS], rows)
    yield from by_site(results, "replies", LOSS)
    yield from by_site(results, "replies", ACCURACY)


def notes(results: Results) -> Iterator[str]:
    if hits := results.get(Arm("triage", "base"), {}).get("classifier"):
        yield f"A linear SVM on the pooled TF-IDF gets {cell(percentage(hits))} percent of triage right."
    for task in ("triage", "replies"):
        arms = Arm(task, "base"), Arm(task, "federated", CHOSEN)
        before, after = (results.get(arm, {}).get("answers", []) for arm in arms)
        for (question, expected, old), (*_, new) in zip(before, after):
            answers = f"before:      {old!r}\nafter:       {new}\nin the data: {expected}"
            yield f"```\nquestion:    {question}\n{answers}\n```"
    costs = [
        [str(arm), *(f"{one.get(key, 0):,.0f}" for key in ("CPU seconds", "scoring seconds", "declined"))]
        for arm, one in results.items()
    ]
    yield table(["arm", "CPU seconds of training", "of scoring", "updates declined"], costs)
    if missing := [arm for arm in ORDER if arm not in results]:
        yield f"Not measured yet: {', '.join(map(str, missing))}."


def chart(results: Results) -> str:
    """Draw the exact answers of triage on all test rows as bars with their intervals."""
    shown = {arm: estimate(one, EXACT) for arm, one in results.items() if arm.task == "triage"}
    heading, left, scale, bottom = "Exact answers on the test set of Banking77", 270, 4, 36 + 24 * len(shown)
    parts = ['<rect width="100%" height="100%" fill="#fff"/>', label(360, 18, heading, attributes='font-weight="bold"')]
    for tick in range(0, 101, 20):
        parts.append(f'<path d="M{left + scale * tick} 30V{bottom}" stroke="#ddd"/>')
        parts.append(label(left + scale * tick, bottom + 14, f"{tick}%"))
    for number, (arm, (value, low, high)) in enumerate(shown.items()):
        y, colour = 45 + 24 * number, BLUE if title(arm).startswith("federated") else ORANGE
        parts.append(f'<rect x="{left}" y="{y - 8}" width="{scale * value:.1f}" height="16" fill="{colour}"/>')
        parts.append(f'<path d="M{left + scale * low:.1f} {y}H{left + scale * high:.1f}" stroke="#222"/>')
        parts += [
            label(left - 8, y + 4, title(arm), "end"),
            label(left + scale * high + 6, y + 4, f"{value:.1f}", "start"),
        ]
    return svg(heading, 720, bottom + 24, parts)


def write_report(folder: Path, base: str, sizes: Sizes) -> str:
    """Write report.md and finetune.svg, and return the report."""
    results = load(folder)
    method = (
        f"{base}, {sizes.queries:,} training and {sizes.tests:,} test queries, {sizes.passes} passes, one seed."
        " The 95% intervals cover the choice of test rows, but not the seed."
    )
    report = "\n\n".join([method, *tables(results, sizes), *notes(results)]) + "\n"
    (folder / "report.md").write_text(report)
    (folder / "finetune.svg").write_text(chart(results) + "\n")
    return report
