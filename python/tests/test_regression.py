"""Compares the recipe regression with a pooled fit that differentiates the textbook likelihood automatically."""

import json
import math
from collections import Counter
from dataclasses import replace
from fractions import Fraction
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
import torch
from safetensors.numpy import save_file
from scipy import stats
from sites import settings_with
from test_sql_export import assert_agree, clinic, database  # noqa: F401 - fixtures

import federated
from federated._read.split import Examples
from federated._site import dataset
from federated._site.data import SiteData
from federated._site.folder import Folder
from federated._site.site import Site
from federated._util.statistics.distributions import critical_value, log_p_value
from federated.errors import FederatedError
from federated.recipes import new_training, recipe_of, with_privacy
from federated.recipes.context import rebind
from federated.recipes.regression.draft import draft
from federated.recipes.regression.families import concordance
from federated.recipes.regression.newton import Newton
from federated.recipes.regression.rounds import SiteRound
from federated.recipes.regression.state import TENSOR, FitStatus, count_sites, empty_tensor, marks_of, read_state
from federated.recipes.regression.summary import summary_of
from federated.recipes.sums import sums_of
from federated.recipes.table.draft import Wishes
from federated.recipes.table.rows import Rows

OUTCOMES = {
    "linear": {"target": "cost"},
    "logistic": {"target": "died"},
    "poisson": {"target": "visits", "exposure": "days"},
    "cox": {"target": "died", "time": "days"},
}
COLUMNS = {
    "age": {"range": [40, 80], "mean": 60, "sd": 10},
    "stage": {"values": ["a", "b", "c"]},
    "days": {"range": [0, 10]},
    "died": {"values": ["no", "yes"]},
    "visits": {"range": [0, 50]},
    "cost": {"range": [-1e7, 1e7]},
}


def patients(count=300):
    """Return rows whose index is one of four sites of unequal size. Some ages are out of range, and times are tied."""
    random = np.random.default_rng(1)
    age, stage = random.normal(60, 10, count).round(), random.choice(list("abc"), count)
    risk = np.exp((age - 60) / 20 + (stage == "b") - 1)
    days, died = np.ceil(random.exponential(1 / risk)).clip(1, 6), random.random(count) < risk / (1 + risk)
    rows = {"age": age, "stage": stage, "days": days, "died": np.where(died, "yes", "no")}
    rows |= {"visits": random.poisson(risk * days), "cost": random.normal(1e5 * risk, 1e5)}
    return pd.DataFrame(rows, random.choice(4, count, p=[0.4, 0.25, 0.2, 0.15]))


def options_of(family, columns=None, /, **options):
    used = {name: COLUMNS[name] for name in ("age", "stage", *OUTCOMES[family].values())}
    return {"columns": used | (columns or {}), **OUTCOMES[family], **options}


def pooled(family, rows, stages="bc", penalty=0, extra=()):
    """Return the estimates, their standard errors and the linear predictors."""
    parts = [*[rows.age * 0 + 1] * (family != "cox"), rows.age, *(rows.stage == stage for stage in stages), *extra]
    x, days, died = map(torch.tensor, (np.column_stack(parts), rows.days.values, (rows.died == "yes").values))
    if family == "linear":
        inverse = np.linalg.pinv(x.numpy())
        fitted = x.numpy() @ (beta := inverse @ rows.cost.values)
        return beta, np.linalg.norm(inverse, axis=1) * (rows.cost - fitted).std(ddof=len(beta)), fitted
    site, events = torch.tensor(rows.index.values), rows[rows.died == "yes"]
    ties = events.groupby([events.index, "days"]).days
    removed = torch.tensor(ties.cumcount().values / ties.transform("size").values)[:, None]
    at_risk = (site[died, None] == site) * (
        1.0 * (days >= days[died, None]) - removed * (days == days[died, None]) * died
    )

    def loss(beta):
        eta, ridge = x @ beta, (torch.tensor(penalty) * beta**2).sum() / 2
        if family == "poisson":
            return (days * eta.exp() - torch.tensor(rows.visits.values) * eta).sum() + ridge
        return (at_risk @ eta.exp() if family == "cox" else 1 + eta.exp()).log().sum() - eta[died].sum() + ridge

    beta = torch.zeros(len(parts), dtype=torch.float64)
    for _ in range(12):
        covariance = torch.autograd.functional.hessian(loss, beta).inverse()
        beta = beta - covariance @ torch.autograd.functional.jacobian(loss, beta)
    return beta.numpy(), covariance.diag().sqrt().numpy(), (x @ beta).numpy()


