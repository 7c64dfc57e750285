"""Tests fed simulate on a declared task: its forecast, its scores of generated answers, its verdict and its page."""

import json
import os
import re
import shlex
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest
from chat_bases import TEMPLATES, write_base
from test_study import fed, leftovers, workspace  # noqa: F401 - a fixture

from federated._commands import workload
from federated._evaluate.comparison import Scoreboard
from federated._evaluate.scoring.thresholds import threshold_scores
from federated._local.fed_simulate import capacity, comparing, language, task_report, timeline
from federated._local.fed_simulate.answer_scorer import Answered, AnswerScorer
from federated._local.fed_simulate.forecast import Forecast, Speed
from federated._site.data import SiteData
from federated.recipes import Examples, loop

STATES = {"north": ["left", "today"], "south": ["left", "No"]}
# The tiny base has a token for each letter, so a system message would double the length of an example.
COMMAND = "simulate rows.csv --by site --target answer --base base --option system="


@pytest.fixture
def rows():
    """Write a task in which each site lacks one of the three answers."""
    write_base(Path("base"), TEMPLATES["turns"][0])
    records = [
        (site, f"parcel{number} is {states[number % 2]}", json.dumps({"state": states[number % 2]}))
        for site, states in STATES.items()
        for number in range(30 if site == "north" else 50)
    ]
    (frame := pd.DataFrame(records, columns=["site", "request", "answer"])).to_csv("rows.csv", index=False)
    return frame


def record_calls(monkeypatch, owner, name, describe):
    """Log the results of a function in a file, because the sites are forks."""
    original, file = getattr(owner, name), Path("calls").absolute()

    def recording(*arguments):
        result = original(*arguments)
        with file.open("a") as log:
            print(json.dumps([os.getpid(), describe(*arguments)]), file=log)
        return result

    monkeypatch.setattr(owner, name, recording)
    return lambda: [json.loads(line) for line in file.read_text().splitlines()]


def test_the_command_makes_the_case(rows, monkeypatch, capsys):
    def describe(task, done):
        if task.round == 0:
            return None
        batches = loop.continued_batches(task, size := len(task.data.trained))
        return size, [(len(batch), round(task.learning_rate, 6)) for batch in batches]

    calls = record_calls(monkeypatch, loop, "steps", describe)
    monkeypatch.setattr(language, "write_result", saved := Mock(wraps=language.write_result))
    # Without auto_settings the forecast also offers fewer rounds, which on a fast machine save more than --compare no.
    settings = "--config auto_settings=true --config local_steps=25 --config learning_rate=0.01 --rounds 4"
    assert (
        fed(f"{COMMAND} {settings} --redact no --config seed=1 --option max_length=48 --out result") == 0
        and leftovers() == []
    )
    said, found = capsys.readouterr().out, json.loads(Path("result/comparison.json").read_text())
    order = ["This should take", "16 answers from each of 4 models", "memory: ", "--compare no would shorten it most"]
    order += ["round 1 of 4", "federated: exact match", "north alone: exact match", "all data pooled: exact match"]
    assert [text for text in order if text not in said] == [], said
    assert sorted(order, key=said.index) == order

    # The batch size and the rate of each step, by the number of training examples.
    sites, baselines = {}, {}
    for pid, (size, batches) in (call for call in calls() if call[1]):
        (baselines if pid == os.getpid() else sites).setdefault(size, []).extend(batches)
    pooled = baselines.pop(sum(sites))
    seen = sum(size for steps in sites.values() for size, _ in steps)
    assert baselines == sites and sum(size for size, _ in pooled) == seen == found["session"]["examples_seen"]

    tested = rows.iloc[[line - 2 for lines in found["test_lines"].values() for line in lines]]
    tested.to_csv("test.csv", index=False)
    assert fed("ask result/ --file test.csv --out answers.jsonl") == 0
    asked = pd.read_json("answers.jsonl", lines=True)
    is_right = asked.prediction == asked.answer
    models = {row["model"]: row for row in found["models"]}
    assert models["federated"]["scores"]["exact_match"]["value"] == is_right.mean() > 0
    for site in found["sites"]:
        assert site["scores"]["federated"]["exact_match"]["value"] == is_right[asked.site == site["site"]].mean()
    assert 0 < models["north alone"]["scores"]["exact_match"]["value"] <= 1 - tested.answer.str.contains("No").mean()
    assert models["federated"]["thresholds"][0]["rows"] == (asked.probability >= 0.5).sum()

    page = Path("result/report.html").read_text()
    for text in ("The comparison is fair", "test rows are too few", "no privacy guarantee", "without review", "<svg"):
        assert text in page
    assert not any(value in page for value in ("parcel", "today", "state")) and found["is_complete"]
    assert "columns: request. Its answer column: answer." in page and "needs at least 150 independent rows" in page
    assert "Forgetting: not tested, because this model serves only its task." in " ".join(said.split())
    forgetful = replace(saved.call_args.args[0], chat={"forgetting": {"questions": 16, "base": 13, "joint": 3}})
    assert "general ability" in task_report.task_page(forgetful) and "general ability" not in page
    creation = workload.parser().parse_args(shlex.split(said.splitlines()[-1])[3:])
    assert workload.recipe_options(creation)["schema"] and "schema=@result/schema.json" in creation.option
    assert "today" in json.loads(Path("result/schema.json").read_text())["properties"]["state"]["enum"]


