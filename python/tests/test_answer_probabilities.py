"""Generated JSON and labels have a probability, and a test shows what each threshold is worth."""

import json
import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from sites import saved_site
from statsmodels.stats.proportion import proportion_confint
from support.answering import completion, prescribe, save_model

import federated
from federated._commands import run as fed
from federated._evaluate.scoring.thresholds import threshold_scores
from federated._site.model.install import NEWEST
from federated._workload.declaration import JSON, LABEL, TEXT

PROBABILITIES = [0.999, 0.98999, 0.6, 0.2]
READERS = {
    "csv": pd.read_csv,
    "xlsx": lambda path: pd.read_excel(path, engine="openpyxl"),
    "parquet": pd.read_parquet,
    "jsonl": lambda path: pd.read_json(path, lines=True),
}


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    return save_model(tmp_path_factory.mktemp("models") / "m", None)


@pytest.fixture
def ask(model, tmp_path, monkeypatch, capsys):
    """Return a function that runs fed ask --json on a model that answers "Q3" with {"n": 3}."""
    monkeypatch.chdir(tmp_path)
    prescribe(monkeypatch, lambda number: completion(f'{{"n": {number}}}', PROBABILITIES[number]))
    # The third answer is wrong.
    rows = {"text": ["Q0", "Q1", "Q2", "Q3"], "out": [json.dumps({"n": n}) for n in (0, 1, 7, 3)]}
    pd.DataFrame(rows).to_csv("test.csv", index=False)

    def run(kind, *options, target="out", **recorded):
        assert fed(["ask", str(save_model(model, kind, target, **recorded)), "--json", *options]) == 0
        return json.loads(capsys.readouterr().out)

    return run


def interval(figure):
    return figure["low"], figure["high"]


def wilson(hits, count):
    return pytest.approx(proportion_confint(hits, count, method="wilson"), abs=1e-4)


@pytest.mark.parametrize("count", [1, 3, 400])
def test_thresholds_have_the_intervals_of_statsmodels(count):
    draw = np.random.default_rng(count)
    probabilities = draw.choice([0.1, 0.5, 0.85, 0.9, 0.97], count)
    is_right = draw.random(count) < probabilities
    scores = threshold_scores(probabilities.tolist(), is_right, range(count))
    assert [one["threshold"] for one in scores] == [0.5, 0.8, 0.9, 0.95, 0.99]
    for one in scores:
        reached = [right for p, right in zip(probabilities, is_right, strict=True) if p >= one["threshold"]]
        assert (one["rows"], one["right_rows"]) == (len(reached), sum(reached))
        assert interval(one["reached"]) == wilson(len(reached), count)
        if reached:
            assert interval(one["right"]) == wilson(sum(reached), len(reached))
    assert scores[-1]["right"] is None


def test_the_rows_of_a_group_are_one_observation():
    # Each of 30 persons has four equal rows, and the first ten persons got no answer.
    groups = np.arange(120) // 4
    first, *_ = threshold_scores([None] * 40 + [0.6] * 80, groups < 25, groups)
    assert (first["rows"], first["right_rows"]) == (80, 60)
    assert interval(first["right"]) == wilson(15, 20)


@pytest.mark.parametrize("suffix", READERS)
def test_every_format_ends_with_the_probability_and_the_mark(ask, suffix):
    document = ask(JSON, "--file=test.csv", f"--out=out.{suffix}")
    written = READERS[suffix](f"out.{suffix}")
    if suffix == "jsonl":
        assert list(written) == ["text", "out", "prediction", "note", "probability", "correct"]
    else:
        assert list(written) == ["text", "out", "m", "probability (m)", "correct (m)"]
    probabilities, marks = written.iloc[:, -2], written.iloc[:, -1]
    assert probabilities.tolist() == pytest.approx(PROBABILITIES, abs=1e-4)
    assert marks.tolist() == [True, True, False, True]
    # Filtering the file gives the printed counts, although it has only four decimals.
    counts = [(one["rows"], one["right_rows"]) for one in document["scores"]["m"]["thresholds"]]
    assert counts == [(3, 2), (2, 2), (2, 2), (2, 2), (1, 1)]
    assert counts == [
        ((probabilities >= p).sum(), marks[probabilities >= p].sum()) for p in (0.5, 0.8, 0.9, 0.95, 0.99)
    ]
    notes = "\n".join(document["notes"])
    assert "  0.50      3        0.750 (0.301 to 0.954)  2      0.667 (0.208 to 0.939)" in notes
    assert "These thresholds hold only for m:" in notes
    assert ask(JSON, f"--file=out.{suffix}")["scores"] == document["scores"]


@pytest.mark.parametrize(
    ("kind", "text", "has_probability"),
    [(JSON, "{", True), (LABEL, "yes", True), (TEXT, "[1]", False), (None, "[1]", True), (None, "yes", False)],
)
def test_only_json_and_labels_have_a_probability(ask, model, monkeypatch, kind, text, has_probability):
    prescribe(monkeypatch, lambda _: completion(text, 0.7))
    added = {"probability": 0.7} if has_probability else {}
    assert ask(kind, "Q0") == {"model": "m", "answer": text, **added}
    assert federated.load(model).predict(["Q0"]) == [{"out": text, "note": "", **added}]
    Path("new.csv").write_text("text\nQ0\n")
    ask(kind, "--file=new.csv", "--format=jsonl")
    assert json.loads(Path("new-answers.jsonl").read_text()) == {
        "text": "Q0",
        "prediction": text,
        "note": None,
        **(added if kind else {}),
    }


