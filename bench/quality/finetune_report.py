"""Writes the tables and the chart of the benchmark finetune from the arms that are stored."""

import json
from collections.abc import Iterator, Mapping
from html import escape
from pathlib import Path
from typing import Any

import numpy as np
from federated._evaluate.plots import BLUE, ORANGE
from scipy.stats import binomtest

from lib.published import record
from lib.report import table
from quality.finetune_plan import ALL, CHOSEN, EPSILON, ORDER, RANKED, SITES, Arm, Sizes
from quality.thresholds import Answers, threshold_table

Results = Mapping[Arm, dict[str, Any]]
Table = tuple[list[str], list[list[Any]]]
WAYS = {
    "base": "base",
    "alone": "{} alone",
    "federated": "federated",
    "tuned": "federated, then tuned at each site",
    "redacted": "federated, with redaction",
    "private": f"federated, with epsilon {EPSILON}",
    "pooled": "pooled",
}
SETTINGS_TITLES = {
    "defaults": "fixed settings",
    "promised": "3 epochs a round",
    "fedprox": "FedProx",
    "momentum": "server momentum",
    "fast": "short rounds",
    "auto": "automatic settings",
    "auto-seed-2": "second seed",
    "auto-fedprox": "FedProx with automatic settings",
    "auto-rate": "automatic rate",
    "frozen-a": "frozen A matrices",
}
EXACT, LOSS = "exact answers, %", "loss"
RESAMPLES = 2000


def load(folder: Path) -> Results:
    """Return the stored arms in the order of a table's rows."""
    arms = sorted(ALL, key=lambda arm: list(WAYS).index(arm.way.partition("-")[0]))
    return {arm: json.loads(arm.file(folder).read_text()) for arm in arms if arm.file(folder).exists()}


def title(arm: Arm) -> str:
    way = WAYS[arm.way.partition("-")[0]].format(arm.site)
    return way if arm in ORDER else f"{way} ({SETTINGS_TITLES[arm.settings]})"


def terms(result: Mapping[str, Any], metric: str, site: str = "") -> Any:
    """Return a metric's numerator and denominator for each test row, of all sites or of one."""
    loss, right, tokens = np.array(
        [row for name, own in result["scores"].items() if site in ("", name) for row in own]
    ).T
    pairs = {EXACT: (100.0 * (right == tokens), tokens**0), LOSS: (loss, tokens)}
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


def by_site(results: Results, task: str, metric: str) -> Table:
    """Tabulate a task's arms. The tuned models share a row, because each is tested only on its own site's mix."""
    digits, sites = 3 if metric == LOSS else 1, SITES[task]
    mixes: dict[str, dict[str, str]] = {}
    wholes = {}
    for arm, one in results.items():
        if arm.task == task:
            own = {site: f"{estimate(one, metric, site)[0]:.{digits}f}" for site in one["scores"]}
            mixes.setdefault(title(arm), {}).update(own)
            if len(own) == len(sites):
                wholes[title(arm)] = cell(estimate(one, metric), digits)
    rows = [[name, wholes.get(name, ""), *(own.get(site, "") for site in sites)] for name, own in mixes.items()]
    return [f"{task}: {metric}", "all sites' test rows", *(f"mix of {site}" for site in sites)], rows


def by_settings(results: Results, task: str) -> Table:
    rows = [
        [SETTINGS_TITLES[arm.settings], one["rounds"], cell(estimate(one, EXACT)), f"{estimate(one, LOSS)[0]:.3f}"]
        for arm, one in results.items()
        if arm.task == task and arm.way in ("federated", "private")
    ]
    return ["settings", "rounds", EXACT, LOSS], rows


def drift(results: Results) -> Table:
    """Tabulate how well the sites' updates agreed in the last round of the task small."""
    rows = []
    for arm, one in results.items():
        if arm.task == "small":
            cosines = {site["host_id"]: site["contribution"]["cosine"] for site in one["session"]["participants"]}
            mu = one["session"]["config"].get("proximal_mu", 0)
            rows.append([SETTINGS_TITLES[arm.settings], mu, *(f"{cosines[site]:.2f}" for site in SITES["small"])])
    return ["settings", "proximal_mu", *(f"cosine at {site}" for site in SITES["small"])], rows


def recited(results: Results, sizes: Sizes) -> Table:
    secrets = {arm: one["secrets"] for arm, one in results.items() if "secrets" in one}
    head = ["recited greedily", f"or in {sizes.samples} samples", "median loss of a secret, nats"]
    rows = [[title(arm), one["greedy"], one["at all"], f"{one['loss']:.1f}"] for arm, one in secrets.items()]
    return [f"{sizes.secrets} secrets in triage", *head], rows


def tables(results: Results, sizes: Sizes) -> dict[str, Table]:
    return {
        "triage": by_site(results, "triage", EXACT),
        "triage-secrets": recited(results, sizes),
        "settings": by_settings(results, "small"),
        "drift": drift(results),
        "replies": by_site(results, "replies", LOSS),
    }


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


def label(x: float, y: float, text: str, anchor: str = "middle", attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" {attributes}>{escape(text)}</text>'


def chart(results: Results) -> str:
    """Draw the exact answers of triage on all test rows as bars with their intervals."""
    shown = {arm: estimate(one, EXACT) for arm, one in results.items() if arm.task == "triage"}
    shown = {arm: figures for arm, figures in shown.items() if "tuned" not in arm.way}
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
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 {bottom + 24}" role="img"'
        f' aria-label="{heading}" font-family="sans-serif" font-size="11" fill="#222">{"".join(parts)}</svg>'
    )


def write_report(folder: Path, base: str, sizes: Sizes) -> str:
    """Write report.md and finetune.svg, and return the report."""
    results = load(folder)
    method = (
        f"{base}, {sizes.queries:,} training and {sizes.tests:,} test queries, {sizes.passes} passes, one seed."
        " The 95% intervals cover the choice of test rows, but not the seed."
    )
    shown = [record(folder, name, head, rows) for name, (head, rows) in tables(results, sizes).items() if rows]
    if ranked := results.get(RANKED, {}).get("ranked"):
        answers = Answers(ranked["probabilities"], ranked["exact"], range(len(ranked["exact"])))
        shown.append(threshold_table(folder, {"Banking77": answers}))
    report = "\n\n".join([method, *shown, *notes(results)]) + "\n"
    (folder / "report.md").write_text(report)
    (folder / "finetune.svg").write_text(chart(results) + "\n")
    return report
