"""Scores follow the kind of answer, agree with scikit-learn, and do not depend on the file's format."""

import json
import random
import re
from collections import Counter
from datetime import datetime
from decimal import Decimal

import numpy as np
import openpyxl
import pandas as pd
import pytest
from chat_bases import TEMPLATES, chat_on, write_base
from sklearn import metrics
from sklearn.dummy import DummyClassifier
from sklearn.preprocessing import MultiLabelBinarizer
from statsmodels.stats.proportion import proportion_confint

from federated._commands import run as fed
from federated._commands.answer_files import write_answers
from federated._evaluate.scoring.answer_scores import answer_measures, is_exact
from federated._read import read
from federated._site import dataset
from federated._site.model.answers import AnswerSample
from federated._use.answerer import Answerer, Completion
from federated._workload.declaration import JSON, LABEL, TEXT
from federated.recipes import recipe_in
from federated.recipes.context import SiteContext

FORMATS = ("jsonl", "csv", "xlsx", "parquet")
FIELDS = {"town": ["Köln", "L'Aquila"], "n": [3, 40], "dose": [0.5, 2], "urgent": [True, False], "code": ["007", "7"]}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def training(base, kind, **options):
    """Return a declared task. Without a kind, it is one of version 0.9.0."""
    declared = chat_on(base, inputs=["text"], target="out", **options).training
    return declared | {"answer": {"kind": kind}} if kind else declared


def save(path, expected, inputs=None):
    """Write a test file as pandas does. The input "Q3" asks for the fourth answer."""
    frame = pd.DataFrame({"text": [f"Q{at}" for at in inputs or range(len(expected))], "out": expected})
    if path.suffix == ".jsonl":
        frame.to_json(path, orient="records", lines=True)
    else:
        {".csv": frame.to_csv, ".xlsx": frame.to_excel, ".parquet": frame.to_parquet}[path.suffix](path, index=False)
    return path


def answer_with(monkeypatch, answers):
    def stub(self, prompts, *_, **__):
        for key, ids in prompts.items():
            yield key, Completion(answers[int(re.search(r"Q(\d+)", self.tokenizer.decode(ids))[1])])

    monkeypatch.setattr(Answerer, "answers", stub)


@pytest.fixture
def ask(base, monkeypatch, capsys):
    """Return a function that runs fed ask on a model with the given answers, and returns its scores and notes."""

    def run(kind, answers, file, *options):
        (base / "recipe.json").write_text(json.dumps(training(base, kind)))
        answer_with(monkeypatch, answers)
        assert fed(["ask", str(base), "--json", "--file", str(file), *map(str, options)]) == 0
        document = json.loads(capsys.readouterr().out)
        return document["scores"][base.name], "\n".join(document["notes"])

    yield run
    (base / "recipe.json").unlink()


def values(figures):
    return {name: figure["value"] for name, figure in figures.items()}


def figures(answer, expected, kind=None):
    return {
        name: one.figure["value"] for name, one in answer_measures([(answer, [expected])], np.arange(1), kind).items()
    }


def random_object(draw):
    return {key: draw.choice(FIELDS[key]) for key in draw.sample(list(FIELDS), draw.randint(1, 3))}


@pytest.mark.parametrize("kind", [None, JSON])
@pytest.mark.parametrize("count", [1, 30])
def test_json_has_the_scores_of_scikit_learn_in_every_format(ask, tmp_path, kind, count):
    draw = random.Random(count)
    expected = [random_object(draw) for _ in range(count)]
    given = [draw.choice([one, one | random_object(draw), random_object(draw)]) for one in expected]
    answers = [json.dumps(draw.choice([{}, dict.fromkeys(FIELDS)]) | one) for one in given]
    found = [ask(kind, answers, save(tmp_path / f"test.{suffix}", expected))[0] for suffix in FORMATS]
    assert found == [found[0]] * len(FORMATS)

    encoder = MultiLabelBinarizer(classes=[f"{key}={value}" for key in FIELDS for value in FIELDS[key]])
    marks = [
        encoder.fit_transform([[f"{k}={v}" for k, v in one.items()] for one in rows]) for rows in (expected, given)
    ]
    assert values(found[0]["figures"]) == pytest.approx(
        {
            "exact_match": metrics.accuracy_score(*marks),
            "valid_json": 1,
            "field_precision": metrics.precision_score(*marks, average="micro"),
            "field_recall": metrics.recall_score(*marks, average="micro"),
        }
    )
    assert {key: one["expected"] for key, one in found[0]["fields"].items()} == Counter(
        k for one in expected for k in one
    )


