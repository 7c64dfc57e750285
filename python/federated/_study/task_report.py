"""Words the comparison of a declared task's answers, for the terminal and for the page. It quotes none of the data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from .._evaluate.gain import CANNOT_TELL, GAINS, LOSES
from .._results.scoring.measures import LABELS, Figure
from .._results.scoring.next_step import ENOUGH_EXAMPLES
from .._tables import Table, table_rows
from .._text import first_sentence, short_list
from .figures import FEDERATED, POOLED
from .partition import TEST_SHARE
from .task_verdict import has_skill
from .verdict import DOES_NOT_PAY, PAYS, PAYS_FOR_SOME, named

Comparison = Mapping[str, Any]
# Answers can go without review if this share of them is right, among at least so many.
ACCEPTABLE, MIN_ACCEPTED = 0.95, 10
SHOWN_SCORES = {"exact_match": ("field_precision", "field_recall"), "rouge_l": ("chrf",), "accuracy": ()}


def percent(found: Figure) -> str:
    return f"{found['value']:.1%}"


def with_interval(found: Figure, sign: str = "", unit: str = "%") -> str:
    value, low, high = (None if part is None else f"{100 * part:{sign}.1f}" for part in found.values())
    return f"{value}{unit} ({'too few rows' if low is None else f'{low} to {high}'})"


def points(gain: Figure) -> str:
    return with_interval(gain, "+", " points")


def model_named(comparison: Comparison, name: str) -> Mapping[str, Any] | None:
    return next((row for row in comparison["models"] if row["model"] == name), None)


def model_line(name: str, score: str, figures: Mapping[str, Figure]) -> str:
    return f"{name}: {LABELS[score]} {with_interval(figures[score])} on the test rows of all sites"


def site_line(comparison: Comparison, name: str) -> str:
    score, (site,) = comparison["main_score"], (one for one in comparison["sites"] if one["site"] == name)
    return f"on its own test rows, joining gives {points(site['scores']['gain'][score])}: {site['verdict']}"


def scored_sites(comparison: Comparison) -> list[Mapping[str, Any]]:
    """Return the sites that have a result, and last all of them together."""
    whole = [{**comparison["federation"], "site": "all sites"}] if "federation" in comparison else []
    return [site for site in (*comparison["sites"], *whole) if "scores" in site]


def site_table(comparison: Comparison) -> Table:
    score = comparison["main_score"]
    return Table(
        {
            "site": site["site"],
            "test rows": f"{site['scores']['examples']:,}",
            "alone": percent(site["scores"]["alone"][score]),
            "federated": percent(site["scores"]["federated"][score]),
            "gain in points": with_interval(site["scores"]["gain"][score], "+", ""),
            "verdict": site["verdict"],
        }
        for site in scored_sites(comparison)
    )


def model_table(comparison: Comparison, has_details: bool = False) -> Table:
    score, table = comparison["main_score"], Table()
    for row in (row for row in comparison["models"] if "scores" in row):
        scores, gain = row["scores"], row.get("gain_of_federated")
        cells = {"model": row["model"], LABELS[score]: with_interval(scores[score])}
        cells["lead of federated"] = with_interval(gain[score], "+", "") if gain else ""
        details = SHOWN_SCORES[score] if has_details else ()
        table.append(cells | {LABELS[key]: percent(scores[key]) for key in details if key in scores})
    return table


def headline(comparison: Comparison) -> str:
    """Say in one sentence whether federation pays."""
    if "federation" not in comparison:
        return "There is no verdict yet: the simulation has not finished."
    score, whole, sites = comparison["main_score"], comparison["federation"], comparison["sites"]
    found = whole["scores"]
    change = (
        f"on the sites' own rows, {LABELS[score]} is {percent(found['alone'][score])} alone and"
        f" {percent(found['federated'][score])} federated"
    )
    if whole["verdict"] == PAYS:
        losers = named(sites, LOSES)
        return f"Federation pays{f' overall, but not for {losers}' if losers else ''}: {change}."
    if whole["verdict"] == PAYS_FOR_SOME:
        return f"Federation pays for {named(sites, GAINS)}, but shows no clear gain for the sites together: {change}."
    if whole["verdict"] == DOES_NOT_PAY:
        return f"Federation does not pay here: {change}."
    return f"This cannot tell whether federation pays: {change}."


def caveats(comparison: Comparison) -> Iterator[str]:
    """Say why a verdict is missing or weak."""
    score, sites = comparison["main_score"], scored_sites(comparison)
    few = [site["site"] for site in sites if site["scores"]["are_too_few"]]
    if "federation" in comparison and not has_skill(whole := comparison["federation"]["scores"], score):
        if "majority_accuracy" in whole:
            majority = whole["majority_accuracy"]
            yield f"The federated model is no better than always giving the commonest label, which has {majority:.1%}."
        else:
            yield "The federated model gets almost no answer right. It may need more training or a larger base model."
    elif comparison.get("federation", {}).get("verdict") == CANNOT_TELL and "all sites" not in few:
        yield "The test rows are too few to show a gain of this size, or to rule one out. Run again with more rows."
    if few:
        place = "" if "all sites" in few else f" at {short_list(few)}"
        yield (
            f"The test rows are too few for a reliable figure{place}: that takes {ENOUGH_EXAMPLES} independent ones."
            f" A fifth are tested, so each site needs at least {ENOUGH_EXAMPLES / TEST_SHARE:.0f} independent rows."
            " Rows with the same input, or of the same person, count as one."
        )
    if untested := [site["site"] for site in comparison["sites"] if "scores" not in site]:
        yield f"There are no usable test rows at {short_list(untested)}."


def pooled_line(comparison: Comparison) -> Iterator[str]:
    if pooled := model_named(comparison, POOLED):
        gain = pooled["gain_of_federated"][comparison["main_score"]]
        relation = "not clearly different from"
        if gain["low"] is not None and (gain["low"] > 0 or gain["high"] < 0):
            relation = "clearly better than" if gain["low"] > 0 else "clearly worse than"
        yield f"The federated model is {relation} a model of all data pooled."


def fairness_line(comparison: Comparison) -> str:
    if not comparison["session"]["is_matched"]:
        return (
            "The baselines trained for as many rounds as the federation, but not on as many examples, because its"
            " rounds sampled sites or rows."
        )
    return (
        "The comparison is fair: each site alone takes as many training steps as it does within the federation, and"
        f" the pooled model sees as many examples as the federation ({comparison['session']['examples_seen']:,}, with"
        " repetitions)."
    )


def review_line(comparison: Comparison) -> str:
    """Say how many answers need no review, at the lowest threshold above which nearly all were right."""
    thresholds = (model_named(comparison, FEDERATED) or {}).get("thresholds")
    if not thresholds:
        return "Free text is not simply right or wrong, so every answer needs review."
    for one in thresholds:
        if one["rows"] >= MIN_ACCEPTED and one["right"]["value"] >= ACCEPTABLE:
            return (
                f"{with_interval(one['reached'])} of the answers can be accepted without review: they have a"
                f" probability of at least {one['threshold']:g}, and {with_interval(one['right'])} of them were right."
            )
    return f"Every answer needs review: at no threshold were {ACCEPTABLE:.0%} of at least {MIN_ACCEPTED} answers right."


def summary_lines(comparison: Comparison) -> Iterator[str]:
    """Yield the terminal's account of a finished comparison."""
    label = LABELS[comparison["main_score"]]
    yield from ("", f"How good is each model? On the {comparison['test_examples']:,} test rows of all sites:")
    yield from table_rows(model_table(comparison), "  ")
    yield from (*pooled_line(comparison), fairness_line(comparison), review_line(comparison))
    yield from ("", f"Does each site gain? The {label} on its own test rows, with 95% intervals:")
    yield from table_rows(site_table(comparison), "  ")
    yield from (headline(comparison), *caveats(comparison))
    yield from map(first_sentence, comparison["warnings"])
