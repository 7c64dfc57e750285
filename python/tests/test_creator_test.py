"""Checks the scores of fed ask --file against scikit-learn, and what --record stores."""

import json
import re
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn import metrics
from support.answering import completion, prescribe
from test_declared_models import declared
from test_image import LABELS, write_base, write_images

from federated._commands import run as fed
from federated._use.answerer import Answerer, Completion
from federated._use.predictors.base import Prediction
from federated._use.predictors.table import TablePredictor
from federated._workload.declaration import LABEL, Declaration
from federated.recipes import recipe_of

COLUMNS = [{"name": "age", "range": [0, 100]}, {"name": "ill", "values": ["no", "yes"]}]
PATIENTS = pd.DataFrame({"age": np.arange(100), "ill": np.random.default_rng(0).choice(["no", "yes"], 100)})


@pytest.fixture
def ask(cluster, tmp_path, monkeypatch, capsys):
    """Return a function that runs fed ask on some rows, and returns its document with its answers and messages."""
    monkeypatch.chdir(tmp_path)

    def run(version, rows, *options, status=0):
        Path("test.csv").write_text(rows if isinstance(rows, str) else pd.DataFrame(rows).to_csv(index=False))
        capsys.readouterr()
        code = fed(["ask", version.workload, "--dsn", cluster.dsn("alice"), "--file", "test.csv", "--json", *options])
        out, err = capsys.readouterr()
        assert code == status, err
        if status:
            return out + err
        return {**json.loads(out), "answers": pd.read_csv("test-answers.csv"), "said": err}

    return run


@pytest.fixture
def publish(server, tmp_path):
    """Return a function that creates a workload, and returns its version 2, which has random weights."""

    def create(recipe, **options):
        first = server.create(f"tested {tmp_path.name}", recipe, **options)
        torch.manual_seed(1)
        net = recipe_of(first.training).build()
        for weight in net.parameters():
            weight.data.normal_()
        return server.publish(first.workload, net)

    return create


def values(result, model="version 2", key="figures"):
    return {name: figure["value"] for name, figure in result["scores"][model][key].items()}


def stored(version, number=None):
    return version.server.version(version.workload, number or version.number).facts["held_out"]


def test_a_table_is_scored_and_compared(ask, publish):
    version = publish("table", columns=COLUMNS, target="ill")
    threshold = ask(version, PATIENTS, "--format=csv")["answers"]["p(yes)"].mean()
    result, is_ill = ask(version, PATIENTS, "--format=csv", f"--threshold={threshold}"), PATIENTS.ill == "yes"
    chosen = result["answers"].prediction == "yes"
    assert values(result) == pytest.approx(
        {name: getattr(metrics, f"{name}_score")(is_ill, chosen) for name in ("accuracy", "precision", "recall")}
        | {"auc": metrics.roc_auc_score(is_ill, result["answers"]["p(yes)"])},
        abs=1e-3,
    )
    both = ask(version, PATIENTS.rename(columns={"ill": "outcome"}), "--compare=1", "--answer=ill=outcome")
    assert values(both, key="differences")["auc"] == values(both)["auc"] - values(both, "version 1")["auc"]


def test_rows_without_a_target_are_predicted_and_reported(ask, publish):
    version = publish("table", columns=COLUMNS, target="ill", group="patient")
    result = ask(version, {"age": [1, 2, 3, 4, "old"], "ill": ["no", "No", "maybe", "", "yes"], "patient": [7] * 5})
    notes = "\n".join(result["notes"])
    assert "Scores on 3 examples (1 by patient)" in notes and "maybe" in notes and "auc" not in values(result)
    for rows in ({"age": [1, 2]}, {"age": [1, 2], "ill": ""}):
        result = ask(version, rows)
        assert "scores" not in result and not result["notes"]
        assert "--answer ill=COLUMN" in ask(version, rows, "--record", status=1)
    assert 'no column "typo"' in ask(version, PATIENTS, "--answer=ill=typo", status=1)