def test_sites_take_turns_and_an_interruption_keeps_the_results(rows, monkeypatch, capsys):
    def train(self, name, *arguments):
        if name == "south alone":
            raise KeyboardInterrupt
        return original(self, name, *arguments)

    original = comparing.ModelComparison.train
    monkeypatch.setattr(comparing.ModelComparison, "train", train)
    monkeypatch.setattr(capacity, "available_memory", lambda: 1000)
    record_calls(monkeypatch, SiteData, "load_net", lambda _: "holds")
    calls = record_calls(monkeypatch, SiteData, "release", lambda *_: "released")
    assert fed(f"{COMMAND} --rounds 2 --option max_length=48") == 130 and leftovers() == []
    said, found = capsys.readouterr().out, json.loads(Path("simulation/comparison.json").read_text())
    assert said.index("take turns") < said.index("This should take")
    holders, loads = set(), 0
    for pid, event in calls():
        (holders.add if event == "holds" else holders.discard)(pid)
        loads += event == "holds"
        assert len(holders) <= 1
    assert loads >= 4 and "the finished results are kept in simulation" in said
    assert [row["model"] for row in found["models"] if "scores" in row] == ["north alone", "federated"]
    assert not found["is_complete"] and [site["site"] for site in found["sites"]] == ["north"]
    page = Path("simulation/report.html").read_text()
    assert "no verdict yet" in page and "Redaction: " in page


@pytest.fixture
def without_training(monkeypatch):
    """Interrupt a simulation when it has read its data."""

    def interrupt(*arguments):
        raise KeyboardInterrupt

    monkeypatch.setattr(capacity, "fit_together", interrupt)


@pytest.mark.parametrize(("option", "is_reported"), [("", False), ("--like south.csv", True)])
def test_only_a_key_that_the_draft_has_not_seen_is_reported(option, is_reported, rows, without_training, capsys):
    rows.loc[rows.site == "north", "answer"] = json.dumps({"states": "left"})
    rows.to_csv("rows.csv", index=False)
    rows[rows.site == "south"].to_csv("south.csv", index=False)
    assert fed(f"{COMMAND} --compare no --option max_length=48 {option}") == 130
    assert ("but the workload has state." in capsys.readouterr().out) == is_reported


def test_warnings_name_the_lines_of_the_users_file(rows, without_training, capsys):
    rows.loc[1, "request"] = "parcel1 is\ntoday"
    rows.loc[broken := list(range(3, 80, 13)), "answer"] = '{"state": '
    rows.to_csv("rows.csv", index=False)
    assert fed(f"{COMMAND} --option max_length=48") == 130
    said = " ".join(capsys.readouterr().out.split())
    named = {int(line) for lines in re.findall(r"a list in lines? ([\d, ]*\d)", said) for line in lines.split(",")}
    # The header and the line break come before these rows.
    assert named == {row + 3 for row in broken} and "nor a list" in said.partition("set aside for the test")[2]


def test_redaction_that_would_ruin_free_text_needs_an_answer(rows, without_training, capsys):
    words = np.random.default_rng(0).choice(list("abcdefghij"), (len(rows), 6, 5))
    rows.assign(answer=[" ".join(map("".join, answer)) for answer in words]).to_csv("rows.csv", index=False)
    assert fed(f"{COMMAND} --compare no") == 1 and "--redact yes or --redact no" in capsys.readouterr().err
    assert fed(f"{COMMAND} --compare no --redact no") == 130 and "The sites redact" not in capsys.readouterr().out


def test_labels_with_noise(rows):
    many = pd.concat([rows.assign(request=rows.request + " it" * count) for count in range(3)])
    many.assign(answer=many.answer.str[11:-2]).to_csv("rows.csv", index=False)
    assert fed(f"{COMMAND} --rounds 1 --epsilon 8 --option max_length=48") == 0
    found, page = json.loads(Path("simulation/comparison.json").read_text()), Path("simulation/report.html").read_text()
    assert found["main_score"] == "accuracy" and not Path("simulation/schema.json").exists()
    assert "privacy for each record" in page and "epsilon 8" in page and "The comparison is fair" not in page