@pytest.mark.parametrize("kind", [None, JSON])
@pytest.mark.parametrize("source", ["jsonl", "parquet"])
def test_an_answers_file_can_be_scored_again(ask, tmp_path, kind, source):
    expected = [{"town": "Köln", "ok": True, "items": [{"n": 3}, {"unit": "mg"}], "arguments": {"a": 1}}, {"day": 2.5}]
    answers, file = [json.dumps(one) for one in expected], save(tmp_path / f"test.{source}", expected)
    for suffix in FORMATS:
        first, _ = ask(kind, answers, file, "--out", out := tmp_path / f"out.{suffix}")
        assert first["exact_matches"] == 2 and ask(kind, answers, out)[0] == first
    for cells in (pd.read_csv(tmp_path / "out.csv").out, pd.read_excel(tmp_path / "out.xlsx", engine="openpyxl").out):
        assert [json.loads(cell).get("town") for cell in cells] == ["Köln", None]


@pytest.mark.parametrize(
    ("kind", "cell", "learned"),
    [
        (JSON, {"price": Decimal("3.50"), "at": datetime(2024, 5, 1)}, '{"at": "2024-05-01T00:00:00", "price": 3.5}'),
        (
            None,
            {"price": Decimal("3.50"), "at": datetime(2024, 5, 1)},
            '{"at": "2024-05-01 00:00:00", "price": "3.50"}',
        ),
        (LABEL, datetime(2024, 5, 1), "2024-05-01"),
    ],
)
def test_typed_cells_are_expected_as_they_were_learned(ask, tmp_path, kind, cell, learned):
    file = save(tmp_path / "test.parquet", [cell])
    for out in (tmp_path / f"out.{suffix}" for suffix in FORMATS):
        assert ask(kind, [learned], file, "--out", out)[0]["exact_matches"] == 1
        assert ask(kind, [learned], out)[0]["exact_matches"] == 1


def test_parquet_gets_objects_without_any_field_as_json(ask, tmp_path):
    file = save(tmp_path / "test.jsonl", [{"name": "f", "arguments": {}}])
    ask(JSON, ["{}"], file, "--out", tmp_path / "out.parquet")
    assert json.loads(pd.read_parquet(tmp_path / "out.parquet").out[0]) == {"name": "f", "arguments": {}}


@pytest.mark.parametrize("answers", [["250.10", "007"], ["250.10", "3"], ["1", "2.5"]])
def test_generated_text_stays_text(ask, tmp_path, answers):
    file = save(tmp_path / "test.jsonl", answers)
    for name in ("out.xlsx", "out.parquet"):
        ask(None, answers, file, "--out", tmp_path / name)
    assert [row[-1] for row in openpyxl.load_workbook(tmp_path / "out.xlsx").active.values][1:] == answers
    assert pd.read_parquet(tmp_path / "out.parquet").iloc[:, -1].tolist() == answers


def test_a_predicted_class_keeps_its_last_zero(tmp_path):
    sheet = read(save(tmp_path / "test.csv", ["a", "b"]), ["text"])
    write_answers(tmp_path / "out.parquet", None, sheet, {"code": {2: "250.10", 3: "401"}, "n": {2: "10", 3: "0.05"}})
    written = pd.read_parquet(tmp_path / "out.parquet")
    assert (written.code.tolist(), written.n.tolist()) == (["250.10", "401"], [10, 0.05])


