"""Checks the scorer against sacreBLEU, rouge-score, SciPy and statsmodels, and its intervals by simulation."""

import json
import random

import numpy as np
import pytest
import sacrebleu
from hypothesis import given, settings
from hypothesis import strategies as st
from rouge_score.rouge_scorer import RougeScorer
from scipy import stats
from statsmodels.stats.proportion import proportion_confint

from federated._evaluate.scoring import measures
from federated._evaluate.scoring.answer_scores import answer_measures, answer_scores, field_counts, is_exact
from federated._evaluate.scoring.texts import tokens_of
from federated._util.statistics.distributions import student_quantile
from federated._util.statistics.intervals import auc_figure, mean_figure

WORDS = ["The", "the", "patient's", "follow-up", "had", "no", "fever.", "120/80,", "2.5", "mg!", "a"]
DOSES = '[{"drug": "a", "dose": 1}, {"drug": "b", "dose": 2}]'
SWAPPED = '[{"drug": "a", "dose": 2}, {"drug": "b", "dose": 1}]'
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(0, 2) | st.text("ab", max_size=1),
    lambda part: st.lists(part, max_size=3) | st.dictionaries(st.text("ab.", max_size=2), part, max_size=3),
    max_leaves=8,
)


def figures(*cases):
    return {name: one.figure["value"] for name, one in answer_measures(cases, np.arange(len(cases))).items()}


def random_cases(words, separator):
    rng = random.Random(0)
    for _ in range(200):
        answer, *references = (separator.join(rng.choices(words, k=rng.randint(least, 12))) for least in (0, 1, 1))
        yield answer, references[: rng.randint(1, 2)]


@pytest.mark.parametrize(("words", "separator"), [(WORDS, " "), ("患者咳嗽三天。", ""), (["हिन्दी", "में", "ไข้"], " ")])
def test_chrf_agrees_with_sacrebleu(words, separator):
    for case in random_cases(words, separator):
        assert 100 * figures(case)["chrf"] == pytest.approx(sacrebleu.sentence_chrf(*case).score)


def test_rouge_agrees_with_rouge_score():
    for answer, references in random_cases(WORDS, " "):
        expected = RougeScorer(["rougeL"]).score_multi(references, answer)["rougeL"].fmeasure
        assert figures((answer, references))["rouge_l"] == pytest.approx(expected)


@pytest.mark.parametrize(
    ("text", "tokens"),
    [
        ("咳嗽3天。CTです", "咳 嗽 3 天 ct で す"),
        ("มีไข้", "มี ไ ข้"),
        ("हिन्दी में", "हिन्दी में"),
        ("Cafe\u0301, bitte!", "café bitte"),
        ("a<=-5 AND b!=c*2", "a < = - 5 and b != c * 2"),
    ],
)
def test_tokens_in_any_script(text, tokens):
    assert tokens_of(text) == tokens.split()


@pytest.mark.parametrize(
    ("answer", "expected", "matches"),
    [
        ('```JSON\n[{"dose":1.0,"drug":"a"},{"dose":2,"drug":"\\u0062"}]\n```', DOSES, True),
        ("[2, 1]", "[1, 2]", False),
        ("[true]", "[1]", False),
        ('{"a.b": 1}', '{"a": {"b": 1}}', False),
        ("[0.10000000000000000001]", "[0.1]", False),
        ("[]", "{}", False),
        (r'{"arguments": "{\"b\":2.0,\"a\":\"\\u00f6\"}"}', r'{"arguments": "{\"a\": \"ö\", \"b\": 2}"}', True),
        (r'{"arguments": "{\"a\": 1}"}', r'{"arguments": "{\"a\": 2}"}', False),
        ('["{a}"]', '["{a}"]', True),
        (r'"{\"a\": 1}"', '{"a": 1}', False),
        ("Sorry", "null", False),
        ("5.0", "5", True),
        ("[" * 500 + "]" * 500, "[]", False),
        (" It\nleft ", "It left", True),
        ("if a:\n    b\nc", "if a:\n    b\n    c", False),
    ],
)
def test_exact_matches(answer, expected, matches):
    assert is_exact(answer, expected) == matches == answer_scores([(answer, expected)])["exact_matches"]


def test_invented_missing_and_swapped_fields_count():
    assert field_counts('{"a": 1, "b": 2}', ['{"a": 1}']) == (1, 2, 1)
    assert field_counts('[{"drug": "b", "dose": 2}]', [DOSES]) == (2, 2, 4)
    assert field_counts("[1, 1, 1]", ["[3]", "[1, 2]"]) == (1, 3, 2)
    found = figures((SWAPPED, [DOSES]), ('{"a": NaN}', ['{"a": 1}']), ("{}", ["{}"]), ('{"a": 1, "b": 2}', ["{}"]))
    assert found == {"exact_match": 1 / 4, "valid_json": 3 / 4, "field_precision": 2 / 6, "field_recall": 2 / 5}


def test_an_empty_list_is_no_field():
    nothing, rash = '{"drugs": [], "effects": []}', '{"drugs": [], "effects": ["rash"]}'
    assert figures((nothing, [rash])) == {"exact_match": 0, "valid_json": 1, "field_recall": 0}
    assert [field_counts(rash, [nothing]), field_counts(rash, [rash])] == [(0, 1, 0), (1, 1, 1)]