def assert_pooled(summary, expected):
    found = np.array([(row["estimate"], row["std_error"]) for row in summary["coefficients"] if not row["note"]])
    assert summary["converged"] and np.abs((found.T - expected[:2]) / expected[1]).max() < 1e-3


@pytest.fixture
def read(tmp_path):
    def examples(recipe, rows):
        rows.to_csv(tmp_path / "rows.csv", index=False)
        return dataset.load(recipe, tmp_path / "rows.csv", {})[1]

    return examples


@pytest.fixture
def fit(read):
    def run(rows, options, rounds=12, drop_after=math.inf):
        recipe = recipe_of(new_training("regression", **options))
        sites = [read(recipe, own) for _, own in rows.groupby(level=0)]
        tensor = empty_tensor(len(recipe.terms))
        for number in range(1, rounds + 1):
            updates = np.stack([tensor] * (len(sites) - (number > drop_after)))
            for site, update in enumerate(updates):
                SiteRound(recipe, sites[site], str(site), number == 1, False).run({TENSOR: update})
            tensor += (updates - tensor).mean(0, float)
        matrix = np.concatenate([site.trained.matrix for site in sites])
        predictions = recipe.formula({TENSOR: tensor})(matrix[:, : len(recipe.inputs)])
        status = read_state(tensor, len(recipe.terms)).status
        return summary_of(recipe, {TENSOR: tensor}) | {"predictions": predictions, "status": status, "tensor": tensor}

    return run


def notes(summary):
    return {row["term"]: row["note"] for row in summary["coefficients"] if row["note"]}


@pytest.mark.parametrize("family", OUTCOMES)
def test_coefficients_and_predictions_are_those_of_the_pooled_rows(fit, family):
    rows = patients().sort_index(kind="stable")
    summary = fit(rows, options_of(family, reference={"stage": "b"}), rounds=8)
    assert_pooled(summary, expected := pooled(family, rows, "ac"))
    (*_, beta), (*_, error), linear = expected
    law, effect = (stats.t(296), np.array) if family == "linear" else (stats.norm, np.exp)
    last = summary["coefficients"][-1]
    assert (last["term"], summary["rows"], summary["sites"]) == ("stage: c vs b", 300, 4)
    assert [last["low"], last["high"]] == pytest.approx(effect(beta + error * np.array(law.interval(0.95))), rel=1e-4)
    assert last["p_value"] == pytest.approx(2 * law.sf(abs(beta) / error), rel=1e-2, abs=0)
    found = summary["predictions"]
    found = found[:, 1] / found[:, 0] if family == "logistic" else found
    assert found == pytest.approx(effect(linear - 60 * expected[0][0] * (family == "cox")), rel=1e-4)


@pytest.mark.parametrize("family", OUTCOMES)
def test_the_sql_export_gives_the_answers_of_predict(fit, clinic, tmp_path, family):  # noqa: F811
    weights, origin = (
        {TENSOR: fit(patients().query("stage != 'c'"), options_of(family))["tensor"]},
        {"workload": "risk", "version": "1", "digest": "abc"},
    )
    save_file(weights, tmp_path / "model.safetensors", {f"federated.{key}": value for key, value in origin.items()})
    (tmp_path / "recipe.json").write_text(json.dumps(new_training("regression", **options_of(family))))
    rows = [{"age": age, "stage": stage} for age in (55, 61, 70, 130, None) for stage in "abcz"]
    assert clinic.load(tmp_path) == ""
    clinic.fill({"age": "float8", "stage": "text"}, rows)
    model = federated.load(tmp_path)
    assert_agree(found := clinic.predict(), [{**row, "y": row[model.target]} for row in model.predict(rows)], rows)
    assert sum(row["prediction"] is not None for row in found) == 12
    for answers in (found, model.predict(rows)):
        assert [row["note"] or "" for row in answers[:3]] == ["", "", 'unreliable: "stage: c vs a" has no estimate']


def test_nearly_collinear_columns_keep_their_precision(fit):
    rows = patients().assign(twin=lambda rows: rows.age + np.random.default_rng(0).normal(0, 0.003, 300))
    summary = fit(rows, options_of("linear", {"twin": COLUMNS["age"]}))
    assert_pooled(summary, pooled("linear", rows, extra=[rows.twin]))


