"""A site pairs its losses with those of a session's base, if it is asked to and has agreed."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from sites import as_agreed, settings_with
from test_recipe_algorithms import INPUTS

from federated._island.task import state_of
from federated._read.split import all_held_out
from federated._site import base_losses, dataset
from federated._site.consent.dry_run import DryRunTask
from federated._site.folder import Folder
from federated._site.gate import Gate, not_agreed
from federated._site.settings import SHARES
from federated._site.validation import Turn
from federated.recipes import recipe_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


class PairingSite:
    """Answers each task with a new Turn, so that only its folder lasts, as after a restart."""

    def __init__(self, training: Any, file: Path, folder: Path) -> None:
        self.recipe, self.folder = recipe_of(training, "salt"), Folder(folder)
        self.reading = dataset.Reading(file, *dataset.load(self.recipe, file, {}))
        whole = all_held_out(self.reading.examples)
        self.data = replace(whole, held_out=whole.held_out[:12], held_out_groups=[0, 1, 2, 3] * 3)
        summary = dataset.summary_of([self.reading], self.recipe, 0)
        self.settings = as_agreed(settings_with(training=training, share=SHARES, summary=summary))
        self.slots, self.net = summary.get("sum_slots", 104) + 1, self.recipe.build().eval()

    def sums(self, kind: str, **keys: Any) -> Any:
        document = {"kind": kind, "session_id": "s", "round": 1, "total_rounds": 1, "config": {}}
        (file := self.folder.path / "task").write_text(json.dumps(document | {"sum_slots": self.slots} | keys))
        turn = Turn(self.settings, self.folder, self.recipe, self.reading, {"FED_MODEL": "", "FED_TASK": str(file)})
        task = DryRunTask(self.data, {})
        with torch.no_grad():
            turn.evaluation(self.recipe.session_metrics)(self.net, task)
        return Gate(self.settings).ask(message={"sums": state_of(task).sums or {}})["message"].get("sums", {})

    def losses(self) -> Any:
        rows = self.data.held_out
        return np.array([self.recipe.example_losses(self.net, rows[at : at + 1]).item() for at in range(len(rows))])


@pytest.fixture(params=["table", "chat"])
def site(request: Any, server: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PairingSite:
    monkeypatch.chdir(tmp_path)
    options, file = INPUTS[request.param]()
    return PairingSite(server.create(tmp_path.name, request.param, **options).training, file, tmp_path)


def test_changes_are_summed_by_person(site: PairingSite) -> None:
    site.sums("train")
    before = site.losses()
    torch.manual_seed(0)
    for parameter in (one for one in site.net.parameters() if one.requires_grad):
        parameter.data += torch.randn_like(parameter) / 3
    weights = np.array([site.recipe.example_weight(one) for one in site.data.held_out])
    changes = ((site.losses() - before) * weights / weights.mean()).reshape(3, 4).sum(0)
    sums = site.sums("evaluate")
    expected = [4, 12, 1, *(np.sum(changes**power) for power in (1, 2, 3))]
    assert changes.all()
    assert [sums[slot] for slot in ("90", "91", "97", "80", "83", "85")] == pytest.approx(expected, rel=0.01)

    assert "80" not in site.sums("evaluate", session_id="joined late")
    decoy = site.sums("evaluate", session_id="joined late", config={"secagg_metrics": "masked"})
    assert decoy["80"] and "97" not in decoy
    site.reading = replace(site.reading, sha256="other rows")
    assert "80" not in site.sums("evaluate")


def test_pairs_need_a_request_and_consent(site: PairingSite) -> None:
    assert "97" in site.sums("train") and Gate(site.settings).summary()["terms"]["pairs"]
    # A masked session asks for this many if one of its sites offers no pairs.
    assert "91" not in site.sums("train", sum_slots=site.slots - 1)

    current = site.settings
    site.settings = replace(current, agreed=tuple(set(current.agreed) - {"counts"}))
    assert not site.sums("train") and "pairs" not in Gate(site.settings).summary()["terms"]
    assert not_agreed(site.settings)

    site.settings = replace(current, share=("cohort",))
    assert not site.sums("train") and "pairs" not in Gate(site.settings).summary()["terms"]
    site.settings, site.recipe = current, site.recipe.with_privacy()
    assert not site.sums("train")


def test_stored_losses_are_bounded_and_checked(tmp_path: Path) -> None:
    for number in range(12):
        base_losses.store(file := tmp_path / str(number), np.ones(3))
    assert len(list(tmp_path.iterdir())) == base_losses.KEPT_SESSIONS
    assert base_losses.load(file, 3).tolist() == [1, 1, 1] and base_losses.load(file, 4) is None
    file.write_text("[1, 1")
    assert base_losses.load(file, 3) is None