def test_unanswered_rows_are_wrong_or_counted(ask, publish):
    version = publish("table", columns=COLUMNS, target="ill")
    rows = PATIENTS.to_csv(index=False) + "old,yes\n900,no\n1,2,yes\n"
    result = ask(version, rows, "--format=csv", "--record")
    answers, kept, is_ill = result["answers"], stored(version), PATIENTS.ill == "yes"
    is_right = answers.prediction[:100] == PATIENTS.ill
    assert list(answers)[2:] == ["prediction", "probability", "p(no)", "p(yes)", "note"]
    assert ask(version, rows)["answers"]["correct (version 2)"].tolist() == [*is_right, False, False, False]
    assert (kept["creator_test_rows"], kept["unanswered_rows"], kept["accuracy"]) == (103, 3, is_right.sum() / 103)
    assert kept["recall"] == (is_right & is_ill).sum() / (is_ill.sum() + 1)
    assert kept["auc"] == pytest.approx(metrics.roc_auc_score(is_ill, answers["p(yes)"][:100]))
    assert values(result).items() <= kept.items() and "left out of the AUC" in "\n".join(result["notes"])


def test_the_error_of_a_number_is_recorded_with_the_count_of_unanswered_rows(ask, publish):
    version = publish("table", columns=COLUMNS, target="age")
    whole = ask(version, PATIENTS)
    result = ask(version, PATIENTS.to_csv(index=False) + "1,2,yes\n", "--record")
    assert values(result) == values(whole) and not result["answers"].filter(like="correct").size
    assert (stored(version)["creator_test_rows"], stored(version)["unanswered_rows"]) == (100, 1)


def test_a_test_that_has_lost_a_class_is_not_recorded(ask, publish):
    version, rows = publish("table", columns=COLUMNS, target="ill"), PATIENTS.replace({"yes": "sick"})
    assert "missing or unusable" in ask(version, rows, "--record", status=1) and stored(version) is None
    assert values(ask(version, rows, "--record", "--map=ill:sick=yes")) == values(ask(version, PATIENTS))


def test_the_error_of_a_number_is_not_clamped(ask, publish):
    rows = PATIENTS.replace({99: 500})
    result = ask(publish("table", columns=COLUMNS, target="age"), rows, "--format=csv")
    assert values(result) == {"mae": pytest.approx((rows.age - result["answers"].prediction).abs().mean(), 1e-3)}


@pytest.mark.parametrize("scale", [{}, {"scale": "log"}])
def test_a_huge_target_is_reported_and_not_scored(ask, publish, scale):
    version = publish("table", columns=[{"name": "age", "range": [1, 100], **scale}, COLUMNS[1]], target="age")
    ages = [*range(1, 41), "1e99", "1e120", "1e200", "1e308", "1e308", "-1e308", "1e999", "inf", "NaN"]
    result = ask(version, {"age": ages, "ill": "no"}, "--compare=1")
    assert values(result) == {"mae": pytest.approx(1e99 / 41)} and len(result["answers"]) == len(ages)
    notes = "\n".join(result["notes"])
    assert "age is not between -1e+100 and 1e+100" in notes and "2.44e+97" in notes


def test_a_huge_prediction_has_no_error_figure(ask, publish, monkeypatch):
    version = publish("table", columns=COLUMNS, target="age")
    for value in (1e308, np.inf, np.nan):
        monkeypatch.setattr(TablePredictor, "decide", lambda *_, value=value: Prediction(value, str(value)))
        result = ask(version, PATIENTS, "--compare=1")
        assert not values(result) and "version 2 has no mean absolute error" in "\n".join(result["notes"])


def test_the_audience_is_named_before_scores_are_sent(ask, publish, monkeypatch):
    version = publish("table", columns=COLUMNS, target="ill")
    monkeypatch.setattr("federated._commands.ask.record", lambda *_: print("sending", file=sys.stderr))
    said = ask(version, PATIENTS, "--record")["said"]
    assert said.index("Anyone who can see the version") < said.index("sending")


