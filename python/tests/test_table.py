"""The recipe table: cells as people have them, the draft of the columns, metrics and predictions."""

import json
import math
import random
import re
from types import SimpleNamespace

import numpy as np
import pandas
import pytest
import torch
from sites import released_metrics
from sklearn import metrics as reference

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._read import Question, read
from federated._read.parsing.mapping import as_answers, parse_maps
from federated._site import dataset
from federated._site.data import evaluation_of
from federated._site.model.report import held_out
from federated._use.predictors.table import TablePredictor
from federated.recipes import new_training, recipe_of
from federated.recipes.metrics import classification_metrics, regression_metrics
from federated.recipes.table.draft import Wishes, draft

COLUMNS = [
    {"name": "id", "ignore": "identifier"},
    {"name": "age", "unit": "years", "range": [0, 100]},
    {"name": "pain", "values": [1, 2, 3]},
    {"name": "chol", "range": [100, 600], "missing": [0]},
    {"name": "ill", "values": ["no", "yes"], "map": {"0": "no", "1": "yes", "2": "yes"}},
]
HEADER = "id,age,pain,chol,ill\n"
USUAL = "".join(f"{n},{40 + n},1,200,0\n" for n in range(10))


def table(columns=COLUMNS, target="ill", **options):
    return recipe_of(new_training("table", columns=columns, target=target, **options), "north")


@pytest.fixture
def loaded(tmp_path):
    """The examples of a file as the model sees them, and what the site is told."""

    def load(text, recipe=None, answers=None):
        recipe, path = recipe or table(), tmp_path / "site.csv"
        path.write_text(text)
        sheet, data = dataset.load(recipe, path, answers or {})
        sheet.refuse_unused_answers()
        return {recipe.show(one) for one in [*data.trained, *data.held_out]}, "\n".join(dataset.account(sheet, data))

    return load


@pytest.mark.parametrize(
    ("row", "seen", "told"),
    [
        ("1,63.0,2.0,233.0,2.0", "age 63 years, pain 2, chol 233  →  ill yes", "0 left out"),
        ("1,63,2,233,TRUE", "age 63 years, pain 2, chol 233  →  ill yes", "0 left out"),
        ("1,63,2,233,Yes.", "age 63 years, pain 2, chol 233  →  ill yes", "0 left out"),
        ("1,?,,233,1", "age missing, pain missing, chol 233  →  ill yes", "(the rows are still used): age 1, pain 1."),
        ("1,63,2,0.0,1", "age 63 years, pain 2, chol missing  →  ill yes", "(the rows are still used): chol 1."),
        (
            "1,104,2,233,1",
            "age 100 years, pain 2, chol 233  →  ill yes",
            "limit:\n    line 12: age is 104, outside the range 0",
        ),
        (
            "1,63,7,233,1",
            "age 63 years, pain missing, chol 233  →  ill yes",
            'line 12: pain is "7", but must be one of',
        ),
        (
            "1,63,2,<120,1",
            "age 63 years, pain 2, chol 120  →  ill yes",
            'line 12: chol is "<120", which is read as the limit itself',
        ),
        ("1,700,2,233,1", None, "1 left out.\n    line 12: age is 700, outside the range 0 to 100 years"),
        ("1,old,2,233,1", None, 'line 12: age: "old" is not a number'),
        ("1,63,2,233,", None, "line 12: ill is missing"),
        ("1,63,2,233,9", None, 'line 12: ill is "9", but must be one of no, yes'),
        ("1,,,,1", None, "line 12: all inputs are missing"),
        ("1,63,5,2,233,1", None, "line 12: 6 cells instead of 5"),
    ],
)
def test_a_row_is_used_or_reported(loaded, row, seen, told):
    shown, account = loaded(HEADER + USUAL + row)
    assert {one for one in shown if one.endswith("yes")} == ({seen} if seen else set())
    assert told in account and "11 examples" in account
    assert "Columns used: age, pain, chol, ill.\nColumns not used: id." in account