@pytest.mark.parametrize("family", ["logistic", "poisson", "cox"])
def test_aliased_and_separated_terms_are_named_and_leave_the_others_exact(fit, family):
    rows = patients().assign(months=lambda rows: 12 * rows.age)
    rows.loc[rows.stage == "c", ["died", "visits"]] = "no", 0
    summary = fit(rows, options_of(family, {"months": {"range": [0, 1500]}}))
    assert notes(summary) == {"stage: c vs a": "separation", "months": "aliased"}
    assert all(set(row.values()) == {row["term"], row["note"], None} for row in summary["coefficients"][-2:])
    assert_pooled(summary, pooled(family, rows[rows.stage != "c"], "b"))


@pytest.mark.parametrize("rounds", [12, 40])
def test_complete_separation_gives_no_interval(fit, rounds):
    rows = patients().assign(died=lambda rows: np.where(rows.age > 60, "yes", "no"))
    summary = fit(rows, options_of("logistic"), rounds)
    assert notes(summary)["age"] in ("separation", "still growing")
    assert not any(row["std_error"] for row in summary["coefficients"])


def test_an_empty_reference_class_is_not_silently_replaced(fit):
    assert notes(fit(patients().query("stage != 'a'"), options_of("linear")))["stage: b vs a"] == "empty reference"


def test_a_ridge_penalty_is_per_standard_deviation_and_gives_no_p_values(fit):
    summary = fit(patients(), options_of("logistic", ridge=5))
    assert_pooled(summary, pooled("logistic", patients(), penalty=[0, 500, 5, 5]))
    assert {row["p_value"] for row in summary["coefficients"]} == {None}


def test_an_aliased_term_is_named_although_a_ridge_penalty_gives_it_an_estimate(fit):
    rows = patients().assign(months=lambda rows: 12 * rows.age)
    summary = fit(rows, options_of("logistic", {"months": {"range": [0, 1500]}}, ridge=5))
    assert notes(summary) == {"months": "aliased, penalized"}


def test_a_step_that_overflows_or_raises_the_loss_is_halved(fit, monkeypatch):
    monkeypatch.setattr(Newton, "damped_step", lambda self: self.step * (64 if self.is_first else 1))
    assert_pooled(fit(patients(), options_of("poisson"), rounds=14), pooled("poisson", patients()))


def test_a_fit_converges_without_a_lost_site_whose_class_is_then_aliased(fit):
    rows = patients().query("stage != 'c' or index == 3")
    summary = fit(rows, options_of("logistic"), drop_after=3)
    assert_pooled(summary, pooled("logistic", rows.drop(3), "b"))
    assert summary["sites"] == 3 and "dropped out" in summary["notes"][0]


def test_rows_without_events_and_absurd_values_end_the_fit(fit):
    assert fit(patients().assign(died="no"), options_of("cox"))["status"] == FitStatus.NO_INFORMATION
    rows = patients()
    rows.iloc[np.flatnonzero(rows.index == 0)[:3], 0] = 1e14
    assert fit(rows, options_of("linear"))["status"] == FitStatus.OVERFLOW


def test_rows_are_left_out_by_cause_and_small_cells_are_declined(read):
    recipe, rows = recipe_of(new_training("regression", **options_of("poisson"))), patients(60).reset_index()
    rows = rows.astype(object)
    for row, (name, cell) in enumerate([("age", ""), ("stage", "z"), ("days", 0), ("visits", 0.5), ("age", 500)]):
        rows.loc[row, name] = cell
    examples = read(recipe, rows)
    assert list(examples.left_out.values()) == [
        "age is missing",
        'stage is "z", but must be one of a, b, c',
        "days is 0, but must be above 0",
        "visits is 0.5, which is not a count",
    ]
    assert len(examples) == 56 and "age is 500" in examples.note and "age 500," in recipe.show(examples.trained[0])
    few = patients(11).assign(stage=list("aaaaaabbbcc"))
    with pytest.raises(FederatedError, match=r"\(stage is c in 2\), and 11 complete rows are fewer than 3 for each"):
        read(recipe, few)
    rebind(recipe, small_cells=(2, 2))
    assert len(read(recipe, few)) == 11


