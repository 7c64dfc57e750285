"""Checks the coordinator's figures of a score against those of `fed ask`, and its error rate in seeded simulations."""

from __future__ import annotations

import numpy as np
import pytest
from psycopg.types.json import Jsonb

from federated._client.display import picture, summary
from federated._evaluate.scoring.measures import difference, mean_score, share
from federated._util.tables import Table

RUNS = 400


@pytest.fixture(scope="module")
def db(cluster):
    with cluster.connect() as connection:
        yield connection


def sums_of(own, rival, persons):
    w, a, b = (np.bincount(persons, values) for values in (np.ones(len(own)), own, rival))
    slots = {70: w > 0, 71: w, 72: w * w, 73: a, 74: w * a, 75: a * a, 60: b, 61: w * b, 62: b * b, 63: a * b}
    slots |= {64: own > rival, 65: own < rival}
    return {"100": 1, "76": 1} | {str(slot): float(values.sum()) for slot, values in slots.items()}


def draw(random, metric, sizes, rate=0.6, spread=1.5, gain=0.0):
    """Draw the scores of two models. Each has its own skill for each person, so a person's rows are correlated."""
    persons = np.repeat(np.arange(len(sizes)), sizes)
    logits = np.log(rate / (1 - rate)) + random.normal(size=len(sizes)) + spread * random.normal(size=(2, len(sizes)))
    chances = 1 / (1 + np.exp(-(logits + np.array([[gain], [0]]))[:, persons]))
    if metric == "rouge_l":
        return (*random.beta(4 * chances + 0.01, 4 * (1 - chances) + 0.01), persons)
    return (*(random.random(chances.shape) < chances).astype(float), persons)


SIZES = {
    "one row each": [1] * 30,
    "five rows each": [5] * 30,
    "unequal": [1] * 25 + [4] * 10 + [20] * 3,
    "one dominant person": [1] * 30 + [150],
}


@pytest.mark.parametrize("metric", ["exact_match", "rouge_l"])
@pytest.mark.parametrize("sizes", [*SIZES.values(), [1] * 10, [2, 3] * 40])
def test_figures_equal_those_of_fed_ask(db, metric, sizes):
    own, rival, persons = draw(np.random.default_rng(len(sizes)), metric, sizes)
    ones = np.ones(len(persons))
    for pair in (own, rival), (own, own), (ones, rival), (ones, 0 * ones), (ones, ones):
        measures = [mean_score(one, persons) if metric == "rouge_l" else share(one, ones, persons) for one in pair]
        query = "SELECT federated.score_figures(%(metric)s, %(sums)s), federated.sums_problem(%(sums)s)"
        score, problem = db.execute(query, {"metric": metric, "sums": Jsonb(sums_of(*pair, persons))}).fetchone()
        assert problem is None
        expected = {"figure": measures[0].figure, "rival_figure": measures[1].figure}
        for name, figure in (expected | {"difference": difference(*measures)}).items():
            assert {key: score[name].get(key) for key in figure} == pytest.approx(figure, abs=5e-5), name


def share_called_better(db, metric, sizes, candidates=1, **options):
    random, runs = np.random.default_rng(1), []
    for _ in range(RUNS):
        trials = [draw(random, metric, sizes, **options) for _ in range(candidates)]
        runs.append(Jsonb(sums_of(*max(trials, key=lambda trial: (trial[0] - trial[1]).sum()))))
    query = """SELECT avg((federated.score_figures(%s, sums, %s) ->> 'change' = 'better')::integer)
               FROM unnest(%s::jsonb[]) sums"""
    return db.execute(query, (metric, candidates, runs)).fetchone()[0]


@pytest.mark.parametrize("metric", ["exact_match", "rouge_l"])
@pytest.mark.parametrize("sizes", SIZES)
def test_equal_models_are_seldom_called_better(db, metric, sizes):
    assert share_called_better(db, metric, SIZES[sizes]) <= 0.05


def test_rare_errors_and_the_best_of_several_rounds_keep_the_level(db):
    assert share_called_better(db, "exact_match", SIZES["five rows each"], rate=0.98) <= 0.05
    assert share_called_better(db, "exact_match", SIZES["five rows each"], candidates=5) <= 0.05


def test_real_gain_is_found(db):
    assert share_called_better(db, "exact_match", [3] * 100, spread=0.5, gain=1) >= 0.8


def test_display_aligns_and_escapes_the_tables():
    table = {"title": "Fields:", "header": ["", "right"], "rows": [["<b>\x1b", "1 of 2"], ["a", "10 of 20"]]}
    judgement = {"headline": "Version 2 is better", "score": {"tables": [table], "note": "It won."}}
    document = {"name": "s", "status": "completed", "current_round": 1, "total_rounds": 1, "participants": []}
    document |= {"config": {}, "reason_details": [], "outcome": {"code": "accepted", "judgement": judgement}}
    assert summary(document).endswith("Fields:\n        right\n  <b>   1 of 2\n  a     10 of 20\nIt won.")
    assert "<pre>Fields:\n        right\n  &lt;b&gt; " in picture(document, Table([]))
