"""A column that may mean something else stops a command, until it is corrected or its values are confirmed."""

import csv
import json
import random
from dataclasses import replace
from pathlib import Path

import pytest
from safetensors.torch import load_file, save_file
from sites import saved_site, settings_with
from support.site import clinic, idle  # noqa: F401 - fixtures
from table_models import saved_model

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._read import read
from federated._site import dataset, new_rows
from federated._site.doubts import InDoubt, with_remedy
from federated._site.folder import Folder
from federated._site.options import apply_options
from federated._site.settings import Tenancy
from federated._site.site import folder_of
from federated._site.tenants.data import data_of
from federated.recipes import new_training, recipe_of

# ruff: noqa: F811
INPUTS = [
    {"name": "weight", "range": [30, 250], "unit": "kg", "mean": 78, "sd": 16},
    {"name": "smoker", "values": [0, 1]},
]
COLUMNS = [*INPUTS, {"name": "y", "values": ["no", "yes"]}]
TABLE = new_training("table", columns=COLUMNS, target="y")
POUNDS = 2.2
CONFIRMED = ["--answer", "values:weight=right", "--answer", "values:smoker=right"]


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)


def patients(count, factor=1, shift=0, seed=0, **more):
    draw = random.Random(seed)
    return [
        {
            **more,
            "weight": round(factor * draw.uniform(62, 100), 2),
            "smoker": n % 2 + shift,
            "y": draw.choice(["no", "yes"]),
        }
        for n in range(count)
    ]


def write(rows, name="rows.csv"):
    with Path(name).open("w") as file:
        csv.writer(file).writerows([rows[0], *(row.values() for row in rows)])
    return Path(name)


def reading_of(rows, answers=None):
    return dataset.Reading(file := write(rows), *dataset.load(recipe_of(TABLE), file, answers or {}))


def stopping(sheet):
    return [doubt.key for doubt in sheet.doubts if doubt.stops]


def test_thirty_values_make_a_warning_a_doubt():
    few, enough = (reading_of(patients(count, POUNDS, 1)).sheet for count in (29, 30))
    assert not few.doubts and "Is the unit wrong?" in few.warnings[0] and "has the codes 1, 2" in few.warnings[1]
    assert stopping(enough) == ["values:weight", "values:smoker"]
    assert "--answer values:weight=right" in enough.doubts[0].problem and "--map smoker:1=0" in enough.doubts[1].problem


def test_an_answer_settles_only_its_own_column_and_outlasts_the_doubt():
    rows, maps = patients(40, POUNDS, 1), {"map:smoker:1": "0", "map:smoker:2": "1"}
    assert stopping(reading_of(rows, {"values:weight": "right"}).sheet) == ["values:smoker"]
    assert stopping(reading_of(rows, {"values:weight": "wrong", **maps}).sheet) == ["values:weight"]
    assert not reading_of(rows, {"values:weight": "right", **maps}).sheet.warnings
    reading_of(patients(40), {"values:weight": "right"}).sheet.refuse_unused_answers()
    with pytest.raises(FederatedError, match='must be right or wrong, but is "yes"'):
        reading_of(rows, {"values:weight": "yes"})


def test_an_answer_holds_only_for_its_file():
    right, other = {"values:weight": "right"}, {"decimal": ","}
    saved = settings_with(training=TABLE, file="a.csv", answers=right | other)
    for file in (None, "a.csv"):
        assert apply_options(saved, {"FILE": file}, {}).answers == saved.answers
    assert apply_options(saved, {"FILE": "b.csv"}, {}).answers == other
    assert apply_options(saved, {"FILE": "b.csv"}, right).answers == saved.answers


def test_a_running_site_gets_advice_that_it_can_follow():
    old, folder = patients(1000), Folder(Path.cwd())
    new_rows.accept(folder, reading_of(old))
    new_rows.doubt_values(folder, reading := reading_of([*old, *patients(30, factor=10, seed=1)]))
    error, site = InDoubt(reading.sheet.doubts), saved_site("north")
    assert "stop north" not in with_remedy(error, site)
    with site.folder.lock():
        advice = with_remedy(error, site)
    assert advice.count("If the values are right") == 1 and "a new workload" in advice
    assert advice.endswith("stop north and give that option to fed join --resume north")


def test_the_answer_also_settles_a_column_that_is_mostly_out_of_range():
    with pytest.raises(FederatedError, match=r"wider range.*--answer values:weight=right"):
        reading_of(patients(40, 4))
    assert "Clamped" in reading_of(patients(40, 4), {"values:weight": "right"}).examples.note


@pytest.mark.parametrize(
    ("about", "cells", "stops"),
    [
        # A rare class that the sample lacked, at a site that lacks another rare one.
        ({"values": [1, 2, 3]}, [0, *[1, 2] * 20], False),
        ({"values": [1, 2, 3]}, [0, 1, 2] * 14, True),
        ({"values": [0, 1]}, [2, *[1] * 40], True),
        # Recent years, and the small lots of one district.
        ({"range": [1900, 2030], "mean": 1970, "sd": 30}, [*range(2020, 2025)] * 8, False),
        ({"range": [0, 1400000], "mean": 20000, "sd": 40000}, range(700, 9000, 200), False),
        ({"range": [0, 1400000], "mean": 20000, "sd": 40000}, range(1, 41), True),
    ],
)
def test_a_site_that_merely_differs_is_not_stopped(about, cells, stops):
    recipe = recipe_of(new_training("table", columns=[{"name": "x", **about}, COLUMNS[-1]], target="y"))
    recipe.read(sheet := read(write([{"x": cell, "y": "no"} for cell in cells]), recipe.columns), with_target=True)
    assert bool(sheet.doubts) == stops