@pytest.mark.parametrize(("terms", "minimum"), [({}, 3), ({"min_class_rows": 5}, 5)])
@pytest.mark.parametrize(
    ("family", "column", "rare", "common"),
    [
        *((family, "died", *classes) for family in ("logistic", "cox") for classes in (("yes", "no"), ("no", "yes"))),
        *((family, "stage", "a", "b") for family in OUTCOMES),
    ],
)
def test_a_site_declines_a_rare_outcome_or_predictor(read, tmp_path, family, column, rare, common, terms, minimum):
    settings = settings_with(training=new_training("regression", **options_of(family)), **terms)
    recipe = SiteData(Site(Folder(tmp_path), settings)).recipe

    def rows_with(count):
        # One more row has the rare class, but it is incomplete and must not count.
        rows = patients(60).assign(**{column: [rare] * (count + 1) + [common] * (59 - count)})
        return rows.assign(age=[np.nan, *rows.age.values[1:]])

    for count in (1, minimum - 1):
        with pytest.raises(FederatedError, match=rf"fewer than {minimum} rows \({column} is {rare} in {count}\)"):
            read(recipe, rows_with(count))
    for count in (0, minimum):
        assert len(read(recipe, rows_with(count))) == 59


@pytest.mark.parametrize("column", ["age", "cost"])
@pytest.mark.parametrize(
    ("unusual", "count"), [([61], 1), ([40, 80], 2), ([80, 60.01, 60.01, 59.99], 1), ([61, 61, 59], 0), ([], 0)]
)
def test_a_site_declines_numbers_that_set_rows_apart(read, column, unusual, count):
    recipe = recipe_of(new_training("regression", **options_of("linear")))
    rows = patients(60).assign(**{column: unusual + [60] * (60 - len(unusual))})
    if count:
        with pytest.raises(FederatedError, match=rf"fewer than 3 rows apart \({column}: {count}\).*--min-class-rows$"):
            read(recipe, rows)
        rebind(recipe, small_cells=(count, 3))
    assert ("one value in all your rows: age." in read(recipe, rows).note) == (column == "age" and not unusual)


