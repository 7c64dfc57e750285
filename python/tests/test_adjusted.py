"""Compares the fit that is adjusted for site with statsmodels, and attacks its sums. No server takes part."""

import numpy as np
import pandas as pd
import pytest
import statsmodels.api as sm
import torch
from scipy import stats
from scipy.special import expit
from test_regression import OUTCOMES, assert_pooled, options_of, patients, pooled, read  # noqa: F401 - a fixture

from federated.recipes import Examples, new_training, recipe_of
from federated.recipes.context import rebind
from federated.recipes.regression.ballot import Ballot, read_adjusted
from federated.recipes.regression.residuals import log_chi_square_tail
from federated.recipes.regression.rounds import SiteRound
from federated.recipes.regression.state import ADJUSTED, TENSOR, empty_tensor, read_state, unpack
from federated.recipes.regression.summary import per_step, summary_of
from federated.recipes.table.rows import Rows


def adjusted_recipe(options):
    return recipe_of(new_training("regression", **options) | {"adjusted": True})


def run_rounds(recipe, sites, rounds=14, drop_after=99, is_old=False, **terms):
    """Return the summary, with the model and the contents of each round. The last site has the given terms."""
    model, history, sent = {name: empty_tensor(len(recipe.terms)) for name in (TENSOR, ADJUSTED)}, [], []
    for number in range(1, rounds + 1):
        updates = []
        for site, data in enumerate(sites[: len(sites) - (number > drop_after)]):
            updates.append(update := {name: tensor.copy() for name, tensor in model.items()})
            own = {"min_cell": 1} | (terms if data is sites[-1] else {})
            turn = SiteRound(recipe, data, str(site), number == 1, number == rounds, **own)
            if is_old and data is sites[-1]:
                update[ADJUSTED] = update[TENSOR]
                update = {TENSOR: update[TENSOR]}
            turn.run(update)
        model = {
            k: (old + np.mean([one[k] - old for one in updates], 0, float)).astype("f4") for k, old in model.items()
        }
        history.append(model)
        sent.extend(turn.contents)
        if read_state(model[TENSOR], len(recipe.terms)).status:
            break
    summary = summary_of(recipe, model)
    return summary | {"history": history, "sent": sent, "text": " ".join(summary["notes"])}


@pytest.fixture
def fit(read):  # noqa: F811
    def run(rows, options, **terms):
        recipe = adjusted_recipe(options)
        rebind(recipe, small_cells=(1, 1))
        return run_rounds(recipe, [read(recipe, own) for _, own in rows.groupby(level=0)], **terms)

    return run


