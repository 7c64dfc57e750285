"""Tests the verdict of fed simulate on seeded tables whose truth is known, without a server.

The models are logistic and linear regressions in numpy, which are quick enough for 200 tables of each kind.
`bench/run verdict` measures the same rates with the recipe's own network.
"""

from collections import Counter

import numpy as np
import pytest
from scipy.special import expit
from sklearn.metrics import log_loss

from federated._evaluate import losses
from federated._evaluate.comparison import POOLED, Scoreboard, alone_name, compare
from federated._evaluate.verdict import (
    ALONE,
    CANNOT_TELL,
    FEDERATED,
    GAINS,
    LOSES,
    PAYS,
    PAYS_FOR_SOME,
    TRIVIAL,
    TUNED,
    Gain,
    overall_verdict,
)
from federated._local.fed_simulate import loss_report
from federated._local.fed_simulate.result import StudyResult
from federated.recipes.sums import Predictions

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
        errors = (scores - outcomes) ** 2
        return losses.Tested(errors, ones, ones * np.nan, Predictions(errors, scores, outcomes, scaled=outcomes))
    shares = expit(np.c_[-scores, scores])
    errors = -np.log(shares[np.arange(len(outcomes)), outcomes])
    return losses.Tested(errors, ones, (scores > 0) == outcomes, Predictions(errors, shares, outcomes))


def scoreboard(tests):
    """Enter the models of each site, which have results only on its own rows. A site without test rows has None."""
    tested = {name: models for name, models in tests.items() if models}
    persons = {name: [(name, row) for row in range(len(models[ALONE].losses))] for name, models in tested.items()}
    board = Scoreboard(losses.LossScorer(), tests, persons)
    joined = {
        role: losses.Tested.joined([models[role] for models in tested.values()]) for role in (TRIVIAL, ALONE, FEDERATED)
    }
    board.models = {**joined, POOLED: joined[FEDERATED], **{alone_name(name): joined[ALONE] for name in tests}}
    board.own = {name: {role: models[role] for role in (TRIVIAL, TUNED)} for name, models in tested.items()}
    return board


