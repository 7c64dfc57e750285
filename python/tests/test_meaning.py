"""Values that mean something else at a site than in the workload: signs, shifted codes and units."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from federated import FederatedError
from federated._read import Row, Sheet
from federated._read.parsing.classes import Lookup, classes
from federated.recipes import new_training, recipe_of
from federated.recipes.classifier.labels import row_labels

WEIGHT = {"range": [30, 250], "unit": "kg", "mean": 78, "sd": 16}


def sheet_of(title: str, cells: Sequence[Any], answers: dict[str, str] | None = None) -> Sheet:
    rows = [Row(line, {title: str(cell), "y": "no"}) for line, cell in enumerate(cells, 2)]
    return Sheet([title, "y"], rows, answers or {})


def warnings_of(about: dict[str, Any], sheet: Sheet) -> str:
    columns = {"x": about, "y": {"values": ["no", "yes"]}}
    recipe_of(new_training("table", columns=columns, target="y")).read(sheet, with_target=True)
    return "\n".join(sheet.warnings)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("HR+/HER2-", "HR-/HER2-"),
        ("HR+_HER2-", "HR-_HER2-"),
        ("CD4+CD8-", "CD4-CD8-"),
        ("Gram+ cocci", "Gram- cocci"),
        ("Gram cocci", "Gram- cocci"),
        ("BMI<30", "BMI>=30"),
        ("BMI>30", "BMI\u226530"),
        ("score 1", "score -1"),
    ],
)
def test_signs_tell_classes_apart(one: str, other: str) -> None:
    assert [classes("labels", [one, other]).index(cell) for cell in (one, other)] == [0, 1]
    assert Lookup([one]).index(other) is None and Lookup([other]).index(one) is None


@pytest.mark.parametrize(
    "spellings",
    [
        ("ex-smoker", "Ex smoker", "ex_smoker", "ex - smoker", "ex\u2013smoker"),
        ("HR-/HER2+", "hr- her2+", "HR-HER2+", "HR\u2212/HER2+"),
        ("BMI>=30", "bmi >= 30", "BMI \u2265 30"),
        ("18-25", "18 - 25", "18- 25"),
    ],
)
def test_spellings_of_one_class(spellings: Sequence[str]) -> None:
    assert {Lookup(["other", name]).index(cell) for name in spellings for cell in spellings} == {1}


@pytest.mark.parametrize(
    ("about", "cells", "advice"),
    [
        ({"values": [0, 1]}, [1, 1, "2.0"], "--map x:1=0 --map x:2=1"),
        ({"values": [0, 1]}, [1, 2, 9], "--map x:1=0 --map x:2=1"),
        ({"values": [1, 2, 3]}, [0, 1, 2], "--map x:0=1 --map x:1=2 --map x:2=3"),
        ({"values": ["f", "m"], "map": {"0": "f", "1": "m"}}, [1, 2], "--map x:1=0 --map x:2=1"),
        ({"values": [0, 1]}, [0, 1, 2], None),
        ({"values": [0, 1]}, [1, 9], None),
        ({"values": [0, 1], "missing": [2]}, [1, 2, "other"], None),
        ({"values": [1, 2]}, [3], None),
    ],
)
def test_shifted_codes(about: dict[str, Any], cells: list[Any], advice: str | None) -> None:
    said = warnings_of(about, sheet_of("x", cells))
    assert f"add {advice} to" in said if advice else not said


def test_shifted_labels_of_texts_and_images() -> None:
    sheet = sheet_of("label", [1, 2])
    assert row_labels(sheet, Lookup([0, 1]), [0, 1])[0] == {2: 1}
    assert "label has the codes 1, 2, but the workload uses 0, 1" in sheet.warnings[0]
    sheet = sheet_of("label", [1, 2], {"map:label:1": "0", "map:label:2": "1"})
    assert row_labels(sheet, Lookup([0, 1]), [0, 1])[0] == {2: 0, 3: 1} and not sheet.warnings


def test_values_in_another_unit() -> None:
    said = warnings_of(WEIGHT, sheet_of("x", range(150, 171)))
    assert "the median of x is 160, but the workload expects about 78 kg. Is the unit wrong?" in said
    # Heavier patients, too few values, later years, and a workload that states no mean.
    assert not warnings_of(WEIGHT, sheet_of("x", range(90, 125)))
    assert not warnings_of(WEIGHT, sheet_of("x", [150, 190, 200]))
    assert not warnings_of({"range": [2000, 2040], "mean": 2010, "sd": 2}, sheet_of("x", range(2020, 2031)))
    assert not warnings_of({"range": [0, 250]}, sheet_of("x", [0] * 20 + [40]))


@pytest.mark.parametrize(
    ("title", "is_wrong"), [("w (lbs)", True), ("w_lb", True), ("w [KG]", False), ("w (a)", False)]
)
def test_a_column_name_that_states_another_unit(title: str, is_wrong: bool) -> None:
    assert ("the unit of x is kg" in warnings_of(WEIGHT, sheet_of(title, [80], {"x": title}))) == is_wrong


def test_amounts_in_another_currency() -> None:
    dollars = {"range": [-100, 100], "unit": "USD"}
    assert "x is USD, but your amounts are in \u20ac" in warnings_of(dollars, sheet_of("x", ["5 \u20ac"]))
    assert "x has amounts in $ and GBP" in warnings_of({"range": [0, 9]}, sheet_of("x", ["$5", "GBP 5"]))
    assert not warnings_of(dollars, sheet_of("x", ["($5)", "USD 5", "5"]))


def test_day_numbers_at_a_site() -> None:
    columns = {"x": {"range": ["1950-01-01", "2029-12-31"]}, "y": {"values": ["no", "yes"]}}
    recipe = recipe_of(new_training("table", columns=columns, target="y"))

    def readable(answers: dict[str, str]) -> list[bool]:
        cells = recipe.read(sheet_of("x", [45750, 23835], answers), with_target=False).by_column["x"]
        return [bool(cell.values) for cell in cells]

    assert readable({}) == [True, False] and readable({"date-epoch": "excel"}) == [True, True]
    with pytest.raises(FederatedError, match='date-epoch must be excel or sas, but got "unix"'):
        readable({"date-epoch": "unix"})


def test_a_column_in_other_spellings_gets_a_warning() -> None:
    about = {"values": ["f", "m"]}
    said = warnings_of(about, sheet_of("x", ["weiblich", "divers", "", "f"] + ["W"] * 7))
    assert "9 of 10 values of x are not among its classes (f, m)" in said
    assert not warnings_of(about, sheet_of("x", ["f", "m"] + ["W"] * 8))
