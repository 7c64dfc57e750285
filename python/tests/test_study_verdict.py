"""Tests the verdict of fed simulate on seeded tables whose truth is known, without a server.

The models are logistic and linear regressions in numpy, which are quick enough for 200 tables of each kind.
`bench/run verdict` measures the same rates with the recipe's own network.
"""

from collections import Counter

import numpy as np
import pytest
from scipy.special import expit
from sklearn.metrics import log_loss

from federated._study import figures, verdict
from federated._study.homogeneity import are_alike
from federated._study.verdict import ALONE, GAINS, LOSES, PAYS, TRIVIAL, TUNED, SiteTest
from federated.recipes.sums import Predictions

FEDERATED = figures.FEDERATED
TABLES = 200


def site(draw, rows, slopes, intercept=0, is_numeric=False):
    inputs = draw.normal(size=(rows, len(slopes)))
    score = inputs @ slopes + intercept
    return inputs, score + draw.normal(size=rows) if is_numeric else (draw.random(rows) < expit(score)).astype(int)


def noise(draw):
    return [site(draw, rows, np.zeros(8), intercept) for rows, intercept in ((100, -2), (300, 0), (200, 1.5))]


def reversed_first(draw):
    slopes = draw.normal(size=6) * draw.uniform(0.2, 1)
    return [site(draw, 150, sign * slopes) for sign in (-1, 1, 1)]


def shared_signal(draw):
    """Five sites have 100 rows each. A true score with a standard deviation of 3 gives an AUC of 0.92."""
    slopes = draw.normal(size=10)
    return [site(draw, 100, 3 * slopes / np.linalg.norm(slopes)) for _ in range(5)]


def different_slopes(draw):
    slopes = draw.normal(size=10)
    return [site(draw, 100, slopes + 0.6 * draw.normal(size=10), 0.6 * draw.normal()) for _ in range(5)]


def rare_noise(draw):
    return [site(draw, 150, np.zeros(8), intercept) for intercept in (-3.5, -2.5)]


def tiny_noise(draw):
    return [site(draw, rows, np.zeros(8), intercept) for rows, intercept in ((15, 0), (50, -1), (60, 1))]


def numeric_noise(draw):
    return [site(draw, rows, np.zeros(8), intercept, is_numeric=True) for rows, intercept in ((60, 0), (200, 0.5))]


def fit(inputs, outcomes, start=0, penalty=1.0):
    """Return the weights of a ridge regression, with the intercept last. The penalty pulls them towards `start`."""
    design = np.c_[inputs, np.ones(len(inputs))]
    weights, penalties = np.zeros(design.shape[1]) + start, np.r_[np.full(inputs.shape[1], penalty), 0.1]
    for _ in range(6):
        fitted = expit(design @ weights) if outcomes.dtype == int else design @ weights
        curvature = np.maximum(fitted * (1 - fitted), 0.02) if outcomes.dtype == int else np.ones(len(fitted))
        gradient = design.T @ (fitted - outcomes) + penalties * (weights - start)
        weights = weights - np.linalg.solve(design.T * curvature @ design + np.diag(penalties), gradient)
    return weights


def scored(scores, outcomes):
    ones = np.ones(len(outcomes))
    if outcomes.dtype != int:
        losses = (scores - outcomes) ** 2
        return figures.Tested(losses, ones, ones * np.nan, Predictions(losses, scores, outcomes, scaled=outcomes))
    shares = expit(np.c_[-scores, scores])
    losses = -np.log(shares[np.arange(len(outcomes)), outcomes])
    return figures.Tested(losses, ones, (scores > 0) == outcomes, Predictions(losses, shares, outcomes))