@pytest.mark.parametrize("persons", [15, 30])
@pytest.mark.parametrize(
    ("column", "rare", "common", "cause"),
    [("age", 70, 60, r"3 persons apart \(age: 1\)"), ("stage", "a", "b", r"3 persons \(stage is a in 1\)")],
)
def test_the_visits_of_one_person_count_once(read, persons, column, rare, common, cause):
    recipe = recipe_of(new_training("regression", **options_of("linear", group="id")))
    rows = patients(3 * persons).assign(**{column: [rare] * 3 + [common] * (3 * persons - 3)})
    with pytest.raises(FederatedError, match=cause):
        read(recipe, rows.assign(id=np.arange(len(rows)) // 3))
    assert len(read(recipe, rows.assign(id=np.arange(len(rows)) % persons))) == len(rows)
    assert "fewer than 3 persons (--min-class-rows)" in " ".join(recipe.disclosures(None))


def test_a_site_with_a_few_wards_as_groups_has_enough_rows(read):
    recipe = recipe_of(new_training("regression", **options_of("linear", group="id")))
    assert len(read(recipe, patients(200).assign(id=np.arange(200) % 5))) == 200


def usual_ages(visits):
    """Return the lower and the upper median, and each age's share. Every person has one vote."""
    shares = Counter()
    for person, age, *_ in visits:
        shares[age] += Fraction(1, sum(other[0] == person for other in visits) * len({one[0] for one in visits}))
    below = {age: sum(share for other, share in shares.items() if other <= age) for age in shares}
    return min(age for age in below if 2 * below[age] >= 1), min(age for age in below if 2 * below[age] > 1), shares


def counted_by_hand(visits):
    """Return the smallest cells of the Hessian and of the residual sums, for a set of (person, age, stage, died)."""

    def sizes(cell_of):
        return [len({one[0] for one in visits if cell_of(one) == cell}) for cell in set(map(cell_of, visits))]

    (low, high, shares), deviations = usual_ages(visits), Counter()
    for person, age, *_ in visits:
        deviations[person] += abs(age - (low + high) / 2)
    hessian = sizes(lambda one: one[2]) + sizes(lambda one: one[3])
    for count in range(1, len(deviations) + 1):
        if 0 < 0.99 * deviations.total() <= sum(dict(deviations.most_common(count)).values()):
            hessian.append(count)
    residuals = sizes(lambda one: one[2:]) + sizes(lambda one: (one[1] == low and 2 * shares[low] >= 1, one[3]))
    return min(hessian), min(residuals)


def test_small_cells_are_counted_in_persons_however_often_their_rows_repeat():
    recipe, random = recipe_of(new_training("regression", **options_of("logistic"))), np.random.default_rng(7)
    verdicts = Counter()
    for _ in range(100):
        count, rarity = random.integers(12, 60), random.choice([0.1, 0.3, 0.6])
        ages = np.where(random.random(count) < rarity, random.choice([-0.5, 0.25, 2**-9], count), 0)
        drawn = np.column_stack([random.integers(0, 24, count), ages, random.random((count, 2)) < rarity])
        visits = set(map(tuple, drawn.tolist()))
        hessian, residuals = counted_by_hand(visits)
        is_safe = hessian >= 3 and len(visits) >= 3 * len(recipe.terms)
        verdicts[is_safe] += 1
        one_person = np.where(drawn[:, 0] == random.choice(drawn[:, 0]), 200, 1)
        for copies in (1, one_person, random.integers(1, 9, count)):
            rows = random.permutation(np.repeat(drawn, copies, axis=0))
            matrix, groups = rows[:, 1:], [2**63 - 12 + int(person) for person in rows[:, 0]]
            assert recipe.bounds(groups).smallest_cell(matrix, groups) == hessian
            assert (recipe.bounds(groups).refusal(matrix, groups, "") is None) == is_safe
            data = Examples(Rows(matrix, None), [], {}, groups=groups)
            assert SiteRound(recipe, data, "north", True, False).smallest_cell == residuals
    assert min(verdicts[True], verdicts[False]) > 20


@pytest.mark.parametrize(("column", "rare", "common"), [("stage", "a", "b"), ("age", 70, 60)])
def test_the_bounds_hold_for_every_fold(read, column, rare, common):
    recipe = recipe_of(new_training("regression", **options_of("linear")))
    rows = patients(60).assign(stage="b").assign(**{column: [rare] * 8 + [common] * 52})
    # The rows are dealt in turn, so only the last of three folds has fewer than three rare ones.
    examples = replace(read(recipe, rows), groups=list(range(60)))
    assert recipe.fold_refusal(examples, 2) is None
    assert recipe.fold_refusal(examples, 3).startswith("in fold 3 of 3, your sums could reveal single rows")
    assert "10 complete rows are fewer than 3 for each of the 4 terms" in recipe.fold_refusal(examples, 6)
    assert recipe.fold_refusal(replace(examples, groups=[1, *range(0, 118, 2)]), 2).startswith("without fold 1 of 2")
    # Each fold has four rare rows, but they belong to two persons.
    visits = replace(examples, groups=[row // 2 for row in range(60)])
    assert recipe.fold_refusal(visits, 2).startswith("in fold 1 of 2, your sums could reveal single persons")


@pytest.fixture
def evaluate(fit, read):
    def run(rows, options):
        """Fit the rows, and return the metrics and sums that a site with all of them would send."""
        recipe = recipe_of(new_training("regression", **options))
        net, data = recipe.build(), read(recipe, rows)
        net.load_state_dict({TENSOR: torch.from_numpy(fit(rows, options)["tensor"])})
        sums = sums_of(recipe.predictions(net, data.trained), (), False) if recipe.has_sums else None
        return recipe.evaluate(net, SimpleNamespace(data=data)), sums

    return run


@pytest.mark.parametrize(("family", "exposure"), [("linear", ""), ("poisson", "days"), ("poisson", "")])
def test_numeric_metrics_and_sums_are_those_of_the_pooled_fit(evaluate, family, exposure):
    rows, target = patients() if exposure else patients().assign(days=1.0), OUTCOMES[family]["target"]
    columns = {name: COLUMNS[name] for name in ("age", "stage", exposure, target) if name}
    metrics, sums = evaluate(rows, {"columns": columns, "target": target, "family": family, "exposure": exposure})
    linear, actual = pooled(family, rows)[2], rows[target].values
    errors = (linear if family == "linear" else rows.days.values * np.exp(linear)) - actual
    mae, mse = np.abs(errors).mean(), np.square(errors).mean()
    loss = mse / (np.ptp(COLUMNS[target]["range"]) / 2) ** 2
    expected = {"loss": loss, "mae": mae, "r2": 1 - mse / actual.var(), "num_examples": 300}
    assert metrics == pytest.approx(expected, rel=1e-4)
    # Slots 2 to 5 hold the totals of the losses, absolute errors, squared errors and targets.
    assert [sums[slot] / 300 for slot in "2345"] == pytest.approx([loss, mae, mse, actual.mean()], rel=1e-4)


def test_logistic_metrics_are_those_of_the_pooled_fit(evaluate):
    metrics, _ = evaluate(rows := patients(), options_of("logistic"))
    margins = pooled("logistic", rows)[2] * np.where(rows.died == "yes", 1, -1)
    assert metrics["loss"] == pytest.approx(np.logaddexp(0, -margins).mean(), rel=1e-4)
    assert metrics["accuracy"] == pytest.approx((margins > 0).mean())


def test_the_concordance_is_that_of_the_pooled_fit(evaluate):
    metrics, _ = evaluate(rows := patients(), options_of("cox"))
    risk, days, died = pooled("cox", rows)[2].round(9), rows.days.values, (rows.died == "yes").values
    pairs = died[:, None] & ((days[:, None] < days) | ((days[:, None] == days) & ~died))
    assert metrics["concordance"] == pytest.approx(np.sign(risk[:, None] - risk)[pairs].mean() / 2 + 0.5, abs=1e-3)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"family": "probit"}, "one of linear, logistic"),
        ({"family": "cox"}, "--time"),
        ({"family": "poisson"}, "needs a range of numbers"),
        ({"target": "stage"}, "needs two classes"),
        ({"time": "stage"}, "must be a numeric column: age"),
        ({"ridge": -1}, '"ridge" is -1'),
        ({"reference": {"age": 1}}, "with classes are: stage"),
        ({"reference": {"stage": "z"}}, "it has a, b, c"),
        ({}, "cannot be used with epsilon"),
    ],
)
def test_wrong_options_are_refused(options, message):
    with pytest.raises(FederatedError, match=message):
        with_privacy(new_training("regression", **options_of("logistic", **options)), 3, {})


