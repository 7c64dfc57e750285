"""Collects each site's verdict on its own test rows, and says whether federation pays for them together."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from .._evaluate.gain import (
    CANNOT_TELL,
    GAINS,
    LOSES,
    NEGLIGIBLE,
    RELEVANT,
    chance_error,
    direction,
    gain_on_test_rows,
    verdict_on_test_rows,
)
from .._evaluate.statistics import Array
from .._evaluate.statistics.intervals import figure
from .._evaluate.statistics.means import effective_groups
from .._tables import Table
from .._text import short_list
from .figures import FEDERATED, Tested, figures_of

TRIVIAL, ALONE, TUNED = "trivial", "alone", "tuned"
PAYS, PAYS_FOR_SOME, DOES_NOT_PAY = "pays", "pays for some sites", "does not pay"
UNPROVEN = "; the test rows are too few to prove that, but the sites' data are alike, so a gain is expected"


class SiteTest(NamedTuple):
    """Holds the results of the trivial baseline and the three models on one site's own test rows."""

    models: Mapping[str, Tested]
    # The number of each row's person, which is the same at all sites.
    groups: Array


def gain_over(rival: Tested, model: Tested, groups: Array) -> dict[str, float | None]:
    """Return how much lower a model's loss is than a rival's, with a 95% interval unless the rows are too few."""
    min_error = 0.0
    if rival.predictions is not None and model.predictions is not None and rival.has_classes:
        min_error = chance_error(
            rival.predictions.predicted, model.predictions.predicted, rival.predictions.actual, groups
        )
    return figure(*gain_on_test_rows(rival.losses, model.losses, model.weights, groups, min_error))


def scale_of(rival: Mapping[str, Any], trivial: Mapping[str, Any]) -> float:
    """Return the loss of which a gain must be a fair share. Beside a rival that hardly errs, any gain would be."""
    return float(max(abs(rival["loss"]["value"] or 0), abs(trivial["loss"]["value"] or 0) / 10))


def judged(test: SiteTest) -> dict[str, Any]:
    """Return the figures and the verdict. A model gains only if it beats both training alone and the baseline."""
    models: dict[str, Any] = {name: figures_of(one, test.groups) for name, one in test.models.items()}
    scale = scale_of(models[ALONE], models[TRIVIAL])
    for name in (FEDERATED, TUNED):
        gain, skill = (gain_over(test.models[rival], test.models[name], test.groups) for rival in (ALONE, TRIVIAL))
        models[name] |= {"gain": gain, "gain_over_trivial": skill, "verdict": verdict_on_test_rows(gain, skill, scale)}
    return {
        "verdict": GAINS if models[TUNED]["verdict"] == GAINS else models[FEDERATED]["verdict"],
        "test_rows": len(test.groups),
        "test_groups": effective_groups(test.groups, np.ones(len(test.groups))),
        "models": models,
    }


def verdicts_of(
    tests: Mapping[str, SiteTest | None], are_alike: bool = False, is_plain_average: bool = False
) -> dict[str, Any]:
    """Return the parts "sites" and "federation" of comparison.json. A site without test rows has None."""
    untested = {"verdict": CANNOT_TELL, "test_rows": 0, "test_groups": 0, "models": {}}
    sites = [{"site": name, **(judged(test) if test else untested)} for name, test in tests.items()]
    parts = [test for test in tests.values() if test]
    models = {name: Tested.joined([part.models[name] for part in parts]) for name in parts[0].models}
    whole = judged(SiteTest(models, np.concatenate([part.groups for part in parts])))
    whole |= {"sites_are_alike": are_alike, "is_plain_average": is_plain_average}
    return {"sites": sites, "federation": {**whole, "verdict": overall_verdict(whole, sites)}}


def is_ruled_out(whole: Mapping[str, Any], key: str) -> bool:
    """Return whether neither the federated nor the tuned model can have a relevant gain of this kind."""
    bounds = (whole["models"][name][key]["high"] for name in (FEDERATED, TUNED))
    limit = RELEVANT * scale_of(whole["models"][ALONE], whole["models"][TRIVIAL])
    return all(high is not None and high <= limit for high in bounds)


def gains_as_alike(whole: Mapping[str, Any]) -> bool:
    """Return whether the sites are alike, and their test rows show a gain, even if they do not prove it.

    Small sites have too few test rows to prove even a large gain. But where all rows follow one relation, a model that
    has learned from more of them is expected to be better. That does not hold for a session that adds noise, or
    that discards or distorts updates.
    """
    if not (whole["sites_are_alike"] and whole["is_plain_average"]):
        return False
    federated, scale = whole["models"][FEDERATED], scale_of(whole["models"][ALONE], whole["models"][TRIVIAL])
    shows_gain = (federated["gain"]["value"] or 0) > NEGLIGIBLE * scale
    return shows_gain and direction(federated["gain_over_trivial"], scale) > 0