def test_old_rows_do_not_hide_that_the_new_ones_have_other_codes():
    old, folder = patients(1000), Folder(Path.cwd())
    new_rows.accept(folder, reading_of(old))

    def doubts_with(new, answers=None):
        new_rows.doubt_values(folder, reading := reading_of([*old, *new], answers))
        return stopping(reading.sheet)

    assert doubts_with(patients(30, shift=1, seed=1)) == ["values:smoker"]
    assert doubts_with(patients(30, factor=10, seed=1)) == ["values:weight"]
    assert not doubts_with(patients(29, shift=1, seed=1)) and not doubts_with(patients(300, seed=1))
    assert not doubts_with(patients(30, shift=1, seed=1), {"values:smoker": "right"})


def test_a_running_site_and_a_tenant_stop_reading_when_a_doubt_appears():
    sound, wrong = patients(60, tenant="a"), patients(60, POUNDS, 1, tenant="b")
    terms = {"training": TABLE, "file": str(write(sound).resolve())}
    (site := data_of(saved_site("north", **terms))).read()
    tenants = data_of(saved_site("acme", tenants=Tenancy("00", 9, "tenant"), **terms))
    write(wrong)
    with pytest.raises(InDoubt, match=r"values:weight=right.*--map smoker:1=0"):
        site.read()
    write([*sound, *wrong, *patients(60, POUNDS, 1, tenant="c")])
    tenants.read()
    assert len(tenants.members) == 1 and list(tenants.errors) == ["b", "c"]
    answers = {"values:weight": "right", "map:smoker:1": "0", "map:smoker:2": "1"}
    write([*wrong, *patients(60, POUNDS, 1, tenant="c")])
    tenants.site.settings = replace(tenants.site.settings, answers=answers)
    tenants.read()
    assert len(tenants.members) == 2 and not tenants.errors


def test_yes_does_not_join_with_pounds_and_shifted_codes(idle):
    idle.name = "pounds"
    idle.creator.create(idle.name, "table", columns=COLUMNS, target="y")
    idle.file = write(patients(60, POUNDS, 1))
    join = ["join", *idle.invitation(), "--yes"]
    said = idle.fed(*join, status=1)
    assert "--answer values:weight=right" in said and "--map smoker:1=0 --map smoker:2=1" in said
    assert not folder_of(idle.name).settings.exists()
    idle.file = write(patients(60, shift=1))
    idle.fed(*join, "--map", "smoker:1=0", "--map", "smoker:2=1")


@pytest.fixture
def model(tmp_path):
    return saved_model(tmp_path / "model", columns=INPUTS)


def test_ask_stops_before_it_writes_an_answer(model, capsys, monkeypatch):
    ask, out = ["ask", str(model), "--file", str(write(patients(40, POUNDS, 1)))], Path("rows-answers.csv")
    maps = ["--map", "smoker:1=0", "--map", "smoker:2=1"]
    for options, wanted in ([], "values:weight=right"), (CONFIRMED[:2], "smoker:1=0"), (maps, "values:weight=right"):
        assert commands.run([*ask, *options]) == 1
        assert wanted in capsys.readouterr().err and not out.exists()
    for options in CONFIRMED, [*maps, "--allow", "wrong-units"]:
        assert commands.run([*ask, *options]) == 0
        out.unlink()
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    typed = iter(["right", "wrong", "right", "right"])
    monkeypatch.setattr("builtins.input", lambda prompt: next(typed))
    assert commands.run(ask) == 1 and commands.run(ask) == 0


def test_ask_does_not_score_against_shifted_labels(tmp_path, capsys):
    model = saved_model(tmp_path / "model", {"values": [0, 1]}, columns=INPUTS)
    file = write([{**row, "y": 1 + n % 2} for n, row in enumerate(patients(40))])
    assert commands.run(["ask", str(model), "--file", str(file)]) == 1
    assert "y has the codes 1, 2" in capsys.readouterr().err


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_predict_judges_each_row_alone(model):
    predict, rows = federated.load(model).predict, [*patients(40, POUNDS), *patients(50, 10), *patients(5)]
    found = predict(rows)
    assert list(found) == [pytest.approx(predict([row])[0]) for row in rows]
    assert all("outside the range" in row["note"] for row in found[40:90])
    # Pounds are far from the mean, but within the declared range.
    assert not any(row["note"] for row in found[:40] + found[90:])


def test_an_export_is_asked_whatever_its_name(model, capsys):
    facts = {"workload": "risk", "version": "1", "digest": "abc", "training": (model / "recipe.json").read_text()}
    metadata = {f"federated.{key}": value for key, value in facts.items()}
    save_file(load_file(model / "model.safetensors"), "my-model", metadata)
    assert commands.run(["ask", "my-model", "--json", "--file", str(write(patients(5)))]) == 0
    assert json.loads(capsys.readouterr().out)["rows"] == 5
    assert federated.load("my-model").predict(patients(1)) == federated.load(model).predict(patients(1))
