"""Drafts from samples that mislead: people, codes, counts, and columns that give the target away."""

from __future__ import annotations

import csv
import math
import random
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import NormalDist
from typing import Any

import pytest

from federated import FederatedError
from federated._read.parsing import numbers
from federated.recipes import new_training, recipe_of
from federated.recipes.table import subsample
from federated.recipes.table.draft import Wishes, draft

ROWS = 240
SURNAMES = [one + other for one in ("Ko", "Ma", "Zu", "Ri", "Te", "Ba") for other in ("lan", "rek", "vic", "dor", "nu")]
PRICES = [round(400_000 * math.exp(0.6 * NormalDist().inv_cdf((row * 77 % ROWS + 0.5) / ROWS))) for row in range(ROWS)]
Drafter = Callable[..., tuple[dict[str, Any], str]]


def outcome(row: int) -> str:
    return "yes" if random.Random(row).random() < 0.3 else "no"


def cycled(values: Sequence[Any]) -> list[Any]:
    return [values[row % len(values)] for row in range(ROWS)]


@pytest.fixture
def drafted(tmp_path: Path) -> Drafter:
    """Return the descriptions by name and the notes, once the workload has accepted the sample."""

    def make(columns: dict[str, Sequence[Any]], left_out: int = 0, **wishes: Any) -> tuple[dict[str, Any], str]:
        table = {"age": cycled(range(20, 79)), "y": list(map(outcome, range(ROWS)))}
        table |= {name: cycled(values) for name, values in columns.items()}
        with (path := tmp_path / "sample.csv").open("w", newline="") as file:
            csv.writer(file).writerows([list(table), *zip(*table.values(), strict=True)])
        result = draft(path, Wishes("y", **wishes), {})
        recipe = recipe_of(new_training("table", **result.options))
        examples = recipe.examples(sheet := recipe.read_data(path, {}))
        assert len(examples.left_out) == left_out and not sheet.warnings and "Clamped" not in examples.note
        assert "Unknown values" not in examples.note or "Other values count as missing" in "".join(result.notes)
        return {about["name"]: about for about in result.options["columns"]}, "\n".join(result.notes)

    return make


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("x", ["none", "other", "jo@example.org"]),
        ("x", ["DE89 3704 0044 0532 0130 00", "GB29NWBK60161331926819"]),
        ("x", [f"+49 170 555 01{n:02}" for n in range(12)]),
        ("x", ["Okafor, C.", "Lindqvist, B."]),
        ("x", ["Maria Okafor", "Chidi Lindqvist"]),
        ("x", [f"{name} {name}son" for name in SURNAMES[:12]]),
        ("x", [f"C{10200 + n}" for n in range(12)]),
        ("x", SURNAMES),
        ("TreatingDoctor", SURNAMES[:3]),
        ("patient", range(100, 130)),
        ("account_no", range(100, 130)),
    ],
)
def test_people_are_left_out(drafted: Drafter, name: str, values: Sequence[Any]) -> None:
    columns, notes = drafted({name: values})
    assert columns[name].keys() == {"name", "ignore"} and f'"{name}" is left out' in notes


