"""Generated JSON and labels have a probability, and a test shows what each threshold is worth."""

import numpy as np
import pytest
from statsmodels.stats.proportion import proportion_confint

from federated._results.scoring.thresholds import threshold_scores


def interval(figure):
    return figure["low"], figure["high"]


def wilson(hits, count):
    return pytest.approx(proportion_confint(hits, count, method="wilson"), abs=1e-4)


@pytest.mark.parametrize("count", [1, 3, 400])
def test_thresholds_have_the_intervals_of_statsmodels(count):
    draw = np.random.default_rng(count)
    probabilities = draw.choice([0.1, 0.5, 0.85, 0.9, 0.97], count)
    is_right = draw.random(count) < probabilities
    scores = threshold_scores(probabilities.tolist(), is_right, range(count))
    assert [one["threshold"] for one in scores] == [0.5, 0.8, 0.9, 0.95, 0.99]
    for one in scores:
        reached = [right for p, right in zip(probabilities, is_right, strict=True) if p >= one["threshold"]]
        assert (one["rows"], one["right_rows"]) == (len(reached), sum(reached))
        assert interval(one["reached"]) == wilson(len(reached), count)
        if reached:
            assert interval(one["right"]) == wilson(sum(reached), len(reached))
    assert scores[-1]["right"] is None


def test_the_rows_of_a_group_are_one_observation():
    # Each of 30 persons has four equal rows, and the first ten persons got no answer.
    groups = np.arange(120) // 4
    first, *_ = threshold_scores([None] * 40 + [0.6] * 80, groups < 25, groups)
    assert (first["rows"], first["right_rows"]) == (80, 60)
    assert interval(first["right"]) == wilson(15, 20)