def test_workloads_of_earlier_releases_keep_their_last_columns(ask, model):
    def titles(*options):
        ask(None, "--file=test.csv", *options)
        return list(pd.read_csv("test-answers.csv"))[2:]

    assert titles() == ["m", "probability (m)", "correct (m)"] and titles("--format=csv") == ["prediction", "note"]
    (model / "recipe.json").unlink()
    assert fed(["ask", str(model), "--file=test.csv", "--answer=prompt=text", "--answer=completion=out"]) == 0
    assert list(pd.read_csv("test-answers.csv")) == ["text", "out", "m"]


def test_a_site_compares_its_base_joint_and_tuned_models(ask, model, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    training = json.loads((save_model(model, JSON) / "recipe.json").read_text())
    models = saved_site("north", training=training).folder.models
    joint, tuned = (str(shutil.copytree(model, models / name)) for name in ("risk-2", "risk-2-tuned"))
    (models / NEWEST).write_text(json.dumps({"version": 2, "training": training, "joint": joint, "folder": tuned}))
    assert fed(["ask", tuned, "--file=test.csv", "--compare"]) == 0
    titles = ("{}", "probability ({})", "correct ({})")
    written = pd.read_csv("test-answers.csv")
    assert list(written)[2:] == [title.format(name) for title in titles for name in ("base", "joint", "tuned")]
    assert written["correct (tuned)"].tolist() == [True, True, False, True]


def test_a_test_of_free_text_has_no_thresholds(ask):
    Path("test.csv").write_text("text,out\nQ0,Some words\n")
    assert "thresholds" not in ask(None, "--file=test.csv")["scores"]["m"]


def test_a_column_or_a_target_keeps_its_name(ask, model):
    Path("new.csv").write_text("text,probability,Correct\nQ0,high,mine\n")
    ask(LABEL, "--file=new.csv", "--format=jsonl", target="probability")
    row = json.loads(Path("new-answers.jsonl").read_text())
    assert list(row) == ["text", "probability", "Correct", "prediction", "note", "model_probability", "model_correct"]
    assert (row["probability"], row["Correct"], row["model_probability"]) == ("high", "mine", 0.999)
    assert federated.load(model).predict(["Q0"]) == [
        {"probability": '{"n": 0}', "note": "", "model_probability": 0.999}
    ]


def test_rows_without_an_answer_count_as_wrong(ask):
    # These are too long, unreadable, without an input, and without anything.
    with Path("test.csv").open("a") as file:
        file.write(f"{'z' * 700},[1]\nFever, rash,[1]\n,[1]\nNULL,\n")
    document = ask(JSON, "--file=test.csv")
    scores = document["scores"]["m"]
    assert (scores["examples"], scores["unanswered"], scores["expected"], scores["exact_matches"]) == (7, 3, 7, 3)
    expected = {"exact_match": 3 / 7, "valid_json": 4 / 7, "field_precision": 3 / 4, "field_recall": 3 / 7}
    assert {name: figure["value"] for name, figure in scores["figures"].items()} == pytest.approx(expected)
    assert scores["thresholds"][0]["reached"]["value"] == 3 / 7
    assert "m has no answer to 3 of 7 examples. They count as wrong." in document["notes"]
    assert pd.read_csv("test-answers.csv")["correct (m)"].tolist()[3:7] == [True, False, False, False]


@pytest.mark.parametrize(
    ("kind", "recorded", "limit", "expected"),
    [
        (TEXT, {"may_repeat": False}, None, True),
        (TEXT, {"may_repeat": False}, 512, False),
        (JSON, {"may_repeat": False}, None, False),
        (TEXT, {"may_repeat": True}, None, False),
        # These are exports of 0.10.0 and 0.9.0.
        (TEXT, {}, None, False),
        (None, {}, None, False),
    ],
)
def test_only_text_that_never_repeats_is_stopped_in_a_loop(ask, model, monkeypatch, kind, recorded, limit, expected):
    calls, options = prescribe(monkeypatch, lambda _: completion("No")), [f"--max-new-tokens={limit}"] if limit else []
    ask(kind, "Q0", *options, **recorded)
    ask(kind, "--file=test.csv", *options, **recorded)
    federated.load(model).predict(["Q0"], max_new_tokens=limit)
    assert [limits for limits, _ in calls] == [(512, expected)] * 3


def test_a_stopped_answer_names_the_option_that_lets_it_continue(ask, model, monkeypatch, capsys):
    prescribe(monkeypatch, lambda _: completion("No No No", 0.0, cut_after=40, has_looped=True))
    notes = "\n".join(ask(TEXT, "--file=test.csv", may_repeat=False)["notes"])
    note = "the answer looped, and was stopped after 40 tokens; with --max-new-tokens, it would continue"
    assert "4 of 4 answers looped" in notes and "pass --max-new-tokens" in notes
    assert set(pd.read_csv("test-answers.csv")["note on m"]) == {note}
    assert fed(["ask", str(model), "Q0"]) == 0 and capsys.readouterr().err == f"fed: warning: {note}\n"
    with pytest.warns(UserWarning, match="pass max_new_tokens"):
        assert "with max_new_tokens" in federated.load(model).predict(["Q0"])[0]["note"]