@pytest.mark.parametrize(
    ("name", "values", "expected"),
    [
        ("owner", ["Yes", "No"], {"values": ["No", "Yes"]}),
        ("status_account", ["A11", "A12", "A13"], {"values": ["A11", "A12", "A13"]}),
        ("city", [f"San {name}" for name in SURNAMES], {"ignore": None}),
        ("sum insured", range(1000, 4000, 100), {"range": [0, 4500]}),
        ("income", [20000 + n * n * 3 + 200 * n for n in range(ROWS)], {"ignore": None}),
        ("x", ["'-1'", "'1'"], {"values": [-1, 1]}),
        ("x", [0, 0, 0, 1, 1, 3], {"range": [0, 6]}),
        ("n_children", [1, 2], {"range": [0, 5]}),
        ("x", [1, 1, 1, 2, 2, 3], {"values": [1, 2, 3]}),
        ("zipcode", range(98001, 98013), {"values": list(range(98001, 98013))}),
        ("diag_1", ["250.01", "401.9", "428"], {"values": [428, "250.01", "401.9"]}),
        ("x", ["0042", "042", *range(4010, 4016)], {"values": [*range(4010, 4016), "0042", "042"]}),
        ("age_at_diagnosis", range(30, 61), {"range": [20, 70]}),
        ("dx", [f"0.{n}25" for n in range(9)], {"values": None, "ignore": None}),
        ("x", [*range(15), 777, 999], {"missing": [777, 999]}),
        ("x", [*range(15), -7, -9], {"missing": [-9, -7]}),
        ("x", [*range(15), "unknown"], {"missing": ["unknown"]}),
        ("x", [*range(15), 70, 77], {"missing": None}),
        ("x", ["NA", "EU", "APAC"], {"values": ["APAC", "EU", "NA"]}),
        ("x", ["NA", "YES", "NO"], {"values": ["NO", "YES"]}),
        ("x", ["$1,984.43", "($375.98)", "$5.00"], {"range": [-1000, 2600], "unit": "$"}),
        ("x", ["01-JAN-20", "15-MAR-21"], {"range": ["2015-01-01", "2029-12-31"]}),
        ("visit_date", [43831, 44270], {"range": ["2015-01-01", "2029-12-31"]}),
    ],
)
def test_kinds_of_columns(drafted: Drafter, name: str, values: Sequence[Any], expected: dict[str, Any]) -> None:
    columns, notes = drafted({name: values})
    assert {key: columns[name].get(key) for key in expected} == expected and "Warning" not in notes


