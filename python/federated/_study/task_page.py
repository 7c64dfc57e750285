"""Writes the page of a declared task for a reader who decides whether to join. It has no row or value of the data."""

from __future__ import annotations

from collections.abc import Iterator

from .._evaluate.audit import forgetting_note
from .._notes import WARNING
from .._results.scoring.measures import LABELS
from .._tables import Table
from .._text import short_list
from .figures import FEDERATED
from .plots import BLUE, Plot, interval_chart
from .report import TEMPLATES
from .task_report import (
    Comparison,
    caveats,
    fairness_line,
    headline,
    model_named,
    model_table,
    pooled_line,
    review_line,
    scored_sites,
    site_table,
    with_interval,
)

MEANINGS = {
    "exact_match": "Exact match is the share of answers in which every field is right.",
    "accuracy": "Accuracy is the share of answers that have the right label.",
    "rouge_l": "ROUGE-L measures the words that an answer shares with the expected one, not whether it is true.",
}
FIELD_SCORES = (
    "Field precision is the share of the model's values that are right, and field recall is the share of the expected"
    " values that it gives."
)
PROTECTIONS = {
    "redaction": "Redaction: each site kept identifiers and rare values out of its training.",
    "masking": "Masking: each site replaced identifiers, such as e-mail addresses, before training.",
    "record_privacy": "Differential privacy for each record: the sites added noise to their training.",
    "site_privacy": "Differential privacy for each site: noise was added to the sum of the updates.",
    "secure_aggregation": "Secure aggregation: the coordinator saw only the sum of the sites' updates.",
}
NO_PROTECTION = "None. The sites sent model updates instead of rows, but a model can memorise what it is trained on."
NO_GUARANTEE = (
    f"{WARNING}all sites ran on one machine (simulated: no privacy guarantee). Keep the model as confidential as the"
    " data."
)


def gain_chart(comparison: Comparison) -> Plot:
    score, sites = comparison["main_score"], scored_sites(comparison)
    gains = [site["scores"]["gain"][score] for site in sites]
    in_points = [{key: None if part is None else 100 * part for key, part in gain.items()} for gain in gains]
    axis = f"Gain in {LABELS[score]} over training alone, in points. Right of 0, joining is better."
    return interval_chart([site["site"] for site in sites], [(BLUE, "", in_points)], axis)


def model_lines(comparison: Comparison) -> Iterator[str]:
    yield from pooled_line(comparison)
    yield (
        f"Here every model answers the same {comparison['test_examples']:,} test rows, from all sites. So the table"
        " also shows how a site's own model does on the other sites' rows."
    )
    if comparison["main_score"] == "exact_match":
        yield FIELD_SCORES


def review_table(comparison: Comparison) -> Table:
    thresholds = (model_named(comparison, FEDERATED) or {}).get("thresholds", [])
    return Table(
        {
            "probability of at least": f"{one['threshold']:.2f}",
            "share of answers accepted": with_interval(one["reached"]),
            "share of those that is right": with_interval(one["right"]),
        }
        for one in thresholds
        if one["rows"]
    )


def protection_lines(comparison: Comparison) -> Iterator[str]:
    session = comparison["session"]
    yield from [PROTECTIONS[name] for name in session["protections"]] or [NO_PROTECTION]
    if session["epsilon"]:
        yield f"The budget was epsilon {session['epsilon']:g}."
    if set(session["protections"]) - {"secure_aggregation"}:
        yield "The baselines trained without protection, so the gains already include its price."
    if memorisation := comparison.get("chat", {}).get("memorisation"):
        if memorisation["alarm"]:
            yield f"{WARNING}a test found that the federated model has memorised some of its training data."
        elif memorisation["recital"] == "none detected":
            yield "A test found no memorised rare strings. That does not prove that the model is private."
        else:
            yield "The training rows had no rare strings with which to test whether the model recites them."
    yield NO_GUARANTEE


def method_lines(comparison: Comparison) -> Iterator[str]:
    session, columns = comparison["session"], comparison["session"]["columns"]
    yield f"The task's input columns: {short_list(columns['inputs'])}. Its answer column: {columns['target']}."
    yield (
        f"The base model is {session['base']}, fine-tuned for {session['rounds']:,} rounds. A fifth of each site's rows"
        " were set aside before any training. Each model then wrote its own answers to them."
    )
    yield fairness_line(comparison)
    yield "No settings were tuned for the baselines, so a site alone may do better with settings of its own."
    yield "Each model was trained once. The intervals cover the choice of test rows, not the variation between runs."
    yield "This page names the sites, but has no row or value of their data."


def page_warnings(comparison: Comparison) -> Iterator[str]:
    yield from caveats(comparison)
    if "federation" in comparison and not comparison["is_complete"]:
        yield "The simulation has not finished, so the pooled model is missing."
    if (chat := comparison.get("chat")) and forgetting_note(chat["forgetting"]).startswith(WARNING):
        yield "The federated model has lost much of the base model's general ability, so use it only for this task."
    # A warning may quote the data.
    if count := len(comparison["warnings"]):
        yield f"Warnings about the data, which may affect these figures: {count:,}. They are in comparison.json."


def page(comparison: Comparison) -> str:
    has_sites = bool(scored_sites(comparison))
    return TEMPLATES.get_template("task.html").render(
        verdict=headline(comparison),
        warnings=page_warnings(comparison),
        score_meaning=MEANINGS[comparison["main_score"]],
        site_table=site_table(comparison) if has_sites else None,
        gain_chart=gain_chart(comparison) if has_sites else None,
        review_line=review_line(comparison),
        review_table=review_table(comparison),
        model_lines=model_lines(comparison),
        model_table=model_table(comparison, has_details=True),
        protection_lines=protection_lines(comparison),
        method_lines=method_lines(comparison),
    )