def test_rows_that_are_left_out_are_summarised(loaded):
    rows = [*(f"1,{700 + n},1,200,0" for n in range(4)), *(f"1,50,1,{word},0" for word in ("hi", "lo")), "1,50,1,200,"]
    assert loaded(HEADER + USUAL + "\n".join(rows))[1].splitlines()[:4] == [
        "Your file: 17 examples, 7 left out.",
        "    4 rows, such as line 12: age is 700, outside the range 0 to 100 years",
        '    2 rows, such as line 16: chol: "hi" is not a number',
        "    line 18: ill is missing",
    ]


def test_a_column_that_is_mostly_outside_has_a_wrong_unit(loaded):
    with pytest.raises(FederatedError, match=r"10 of 10 values of chol are out of range.*line 2: chol is 5.2,.*unit"):
        loaded(HEADER + USUAL.replace("200", "5.2"))


def test_weaker_signs_of_a_wrong_unit(loaded):
    recipe = table([{"name": "chol", "range": [0, 700], "mean": 250, "sd": 50}, COLUMNS[-1]])

    def account(values):
        return loaded("chol,ill\n" + "".join(f"{value},no\n" for value in values), recipe)[1]

    assert "Warning: all values of chol are between 4 and 13, but its range" in account(range(4, 14))
    assert "Warning: 6 of 20 values of chol are out of range" in account(range(50, 1001, 50))
    assert "Warning" not in account(range(245, 255))


def test_a_site_maps_its_own_values(loaded):
    text = HEADER + USUAL.replace("200", "-9") + "1,63,stark,233,WAHR"
    shown, _ = loaded(text, answers=as_answers(parse_maps(["ill:wahr=yes", "pain:stark,heftig=3", "chol:-9=?"])))
    assert {"age 63 years, pain 3, chol 233  →  ill yes", "age 40 years, pain 1, chol missing  →  ill no"} <= shown
    assert parse_maps(["income:<=50K.=<=50K"]) == {"income": {"<=50K.": "<=50K"}}
    with pytest.raises(FederatedError, match="must be COLUMN:VALUES=NEW"):
        parse_maps(["ill=yes"])
    with pytest.raises(FederatedError, match='--map refers to "il:x", which is not a column'):
        loaded(HEADER + USUAL, answers={"map:il:x": "yes"})
    with pytest.raises(FederatedError, match='--answer "Age" does not apply'):
        loaded(HEADER + USUAL, answers={"Age": "id"})


def test_a_site_may_lack_a_column(loaded):
    text = "age,pain,ill\n" + "40,1,no\n" * 10
    with pytest.raises(Question, match=r"Which column has chol\?.* or chol=none$"):
        loaded(text)
    shown, account = loaded(text, answers={"chol": "none"})
    assert shown == {"age 40 years, pain 1, chol missing  →  ill no"} and "are still used): chol 10." in account
    with pytest.raises(FederatedError, match='the column "age" cannot be used for both age and chol'):
        loaded(text, answers={"chol": "age"})


def test_a_file_without_a_header(loaded):
    with pytest.raises(Question, match=r"no header.*line 1 is: id 0, age 40, pain 1, chol 200, ill 0. Is that right"):
        loaded(USUAL)
    for answers in ({"column-order": "yes"}, {"header": "no"}):
        assert loaded(USUAL, answers=answers)[0] == loaded(HEADER + USUAL)[0]
    assert loaded(re.sub(r"(?m)^\d,", "", USUAL), answers={"header": "no"})[0] == loaded(HEADER + USUAL)[0]
    with pytest.raises(FederatedError, match="6 columns and no header, but the workload expects 5: id, age"):
        loaded(USUAL.replace("\n", ",1\n"))
    with pytest.raises(FederatedError, match=r"no header\. Add a header line"):
        loaded(USUAL, answers={"column-order": "no"})


