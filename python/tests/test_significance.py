"""Checks the coordinator's tests of a change against SciPy, and their error rates in seeded simulations."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from typing import Any, NamedTuple

import numpy as np
import pytest
from psycopg.types.json import Jsonb
from scipy import stats

from federated._local.cluster import Cluster
from federated._util.statistics import Array
from federated.recipes.pairs import by_person, paired_sums
from federated.recipes.sums import Predictions, header, sums_of

CODE = """
SELECT federated.judged_code(%(verdict)s || federated.change_test(
    %(comparison)s, federated.add_sums(%(sums)s::jsonb[]), %(changes)s::numeric[], %(weights)s::numeric[], %(rounds)s))
"""
RUNS = 300
Random = np.random.Generator


class Trial(NamedTuple):
    """Holds a row of scores for the base and for each round, and a classifier's labels."""

    scores: Array
    labels: Array | None = None


Draw = Callable[[Random, int, int], Trial]


@pytest.fixture(scope="module")
def db(cluster: Cluster) -> Iterator[Any]:
    with cluster.connect() as connection:
        yield connection


def value(db: Any, expression: str, *arguments: Any) -> Any:
    return db.execute(f"SELECT federated.{expression}", arguments).fetchone()[0]


def decimals(numbers: Any) -> list[Decimal]:
    return [Decimal(repr(float(one))) for one in numbers]


def normal(random: Random, rows: int, models: int) -> Trial:
    return Trial(5 + random.normal(size=rows) + random.normal(size=(models, rows)) / 10)


def heavy_tailed(random: Random, rows: int, models: int) -> Trial:
    return Trial(random.exponential(size=rows) * random.exponential(size=(models, rows)))


