"""The last round of a private table model, which corrects its risks."""

import random

import numpy as np
import pytest

torch = pytest.importorskip("torch")

from test_record_privacy import COLUMNS, independent, task  # noqa: E402

from federated.recipes import new_training, privacy, recipe_of, schema_of, with_privacy  # noqa: E402
from federated.recipes.table import calibration  # noqa: E402


@pytest.fixture
def recipe(monkeypatch):
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    return recipe_of(with_privacy(new_training("table", columns=COLUMNS, target="ill"), 3, {}))


def patients(count):
    """About 7 % of them are ill."""
    draw = np.random.default_rng(count)
    inputs = draw.uniform(-1, 1, (count, 2))
    is_ill = draw.random(count) < 1 / (1 + np.exp(3.1 - 2 * inputs[:, 0]))
    return [(row, [float(ill), float(not ill)]) for row, ill in zip(inputs.tolist(), is_ill, strict=True)]


def train(recipe, net, data, number=10, total=10, config=None, **mechanism):
    """Run one round, and return the histogram that it leaves."""
    given = task(data, **{**recipe.privacy, "noise_multiplier": 3.2, **mechanism})
    given.round, given.total_rounds, given.config = number, total, config or {}
    privacy.PrivateTrainer(recipe).train(net, given)
    return net.calibration.running_mean[:-1].clone()


def test_risks_are_right_on_average_after_the_last_round(recipe):
    net, data, ratios = recipe.build(), independent(patients(4000)), []
    for number in range(1, 11):
        train(recipe, net, data, number, clip_norm=8)
        logits, labels = recipe.logits_and_labels(net, data.trained)
        ratios.append(float((labels == 0).sum() / logits.detach().softmax(1)[:, 0].sum()))
    assert ratios[-2] > 2 and 0.85 < ratios[-1] < 1.15


def test_each_training_person_counts_once(recipe):
    data = independent(patients(600), patients(50), [max(299, index) for index in range(600)])
    counts = train(recipe, recipe.build(), data, unit="person", sampling_rate=1, noise_multiplier=1e-9)
    assert counts.sum() == pytest.approx(301)


def test_every_cell_has_the_charged_noise(recipe):
    counts = torch.stack([train(recipe, recipe.build(), independent([])) for _ in range(30)])
    assert counts.all() and counts.std() == pytest.approx(3.2 / 0.2 / 10**0.5, rel=0.05)


@pytest.mark.parametrize("given", [(9, 10), (2, 2), (10, 10, {"aggregation": "median"})])
def test_any_other_round_trains_and_drops_an_earlier_histogram(recipe, given):
    net, data = recipe.build(), independent(patients(100))
    assert train(recipe, net, data).any() and not net.linear.weight.any()
    assert not train(recipe, net, data, *given).any() and net.linear.weight.any()


def test_the_coordinator_announces_exactly_the_sessions_that_do_not_calibrate(recipe, server):
    server.create("calibrated", "table", columns=COLUMNS, target="ill", epsilon=3)
    server.create("ranking", "table", columns=COLUMNS, target="ill", epsilon=3, calibrate=False)

    def plan(workload, rounds, config):
        request = {"total_rounds": rounds, "config": {"epsilon_budget": 3, **config}}
        number = server._coordinator.workload_id(workload)
        planned = server._coordinator.call("plan_session", base_workload_id=number, **request)
        return planned["config"], any("not calibrated" in notice for notice in planned["notices"])

    keeps = [{}, {"algorithm": "fed_prox"}, {"secure_aggregation": True, "min_participants": 3}]
    drops = [{"aggregation": "median"}, {"algorithm": "fed_adam"}, {"dp_sigma": 1.5}]
    drops += [{"update_encoding": "bf16"}, {"download_encoding": "bf16"}]
    for rounds, given in [(2, {}), *((3, given) for given in keeps + drops)]:
        config, is_announced = plan("calibrated", rounds, given)
        counts = train(recipe, recipe.build(), independent(patients(9)), config["dp_record"]["rounds"], rounds, config)
        assert is_announced == (not counts.any()) == (rounds == 2 or given in drops), given
    assert not plan("ranking", 2, {})[1]


def test_existing_workloads_keep_their_tensors(recipe):
    old = {**recipe.training, "recipe_revision": 2}
    assert recipe.build().state_dict().keys() - schema_of(old).build().state_dict().keys() == {
        "calibration.running_mean"
    }


def test_the_fit_recovers_slope_and_intercept_and_ignores_pure_noise():
    noise = np.random.default_rng(0).normal(0, 3, calibration.SIZE)
    risks = 1 / (1 + np.exp(1 - 0.5 * np.arange(-calibration.REACH, calibration.REACH + 1)))
    counts = noise.copy()
    counts[: calibration.CELLS] += 1000 * np.stack([1 - risks, risks], 1).ravel()
    assert calibration.slope_and_intercept((*counts, 1)) == pytest.approx((0.5, -1), abs=0.03)
    assert calibration.slope_and_intercept((*noise, 1)) == calibration.slope_and_intercept((*counts, 0.5)) == (1, 0)