def test_columns_that_differ_by_a_sign(loaded):
    recipe = table([{"name": "NEUT#", "range": [0, 30]}, {"name": "NEUT%", "range": [0, 100]}, COLUMNS[-1]])
    assert loaded("neut %,neut #,ill\n" + "61,4,no\n" * 10, recipe)[0] == {"NEUT# 4, NEUT% 61  →  ill no"}
    for header in ("NEUT#,other", "NEUT,other"):
        with pytest.raises(Question, match="Which column has NEUT"):
            loaded(f"{header},ill\n" + "4,61,no\n" * 10, recipe)
    answers = {"NEUT#": "NEUT%", "NEUT%": "NEUT#"}
    assert loaded("NEUT#,NEUT%,ill\n" + "61,4,no\n" * 10, recipe, answers)[0] == {"NEUT# 4, NEUT% 61  →  ill no"}


@pytest.mark.parametrize(("high", "seen"), [(100, "oxygen 61"), (1, "oxygen 0.61")])
def test_percentages(loaded, tmp_path, high, seen):
    recipe = table([{"name": "oxygen", "range": [0, high]}, COLUMNS[-1]])
    assert loaded("oxygen,ill\n" + "61 %,no\n" * 10, recipe)[0] == {f"{seen}  →  ill no"}
    book = pytest.importorskip("openpyxl").Workbook()
    book.active.append(["oxygen", "ill"])
    for line in range(2, 12):
        book.active.append([0.61, "no"])
        book.active.cell(line, 1).number_format = "0.0%"
    book.save(tmp_path / "a.xlsx")
    assert recipe.show(recipe.examples(read(tmp_path / "a.xlsx")).trained[0]) == f"{seen}  →  ill no"


def test_fractions_in_a_column_of_percentages(loaded):
    recipe = table([{"name": "oxygen", "unit": "%", "range": [0, 100]}, COLUMNS[-1]])
    text = "oxygen,ill\n" + "0.61,no\n" * 10
    with pytest.raises(Question, match=r"Does 0.61 mean 61%\?"):
        loaded(text, recipe)
    assert loaded(text, recipe, {"percent:oxygen": "yes"})[0] == {"oxygen 61 %  →  ill no"}
    assert loaded(text, recipe, {"percent:oxygen": "no"})[0] == {"oxygen 0.61 %  →  ill no"}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (
            {"columns": [*COLUMNS, {"name": "x", "range": [0, 1], "mising": [0]}]},
            'column "x" has the unknown key "mising"; valid keys',
        ),
        ({"columns": [*COLUMNS, COLUMNS[1]]}, 'two columns are named "age"'),
        (
            {"columns": [*COLUMNS, {"name": "x", "values": [1, 2], "map": {"3": 4}}]},
            'maps "3" to "4", which is not one of its values',
        ),
        ({"columns": [*COLUMNS, {"name": "x", "range": [0, 1], "mean": 2}]}, '"mean" of column "x" is 2, but must be'),
        ({"columns": [*COLUMNS, {"name": "x", "range": [0, 1], "sd": 0}]}, '"sd" of column "x" is 0, but must be'),
        ({"columns": COLUMNS[-1:]}, "needs a column besides the target"),
        ({"target": "id"}, 'the target "id" is not one of the columns'),
        ({"positive": "maybe"}, 'two classes of a binary target, but is "maybe"; ill has no, yes'),
        ({"group": 5}, 'option "group" is 5, but must be the name of a column'),
    ],
)
def test_descriptions_that_are_refused(change, message):
    with pytest.raises(FederatedError, match=re.escape(message)):
        table(**change)


