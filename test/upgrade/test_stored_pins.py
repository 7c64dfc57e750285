"""Each archive opens with its pinned predictions, spent epsilon and held-out rows."""

import pytest
from archives import CLOSED
from comparing import assert_kept
from pins import epsilon_in, pinned, predictions_in, trained_in


@pytest.mark.parametrize("place", ["site", "again"], ids=["installed", "exported"])
def test_each_model_predicts_the_same(archive, answers, place):
    expected = pinned("predictions", archive.version)
    assert list(expected) == archive.workloads
    for name, rows in expected.items():
        assert_kept(rows, predictions_in(archive, name, answers[f"{name}-{place}"]), name)


def test_each_site_has_spent_the_same_epsilon(archive, status):
    expected = pinned("epsilon", archive.version)
    for name in archive.workloads:
        assert epsilon_in(status[name]) == pytest.approx(expected[name], rel=1e-6), name


def open_sites(fact, version):
    return {name: value for name, value in pinned(fact, version).items() if name not in CLOSED.get(version, [])}


@pytest.mark.since("0.4.0")
def test_each_open_site_holds_out_the_same_rows(version, readings):
    assert {name: reading.held_out for name, reading in readings.items()} == open_sites("held_out", version)
    for name, lines in open_sites("held_out_lines", version).items():
        assert readings[name].held_out_lines == lines, name


@pytest.mark.since("0.4.0")
def test_each_open_site_trains_on_the_same_examples(version, readings):
    assert {name: trained_in(reading) for name, reading in readings.items()} == open_sites("trained", version)