def test_null_fields_earn_nothing_at_any_depth():
    idle = '{"a": null, "b": null, "patient": {"name": null}}'
    assert figures(idle, idle.replace("null", "1", 1)) == {"exact_match": 0, "valid_json": 1, "field_recall": 0}
    assert is_exact('[{"a": 1, "b": null}]', '[{"a": 1.0}]')
    # In a list, null holds a position.
    assert not is_exact("[null, 1]", "[1]")


def test_an_answer_in_pythons_notation_is_right_only_where_it_may_have_been_taught():
    answer = "{'a': True, 'b': None}"
    assert figures(answer, answer) == {"exact_match": 1, "valid_json": 0, "field_precision": 1, "field_recall": 1}
    assert figures(answer, answer, JSON) == {"exact_match": 0, "valid_json": 0, "field_recall": 0}


@pytest.mark.parametrize(("kind", "matches"), [(None, True), (JSON, True), (LABEL, False), (TEXT, False)])
def test_labels_and_texts_keep_their_digits(kind, matches):
    assert is_exact("250.1", "250.10", kind) == matches and is_exact(" 250.10", "250.10", kind)


@pytest.mark.parametrize(("count", "distinct"), [(1, 1), (2, 1), (3, 3), (200, 10), (200, 200)])
def test_labels_have_the_accuracy_of_scikit_learn(ask, tmp_path, count, distinct):
    draw, labels = random.Random(count), ["not urgent", "urgent", "250.10", "250.1"]
    expected, answers = draw.choices(labels, [80, 17, 2, 1], k=count), draw.choices([*labels, "Sorry"], k=distinct)
    # Equal inputs have conflicting labels.
    inputs = [at % distinct for at in range(count)]
    scores, notes = ask(LABEL, answers, save(tmp_path / "test.csv", expected, inputs))

    right = metrics.accuracy_score(expected, [answers[at] for at in inputs], normalize=False)
    baseline = DummyClassifier().fit(inputs, expected).score(inputs, expected)
    accuracy = scores["figures"]["accuracy"]
    assert (scores["examples"], scores["exact_matches"], accuracy["value"]) == (count, right, right / count)
    interval = proportion_confint(right, count, method="wilson")
    assert (accuracy["low"], accuracy["high"]) == pytest.approx(interval, abs=1e-3)
    assert scores["majority_accuracy"] == baseline and f'" has an accuracy of {baseline:.3f}.' in notes
    assert "\n  accuracy " in notes and not re.search("ROUGE|chrF|exact|overlap|reference", notes)
    # The released keys stay.
    assert list(scores["figures"]) == ["accuracy", "exact_match", "rouge_l", "chrf"] and "word_f1" in scores


def site_sample(base, file, kind, **options):
    recipe = recipe_in(SiteContext(split_salt="a"), training(base, kind, **options))
    _, examples = dataset.load(recipe, file, {})
    return AnswerSample(recipe, recipe.build(), examples), examples.held_out


def test_a_site_scores_labels_row_by_row(base, tmp_path, monkeypatch):
    file = save(tmp_path / "rows.csv", ["no", "no", "yes"] * 40, [at // 3 for at in range(120)])
    answer_with(monkeypatch, ["yes"] * 40)
    sample, held_out = site_sample(base, file, LABEL)
    assert sample.summary() == {"examples": len(held_out), "majority_accuracy": 2 / 3}
    assert sample.figures()["accuracy"]["value"] == 1 / 3


@pytest.mark.parametrize("kind", [None, JSON, LABEL])
def test_a_site_gives_no_credit_for_a_placeholder(base, tmp_path, monkeypatch, kind):
    form = '{{"mail": "{}"}}' if kind != LABEL else "{}"
    expected = [form.format(f"user{at}@example.org") for at in range(40)]
    sample, held_out = site_sample(base, save(tmp_path / "rows.jsonl", expected), kind, redact=True)
    assert all("@example.org" not in talk[-1]["content"] for talk in held_out)
    answer_with(monkeypatch, [form.format("[EMAIL]")] * 40)
    found = values(sample.figures())
    assert found["exact_match"] == found["accuracy" if kind == LABEL else "field_recall"] == 0
    answer_with(monkeypatch, expected)
    assert sample.figures()["exact_match"]["value"] == 1