def test_revisions():
    columns = {"pain": {"values": [1, 2]}, "age": {"range": [0, 100]}, "ill": {"values": [0, 1]}}
    old = {"recipe": "table", "options": {"columns": columns, "target": "ill"}}
    shapes = {name: tuple(tensor.shape) for name, tensor in TablePredictor(old).net.state_dict().items()}
    assert shapes == {"0.weight": (32, 3), "0.bias": (32,), "2.weight": (2, 32), "2.bias": (2,)}
    # It has no input for "missing", and prediction does not guess.
    assert TablePredictor(old).predict([{"age": None, "pain": 1}])[0]["note"] == "no age"
    new = new_training("table", **old["options"])
    assert new["recipe_revision"] == 3
    assert [about["name"] for about in new["options"]["columns"]] == ["pain", "age", "ill"]
    with pytest.raises(FederatedError, match=r'needs revision 4 of the recipe "table".*: update fed'):
        recipe_of({**new, "recipe_revision": 4})
    with pytest.raises(FederatedError, match=r'needs revision 4 of the recipe "table".*: update fed'):
        TablePredictor({**new, "recipe_revision": 4})
    with pytest.raises(FederatedError, match="must be an object of column descriptions in revision 1"):
        TablePredictor({**new, "recipe_revision": 1})


def test_a_site_sends_no_undefined_metric():
    recipe = SimpleNamespace(session_metrics=lambda net, task: {"loss": 1, "auc": math.nan, "recall": 0.5})
    metrics = evaluation_of(recipe)(None, None)
    assert released_metrics(metrics, training={"recipe": "table"}) == {"loss": 1, "recall": 0.5}


@pytest.mark.parametrize("classes", [2, 4])
def test_metrics_are_those_of_scikit_learn(classes):
    draw = np.random.default_rng(classes)
    labels = draw.integers(classes, size=300)
    # Few different scores, so that there are ties.
    scores = draw.integers(1, 4, (300, classes)) + np.eye(classes)[labels]
    scores /= scores.sum(1, keepdims=True)
    average = "binary" if classes == 2 else "macro"
    assert classification_metrics(scores, labels, 1 if classes == 2 else None) == pytest.approx(
        {
            "accuracy": reference.accuracy_score(labels, scores.argmax(1)),
            "majority_accuracy": np.bincount(labels).max() / 300,
            "auc": reference.roc_auc_score(labels, scores[:, 1] if classes == 2 else scores, multi_class="ovr"),
            "recall": reference.recall_score(labels, scores.argmax(1), average=average),
            "precision": reference.precision_score(labels, scores.argmax(1), average=average),
        }
    )
    assert regression_metrics(scores[:, 0], labels) == pytest.approx(
        {"mae": reference.mean_absolute_error(labels, scores[:, 0]), "r2": reference.r2_score(labels, scores[:, 0])}
    )


def test_a_model_that_always_says_no_is_shown_as_such():
    recipe = table()
    net = recipe.build()
    net.linear.bias.data[0] = 1
    rows = [([0.0, 1.0, 0.0, 0.0, 0.0], [float(n > 0), float(n == 0)]) for n in range(20)]
    assert list(held_out(4, recipe.report(net, rows))) == [
        "Version 4 on your 20 held-out rows: accuracy 0.95 (95% CI 0.764 to 0.991), majority-class baseline 0.95,"
        " AUC 0.5, recall 0,"
        " precision 0.",
        "A class has fewer than ten of these rows, so AUC, recall and precision are unreliable.",
        "                predicted no  predicted yes",
        "    actual no   19            0",
        "    actual yes  1             0",
        'The model misses most cases of "yes". To raise recall, use fed ask --threshold with a value below 0.5.',
    ]


def test_status_counts_groups_and_numbers_long_labels():
    names = ["benign " * 6, "malignant " * 5]
    report = {"examples": 300, "groups": 100, "metrics": {"accuracy": 0.5}, "classes": names, "positive": None}
    title, header, first, _ = held_out(4, {**report, "confusion": [[70, 80], [70, 80]]})
    assert title.endswith("300 held-out rows in 100 groups: accuracy 0.5 (95% CI 0.404 to 0.596).")
    assert header.split() == ["predicted", "(1)", "(2)"] and first.startswith("    actual (1) benign")


