"""Tests auto_settings with real recipes and sites. sql/auto_settings.sql tests its rules."""

import json
import subprocess
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss
from support.site import COLUMNS, clinic  # noqa: F401 - a fixture
from test_study import fed, workspace  # noqa: F401 - a fixture

from federated._island.models.rates import scheduled_rate
from federated._local.fed_simulate import partition
from federated._util import program
from federated._workload.training import DESCRIPTORS
from federated.recipes import recipe_class


def test_the_coordinator_knows_the_recipes_defaults(clinic):  # noqa: F811
    query = "SELECT defaults FROM federated.recipe_profile(jsonb_populate_record(NULL::federated.workloads, %s))"
    for recipe, first in (("chat", 2), ("table", 3)):
        for revision in range(first, len(DESCRIPTORS[recipe]) + 1):
            known = clinic.sql(query, json.dumps({"training": {"recipe": recipe, "recipe_revision": revision}}))
            assert known == {
                key: recipe_class(recipe, revision).config[key] for key in ("local_epochs", "learning_rate")
            }


def test_the_rate_suits_the_target_unless_even_the_default_is_given(clinic):  # noqa: F811
    for target, given, rate in (("ill", {}, 0.005), ("dose", {}, 0.003), ("ill", {"learning_rate": 0.002}, 0.002)):
        name = f"{target}-{len(given)}"
        clinic.creator.create(name, "table", columns=COLUMNS, target=target, config=given)
        plan = clinic.sql("SELECT federated_plan_session(federated_find_workload(%s), 10)", name)
        assert plan["config"]["learning_rate"] == rate


def test_fed_session_show_repeats_the_choice(clinic):  # noqa: F811
    run = clinic.session()
    command = [program.path(), "session", "show", run.id, "--dsn", clinic.cluster.dsn("alice")]
    shown = subprocess.run(command, capture_output=True, text=True, check=True)
    assert run.document["settings_note"]["text"] in shown.stderr


def test_a_site_computes_the_coordinators_schedule(clinic):  # noqa: F811
    query = "SELECT array_agg(federated.scheduled_rate(%s, n, 6)) FROM generate_series(1, 6) n"
    for name in ("constant", "linear", "cosine"):
        config = {"learning_rate": 0.5, "learning_rate_schedule": name, "warmup_rounds": 2, "min_learning_rate": 0.1}
        rates = [scheduled_rate(0.5, config, number, 6) for number in range(1, 7)]
        assert rates == pytest.approx(clinic.sql(query, json.dumps(config)))


def write_sites(count):
    """Write 100 rows for each site, with four classes and a linear truth."""
    draw = np.random.default_rng(0)
    rows = pd.DataFrame(inputs := draw.normal(size=(100 * count, 4)).round(2), columns=list("pqrs"))
    rows["outcome"] = np.array(list("abcd"))[(2 * inputs + draw.gumbel(size=inputs.shape)).argmax(1)]
    rows.assign(site=[f"site{number % count}" for number in rows.index]).to_csv("table.csv", index=False)


def logistic_loss(trained, tested):
    trained, tested = (pd.DataFrame([row for _, row in sheet.rows]) for sheet in (trained, tested))
    model = LogisticRegression().fit(trained[list("pqrs")].astype(float), trained.outcome)
    return log_loss(tested.outcome, model.predict_proba(tested[list("pqrs")].astype(float)), labels=list("abcd"))


def test_small_sites_get_most_of_what_scikit_learn_gains_by_pooling(monkeypatch, capsys):
    splits, set_aside = [], partition.set_aside
    monkeypatch.setattr(partition, "set_aside", lambda *given: splits.append(set_aside(*given)) or splits[-1])
    write_sites(8)
    torch.manual_seed(0)
    assert fed("simulate table.csv --by site --target outcome --config seed=1") == 0
    assert "auto_settings chose local_epochs 10 (a typical site has about 63 rows)" in capsys.readouterr().out
    kept, tests = splits[0]
    alone = np.mean([logistic_loss(kept[site], tests[site]) for site in kept])
    pooled = logistic_loss(*(partition.pooled(list(side.values())) for side in (kept, tests)))
    models = json.loads(Path("simulation/comparison.json").read_text())["federation"]["models"]
    assert alone - models["federated"]["loss"]["value"] >= 0.7 * (alone - pooled) > 0