def test_texts_are_scored_in_a_table_and_in_folders(ask, publish):
    version = publish("text", labels=["a", "b", "c"])
    rows = pd.DataFrame({"text": [f"word{n} more{n * n}" for n in range(30)], "topic": ["a", "b", "c"] * 10})
    result = ask(version, rows, "--format=csv", "--answer=label=topic")
    assert values(result) == {"accuracy": (result["answers"].prediction == rows.topic).mean()}
    for number, text, label in rows.itertuples():
        Path("inbox/texts", label).mkdir(parents=True, exist_ok=True)
        Path("inbox/texts", label, f"{number}.txt").write_text(text)
    assert values(ask(version, rows, "--file=inbox/texts", "--out=out.csv")) == values(result)
    assert not ask(version, rows, "--file=inbox")["notes"]
    # The empty text is an example without an answer, but the hidden file is none.
    for name in ("empty.txt", ".DS_Store"):
        Path("inbox/texts/a", name).touch()
    scores = ask(version, rows, "--file=inbox/texts", "--out=out.csv")["scores"]["version 2"]
    assert (scores["examples"], scores["unanswered"]) == (31, 1)


def test_images_are_scored_by_their_subfolders(ask, publish, tmp_path):
    version = publish("image", base=str(write_base(tmp_path / "base", "dinov2")), labels=LABELS)
    result = ask(version, {}, f"--file={write_images(tmp_path / 'test', 4)}", "--format=csv", "--record")
    is_right = result["answers"].prediction == result["answers"].path.str.split("/").str[0]
    assert stored(version)["accuracy"] == is_right.mean() and stored(version)["creator_test_rows"] == len(is_right)


def test_only_annotated_labels_are_scored(ask, publish):
    rows = pd.DataFrame({"text": [f"word{n} more{n * n}" for n in range(30)], "a": [0, 1, 1] * 10, "b": [1, 0] * 15})
    version = publish("text", labels=["a", "b", "c"], multi_label=True)
    result = ask(version, rows, "--format=csv")
    pair = rows[["a", "b"]].to_numpy().ravel(), result["answers"][["p(a)", "p(b)"]].to_numpy().ravel() > 0.5
    expected = {name: getattr(metrics, f"{name}_score")(*pair) for name in ("accuracy", "precision", "recall")}
    assert values(result) == pytest.approx(expected)
    # One row has no text, and one cannot be read.
    more = ask(version, rows.to_csv(index=False) + ",0,0\nx,y,0,0\n")
    assert values(more)["accuracy"] == pytest.approx(expected["accuracy"] * 30 / 32)
    assert list(more["answers"])[-1] == "version 2"


def test_recording_repeats_and_extends_but_never_replaces(ask, publish, server):
    version = publish("table", columns=COLUMNS, target="ill")
    assert ask(version, PATIENTS)["scores"] and stored(version) is None
    for options in ([], ["--compare=1"], []):
        result = ask(version, PATIENTS, "--record", *options)
    assert "Anyone who can see the version" in result["said"] and "counts as evaluated" in result["said"]
    kept = stored(version)
    assert kept["auc"] == values(result)["auc"] and kept["compared_version"] == 1
    assert kept["auc_difference"] == pytest.approx(kept["auc"] - stored(version, 1)["auc"])
    assert f"On the creator's test of 100 examples, AUC is {kept['auc']:.3f}" in version.card

    narrower = kept | {"auc_low": kept["auc_low"] + 1e-4}
    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=narrower)
    assert "figures of another test" in ask(version, PATIENTS, "--record", status=1) and stored(version) == narrower
    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=kept)

    assert "figures of another test" in ask(version, PATIENTS[:50], "--record", status=1)
    server.version(version.workload)._inner.note_held_out({"loss": 1})
    assert stored(version) == kept

    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics={"f1": 0.5})
    refusal = ask(version, PATIENTS, "--record", status=1)
    assert "other held-out metrics (f1)" in refusal and stored(version) == {"f1": 0.5}
    server.query(refusal.rpartition("in psql: ")[2])
    assert ask(version, PATIENTS[:50], "--record") and stored(version)["creator_test_rows"] == 50


def answer_in_turn(monkeypatch, answers):
    """Make each model give the next answer to all of its prompts."""

    def stub(self, prompts, *_, **__):
        return dict.fromkeys(prompts, Completion(next(answers))).items()

    monkeypatch.setattr(Answerer, "answers", stub)