def sample(path):
    draw = random.Random(1)
    rows = [
        {
            "PatientID": n // 2,
            "record": 5000 + n,
            "age": draw.randint(31, 77),
            "chol": 0 if n % 9 == 0 else round(draw.gauss(240, 40)),
            "dose": -99 if n == 3 else round(draw.uniform(0.11, 0.87), 2),
            "oxygen": f"{draw.randint(80, 99)}%",
            "pain": draw.choice(["1.0", "2.0", "3", "?"]),
            "swelling": draw.choice(["None", "mild", "Mild", "severe"]),
            "seen": f"{draw.randint(13, 28)}.3.2024",
            "remark": f"Came by bus number {n}",
            "ward": "A",
            "num": n % 3,
        }
        for n in range(60)
    ]
    pandas.DataFrame(rows).to_csv(path, index=False)
    path.write_text(path.read_text() + "Total,,3240,13000,,,,,,,,\n")
    return path


def test_the_draft(tmp_path):
    result = draft(sample(tmp_path / "sample.csv"), Wishes("NUM"), {})
    moments = {one["name"]: (one.pop("mean"), one.pop("sd")) for one in result.options["columns"] if "sd" in one}
    assert moments == {"age": (50, 10), "chol": (240, 40), "dose": (0.5, 0.2), "oxygen": (89, 7)}
    assert result.options == {
        "target": "num",
        "group": "PatientID",
        "columns": [
            {"name": "PatientID", "ignore": "group"},
            {"name": "record", "ignore": "identifier"},
            {"name": "age", "range": [20, 85], "missing": [0]},
            {"name": "chol", "range": [120, 360], "missing": [0]},
            {"name": "dose", "range": [0, 1.0], "missing": [-99]},
            {"name": "oxygen", "range": [0, 100], "unit": "%", "missing": [0]},
            {"name": "pain", "values": [1, 2, 3]},
            {"name": "swelling", "values": ["Mild", "None", "severe"]},
            {"name": "seen", "range": ["2015-01-01", "2029-12-31"]},
            {"name": "remark", "ignore": "free text or identifier"},
            {"name": "ward", "ignore": "only one value in the sample"},
            {"name": "num", "values": [0, 1, 2]},
        ],
    }
    assert '"remark" is left out: free text or identifier.' in result.notes
    assert "--map num:0=no --map num:1,2=yes" in result.notes[-1] and "add --group none" in result.notes[0]
    recipe = table(**result.options)
    data = recipe.examples(read(tmp_path / "sample.csv", recipe.columns))
    assert data.left_out == {62: "num is missing"} and "Clamped" not in data.note


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        (["-", "+", "++"] * 10, {"values": ["+", "++", "-"]}),
        (["<0.7"] * 6 + [f"{n}.5" for n in range(24)], {"range": [0, 30]}),
        ([99999999, *range(1000, 3900, 100)[::-1]], {"missing": [99999999]}),
        ([0] * 12 + list(range(60, 78)), {"missing": None}),
        ([f"Sample {n % 3} was too small to be analysed" for n in range(30)], {"ignore": "free text or identifier"}),
    ],
)
def test_columns_that_mislead_a_draft(tmp_path, cells, expected):
    (tmp_path / "a.csv").write_text(
        "x,y,z\n" + "".join(f"{cell},{'pos' if n % 4 else 'neg'},{n % 2}\n" for n, cell in enumerate(cells))
    )
    options = draft(tmp_path / "a.csv", Wishes("y"), {}).options
    assert {key: options["columns"][0].get(key) for key in expected} == expected
    assert table(**options).positive == options["columns"][1]["values"].index("pos")


