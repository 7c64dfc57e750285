"""Tests several labels for one example, and the calibrated start of a classifier's head."""

import shutil

import numpy as np
import pytest
import test_image
import test_text
import torch
from sklearn import metrics
from test_documents import ngram_recipe, write_table
from test_sums import db, figures, site_sums, values  # noqa: F401

from federated import FederatedError
from federated._island.models import adapt
from federated._site import dataset
from federated._use.exports.formats import open_folder
from federated._use.predictors.base import sheet_of_records
from federated._use.predictors.loading import classifier_of
from federated._use.predictors.text import NgramPredictor
from federated.recipes import recipe_of
from federated.recipes.classifier.base import predictions_of, report_of
from federated.recipes.classifier.calibration import CountedStatistics, LabelSetStatistics
from federated.recipes.classifier.head import Head, Statistics
from federated.recipes.classifier.label_sets import label_sets
from federated.recipes.classifier.sample import draft_labels
from federated.recipes.sums import FIRST_COUNT, header, slot_count
from federated.recipes.targets import label_losses

NAMES = ["a", "b, c", "d"]


def lists(*cells):
    return [{"label": cell} for cell in cells]


@pytest.mark.parametrize(
    ("rows", "answers", "expected"),
    [
        ([{"A": "Yes", "d": 0.0}, {"A": False, "d": ""}, {"A": "maybe"}, {}], {}, [(1, -1, 0), (0, -1, -1)]),
        ([{"x": ""}, {"x": -1, "d": 1}], {"a": "x", "map:x:": "no", "map:a:-1": "unknown"}, [(0, -1, -1), (-1, -1, 1)]),
        (lists("a; b, c", "b, c", "none", [], ""), {}, [(1, 1, -1), (0, 1, -1), (0, 0, -1), (0, 0, -1)]),
        (lists("a,d", "a|d", ["a", "d"], "['a', 'd']", "{a,d}"), {}, [(1, -1, 1)] * 5),
        (lists("a", "old"), {"annotated": "all", "map:label:old": "d"}, [(1, 0, 0), (0, 0, 1)]),
        (lists("a", "other"), {"annotated": "d"}, [(1, -1, 0), (-1, -1, 0)]),
    ],
)
def test_layouts(rows, answers, expected):
    found, left_out = label_sets(sheet := sheet_of_records(rows, answers), NAMES, {})
    assert list(found.values()) == expected and len(found) + len(left_out) == len(rows)
    assert bool(sheet.warnings) == ("other" in str(rows) or "map:x:" in answers)
    sheet.refuse_unused_answers()


def test_repeated_texts_merge_within_their_group():
    rows = [{"label": label, "client": client} for label, client in zip("ada", "xxy", strict=True)]
    recipe = ngram_recipe(labels=NAMES, multi_label=True, group="client")
    found, left_out = recipe.labelled(sheet_of_records(rows, {}), dict.fromkeys((1, 2, 3), "same"))
    assert found == {1: ("same", (1, -1, 1)), 3: ("same", (1, -1, 0))} and list(left_out) == [2]


def test_a_label_that_nobody_annotated_is_not_trained_or_predicted(tmp_path):
    recipe = ngram_recipe(labels=test_text.LABELS, multi_label=True)
    file = write_table(tmp_path / "notes.csv", [("text", "label"), *test_text.notes(0, 40, ["heart", "lung"])])
    adapt(test_image.trained(recipe, dataset.load(recipe, file, {})[1])).save(model := tmp_path / "model.safetensors")
    (row,) = NgramPredictor(recipe.training, model).predict(["cough wheeze \ud83d"])
    assert (row["label"], row["p(skin)"]) == (["lung"], 0.5)


def test_refusals():
    for answers, keys, message in (({}, None, "with epsilon"), ({}, {}, "none of"), ({"annotated": "z"}, {}, '"all"')):
        with pytest.raises(FederatedError, match=message):
            label_sets(sheet_of_records(lists("other"), answers), NAMES, keys)
    for options in ({"multi_label": "yes"}, {"multi_label": True, "positive": "a"}):
        with pytest.raises(FederatedError, match="multi_label"):
            ngram_recipe(**options)


@pytest.mark.parametrize(
    ("rows", "options", "counts", "is_multi_label"),
    [
        ([{"a": 1, "b": "no", "year": 2020, "empty": ""}], {}, {"a": 1, "b": 0}, True),
        ([{"a": 1, "b": 0, "label": "x"}], {}, {"x": 1}, False),
        (lists(["a", "b"], ["A"]), {}, {"a": 2, "b": 1}, True),
        (lists("a;b", "none"), {"multi_label": True}, {"a": 1, "b": 1}, True),
        (lists("a;b", "none"), {}, {"a;b": 1, "none": 1}, False),
    ],
)
def test_drafts(rows, options, counts, is_multi_label):
    draft = draft_labels(sheet_of_records(rows, {}), options)
    assert (draft.counts, draft.is_multi_label) == (counts, is_multi_label)