def visits(random: Random, rows: int, models: int) -> Trial:
    """Give each person four rows that change alike."""
    return Trial(normal(random, rows // 4, models).scores.repeat(4, 1) + random.normal(size=(models, rows)) / 50)


def rare_class(random: Random, rows: int, models: int) -> Trial:
    labels, logits = random.random(rows) < 0.03, random.normal(-3.5, 0.5, (models, rows))
    return Trial(np.logaddexp(0, np.where(labels, -logits, logits)), labels)


def rare_trade_off(random: Random, rows: int, models: int) -> Trial:
    """Let each round gain a little on the common class, and lose as much in total on the rare one."""
    labels = random.random(rows) < 0.03
    gains = np.where(labels, -0.97, 0.03) * random.uniform(0.5, 1.5, (models - 1, rows))
    return Trial(np.where(labels, 3, 0.05) - np.vstack([np.zeros(rows), gains]), labels)


def hits(random: Random, rows: int, models: int) -> Trial:
    return Trial((random.random((models, rows)) < 0.8).astype(float))


def site_sums(before: Array, after: Array, labels: Array | None, rows_each: int) -> Jsonb:
    groups = (np.arange(len(after)) // rows_each).tolist()
    sums = header(0, None) | paired_sums(by_person(after, groups), by_person(before, groups).losses)
    if labels is not None:
        sums |= header(2, 1) | {"1": len(labels), "104": int((~labels).sum()), "107": int(labels.sum())}
    return Jsonb(sums)


def judge(db: Any, trial: Trial, sizes: Sequence[int], metric: str, sent: str, rows_each: int = 1) -> str:
    """Return the code of the best round, if the sites send "pairs" or only "means", or the "median" decides."""
    sign, (before, *rounds) = -1 if metric == "loss" else 1, trial.scores
    after = max(rounds, key=lambda scores: sign * scores.mean())
    sites = np.split(np.arange(len(after)), np.cumsum(sizes)[:-1])
    changes = [(after - before)[rows].mean() for rows in sites]
    comparison = {"metric": metric, "before": before.mean(), "after": after.mean(), "common": len(sites)}
    comparison |= {"median_change": np.median(changes)} if sent == "median" else {"independent_examples": len(after)}
    direction = "better" if sign * (after - before).mean() > 0 else "worse"
    sums = [
        site_sums(before[rows], after[rows], None if trial.labels is None else trial.labels[rows], rows_each)
        for rows in (sites if sent == "pairs" else ())
    ]
    verdict = Jsonb({"verdict": direction, "beyond_chance": False, "examples": max(30, len(after))})
    arguments = {"verdict": verdict, "comparison": Jsonb(comparison), "sums": sums, "rounds": len(rounds)}
    return str(db.execute(CODE, arguments | {"changes": decimals(changes), "weights": list(sizes)}).fetchone()[0])


EQUAL: dict[str, tuple[Draw, Sequence[int], str, str]] = {
    "pairs": (normal, [20, 20], "loss", "pairs"),
    "pairs, heavy tails at tiny sites": (heavy_tailed, [1, 2, 3, 34], "loss", "pairs"),
    "pairs, visits": (visits, [24, 24], "loss", "pairs"),
    "pairs, rare class": (rare_class, [5, 95], "loss", "pairs"),
    "pairs, trade-off on 40 rows": (rare_trade_off, [3, 37], "loss", "pairs"),
    "pairs, trade-off on 200 rows": (rare_trade_off, [3, 197], "loss", "pairs"),
    "three sites": (normal, [20] * 3, "loss", "means"),
    "unequal sites": (heavy_tailed, [1, 2, 5, 40, 60, 100], "loss", "means"),
    "tiny sites, rare class": (rare_class, [4] * 10, "loss", "means"),
    "ten sites, trade-off": (rare_trade_off, [20] * 10, "loss", "means"),
    "recall of twelve cases": (hits, [3, 4, 5], "recall", "means"),
    "accuracy": (hits, [5, 35], "accuracy", "means"),
    "accuracy at tiny sites": (hits, [4] * 10, "accuracy", "means"),
    "median": (rare_class, [4] * 12, "loss", "median"),
}
QUICK = [
    ("pairs", 10),
    ("pairs, visits", 1),
    ("pairs, trade-off on 40 rows", 1),
    ("pairs, trade-off on 200 rows", 1),
    ("tiny sites, rare class", 10),
    ("recall of twelve cases", 10),
    ("accuracy", 10),
]
CASES = [
    pytest.param(name, rounds, marks=() if (name, rounds) in QUICK else pytest.mark.slow)
    for name in EQUAL
    for rounds in (1, 10)
]


@pytest.mark.parametrize(("name", "rounds"), CASES)
def test_equally_good_models_rarely_get_a_verdict(db: Any, name: str, rounds: int) -> None:
    random, (draw, sizes, metric, sent) = np.random.default_rng(1), EQUAL[name]
    rows_each = 4 if draw is visits else 1
    codes = [judge(db, draw(random, sum(sizes), rounds + 1), sizes, metric, sent, rows_each) for _ in range(RUNS)]
    rate = np.isin(codes, ["better", "worse"]).mean()
    print(f"{name}, best of {rounds}: {rate:.1%} of {RUNS}")
    assert rate <= 0.07


@pytest.mark.parametrize(("draw", "units"), [(normal, 40), (heavy_tailed, 40), (visits, 40), (rare_class, 200)])
def test_a_gain_of_four_standard_errors_is_found(db: Any, draw: Draw, units: int) -> None:
    random, rows_each = np.random.default_rng(1), 4 if draw is visits else 1
    scatter = np.diff(draw(random, 400_000, 2).scores, axis=0).reshape(-1, rows_each).mean(1).std()
    found = 0
    for _ in range(RUNS):
        trial = draw(random, units * rows_each, 2)
        trial.scores[0] += 4 * scatter / np.sqrt(units)
        found += judge(db, trial, [4, units * rows_each - 4], "loss", "pairs", rows_each) == "better"
    print(f"{draw.__name__}, {units} units: {found / RUNS:.1%} of {RUNS}")
    assert found >= 0.8 * RUNS


@pytest.mark.slow
def test_the_best_of_ten_first_models_rarely_beats_an_equally_good_constant(db: Any) -> None:
    random, codes = np.random.default_rng(1), []
    for _ in range(RUNS):
        # Each model's squared error has the expectation 1, as has that of predicting 0.
        actual = random.normal(size=100)
        models = actual / 4 + random.normal(size=(10, 100)) * np.sqrt(7) / 4
        best = models[((models - actual) ** 2).mean(1).argmin()]
        overall = value(db, "figures(%s)", Jsonb(sums_of(Predictions((best - actual) ** 2, best, actual), (), False)))
        estimate = Jsonb({"overall": overall, "candidates": 10})
        codes.append(value(db, "judged_code(federated.verdict_on_constant(%s))", estimate))
    print(f"first models: {codes.count('better') / RUNS:.1%}")
    assert codes.count("better") <= 0.07 * RUNS


def test_p_values_agree_with_scipy(db: Any) -> None:
    for degrees in 1, 2, 3, 4, 9, 39, 200:
        for t in 0, 0.3, 2, 4.5, 1e3, 1e100:
            found = value(db, "t_p_value(%s, %s)", *decimals([t * t, degrees]))
            assert found == pytest.approx(2 * stats.t.sf(t, degrees), abs=1e-9)
    for gains, losses in (6, 0), (2, 9), (5, 5), (60, 40), (120, 90):
        found = value(db, "sign_p_value(%s)", decimals([1] * gains + [-1] * losses + [0]))
        assert found == pytest.approx(stats.binomtest(gains, gains + losses).pvalue, rel=0.04 if gains > 99 else 1e-9)
    # At worst, the 30 and 12 errors of two models fall on different rows.
    comparison = {"metric": "accuracy", "before": 0.85, "after": 0.94, "independent_examples": 200}
    assert value(db, "share_p_value(%s)", Jsonb(comparison)) == pytest.approx(2 * stats.t.sf(18 / np.sqrt(42), 200))


def test_intervals_agree_with_scipy(db: Any) -> None:
    def bounds(expression: str, argument: Any) -> Any:
        found = value(db, expression, argument)
        return pytest.approx((found["low"], found["high"]), abs=1e-5)

    for alpha, degrees in (0.05, 1), (0.05, 39), (0.0005, 2), (0.005, 200):
        found = float(value(db, f"t_critical({alpha}, {degrees})"))
        assert found == pytest.approx(stats.t.isf(alpha / 2, degrees), rel=1e-5)
    before, after = np.full(40, 2.0), np.linspace(1, 2.5, 40)
    expected = tuple(stats.ttest_rel(after, before).confidence_interval(0.995))
    assert bounds("paired_interval(%s, 0.005)", site_sums(before, after, None, 1)) == expected
    shares = Jsonb({"before": 0.85, "after": 0.94, "independent_examples": 200})
    assert bounds("share_interval(%s, 0.05)", shares) == stats.t.interval(0.95, 200, 0.09, np.sqrt(42) / 200)
    ratios = np.exp(stats.t.interval(0.99, 200, np.log(0.7), 0.16))
    skill = Jsonb({"value": 0.3, "low": 1 - 0.7 * np.exp(1.96 * 0.16)})
    assert bounds("skill_interval(%s, 10)", skill) == tuple(1 - ratios[::-1])


@pytest.mark.parametrize("skew", [-1, 1])
def test_a_skewed_interval_ends_where_the_test_decides(db: Any, skew: int) -> None:
    before, after = np.full(40, 9.0), 9 + skew * np.random.default_rng(0).exponential(size=40)
    interval = value(db, "paired_interval(%s, 0.01)", site_sums(before, after, None, 1))
    for bound in interval["low"], interval["high"]:
        assert value(db, "paired_p_value(%s)", site_sums(before + bound, after, None, 1)) == pytest.approx(0.01, 1e-3)


def test_the_skills_interval_excludes_zero_if_the_gain_is_clear(db: Any) -> None:
    for rounds in 1, 2, 3, 10:
        for low in -0.01, 0.01, 0.023, 0.03, 0.07, 0.08:
            interval = value(db, f"skill_interval(%s, {rounds})", Jsonb({"value": 0.289, "low": low, "high": 0.483}))
            assert (interval["low"] > 0) == value(db, f"skill_is_clear(0.289, {low}, {rounds})")


def test_a_change_that_is_skewed_away_from_zero_gets_the_paired_t_test(db: Any) -> None:
    before, gains = np.random.default_rng(0).exponential(size=(2, 40))
    after = before - gains + 0.6
    expected = pytest.approx(stats.ttest_rel(before, after).pvalue)
    assert value(db, "paired_p_value(%s)", site_sums(before, after, None, 1)) == expected
    sites = decimals(after - before), decimals([7] * 40)
    assert value(db, "paired_p_value(federated.site_pairs(%s, %s))", *sites) == expected


def test_weighted_persons_agree_with_a_calculation_from_their_rows(db: Any) -> None:
    random = np.random.default_rng(0)
    persons, tokens = random.integers(30, size=90), random.integers(5, 50, size=90)
    before, after = np.full(90, 2.4), 1 + random.exponential(size=90) ** 2 / 2
    base, result = (by_person(losses, persons.tolist(), tokens) for losses in (before, after))
    sums = Jsonb(paired_sums(result, base.losses))
    members = [persons == one for one in set(persons)]
    units = tokens.sum() ** 2 / sum(tokens[rows].sum() ** 2 for rows in members)

    def residuals(values: Array) -> Array:
        return np.array([tokens[rows] @ (values[rows] - np.average(values, weights=tokens)) for rows in members])

    total, spread = tokens @ (after - before), residuals(after - before)
    variance, shift = spread @ spread * units / (units - 1), -total * (spread**3).sum() / (spread @ spread)
    expected = 2 * stats.t.sf(abs(total) / np.sqrt(variance + shift), round(units - 1))
    assert shift > 0 and value(db, "paired_p_value(%s)", sums) == pytest.approx(expected)

    loss = np.average(after, weights=tokens)
    factor = np.exp(stats.t.ppf(0.975, units - 1) * np.sqrt(variance) / tokens.sum() / loss)
    overall = value(db, "with_loss_interval(%s, %s)", Jsonb({"rows": 90, "metrics": {"loss": {"value": loss}}}), sums)
    interval = {"value": loss, "low": loss / factor, "high": loss * factor}
    assert overall["metrics"]["loss"] == pytest.approx(interval, rel=0.01)