def test_a_missing_device_is_refused_first(monkeypatch, capsys):
    monkeypatch.setenv("FEDERATED_DEVICE", "auto")
    assert fed(f"{COMMAND} --recipe chat --device mps") == 1
    assert 'the device "mps" is not available' in capsys.readouterr().err


def verdicts(federated, alone, sites=3, kind="json", expected=None):
    """Judge models that are right on the marked examples. Return the whole result, its verdict and the sites'."""
    expected = expected or ['{"a": 1}'] * len(federated)
    persons = {f"site {number}": rows for number, rows in enumerate(np.array_split(range(len(federated)), sites))}
    board = Scoreboard(AnswerScorer("accuracy" if kind == "label" else "exact_match", kind), persons, persons)
    for name, marks in {"federated": federated, **{f"{site} alone": alone for site in persons}}.items():
        cases = [(text if mark else "{}", [text]) for text, mark in zip(expected, marks, strict=True)]
        board.models[name] = Answered(cases)
    found = board.evaluation()
    return found.whole, found.verdict, [site.verdict for site in found.sites.values()]


def test_the_gain_is_a_paired_difference():
    alone = np.arange(300) % 2 == 0
    federated = alone | (np.arange(300) % 20 == 1)
    whole, verdict, _ = verdicts(federated, alone)
    gain, error = whole.gains["federated"].over_alone, (federated * 1.0 - alone).std(ddof=1) / 300**0.5
    assert [*gain.values()] == pytest.approx([0.05, 0.05 - 1.96 * error, 0.05 + 1.96 * error], abs=0.006)
    # The models' own intervals overlap.
    assert whole.figures["alone"]["exact_match"]["high"] > whole.figures["federated"]["exact_match"]["low"]
    assert verdict == "pays"
    assert verdicts(alone, federated)[1] == verdicts(alone, alone)[1] == "does not pay"


@pytest.mark.parametrize(("count", "sites"), [(18, 3), (120, 8)])
def test_equal_models_seldom_pay(count, sites):
    draw = np.random.default_rng(0)
    found = [verdicts(*(draw.random((2, count)) < 0.6), sites)[1] for _ in range(60)]
    assert sum(verdict.startswith("pays") for verdict in found) <= 4


def test_no_verdict_rests_on_few_rows_or_on_models_without_skill():
    assert verdicts([True] * 9, [False] * 9)[1:] == ("cannot tell", ["cannot tell"] * 3)
    assert verdicts([False] * 300, [False] * 300)[1] == "cannot tell"
    labels = ["no"] * 90 + ["yes"] * 10
    always_no = [label == "no" for label in labels]
    assert verdicts(always_no, [False] * 100, 1, "label", labels)[1] == "cannot tell"
    assert verdicts([True] * 100, always_no, 1, "label", labels)[1] == "pays"


def test_answers_are_accepted_from_the_lowest_safe_threshold():
    thresholds = threshold_scores([0.97] * 40 + [0.85] * 60, np.arange(100) < 40, np.arange(100))
    line = task_report.review_line(thresholds)
    assert line.startswith("40.0% (30.9 to 49.8) of the answers can be accepted") and "at least 0.9," in line


def test_the_forecast_counts_every_model():
    sites = {name: Examples([[]] * 100, [[]] * 10, {}) for name in ("north", "south")}
    config = {"batch_size": 4, "local_steps": 10, "auto_settings": True}
    speed = Speed(training=2, pooled_training=1, evaluation=0, decoding=1, batch_rows=10, weights=0, activations=0)
    forecast = Forecast(speed, sites, 5, config, False, 500, 50, [(30, 20)] * 50)
    assert forecast.parts()["baselines"] == 2 * 200 * 2 + 400 and forecast.parts()["session"] == pytest.approx(
        500, abs=10
    )
    assert forecast.parts()["tests"] == pytest.approx(4 * 50 * 20 / 10, rel=0.4)
    assert [setting for _, setting, _ in forecast.shortcuts()] == ["--compare no", "--config local_steps=5"]


def test_the_display_follows_the_measured_pace(monkeypatch):
    now = [0.0]
    monkeypatch.setattr(timeline.time, "monotonic", lambda: now[0])
    display = timeline.Timeline({"training": 600, "testing": 600})
    display.begin("training", 1, 2)
    assert display.status() == "0% about 20 minutes left: training, round 1 of 2"
    now[0] = 1200
    display.begin("testing")
    assert display.remaining() == pytest.approx(1200, rel=0.05)
    now[0] = 9000
    assert display.remaining() > 0 and display.status().startswith("99%")