def test_the_target_suggests_the_family_and_the_event(tmp_path):
    rows = patients().assign(status=[1, 2, 2] * 100, price=lambda rows: np.exp(rows.age / 10))
    rows.to_csv(file := tmp_path / "sample.csv", index=False)
    for target, family in {"price": "linear", "age": "linear", "died": "logistic", "visits": "poisson"}.items():
        options = draft(file, Wishes(target), {}, {}).options
        assert options["family"] == family and not any("scale" in about for about in options["columns"])
    options = draft(file, Wishes("status"), {"time": "Days"}, {}).options
    assert (options["family"], options["time"], options["positive"]) == ("cox", "days", 2)


def test_the_draft_warns_of_a_likely_missing_code_but_keeps_its_rows(tmp_path):
    (rows := patients()).iloc[0, 0] = 0
    rows.to_csv(file := tmp_path / "sample.csv", index=False)
    result = draft(file, Wishes("died"), {}, {})
    assert "missing" not in result.options["columns"][0] and any("--missing age=0" in note for note in result.notes)


@pytest.mark.parametrize("freedom", [1, 7.5, 1e7])
def test_the_t_distribution_matches_scipy(freedom):
    assert critical_value(freedom) == pytest.approx(stats.t.isf(0.025, freedom))
    assert log_p_value(20, freedom) == pytest.approx(math.log(2 * stats.t.sf(20, freedom)))


def test_sites_are_counted_from_the_mean_of_their_marks():
    marks = np.array([marks_of(f"site-{number}") for number in range(5000)])
    assert all(count_sites(marks[:n].mean(0).astype("f4").astype(float)) == n for n in (1, 2, 3, 6, 128, 5000))


def test_concordance_counts_tied_risks_half_and_skips_tied_events():
    rows = patients()
    age, days, died = rows.age.values, rows.days.values, (rows.died == "yes").values
    pairs = died[:, None] & ((days[:, None] < days) | ((days[:, None] == days) & ~died))
    assert concordance(age, 1.0 * died, days) == pytest.approx(np.sign(age[:, None] - age)[pairs].mean() / 2 + 0.5)
