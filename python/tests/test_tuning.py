"""Tests that tuning does no harm, and that training alone is a fair baseline."""

import json
import signal

import numpy as np
import pytest
from support.site import clinic, patients  # noqa: F401 - a fixture
from test_comparison import examples_of, ward  # noqa: F401 - a fixture

from federated._evaluate.training import Alone, recipe_trainer, stopping_point
from federated._island.models.adapters import module_model
from federated._site.model.compare import pending_comparisons


def test_training_alone_follows_the_schedule_and_tuning_does_not_take_its_peak(ward, tmp_path):  # noqa: F811
    config, rates = {"learning_rate": 0.012, "learning_rate_schedule": "linear"}, {}
    trainer = recipe_trainer(ward.recipe, module_model(ward.recipe.build()), ward.data, config, "north", tmp_path, 4)
    trainer.train = lambda _, task: rates.setdefault(task.folder.name, []).append(task.learning_rate)
    list(Alone.start(trainer, ward.base).train(trainer, 5, 5))
    trainer.tune(ward.base)
    assert rates["alone"] == rates["twin"] == rates["replica"] == pytest.approx([0.012, 0.009, 0.006, 0.003, 0.002])
    assert {*rates["tuned"], *rates["tuned twin"]} == {0.002}


@pytest.mark.parametrize(
    ("losses", "groups", "chosen"),
    [([1, 0.6, 1], 4, 3), ([1, 0.6, 1], 40, 2), ([1, 0.99, 1], 40, 3), ([1, 2, np.inf], 2, 1), ([-1, -2, -1], 40, 2)],
)
def test_only_clear_evidence_stops_training_early(losses, groups, chosen):
    assert stopping_point([np.array([loss]) for loss in losses], groups) == (chosen, 0)


def test_a_model_that_tuning_has_spoiled_is_rejected(ward):  # noqa: F811
    trainer = ward.trainer(local_epochs=10)
    trained = trainer.one_round("joint", ward.base, 1, 1)
    diverged = {name: np.full_like(value, np.nan) for name, value in trained.items()}
    assert not trainer.tuning_harm(ward.base, trained) and not trainer.tuning_harm(trained, trained)
    assert "raised the loss" in trainer.tuning_harm(trained, ward.base) and trainer.tuning_harm(trained, diverged)


def test_a_site_keeps_the_joint_model_if_tuning_raises_its_loss(clinic, tmp_path):  # noqa: F811
    """Give the held-out patients the opposite diagnosis, so that all further training harms them."""

    def write(wrong):
        header, *rows = patients(clinic.file, 300, wrong=wrong).read_text().split()
        clinic.file.write_text("\n".join([f"{header},id", *(f"{row},p{n}" for n, row in enumerate(rows))]))
        return [tuple(map(float, row.split(",")[:2])) for row in rows]

    name, inputs = clinic.name, write(())
    clinic.creator.create(name, "table", columns=clinic.training["options"]["columns"], target="ill", group="id")
    clinic.start(*clinic.invitation(["--use", "tuned", "--compare", "no"]), "--yes")
    scaled = examples_of(clinic.site).held_out.matrix[:, :2].astype(float)
    held_out = set(map(tuple, ((scaled + 1) * [50, 5]).round(1)))
    write({line for line, row in enumerate(inputs) if row in held_out})
    version = clinic.train(auto_settings=True, publish="last", make_current="always")
    reason = f"joint model of version {version} stays in use, because tuning raised the loss"
    clinic.until(lambda: reason in clinic.log.read_text())

    clinic.stop(signal.SIGKILL)
    clinic.start("--resume", name)
    assert reason in clinic.fed("status") and not pending_comparisons(clinic.site)
    said, (header, *_) = clinic.ask()
    assert header[3] == f"ill ({name}-{version})" and "not ready" not in said
    assert f"version {version} of {name} was exported" in clinic.fed(
        "model", "export", name, tmp_path / "out", "--as", "merged"
    )
    assert "joint" not in json.loads((clinic.home.models / "newest.json").read_text())