def overall_verdict(whole: Mapping[str, Any], sites: Sequence[Mapping[str, Any]]) -> str:
    if whole["verdict"] == GAINS or (gains_as_alike(whole) and not named(sites, LOSES)):
        return PAYS
    if named(sites, GAINS):
        return PAYS_FOR_SOME
    if whole["verdict"] == LOSES or is_ruled_out(whole, "gain") or is_ruled_out(whole, "gain_over_trivial"):
        return DOES_NOT_PAY
    return CANNOT_TELL


def named(sites: Sequence[Mapping[str, Any]], verdict: str) -> str:
    return short_list([site["site"] for site in sites if site["verdict"] == verdict])


def loss_text(model: Mapping[str, Any]) -> str:
    loss = model["loss"]["value"]
    return "diverged" if loss is None else f"{loss:#.3g}"


def site_table(comparison: Mapping[str, Any]) -> Table:
    """Return the verdict and the losses of each site. The last row has the sites' rows together."""
    headings = {TRIVIAL: comparison["trivial"]["model"], ALONE: ALONE, FEDERATED: FEDERATED, TUNED: "federated, tuned"}
    table = Table()
    for site in [*comparison["sites"], {**comparison["federation"], "site": "all sites", "verdict": ""}]:
        row = {"site": site["site"], "verdict": site["verdict"], "test rows": f"{site['test_rows']:,}"}
        for name, model in site["models"].items():
            mark = f" ({model['verdict']})" if model.get("verdict") in (GAINS, LOSES) else ""
            row[headings[name]] = loss_text(model) + mark
        table.append(row)
    return table


def headline(comparison: Mapping[str, Any]) -> str:
    """Say in one sentence whether federation pays."""
    whole, sites = comparison["federation"], comparison["sites"]
    models, losers = whole["models"], named(sites, LOSES)
    if whole["verdict"] == PAYS:
        verdicts = [models[name]["verdict"] for name in (FEDERATED, TUNED)]
        name = TUNED if verdicts[0] != GAINS and verdicts[1] == GAINS and not gains_as_alike(whole) else FEDERATED
        how = "" if name == FEDERATED else " if each site tunes the model"
        scope = f" overall{how}, but not for {losers}" if losers else how
        change = f"from {loss_text(models[ALONE])} alone to {loss_text(models[name])}"
        basis = "" if models[name]["verdict"] == GAINS else UNPROVEN
        return f"Federation pays{scope}: on the sites' own rows, the loss falls {change}{basis}."
    if whole["verdict"] == PAYS_FOR_SOME:
        return f"Federation pays for {named(sites, GAINS)}, but shows no clear gain for the sites together."
    if whole["verdict"] == CANNOT_TELL:
        rows = f"{whole['test_rows']:,} test rows"
        if whole["test_groups"] < 0.8 * whole["test_rows"]:
            rows += f", which count as {whole['test_groups']:,.0f} independent ones,"
        return f"This cannot tell whether federation pays: {rows} show no clear gain, and cannot rule one out."
    if models[FEDERATED]["verdict"] == LOSES:
        return "Federation does not pay here: the sites do better alone, and tuning shows no clear gain either."
    if is_ruled_out(whole, "gain_over_trivial"):
        return f"Federation does not pay here: the model is hardly better than the {comparison['trivial']['model']}."
    return "Federation does not pay here: the sites do about as well alone."


def advice_to_losers(comparison: Mapping[str, Any]) -> Iterator[str]:
    """Say how the sites for which the federated model is worse than their own should use it."""
    tuning: list[str] = []
    declining: list[str] = []
    for site in comparison["sites"]:
        if (models := site["models"]) and models[FEDERATED]["verdict"] == LOSES:
            # An interval can be too wide to show that the tuned model is no remedy.
            tuned, untuned = (models[name]["gain"]["value"] for name in (TUNED, FEDERATED))
            helps = models[TUNED]["verdict"] != LOSES and tuned is not None and tuned > untuned / 2
            (tuning if helps else declining).append(site["site"])
    if tuning:
        yield f"At {short_list(tuning)}, use the federated model only after tuning it there: fed join --use tuned"
    if declining:
        yield f"At {short_list(declining)}, tuning does not make up for the loss, so keep training alone."