def test_a_gap_that_training_never_saw_counts_as_the_mean():
    columns = [{"name": "x", "range": [0, 1000], "mean": 50, "sd": 20}, {"name": "y", "range": [0, 200]}]
    predictor = fitted(columns, "y", [{"x": x % 100, "y": x % 100} for x in range(300)], hidden=0)
    terms = {row["term"]: row["coefficient"] for row in predictor.coefficients()}
    assert terms["x, per unit"] == pytest.approx(1, abs=0.02) and terms["x missing"] == pytest.approx(50, abs=1)


def test_create_from_a_sample(server, cluster, tmp_path, monkeypatch, capsys):
    file = sample(tmp_path / "sample.csv")
    create = ["workload", "create", "drafted", "--recipe", "table", "--dsn", cluster.dsn("alice")]
    like = [*create, "--like", str(file), "--target", "num", "--map", "num:0=no", "--map", "num:1,2=yes"]
    for arguments, message in (
        ([*like, "--target", "remark"], 'the target "remark" cannot be predicted: free text'),
        ([*like, "--missing", "colour=0"], 'the sample has no column "colour"'),
        ([*like, "--columns", "a,b"], "--columns has 2 names, but the sample has 12"),
        ([*like, "--columns", "num,age"], "has a header: PatientID, record"),
        ([*like, "--option", "hiden=0", "--draft", str(tmp_path / "draft.json")], 'has no option "hiden"'),
    ):
        assert commands.run(arguments) == 1 and message in capsys.readouterr().err
    assert commands.run([*like, "--draft", str(tmp_path / "draft.json")]) == 0
    assert "Invited sites will see this description" in capsys.readouterr().out
    assert json.loads((tmp_path / "draft.json").read_text())[-1]["values"] == ["no", "yes"]
    # At a terminal: an edit that breaks the draft, one that repairs it, and the consent.
    edits = tmp_path / "edit"
    edits.write_text('#!/bin/sh\nsed -i -e "s/200, 85/18, 120/" -e t -e "s/20, 85/200, 85/" "$1"\n')
    edits.chmod(0o755)
    monkeypatch.setenv("VISUAL", str(edits))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    typed = iter(["e", "y", "e", "yes"])
    monkeypatch.setattr("builtins.input", lambda prompt: next(typed))
    assert commands.run([*like, "--group", "PatientID"]) == 0
    assert capsys.readouterr().err.count('the range of column "age" is [200, 85]') == 2
    options = server.version("drafted").training["options"]
    assert options["columns"][2]["range"] == [18, 120] and options["group"] == "PatientID"


def fitted(columns, target, rows, **options):
    """A model that is trained on these rows for ten rounds."""
    predictor = TablePredictor(new_training("table", columns=columns, target=target, **options))
    recipe = predictor.recipe
    sheet = federated._read.Sheet(list(rows[0]), [federated._read.Row(line, row) for line, row in enumerate(rows)])
    task = {"data": recipe.examples(sheet), "seed": 1, "total_rounds": 10, "log": dict, "proximal": lambda net: 0}
    for number in range(10):
        recipe.train(predictor.net, SimpleNamespace(round=number, **task, **recipe.config))
    return predictor


def test_coefficients_are_in_the_columns_own_units():
    draw = random.Random(1)
    rows = [{"age": draw.uniform(20, 90), "sex": draw.choice("fm")} for _ in range(400)]
    rows = [{**row, "stay": 3 + 0.2 * row["age"] + 4 * (row["sex"] == "m")} for row in rows]
    columns = {"age": {"range": [10, 100], "unit": "years"}, "sex": {"values": ["f", "m"]}, "stay": {"range": [0, 40]}}
    terms = {row["term"]: row["coefficient"] for row in fitted(columns, "stay", rows, hidden=0).coefficients()}
    expected = {"intercept": 3, "age, per years": 0.2, "sex m (against f)": 4}
    assert {name: terms[name] for name in expected} == pytest.approx(expected, rel=0.03)
    with pytest.raises(FederatedError, match="only a linear model has coefficients"):
        TablePredictor(new_training("table", columns=columns, target="stay")).coefficients()