@pytest.mark.parametrize("labels", [2, 20])
def test_figures_use_only_known_labels(db, labels):  # noqa: F811
    random = np.random.default_rng(0)
    logits = random.normal(-1, 2, (400, labels))
    risks = 1 / (1 + np.exp(-logits))
    truth = (random.random(risks.shape) < risks).astype(int)
    truth[:150, 0] = truth[300:, 1] = -1
    known = [(marks[marks >= 0], scores[marks >= 0]) for marks, scores in zip(truth.T, risks.T, strict=True)]
    expected = {
        "auc": np.mean([metrics.roc_auc_score(y, p) for y, p in known]),
        "recall": np.mean([metrics.recall_score(y, p > 0.5) for y, p in known]),
        "precision": np.mean([metrics.precision_score(y, p > 0.5) for y, p in known]),
        "loss": sum(metrics.log_loss(y, p, normalize=False) for y, p in known) / truth.size,
        "accuracy": np.mean(truth == (risks > 0.5), 1, where=truth >= 0).mean(),
    }
    given = torch.tensor(logits), list(enumerate(truth.tolist()))
    parts = [*site_sums(predictions_of(*given, None)), header(labels, None, True)]
    pooled, local = figures(db, parts), report_of(*given, list(range(labels)), None)["metrics"]
    for name, value in expected.items():
        assert local[name] == pytest.approx(value)
        assert values(pooled)[name] == pytest.approx(value, abs=0.002 if name == "auc" else 1e-9)
        assert values(pooled, "low")[name] < value < values(pooled, "high")[name]
    baseline = sum(metrics.log_loss(y, np.full(len(y), y.mean()), normalize=False) for y, _ in known) / truth.size
    assert pooled["baseline_loss"] == pytest.approx(baseline) and pooled["rows"] == 400
    assert max(int(slot) for part in parts for slot in part) < slot_count(labels, True)
    assert figures(db, [*parts, {**parts[-1], str(FIRST_COUNT): 1}]) is None


def assert_exported_labels(recipe, path, inputs, expected, folder):
    net = test_image.trained(recipe, dataset.load(recipe, path, {})[1])
    predictor = classifier_of(recipe.training, *open_folder(test_text.exported(recipe, net, folder, "merged")))
    assert predictor.net.config.problem_type == "multi_label_classification"
    assert [row["label"] for row in predictor.predict(inputs)] == expected
    assert predictor.predict(inputs, threshold=0)[0]["label"] == recipe.class_names


@pytest.mark.parametrize("rank", [0, 2])
def test_an_encoder_predicts_several_labels(rank, tmp_path):
    rows = [(text, label + "; skin" * (label == "lung")) for text, label in test_text.notes(0, 150)]
    recipe = test_text.recipe_on(test_text.write_base(tmp_path / "base", "bert"), multi_label=True, rank=rank)
    file = write_table(tmp_path / "notes.csv", [("text", "label"), *rows])
    texts = ["the cough breath wheeze", "a pulse valve chest"]
    assert_exported_labels(recipe, file, texts, [["lung", "skin"], ["heart"]], tmp_path)


def test_an_image_in_two_folders_has_both_labels(tmp_path):
    scans = test_image.write_images(tmp_path / "scans", 15)
    shutil.copytree(scans / "red", scans / "blue/copies")
    recipe = test_image.recipe_on(test_image.write_base(tmp_path / "base", "dinov2"), multi_label=True)
    new = test_image.write_images(tmp_path / "new", 1, seed=1)
    assert_exported_labels(recipe, scans, new, [["blue"], ["green"], ["blue", "red"]], tmp_path)


def first_loss(statistics, signal, seed):
    """Return the loss on new rows after three sites have averaged 90 rows, less that of their class frequencies."""
    torch.manual_seed(seed)
    truth = torch.arange(1090) % 2
    embeddings = 0.1 + (torch.randn(1090, 96) + signal * truth[:, None]) / torch.arange(10, 106)
    truth = torch.stack([truth, 1 - truth], 1) if statistics is LabelSetStatistics else truth
    head = Head(2, 96, statistics=statistics)
    for rows in torch.arange(90).split([10, 30, 50]):
        (own := statistics(2, 96)).measure(embeddings[rows], truth[rows], len(rows), seed + len(rows))
        for total, part in zip(head.statistics.buffers(), own.buffers(), strict=True):
            total += part
    assert statistics is Statistics or head.statistics.count() == pytest.approx(90, rel=0.15)
    return label_losses(head(embeddings[90:]), truth[90:]).mean().item() - np.log(2)


@pytest.mark.parametrize("statistics", [CountedStatistics, LabelSetStatistics])
def test_few_rows_start_no_worse_than_the_class_frequencies(statistics):
    none, weak, strong = (np.mean([first_loss(statistics, one, seed) for seed in range(5)]) for one in (0, 0.12, 0.8))
    assert none < 0.002 and weak < 0 and strong < -0.6
    assert first_loss(Statistics, 0, 0) > 0.05


def test_only_new_workloads_calibrate_their_start():
    for name, revision in (("text", 2), ("image", 1)):
        training = {"recipe": name, "base": {"name": "unused"}, "options": {"labels": NAMES}}
        kinds = [recipe_of({**training, "recipe_revision": one}).statistics for one in (revision, revision + 1)]
        assert kinds == [Statistics, CountedStatistics]