def test_a_chat_model_is_compared_with_its_base_and_no_text_is_stored(ask, server, tmp_path, monkeypatch):
    version, answers = declared(server, tmp_path, "turns"), iter(['{"secret": 1}', "Sorry"])
    answer_in_turn(monkeypatch, answers)
    # The first input has two references.
    expected = [json.dumps({"secret": value}) for value in (2, 1, 1, 1, 3)]
    result = ask(version, {"section_header": "A", "dialogue": list("aabcd"), "text": expected}, "--compare", "--record")
    assert (result["scores"]["version 1"]["exact_matches"], result["scores"]["version 1"]["expected"]) == (3, 5)
    kept = stored(version)
    assert (kept["creator_test_rows"], kept["exact_match"], kept["valid_json_difference"]) == (4, 0.75, 1)
    assert result["next_step"]["code"] == "untrained"
    assert "secret" not in json.dumps(kept) and "from the base model" in version.card


def test_a_models_scores_appear_before_the_base_answers(ask, server, tmp_path, monkeypatch):
    version = declared(server, tmp_path, "turns")

    def answer_to(number):
        if len(calls) == 2:
            raise KeyboardInterrupt
        return completion('{"a": 1}' if number else "Sorry")

    calls = prescribe(monkeypatch, answer_to)
    rows = {"section_header": "A", "dialogue": ["Q0", "Q1", "Q2", "Q3"], "text": '{"a": 1}'}
    said = ask(version, rows, "--compare", status=130)
    result = ask(version, rows, "--compare")
    final = result["scores"]["version 1"]["figures"]["exact_match"]
    assert "Scores of version 1" in said and "Scores of base" not in result["said"]
    assert re.search(rf"exact match +0\.750 \({final['low']:.3f} to {final['high']:.3f}\)", said)
    assert "Scores of" not in ask(version, rows)["said"]


def test_generated_labels_are_recorded_with_accuracy_and_baseline(ask, server, tmp_path, monkeypatch):
    version, answers = declared(server, tmp_path, "turns"), iter(["urgent", "not urgent"])
    monkeypatch.setattr(
        Declaration, "parse", lambda *given, parse=Declaration.parse: replace(parse(*given), kind=LABEL)
    )
    answer_in_turn(monkeypatch, answers)
    rows = {"section_header": "A", "dialogue": list("aaaab"), "text": ["urgent", *["not urgent"] * 4]}
    ask(version, rows, "--compare", "--record")
    kept = stored(version)
    assert (kept["creator_test_rows"], kept["accuracy"], kept["majority_accuracy"]) == (5, 0.2, 0.8)
    assert kept["accuracy_difference"] == pytest.approx(-0.6) and kept.keys() >= {"exact_match", "rouge_l", "chrf"}
    assert "5 examples, accuracy is 0.200" in version.card and "ROUGE" not in version.card
    assert "the most common label has an accuracy of 0.800" in version.card


@pytest.mark.parametrize(("expected", "reason"), [({}, "--answer text=COLUMN"), ({"text": ["x", ""]}, "in 1 of the")])
def test_a_file_that_cannot_be_recorded_is_refused_before_it_is_answered(ask, server, tmp_path, expected, reason):
    rows = {"section_header": "A", "dialogue": ["a", "b"], **expected}
    assert reason in ask(declared(server, tmp_path, "turns"), rows, "--record", status=1)
    assert not (tmp_path / "test-answers.csv").exists()


def test_an_untested_version_is_recorded_beside_an_older_test(ask, publish):
    version = publish("table", columns=COLUMNS, target="ill")
    ask(version, PATIENTS[:50], "--version=1", "--record")
    older = stored(version, 1)
    for _ in range(2):
        said = ask(version, PATIENTS, "--compare=1", "--record")["said"]
        assert "has the figures of another test" in said and "recorded with version 2." in said
    assert stored(version, 1) == older
    assert (stored(version)["creator_test_rows"], stored(version)["compared_version"]) == (100, 1)


