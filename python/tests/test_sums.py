"""Compares the figures that the coordinator derives from sums with scikit-learn's on the same predictions."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
import pytest
from psycopg.types.json import Jsonb

from federated._local.cluster import Cluster

pytest.importorskip("torch")
metrics = pytest.importorskip("sklearn.metrics")

from federated.recipes.sums import FIRST_COUNT, ISLANDS, Predictions, header, merged, slot_count, sums_of  # noqa: E402


@pytest.fixture(scope="module")
def db(cluster: Cluster) -> Iterator[Any]:
    with cluster.connect() as connection:
        yield connection


def classified(shares: Sequence[float], rows: int, signal: float = 1, confidence: float = 1) -> Predictions:
    """Return predictions whose rows are sorted by class, so that the sites differ. The positive class is the rarer."""
    random, classes = np.random.default_rng(0), len(shares)
    actual = np.sort(random.choice(classes, rows, p=shares))
    odds = np.exp(confidence * (signal * np.eye(classes)[actual] + random.normal(size=(rows, classes)))) * shares
    predicted = odds / odds.sum(1, keepdims=True)
    positive = int(np.argmin(shares)) if classes == 2 else None
    return Predictions(-np.log(predicted[range(rows), actual]), predicted, actual, positive)


def regressed(signal: float = 2, unit: float = 1) -> Predictions:
    predicted, noise = np.random.default_rng(0).normal(size=(2, 300))
    actual = signal * predicted + noise + 0.3
    return Predictions((predicted - actual) ** 2, unit * (predicted + 5), unit * (actual + 5), scaled=actual)


def take(found: Predictions, rows: Any) -> Predictions:
    return Predictions._make(part[rows] if isinstance(part, np.ndarray) else part for part in found)


def site_sums(found: Predictions, merges: bool = False) -> list[Any]:
    """Divide the rows among two tiny sites, one with only the first classes, and two mixed ones."""
    *sites, rest = np.split(np.arange(len(found.losses)), [1, 4, len(found.losses) // 5])
    return [sums_of(take(found, rows), (), merges) for rows in (*sites, rest[::2], rest[1::2])]


def figures(db: Any, parts: Sequence[Any]) -> Any:
    query = "SELECT federated.figures(federated.add_sums(%s))"
    return db.execute(query, [[part and Jsonb(part) for part in parts]]).fetchone()[0]


def values(found: Any, key: str = "value") -> dict[str, float]:
    return {name: metric[key] for name, metric in found["metrics"].items()}


def auc_of(found: Predictions) -> float:
    labels = np.unique(found.actual)
    return float(np.mean([metrics.roc_auc_score(found.actual == one, found.predicted[:, one]) for one in labels]))


CLASSIFIERS = {
    "two classes": classified([0.6, 0.4], 600),
    "86 rows": classified([0.6, 0.4], 86),
    "the first class is positive": classified([0.3, 0.7], 600),
    "a rare class": classified([0.995, 0.005], 6000, 2, 2),
    "no effect": classified([0.6, 0.4], 600, 0),
    "overconfident": classified([0.6, 0.4], 600, confidence=5),
    "underconfident": classified([0.5, 0.5], 600, confidence=0.1),
    "four classes, one absent": classified([0.7, 0.28, 0.02, 1e-12], 600),
    "77 classes": classified([1 / 77] * 77, 800, 2, 2),
}


@pytest.mark.parametrize("merges", [False, True])
@pytest.mark.parametrize("name", CLASSIFIERS)
def test_a_classifier_agrees_with_scikit_learn(db: Any, name: str, merges: bool) -> None:
    _, predicted, actual, positive, _ = found = CLASSIFIERS[name]
    chosen, labels = predicted.argmax(1), np.unique(actual) if positive is None else [positive]
    precision, recall, *_ = metrics.precision_recall_fscore_support(
        actual, chosen, labels=labels, average="macro", zero_division=0
    )
    loss = metrics.log_loss(actual, predicted, labels=range(predicted.shape[1]))
    expected = {"accuracy": metrics.accuracy_score(actual, chosen), "recall": recall, "precision": precision}
    expected |= {"loss": loss, "skill": 1 + loss / np.log(np.bincount(actual)[actual] / len(actual)).mean()}
    if positive is not None:
        expected["observed_over_expected"] = np.sum(actual == positive) / predicted[:, positive].sum()
    pooled = figures(db, site_sums(found, merges))
    ours = values(pooled)
    assert all(one["low"] <= one["value"] <= one["high"] for one in pooled["metrics"].values())
    assert ours.pop("auc") == pytest.approx(auc_of(found), abs=0.02 if merges else 0.005)
    assert ours == pytest.approx(expected, abs=1e-12)
    assert (pooled["rows"], pooled["merged"]) == (len(actual), merges)


@pytest.mark.parametrize(("signal", "unit"), [(2, 1), (0, 1), (2, 1e9), (2, 1e-9)])
def test_a_regression_agrees_with_scikit_learn(db: Any, signal: float, unit: float) -> None:
    losses, predicted, actual, *_ = found = regressed(signal, unit)
    r2, mae = metrics.r2_score(actual, predicted), metrics.mean_absolute_error(actual, predicted)
    expected = {"r2": r2, "skill": r2, "mae": mae, "loss": losses.mean(), "mean_error": np.mean(predicted - actual)}
    assert values(figures(db, site_sums(found))) == pytest.approx(expected, rel=1e-9, abs=0)


def test_no_effect_shows_no_skill(db: Any) -> None:
    """Give every score both outcomes."""
    predicted, actual = np.tile(CLASSIFIERS["no effect"].predicted, (2, 1)), np.repeat([0, 1], 600)
    found = figures(db, site_sums(Predictions(-np.log(predicted[range(1200), actual]), predicted, actual, 1)))
    assert values(found)["auc"] == pytest.approx(0.5) and values(found, "high")["skill"] < 0
    # The Mann-Whitney statistic has this variance without an effect.
    assert values(found, "high")["auc"] - 0.5 == pytest.approx(1.96 * math.sqrt(1201 / 12 / 600**2), rel=0.01)


@pytest.mark.parametrize(("correct", "rows"), [(0, 7), (7, 7), (79, 86), (999_700, 1_000_000)])
def test_a_proportion_has_wilsons_interval(db: Any, correct: int, rows: int) -> None:
    expected = pytest.importorskip("scipy.stats").binomtest(correct, rows).proportion_ci(method="wilson")
    found = db.execute("SELECT federated.wilson(%s, %s)", [correct / rows, rows]).fetchone()[0]
    assert (found["low"], found["high"]) == pytest.approx(tuple(expected), abs=1e-5)


def test_small_sites_measure_the_design_effect_of_the_auc() -> None:
    """Expect no design effect from groups of independent rows, although a site has only three groups of each class."""
    groups, actual, totals = np.repeat(range(6), 5).tolist(), np.repeat([0, 1], 15), np.zeros(2)
    for predicted in np.random.default_rng(0).dirichlet([1, 1], (400, 30)):
        sums = sums_of(Predictions(np.ones(30), predicted, actual, 1), groups, False) or {}
        totals += sums["88"], sums["9"]
    assert totals[0] / totals[1] == pytest.approx(1, abs=0.1)


def test_students_quantile_agrees_with_scipy(db: Any) -> None:
    student = pytest.importorskip("scipy.stats").t
    for count in (2, 2.3, 3, 4, 10.9, 11, 30, 1e9):
        (found,) = db.execute("SELECT federated.t_quantile(%s)", [count]).fetchone()
        assert found == pytest.approx(student.ppf(0.975, count - 1), abs=5e-5)


def test_the_groups_with_errors_set_the_degrees_of_freedom(db: Any) -> None:
    """Misclassify two rows in each of 6 groups, among 100 groups of five rows."""
    student, errors = pytest.importorskip("scipy.stats").t, np.zeros((100, 5), int)
    errors[:6, :2] = 1
    found = Predictions(np.ones(500), np.tile([0.9, 0.1], (500, 1)), errors.ravel(), 1)
    size = errors.var() / (errors.mean(1).var() / 100) * (0.99 / 0.998) ** 2
    ours = figures(db, [sums_of(found, np.repeat(range(100), 5).tolist(), False)])["effective_rows"]
    assert ours == round(size * (student.ppf(0.975, 11) / student.ppf(0.975, 5)) ** 2)


def test_undefined_figures_are_omitted(db: Any) -> None:
    for rows in (1, 50):
        one_class = figures(db, [sums_of(take(CLASSIFIERS["two classes"], range(rows)), (), True)])
        assert not one_class["reliable"] and not {"auc", "recall", "skill"} & one_class["metrics"].keys()
    constant = Predictions(np.ones(50), np.full(50, 1.1), np.full(50, 0.1))
    assert values(figures(db, site_sums(constant))).keys() == {"loss", "mae", "mean_error"}


def test_every_site_must_send_sums(db: Any) -> None:
    parts = site_sums(found := CLASSIFIERS["two classes"])
    assert figures(db, [*parts, header(2, 1)]) == figures(db, parts)
    diverged = sums_of(found._replace(predicted=found.predicted * np.nan), (), False)
    for unusable in ([*parts, diverged], [*parts, *site_sums(regressed())], [header(2, 1)]):
        assert figures(db, unusable) is None


@pytest.mark.parametrize("found", [CLASSIFIERS["two classes"], classified([0.5, 0.3, 0.2], 600), regressed()])
def test_copies_within_a_group_do_not_narrow_intervals(db: Any, found: Predictions) -> None:
    rows = np.repeat(np.arange(len(found.losses)), 5).tolist()
    once, copied = figures(db, [sums_of(found, (), False)]), figures(db, [sums_of(take(found, rows), rows, False)])
    for end in ("low", "high"):
        assert values(copied, end) == pytest.approx(values(once, end), abs=0.001)


@pytest.mark.parametrize(("found", "sites"), [(CLASSIFIERS["two classes"], 75), (classified([0.05] * 20, 120, 3), 4)])
def test_coarse_bins_give_the_labelled_mean_of_the_aucs(db: Any, found: Predictions, sites: int) -> None:
    parts = [take(found, slice(site, None, sites)) for site in range(sites)]
    auc = figures(db, [sums_of(part, (), True) for part in parts])["metrics"]["auc"]
    assert auc["value"] == pytest.approx(np.mean(list(map(auc_of, parts))))
    assert auc["low"] < auc_of(found) < auc["high"]
    assert db.execute("SELECT federated.figure_text(%s)", [Jsonb(auc)]).fetchone()[0].startswith("mean 0.")
    assert "is_mean" not in figures(db, [sums_of(part, (), False) for part in parts])["metrics"]["auc"]


def test_a_mean_auc_names_only_the_rows_of_sites_with_both_outcomes(db):
    found = CLASSIFIERS["two classes"]
    parts = [take(found, slice(site, None, 75)) for site in range(75)]
    healthy = take(found, np.flatnonzero(found.actual == 0)[:10].tolist())
    auc = figures(db, [sums_of(part, (), True) for part in [*parts, healthy]])["metrics"]["auc"]
    assert auc["is_mean"] and auc["rows"] == len(found.losses)


@pytest.mark.parametrize("visits", [1, 7])
def test_a_merged_bin_has_five_persons(visits: int) -> None:
    random = np.random.default_rng(1)
    persons = np.repeat(np.arange(43), visits)
    scores = merged(random.uniform(0.1, 0.9, 43)[persons] + random.normal(0, 0.002, len(persons)), persons, 512)
    sizes = [len(set(persons[scores == score])) for score in set(scores)]
    assert min(sizes) >= 5 and len(sizes) >= 7


@pytest.mark.parametrize("slot", [0, 1, 3, 4, 5, 6, 7, 20, 30, 104, 105, 106, 500])
def test_impossible_sums_give_no_figures(db: Any, slot: int) -> None:
    sums = sums_of(CLASSIFIERS["86 rows"], (), True) or {}
    assert figures(db, [sums]) and figures(db, [sums | {str(slot): 860}]) is None


@pytest.mark.parametrize("cases", [0, 1, 2, 9])
def test_few_cases_have_a_poisson_interval(db: Any, cases: int) -> None:
    gamma = pytest.importorskip("scipy.stats").gamma
    found = Predictions(np.ones(200), np.tile([0.98, 0.02], (200, 1)), (np.arange(200) < cases).astype(int), 1)
    ratio = figures(db, site_sums(found))["metrics"]["observed_over_expected"]
    exact = (gamma.ppf(0.025, cases) if cases else 0, gamma.ppf(0.975, cases + 1))
    assert (4 * ratio["low"], 4 * ratio["high"]) == pytest.approx(exact, abs=0.03)


def test_a_point_of_a_multi_class_calibration_has_twenty_scores(db: Any) -> None:
    predicted = np.repeat([[0.96, 0.02, 0.02], [0.64, 0.18, 0.18]], [1, 31], 0)
    sums = sums_of(Predictions(np.ones(32), predicted, np.repeat([1, 0], 16)), (), False)
    points = db.execute("SELECT federated.calibration_curve(%s)", [Jsonb(sums)]).fetchone()[0]
    np.testing.assert_allclose(points, [[0.175, 0.25], [0.65, 0.5]], atol=0.005)


def test_merged_bins_have_five_rows() -> None:
    sums = sums_of(CLASSIFIERS["86 rows"], (), True) or {}
    rows = np.reshape([sums.get(str(slot), 0) for slot in range(FIRST_COUNT + 6, slot_count(2))], (-1, 2)).sum(1)
    assert rows.sum() == 86 and rows[rows > 0].min() >= 5


@pytest.mark.parametrize("found", [CLASSIFIERS["a rare class"], regressed(), regressed(unit=-1e9)])
def test_masked_sums_give_the_same_figures(db: Any, found: Predictions) -> None:
    def encode(sums: dict[str, float]) -> list[int]:
        slots = [sums.get(str(slot), 0) for slot in range(slot_count(2))]
        digits = [math.fmod(math.ldexp(one, 96 - 24 * place), 2**24) for one in slots[:ISLANDS] for place in range(12)]
        return list(map(int, digits + slots[ISLANDS:]))

    parts = site_sums(found)
    words = np.sum(list(map(encode, parts)), 0) % 2**32
    masked = db.execute("SELECT federated.figures(federated.decode_sums(%s))", [words.tolist()]).fetchone()[0]
    for key in ("value", "low", "high"):
        assert values(masked, key) == pytest.approx(values(figures(db, parts), key), rel=1e-9)


def test_one_misranked_row_leaves_a_useful_interval(db: Any) -> None:
    risks, actual = np.linspace(0.02, 0.98, 41), np.array([0] * 17 + [1] * 4 + [0] + [1] * 19)
    found = Predictions(np.ones(41), np.column_stack([1 - risks, risks]), actual, 1)
    auc = figures(db, [sums_of(found, (), False)])["metrics"]["auc"]
    assert auc["value"] == pytest.approx(1 - 4 / (23 * 18)) and 0.75 < auc["low"] < 0.95