def by_regression(sites, is_plain_average=True):
    trained = [(inputs[len(inputs) // 5 :], outcomes[len(inputs) // 5 :]) for inputs, outcomes in sites]
    pooled = [*map(np.concatenate, zip(*trained, strict=True))]
    joint, tests = fit(*pooled), {}
    for number, (own, (inputs, outcomes)) in enumerate(zip(trained, sites, strict=True)):
        inputs, outcomes = inputs[: len(inputs) // 5], outcomes[: len(inputs) // 5]
        weights = {ALONE: fit(*own), FEDERATED: joint, TUNED: fit(*own, joint, 20)}
        models = {name: scored(inputs @ one[:-1] + one[-1], outcomes) for name, one in weights.items()}
        seen = scored(np.zeros(len(own[1])), own[1]).predictions
        models[TRIVIAL] = figures.constant_model(seen, models[ALONE].predictions)
        tests[f"site-{number}"] = SiteTest(models, 100 * number + np.arange(len(outcomes)))
    fitted = scored(pooled[0] @ joint[:-1] + joint[-1], pooled[1]).predictions
    return verdict.verdicts_of(
        tests, are_alike(pooled[0], fitted, [len(outcomes) for _, outcomes in trained]), is_plain_average
    )


def simulations(kind, share=1):
    return [by_regression(kind(np.random.default_rng(seed))) for seed in range(int(share * TABLES))]


def shares(verdicts):
    counts = Counter(verdicts)
    print(counts)
    return Counter({name: count / counts.total() for name, count in counts.items()})


def test_no_site_gains_from_noise():
    results = simulations(noise)
    assert shares(site["verdict"] for one in results for site in one["sites"])[GAINS] <= 0.05
    assert shares(one["federation"]["verdict"] for one in results)[PAYS] <= 0.05


def test_a_site_with_the_opposite_relation_does_not_gain():
    found = shares(one["sites"][0]["models"][FEDERATED]["verdict"] for one in simulations(reversed_first))
    assert found[GAINS] <= 0.05 and found[LOSES] > 0.3


def test_federation_pays_for_small_sites_with_a_shared_signal():
    assert shares(one["federation"]["verdict"] for one in simulations(shared_signal))[PAYS] >= 0.8


def test_alike_sites_need_a_proven_gain_unless_the_session_is_a_plain_average():
    tables = [shared_signal(np.random.default_rng(seed)) for seed in range(10)]
    plain, noisy = ([by_regression(one, flag)["federation"] for one in tables] for flag in (True, False))
    is_proven = [any(one["models"][name]["verdict"] == GAINS for name in (FEDERATED, TUNED)) for one in noisy]
    assert [one["verdict"] == PAYS for one in noisy] == is_proven
    assert sum(one["verdict"] == PAYS for one in plain) > sum(is_proven)


def test_noise_and_discarded_updates_are_no_plain_average():
    from federated._study.study import is_plain_average

    usual = {"aggregation": "mean", "weighting": "samples", "min_participants": 3, "server_optimizer": "scaffold"}
    assert is_plain_average({}, usual, 3) and not is_plain_average({"privacy": {"epsilon": 3}}, usual, 3)
    changes = {"dp_sigma": 1, "epsilon_budget": 3, "aggregation": "krum", "weighting": "uniform"}
    changes |= {"update_encoding": "top_k", "participation_fraction": 0.5, "min_participants": 2}
    assert [key for key, value in changes.items() if is_plain_average({}, {**usual, key: value}, 3)] == []


def test_federation_does_not_pay_for_sites_that_differ_enough_to_lose():
    assert shares(one["federation"]["verdict"] for one in simulations(different_slopes, 0.25))[PAYS] <= 0.05


@pytest.mark.parametrize("kind", [rare_noise, tiny_noise, numeric_noise])
def test_no_site_gains_from_noise_in_other_tables(kind):
    results = simulations(kind, 0.25)
    assert shares(site["verdict"] for one in results for site in one["sites"])[GAINS] <= 0.05


def test_the_trivial_baseline_predicts_the_frequencies_of_the_training_rows():
    seen, unseen = (scored(np.zeros(len(one)), np.array(one)).predictions for one in ([0] * 8 + [1], [0, 0, 1]))
    found = figures.constant_model(seen, unseen)
    assert found.losses.mean() == pytest.approx(log_loss([0, 0, 1], [0.15] * 3)) and [*found.correct] == [1, 1, 0]


def constant_site(outcomes, **risks):
    logits = {name: np.full(len(outcomes), np.log(risk / (1 - risk))) for name, risk in risks.items()}
    models = {name: scored(one, np.array(outcomes)) for name, one in logits.items()}
    return SiteTest(models, np.arange(len(outcomes)))


def test_rows_without_the_rare_class_do_not_reward_a_lower_risk():
    test = constant_site([0] * 20, trivial=0.08, alone=0.08, federated=0.02, tuned=0.15)
    found = verdict.judged(test)["models"]
    assert found[FEDERATED]["verdict"] == found[TUNED]["verdict"] == "cannot tell"


def test_the_words_name_the_sites_and_their_remedy():
    outcomes = [0] * 90 + [1] * 10
    tests = {
        "north": constant_site(outcomes, trivial=0.1, alone=0.1, federated=0.6, tuned=0.11),
        "south": constant_site(outcomes, trivial=0.1, alone=0.1, federated=0.6, tuned=0.5),
        "east": constant_site(outcomes, trivial=0.1, alone=0.4, federated=0.1, tuned=0.1),
        "west": None,
    }
    found = {**verdict.verdicts_of(tests), "trivial": {"model": "trivial baseline"}}
    assert [site["verdict"] for site in found["sites"]] == [LOSES, LOSES, "cannot tell", "cannot tell"]
    assert verdict.headline(found).startswith("Federation does not pay")
    tuning, declining = verdict.advice_to_losers(found)
    assert "At north," in tuning and "--use tuned" in tuning and "At south," in declining
    assert [row["site"] for row in verdict.site_table(found)] == [*tests, "all sites"]