def test_the_released_fields_keep_empty_lists_and_strings_whole():
    call = {"arguments": '{"a": 1, "b": [2]}', "tags": []}
    answer = json.dumps(call | {"arguments": '{"b":[2],"a":1}'})
    once = {"right": 1, "expected": 1}
    assert answer_scores([(answer, json.dumps(call))])["fields"] == {"arguments": once, "tags": once}
    assert answer_scores([(f"[{answer}]", json.dumps([call]))])["fields"] == {"*.arguments": once, "*.tags": once}


def test_the_released_keys_see_lists_operators_and_characters():
    for pair, overlap in {(SWAPPED, DOSES): 0.5, ("a < b", "a > b"): 2 / 3, ("咳嗽两天", "咳嗽三天"): 0.75}.items():
        assert answer_scores([pair])["word_f1"] == pytest.approx(overlap)
    assert answer_scores([('{"a": [1]}', '{"a": [1, 2]}')])["fields"] == {"a": {"right": 0, "expected": 1}}


@settings(derandomize=True, database=None, deadline=None)
@given(VALUES.map(json.dumps) | st.text(), VALUES)
def test_any_answer_gets_scores_between_0_and_1(answer, value):
    expected = [json.dumps([value])]
    assert all(0 <= score <= 1 for score in figures((answer, expected), (answer, [json.dumps(value)])).values())
    assert set(figures((json.dumps([value], sort_keys=True, indent=1), expected)).values()) == {1}


@pytest.mark.parametrize("hits", [0, 1, 13, 30])
@pytest.mark.parametrize("copies", [1, 4])
def test_a_share_has_wilsons_interval_for_its_groups(hits, copies):
    groups = np.arange(30).repeat(copies)
    found = measures.share(groups < hits, np.ones(len(groups)), groups).figure
    assert (found["low"], found["high"]) == pytest.approx(proportion_confint(hits, 30, method="wilson"), abs=1e-4)


def test_a_difference_of_means_has_the_paired_t_interval():
    own, rival = np.random.default_rng(0).random((2, 25))
    found = measures.difference(*(measures.mean_score(one, np.arange(25)) for one in (own, rival)))
    assert (found["low"], found["high"]) == pytest.approx(stats.ttest_rel(own, rival).confidence_interval(), abs=1e-4)


@pytest.mark.parametrize(("rows", "rate"), [(5, 0.5), (30, 0.5), (200, 0.03), (100, 0.4)])
def test_equal_models_seldom_differ_and_intervals_cover(rows, rate):
    rng, groups, alarms, misses = np.random.default_rng(0), np.arange(rows), {}, []

    def model(truth):
        fields = rng.integers(1, 5, rows)
        return measures.defined(
            exact=measures.share(rng.random(rows) < rate, np.ones(rows), groups),
            # All fields of an answer are right or wrong together.
            fields=measures.share(fields * (rng.random(rows) < rate), fields, groups),
            recall=measures.share(truth & (rng.random(rows) < 0.5), truth, groups),
            auc=measures.auc(truth + rng.normal(size=rows), truth, groups),
            error=measures.mean_error(rng.exponential(size=rows), groups),
        )

    for _ in range(400):
        own = model(truth := rng.random(rows) < rate)
        misses.append(not own["fields"].figure["low"] <= rate <= own["fields"].figure["high"])
        for name, one in measures.differences(own, model(truth)).items():
            alarms.setdefault(name, []).append(one["low"] is not None and not one["low"] <= 0 <= one["high"])
    assert np.mean(misses) < 0.09 and not {name: np.mean(own) for name, own in alarms.items() if np.mean(own) > 0.08}


def test_a_tiny_difference_has_the_decimals_of_its_interval():
    assert measures.figure_text({"value": 2.9e-5, "low": -0.0012, "high": 0.0013}) == "0.0000 (-0.0012 to 0.0013)"


@pytest.mark.parametrize("z", [1.96, 3.09])
def test_students_quantile_agrees_with_scipy(z):
    for count in (2, 3, 3.4, 5, 30, 1e4, 1e8):
        assert student_quantile(z, count) == pytest.approx(stats.t.isf(stats.norm.sf(z), count - 1), rel=1e-7)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("size", [1e-320, 1e100, 1e120, 1e200, 1e308, np.inf, np.nan])
def test_extreme_errors_give_a_finite_figure_or_none(size):
    errors, groups = np.array([0, 0, 0, size, size]), np.arange(5)
    json.dumps(mean_figure(errors, np.ones(5), groups), allow_nan=False)
    found = measures.mean_error(errors, groups)
    assert (found is not None) == (size <= 1e100)
    if found:
        difference = measures.difference(found, measures.mean_error(np.zeros(5), groups))
        assert all(len(measures.figure_text(one)) < 40 for one in (found.figure, difference))


def test_probabilities_that_are_not_numbers_have_no_auc():
    arguments = np.array([0.1, 0.2, np.nan, np.nan]), np.arange(4) > 1, np.arange(4)
    assert measures.auc(*arguments) is None and auc_figure(*arguments)["value"] is None


@pytest.mark.parametrize("number", ["1e308", "1e999", "1e" + "9" * 30, "NaN", "-Infinity"])
def test_extreme_numbers_in_json_are_scored(number):
    extreme, plain = f'{{"dose": {number}}}', '{"dose": 1}'
    assert figures((extreme, [extreme]), (extreme, [plain]), (plain, [extreme]))["exact_match"] == 1 / 3
