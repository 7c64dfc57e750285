"""A site sends score bins and counts of missing cells only as its consent allows."""

import itertools
import json
from collections import Counter

import pytest
import torch
from sites import settings_with
from support.coordinator import token
from support.site import COLUMNS, clinic, patients  # noqa: F401 - a fixture

import federated
from federated._island.task import state_of
from federated._site import dataset, runner
from federated._site.consent.dry_run import DryRunTask
from federated._site.folder import Folder
from federated._site.gate import Gate
from federated._site.validation import Turn
from federated.recipes import new_training, recipe_of

SHARES = ("counts", "validation", "site-results", "cohort")
MISSING = {"age": 3, "dose": 2}
# Each kind of task that evaluates has these keys in its document and in its config.
TASKS = {
    "training round": ({"kind": "train", "total_rounds": 2}, {}),
    "final evaluation": ({"total_rounds": 2}, {}),
    "held-out validation": ({}, {}),
    "external validation": ({"external": True}, {}),
    "fold": ({"total_rounds": 2}, {"validation": {"fold": 1, "parts": 2}}),
}
# Only the tasks of rounds without secure aggregation have a round_id.
MASKING = {
    "masked": ({}, {"secagg_metrics": "masked"}),
    "plain": ({"round_id": 1}, {}),
    "only the update is masked": ({}, {"secagg_metrics": "visible"}),
    "a plain round claims masking": ({"round_id": 1}, {"secagg_metrics": "masked"}),
}


def read_file(recipe_name, file, columns=COLUMNS):
    recipe = recipe_of(new_training(recipe_name, columns=columns, target="ill"), "salt")
    return recipe, dataset.Reading(file, *dataset.load(recipe, file, {}))


def bin_sizes(sums, classes):
    """Return the rows in each occupied score bin, by the slot layout in docs/dev/statistics.md."""
    first, sizes = 104 + 3 * classes, Counter()
    for slot, count in sums.items():
        if int(slot) >= first:
            sizes[(int(slot) - first) // 2] += count
    return list(sizes.values())


@pytest.mark.parametrize(("classes", "curves"), [(2, 1), (3, 3)])
@pytest.mark.parametrize("first", ["masked", "plain"])
@pytest.mark.parametrize("kind", TASKS)
def test_unmasked_score_bins_have_five_rows(tmp_path, kind, first, classes, curves):
    """A validation stores its first answer, which must also suit a later task with different masking."""
    columns = COLUMNS | {"ill": {"values": ["yes", "no", "unsure"][:classes]}}
    recipe, reading = read_file("table", patients(tmp_path / "a.csv", 200), columns)
    # An untrained model would put all rows into one bin.
    net = recipe.build()
    net.linear.weight.data[0, :2] = torch.tensor([0.1, -0.1])
    files = {name: tmp_path / name for name in ("FED_MODEL", "FED_TASK")}
    files["FED_MODEL"].write_text("weights")
    for masking in (first, *MASKING):
        keys, config = (own | other for own, other in zip(TASKS[kind], MASKING[masking], strict=True))
        document = {"kind": "evaluate", "total_rounds": 0, "sum_slots": 4000, "config": config, **keys}
        files["FED_TASK"].write_text(json.dumps(document))
        turn = Turn(settings_with(share=SHARES, compare=False), Folder(tmp_path), recipe, reading, files)
        turn.check()
        task = DryRunTask(turn.examples(), {})
        turn.evaluation(lambda *_: {"loss": 1})(net, task)
        sizes = bin_sizes(state_of(task).sums, classes)
        assert sum(sizes) == curves * len(task.data.held_out) and len(sizes) > curves
        assert (min(sizes) == 1) if masking == "masked" else (min(sizes) >= 5), masking


def with_missing_cells(file):
    file.write_text(file.read_text() + ",1,yes\n" * MISSING["age"] + "50,,no\n" * MISSING["dose"])
    return file


@pytest.mark.parametrize("recipe_name", ["table", "regression"])
def test_only_cohort_adds_labels_and_missing_cells_to_the_summary(tmp_path, recipe_name):
    recipe, reading = read_file(recipe_name, with_missing_cells(patients(tmp_path / "a.csv", 60)))
    summary = dataset.summary_of([reading], recipe, 1)
    subsets = [share for size in range(5) for share in itertools.combinations(SHARES, size)]
    for share, validate_only in itertools.product([None, *subsets], [False, True]):
        terms = {"summary": summary, "share": share, "validate_only": validate_only}
        sent = Gate(settings_with(**terms)).summary()
        if share and "cohort" in share:
            assert sent.pop("missing") == MISSING
        # A site that joined before --share existed has agreed to send its label counts.
        if share is None or "cohort" in share:
            assert sent.pop("labels") == summary["labels"]
        assert sent.keys() - {"terms"} == {"examples", "left_out", "seconds_a_round"}, share
        assert Gate(settings_with(**terms, training={"privacy": {"epsilon": 3}})).summary() == {}


def test_missing_cells_reach_the_coordinator_only_with_cohort(clinic, monkeypatch):  # noqa: F811
    def received(workload=clinic.name):
        (island,) = clinic.site.connection.open().rows("islands", host_id=clinic.name)
        return island["capabilities"]["data"][workload]

    # The commands of this process stop after the enrollment, before a running site would replace its summary.
    monkeypatch.setattr(runner, "run", lambda data: None)
    with_missing_cells(clinic.file)
    without_cohort = "--share=counts,validation,site-results"
    clinic.fed("join", *clinic.invitation(), "--yes", without_cohort)
    assert received()["examples"] == 205 and not received().keys() & {"labels", "missing"}
    assert "missing" not in clinic.events("agreed")[-1]["told"]

    # Joining a second workload sends the summaries of both.
    clinic.creator.create(other := "shared-cohort", "table", columns=COLUMNS, target="ill")
    admin = federated.connect(url=clinic.api.url, token=token(clinic.cluster, "root", "admin"))
    (code := clinic.folder / "code").write_text(admin.invite(other, clinic.name))
    clinic.fed("join", clinic.api.url, clinic.file, "--code-file", code, "--yes", "--share=cohort")
    assert received(other)["missing"] == MISSING and "missing" not in received()

    # A running site sends the summary of its new file.
    clinic.start("--resume", clinic.name, with_missing_cells(patients(clinic.folder / "new.csv", 220)))
    clinic.until(lambda: received()["examples"] == 225)
    assert "missing" not in received()