def visits():
    rows = patients(400).sort_index(kind="stable")
    return rows.assign(id=1000 * rows.index + np.arange(400) // 3, age=rows.age + 2 * rows.index)


def expected_fit(family, rows, has_groups=False, stages="bc"):
    x = np.column_stack([rows.age, *(rows.stage == one for one in stages), pd.get_dummies(rows.index)]).astype(float)
    model = {
        "linear": sm.OLS(rows.cost.values, x),
        "logistic": sm.Logit(1 * (rows.died == "yes").values, x),
        "poisson": sm.GLM(rows.visits.values, x, sm.families.Poisson(), exposure=rows.days.values),
    }[family]
    errors = {"cov_type": "HC0"} if family == "poisson" else {}
    if has_groups:
        errors = {"cov_type": "cluster", "cov_kwds": {"groups": rows.id.values, "use_correction": False}}
    result = model.fit(**errors)
    return [values[: 1 + len(stages)] for values in (result.params, result.bse, result.pvalues)]


def assert_adjusted(summary, expected):
    assert_pooled({**summary, "coefficients": summary["adjusted"]}, expected)


@pytest.mark.parametrize("group", ["", "id"])
@pytest.mark.parametrize("family", ["linear", "logistic", "poisson"])
def test_both_fits_are_exact(fit, family, group):
    summary = fit(rows := visits(), options_of(family, group=group), rounds=9)
    assert_pooled(summary, pooled(family, rows))
    assert_adjusted(summary, expected := expected_fit(family, rows, group))
    assert [row["p_value"] for row in summary["adjusted"]] == pytest.approx(expected[2], rel=0.02, abs=0)
    assert summary["sent"].count("residual_sums") == bool(group or family == "poisson")


def cox_loss(rows, beta, trend, weights):
    """Return Efron's weighted partial likelihood, in which each effect changes with log time."""
    x = torch.tensor(np.column_stack([rows.age - 60, rows.stage == "b", rows.stage == "c"]))
    total, died = 0, (rows.died == "yes").values
    for site, day in set(zip(rows.index[died], rows.days[died], strict=True)):
        at_risk = (rows.index == site) & (rows.days.values >= day)
        tied, linear = at_risk & died & (rows.days.values == day), x @ (beta + trend * np.log(day))
        risks, shares = weights * linear.exp(), torch.arange(tied.sum()) / tied.sum()
        total += weights[tied].mean() * (risks[at_risk].sum() - shares * risks[tied].sum()).log().sum()
        total -= (weights * linear)[tied].sum()
    return total


def test_cox_has_robust_errors_and_the_score_test_of_a_trend(fit):
    summary, beta = fit(rows := visits(), options_of("cox", group="id")), pooled("cox", rows)[0]
    point = torch.tensor(np.r_[beta, np.zeros(3), np.ones(len(rows))], requires_grad=True)
    (score,) = torch.autograd.grad(cox_loss(rows, point[:3], point[3:6], point[6:]), point, create_graph=True)
    second = np.array([torch.autograd.grad(one, point, retain_graph=True)[0].numpy() for one in score[:6]])
    influence = pd.DataFrame(np.linalg.solve(second[:3, :3], second[:3, 6:]).T).groupby(rows.id.values).sum()
    assert_adjusted(summary, (beta, np.linalg.norm(influence, axis=0)))

    def p_value(*trends):
        own = score.detach().numpy()[kept := [0, 1, 2, *trends]]
        return pytest.approx(stats.chi2.sf(own @ np.linalg.solve(second[np.ix_(kept, kept)], own), len(trends)), 1e-3)

    test = summary["proportional_hazards"]
    assert [one["p_value"] for one in (test, *test["terms"])] == [p_value(3, 4, 5), *map(p_value, (3, 4, 5))]
    assert "the events do not allow it" in fit(rows.assign(days=3), options_of("cox"))["text"]


@pytest.mark.parametrize("freedom", [1, 2, 7, 500])
def test_the_chi_square_tail_matches_scipy(freedom):
    assert log_chi_square_tail(freedom + 30, freedom) == pytest.approx(stats.chi2.logsf(freedom + 30, freedom))


@pytest.mark.parametrize("family", ["logistic", "poisson"])
def test_terms_and_sites_without_information_are_named(fit, family):
    rows = visits().assign(beds=lambda rows: 10.1 * rows.index**2)
    rows.loc[(rows.index == 1) | (rows.stage == "c"), ["died", "visits"]] = "no", 0
    summary = fit(rows, options_of(family, {"beds": {"range": [0, 100]}}))
    assert [row["note"] for row in summary["adjusted"]] == [None, None, "separation", "constant within sites"]
    assert_adjusted(summary, expected_fit(family, rows.drop(1).query("stage != 'c'"), stages="b"))
    assert summary["adjusted"][-1]["estimate"] is None and "adjusted estimates: 1." in summary["text"]


def test_confounding_few_groups_and_small_sites_get_warnings(fit):
    rows = visits().assign(cost=lambda rows: rows.cost + 1e6 * rows.index, id=lambda rows: rows.id // 10)[:-35]
    text = fit(rows, options_of("linear", group="id"))["text"]
    assert "adjusted ones: age" in text and f"only {rows.id.nunique()} groups" in text and "30 rows: 1." in text
    assert not fit(patients(), options_of("linear"))["notes"]


@pytest.mark.parametrize("after", range(1, 7))
def test_both_fits_have_the_same_rows_whenever_a_site_is_lost(fit, after):
    summary = fit(visits(), options_of("poisson"), drop_after=after, rounds=20)
    rows = visits().loc[: summary["sites"] - 1]
    assert_pooled(summary, pooled("poisson", rows))
    assert_adjusted(summary, expected_fit("poisson", rows))


@pytest.mark.parametrize("family", OUTCOMES)
def test_the_rounds_of_the_pooled_fit_still_suffice(fit, family):
    rounds = len(fit(visits(), options := options_of(family, group="id"), is_old=True)["history"])
    summary = fit(visits(), options, rounds=rounds)
    assert summary["converged"] and "too few rounds" in summary["text"] and "too narrow" in summary["text"]


def gap_between_means(model):
    """Solve the two Hessians of two sites with 50 rows each for the difference of their mean ages."""
    both, within = (2 * unpack(read_state(model[name], 4).hessian, 4)[0] for name in (TENSOR, ADJUSTED))
    return 10 * np.sqrt(abs(both[1, 1] - both[0, 1] ** 2 / 100 - within[1, 1]) / 25)


@pytest.mark.parametrize(
    ("terms", "reason"),
    [
        ({"needs_crowd": True}, "fewer than four"),
        ({"consents": False}, "withholds"),
        ({"is_old": True}, "cannot adjust"),
    ],
)
def test_the_means_of_sites_can_be_reconstructed_only_if_all_agree(fit, terms, reason):
    rows, options = visits().loc[[0, 3]].groupby(level=0).head(50), options_of("linear")
    gap = abs(rows.age[0].mean() - rows.age[3].mean())
    assert gap_between_means(fit(rows, options)["history"][1]) == pytest.approx(gap, rel=1e-3)
    summary = fit(rows, options, **terms)
    assert "adjusted" not in summary and reason in summary["text"] and not summary["sent"]
    # Apart from the ballots, the second tensor is a copy, and not the sum over some of the sites.
    assert all((model[ADJUSTED] == model[TENSOR])[:, :-256].all() for model in summary["history"])
    assert ("adjusted" in fit(visits(), options, **terms)) == ("needs_crowd" in terms)


def test_a_lone_event_can_be_dated_only_below_the_bound(fit):
    def last_sums(day, min_cell):
        # One person has three rows, which are the only events of stage c. Their day does not change any rank.
        rows = visits().loc[[0]]
        rows.loc[rows.stage == "c", "died"] = "no"
        rows.loc[rows.id == 0, ["stage", "died", "days"]] = "c", "yes", day
        return read_adjusted(fit(rows, options_of("cox", group="id"), min_cell=min_cell)["history"][-2], 3)[0].score[2]

    # An attacker who knows the other rows tries two days, and interpolates.
    early, actual, late = (last_sums(day, 1) for day in (2.1, 2.37, 2.9))
    assert 2.1 * (2.9 / 2.1) ** ((actual - early) / (late - early)) == pytest.approx(2.37, rel=1e-3)
    assert last_sums(2.1, 3) == last_sums(2.9, 3)


def test_a_small_cell_at_one_site_withholds_all_residual_sums(fit):
    summary = fit(visits(), options_of("logistic", group="id"), min_cell=20)
    assert_adjusted(summary, expected_fit("logistic", visits()))
    assert "residual_sums" not in summary["sent"] and "too narrow" in summary["text"] and "too few p" in summary["text"]


def test_a_ratio_is_shown_for_a_readable_step(fit):
    options = options_of("logistic", {"age": {"range": [0, 1e6], "mean": 6e5, "sd": 9e4}})
    row = fit(visits().assign(age=lambda rows: 1e4 * rows.age), options)["adjusted"][0]
    shown = per_step(adjusted_recipe(options), row)
    assert (shown["term"], shown["low"]) == ("age, per 100,000", pytest.approx(row["low"] ** 1e5))


def site_without_effect(kind, random):
    person = np.arange(300) // (5 if kind == "five rows a patient" else 1)
    level, habit = random.normal(0, 0.7, 2) * (kind == "sites differ")
    frailty = random.normal(0, 2, 300)[person] * (kind == "five rows a patient")
    treated, y = (random.random(300) < expit(habit))[person], random.random(300) < expit(level - 1 + frailty)
    y = random.negative_binomial(1.5, 0.2, 300) if kind == "overdispersed counts" else y
    return Examples(Rows(np.column_stack([treated, y]).astype(float), None), [], {}, groups=person)


def false_positive_rates(kind, count):
    """Return the shares of simulations with p < 0.05 in the pooled and in the adjusted fit."""
    family, target = ("poisson", {"range": [-1, 1]}) if "counts" in kind else ("logistic", {"values": [0, 1]})
    recipe = adjusted_recipe({"columns": {"treated": {"values": [0, 1]}, "y": target}, "target": "y", "family": family})
    random = np.random.default_rng(0)
    fits = (run_rounds(recipe, [site_without_effect(kind, random) for _ in range(6)]) for _ in range(count))
    return np.mean([[one[key][-1]["p_value"] < 0.05 for key in ("coefficients", "adjusted")] for one in fits], 0)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["sites differ", "five rows a patient", "overdispersed counts"])
def test_no_effect_is_significant_in_one_of_twenty_studies(kind):
    naive, adjusted = false_positive_rates(kind, 1000)
    print(f"{kind}: pooled {naive:.1%}, adjusted {adjusted:.1%}")
    assert naive > 0.15 and 0.03 <= adjusted <= 0.08


def test_a_withholding_site_states_nothing_about_its_rows(fit):
    summary = fit(visits().loc[:0], options_of("poisson", group="id"), consents=False)
    assert {read_adjusted(model, 4)[1] for model in summary["history"]} == {Ballot(votes=1)}