def test_thresholds_and_unanswered_rows_are_recorded(ask, server, tmp_path, monkeypatch):
    version = declared(server, tmp_path, "turns")
    calls = prescribe(monkeypatch, lambda number: completion("[1]", (0.96, 0.6)[number % 2]))
    lines = [f"A,Q{number},[{1 + number // 3}]" for number in range(4)]
    lines += [f"A,{'z' * 700}{number},[1]" for number in range(10)] + ["A,Fever, rash,[1]"] * 6
    rows = "\n".join(["section_header,dialogue,text", *lines])
    result = ask(version, rows, "--record", "--compare")
    assert list(result["answers"])[-4:] == [
        f"{column} ({name})" for column in ("probability", "correct") for name in ("version 1", "base")
    ]
    kept = stored(version)
    assert (kept["creator_test_rows"], kept["unanswered_rows"], kept["exact_match"]) == (20, 16, 3 / 20)
    assert [kept[f"threshold_{percent}_rows"] for percent in (50, 80, 90, 95, 99)] == [4, 2, 2, 2, 0]
    printed = result["scores"]["version 1"]["thresholds"][0]["right"]
    assert [kept[f"threshold_50_right{end}"] for end in ("", "_low", "_high")] == [
        0.75,
        printed["low"],
        printed["high"],
    ]
    assert "threshold_99_right" not in kept
    table = [line for line in version.card.splitlines() if line.startswith("| 0.")]
    assert table[0] == f"| 0.50 | 4 | 0.750 ({printed['low']:.3f} to {printed['high']:.3f}) |"
    assert [line[:12] for line in table[1:4]] == ["| 0.80 | 2 |", "| 0.90 | 2 |", "| 0.95 | 2 |"]
    assert table[4:] == ["| 0.99 | 0 | none |"] and "unanswered rows (16) count as wrong" in version.card

    # A stored test without thresholds gains them.
    partial = {name: value for name, value in kept.items() if not name.startswith("threshold")}
    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=partial)
    assert ask(version, rows, "--record") and stored(version) == kept

    calls.clear()
    assert "figures of another test" in ask(version, rows.rpartition("\n")[0], "--record", status=1) and not calls


def test_stored_figures_stay_if_a_repeat_differs(ask, server, tmp_path, monkeypatch):
    version = declared(server, tmp_path, "turns")
    rows = {"section_header": "A", "dialogue": ["Q0"], "text": '{"a": [], "b": [1]}'}
    prescribe(monkeypatch, lambda _: completion('{"a": [], "b": []}'))
    earlier = {"creator_test_rows": 1, "valid_json": 1, "exact_match": 0, "field_precision": 0.5, "field_recall": 0.5}
    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=earlier)
    assert "figures of another test" in ask(version, rows, "--record", "--compare", status=1)
    assert stored(version) == earlier


def test_no_key_or_label_is_stored_and_a_marked_test_can_be_extended(ask, server, tmp_path, monkeypatch):
    version = declared(server, tmp_path, "turns")
    prescribe(monkeypatch, lambda _: completion('{"a": [], "Okafor": "twin"}'))
    rows = {"section_header": "A", "dialogue": ["Q0", "Q1"], "text": '{"a": [], "Okafor": "single"}'}
    assert ask(version, rows, "--record")["scores"]["version 1"]["confusions"]
    kept = stored(version)
    assert kept["field_recall"] == 0 and not re.search("Okafor|twin|single|scoring_rules", str(kept))
    marked = kept | {"scoring_rules": 11}
    version.server._coordinator.call("set_held_out", version_id=version.facts["version_id"], metrics=marked)
    assert "are recorded" in ask(version, rows, "--record", "--compare")["said"]
    assert stored(version).items() > marked.items()


def test_a_comparison_continues_and_only_the_owner_may_start_it(ask, server, cluster, tmp_path, monkeypatch):
    version, rows = declared(server, tmp_path, "turns"), {"section_header": "A", "dialogue": ["Q0", "Q1"], "text": "x"}

    def answer_to(number):
        if (len(calls), number) == (2, 1):
            raise KeyboardInterrupt
        return completion("x")

    calls = prescribe(monkeypatch, answer_to)
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE other_tester LOGIN IN ROLE federated_creator")
    refusal = ask(version, rows, "--record", "--dsn", cluster.dsn("other_tester"), status=1)
    assert 'needs the login of "alice"' in refusal and not calls
    ask(version, rows, "--compare", "--record", status=130)
    ask(version, rows, "--compare", "--record")
    assert [numbers for _, numbers in calls] == [[0, 1], [0, 1], [], [1]] and stored(version)["exact_match"] == 1