def test_coefficients_give_the_probabilities():
    predictor = TablePredictor(new_training("table", columns=COLUMNS, target="ill", hidden=0))
    torch.manual_seed(0)
    predictor.net.linear.weight.data.normal_(0, 0.05)
    terms = {row["term"]: row["coefficient"] for row in predictor.coefficients()}
    log_odds = terms["intercept"] + 63 * terms["age, per years"] + terms["pain 3 (against 1)"] + terms["chol missing"]
    (row,) = predictor.predict([{"age": 63, "pain": 3, "chol": 0}])
    assert row["p(yes)"] == pytest.approx(1 / (1 + math.exp(-log_odds)), abs=1e-5)


def test_the_default_model_learns_what_no_line_can():
    draw = random.Random(2)
    torch.manual_seed(2)
    rows = [{"sodium": (value := draw.uniform(120, 160)), "ill": not 133 < value < 147} for _ in range(400)]
    predictor = fitted({"sodium": {"range": [0, 200]}, "ill": {"values": ["yes", "no"]}}, "ill", rows)
    assert [row["ill"] for row in predictor.predict([{"sodium": x} for x in (122, 140, 158)])] == ["yes", "no", "yes"]


def test_a_saved_model_needs_no_coordinator(server, cluster, tmp_path, capsys):
    server.create("saved", "table", columns=COLUMNS, target="ill", hidden=0)
    net = table(hidden=0).build()
    # The log odds of "yes" are 4 times the scaled age.
    net.linear.weight.data[1, 0] = 4 / 16
    server.publish("saved", net)
    folder, file = tmp_path / "model", tmp_path / "new.csv"
    assert commands.run(["model", "export", "saved", str(folder), "--as", "merged", "--dsn", cluster.dsn("alice")]) == 0
    file.write_text("age;pain;chol\n75;1;200\n37,5;1;?\n900;1;200\n5;1;2;200\n")
    assert commands.run(["ask", str(folder), "--file", str(file), "--threshold", "0.25"]) == 0
    assert (tmp_path / "new-answers.csv").read_text("utf-8-sig").splitlines()[:4] == [
        "age;pain;chol;ill (model);p(no) (model);p(yes) (model);note",
        "75;1;200;yes;0,1192;0,8808;",
        "37,5;1;?;yes;0,7311;0,2689;chol is missing",
        "900;1;200;age is 900, outside the range 0 to 100 years;;;",
    ]
    assert "No answer for line 5: 4 cells instead of 3" in capsys.readouterr().out
    assert commands.run(["ask", str(folder), "--coefficients"]) == 0
    assert re.search(r'log odds against ill "no"\n(.*\n)*yes +age, per years +0.08 +1.083', capsys.readouterr().out)
    assert commands.run(["ask", str(folder), "--file", str(file), "--threshold", "25"]) == 1
    assert 'federated.load(".")' in (folder / "README.md").read_text()
    model = federated.load(folder)
    assert [row["ill"] for row in model.predict(file)] == ["yes", "no", None, None]
    frame = pandas.DataFrame({"age": [75, 37.5], "pain": [1, None], "chol": [200, None]}, index=[9, 4])
    assert model.predict(frame)["p(yes)"].to_dict() == pytest.approx({9: 0.8808, 4: 0.2689}, abs=1e-4)
    (folder / "model.safetensors").write_text("cut off")
    assert commands.run(["ask", str(folder), "--file", str(file)]) == 1
    assert 'model.safetensors" cannot be read' in capsys.readouterr().err
    with pytest.raises(FederatedError, match='does not contain a saved "table", "text" or "image" model'):
        federated.load(tmp_path)