def by_regression(sites):
    trained = [(inputs[len(inputs) // 5 :], outcomes[len(inputs) // 5 :]) for inputs, outcomes in sites]
    pooled = [*map(np.concatenate, zip(*trained, strict=True))]
    joint, tests = fit(*pooled), {}
    for number, (own, (inputs, outcomes)) in enumerate(zip(trained, sites, strict=True)):
        inputs, outcomes = inputs[: len(inputs) // 5], outcomes[: len(inputs) // 5]
        weights = {ALONE: fit(*own), FEDERATED: joint, TUNED: fit(*own, joint, 20)}
        models = {name: scored(inputs @ one[:-1] + one[-1], outcomes) for name, one in weights.items()}
        seen = scored(np.zeros(len(own[1])), own[1]).predictions
        models[TRIVIAL] = losses.constant_model(seen, models[ALONE].predictions)
        tests[f"site-{number}"] = models
    board = scoreboard(tests)
    return board.whole_result(), [board.site_result(name) for name in tests]


def simulations(kind, share=1):
    return [by_regression(kind(np.random.default_rng(seed))) for seed in range(int(share * TABLES))]


def shares(verdicts):
    counts = Counter(verdicts)
    print(counts)
    return Counter({name: count / counts.total() for name, count in counts.items()})


def site_shares(results):
    return shares(site.verdict for _, sites in results for site in sites)


def overall_shares(results):
    return shares(overall_verdict(whole.gains, [site.gains for site in sites]) for whole, sites in results)


def test_no_site_gains_from_noise():
    results = simulations(noise)
    found = overall_shares(results)
    assert site_shares(results)[GAINS] <= 0.05 and found[PAYS] + found[PAYS_FOR_SOME] <= 0.05


def test_a_site_with_the_opposite_relation_does_not_gain():
    found = shares(sites[0].gains[FEDERATED].verdict for _, sites in simulations(reversed_first))
    assert found[GAINS] <= 0.05 and found[LOSES] > 0.3


def test_the_rows_of_all_sites_prove_a_shared_signal_more_often_than_those_of_one():
    results = simulations(shared_signal, 0.5)
    assert overall_shares(results)[PAYS] >= 0.3 > site_shares(results)[GAINS]


def test_federation_does_not_pay_for_sites_that_differ_enough_to_lose():
    assert overall_shares(simulations(different_slopes, 0.25))[PAYS] <= 0.05


@pytest.mark.parametrize("kind", [rare_noise, tiny_noise, numeric_noise])
def test_no_site_gains_from_noise_in_other_tables(kind):
    assert site_shares(simulations(kind, 0.25))[GAINS] <= 0.05


def test_a_narrow_gain_at_one_of_many_sites_is_put_down_to_chance():
    def gains(low, verdict):
        return {FEDERATED: Gain({"value": 1, "low": low, "high": 2 - low}, verdict)}

    narrow, clear, unclear = gains(0.1, GAINS), gains(0.5, GAINS), gains(-1, CANNOT_TELL)
    assert overall_verdict(unclear, [narrow] + [unclear] * 9) == CANNOT_TELL
    assert overall_verdict(unclear, [clear] + [unclear] * 9) == PAYS_FOR_SOME


def test_the_trivial_baseline_predicts_the_frequencies_of_the_training_rows():
    seen, unseen = (scored(np.zeros(len(one)), np.array(one)).predictions for one in ([0] * 8 + [1], [0, 0, 1]))
    found = losses.constant_model(seen, unseen)
    assert found.losses.mean() == pytest.approx(log_loss([0, 0, 1], [0.15] * 3)) and [*found.correct] == [1, 1, 0]


def constant_site(outcomes, **risks):
    logits = {name: np.full(len(outcomes), np.log(risk / (1 - risk))) for name, risk in risks.items()}
    return {name: scored(one, np.array(outcomes)) for name, one in logits.items()}


def result_of(tests):
    evaluation = scoreboard(tests).evaluation()
    return StudyResult(dict.fromkeys(evaluation.figures, 0), TRIVIAL, evaluation, None, {}, [], facts={"notes": []})


def test_rows_without_the_rare_class_do_not_reward_a_lower_risk():
    test = constant_site([0] * 20, trivial=0.08, alone=0.08, federated=0.02, tuned=0.15)
    gains = compare(losses.LossScorer(), test, np.arange(20)).gains
    assert gains[FEDERATED].verdict == gains[TUNED].verdict == CANNOT_TELL


@pytest.mark.parametrize(
    ("lead", "opening", "ending"),
    [
        (0.03, "This cannot tell whether federation pays: 200 test rows", "cannot rule one out."),
        (0.08, "Federation pays: on the sites' own rows", "clear on these rows together, but not at any single site."),
    ],
)
def test_federation_pays_only_if_a_test_shows_it(lead, opening, ending):
    def tested(errors):
        return losses.Tested(errors, np.ones(20), np.full(20, np.nan), None)

    federated = tested(0.5 - lead + np.tile([-0.3, 0.3], 10))
    models = {
        TRIVIAL: tested(np.full(20, 2.0)),
        ALONE: tested(np.full(20, 0.5)),
        FEDERATED: federated,
        TUNED: federated,
    }
    result = result_of({f"site-{number}": models for number in range(10)})
    assert {site.verdict for site in result.losses.sites.values()} == {CANNOT_TELL}
    assert any(line.startswith(opening) and line.endswith(ending) for line in loss_report.loss_summary(result))


def test_the_page_escapes_a_name_in_its_tables_its_chart_and_its_advice():
    site = constant_site([0] * 90 + [1] * 10, trivial=0.1, alone=0.1, federated=0.6, tuned=0.5)
    page, escaped = loss_report.loss_page(result_of({"<i>n</i>": site})), "&lt;i&gt;n&lt;/i&gt;"
    assert "<i>" not in page and all(
        text in page for text in (f"{escaped}</td>", f"{escaped}</text>", f"At {escaped},")
    )


def test_the_words_name_the_sites_and_their_remedy():
    outcomes = [0] * 90 + [1] * 10
    tests = {
        "north": constant_site(outcomes, trivial=0.1, alone=0.1, federated=0.6, tuned=0.11),
        "south": constant_site(outcomes, trivial=0.1, alone=0.1, federated=0.6, tuned=0.5),
        "east": constant_site(outcomes, trivial=0.1, alone=0.4, federated=0.1, tuned=0.1),
        "west": None,
    }
    found = result_of(tests)
    assert [site.verdict for site in found.losses.sites.values()] == [LOSES, LOSES, CANNOT_TELL, CANNOT_TELL]
    assert any(line.startswith("Federation does not pay") for line in loss_report.loss_summary(found))
    tuning, declining = loss_report.caveats(found)
    assert "At north," in tuning and "--use tuned" in tuning and "At south," in declining
    assert [row["site"] for row in loss_report.site_table(found)] == [*tests, "all sites"]