def test_only_common_codes_are_kept(drafted: Drafter) -> None:
    codes = [*["A00"] * 60, *["B00"] * 40, *["C00"] * 20, *(f"Z{n}" for n in range(120))]
    columns, notes = drafted({"icd10": codes})
    assert columns["icd10"]["values"] == ["A00", "B00", "C00"] and "keeps 3 of its 123 values" in notes
    assert 'list all its "values"' in notes and "--draft FILE" in notes
    # The rows of C00 are those of five patients.
    patients = {"icd10": codes, "patient_id": [row // 4 for row in range(ROWS)]}
    for wishes in ({}, {"group": "patient_id"}):
        columns, notes = drafted(patients, **wishes)
        assert columns["icd10"]["values"] == ["A00", "B00"] and ("add --group none" in notes) == (not wishes)


def test_a_target_of_people_gets_a_warning(drafted: Drafter) -> None:
    assert 'the target "y" may identify people' in drafted({"y": ["Dr. Okafor", "Dr. Lindqvist"]})[1]


def test_columns_that_give_the_target_away(drafted: Drafter) -> None:
    ill = [outcome(row) == "yes" for row in range(ROWS)]
    leaks: dict[str, Sequence[Any]] = {
        "cost": [row * 7.5 + 1 if is_ill else 0 for row, is_ill in enumerate(ill)],
        "died": [f"2024-03-{row % 28 + 1:02}" if is_ill else "" for row, is_ill in enumerate(ill)],
        "therapy": ["ab"[row % 2] if is_ill else "c" for row, is_ill in enumerate(ill)],
    }
    marker = [is_ill + row % 7 / 5 for row, is_ill in enumerate(ill)]
    notes = drafted({**leaks, "marker": marker})[1]
    assert [line.split('"')[1] for line in notes.splitlines() if "--ignore" in line] == list(leaks)
    columns, notes = drafted(leaks, ignored=["COST", "died", "therapy"])
    assert columns["cost"] == {"name": "cost", "ignore": "by the creator"} and not notes
    prices = [row * 37 % 101 + 0.5 for row in range(ROWS)]
    notes = drafted({"y": prices, "tax": [price**2 for price in prices]})[1]
    assert "--ignore tax" in notes and "--ignore age" not in notes
    with pytest.raises(FederatedError, match='the target "y" cannot also be given to --ignore'):
        drafted({}, ignored=["y"])


@pytest.mark.parametrize(("row", "header"), [(100, ["age", "y"]), (0, ["Age in years", "Outcome"])])
def test_another_header_is_skipped(drafted: Drafter, row: int, header: list[str]) -> None:
    table: dict[str, list[Any]] = {"age": cycled(range(20, 79)), "y": cycled(["no", "yes"])}
    table["age"][row], table["y"][row] = header
    columns, notes = drafted(table, left_out=1)
    assert columns["y"]["values"] == ["no", "yes"] and f"another header in line {row + 2}" in notes


def test_rows_that_will_be_left_out_are_announced(drafted: Drafter) -> None:
    assert '"x" is not a number will be left out: 6 in' in drafted({"x": [*range(39), "high"]}, left_out=6)[1]
    columns, _ = drafted({"y": ["no", "", "yes", ""], "hb": ["", 9.5, "", 11]}, left_out=ROWS // 2)
    assert columns["hb"]["ignore"] == "empty in the rows that have a target"


def test_a_draft_is_linear_in_its_columns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[Any] = []
    bare = numbers.bare
    monkeypatch.setattr(numbers, "bare", lambda value: calls.append(value) or bare(value))

    def parsed_cells(width: int) -> int:
        rows = [[*(f"x{n}" for n in range(width)), "y"], *([f"{n}.5"] * width + [outcome(n)] for n in range(20))]
        (tmp_path / "a.csv").write_text("".join(",".join(row) + "\n" for row in rows))
        calls.clear()
        draft(tmp_path / "a.csv", Wishes("y"), {})
        return len(calls)

    assert parsed_cells(40) <= 10 * parsed_cells(4)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (PRICES, {"range": [20_000, 5_000_000], "scale": "log"}),
        ([price / 1e8 for price in PRICES], {"range": [0.0002, 0.05], "scale": "log"}),
        ([0, *PRICES[1:]], {"scale": None}),
        ([1 + price // 90_000 - min(PRICES) // 90_000 for price in PRICES], {"scale": None}),
        (range(10, 250), {"scale": None}),
    ],
)
def test_a_skewed_target_is_logarithmic(drafted: Drafter, values: Sequence[Any], expected: dict[str, Any]) -> None:
    columns, notes = drafted({"y": values, "x": PRICES[7:]})
    assert {key: columns["y"].get(key) for key in expected} == expected and "scale" not in columns["x"]
    assert ("logarithmic" in notes) == bool(expected["scale"])


def test_a_large_sample_is_drafted_from_a_part(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subsample, "MAX_ROWS", 200)
    rows = [[f"{row % 997}.5", "ab"[row % 2], f"A{row % 150}", outcome(row)] for row in range(6000)]
    rows[4321][0], rows[5432][1] = "50000.5", "rare"
    (path := tmp_path / "a.csv").write_text("amount,ward,icd,y\n" + "".join(",".join(row) + "\n" for row in rows))
    result = draft(path, Wishes("y"), {})
    amount, ward, icd, _ = result.options["columns"]
    assert amount["range"][1] > 50_000 and amount["sd"] <= 400
    assert ward["values"] == ["a", "b", "rare"] and len(icd["values"]) == 150
    assert result.notes[0].startswith("The draft examines 3,")


def test_a_value_that_dwarfs_the_others_gets_a_warning(drafted: Drafter) -> None:
    balances = [row * 37 % 1001 for row in range(ROWS - 1)]
    assert '"balance" has the value -9,000,000, beside' in drafted({"balance": [*balances, -9_000_000]})[1]
    assert "Warning" not in drafted({"balance": [*balances, 20_000], "price": PRICES})[1]


def test_the_logins_of_staff_are_left_out(drafted: Drafter) -> None:
    columns, _ = drafted({"created_by": ["fsmith", "mnovak"], "Arzt": ["Rossi", "Weber", "Novak"]})
    assert "ignore" in columns["created_by"] and "ignore" in columns["Arzt"]
