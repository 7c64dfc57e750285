"""With local_steps a round is a number of batches, and successive rounds continue through the data."""

import json
from types import SimpleNamespace

import numpy as np
import pytest
from conftest import add_island, in_background
from sites import settings_with
from support.coordinator import ignoring_conditions
from test_recipe_algorithms import COLUMNS, table

from federated import FederatedError
from federated._island.worker import Declined
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated._site.settings import Bounds
from federated._site.validation import Turn
from federated.recipes import Examples, recipe_of, steps

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.mark.parametrize("count", [1, 3, 10, 24, 50])
def test_rounds_use_all_examples_equally_often(count):
    def batches(number):
        config = {"local_steps": 3, "batch_size": 4, "seed": 5}
        return list(steps(DryRunTask(Examples(list(range(count)), [], {}), config, number)))

    rounds = [batches(number) for number in range(1, 10)]
    assert {tuple(map(len, one)) for one in rounds} == {(min(4, count),) * 3}
    so_far = np.zeros(count, int)
    for one in rounds:
        uses = np.bincount(np.concatenate(one), minlength=count)
        so_far += uses
        assert np.ptp(uses) <= 1 and np.ptp(so_far) <= 1
    assert batches(4) == rounds[3], "a restarted site continues at the same place"


def train(cluster, server, name, sizes, policy=None, **config):
    """Run two rounds, and return the session and the number of examples in each step of any Island."""
    training, seen = server.create(name, "table", **COLUMNS).training, []
    run, threads = server.start(name, 2, min_participants=len(sizes), batch_size=4, **config), []
    for size in sizes:
        recipe, island = recipe_of(training, "salt"), add_island(cluster, f"{name}-{size}")
        data = dataset.load(recipe, table()[1], {})[1]
        data.trained = data.trained[:size]
        recipe.redrawn = lambda batch: seen.append(len(batch)) or batch
        island._inner.options.update({"policy": str(policy)} if policy else {})
        threads.append(
            in_background(island, name, recipe.build(), recipe.train, samples=data, evaluate=recipe.evaluate)
        )
    for thread in threads:
        thread.join()
    return run, seen


@pytest.mark.parametrize("masks", [False, True])
def test_sites_take_the_same_steps_and_keep_their_weights(cluster, server, tmp_path, monkeypatch, masks):
    monkeypatch.chdir(tmp_path)
    run, seen = train(cluster, server, f"steps{masks:d}", (10, 30, 70), local_steps=3, secure_aggregation=masks)
    assert (run.status, seen) == ("completed", [4] * 18)
    assert run.document["rounds"][0]["samples"] == 110


def test_a_policy_limits_the_epochs(cluster, server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (policy := tmp_path / "policy.json").write_text('{"max_local_epochs": 2}')
    with ignoring_conditions(cluster):
        run, _ = train(cluster, server, "limited", (9, 10, 70), policy, local_steps=5, local_epochs=1)
    done = {one["host_id"]: one["rounds_completed"] for one in run.document["participants"]}
    assert done == {"limited-9": 0, "limited-10": 2, "limited-70": 2}
    assert "would exceed the site's limit on local epochs" in json.dumps(run.document)


def test_a_site_declines_before_it_trains(tmp_path, capsys):
    def check(count):
        (task := tmp_path / "task").write_text('{"kind": "train", "config": {"local_steps": 5, "batch_size": 4}}')
        settings, files = settings_with(bounds=Bounds(max_local_epochs=2)), {"FED_TASK": task, "FED_MODEL": ""}
        Turn(settings, None, None, SimpleNamespace(evaluated=range(count)), files).check()

    check(10)
    with pytest.raises(Declined, match="too_many_steps"):
        check(9)
    assert "5 steps: --max-epochs 2 allows 4 here" in capsys.readouterr().out


def test_credits_count_the_samples_processed(cluster):
    config = {"price": {"per_thousand_samples": 1000, "max_samples": 500}, "local_steps": 3, "batch_size": 4}
    with cluster.connect() as admin:
        query = "SELECT federated.update_price(%s, 100) = 12e6 AND federated.update_price(%s, 7) = 7e6"
        assert admin.execute(f"SELECT WHERE ({query})", [json.dumps(config)] * 2).rowcount == 1


def test_epsilon_is_refused(server):
    with pytest.raises(FederatedError, match="cannot be used with epsilon"):
        server.create("noisy steps", "table", epsilon=3, config={"local_steps": 3}, **COLUMNS)
    server.create("noisy steps", "table", epsilon=3, **COLUMNS)
    with pytest.raises(FederatedError, match="fixes the steps of a round"):
        server.start("noisy steps", 2, local_steps=3)
