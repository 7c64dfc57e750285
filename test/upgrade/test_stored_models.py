"""Stored models give the results that their release has recorded: at a site, on the coordinator, and as files."""

import json
import re

import pytest
from comparing import assert_kept, assert_words_kept
from releases import NEW
from results import CHATS, RECORD


def test_fed_ask_gives_the_same_answers(before, answers):
    assert len(before.results["answers"]) >= 6
    for name, rows in before.results["answers"].items():
        assert len(rows) >= 8
        assert_kept(rows, answers[name], name)


@pytest.mark.since("0.4.0")
def test_load_gives_the_same_predictions(before, predictions):
    assert len(before.results["predictions"]) >= 6
    for name, rows in before.results["predictions"].items():
        if name.startswith(CHATS):
            target = "order" if name.startswith("orders") else "answer"
            assert len({str(row[target]) for row in rows}) > 1, "a constant answer would prove nothing"
        else:
            values = {round(value, 3) for row in rows for value in row.values() if type(value) is float}
            assert len(values) > 4, "constant or saturated probabilities would prove nothing"
        assert_kept(rows, predictions[name], name)


@pytest.mark.since("0.4.0")
def test_tenants_keep_their_tuned_models(status, answers):
    assert [status[tenant]["model"] for tenant in "ab"] == ["tuned", "tuned"]
    assert len({json.dumps(answers[f"tenants-{place}"]) for place in ("site", "a", "b")}) == 3


@pytest.mark.since("0.5.0")
@pytest.mark.parametrize("result", ["estimate", "coefficients", "sql"])
def test_a_study_has_the_same_results(before, study, result):
    expected = before.results["study"][result]
    assert len(set(re.findall(r"\d\.\d{3}", json.dumps(expected)))) > 4, "the result has no figures"
    assert_kept(expected, study[result])


@pytest.mark.since("0.5.0")
def test_a_report_keeps_its_words_and_figures(archive, before, study):
    for old, new in zip(before.results["study"]["reports"], study["reports"], strict=True):
        assert len(set(re.findall(r"\d\.\d{3}", old))) > 4, "the report has no figures"
        assert ("because the workload was created without the adjusted fit" in new) != archive.since("0.6.0")
        # This note was untrue beside other results by site, and has been corrected.
        note = "There are no results by site: privacy protections hid them, or the sites have not agreed to them."
        assert note not in old or "This estimate is not broken down by site." in new
        # The cohort's caption was untrue once a file had grown. The counts below it must stay.
        caption = r"Each site reported these counts[^.]*\.(\s*Where the fit had[^.]*\.)?"
        assert_words_kept(re.sub(caption, "", old.replace(note, "")), new)


@pytest.mark.since("0.9.0")
def test_a_recorded_test_can_be_repeated(archive, before, scores):
    assert scores and all(len(models) == 2 for models in scores)
    assert_kept(before.results["scores"], scores, "scores")
    query = """SELECT json_object_agg(workload, held_out -> 'creator_test_rows') FROM federated.versions
               WHERE version = 2 AND held_out ? 'creator_test_rows'"""
    assert archive.sql(query).items() >= {"table": 80, "notes": 12}.items()


@pytest.mark.releases("0.9.0")
def test_a_repeat_with_other_intervals_leaves_the_recorded_test(archive, scores):
    recorded = "SELECT held_out FROM federated.versions WHERE workload = 'notes' AND version = 2"
    stored = archive.sql(recorded)
    command = [*RECORD["notes"], "--version", "2", "--out", "repeated.csv", "--record"]
    (repeated,) = archive.attempt(NEW, ("notes", command))
    assert "another test" in repeated.words, repeated.output
    assert archive.sql(recorded) == stored


@pytest.mark.since("0.10.0")
def test_a_recorded_test_keeps_its_thresholds(archive, before, scores):
    recorded = before.results["scores"][list(RECORD).index("orders")]["version 2"]
    reached = [threshold["rows"] for threshold in recorded["thresholds"]]
    assert any(reached), "thresholds that no answer reaches would prove nothing"
    rows = archive.sql("SELECT federated_statement(federated_find_version('orders', 2)) #> '{test_thresholds,rows}'")
    assert [int(count) for _, count, _ in rows] == reached
